//! Reads from a command line which groups it concerns.
//!
//! An argument of the type of a service or a DNS name is enough, so new commands need no line here.

use clap::ArgMatches;
use holdfast_core::alert::AlertKey;
use holdfast_core::heritage::Descent;
use holdfast_core::{DnsName, ResourceName, ServiceId};

use crate::command::resources::Kind;

/// Which groups a command concerns, unless `--in` names one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Reach {
    Global,
    /// The owner of an object, such as `service/shop`.
    Owner(String),
    All {
        /// Whether it changes something, and so fails without any one of them.
        changes: bool,
    },
}

/// Commands whose names of zones or keys do not choose the group.
const UNAIMED: [&str; 5] = ["tsig", "region", "zone move", "zone owners", "wait-applied"];
/// Commands that show all groups, unless they name an object.
const LISTS: [&str; 9] = [
    "status",
    "doctor",
    "service list",
    "service owners",
    "zone list",
    "alert list",
    "override list",
    "slo list",
    "secret status",
];
/// Commands that change all groups, unless they name an object.
const CHANGES: [&str; 3] = ["pause", "resume", "confirm"];
/// Commands with the argument that names a resource, and its kind.
const NAMED: [(&str, &str, &str); 5] = [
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

pub(super) fn reach_of(line: &ArgMatches) -> Reach {
    let (command, args) = leaf(line);
    if UNAIMED.iter().any(|family| is_of(&command, family)) {
        return Reach::Global;
    }
    if let Some(object) = object_of(&command, args) {
        return Reach::Owner(object);
    }
    let is_listed = match one::<Kind>(args, "kind") {
        Some(Kind::Plain(kind)) => command == "list" && Descent::of(*kind) == Descent::Own,
        Some(Kind::Service | Kind::Zone) => command == "list",
        None => LISTS.contains(&command.as_str()),
    };
    let changes = CHANGES.contains(&command.as_str());
    if is_listed || changes { Reach::All { changes } } else { Reach::Global }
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
    let order = one::<u64>(args, "id").filter(|_| command == "override clear");
    let resource = NAMED.iter().filter(|(family, ..)| is_of(command, family));
    let mut resource = resource
        .filter_map(|(_, id, kind)| Some(format!("{kind}/{}", one::<ResourceName>(args, id)?)));
    any::<ServiceId>(args)
        .map(service)
        .or_else(|| any::<DnsName>(args).map(name))
        .or_else(|| any::<AlertKey>(args)?.service().as_ref().map(service))
        .or_else(|| order.map(|id| format!("override/{id}")))
        .or_else(|| resource.next())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn a_line_says_which_groups_it_concerns() {
        let mut parser = Cli::command();
        let owner = |object: &str| Reach::Owner(object.to_owned());
        for (line, expected) in [
            ("explain eu/shop", owner("service/eu/shop")),
            ("override set shop --pin eu --for 30m --reason r", owner("service/shop")),
            ("override list --service shop", owner("service/shop")),
            ("override clear 77", owner("override/77")),
            ("pause --service shop --for 1h --reason r", owner("service/shop")),
            ("guard db eu -- postgres", owner("service/db")),
            ("endpoint heartbeat shop e3 beat", owner("service/shop")),
            ("alert ack ServiceDown/shop --comment mine", owner("service/shop")),
            ("history service shop", owner("service/shop")),
            ("delete zone eu.test", owner("name/eu.test")),
            ("dns answer www.eu.test", owner("name/www.eu.test")),
            ("dns ttl restore www.eu.test", owner("name/www.eu.test")),
            ("dns ttl restore shop", owner("service/shop")),
            ("plan run db-away --dry-run", owner("plan/db-away")),
            ("slo show fast", owner("slo/fast")),
            ("status", Reach::All { changes: false }),
            ("list zones", Reach::All { changes: false }),
            ("pause --region eu --for 1h --reason r", Reach::All { changes: true }),
            ("list roles", Reach::Global),
            ("get binding ops", Reach::Global),
            ("get service Shop!", Reach::Global),
            ("tsig add key.eu.test", Reach::Global),
            ("cluster status", Reach::Global),
        ] {
            let words = ["holdfast"].into_iter().chain(line.split(' '));
            let parsed = parser.try_get_matches_from_mut(words).expect(line);
            assert_eq!(reach_of(&parsed), expected, "{line}");
        }
    }
}
