//! What a secondary is given of a zone, told from the view alone.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use holdfast_failover::answer::{AnswerRecord, all_records};
use holdfast_failover::answers::Answers;
use holdfast_state::view::View;
use holdfast_types::DnsName;
use holdfast_types::logic_version::FAMILY_RECORDS;
use holdfast_types::spec::{NameServer, Soa};

use crate::properties::intent::{Intent, Passing, What};

/// A log in which, again and again, a service comes to lead into a zone that changes.
pub(crate) fn leading_away(intents: Vec<Intent>) -> Vec<Intent> {
    let plain = |what| Intent { passing: Passing::By(1000), request: None, what };
    let mut all = Vec::new();
    for (place, some) in (0..).zip(intents.chunks(6)) {
        let (zone, records) = (1, place % 3);
        all.push(plain(What::Zone { zone, records, secondary: false, revision: None }));
        all.extend(some.iter().cloned());
        let (endpoint, address) = (place % 2, 3);
        all.push(plain(What::Register { service: 0, pool: 0, endpoint, address }));
    }
    all
}

/// Returns `true` if the answer of an address family changed under a logic version that raises no
/// serial for it. Released versions cannot be corrected, because their agents apply the same log.
pub(crate) fn is_missed_by_released_logic(before: &View, after: &View) -> bool {
    let has_new_family = after.services.iter().any(|(id, now)| {
        before.services.get(id).is_some_and(|was| was.selection.family != now.selection.family)
    });
    after.answers.logic_version < FAMILY_RECORDS && has_new_family
}

/// A zone but its serial.
#[derive(Debug, PartialEq)]
pub(crate) struct Given {
    apex: (DnsName, Soa, Vec<NameServer>, [Duration; 2]),
    names: BTreeMap<DnsName, Vec<AnswerRecord>>,
}

impl Given {
    /// What is given of a zone, with its serial; `None` where it is not served.
    pub(crate) fn of(answers: &Answers, apex: &DnsName) -> Option<(Self, u32)> {
        let zone = answers.zones.get(apex)?;
        let declared = &zone.zone;
        let times = [declared.ttl, zone.negative_ttl];
        let servers = declared.name_servers.clone();
        let within = answers.names.iter_from(Bound::Included(apex));
        let within = within.take_while(|(name, _)| name.is_within(apex));
        let names = within.map(|(name, here)| (name.clone(), all_records(answers, name, here)));
        let given = Self {
            apex: (zone.mname.clone(), declared.soa.clone(), servers, times),
            names: names.filter(|(_, records)| !records.is_empty()).collect(),
        };
        Some((given, zone.serial))
    }
}
