//! Splits a refused registration, so that one object does not block the others of its service.
//!
//! Only Holdfast knows all its rules, quotas and checks, so the controller does not predict them. It
//! sends all changes at once, and halves a refused batch until the objects at fault stand alone.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_failover::registration::PoolEndpoint;

use crate::claim::{self, Problem};
use crate::plan::sorted;

/// The registrations that lead from the endpoints of a service to the wanted ones.
pub(crate) struct Batches<'a> {
    wanted: &'a [PoolEndpoint],
    /// The endpoints that Holdfast has.
    pub(crate) current: Vec<PoolEndpoint>,
    /// The owners whose changes are still to be sent. The last batch is next.
    pending: Vec<Vec<&'a str>>,
    /// The owners whose changes were refused on their own.
    pub(crate) refused: BTreeMap<String, Problem>,
}

impl<'a> Batches<'a> {
    pub(crate) fn new(own: &'a [PoolEndpoint], wanted: &'a [PoolEndpoint]) -> Self {
        let added = wanted.iter().filter(|one| !own.contains(one));
        let removed = own.iter().filter(|one| !wanted.contains(one));
        let changed: BTreeSet<&str> = added.chain(removed).map(owner).collect();
        let mut owners = Vec::from_iter(changed);
        // Objects that are gone come last, so that their replacements are registered before.
        owners.sort_by_cached_key(|it| wanted.iter().all(|one| owner(one) != *it));
        let pending = if owners.is_empty() { Vec::new() } else { vec![owners] };
        Self { wanted, current: own.to_vec(), pending, refused: BTreeMap::new() }
    }

    /// Returns all endpoints that the lease is to hold after the next batch.
    pub(crate) fn request(&self) -> Option<Vec<PoolEndpoint>> {
        let batch = self.pending.last()?;
        let kept = self.current.iter().filter(|one| !batch.contains(&owner(one)));
        let changed = self.wanted.iter().filter(|one| batch.contains(&owner(one)));
        Some(sorted(kept.chain(changed).cloned()))
    }

    /// Records that Holdfast accepted the request.
    pub(crate) fn accept(&mut self, request: Vec<PoolEndpoint>) {
        self.pending.pop();
        self.current = request;
    }

    /// Records that Holdfast refused the request.
    pub(crate) fn refuse(&mut self, problem: Problem) {
        let Some(mut first) = self.pending.pop() else { return };
        if let [only] = first[..] {
            self.refused.insert(only.to_owned(), problem);
        } else {
            let second = first.split_off(first.len() / 2);
            self.pending.extend([second, first]);
        }
    }
}

/// Returns the prefix that the endpoints of one object share, or else the endpoint's name.
pub(crate) fn owner(one: &PoolEndpoint) -> &str {
    let name = &one.endpoint.name;
    claim::owner_of(name).map_or(name.as_str(), |(prefix, _)| prefix)
}

#[cfg(test)]
mod tests {
    use holdfast_types::spec::Endpoint;

    use super::*;
    use crate::claim::Reason;

    /// The port that the imitated Holdfast refuses.
    const BAD: u16 = 666;

    fn endpoints(objects: &[(&str, u16)]) -> Vec<PoolEndpoint> {
        sorted(objects.iter().map(|&(object, port)| {
            let name = format!("eu-{object}-s123456-{port}").parse().unwrap();
            let address = "192.0.2.1".parse().unwrap();
            let endpoint = Endpoint { name, address, port, weight: 1, probe: None };
            PoolEndpoint { pool: "eu".parse().unwrap(), endpoint }
        }))
    }

    /// Returns the accepted requests and the refused owners.
    fn run(own: &[(&str, u16)], wanted: &[(&str, u16)]) -> (Vec<Vec<PoolEndpoint>>, Vec<String>) {
        let (own, wanted) = (endpoints(own), endpoints(wanted));
        let (mut batches, mut accepted) = (Batches::new(&own, &wanted), Vec::new());
        while let Some(request) = batches.request() {
            if request.iter().any(|one| one.endpoint.port == BAD) {
                batches.refuse(Problem(Reason::Refused, "bad port".into()));
            } else {
                accepted.push(request.clone());
                batches.accept(request);
            }
        }
        (accepted, batches.refused.into_keys().collect())
    }

    #[test]
    fn acceptable_changes_take_one_request() {
        let (own, wanted) = ([("a", 1), ("b", 1)], [("b", 2), ("c", 1)]);
        assert_eq!(run(&own, &wanted), (vec![endpoints(&wanted)], Vec::new()));
        assert_eq!(run(&own, &own), (Vec::new(), Vec::new()));
    }

    #[test]
    fn a_refused_object_keeps_its_endpoints_and_blocks_no_other() {
        let own = [("bad", 1), ("gone", 1), ("moved", 1), ("same", 1)];
        let wanted =
            [("bad", 2), ("bad", BAD), ("moved", 2), ("new", 1), ("same", 1), ("worse", BAD)];
        let (accepted, refused) = run(&own, &wanted);
        let expected = endpoints(&[("bad", 1), ("moved", 2), ("new", 1), ("same", 1)]);
        assert_eq!(accepted.last(), Some(&expected));
        assert_eq!(refused, ["eu-bad-s123456", "eu-worse-s123456"]);
    }

    #[test]
    fn no_predecessor_is_removed_before_its_replacement_is_registered() {
        let (accepted, _) = run(&[("a", 1)], &[("b", 1), ("c", BAD)]);
        assert_eq!(accepted, [endpoints(&[("a", 1), ("b", 1)]), endpoints(&[("b", 1)])]);
        let (accepted, _) = run(&[("a", 1)], &[("b", BAD), ("c", 1)]);
        assert_eq!(accepted, [endpoints(&[("c", 1)])]);
    }
}
