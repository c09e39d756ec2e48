//! The declarations of a database: its service, hook, plans and drill, and random edits of them.

use std::time::Duration;

use holdfast_ops::resource::{Resource, ResourceKind, ResourceSpec};
use holdfast_state::{Command, View};
use holdfast_types::DnsName;
use holdfast_types::spec::{AllDown, Exclusive, Failback, Mode, Service, SwitchoverRules};
use rand::RngExt as _;
use serde_json::{Value, json};

use super::Database;
use crate::catalogue::named;

/// How a database is managed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Setup {
    /// Whether plans promote it, and not a switchover hook.
    pub(super) has_plans: bool,
    /// Whether guards stop a former writer, and not a fence.
    pub(super) is_guarded: bool,
    servers: usize,
}

impl Setup {
    /// Any six consecutive seeds have all setups.
    pub(super) fn of(seed: u64) -> Self {
        let servers = if seed % 3 == 2 { 3 } else { 2 };
        Self { has_plans: seed.is_multiple_of(3), is_guarded: seed % 2 == 1, servers }
    }

    pub(super) fn service(self, base: &Service) -> Service {
        let mut service = base.clone();
        service.pools.truncate(self.servers);
        service.failover.failback = Failback::Manual;
        service.failover.all_down = AllDown::LastKnownGood;
        service.failover.exclusive = Some(Exclusive {
            lease: Duration::from_secs(3),
            guarded: self.is_guarded,
            fence: (!self.is_guarded).then(|| named("pg")),
            switchover: (!self.has_plans)
                .then(|| SwitchoverRules { hook: named("pg"), max_lag: None }),
        });
        service
    }
}

pub(crate) fn resource(kind: ResourceKind, name: &str, spec: Value) -> Resource {
    let spec = ResourceSpec::read(kind, spec).expect("the model's resources are valid");
    Resource { name: named(name), spec }
}

/// Returns the resources that name the service, each after those that it names.
pub(super) fn dependents(service: &Service) -> Vec<Resource> {
    let plan = |name, from: usize| {
        let mut steps = vec![
            json!({ "type": "lag", "hook": "pg", "max_lag": "30s" }),
            json!({ "type": "hook", "name": "demote", "hook": "pg", "ungraceful": "skip" }),
            json!({ "type": "switch" }),
            json!({ "type": "hook", "name": "promote", "hook": "pg" }),
        ];
        steps.extend((from == 1).then(|| json!({ "type": "release" })));
        let is_triggered = from == 0 && service.switchover().is_none();
        let spec = json!({
            "services": [service.id.to_string()],
            "direction": name,
            "from": service.pools[from].region,
            "to": service.pools[1 - from].region,
            "trigger": if is_triggered { "auto" } else { "manual" },
            "steps": steps,
        });
        resource(ResourceKind::Plan, name, spec)
    };
    let drill = json!({ "plan": "away", "back": "back", "hold": "5s", "duration": "1m" });
    vec![plan("away", 0), plan("back", 1), resource(ResourceKind::Drill, "rehearsal", drill)]
}

pub(super) fn hook(attempts: u32) -> Resource {
    let spec = json!({
        "type": "command", "command": "pg", "timeout": "3s", "attempts": attempts,
        "answers": ["lag"],
    });
    resource(ResourceKind::Hook, "pg", spec)
}

/// Adds or removes a suffix, so that hosts still know an endpoint by the start of its name.
fn renamed(name: &str) -> String {
    name.strip_suffix("-new").map_or_else(|| format!("{name}-new"), String::from)
}

impl Database {
    pub(super) fn apex(&self) -> DnsName {
        self.manifest.dns.name.parent().expect("a service is below an apex")
    }

    /// Returns the command that applies the first declaration which a group lacks.
    pub(super) fn missing_declaration(&self, view: &View) -> Option<Command> {
        let resources = &self.operator.resources;
        let missing = resources.iter().position(|it| !view.resources.contains_key(&it.key()));
        if missing != Some(0) && !view.services.contains_key(&self.manifest.id) {
            return Some(Command::ApplyService {
                service: self.manifest.clone(),
                if_revision: None,
            });
        }
        Some(Command::ApplyResource { resource: resources[missing?].clone(), if_revision: None })
    }

    /// Returns the command that applies a random edit of a service.
    pub(super) fn edit(&mut self, stored: &Service) -> Command {
        self.operator.revisions.push(stored.clone());
        let mut service = stored.clone();
        let place = self.dice.random_range(0..service.pools.len());
        let pool = &mut service.pools[place];
        match self.dice.random_range(0..8) {
            0 => pool.name = named(&renamed(pool.name.as_str())),
            1 | 2 => pool.endpoints[0].name = named(&renamed(pool.endpoints[0].name.as_str())),
            3 => pool.priority ^= 8,
            4 => service.failover.mode = self.pick(&[Mode::Approve, Mode::Approve, Mode::Manual]),
            5 => {
                let lease = Duration::from_secs(self.dice.random_range(2..=8));
                service.failover.exclusive.iter_mut().for_each(|rules| rules.lease = lease);
            }
            6 if !self.setup.has_plans => drop(service.pools.remove(place)),
            _ => service = self.manifest.clone(),
        }
        Command::ApplyService { service, if_revision: None }
    }
}
