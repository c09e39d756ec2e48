//! Signed votes in a chain. A signature is the hash of its statement here, and a certificate a name.

use std::time::Duration;

use holdfast_failover::observation::{ObserverState, Target};
use holdfast_failover::quorum::{Evidence, Verdict};
use holdfast_failover::vote_signature::{SignedVote, SignedVotes, VoteSignature, chain_mark};
use holdfast_state::State;
use holdfast_state::audit::chain::Hash;
use holdfast_types::octets::Octets;
use holdfast_types::{BootId, GroupId, merkle};

use super::*;
use crate::VoteStanding::{Forged, NoVotes, Signed, TooFew};
use crate::{VoteAudit, VoteStanding, Vouching, record_from_json, record_to_json};

const NOON: Timestamp = Timestamp(1_800_000_000_000);

fn certificates(name: &str) -> Vec<Octets> {
    vec![Octets(name.into())]
}

fn target(endpoint: &str) -> Target {
    let (service, check) = ("shop".parse().expect("valid"), "web".parse().expect("valid"));
    Target { service, endpoint: endpoint.parse().expect("valid"), check }
}

/// Returns the opinion in a report of an observer, which has a region of its own.
fn opinion(agent: u64, state: ObserverState, sequence: u64) -> Evidence {
    Evidence {
        agent: AgentId(agent),
        region: format!("r{agent}").parse().expect("valid"),
        boot: BootId(1),
        sequence,
        state,
        failure: None,
        since: NOON,
        recorded_at: NOON,
        abstention: None,
    }
}

fn down(agent: u64, sequence: u64) -> Evidence {
    opinion(agent, ObserverState::Down, sequence)
}

/// Signs an opinion on `e1`, after a change of its ballot.
fn vote_with(one: &Evidence, change: impl FnOnce(&mut VoteSignature)) -> Arc<SignedVote> {
    let mut ballot = VoteSignature {
        cluster: "c".into(),
        group: GroupId(1),
        agent: one.agent,
        region: one.region.clone(),
        boot: one.boot,
        sequence: one.sequence,
        size: 1,
        signed_at: NOON,
        signer: chain_mark(&certificates(&format!("a{}", one.agent))),
        signature: Octets::default(),
    };
    change(&mut ballot);
    // The manual has this form of a leaf.
    let leaf = merkle::leaf(format!("shop\ne1\nweb\ndown\n{}\n", one.since.0).as_bytes());
    ballot.signature = Octets(Hash::of(&ballot.statement(leaf)).0.into());
    Arc::new(SignedVote { ballot: Arc::new(ballot), place: 0, path: Octets::default() })
}

fn vote(one: &Evidence) -> Arc<SignedVote> {
    vote_with(one, |_| {})
}

/// Returns a verdict that needs two regions.
fn verdict(of: &str, to: Verdict, evidence: &[Evidence], votes: &[Arc<SignedVote>]) -> Event {
    let Target { endpoint, check, .. } = target(of);
    let signed = (!votes.is_empty()).then(|| SignedVotes { needed: 2, votes: votes.to_vec() });
    let (from, evidence) = (Verdict::Unknown, evidence.to_vec());
    Event::VerdictChanged { endpoint, check, from, to, evidence, probed_at: None, signed }
}

fn outage(evidence: &[Evidence]) -> Event {
    verdict("e1", Verdict::Down, evidence, &evidence.iter().map(vote).collect::<Vec<_>>())
}

/// Returns the standings of these verdicts, after the certificates of all and a way through an export.
fn standings(verdicts: Vec<Event>) -> Vec<VoteStanding> {
    let certified = ["a1", "a2", "a3", "stranger"].map(|name| Event::ObserverCertified {
        agent: AgentId(1),
        certificates: certificates(name),
    });
    let mut voucher =
        |statement: &[u8], ballot: &VoteSignature, chain: &[Octets]| match str::from_utf8(
            &chain[0].0,
        )
        .expect("a name")
        {
            "stranger" => Vouching::Untrusted("of another authority".into()),
            _ if ballot.signature.0 != Hash::of(statement).0 => Vouching::Unfitting,
            name => Vouching::Agent(name.into()),
        };
    let mut audit = VoteAudit::default();
    let judged = certified.into_iter().chain(verdicts).filter_map(|event| {
        let content =
            Content { at: NOON, service: Some(target("e1").service), event, ..content(1) };
        let record = Record::after(&Head::EMPTY, content, State::LOGIC_VERSION);
        assert_eq!(Record::from_bytes(record.as_bytes()).as_ref(), Some(&record));
        assert_eq!(record_from_json(&record_to_json(&record)).as_ref(), Ok(&record));
        audit.see(&record, &mut voucher).map(|judged| judged.standing)
    });
    judged.collect()
}

#[test]
fn a_verdict_is_signed_if_valid_votes_alone_carry_enough_regions() {
    let all = [down(1, 5), down(2, 5), down(3, 5)];
    let with = |votes: &[Arc<SignedVote>]| verdict("e1", Verdict::Down, &all, votes);
    let two = [vote(&all[0]), vote(&all[1])];
    let doubter = Evidence { region: all[1].region.clone(), ..opinion(3, ObserverState::Up, 5) };
    let tie = verdict("e1", Verdict::Down, &[down(1, 5), down(2, 5), doubter], &two);
    let heartbeat = verdict("e1", Verdict::Down, &[], &[]);
    let verdicts = vec![with(&two), with(&two[..1]), with(&[]), tie, heartbeat];
    assert_eq!(standings(verdicts), [Signed, TooFew, TooFew, TooFew, NoVotes]);
}

#[test]
fn a_vote_that_is_old_or_foreign_does_not_count() {
    let both = [down(1, 5), down(2, 5)];
    let changes: [fn(&mut VoteSignature); 6] = [
        |ballot| ballot.signed_at = NOON.before(VoteSignature::LASTS + Duration::from_secs(1)),
        |ballot| ballot.signed_at = NOON + 2 * VoteSignature::LASTS,
        |ballot| ballot.group = GroupId(2),
        |ballot| ballot.cluster = "other".into(),
        |ballot| ballot.signer = chain_mark(&certificates("stranger")),
        |ballot| ballot.signer = chain_mark(&certificates("never recorded")),
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let votes = [vote(&both[0]), vote_with(&both[1], change)];
        let verdicts = vec![verdict("e1", Verdict::Down, &both, &votes)];
        assert_eq!(standings(verdicts), [TooFew], "{number}");
    }
}

#[test]
fn a_vote_that_was_moved_or_given_twice_is_forged() {
    let both = [down(1, 5), down(2, 5)];
    let votes = [vote(&both[0]), vote(&both[1])];
    let later = [down(1, 5), Evidence { since: NOON + Duration::from_secs(1), ..down(2, 5) }];
    let up = [down(1, 5), opinion(2, ObserverState::Up, 5)];
    let as_a1 = vote_with(&both[1], |ballot| ballot.signer = chain_mark(&certificates("a1")));
    for forged in [
        verdict("e2", Verdict::Down, &both, &votes),
        verdict("e1", Verdict::Down, &later, &votes),
        verdict("e1", Verdict::Down, &up, &votes),
        verdict("e1", Verdict::Down, &both, &[vote(&both[0]), as_a1]),
    ] {
        assert_eq!(standings(vec![outage(&both), forged]), [Signed, Forged]);
    }
}

#[test]
fn a_vote_of_an_earlier_outage_counts_only_if_its_observer_never_withdrew_it() {
    let up = |agent| opinion(agent, ObserverState::Up, 6);
    let after = |recovery: &[Evidence], second: &[Evidence]| {
        let (first, recovery) =
            ([down(1, 5), down(2, 5)], verdict("e1", Verdict::Up, recovery, &[]));
        standings(vec![outage(&first), recovery, outage(second)])[1]
    };
    assert_eq!(after(&[up(1), up(2)], &[down(1, 7), down(2, 7)]), Signed);
    assert_eq!(after(&[up(1), up(2)], &[down(1, 5), down(2, 7)]), Forged);
    assert_eq!(after(&[up(2), up(3)], &[down(1, 5), down(2, 7)]), Forged, "it was silent");
    assert_eq!(after(&[down(1, 5), up(2), up(3)], &[down(1, 5), down(2, 7)]), Signed);
}
