//! What holds for every log, asked of random ones: well-formed commands mixed with nonsense, clocks that jump.
//!
//! A case is a list of intents, which become entries against a first state (a report needs to know what is
//! declared). The log that comes out is then fed to other states. `PROPTEST_CASES` sets how many cases.

mod commands;
mod family_serials;
mod intent;
mod lower;
mod objectives;
mod runs;
mod safety;
mod secondary;
mod template;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use holdfast_failover::answer::{AnswerData, AnswerRecord, Code, Kind, answer};
use holdfast_failover::candidate_answers::CandidateAnswers;
use holdfast_failover::decision::{Basis, BlockReason, Cause};
use holdfast_failover::observation::ObserverState;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::selection::Admission;
use holdfast_failover::status::ServiceStatus;
use holdfast_failover::steer::Client;
use holdfast_failover::ttl::TtlCause;
use holdfast_state::analysis::invariant::{Checker, Observed, Witness};
use holdfast_state::audit::chain::Record;
use holdfast_state::log::event::Event;
use holdfast_state::view::View;
use holdfast_state::{Actor, Applied, Command, Entry, State, conditions};
use holdfast_types::spec::{Address, AddressFamily, Policy, Pool, RecordData, Tier};
use holdfast_types::zone::patch::ZonePatch;
use holdfast_types::{AgentId, EndpointName, GroupId, ServiceId, Timestamp};
use intent::{Intent, intents, intents_with_objectives};
use lower::lower;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{FileFailurePersistence, TestRunner};
use secondary::{Given, is_missed_by_released_logic, leading_away};

/// How many cases a plain run tries.
const CASES: u32 = 128;
/// How many entries a log has at the most.
const ENTRIES: usize = 70;

fn config() -> ProptestConfig {
    let cases = std::env::var("PROPTEST_CASES").ok().and_then(|text| text.parse().ok());
    ProptestConfig {
        cases: cases.unwrap_or(CASES),
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct(
            "tests/properties.regressions",
        ))),
        ..ProptestConfig::default()
    }
}

fn is_reuse(outcome: &holdfast_state::Outcome) -> bool {
    matches!(outcome.result, Err(holdfast_state::Rejection::RequestIdReused(_)))
}

/// A state that is watched: every entry is checked, its view taken.
struct Watched {
    node: AgentId,
    state: State,
}

impl Watched {
    fn new(node: u64) -> Self {
        Self { node: AgentId(node), state: State::new(GroupId(1)) }
    }

    fn apply(
        &mut self,
        checker: &mut Checker,
        index: u64,
        entry: &Entry,
    ) -> Result<Applied, TestCaseError> {
        let applied = self.state.apply(index, entry);
        let view = self.state.view();
        let hash = Some(self.state.hash());
        let witness = Witness { node: self.node, view: &view, records: &applied.records, hash };
        if let Err(violation) = checker.check(&witness) {
            let label = entry.command.label();
            return Err(TestCaseError::fail(format!("entry {index} ({label}): {violation}")));
        }
        self.check_services(checker, index, &view)?;
        Ok(applied)
    }

    /// Asks for every service as a client does, and looks for what is served or left out without a reason.
    fn check_services(
        &self,
        checker: &mut Checker,
        index: u64,
        view: &View,
    ) -> Result<(), TestCaseError> {
        for (id, status) in view.services.iter() {
            let observed = ask(self.node, view, status, index);
            let answered = checker.check_answer(&observed);
            prop_assert_eq!(answered, Ok(()), "{} at entry {}: {:?}", id, index, status.selection);
            // The answer follows a placement, and its end, in the next entry.
            let data = self.state.snapshot();
            let is_due = data.services.get(id).is_some_and(|it| it.recheck == Some(data.at));
            let ordered = view.overrides.values().any(|order| order.service == *id)
                || status.guidance.placement.is_some()
                || is_due && !data.runs.is_empty();
            // The failure of a standby can change the last resort of IPv4, which a gate may hold.
            let is_held =
                status.blocked.is_some() && status.selection.is_all_down_in(AddressFamily::Ipv4);
            let hidden = self.hidden_dead(id).filter(|_| !is_held);
            prop_assert_eq!(hidden, None, "down, not told, and let in at entry {}", index);
            if status.blocked.is_none() && !ordered {
                prop_assert!(makes_sense(status), "at entry {}: {:?}", index, status);
            }
        }
        Ok(())
    }
}

impl Watched {
    /// An endpoint that is down and not served, and that the next move to its pool would serve all the same.
    fn hidden_dead(&self, id: &ServiceId) -> Option<EndpointName> {
        let service = self.state.snapshot().services.get(id)?;
        let served = |name: &EndpointName| {
            service.selection.served.iter().any(|served| served.endpoint == *name)
        };
        let down = |name: &EndpointName| {
            service.endpoints.get(name).is_some_and(|known| known.verdict == Verdict::Down)
        };
        let admitted = service.automatic.admission.iter();
        let mut admitted = admitted.filter(|(_, admission)| **admission == Admission::In);
        admitted.find(|(name, _)| down(name) && !served(name)).map(|(name, _)| name.clone())
    }
}

/// Returns what a client gets that asks for the family of a service's first served address.
fn ask(server: AgentId, view: &View, status: &ServiceStatus, turn: u64) -> Observed {
    let turn = u32::try_from(turn).expect("logs are short");
    let name = &status.spec.dns.name;
    // A host name that has never resolved has no address family.
    let mut ips = status.selection.served.iter().flat_map(|one| status.hosts.ips(&one.address));
    let kind = match ips.next() {
        Some(IpAddr::V6(_)) => Kind::AAAA,
        _ => Kind::A,
    };
    let given = answer(&view.answers, name, kind, &Client::anybody(turn));
    let address = |record: &AnswerRecord| match &record.data {
        AnswerData::Record(RecordData::A(ip)) => Some(Address::Ip((*ip).into())),
        AnswerData::Record(RecordData::Aaaa(ip)) => Some(Address::Ip((*ip).into())),
        AnswerData::Record(RecordData::Cname(name)) => Some(Address::Name(name.clone())),
        _ => None,
    };
    let own = given.answers.iter().filter(|record| record.name == *name);
    Observed {
        server,
        service: status.spec.id.clone(),
        addresses: own.filter_map(address).collect(),
        refused: given.code == Code::ServerFailure,
    }
}

/// Whether, with no order and nothing blocked, what is down is out and what is up is in.
fn makes_sense(status: &ServiceStatus) -> bool {
    let fresh = |verdict| status.endpoints.iter().filter(move |e| e.verdict == verdict && !e.stale);
    let served = |name: &EndpointName| status.selection.served.iter().any(|s| s.endpoint == *name);
    match status.selection.basis {
        Basis::Healthy | Basis::Unjudged | Basis::Spill => {
            // The all-down policy of one family answers dead endpoints.
            let family = status.selection.family.as_ref().filter(|it| it.basis == Basis::AllDown);
            let is_last = |name| family.is_some_and(|it| it.endpoints.contains(name));
            !fresh(Verdict::Down).any(|e| served(&e.endpoint) && !is_last(&e.endpoint))
        }
        // Where every endpoint counts alone one that is up is enough; a pool needs as many as it says.
        Basis::AllDown if status.spec.policy != Policy::Failover => {
            fresh(Verdict::Up).next().is_none()
        }
        Basis::AllDown => {
            let up = |name: &EndpointName| fresh(Verdict::Up).any(|e| e.endpoint == *name);
            let up_in = |pool: &Pool| pool.endpoints.iter().filter(|e| up(&e.name)).count();
            !status.spec.pools.iter().any(|pool| up_in(pool) >= usize::from(pool.min_up))
        }
        Basis::Ordered | Basis::Split => false,
    }
}

/// Whether what is served was a prospect of the service as it was, and so was its TTL where nobody ordered it.
fn foreseen(was: &ServiceStatus, now: &ServiceStatus) -> bool {
    let prospects = CandidateAnswers::of(was);
    let served: BTreeSet<&EndpointName> =
        now.selection.served.iter().map(|one| &one.endpoint).collect();
    let is_served = |place: usize| prospects.endpoints(place).collect::<BTreeSet<_>>() == served;
    let told = now.ttl.cause == TtlCause::Ordered || prospects.ttls().contains(&now.ttl.served);
    // An answer with shares has one endpoint, and each of those is a prospect.
    told && (served.is_empty()
        || now.selection.basis.has_shares()
        || (0..prospects.len()).any(is_served))
}

/// Makes a log of intents by applying them to a state that is checked at every step.
fn log_of(intents: &[Intent], checker: &mut Checker) -> Result<(Vec<Entry>, State), TestCaseError> {
    let mut first = Watched::new(1);
    let mut clock = Timestamp(1_767_225_600_000);
    let mut entries = Vec::new();
    for (index, intent) in (1..).zip(intents) {
        let entry = lower(intent, &first.state, &mut clock);
        first.apply(checker, index, &entry)?;
        entries.push(entry);
    }
    Ok((entries, first.state))
}

/// The same entry, as the difference to what is stored where it declares a zone that is.
fn with_patch(entry: &Entry, state: &State) -> Entry {
    let mut entry = entry.clone();
    if let Command::ApplyZone { zone, if_revision } = &entry.command
        && let Some(stored) = state.snapshot().zones.get(&zone.name)
    {
        let patch = ZonePatch::between((&stored.zone, stored.revision), zone);
        entry.command = Command::PatchZone { patch, if_revision: *if_revision };
    }
    entry
}

/// Turns most reports of down into failure ratios, and switches on the rules that use them.
fn make_failures_partial(command: &mut Command, index: u64, exempts_outages: bool) {
    match command {
        Command::ApplyService { service, .. } => {
            service.failover.max_failure_percent = Some(40);
            service.dns.tier = Tier::new((index % 5) as u8);
        }
        Command::ChangeSettings(change) => change.exempt_outages = Some(exempts_outages),
        Command::RecordObservations(report) if index % 16 < 12 => {
            for observation in &mut report.observations {
                if observation.failure.take().is_some() {
                    observation.state = ObserverState::Up;
                    observation.failure_percent = [20, 45, 60, 80][index as usize % 4];
                }
            }
        }
        _ => {}
    }
}

fn tick(at: Timestamp) -> Entry {
    Entry {
        at,
        request_id: None,
        actor: Actor::system(),
        command: Command::AdvanceTime,
        digest: None,
    }
}

/// Logs of which a third have objectives, and a third safety rules and approvals.
fn any_intents() -> impl Strategy<Value = Vec<Intent>> {
    prop_oneof![
        intents(ENTRIES).boxed(),
        intents_with_objectives(ENTRIES).boxed(),
        safety::intents_with_rules(ENTRIES).boxed()
    ]
}

/// Those, or logs with runs, whose steps may take several entries of the same moment.
fn any_or_runs() -> impl Strategy<Value = Vec<Intent>> {
    prop_oneof![3 => any_intents().boxed(), 1 => runs::intents_with_runs(ENTRIES).boxed()]
}

proptest! {
    #![proptest_config(config())]

    /// Equal logs give equal states, whenever their views are taken, and every invariant holds after every entry.
    #[test]
    fn equal_logs_give_equal_states(intents in intents(ENTRIES), every in 1usize..20) {
        let mut checker = Checker::new();
        let (entries, mut first) = log_of(&intents, &mut checker)?;
        let mut second = Watched::new(2);
        let mut third = State::new(GroupId(1));
        for (index, entry) in (1..).zip(&entries) {
            second.apply(&mut checker, index, entry)?;
            third.apply(index, entry);
            if (index as usize).is_multiple_of(every) {
                third.view();
            }
        }
        // The same history, shown at once: what `holdfast doctor` does with the audit.
        let mut fresh = State::new(GroupId(1));
        let records: Vec<Record> =
            (1..).zip(&entries).flat_map(|(index, entry)| fresh.apply(index, entry).records).collect();
        let view = fresh.view();
        let witness = Witness { node: AgentId(9), view: &view, records: &records, hash: None };
        prop_assert_eq!(Checker::new().check(&witness), Ok(()));
        prop_assert_eq!(first.hash(), third.hash());
        prop_assert_eq!(first.view(), third.view());
        prop_assert_eq!(first.next_deadline(), third.next_deadline());
    }

    /// A snapshot at any point and the rest of the log give what the whole log gives.
    #[test]
    fn a_snapshot_and_the_tail_give_the_same(intents in any_or_runs(), at in 0usize..ENTRIES) {
        let mut checker = Checker::new();
        let (entries, mut whole) = log_of(&intents, &mut checker)?;
        let at = at.min(entries.len());
        let mut before = State::new(GroupId(1));
        for (index, entry) in (1..).zip(&entries[..at]) {
            before.apply(index, entry);
        }
        let text = serde_json::to_string(before.snapshot()).expect("a snapshot is plain data");
        let snapshot = serde_json::from_str(&text).expect("what was written can be read");
        prop_assert_eq!(before.snapshot(), &snapshot);
        let mut restored = Watched { node: AgentId(2), state: State::restore(snapshot) };
        prop_assert_eq!(before.view(), restored.state.view());
        prop_assert_eq!(before.next_deadline(), restored.state.next_deadline());
        checker.restored(AgentId(2));
        for (index, entry) in (at as u64 + 1..).zip(&entries[at..]) {
            restored.apply(&mut checker, index, entry)?;
        }
        prop_assert_eq!(whole.hash(), restored.state.hash());
        prop_assert_eq!(whole.view(), restored.state.view());
        prop_assert_eq!(whole.next_deadline(), restored.state.next_deadline());
    }

    /// Every invariant holds after every entry of a log with safety rules.
    #[test]
    fn nothing_passes_a_safety_rule_unnamed(intents in safety::intents_with_rules(ENTRIES)) {
        log_of(&intents, &mut Checker::new())?;
    }

    /// Every invariant holds with ejections, tiers and exempt outages, and an ejection never leaves a service all down.
    #[test]
    fn partial_failures_keep_every_invariant(intents in intents(ENTRIES), exempts_outages: bool) {
        let mut checker = Checker::new();
        let mut watched = Watched::new(1);
        let mut clock = Timestamp(1_767_225_600_000);
        for (index, intent) in (1..).zip(&intents) {
            let mut entry = lower(intent, &watched.state, &mut clock);
            if watched.state.snapshot().logic_version == State::LOGIC_VERSION {
                make_failures_partial(&mut entry.command, index, exempts_outages);
            }
            watched.apply(&mut checker, index, &entry)?;
        }
    }

    /// No service is in two open runs, and no run is stuck.
    #[test]
    fn every_run_goes_on_or_waits_for_a_person(intents in runs::intents_with_runs(ENTRIES)) {
        let mut state = State::new(GroupId(1));
        let mut clock = Timestamp(1_767_225_600_000);
        for (index, intent) in (1..).zip(&intents) {
            state.apply(index, &lower(intent, &state, &mut clock));
            runs::check(state.snapshot())?;
        }
    }

    /// The audit log alone gives every ledger, and no figure is impossible.
    #[test]
    fn the_audit_log_gives_each_ledger(intents in intents_with_objectives(ENTRIES)) {
        let mut state = State::new(GroupId(1));
        let mut clock = Timestamp(1_767_225_600_000);
        let mut records = Vec::new();
        for (index, intent) in (1..).zip(&intents) {
            records.extend(state.apply(index, &lower(intent, &state, &mut clock)).records);
        }
        objectives::check(state.snapshot(), &records)?;
    }

    /// A declaration that tells the difference to the stored zone leads to what the whole one leads to.
    #[test]
    fn a_patch_does_what_the_whole_zone_does(intents in intents(ENTRIES)) {
        let (mut whole, mut patched) = (State::new(GroupId(1)), State::new(GroupId(1)));
        let mut clock = Timestamp(1_767_225_600_000);
        for (index, intent) in (1..).zip(&intents) {
            let entry = lower(intent, &whole, &mut clock);
            whole.apply(index, &entry);
            patched.apply(index, &with_patch(&entry, &patched));
        }
        prop_assert_eq!(whole.snapshot(), patched.snapshot());
        prop_assert_eq!(whole.view(), patched.view());
    }

    /// What is due at a deadline is done once the time is there: the next deadline is later, or there is none. Else
    /// the leader's ticker would run in place.
    #[test]
    fn a_deadline_that_has_passed_is_never_named_again(intents in any_intents()) {
        let mut state = State::new(GroupId(1));
        let mut clock = Timestamp(1_767_225_600_000);
        for (index, intent) in (1..).zip(&intents) {
            let entry = lower(intent, &state, &mut clock);
            state.apply(2 * index, &entry);
            if let Some(due) = state.next_deadline() {
                let mut ticked = state.clone();
                ticked.apply(2 * index + 1, &tick(due.at));
                let now = ticked.snapshot().at;
                let next = ticked.next_deadline();
                let later = next.as_ref().is_none_or(|next| next.at > now);
                prop_assert!(later, "{:?} after {:?} at {}", next, due, now);
            }
        }
    }

    /// After every entry, exactly those alerts fire whose conditions hold.
    #[test]
    fn alerts_follow_from_the_state(intents in any_or_runs()) {
        let mut state = State::new(GroupId(1));
        let mut clock = Timestamp(1_767_225_600_000);
        let command = Command::RaiseLogicVersion { version: State::LOGIC_VERSION };
        state.apply(1, &Entry { command, ..tick(clock) });
        for (index, intent) in (2..).zip(&intents) {
            let entry = lower(intent, &state, &mut clock);
            let applied = state.apply(index, &entry);
            // A known request id changes nothing but the time.
            if applied.outcome.index == index && !is_reuse(&applied.outcome) {
                let data = state.snapshot();
                let firing = data.alerts.iter().filter(|(_, alert)| alert.is_firing());
                let firing: Vec<_> = firing.map(|(key, _)| key).collect();
                let holding = conditions(data);
                prop_assert_eq!(firing, holding.keys().collect::<Vec<_>>(), "{:?}", entry.command);
            }
        }
    }

    /// Time and index never go back, whatever an entry says, and an entry that is past changes nothing.
    #[test]
    #[ignore = "slow; .ci/long runs it"]
    fn time_and_index_never_go_back(intents in intents(ENTRIES)) {
        let mut state = State::new(GroupId(1));
        let mut clock = Timestamp(1_767_225_600_000);
        for (index, intent) in (1..).zip(&intents) {
            let before = state.snapshot().at;
            let entry = lower(intent, &state, &mut clock);
            state.apply(index, &entry);
            prop_assert_eq!(state.index(), index);
            prop_assert_eq!(state.snapshot().at, before.max(entry.at));
            let hash = state.hash();
            let past = state.apply(index, &entry);
            prop_assert!(past.outcome.result.is_err() && past.records.is_empty());
            prop_assert_eq!(hash, state.hash());
        }
    }

    /// A replayed request is answered as before and changes nothing but the index and the time.
    #[test]
    fn a_replay_is_answered_as_before(intents in intents(ENTRIES)) {
        let mut state = State::new(GroupId(1));
        let mut clock = Timestamp(1_767_225_600_000);
        for (index, intent) in (1..).zip(&intents) {
            let entry = lower(intent, &state, &mut clock);
            let first = state.apply(2 * index, &entry);
            if entry.request_id.is_some() {
                let head = state.audit_head();
                let again = state.apply(2 * index + 1, &entry);
                // A refused reuse of an id is not remembered, so it has its own index.
                prop_assert!(is_reuse(&first.outcome) || first.outcome.index == again.outcome.index);
                prop_assert_eq!(first.outcome.result, again.outcome.result);
                prop_assert_eq!(head, state.audit_head());
            }
        }
    }

    /// Whatever a service comes to serve was among its prospects before, with the TTL it is told for, unless people
    /// changed its declaration or the floor.
    #[test]
    fn what_comes_to_be_served_was_foreseen(intents in intents(ENTRIES)) {
        let mut state = State::new(GroupId(1));
        let mut clock = Timestamp(1_767_225_600_000);
        let mut before = state.view();
        for (index, intent) in (1..).zip(&intents) {
            let entry = lower(intent, &state, &mut clock);
            state.apply(index, &entry);
            let after = state.view();
            for (id, was, now) in before.services.differences(&after.services) {
                if let (Some(was), Some(now)) = (was, now) {
                    let declared = was.spec != now.spec || was.ttl_floor != now.ttl_floor;
                    prop_assert!(declared || foreseen(was, now), "{} at {}", id, index);
                }
            }
            before = after;
        }
    }

    /// The serial of a zone grows whenever a secondary would be given anything else of it.
    #[test]
    #[ignore = "slow; .ci/long runs it"]
    fn a_serial_grows_with_what_a_secondary_is_given(intents in intents(ENTRIES)) {
        let mut state = State::new(GroupId(1));
        let mut clock = Timestamp(1_767_225_600_000);
        let mut before = state.view();
        for (index, intent) in (1..).zip(&leading_away(intents)) {
            let entry = lower(intent, &state, &mut clock);
            state.apply(index, &entry);
            let after = state.view();
            for (apex, _) in before.answers.zones.iter() {
                let (was, now) = (Given::of(&before.answers, apex), Given::of(&after.answers, apex));
                if let (Some((was, old)), Some((now, new))) = (was, now) && was != now {
                    let is_expected = new > old || is_missed_by_released_logic(&before, &after);
                    prop_assert!(is_expected, "{} at {}: {:?} and {:?}", apex, index, was, now);
                }
            }
            before = after;
        }
    }

    /// A rejection leaves nothing behind but itself and what had fallen due.
    #[test]
    fn a_rejection_leaves_nothing_behind(intents in intents(ENTRIES)) {
        let mut state = State::new(GroupId(1));
        let mut clock = Timestamp(1_767_225_600_000);
        for (index, intent) in (1..).zip(&intents) {
            let entry = Entry { request_id: None, ..lower(intent, &state, &mut clock) };
            let mut without = state.clone();
            let applied = state.apply(index, &entry);
            if applied.outcome.result.is_err() {
                without.apply(index, &tick(entry.at));
                let (with, without) = (state.snapshot(), without.snapshot());
                prop_assert_eq!(&with.services, &without.services);
                prop_assert_eq!(&with.agents, &without.agents);
                prop_assert_eq!(&with.zones, &without.zones);
                prop_assert_eq!(&with.overrides, &without.overrides);
                prop_assert_eq!(&with.settings, &without.settings);
            }
        }
    }
}

/// The logs reach what the properties are about: every cause of a change and every reason against one.
#[test]
#[ignore = "slow; .ci/long runs it"]
fn the_logs_reach_what_they_are_for() {
    let mut runner = TestRunner::deterministic();
    let (mut causes, mut reasons): (BTreeMap<Cause, u32>, BTreeMap<BlockReason, u32>) =
        Default::default();
    let mut refused = BTreeMap::new();
    let mut copies = BTreeSet::new();
    for _ in 0..CASES * 3 {
        let intents =
            intents(ENTRIES).new_tree(&mut runner).expect("nothing is filtered").current();
        let mut state = State::new(GroupId(1));
        let mut clock = Timestamp(1_767_225_600_000);
        for (index, intent) in (1..).zip(&intents) {
            let applied = state.apply(index, &lower(intent, &state, &mut clock));
            if let Err(rejection) = &applied.outcome.result {
                *refused.entry(rejection.reason()).or_insert(0) += 1;
            }
            for record in applied.records {
                match record.content.event {
                    Event::SelectionChanged { cause, .. } => *causes.entry(cause).or_default() += 1,
                    Event::ZoneCopied { removed, .. } => {
                        copies.insert(("copied", removed > 0));
                    }
                    Event::ZoneStale { .. } => {
                        copies.insert(("stale", false));
                    }
                    Event::ZoneFresh { .. } => {
                        copies.insert(("fresh", false));
                    }
                    Event::MoveBlocked { reason, .. } => *reasons.entry(reason).or_default() += 1,
                    Event::MoveWithheld { .. } => {
                        *reasons.entry(BlockReason::ObserveMode).or_default() += 1
                    }
                    _ => {}
                }
            }
        }
    }
    let all = [
        Cause::Declared,
        Cause::Ordered,
        Cause::Failed,
        Cause::Recovered,
        Cause::Judged,
        Cause::Load,
    ];
    assert!(all.iter().all(|cause| causes.contains_key(cause)), "{causes:?}");
    // The logs have no windows, declared holds or switchover hooks, and few mass failures; other tests reach these brakes.
    let rare = [
        BlockReason::Maintenance,
        BlockReason::RemovalBudget,
        BlockReason::Panic,
        BlockReason::Switchover,
    ];
    let is_reached = |reason: &&BlockReason| !rare.contains(reason) && !reason.is_declared_hold();
    let mut brakes = BlockReason::ALL.iter().filter(is_reached);
    assert!(brakes.all(|reason| reasons.contains_key(reason)), "{reasons:?}");
    assert_eq!(copies.len(), 4, "{copies:?}");
    let wanted = [
        "INVALID_SPEC",
        "NOT_FOUND",
        "STALE_REVISION",
        "NAME_IN_USE",
        "INVALID_ORDER",
        "SUPERSEDED",
    ];
    assert!(wanted.iter().all(|reason| refused.contains_key(reason)), "{refused:?}");
}
