//! `ApplyService`: creates or replaces a service.
//!
//! Unchanged parts keep their verdicts and the selection.

use alloc::borrow::Cow;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::decision::Selection;
use holdfast_failover::flapping::Flaps;
use holdfast_failover::host_names::Hosts;
use holdfast_failover::observation::fingerprint;
use holdfast_failover::placement::Guidance;
use holdfast_failover::reroute::Rerouting;
use holdfast_failover::selection::Automatic;
use holdfast_failover::ttl::{Ttl, calm_ttl};
use holdfast_types::id::{CheckName, EndpointName, Epoch};
use holdfast_types::logic_version::{
    CHECK_MARK_BY_INDEX, CNAME_FLATTENING, FIRST_RESULTS, NEW_NAMES_INHERIT, SEALING_KEEPS_CHECKS,
};
use holdfast_types::small_map::SmallMap;
use holdfast_types::spec::{Check, Endpoint, Service};
use holdfast_types::stored;
use holdfast_types::time::Timestamp;

use crate::failover::endpoint_delta::EndpointDelta;
use crate::failover::observers::check_selection;
use crate::failover::opinion_history::{KnownOpinion, known_opinions};
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};
use crate::resources::revision::{Declaration, DeclarationKey};
use crate::store::index::have_same_names;
use crate::validate::{Declared, check_revision};
use crate::{CheckState, EndpointState, ServiceState, State};

/// Most services of a group.
pub(crate) const MAX_SERVICES: usize = 100_000;

impl State {
    pub(crate) fn apply_service(
        &mut self,
        work: &mut ApplyContext<'_>,
        service: &Service,
        if_revision: Option<u64>,
    ) -> Result<Reply, Rejection> {
        let (declared, merged) = match work.is_revert() {
            true => self.check_service_without_quota(service, if_revision)?,
            false => self.check_service_with_quota(service, if_revision)?,
        };
        if !declared.changed {
            return Ok(declared.into());
        }
        if !work.is_rehearsal {
            let digest = stored::hash(service, self.data.logic_version).to_string();
            work.emit(Some(&service.id), Event::ServiceApplied { digest });
        }
        let before = self.data.services.get(&service.id);
        let has_leases = before.is_some_and(|state| !state.leased.is_empty());
        let before = before.map(|state| (state.revision, Declaration::Service(state.declared())));
        self.store_service(work, merged.into_owned());
        if has_leases {
            self.change_service(&service.id, |state, _| {
                service.endpoints().for_each(|(_, one)| drop(state.leased.remove(&one.name)));
            });
        }
        self.record_revision(work, &DeclarationKey::Service(service.id.clone()), before);
        Ok(Reply::Stored { revision: work.index, changed: true })
    }

    /// Checks a declared service and returns its effect, without changing the state.
    pub fn check_service(
        &self,
        service: &Service,
        if_revision: Option<u64>,
    ) -> Result<Declared, Rejection> {
        self.check_service_with_quota(service, if_revision).map(|(declared, _)| declared)
    }

    fn check_service_with_quota<'a>(
        &self,
        service: &'a Service,
        if_revision: Option<u64>,
    ) -> Result<(Declared, Cow<'a, Service>), Rejection> {
        let (declared, merged) = self.check_service_without_quota(service, if_revision)?;
        if declared.changed {
            self.check_no_lease_conflict(service)?;
            self.check_name_kept(service)?;
            self.check_edit_preserves_overrides(&merged)?;
            self.check_service_quotas(&[&*merged])?;
        }
        Ok((declared, merged))
    }

    /// Returns the effect, and for a change the service to store, with its leased endpoints.
    fn check_service_without_quota<'a>(
        &self,
        service: &'a Service,
        if_revision: Option<u64>,
    ) -> Result<(Declared, Cow<'a, Service>), Rejection> {
        service.validate_under(self.data.logic_version).map_err(Rejection::InvalidSpec)?;
        let stored = self.data.services.get(&service.id);
        let revision = stored.map_or(0, |state| state.revision);
        check_revision(&service.id, if_revision, revision)?;
        if stored.is_some_and(|stored| *stored.declared() == *service) {
            return Ok((Declared { revision, changed: false }, Cow::Borrowed(service)));
        }
        let merged = self.with_leased(service);
        let service = &*merged;
        if matches!(merged, Cow::Owned(_)) {
            service.validate_under(self.data.logic_version).map_err(Rejection::InvalidSpec)?;
        }
        self.check_service_unfrozen(&service.id)?;
        self.check_decides(&service.dns.name)?;
        self.check_service_names(service)?;
        check_selection(&self.data, service).map_err(Rejection::InvalidSpec)?;
        self.check_exclusive(service)?;
        self.check_providers_of(service)?;
        self.check_writer_kept(service)?;
        if stored.is_none() && self.data.services.len() >= MAX_SERVICES {
            return Err(Rejection::LimitReached {
                what: "services".into(),
                limit: MAX_SERVICES as u64,
            });
        }
        Ok((Declared { revision, changed: true }, merged))
    }

    /// Stores a service that was checked.
    pub(crate) fn store_service(&mut self, work: &mut ApplyContext<'_>, service: Service) {
        let id = service.id.clone();
        // A reference to the former state that outlived these lines would make the change copy it.
        let former = self.data.services.get(&id);
        let known =
            former.map(|state| opinions_affected_by_edit(state, &service)).unwrap_or_default();
        let old = former.map(|state| state.spec.clone());
        let same_names = old.as_ref().is_some_and(|old| have_same_names(old, &service));
        if let Some(old) = &old {
            let former = calm_ttl(&old.dns, self.data.settings.ttl_floor);
            self.keep_former_ttl(&old.dns.name, former);
        }
        if let Some(old) = old.as_ref().filter(|_| !same_names) {
            self.touch_zone(&old.dns.name, work.index);
        }
        self.touch_zone(&service.dns.name, work.index);
        self.apply_renames(work, &service);
        let spec = Arc::new(service);
        let at = self.data.at;
        if old.is_none() {
            self.put_service(ServiceState {
                spec: spec.clone(),
                revision: work.index,
                epoch: Epoch(self.entry_number()),
                selection: Arc::new(Selection::default()),
                selected_at: at,
                last_good: None,
                automatic: Automatic::default(),
                blocked: None,
                moves: Vec::new(),
                steps: Arc::default(),
                decided_at: at,
                endpoints: SmallMap::default(),
                ttl: Ttl::declared(calm_ttl(&spec.dns, self.data.settings.ttl_floor)),
                convergence: None,
                departures: BTreeMap::new(),
                recheck: None,
                unjudged: BTreeSet::new(),
                guidance: Guidance::default().into(),
                rerouting: Rerouting::default().into(),
                hosts: Hosts::default(),
                writer: None,
                leased: BTreeMap::new(),
                deliveries: Vec::new(),
            });
        }
        let mark = (self.data.logic_version >= CHECK_MARK_BY_INDEX).then_some(work.index);
        let is_alike = self.data.logic_version >= SEALING_KEEPS_CHECKS;
        let flattens = self.data.logic_version >= CNAME_FLATTENING;
        self.change_service(&id, |state, data| {
            state.revision = work.index;
            if state.spec.dns.name != spec.dns.name {
                state.deliveries.clear();
            }
            if is_alike {
                seal_alike(&mut state.spec, &spec);
            }
            fit_endpoints(state, &spec, at, mark, *data.logic_version);
            if flattens {
                inherit_replaced_endpoint_addresses(state, &spec, *data.logic_version);
            }
            let host_names: BTreeSet<_> = spec.host_names().collect();
            state.hosts.0.retain(|name, _| host_names.contains(name));
            state.spec = spec;
        });
        self.note_forgotten(&id, known);
        self.fit_writer(work, &id, old.as_deref());
        self.evacuate_new_pools(work, &id, old.as_deref());
        work.touch(&id, Touch::Declared);
    }
}

/// Gives new host names the addresses of the served endpoints that they replace.
///
/// A name that was declared before replaces nothing, even if it has never resolved.
fn inherit_replaced_endpoint_addresses(
    state: &mut ServiceState,
    spec: &Service,
    logic_version: u32,
) {
    let unresolved = state.spec.host_names().filter(|name| !state.hosts.0.contains_key(*name));
    let unresolved: BTreeSet<_> = unresolved.collect();
    state.hosts.inherit(&state.selection.served, spec);
    if logic_version >= NEW_NAMES_INHERIT {
        state.hosts.0.retain(|name, _| !unresolved.contains(name));
    }
}

/// Seals the secrets in the old checks that the new ones have sealed.
fn seal_alike(former: &mut Arc<Service>, spec: &Service) {
    if former.checks == spec.checks {
        return;
    }
    for check in &mut Arc::make_mut(former).checks {
        if let Some(later) = spec.checks.iter().find(|later| later.name == check.name) {
            check.kind = check.kind.sealed_as(&later.kind);
        }
    }
}

/// Returns the endpoints whose data must be fitted to a new declaration.
fn endpoints_to_reconcile<'a>(
    state: &ServiceState,
    old: &'a Service,
    new: &'a Service,
) -> EndpointDelta<'a> {
    // A new service has its declaration before its endpoints have any data.
    let is_fitted = state.endpoints.len() == old.endpoints().count();
    if is_fitted && old.checks == new.checks {
        EndpointDelta::between(old, new)
    } else {
        EndpointDelta::all(old, new)
    }
}

/// Returns the opinions and verdicts that a new declaration can discard.
fn opinions_affected_by_edit(state: &ServiceState, new: &Service) -> Vec<KnownOpinion> {
    let removed = endpoints_to_reconcile(state, &state.spec, new).removed;
    // The first endpoint also holds the checks that have their own address.
    let endpoints = removed.into_iter().chain(state.spec.first_endpoint());
    let names: BTreeSet<&EndpointName> = endpoints.map(|endpoint| &endpoint.name).collect();
    known_opinions(state, |name| names.contains(name))
}

/// Keeps the data of endpoints and checks that are declared as before, and forgets the rest.
///
/// New and changed checks get the mark, or their fingerprint if there is none.
fn fit_endpoints(
    state: &mut ServiceState,
    spec: &Service,
    at: Timestamp,
    mark: Option<u64>,
    logic_version: u32,
) {
    let old = state.spec.clone();
    let delta = endpoints_to_reconcile(state, &old, spec);
    let declared: SmallMap<&EndpointName, &Endpoint> =
        delta.removed.into_iter().map(|endpoint| (&endpoint.name, endpoint)).collect();
    let same_checks = old.checks == spec.checks;
    let dependencies = fit_dependencies(&mut state.endpoints, &old, spec, mark.unwrap_or_default());
    let mut added = Vec::new();
    for endpoint in delta.added {
        let before = declared.get(&&endpoint.name);
        let mut stored = state.endpoints.get_mut(&endpoint.name);
        let learnt = stored.as_deref_mut().map(core::mem::take);
        let mut after = match learnt {
            Some(learnt) if same_checks && before == Some(&endpoint) => learnt,
            learnt => {
                let marks = endpoint_checks(spec).map(|check| {
                    let before = before.zip(old.checks.iter().find(|old| old.name == check.name));
                    let stays = before.is_some_and(|before| asks_the_same(before, endpoint, check));
                    let kept = learnt.as_ref().and_then(|learnt| learnt.checks.get(&check.name));
                    match (mark, kept) {
                        (None, _) => fingerprint(endpoint, check),
                        (Some(_), Some(kept)) if stays => kept.fingerprint,
                        (Some(mark), _) => mark,
                    }
                });
                let marks = marks.collect();
                fit_endpoint(learnt, spec, marks, at, logic_version)
            }
        };
        if before.is_some_and(|before| is_elsewhere(before, endpoint)) {
            state.automatic.admission.remove(&endpoint.name);
            after.flaps = Flaps::default();
        }
        match stored {
            Some(stored) => *stored = after,
            None => added.push((endpoint.name.clone(), after)),
        }
    }
    state.endpoints.insert_all(added);
    if state.endpoints.len() != spec.endpoints().count() {
        let names: BTreeSet<&EndpointName> = spec.endpoints().map(|(_, one)| &one.name).collect();
        state.endpoints.retain(sorted_endpoint_name_filter(names.into_iter()));
    }
    if let Some(first) = spec.first_endpoint().and_then(|it| state.endpoints.get_mut(&it.name)) {
        for (name, check) in dependencies {
            first.checks.insert(name, check);
        }
    }
    state.automatic.admission.retain(sorted_endpoint_name_filter(state.endpoints.keys()));
    state.leased.retain(sorted_endpoint_name_filter(state.endpoints.keys()));
}

/// Returns a filter for `retain` on a sorted map, which keeps the keys among these sorted names.
fn sorted_endpoint_name_filter<'a, V>(
    names: impl Iterator<Item = &'a EndpointName>,
) -> impl FnMut(&EndpointName, &mut V) -> bool {
    let mut names = names.peekable();
    move |key, _| {
        while names.next_if(|name| **name < *key).is_some() {}
        names.peek().is_some_and(|name| **name == *key)
    }
}

/// Returns the checks that probe each endpoint.
fn endpoint_checks(spec: &Service) -> impl Iterator<Item = &Check> {
    spec.checks.iter().filter(|check| check.address.is_none())
}

/// Takes the checks with an address from the former first endpoint, for the new one.
///
/// One that probes the same as before keeps its results, whichever endpoint is first.
fn fit_dependencies(
    known: &mut SmallMap<EndpointName, EndpointState>,
    old: &Service,
    spec: &Service,
    mark: u64,
) -> Vec<(CheckName, CheckState)> {
    let port =
        |of: &Service, check: &Check| check.kind.port().or(of.first_endpoint().map(|it| it.port));
    let mut former = old.first_endpoint().and_then(|first| known.get_mut(&first.name));
    let fitted = spec.checks.iter().filter(|check| check.address.is_some()).map(|check| {
        let stays = old.check(&check.name).is_some_and(|earlier| {
            check.probes_as(earlier) && port(old, earlier) == port(spec, check)
        });
        let kept = former.as_mut().and_then(|it| it.checks.remove(&check.name)).filter(|_| stays);
        (
            check.name.clone(),
            kept.unwrap_or(CheckState { fingerprint: mark, ..CheckState::default() }),
        )
    });
    fitted.collect()
}

/// Keeps the opinions on unchanged checks.
///
/// `judge` counts the verdict over all checks again.
fn fit_endpoint(
    learnt: Option<EndpointState>,
    spec: &Service,
    marks: Vec<u64>,
    at: Timestamp,
    logic_version: u32,
) -> EndpointState {
    let mut learnt = learnt.unwrap_or(EndpointState { since: at, ..EndpointState::default() });
    let was_down = logic_version >= FIRST_RESULTS && learnt.was_last_down();
    let mut checks = SmallMap::default();
    for (check, fingerprint) in endpoint_checks(spec).zip(marks) {
        let state =
            learnt.checks.remove(&check.name).filter(|state| state.fingerprint == fingerprint);
        let fresh = CheckState { fingerprint, was_down, ..CheckState::default() };
        checks.insert(check.name.clone(), state.unwrap_or(fresh));
    }
    EndpointState { checks, ..learnt }
}

/// Returns `true` if the check asks the same question of the same address, with the same timing.
fn asks_the_same(before: (&&Endpoint, &Check), endpoint: &Endpoint, check: &Check) -> bool {
    !is_elsewhere(before.0, endpoint)
        && before.0.probe == endpoint.probe
        && check.probes_as(before.1)
}

/// Returns `true` if the endpoint has another address than before, so it must first be found up.
fn is_elsewhere(before: &Endpoint, endpoint: &Endpoint) -> bool {
    before.address != endpoint.address || before.port != endpoint.port
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

    use data_encoding::BASE64;
    use holdfast_failover::quorum::Verdict;
    use holdfast_failover::selection::Admission;
    use holdfast_types::id::GroupId;
    use holdfast_types::sealed::{Sealed, SealingKeyId};
    use holdfast_types::spec::CheckKind;
    use holdfast_types::spec::fixtures::{Dice, service, zone};

    use super::*;
    use crate::log::command::Command;
    use crate::testing::{StateDriver, edit_endpoints};

    fn apply(state: &mut State, command: Command) {
        let index = state.index() + 1;
        let at = Timestamp(index);
        state.must_apply(at, command);
    }

    /// Returns the mark of a check that sends this secret.
    fn mark(state: &mut State, secret: &str) -> u64 {
        let mut service = service();
        if let CheckKind::Http(http) = &mut service.checks[0].kind {
            http.headers.push(("Authorization".into(), secret.into()));
        }
        apply(state, Command::ApplyService { service, if_revision: None });
        let stored = state.data.services.values().next().expect("declared");
        let endpoint = stored.endpoints.values().next().expect("declared");
        endpoint.checks.values().next().expect("declared").fingerprint
    }

    /// Returns a text that seals a secret of this many bytes, which become `byte`.
    fn sealed(byte: u8, length: usize) -> String {
        let tag = Sealed::MAX_CIPHERTEXT - Sealed::MAX_SECRET;
        let bytes = [byte].repeat(Sealed::NONCE + length + tag);
        alloc::format!("{}{}:{}", Sealed::TEXT, SealingKeyId([7; 8]), BASE64.encode(&bytes))
    }

    #[test]
    fn a_new_declaration_changes_the_stored_service_in_place() {
        let mut state = State::new(GroupId(1));
        apply(&mut state, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
        apply(&mut state, Command::ApplyZone { zone: zone(), if_revision: None });
        let [first, second] = ["one", "two"].map(|secret| {
            mark(&mut state, secret);
            state.data.services.values().next().map(Arc::as_ptr)
        });
        assert_eq!(first, second);
    }

    #[test]
    fn endpoints_keep_their_data_when_others_come_and_go() {
        let mut state = State::new(GroupId(1));
        apply(&mut state, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
        apply(&mut state, Command::ApplyZone { zone: zone(), if_revision: None });
        // Returns the time at which each endpoint was first declared.
        let mut declare = |names: &[&str]| {
            let mut service = service();
            let template = service.pools[0].endpoints[0].clone();
            let named = |name: &&str| {
                let port = 8000 + u16::from(name.as_bytes()[0]);
                let name = EndpointName::new(name).expect("a label");
                Endpoint { name, port, ..template.clone() }
            };
            service.pools.truncate(1);
            service.pools[0].endpoints = names.iter().map(named).collect();
            apply(&mut state, Command::ApplyService { service, if_revision: None });
            let stored = state.data.services.values().next().expect("declared");
            let all = stored.endpoints.iter();
            all.map(|(name, one)| alloc::format!("{name} {}", one.since.0)).collect::<Vec<_>>()
        };
        assert_eq!(declare(&["c", "b"]), ["b 3", "c 3"]);
        assert_eq!(declare(&["c", "a"]), ["a 4", "c 3"]);
        assert_eq!(declare(&["a", "c"]), ["a 4", "c 3"]);
        assert_eq!(declare(&["a"]), ["a 4"]);
    }

    #[test]
    fn a_check_keeps_its_mark_when_its_secret_is_sealed() {
        for length in [0, 6, 7, 8, 30] {
            let mut state = State::new(GroupId(1));
            apply(&mut state, Command::RaiseLogicVersion { version: State::LOGIC_VERSION });
            apply(&mut state, Command::ApplyZone { zone: zone(), if_revision: None });
            let first = mark(&mut state, "hunter2");
            let after = mark(&mut state, &sealed(1, length));
            assert_eq!(after == first, length == "hunter2".len(), "{length} bytes");
            assert_ne!(mark(&mut state, &sealed(2, length)), after, "another secret");
        }
    }

    /// Gives every endpoint the data that an edit must either keep or discard.
    fn observe_all(service: &mut ServiceState) {
        for (name, endpoint) in &mut service.endpoints {
            for check in endpoint.checks.values_mut() {
                check.verdict = Verdict::Up;
            }
            service.automatic.admission.insert(name.clone(), Admission::In);
            service.leased.insert(name.clone(), "lease".into());
        }
    }

    fn fitted(mut service: ServiceState, new: &Service, mark: Option<u64>) -> ServiceState {
        fit_endpoints(
            &mut service,
            new,
            Timestamp(mark.unwrap_or_default()),
            mark,
            State::LOGIC_VERSION,
        );
        ServiceState { spec: Arc::new(new.clone()), ..service }
    }

    #[test]
    fn fitting_a_delta_equals_fitting_every_endpoint() {
        let mut state = State::new(GroupId(1));
        apply(&mut state, Command::ApplyZone { zone: zone(), if_revision: None });
        let mut spec = service();
        apply(&mut state, Command::ApplyService { service: spec.clone(), if_revision: None });
        spec.checks.push(Check {
            name: "dependency".parse().expect("a label"),
            address: Some("192.0.2.9".parse().expect("an address")),
            ..spec.checks[0].clone()
        });
        let mut dice = Dice(1);
        for step in 0..400 {
            // Logic version 1 has no marks.
            let mark = (step >= 100).then_some(step);
            let stored = state.data.services.get(&spec.id).expect("declared");
            let mut before = ServiceState::clone(stored);
            observe_all(&mut before);
            spec = edit_endpoints(&mut dice, &spec);
            let after = fitted(before.clone(), &spec, mark);

            // Another pool name puts every endpoint into the delta.
            let mut plain = before.clone();
            Arc::make_mut(&mut plain.spec).pools[0].name = "other".parse().expect("a label");
            assert_eq!(after, fitted(plain, &spec, mark), "step {step}");
            let names: BTreeSet<_> = spec.endpoints().map(|(_, it)| &it.name).collect();
            assert!(after.endpoints.keys().eq(names.iter().copied()), "step {step}");
            let kept = before.leased.keys().filter(|name| names.contains(name));
            assert!(after.leased.keys().eq(kept), "step {step}");

            state.change_service(&spec.id, |service, _| *service = after);
            state.note_forgotten(&spec.id, known_opinions(&before, |_| true));
            let expected = core::mem::take(&mut state.opinions);
            state.note_forgotten(&spec.id, opinions_affected_by_edit(&before, &spec));
            assert_eq!(core::mem::take(&mut state.opinions), expected, "step {step}");
        }
    }
}
