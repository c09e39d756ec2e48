//! Describes a covered command for the second person.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::overrides::{LONGEST_REASON, Order};
use holdfast_failover::placement::SteerRequest;
use holdfast_failover::registration::LeasedRegistration;
use holdfast_types::id::{PoolName, ResourceName, ServiceId};
use holdfast_types::spec::Endpoint;
use holdfast_types::time::spelled;

use crate::State;
use crate::log::command::Command;
use crate::recovery::drill::DrillChange;
use crate::recovery::run::{RunOf, RunRequest};
use crate::resources::drift::changed_fields;

/// Most services that a summary names.
const MOST_NAMED: usize = 5;

/// A command in words.
pub(super) struct Description {
    pub(super) subject: String,
    pub(super) summary: String,
    pub(super) reason: String,
}

impl State {
    /// Describes a command that is not executed yet.
    pub(super) fn describe(&self, command: &Command) -> Description {
        let (subject, mut summary) = self.subject_and_action(command);
        if !subject.starts_with("service/") {
            summary += &self.affected_in_words(command);
        }
        let (reason, rules) = reason_and_rules(command);
        if !rules.is_empty() {
            let rules: Vec<&str> = rules.iter().map(ResourceName::as_str).collect();
            summary += &format!(", overriding the safety rules {}", rules.join(", "));
        }
        if let Command::Noted { note, .. } = command {
            if !note.owner.is_empty() {
                summary += &format!(", as owner {}", note.owner);
            }
            if let Some(provisional) = note.provisional {
                summary += &format!(", to be confirmed within {}", spelled(provisional.within));
            }
        }
        let reason = reason[..reason.floor_char_boundary(LONGEST_REASON)].into();
        Description { subject, summary, reason }
    }

    fn subject_and_action(&self, command: &Command) -> (String, String) {
        let of_service = |id: &ServiceId, action: String| {
            (format!("service/{id}"), format!("service {id}: {action}"))
        };
        match command.change() {
            Command::SetOverride { service, order, lasting, .. } => {
                of_service(service, override_for(order, *lasting))
            }
            Command::Steer { service, request, .. } => of_service(service, steering(request)),
            Command::ClearOverride { id, .. } => match self.data.overrides.get(id) {
                Some(one) => {
                    of_service(&one.service, format!("clear override {id} ({})", one.order))
                }
                None => (format!("override/{id}"), format!("clear override {id}")),
            },
            Command::RegisterEndpoint { service, pool, endpoint } => {
                let stored = self.data.services.get(service);
                let exists = stored.is_some_and(|it| it.spec.endpoint(&endpoint.name).is_some());
                let verb = if exists { "replace" } else { "register" };
                of_service(service, format!("{verb} {}", endpoint_in(pool, endpoint)))
            }
            Command::DeregisterEndpoint { service, endpoint } => {
                of_service(service, format!("deregister endpoint {endpoint}"))
            }
            Command::RegisterLeased(request) => of_service(&request.service, leasing(request)),
            Command::StartRun(request) => start_of(request),
            Command::ChangeRun { id, change, .. } => {
                (format!("run/{id}"), format!("run {id}: {}", change.label()))
            }
            Command::ChangeDrill(DrillChange::Start { drill, .. }) => {
                (format!("drill/{drill}"), format!("start drill {drill}"))
            }
            other => {
                let Some(key) = other.declaration() else {
                    return (String::new(), other.label().into());
                };
                let name = key.to_string().replacen('/', " ", 1);
                let action = match (self.stored_declaration(&key), other.proposed()) {
                    (_, None) => format!("delete {name}"),
                    (None, Some(_)) => format!("create {name}"),
                    (Some(old), Some(new)) => match changed_fields(&old, &new).join(", ") {
                        fields if fields.is_empty() => format!("change {name}"),
                        fields => format!("change {fields} of {name}"),
                    },
                };
                (key.to_string(), action)
            }
        }
    }

    fn affected_in_words(&self, command: &Command) -> String {
        let services = self.affected_services(command);
        let named: Vec<String> =
            services.iter().take(MOST_NAMED).map(|service| service.id.to_string()).collect();
        match services.len() - named.len() {
            0 if named.is_empty() => String::new(),
            0 => format!(" (affects {})", named.join(", ")),
            more => format!(" (affects {} and {more} more)", named.join(", ")),
        }
    }
}

fn override_for(order: &Order, lasting: Duration) -> String {
    format!("{order} for {}", spelled(lasting))
}

fn endpoint_in(pool: &PoolName, endpoint: &Endpoint) -> String {
    let Endpoint { name, address, port, weight, probe } = endpoint;
    let probe = if probe.is_some() { ", probed at another address" } else { "" };
    format!("endpoint {name} in pool {pool} ({address} port {port}, weight {weight}{probe})")
}

fn leasing(request: &LeasedRegistration) -> String {
    let all = request.endpoints.iter().map(|one| endpoint_in(&one.pool, &one.endpoint));
    let all = all.collect::<Vec<_>>().join(", ");
    let all = if all.is_empty() { "nothing" } else { all.as_str() };
    let others = if request.replace { ", and remove its other endpoints" } else { "" };
    format!("register {all} under lease {}{others}", request.lease)
}

fn steering(request: &SteerRequest) -> String {
    match request {
        SteerRequest::Order { order, lasting, .. } => override_for(order, *lasting),
        SteerRequest::Approve(pool) => format!("allow the held failover to pool {pool}"),
        SteerRequest::Unplace => "end the pin of a plan".into(),
        SteerRequest::Move { goal, lasting: None, .. } => format!("{goal}"),
        SteerRequest::Move { goal, lasting: Some(lasting), .. } => {
            format!("{goal} for {}", spelled(*lasting))
        }
        SteerRequest::Switchover { pool, force: false } => format!("switch over to pool {pool}"),
        SteerRequest::Switchover { pool, force: true } => {
            format!("switch over to pool {pool} by force, which can lose data")
        }
    }
}

fn start_of(request: &RunRequest) -> (String, String) {
    let (subject, mut action) = match &request.of {
        RunOf::Plan(name) => (format!("plan/{name}"), format!("run plan {name}")),
        RunOf::Region { region, to, back, wave_size } => {
            let verb = if *back { "return to" } else { "evacuate" };
            let to = to.as_ref().map(|to| format!(" to {to}")).unwrap_or_default();
            let waves = wave_size.map(|size| format!(" in waves of {size}")).unwrap_or_default();
            (format!("region/{region}"), format!("{verb} region {region}{to}{waves}"))
        }
    };
    if request.ungraceful {
        action += " ungracefully";
    }
    (subject, action)
}

/// Returns the reason that a command gives, and the safety rules that it overrides.
fn reason_and_rules(command: &Command) -> (&str, &[ResourceName]) {
    match (command.change(), command) {
        (Command::Steer { reason, overriding: rules, .. }, _)
        | (Command::ChangeRun { reason, override_rules: rules, .. }, _)
        | (Command::StartRun(RunRequest { reason, override_rules: rules, .. }), _) => {
            (reason, rules)
        }
        (
            Command::SetOverride { reason, .. }
            | Command::ClearOverride { reason, .. }
            | Command::ChangeDrill(DrillChange::Start { reason, .. }),
            _,
        ) => (reason, &[]),
        (_, Command::Noted { note, .. }) => (&note.reason, &note.override_rules),
        _ => ("", &[]),
    }
}
