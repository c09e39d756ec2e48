//! Finds views that take long to publish, because much of them is compiled again.

use std::sync::Arc;

use holdfast_failover::answers::{Answers, NameAnswers};

use crate::view::compiled::is_same_host;

/// The most names that are compiled in a moment.
const FEW: usize = 64;
/// The most differing names that are compared in a moment, including those that need no compiling.
const MOST_COMPARED: usize = 8 * FEW;

/// Tells whether it may take long to publish `now` after `before`.
///
/// That is so if many answers differ, or a zone comes or goes. It is also so if a name without a service differs, because
/// that may be a delegation, with all names below it. The cost is bounded by [`MOST_COMPARED`].
pub(super) fn takes_long(before: &Answers, now: &Answers) -> bool {
    let is_of_service =
        |here: Option<&Arc<NameAnswers>>| here.is_none_or(|here| here.service.is_some());
    let mut zones = before.zones.differences(&now.zones);
    let mut names = before.names.differences(&now.names).enumerate();
    let mut compiled = 0;
    zones.any(|(_, was, is)| was.is_none() || is.is_none())
        || names.any(|(place, (_, was, is))| {
            compiled += usize::from(!is_same_host(was, is));
            compiled > FEW || place >= MOST_COMPARED || !is_of_service(was) || !is_of_service(is)
        })
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use holdfast_failover::answers::{NameTerms, Pick, RecordSet};
    use holdfast_types::spec::RecordData;
    use holdfast_types::{DnsName, Epoch, ServiceId};

    use super::*;

    #[test]
    fn hosts_that_keep_their_answers_count_for_less() {
        let hosts = |count: usize, epoch: u64, last: u8| {
            let records = vec![(RecordData::A(Ipv4Addr::new(192, 0, 2, last)), 1)];
            let set = RecordSet { ttl: Duration::from_secs(5), pick: Pick::All, records };
            let service = ServiceId::new("shop").ok();
            let terms = NameTerms { service, epoch: Epoch(epoch), ..NameTerms::default() };
            let here = Arc::new(NameAnswers::new(terms, vec![set].into()));
            let name = |place: usize| DnsName::new(&format!("e{place}.test")).expect("a name");
            let names = (0..count).map(|place| (name(place), Arc::clone(&here)));
            Answers { names: names.collect(), ..Answers::default() }
        };
        let is_long = |count, last| takes_long(&hosts(count, 1, 1), &hosts(count, 2, last));
        assert!(!is_long(MOST_COMPARED, 1));
        assert!(is_long(MOST_COMPARED + 1, 1));
        assert!(is_long(FEW + 1, 2), "their address changed");
    }

    #[test]
    fn only_a_few_names_of_services_take_no_time() {
        let name = |place: usize| DnsName::new(&format!("s{place}.test")).expect("a name");
        let here = |service: Option<ServiceId>, epoch: u64| {
            Arc::new(NameAnswers::new(
                NameTerms { service, epoch: Epoch(epoch), ..NameTerms::default() },
                Vec::new().into(),
            ))
        };
        let services = |count: usize, epoch: u64| {
            let shop = here(ServiceId::new("shop").ok(), epoch);
            let names = (0..count).map(|place| (name(place), Arc::clone(&shop)));
            Answers { names: names.collect(), ..Answers::default() }
        };
        let few = services(FEW, 1);
        assert!(!takes_long(&few, &few));
        assert!(!takes_long(&few, &services(FEW, 2)));
        assert!(!takes_long(&services(FEW + 1, 1), &few), "one name");
        assert!(takes_long(&services(FEW + 1, 1), &services(FEW + 1, 2)));
        let mut with_record = few.clone();
        with_record.names.insert(name(FEW), here(None, 1));
        assert!(takes_long(&few, &with_record));
    }
}
