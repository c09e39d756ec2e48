//! Takes the steps of a change, and verifies that traffic went where the user asked.
//!
//! This is only the fallback for clusters below version 19, which lack `MoveTraffic`. It is not atomic.

use std::time::Duration;

use holdfast_types::time::millis;
use holdfast_types::{PoolName, ServiceId};
use holdfast_wire::pb::v1 as pb;
use pb::order::Order;

use super::{Change, Goal, RETURN_PIN, Refusal, Situation, Step, verify};
use crate::humanize;

/// The calls that a change of one service needs. The CLI and the console each have their own client.
pub trait Transport {
    type Error: From<Refusal>;

    fn is_not_found(error: &Self::Error) -> bool;

    /// Returns `true` if a call was accepted as a request, and waits for a second person.
    fn awaits_approval(error: &Self::Error) -> bool;

    /// Returns the id of the next request. It depends on the purpose and not on the position,
    /// because a repeated change has fewer steps.
    fn request_id(&self, purpose: &str) -> String;

    /// Reads the service's confirmed state.
    fn read(&self) -> impl Future<Output = Result<Situation, Self::Error>>;

    /// Returns the id of the new override.
    fn set_override(
        &self,
        request: pb::SetOverrideRequest,
    ) -> impl Future<Output = Result<u64, Self::Error>>;

    fn clear_override(
        &self,
        request: pb::ClearOverrideRequest,
    ) -> impl Future<Output = Result<(), Self::Error>>;

    fn end_placement(
        &self,
        request: pb::EndPlacementRequest,
    ) -> impl Future<Output = Result<(), Self::Error>>;

    /// Sends the request, and waits until [`has_switched`] holds for the pool. There is no request
    /// if the switchover is already under way.
    fn switch_over(
        &self,
        pool: PoolName,
        request: Option<pb::SwitchoverRequest>,
    ) -> impl Future<Output = Result<(), Self::Error>>;
}

/// What the user adds to the requests of a change.
#[derive(Debug, Default)]
pub struct Options {
    pub reason: Option<String>,
    /// May be empty.
    pub ticket: String,
    /// The names of the safety rules to override.
    pub override_rules: Vec<String>,
}

/// A change that did not reach its goal.
#[derive(Debug)]
pub struct Incomplete<E> {
    pub error: E,
    /// The number of steps that were completed.
    pub done: usize,
    /// Whether the change waits for an approval, and must be repeated for its remaining steps.
    pub must_repeat: bool,
}

/// Takes the steps, and returns the resulting state.
///
/// It stops at a step that waits for an approval. A later step may need none, and would then take
/// effect out of order, even if the approval is refused.
pub async fn execute<T: Transport>(
    transport: &T,
    before: &Situation,
    change: &Change,
    options: &Options,
) -> Result<Situation, Incomplete<T::Error>> {
    let reason = change.reason(options.reason.as_deref());
    let executor = Executor { transport, before, change, options, reason };
    for (done, step) in change.steps.iter().enumerate() {
        if let Err(error) = executor.step(step).await {
            let must_repeat = T::awaits_approval(&error) && done + 1 < change.steps.len();
            return Err(Incomplete { error, done, must_repeat });
        }
    }
    let error = match transport.read().await {
        Ok(after) => match verify(&after, change) {
            Ok(()) => return Ok(after),
            Err(refusal) => T::Error::from(refusal),
        },
        Err(error) => error,
    };
    Err(Incomplete { error, done: change.steps.len(), must_repeat: false })
}

/// Returns the note for an approver whose request is one step of a failover.
///
/// A `MoveTraffic` request gets none, because it carries the user's own reason.
pub fn further_steps(request: &pb::ApprovalRequest) -> Option<&'static str> {
    let note = "This request is one step of a failover, and further steps may follow. If so, \
                traffic reaches the named pool only after the requester repeats the failover, and \
                each step may need its own approval.";
    let is_pending = request.status() == pb::ApprovalStatus::Pending;
    (is_pending && super::is_failover_reason(&request.reason)).then_some(note)
}

/// Returns `true` once the pool's endpoint accepts writes. Errors: the switchover was rejected or replaced.
pub fn has_switched(
    id: &ServiceId,
    pool: &str,
    writer: &pb::WriterStatus,
) -> Result<bool, Refusal> {
    if !writer.next.is_empty() {
        return Ok(false);
    }
    if writer.pool == pool {
        return Ok(writer.outage.is_empty());
    }
    let why = match writer.refusal.as_str() {
        "" => "another change replaced it",
        why => why,
    };
    Err(Refusal::blocked(format!("cannot switch {id} over to pool {pool}: {why}"))
        .next(format!("holdfast explain {id}")))
}

struct Executor<'a, T> {
    transport: &'a T,
    before: &'a Situation,
    change: &'a Change,
    options: &'a Options,
    reason: String,
}

impl<T: Transport> Executor<'_, T> {
    async fn step(&self, step: &Step) -> Result<(), T::Error> {
        match step {
            Step::Clear(one) => self.clear(one.id).await,
            Step::Unpin(_) => self.unpin().await,
            Step::Drain(scope, lasting) => {
                self.set(Order::Drain(scope.to_proto()), *lasting).await.map(drop)
            }
            Step::Return(pool) => self.return_to(pool).await,
            Step::Switchover(pool) => self.switch_over(pool).await,
        }
    }

    async fn set(&self, order: Order, lasting: Duration) -> Result<u64, T::Error> {
        let order = Some(pb::Order { order: Some(order) });
        let request = pb::SetOverrideRequest {
            request_id: self.transport.request_id(&humanize::order(order.as_ref())),
            service: self.before.spec.id.to_string(),
            order,
            reason: self.reason.clone(),
            lasting_ms: millis(lasting),
            ticket: self.options.ticket.clone(),
            failover: matches!(self.change.goal, Goal::Failover(_)),
            override_rules: self.options.override_rules.clone(),
        };
        self.transport.set_override(request).await
    }

    async fn clear(&self, id: u64) -> Result<(), T::Error> {
        let request_id = self.transport.request_id(&format!("clear {id}"));
        let request = pb::ClearOverrideRequest { request_id, id, reason: self.reason.clone() };
        unless_gone::<T>(self.transport.clear_override(request).await)
    }

    async fn unpin(&self) -> Result<(), T::Error> {
        let request = pb::EndPlacementRequest {
            request_id: self.transport.request_id("unpin"),
            service: self.before.spec.id.to_string(),
            reason: self.reason.clone(),
            ..Default::default()
        };
        unless_gone::<T>(self.transport.end_placement(request).await)
    }

    /// A better pool that is pinned while it is up stays in charge after the pin is cleared.
    async fn return_to(&self, pool: &PoolName) -> Result<(), T::Error> {
        let now = self.transport.read().await?;
        if !now.needs_pin_to_return(pool) {
            return Ok(());
        }
        let pin = self.set(Order::Pin(pool.to_string()), RETURN_PIN).await?;
        self.clear(pin).await
    }

    async fn switch_over(&self, pool: &PoolName) -> Result<(), T::Error> {
        let before = self.before;
        let is_needed = before.next_writer().or(before.current()).is_none_or(|it| it.name != *pool);
        let request = is_needed.then(|| pb::SwitchoverRequest {
            request_id: self.transport.request_id("switchover"),
            service: before.spec.id.to_string(),
            pool: pool.to_string(),
            reason: self.reason.clone(),
            override_rules: self.options.override_rules.clone(),
            ..Default::default()
        });
        self.transport.switch_over(pool.clone(), request).await
    }
}

/// An override or a pin may have ended since it was listed.
fn unless_gone<T: Transport>(result: Result<(), T::Error>) -> Result<(), T::Error> {
    match result {
        Err(error) if T::is_not_found(&error) => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use holdfast_types::spec::{Policy, Pool, Service, ServiceDns};

    use super::*;
    use crate::traffic::Scope;

    const HELD: &str = "held";
    const GONE: &str = "gone";

    /// Records the purpose of each request, and responds to all alike.
    struct Cluster {
        /// The pool that gets the traffic afterwards.
        serving: &'static str,
        refusal: Option<&'static str>,
        sent: RefCell<Vec<String>>,
    }

    impl Cluster {
        fn respond(&self, purpose: String) -> Result<(), Refusal> {
            self.sent.borrow_mut().push(purpose);
            self.refusal.map_or(Ok(()), |why| Err(Refusal::blocked(why.to_owned())))
        }
    }

    impl Transport for Cluster {
        type Error = Refusal;

        fn is_not_found(error: &Refusal) -> bool {
            error.message == GONE
        }

        fn awaits_approval(error: &Refusal) -> bool {
            error.message == HELD
        }

        fn request_id(&self, purpose: &str) -> String {
            purpose.to_owned()
        }

        async fn read(&self) -> Result<Situation, Refusal> {
            Ok(situation(self.serving))
        }

        async fn set_override(&self, request: pb::SetOverrideRequest) -> Result<u64, Refusal> {
            self.respond(request.request_id).map(|()| 1)
        }

        async fn clear_override(&self, request: pb::ClearOverrideRequest) -> Result<(), Refusal> {
            self.respond(request.request_id)
        }

        async fn end_placement(&self, request: pb::EndPlacementRequest) -> Result<(), Refusal> {
            self.respond(request.request_id)
        }

        async fn switch_over(
            &self,
            _: PoolName,
            request: Option<pb::SwitchoverRequest>,
        ) -> Result<(), Refusal> {
            request.map_or(Ok(()), |request| self.respond(request.request_id))
        }
    }

    fn pool(name: &str) -> PoolName {
        name.parse().expect("a pool's name")
    }

    fn situation(serving: &str) -> Situation {
        let empty = |name: &str| Pool {
            name: pool(name),
            region: None,
            priority: 0,
            weight: 1,
            min_up: 1,
            endpoints: Vec::new(),
            capacity: None,
            admit: None,
        };
        let spec = Service {
            id: "shop".parse().expect("an id"),
            dns: ServiceDns::new("shop.example.com.".parse().expect("a name"), Duration::ZERO),
            policy: Policy::Failover,
            pools: vec![empty("eu"), empty("us")],
            checks: Vec::new(),
            quorum: Default::default(),
            failover: Default::default(),
            context: Default::default(),
        };
        let selection = pb::Selection { active: Some(serving.to_owned()), ..Default::default() };
        let status = pb::ServiceStatus { selection: Some(selection), ..Default::default() };
        Situation::new(spec, status, Vec::new(), Default::default(), 0)
    }

    /// Fails over from `eu` to `us`, and returns the requests and why it is incomplete.
    fn fail_over(
        steps: Vec<Step>,
        serving: &'static str,
        refusal: Option<&'static str>,
    ) -> (String, Option<Incomplete<Refusal>>) {
        let cluster = Cluster { serving, refusal, sent: RefCell::default() };
        let change = Change { goal: Goal::Failover(pool("us")), action: "move".to_owned(), steps };
        let (before, options) = (situation("eu"), Options::default());
        let future = pin!(execute(&cluster, &before, &change, &options));
        let Poll::Ready(result) = future.poll(&mut Context::from_waker(Waker::noop())) else {
            panic!("no call waits");
        };
        (cluster.sent.take().join(", "), result.err())
    }

    fn clear(id: u64) -> Step {
        Step::Clear(pb::Override { id, ..Default::default() })
    }

    #[test]
    fn a_switchover_is_verified_like_any_other_change() {
        let steps = || vec![Step::Switchover(pool("us"))];
        let (sent, incomplete) = fail_over(steps(), "us", None);
        assert_eq!((sent.as_str(), incomplete.is_none()), ("switchover", true));
        let incomplete = fail_over(steps(), "eu", None).1.expect("traffic has not moved");
        assert_eq!(incomplete.error.message, "could not move: pool eu gets the traffic");
        assert_eq!(incomplete.done, 1);
    }

    #[test]
    fn no_step_is_sent_after_one_that_waits_for_an_approval() {
        let drain = Step::Drain(Scope::Pool(pool("eu")), Duration::from_secs(60));
        let steps = vec![drain, clear(7), Step::Switchover(pool("us")), clear(8)];
        let (sent, incomplete) = fail_over(steps, "eu", Some(HELD));
        let Incomplete { done, must_repeat, .. } = incomplete.expect("it is held");
        assert_eq!(sent, "drain pool/eu");
        assert_eq!((done, must_repeat), (0, true));
        assert!(!fail_over(vec![clear(7)], "eu", Some(HELD)).1.expect("it is held").must_repeat);
    }

    #[test]
    fn a_refusal_stops_the_change_unless_its_object_has_already_ended() {
        let steps = || vec![clear(7), Step::Unpin("plan".to_owned())];
        let (sent, incomplete) = fail_over(steps(), "us", Some("frozen"));
        assert_eq!((sent.as_str(), incomplete.map(|it| it.done)), ("clear 7", Some(0)));
        let (sent, incomplete) = fail_over(steps(), "us", Some(GONE));
        assert_eq!((sent.as_str(), incomplete.is_none()), ("clear 7, unpin", true));
    }

    #[test]
    fn a_switchover_ends_when_the_new_writer_accepts_writes_or_another_stays() {
        let id: ServiceId = "db".parse().expect("an id");
        let state = |pool: &str, next: &str, outage: &str| {
            let (pool, next, outage) = (pool.to_owned(), next.to_owned(), outage.to_owned());
            has_switched(&id, "us", &pb::WriterStatus { pool, next, outage, ..Default::default() })
        };
        assert_eq!(state("eu", "us-1", ""), Ok(false));
        assert_eq!(state("us", "", "it is being promoted"), Ok(false));
        assert_eq!(state("us", "", ""), Ok(true));
        let refusal = state("eu", "", "").expect_err("eu stays");
        assert_eq!(refusal.message, "cannot switch db over to pool us: another change replaced it");
    }

    #[test]
    fn only_a_pending_step_of_a_failover_mentions_further_steps() {
        let has_note = |status: pb::ApprovalStatus, reason: &str| {
            let (status, reason) = (status.into(), reason.to_owned());
            further_steps(&pb::ApprovalRequest { status, reason, ..<_>::default() }).is_some()
        };
        assert!(has_note(pb::ApprovalStatus::Pending, "manual failover to pool ap: slow"));
        assert!(!has_note(pb::ApprovalStatus::Approved, "manual failover to pool ap: slow"));
        assert!(!has_note(pb::ApprovalStatus::Pending, "a new disk"));
    }
}
