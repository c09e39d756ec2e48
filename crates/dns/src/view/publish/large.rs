//! Finds views that take long to publish, because much of them is compiled again.

use std::sync::Arc;

use holdfast_failover::answers::{Answers, NameAnswers};

/// The most names that are compiled in a moment.
const FEW: usize = 64;

/// Tells whether it may take long to publish `now` after `before`.
///
/// That is so if many names differ, or a zone comes or goes. It is also so if a name without a service differs, because
/// that may be a delegation, with all names below it. The cost depends only on the differences, and ends at [`FEW`].
pub(super) fn takes_long(before: &Answers, now: &Answers) -> bool {
    let is_of_service =
        |here: Option<&Arc<NameAnswers>>| here.is_none_or(|here| here.service.is_some());
    let mut zones = before.zones.differences(&now.zones);
    let mut names = before.names.differences(&now.names).enumerate();
    zones.any(|(_, was, is)| was.is_none() || is.is_none())
        || names
            .any(|(place, (_, was, is))| place >= FEW || !is_of_service(was) || !is_of_service(is))
}

#[cfg(test)]
mod tests {
    use holdfast_failover::answers::NameTerms;
    use holdfast_types::{DnsName, Epoch, ServiceId};

    use super::*;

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
