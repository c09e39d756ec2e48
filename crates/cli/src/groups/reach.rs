//! Reads from a command line which groups it concerns.
//!
//! The command's [`Scope`] decides. An argument of the type of a service or a DNS name names an owner.

use clap::ArgMatches;
use holdfast_ops::resource::{ResourceKey, ResourceKind};
use holdfast_state::regions::inherited_config::Descent;
use holdfast_types::{DnsName, ResourceName, ServiceId};

use super::locate::BareId;
use super::scope::{IdKind, Scope};
use crate::command::failover::explain::Target;
use crate::command::failover::traffic::ServiceOrHost;
use crate::command::monitoring::alert::name::AlertName;
use crate::command::recovery::safety::SwitchPosition;
use crate::command::resources::Kind;

/// Which groups a command concerns, unless `--in` names one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Reach {
    Global,
    /// The global group, although the region groups have such data too.
    Partial,
    /// The group that has an id.
    Holder {
        id: BareId,
        /// Whether every group must say if it has the id.
        is_strict: bool,
    },
    /// The owner of an object, such as `service/shop`.
    Owner(String),
    All {
        /// Whether it changes something, and so fails without any one of them.
        changes: bool,
    },
}

/// Commands that take a bare id while a group is unreachable. They read, or acknowledge its alert.
const LENIENT: [&str; 8] = [
    "alert",
    "approval show",
    "drill evidence",
    "drill report",
    "incident export",
    "incident show",
    "maintenance show",
    "plan status",
];
/// Commands with the argument that names a resource, and its kind.
const NAMED: [(&str, &str, &str); 7] = [
    ("exclusion approve", "name", "exclusion"),
    ("exclusion remove", "name", "exclusion"),
    ("slo", "name", "slo"),
    ("gate", "name", "slo"),
    ("plan", "plan", "plan"),
    ("drill", "name", "drill"),
    ("page", "name", "statuspage"),
];

/// The words of the command, and its own arguments.
pub(super) fn leaf(line: &ArgMatches) -> (String, &ArgMatches) {
    let (mut words, mut args) = (Vec::new(), line);
    while let Some((word, below)) = args.subcommand() {
        words.push(word);
        args = below;
    }
    (words.join(" "), args)
}

pub(super) fn reach_of(line: &ArgMatches, is_for_people: bool) -> Reach {
    let (command, args) = leaf(line);
    let holder = |id| {
        let is_strict = !LENIENT.iter().any(|family| is_of(&command, family));
        Reach::Holder { id, is_strict }
    };
    if command == "get" && written(args, "name").is_none() {
        return of_list(args);
    }
    match (Scope::of(&command), object_of(&command, args)) {
        (Scope::Local | Scope::Global | Scope::Cluster | Scope::Chosen, _)
        | (Scope::Owner, None) => Reach::Global,
        (_, Some(object)) => Reach::Owner(object),
        (Scope::Log, None) if is_for_people && one::<bool>(args, "follow") != Some(&true) => {
            Reach::All { changes: false }
        }
        (Scope::Partial | Scope::Log, None) => Reach::Partial,
        (Scope::Change, None) => Reach::All { changes: true },
        (Scope::List, None) => of_list(args),
        (Scope::ById(kind), None) => {
            bare_id(kind, args).map_or_else(|| without_id(kind, args), holder)
        }
        (Scope::Shared(kind), None) => {
            let first_switch = any::<SwitchPosition>(args).map(|position| &position.name);
            let name = one::<ResourceName>(args, "name").or(first_switch);
            let key = name.cloned().map(|name| ResourceKey { kind, name });
            key.map(BareId::Shared).map_or(Reach::Global, holder)
        }
    }
}

fn of_list(args: &ArgMatches) -> Reach {
    match one::<Kind>(args, "kind") {
        // Each group counts its own usage.
        Some(Kind::Plain(ResourceKind::Quota)) => Reach::All { changes: false },
        Some(Kind::Plain(kind)) if Descent::of(*kind) == Descent::Global => Reach::Global,
        Some(Kind::Plain(kind)) if Descent::of(*kind) == Descent::Shared => Reach::Partial,
        // Diagrams cannot be joined.
        _ if written(args, "diagram").is_some() => Reach::Partial,
        _ => Reach::All { changes: written(args, "retry").is_some() },
    }
}

fn bare_id(kind: IdKind, args: &ArgMatches) -> Option<BareId> {
    let number = |id: &str| written(args, id)?.parse::<u64>().ok();
    match kind {
        IdKind::Alert => any::<AlertName>(args)?.key().cloned().map(BareId::Alert),
        IdKind::Approval => number("id").map(BareId::Approval),
        IdKind::Change => number("id").map(BareId::Change),
        IdKind::Drill => number("run").map(BareId::Drill),
        IdKind::Hold => number("id").map(BareId::Hold),
        IdKind::Incident => number("id").map(BareId::Incident),
        IdKind::Run => number("run").map(BareId::Run),
        // It moves with its zone, so agents find its owner.
        IdKind::Override => None,
    }
}

/// The reach of a command that has a name, labels or nothing in place of an id.
fn without_id(kind: IdKind, args: &ArgMatches) -> Reach {
    let name = written(args, "run").and_then(|text| text.parse::<ResourceName>().ok());
    match (kind, name) {
        (IdKind::Run, Some(name)) => Reach::Owner(format!("plan/{name}")),
        (IdKind::Drill, Some(name)) => Reach::Owner(format!("drill/{name}")),
        (IdKind::Run, None) => Reach::All { changes: false },
        (IdKind::Alert, _) => Reach::All { changes: true },
        _ => Reach::Global,
    }
}

/// An argument as it was written, whatever its type.
fn written<'a>(args: &'a ArgMatches, id: &str) -> Option<&'a str> {
    args.try_get_raw(id).ok()??.next()?.to_str()
}

pub(super) fn is_of(command: &str, family: &str) -> bool {
    command.strip_prefix(family).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
}

fn one<'a, T: Clone + Send + Sync + 'static>(args: &'a ArgMatches, id: &str) -> Option<&'a T> {
    args.try_get_one(id).ok().flatten()
}

/// The first argument of a type.
fn any<T: Clone + Send + Sync + 'static>(args: &ArgMatches) -> Option<&T> {
    args.ids().find_map(|id| one(args, id.as_str()))
}

/// The object that a command names. A name that is none is left to the command, which says why.
fn object_of(command: &str, args: &ArgMatches) -> Option<String> {
    let service = |id: &ServiceId| format!("service/{id}");
    let name = |name: &DnsName| format!("name/{name}");
    if let Some((kind, text)) = one::<Kind>(args, "kind").zip(one::<String>(args, "name")) {
        return match kind {
            Kind::Service => text.parse().ok().as_ref().map(service),
            Kind::Zone => text.parse().ok().as_ref().map(name),
            Kind::Plain(kind) if Descent::of(*kind) == Descent::Global => None,
            Kind::Plain(kind) => {
                Some(format!("{}/{}", kind.noun(), text.parse::<ResourceName>().ok()?))
            }
        };
    }
    if is_of(command, "dns ttl") {
        let text = one::<String>(args, "name")?;
        let id = text.parse().ok().as_ref().map(service);
        return id.or_else(|| text.parse().ok().as_ref().map(name));
    }
    // Every group has the built-in plans.
    if command == "plan history" && matches!(written(args, "plan"), Some("evacuate" | "return")) {
        return None;
    }
    let order = one::<u64>(args, "id").filter(|_| command == "override clear");
    let resource = NAMED.iter().filter(|(family, ..)| is_of(command, family));
    let mut resource = resource
        .filter_map(|(_, id, kind)| Some(format!("{kind}/{}", one::<ResourceName>(args, id)?)));
    any::<ServiceId>(args)
        .map(service)
        .or_else(|| any::<DnsName>(args).map(name))
        .or_else(|| any::<Target>(args).map(Target::object))
        .or_else(|| any::<ServiceOrHost>(args)?.object())
        .or_else(|| any::<AlertName>(args)?.service().as_ref().map(service))
        .or_else(|| order.map(|id| format!("override/{id}")))
        .or_else(|| resource.next())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;
    use holdfast_ops::alert::AlertKey;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn a_line_says_which_groups_it_concerns() {
        let mut parser = Cli::command();
        let owner = |object: &str| Reach::Owner(object.to_owned());
        let holder = |id, is_strict| Reach::Holder { id, is_strict };
        let switch = BareId::Shared("switch/a".parse().expect("a key"));
        let silence = BareId::Shared("silence/racks".parse().expect("a key"));
        for (line, expected) in [
            ("explain eu/shop", owner("service/eu/shop")),
            ("override set shop --pin eu --for 30m --reason r", owner("service/shop")),
            ("override list --service shop", owner("service/shop")),
            ("override clear 77", owner("override/77")),
            ("pause --service shop --for 1h --reason r", owner("service/shop")),
            ("guard db eu -- postgres", owner("service/db")),
            ("endpoint heartbeat shop e3 beat", owner("service/shop")),
            ("alert ack shop", owner("service/shop")),
            ("alert ack ServiceDown/shop --comment mine", owner("service/shop")),
            ("history service shop", owner("service/shop")),
            ("delete zone eu.test", owner("name/eu.test")),
            ("dns answer www.eu.test", owner("name/www.eu.test")),
            ("dns ttl restore www.eu.test", owner("name/www.eu.test")),
            ("dns ttl restore shop", owner("service/shop")),
            ("plan run db-away --dry-run", owner("plan/db-away")),
            ("slo show fast", owner("slo/fast")),
            ("plan approve db-away", owner("plan/db-away")),
            ("drill report lose-eu", owner("drill/lose-eu")),
            ("exclusion approve storm", owner("exclusion/storm")),
            ("switch set a=on b=off --reason r", holder(switch, true)),
            ("plan approve 1", holder(BareId::Run(1), true)),
            ("plan status 1", holder(BareId::Run(1), false)),
            ("drill abort 2", holder(BareId::Drill(2), true)),
            ("incident followup done 3 4", holder(BareId::Incident(3), true)),
            ("incident postmortem 3", holder(BareId::Incident(3), true)),
            ("change end 5", holder(BareId::Change(5), true)),
            ("audit hold release 6 --reason r", holder(BareId::Hold(6), true)),
            ("alert show RunWaits/1", holder(BareId::Alert(AlertKey::new("RunWaits", "1")), false)),
            ("silence end racks", holder(silence, true)),
            ("plan status", Reach::All { changes: false }),
            ("alert ack --label a=b --comment c", Reach::All { changes: true }),
            ("service impact --diagram mermaid", Reach::Partial),
            ("audit verify", Reach::Partial),
            ("events", Reach::All { changes: false }),
            ("events --follow", Reach::Partial),
            ("plan history evacuate", Reach::All { changes: false }),
            ("list quotas", Reach::All { changes: false }),
            ("audit hold place --service shop --reason r", Reach::Global),
            ("status", Reach::All { changes: false }),
            ("list zones", Reach::All { changes: false }),
            ("pause --region eu --for 1h --reason r", Reach::All { changes: true }),
            ("list roles", Reach::Global),
            ("get roles", Reach::Global),
            ("get services", Reach::All { changes: false }),
            ("status shop", owner("service/shop")),
            ("drain shop eu", owner("service/shop")),
            ("drain 192.0.2.1", Reach::Global),
            ("status www.eu.test", owner("name/www.eu.test")),
            ("failover www.eu.test us", owner("name/www.eu.test")),
            ("edit zone eu.test", owner("name/eu.test")),
            ("get binding ops", Reach::Global),
            ("get service Shop!", Reach::Global),
            ("tsig add key.eu.test", Reach::Global),
            ("cluster status", Reach::Global),
        ] {
            let words = ["holdfast"].into_iter().chain(line.split(' '));
            let parsed = parser.try_get_matches_from_mut(words).expect(line);
            assert_eq!(reach_of(&parsed, true), expected, "{line}");
        }
    }
}
