//! Failover, failback, drain and undrain, in the same steps as the CLI takes, and the approval of a held failover.

use std::time::Duration;

use futures_util::FutureExt as _;
use holdfast_present::humanize;
use holdfast_present::traffic::{
    self, Change, Goal, Incomplete, Options, Scope, Situation, Step, Transport,
};
use holdfast_types::time::millis;
use holdfast_types::{PoolName, ServiceId};
use holdfast_wire::pb::v1 as pb;
use pb::order::Order;
use tonic::Code;

use super::{Action, Kind, Plan, duration, lasting, reason, request_id, ticket};
use crate::api::{Api, CONFIRMED, Problem, rpc};
use crate::command::CommandLine;
use crate::pages::{ServiceData, service_link};
use crate::query::Query;
use crate::view::{Cell, Entry, Field, Part, capital};
use crate::visit::Visit;

/// How long a change waits for a new writer. The switchover itself continues afterwards.
const SWITCHOVER_WAIT: Duration = Duration::from_secs(30);
const SWITCHOVER_POLL: Duration = Duration::from_millis(200);

pub(super) async fn shift(visit: &Visit<'_>, kind: Kind) -> Result<Action, Problem> {
    let (form, id) = (&visit.query, visit.query.get("service"));
    let data = ServiceData::read(visit, id, CONFIRMED).await?;
    let (to, what) = (form.get("to"), form.get("what"));
    let command = CommandLine::of(kind.name()).name(id);
    let (title, effect, command, fields) = match kind {
        Kind::Failover if data.now.spec.is_exclusive() => (
            format!("Fail {id} over to {to}"),
            "The writer is switched over, which interrupts writes.",
            command.option("to", to),
            vec![reason(form)],
        ),
        Kind::Failover => (
            format!("Fail {id} over to {to}"),
            "The current pool is drained for a limited time. If the new pool fails, the old one serves again.",
            command.option("to", to),
            vec![lasting(form, "24h"), reason(form)],
        ),
        Kind::Failback => (
            format!("Fail {id} back"),
            "Traffic returns to the preferred pool now.",
            command,
            vec![reason(form)],
        ),
        Kind::Drain => (
            format!("Drain {} of {id}", what.replace('/', " ")),
            "It gets no traffic, unless nothing else is healthy.",
            command.name(what),
            vec![lasting(form, "30m"), reason(form).required()],
        ),
        _ => (
            format!("Undrain {} of {id}", what.replace('/', " ")),
            "It can get traffic again.",
            command.name(what),
            vec![reason(form)],
        ),
    };
    let plan = match decide(&data.now, kind, form, &fields) {
        Ok(change) => plan(data, change, form).await,
        Err(problem) => Err(problem),
    };
    let mut action = Action::new(title, effect, service_link(id), plan).asking(command, fields);
    action.fields.extend((kind == Kind::Drain).then(|| ticket(form)));
    Ok(action)
}

fn decide(now: &Situation, kind: Kind, form: &Query, fields: &[Field]) -> Result<Change, Problem> {
    let lasting = fields.iter().find(|field| field.name == "for").map(duration).transpose()?;
    let scope = || -> Result<Scope, Problem> {
        Ok(form.get("what").parse::<Scope>().map_err(Problem::invalid)?.resolve(&now.spec)?)
    };
    Ok(match kind {
        Kind::Failover => {
            let to = form.get("to").parse::<PoolName>().map_err(Problem::invalid)?;
            traffic::failover(now, Some(&to), lasting)?
        }
        Kind::Failback => traffic::failback(now)?,
        Kind::Drain if form.get("reason").starts_with(traffic::FAILOVER_REASON) => {
            return Err(Problem::invalid("this reason marks a failover; reword it"));
        }
        Kind::Drain => traffic::drain(now, scope()?, lasting)?,
        _ => traffic::undrain(now, Some(scope()?))?,
    })
}

async fn plan(data: ServiceData, change: Change, form: &Query) -> Result<Plan, Problem> {
    traffic::predict(&data.now, &change)?;
    let records = traffic::derived(&data.now, &change);
    let entry = |(number, step): (u32, &Step)| Entry {
        mark: format!("{number}."),
        text: capital(&step.to_string()),
        ..Entry::default()
    };
    let mut preview = vec![Part::Entries((1..).zip(&change.steps).map(entry).collect())];
    if change.steps.is_empty() {
        preview = vec![Part::text("This is already the case, so nothing changes.")];
    } else if let (Goal::Drain(_), Some(Step::Drain(scope, lasting))) =
        (&change.goal, change.steps.last())
    {
        let request = pb::PreviewOverrideRequest {
            service: data.now.spec.id.to_string(),
            order: Some(pb::Order { order: Some(Order::Drain(scope.to_proto())) }),
            lasting_ms: millis(*lasting),
            ..<_>::default()
        };
        preview.push(super::overrides::answers(&data.api, request).await?);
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

impl Calls {
    async fn writer(&self) -> Result<pb::WriterStatus, Problem> {
        let service = self.service.to_string();
        let request = pb::GetServiceRequest { service, consistency: CONFIRMED };
        let entry = rpc!(self.api, registry.get_service(request)).await?.service;
        Ok(entry.and_then(|entry| entry.status?.writer).unwrap_or_default())
    }
}

impl Transport for Calls {
    type Error = Problem;

    fn is_not_found(error: &Problem) -> bool {
        error.code == Code::NotFound
    }

    fn awaits_approval(error: &Problem) -> bool {
        error.approval.is_some()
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
        let (id, deadline) = (&self.service, tokio::time::Instant::now() + SWITCHOVER_WAIT);
        while tokio::time::Instant::now() < deadline {
            match self.writer().await {
                Ok(writer) if traffic::has_switched(id, pool.as_str(), &writer)? => return Ok(()),
                Err(problem) if problem.code != Code::Unavailable => return Err(problem),
                _ => {}
            }
            tokio::time::sleep(SWITCHOVER_POLL).await;
        }
        let message =
            format!("the switchover of {id} to pool {pool} has not finished, and continues");
        Err(Problem::new(Code::Aborted, message, "repeat this change to keep waiting"))
    }
}

pub(super) fn approve(visit: &Visit<'_>) -> Action {
    let form = &visit.query;
    let (id, pool) = (form.get("service"), form.get("to"));
    let request = pb::ApproveMoveRequest {
        request_id: request_id(form, "approve"),
        service: id.to_owned(),
        pool: pool.to_owned(),
        reason: form.or("reason", "approved in the console").to_owned(),
        ..<_>::default()
    };
    let call = rpc!(visit.named().about("service", id), overrides.approve_move(request));
    let (title, effect) =
        (format!("Approve the failover of {id} to {pool}"), "The waiting failover happens now.");
    let action = Action::new(title, effect, service_link(id), Ok(Plan::of(Vec::new(), call)));
    action
        .asking(CommandLine::of("service approve").name(id).option("to", pool), vec![reason(form)])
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
