//! Records that lead to a name of their own zone that does not exist, so that clients get NXDOMAIN.
//!
//! The documents of a run are looked at first. The cluster is asked for the names that they lack: it also knows those of
//! other services and of dynamic updates.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;

use holdfast_types::DnsName;
use holdfast_types::spec::{Kind, Record, RecordData, Zone};
use holdfast_wire::pb::v1 as pb;

use super::records::target_of;
use crate::Manifest;

/// Names that a run asks the cluster for at the most.
pub const MAX_NAME_LOOKUPS: usize = 64;

/// The names of the services that a run declares.
pub fn names_of_services(documents: &[Manifest]) -> BTreeSet<&DnsName> {
    let names = documents.iter().filter_map(|document| match document {
        Manifest::Service(service) => Some(&service.dns),
        Manifest::Zone(_) | Manifest::Resource(_) => None,
    });
    let names = names.filter(|dns| !dns.external);
    names.flat_map(|dns| dns.read_name.iter().chain([&dns.name])).collect()
}

/// The warning for a record whose target does not exist.
pub fn missing_target_warning(zone: &Zone, record: &Record, target: &DnsName) -> String {
    format!(
        "zone {}: the {} record of {} points to {target}, which does not exist; correct it, \
         or define {target}",
        zone.name,
        record.data.kind(),
        record.name
    )
}

/// Whether there is no such name. A member refuses to answer for a zone that only a dry run declares.
pub fn is_missing(answer: &pb::PreviewAnswerResponse) -> bool {
    answer.service.is_empty() && ["NXDOMAIN", "REFUSED"].contains(&answer.rcode.as_str())
}

/// The targets in a zone that neither its records nor these services declare, each with a record that leads there. Names that
/// dynamic updates may make are left out: they may exist for a while alone.
pub fn undeclared<'a>(
    zone: &'a Zone,
    services: &BTreeSet<&DnsName>,
) -> BTreeMap<&'a DnsName, &'a Record> {
    let owners = zone.records.iter().map(|record| &record.name);
    let servers = zone.name_servers.iter().map(|server| &server.name);
    let names: BTreeSet<&DnsName> = owners.chain(servers).chain([&zone.name]).collect();
    // Below these, a name may exist without a record of its own.
    let open = zone.records.iter().filter_map(|record| match record.data {
        RecordData::Ns(_) | RecordData::Dname(_) => Some(record.name.clone()),
        _ if record.name.is_wildcard() => record.name.parent(),
        _ => None,
    });
    let open: BTreeSet<DnsName> = open.collect();
    let exists = |target: &DnsName| {
        // What lies below a name follows it in this order.
        let next = names.range::<DnsName, _>(target..).next();
        let is_open = |above: DnsName| open.contains(&above) || services.contains(&above);
        next.is_some_and(|next| next.is_within(target))
            || successors(Some(target.clone()), DnsName::parent).any(is_open)
    };
    let mut found = BTreeMap::new();
    for record in zone.records.iter().filter(|record| record.data.kind() != Kind::ALIAS) {
        let target = target_of(&record.data).filter(|target| target.is_within(&zone.name));
        if let Some(target) = target.filter(|target| !exists(target) && !may_come(zone, target)) {
            found.entry(target).or_insert(record);
        }
    }
    found
}

/// Whether an update rule of the zone lets a client make this name.
fn may_come(zone: &Zone, name: &DnsName) -> bool {
    zone.updates.iter().any(|rule| zone.permits_some_update(&rule.key, name))
}

#[cfg(test)]
mod tests {
    use holdfast_types::spec::UpdateRule;

    use super::*;
    use crate::{Format, NoFiles, parse, sample};

    fn zone(records: &str) -> Zone {
        let text = sample::ZONE.replace("spec: {", &format!("spec: {{ records: [{records}],"));
        match parse(&text, Format::Yaml, &NoFiles).expect("right").remove(0) {
            Manifest::Zone(zone) => zone,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_name_that_an_update_may_make_is_not_asked_for() {
        let record = "{ name: _acme-challenge, type: CNAME, data: x.acme.example.test }";
        let mut zone = zone(record);
        assert_eq!(undeclared(&zone, &BTreeSet::new()).len(), 1);
        let name = |text: &str| text.parse::<DnsName>().expect("a name");
        zone.updates.push(UpdateRule {
            key: name("acme.test"),
            names: vec![name("*.acme.example.test")],
            types: vec![Kind::TXT],
            registers: None,
        });
        assert_eq!(undeclared(&zone, &BTreeSet::new()).len(), 0);
    }

    #[test]
    fn the_cluster_is_asked_only_for_names_that_the_manifests_lack() {
        let services = parse(sample::SERVICE, Format::Yaml, &NoFiles);
        let services = services.expect("right");
        let asked = |records: &str| -> Vec<String> {
            let zone = zone(records);
            let found = undeclared(&zone, &names_of_services(&services));
            found.into_keys().map(ToString::to_string).collect()
        };
        let to =
            |target: &str| format!("{{ name: \"@\", type: MX, data: 10 {target}.example.test }}");
        for target in ["mial", "mail.eu"] {
            assert_eq!(asked(&to(target)), [format!("{target}.example.test")]);
        }
        for target in ["ns1", "shop", "e1.shop"] {
            assert_eq!(asked(&to(target)), [""; 0], "{target}");
        }
        for data in ["10 mail.example.org", "0 ."] {
            assert_eq!(asked(&format!("{{ name: www, type: MX, data: {data} }}")), [""; 0]);
        }
        for (target, beside) in [
            ("mail", "{ name: mail, type: A, data: 192.0.2.7 }"),
            ("mail", "{ name: a.mail, type: A, data: 192.0.2.7 }"),
            ("mail.eu", "{ name: \"*.eu\", type: A, data: 192.0.2.7 }"),
            ("mail.lab", "{ name: lab, type: NS, data: ns.example.org }"),
            ("mail.old", "{ name: old, type: DNAME, data: example.org }"),
        ] {
            assert_eq!(asked(&format!("{}, {beside}", to(target))), [""; 0], "{beside}");
        }
    }
}
