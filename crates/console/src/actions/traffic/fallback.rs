//! The traffic actions in a cluster below version 19, where the client plans and sends each write.

use std::time::Duration;

use futures_util::FutureExt as _;
use holdfast_present::humanize;
use holdfast_present::traffic::{
    self, Change, Goal, Incomplete, Options, Situation, Step, Transport,
};
use holdfast_types::time::millis;
use holdfast_types::{PoolName, ServiceId};
use holdfast_wire::pb::v1 as pb;
use pb::order::Order;
use tonic::Code;

use super::{NO_CHANGE_MESSAGE, await_writer_switchover, numbered, scope};
use crate::actions::{Kind, Plan, overrides, request_id};
use crate::api::{Api, CONFIRMED, Problem, rpc};
use crate::pages::ServiceData;
use crate::query::Query;
use crate::view::{Cell, Part};

pub(super) fn decide(
    now: &Situation,
    kind: Kind,
    form: &Query,
    lasting: Option<Duration>,
) -> Result<Change, Problem> {
    Ok(match kind {
        Kind::Failover => {
            let to = form.get("to").parse::<PoolName>().map_err(Problem::invalid)?;
            traffic::failover(now, Some(&to), lasting)?
        }
        Kind::Failback => traffic::failback(now)?,
        Kind::Drain if traffic::is_failover_reason(form.get("reason")) => {
            return Err(Problem::invalid("this reason is reserved for failovers; reword it"));
        }
        Kind::Drain => traffic::drain(now, scope(now, form)?, lasting)?,
        _ => traffic::undrain(now, Some(scope(now, form)?))?,
    })
}

pub(super) async fn plan(data: ServiceData, change: Change, form: &Query) -> Result<Plan, Problem> {
    traffic::predict(&data.now, &change)?;
    let records = traffic::derived(&data.now, &change);
    let mut preview = vec![numbered(&change.steps)];
    if change.steps.is_empty() {
        preview = vec![Part::text(NO_CHANGE_MESSAGE)];
    } else if let (Goal::Drain(_), Some(Step::Drain(scope, lasting))) =
        (&change.goal, change.steps.last())
    {
        let request = pb::PreviewOverrideRequest {
            service: data.now.spec.id.to_string(),
            order: Some(pb::Order { order: Some(Order::Drain(scope.to_proto())) }),
            lasting_ms: millis(*lasting),
            ..<_>::default()
        };
        preview.push(overrides::answers(&data.api, request).await?);
    } else {
        let shown = |records: Vec<String>| Cell::new(humanize::first(&records, 4));
        preview.push(Part::facts([
            ("Answer now", shown(records.before)),
            ("Afterwards", shown(records.after)),
        ]));
    }
    let options = Options {
        reason: Some(form.get("reason").to_owned()).filter(|given| !given.is_empty()),
        ticket: form.get("ticket").to_owned(),
        override_rules: Vec::new(),
    };
    let basis = basis(&change);
    let ServiceData { api, now, .. } = data;
    let calls = Calls { api, service: now.spec.id.clone(), at_ms: now.at_ms, form: form.clone() };
    let send = async move {
        match traffic::execute(&calls, &now, &change, &options).await {
            Ok(_) => Ok(None),
            Err(incomplete) => Err(explain(incomplete, &change.steps)),
        }
    };
    Ok(Plan { preview, basis, send: send.boxed() })
}

/// Returns the goal and the steps, without the duration that the user enters below the preview.
fn basis(change: &Change) -> String {
    let steps = change.steps.iter().map(|step| match step {
        Step::Drain(scope, _) => format!("drain {scope}"),
        step => step.to_string(),
    });
    format!("{}: {:?}", change.action, steps.collect::<Vec<_>>())
}

/// Adds to an error what was done before it, and whether steps remain after an approval.
fn explain(incomplete: Incomplete<Problem>, steps: &[Step]) -> Problem {
    let Incomplete { error, done, must_repeat } = incomplete;
    let mut sentences = vec![error.message.clone()];
    sentences.extend(steps[..done].iter().map(|step| format!("Already done: {step}")));
    if must_repeat {
        let remaining: Vec<String> = steps.iter().skip(done + 1).map(Step::to_string).collect();
        sentences.push(format!(
            "Once it is approved, repeat this change for the remaining steps, each of which may \
             need its own approval: {}",
            remaining.join("; ")
        ));
    }
    Problem { message: sentences.join(". "), ..error }
}

struct Calls {
    api: Api,
    service: ServiceId,
    at_ms: u64,
    form: Query,
}

impl Transport for Calls {
    type Error = Problem;

    fn is_not_found(error: &Problem) -> bool {
        error.code == Code::NotFound
    }

    fn awaits_approval(error: &Problem) -> bool {
        error.awaits_approval()
    }

    fn request_id(&self, purpose: &str) -> String {
        request_id(&self.form, purpose)
    }

    async fn read(&self) -> Result<Situation, Problem> {
        let id = self.service.to_string();
        Ok(ServiceData::read_from(self.api.clone(), &id, CONFIRMED, self.at_ms).await?.now)
    }

    async fn set_override(&self, request: pb::SetOverrideRequest) -> Result<u64, Problem> {
        Ok(rpc!(self.api, overrides.set_override(request)).await?.id)
    }

    async fn clear_override(&self, request: pb::ClearOverrideRequest) -> Result<(), Problem> {
        rpc!(self.api, overrides.clear_override(request)).await.map(drop)
    }

    async fn end_placement(&self, request: pb::EndPlacementRequest) -> Result<(), Problem> {
        rpc!(self.api, overrides.end_placement(request)).await.map(drop)
    }

    async fn switch_over(
        &self,
        pool: PoolName,
        request: Option<pb::SwitchoverRequest>,
    ) -> Result<(), Problem> {
        if let Some(request) = request {
            rpc!(self.api, overrides.switchover(request)).await?;
        }
        await_writer_switchover(&self.api, &self.service, &pool).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_step_needs_a_new_preview_but_another_duration_does_not() {
        let of = |steps: Vec<Step>| {
            basis(&Change { goal: Goal::Undrain(None), action: String::new(), steps })
        };
        let clear = |id: u64| Step::Clear(pb::Override { id, ..<_>::default() });
        let drain = |seconds: u64| {
            Step::Drain("pool/eu".parse().expect("a scope"), Duration::from_secs(seconds))
        };
        assert_ne!(of(Vec::new()), of(vec![clear(7)]));
        assert_ne!(of(vec![clear(7)]), of(vec![clear(8)]));
        assert_eq!(of(vec![drain(60)]), of(vec![drain(90)]));
    }

    #[test]
    fn a_held_change_names_what_is_done_and_that_steps_remain() {
        let held =
            |id: u64| Problem { approval: Some(id), ..Problem::invalid(format!("{id} waits")) };
        let steps =
            ["us", "eu", "ap"].map(|pool| Step::Switchover(pool.parse().expect("a pool's name")));
        let incomplete = Incomplete { error: held(4), done: 1, must_repeat: true };
        let problem = explain(incomplete, &steps);
        assert_eq!(problem.approval, Some(4));
        let start = "4 waits. Already done: switch the writer over to pool us. Once it is";
        assert!(problem.message.starts_with(start), "{}", problem.message);
        assert!(problem.message.ends_with("approval: switch the writer over to pool ap"));
    }
}
