//! Builds one answer, in a step for each name to which the question leads.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::name::DnsName;
use holdfast_types::spec::{Binding, RecordData};

use super::place::{Cut, closest, cut_above, zone_of};
use super::whole::all_of;
use super::{Answer, AnswerData, AnswerRecord, Code, Kind, negative_soa, soa_record};
use crate::answers::{Answers, NameAnswers, RecordSet, ZoneAnswers};
use crate::steer::{self, Client};

/// Most CNAMEs that an answer follows inside our zones.
const MAX_CHAIN: usize = 8;

/// Most targets for which an answer adds addresses.
const MAX_TARGETS: usize = 32;

/// Most aliases that lead from one to the next.
const MAX_ALIASES: usize = 2;

/// Longest name on the wire, in bytes (RFC 1035, 3.1).
const MAX_NAME: usize = 255;

pub(super) fn answer(view: &Answers, name: &DnsName, kind: Kind, client: &Client) -> Answer {
    Walk::over(view, kind, AnswerRecipient::One(client), 0).answer(name)
}

pub(super) fn answer_to_all(view: &Answers, name: &DnsName, kind: Kind) -> Answer {
    Walk::over(view, kind, AnswerRecipient::All, 0).answer(name)
}

/// Recipient of an answer.
#[derive(Clone, Copy)]
enum AnswerRecipient<'a> {
    One(&'a Client),
    /// All clients together, so nothing is chosen.
    All,
}

enum Next {
    Done,
    Chase(DnsName),
}

/// An answer in progress.
struct Walk<'a> {
    view: &'a Answers,
    kind: Kind,
    asker: AnswerRecipient<'a>,
    /// Number of aliases that led here.
    aliases: usize,
    result: Answer,
}

impl<'a> Walk<'a> {
    fn over(view: &'a Answers, kind: Kind, asker: AnswerRecipient<'a>, aliases: usize) -> Self {
        Self { view, kind, asker, aliases, result: Answer::bare(Code::NoError) }
    }

    fn answer(mut self, name: &DnsName) -> Answer {
        let Some(mut zone) = self.zone_of(name) else { return Answer::bare(Code::Refused) };
        let mut owner = name.clone();
        for _ in 0..=MAX_CHAIN {
            let Next::Chase(target) = self.step(zone, &owner) else { break };
            match self.zone_of(&target) {
                Some(next) if !self.result.answers.iter().any(|record| record.name == target) => {
                    owner = target;
                    zone = next;
                }
                _ => break,
            }
        }
        self.add_targets();
        self.result
    }

    /// Returns the zone that answers for a name; for DS at an apex, its parent zone (RFC 4035,
    /// 3.1.4.1).
    fn zone_of(&self, name: &DnsName) -> Option<&'a Arc<ZoneAnswers>> {
        let zone = zone_of(self.view, name)?;
        if self.kind != Kind::DS || zone.zone.name != *name {
            return Some(zone);
        }
        name.parent().and_then(|parent| zone_of(self.view, &parent)).or(Some(zone))
    }

    fn step(&mut self, zone: &ZoneAnswers, owner: &DnsName) -> Next {
        let closest = closest(self.view, zone, owner);
        if let Some((at, cut)) = cut_above(self.view, zone, (&closest, owner)) {
            match cut {
                Cut::Delegation(_) if self.kind == Kind::DS && at == *owner => {}
                Cut::Delegation(set) => return self.refer(&at, set),
                Cut::Dname(set) => return self.rename(&at, set, owner),
            }
        }
        if *owner == zone.zone.name && self.push_apex(zone) {
            return Next::Done;
        }
        let exists = closest == *owner;
        let here = match exists {
            true => self.view.names.get(owner),
            false => closest.child("*").ok().and_then(|wildcard| self.view.names.get(&wildcard)),
        };
        match here {
            Some(here) if here.refused => self.fail(),
            Some(here) => {
                self.need(here.lease);
                self.result.leased.extend(here.lease.map(|_| owner.clone()));
                self.tell(zone, owner, here)
            }
            None => self.tell_nothing(zone, if exists { Code::NoError } else { Code::NameError }),
        }
    }

    /// Answers with the data of a name, or of the wildcard that replaces it.
    fn tell(&mut self, zone: &ZoneAnswers, owner: &DnsName, here: &NameAnswers) -> Next {
        if self.aliases > 0 && !here.flattened.is_empty() && self.leads_outside(here) {
            let kind = self.kind;
            let sets = here
                .flattened
                .iter()
                .filter(|set| set.records.iter().all(|(data, _)| data.kind() == kind));
            sets.for_each(|set| self.push(owner, set));
            return Next::Done;
        }
        if let Some(set) = set_of(here, self.kind) {
            let first = self.result.answers.len();
            self.push(owner, &set);
            // Of several CNAMEs one was chosen.
            return match self.result.answers.get(first).map(|record| &record.data) {
                Some(AnswerData::Record(RecordData::Cname(target)))
                    if !matches!(self.kind, Kind::CNAME | Kind::ANY) =>
                {
                    Next::Chase(target.clone())
                }
                _ => Next::Done,
            };
        }
        match here.sets.listed_of(Kind::ALIAS) {
            Some(set) if matches!(self.kind, Kind::A | Kind::AAAA | Kind::ANY) => {
                self.flatten(zone, owner, set)
            }
            _ => self.tell_nothing(zone, Code::NoError),
        }
    }

    /// Returns `true` if a CNAME of a name leads to one whose addresses our zones do not have.
    fn leads_outside(&self, here: &NameAnswers) -> bool {
        let mut records = here.sets.listed().iter().flat_map(|set| &set.records);
        records.any(|(data, _)| {
            let RecordData::Cname(target) = data else { return false };
            let found =
                |kind| self.addresses(target, kind).is_some_and(|it| !it.answers.is_empty());
            // A service of ours decides by itself, also to refuse.
            let is_service = self.view.names.get(target).is_some_and(|it| it.service.is_some());
            !is_service && !found(Kind::A) && !found(Kind::AAAA)
        })
    }

    fn tell_nothing(&mut self, zone: &ZoneAnswers, code: Code) -> Next {
        self.result.code = code;
        self.result.authority.push(negative_soa(zone));
        Next::Done
    }

    fn fail(&mut self) -> Next {
        self.result = Answer::bare(Code::ServerFailure);
        Next::Done
    }

    /// Answers with the addresses of an alias's target as the owner's own.
    ///
    /// A target with addresses of the other family alone gives NODATA. One without any address is a
    /// failure, never an empty answer.
    fn flatten(&mut self, zone: &ZoneAnswers, owner: &DnsName, set: &RecordSet) -> Next {
        let Some((RecordData::Alias(target), _)) = set.records.first() else { return self.fail() };
        let [v4, v6] = [Kind::A, Kind::AAAA].map(|kind| self.addresses(target, kind));
        let (wanted, other) = match self.kind {
            Kind::AAAA => (v6, v4),
            Kind::ANY if v4.as_ref().is_none_or(|found| found.answers.is_empty()) => (v6, v4),
            _ => (v4, v6),
        };
        let (Some(wanted), Some(other)) = (wanted, other) else { return self.fail() };
        // Whether there is an address of the family depends on the client too.
        for found in [&wanted, &other] {
            self.note(found.scope, found.varies);
            self.need(found.lease);
            self.result.leased.extend(found.leased.iter().cloned());
        }
        if wanted.answers.is_empty() {
            return match other.answers.is_empty() {
                true => self.fail(),
                false => self.tell_nothing(zone, Code::NoError),
            };
        }
        let ttl = wanted.answers.iter().map(|record| record.ttl).fold(set.ttl, Duration::min);
        let own = |record: AnswerRecord| AnswerRecord { name: owner.clone(), ttl, ..record };
        let addresses = wanted.answers.into_iter().filter(|record| !is_alias(&record.data));
        self.result.answers.extend(addresses.map(own));
        Next::Done
    }

    /// Returns the answer to an address question for a name; `None` if the name is not ours.
    fn addresses(&self, name: &DnsName, kind: Kind) -> Option<Answer> {
        if self.aliases >= MAX_ALIASES {
            return None;
        }
        let walk = Walk::over(self.view, kind, self.asker, self.aliases + 1);
        let mut found = walk.answer(name);
        if !found.answers.iter().any(|record| !is_alias(&record.data)) {
            found.answers.clear();
        }
        Some(found).filter(|found| found.code == Code::NoError && found.authoritative)
    }

    /// Returns a referral: the name servers below the cut, with the glue that only we have.
    fn refer(&mut self, cut: &DnsName, set: &RecordSet) -> Next {
        self.result.authoritative = !self.result.answers.is_empty();
        let mut servers = Vec::new();
        let scope = push_set(cut, set, self.asker, &mut servers);
        self.note(scope, steer::varies(set));
        let targets = || servers.iter().filter_map(target_of).take(MAX_TARGETS);
        for inside in [true, false] {
            for target in targets().filter(|target| target.is_within(cut) == inside) {
                self.push_addresses(target);
            }
            if inside {
                self.result.required = self.result.additional.len();
            }
        }
        self.result.authority.extend(servers);
        Next::Done
    }

    /// Follows a DNAME: adds its record and the resulting CNAME, and continues at the new name (RFC
    /// 6672, 3.2).
    fn rename(&mut self, cut: &DnsName, set: &RecordSet, owner: &DnsName) -> Next {
        let Some((RecordData::Dname(target), _)) = set.records.first() else { return self.fail() };
        if !self
            .result
            .answers
            .iter()
            .any(|record| record.name == *cut && record.data.kind() == Kind::DNAME)
        {
            self.push(cut, set);
        }
        // What stands before the cut ends in a dot.
        let prefix = &owner.as_str()[..owner.as_str().len() - cut.as_str().len()];
        let renamed = String::from(prefix) + target.as_str();
        let renamed = DnsName::from_query(renamed.trim_end_matches('.').into());
        if renamed.wire_len() > MAX_NAME {
            self.result.code = Code::NameTooLong;
            return Next::Done;
        }
        let data = AnswerData::Record(RecordData::Cname(renamed.clone()));
        self.result.answers.push(AnswerRecord { name: owner.clone(), ttl: set.ttl, data });
        // The CNAME is all that was asked for.
        if self.kind == Kind::CNAME { Next::Done } else { Next::Chase(renamed) }
    }

    fn push_apex(&mut self, zone: &ZoneAnswers) -> bool {
        let apex = &zone.zone;
        match self.kind {
            Kind::SOA | Kind::ANY => self.result.answers.push(soa_record(zone, apex.ttl)),
            Kind::NS => {
                self.result.answers.extend(apex.name_servers.iter().map(|server| AnswerRecord {
                    name: apex.name.clone(),
                    ttl: apex.ttl,
                    data: AnswerData::Record(RecordData::Ns(server.name.clone())),
                }))
            }
            _ => return false,
        }
        true
    }

    fn push(&mut self, owner: &DnsName, set: &RecordSet) {
        let scope = push_set(owner, set, self.asker, &mut self.result.answers);
        self.note(scope, steer::varies(set));
    }

    /// Records the scope of a choice, and whether it varies.
    fn note(&mut self, scope: u8, varies: bool) {
        self.result.scope = self.result.scope.max(scope);
        self.result.varies |= varies;
    }

    /// Records a lease that the answer needs; the shortest one counts.
    fn need(&mut self, lease: Option<Duration>) {
        self.result.lease = self.result.lease.into_iter().chain(lease).min();
    }

    /// Adds addresses of targets in our zones, which saves clients a round trip.
    fn add_targets(&mut self) {
        let mut targets: Vec<DnsName> = Vec::new();
        for target in self.result.answers.iter().filter_map(target_of) {
            if targets.len() < MAX_TARGETS && !targets.contains(target) {
                targets.push(target.clone());
            }
        }
        targets.iter().for_each(|target| self.push_addresses(target));
    }

    fn push_addresses(&mut self, target: &DnsName) {
        let here = self.view.names.get(target);
        let Some(here) = here.filter(|here| !here.refused && here.lease.is_none()) else { return };
        if self.result.additional.iter().any(|record| record.name == *target) {
            return;
        }
        for kind in [Kind::A, Kind::AAAA] {
            if let Some(set) = here.sets.of(kind) {
                let scope = push_set(target, &set, self.asker, &mut self.result.additional);
                self.note(scope, steer::varies(&set));
            }
        }
    }
}

/// Returns the name whose addresses are added for this record.
///
/// A service binding to the root means its owner.
fn target_of(record: &AnswerRecord) -> Option<&DnsName> {
    match &record.data {
        AnswerData::Record(RecordData::Svcb(binding) | RecordData::Https(binding)) => {
            match &**binding {
                Binding { priority: 1.., target, .. } if target.is_root() => Some(&record.name),
                Binding { target, .. } => Some(target),
            }
        }
        AnswerData::Record(data) => data.target(),
        AnswerData::Soa { .. } => None,
    }
}

/// Returns `true` if the record leads to another name, on the way to addresses.
fn is_alias(data: &AnswerData) -> bool {
    matches!(data, AnswerData::Record(RecordData::Cname(_) | RecordData::Dname(_)))
}

/// Returns the set that answers a type: its own, or the CNAME.
fn set_of(here: &NameAnswers, kind: Kind) -> Option<Cow<'_, RecordSet>> {
    let sets = &here.sets;
    match kind {
        Kind::ANY => sets.of(sets.kinds().find(|kind| *kind != Kind::ALIAS)?),
        Kind::ALIAS if sets.listed_of(kind).is_some() => None,
        _ => sets.of(kind).or_else(|| sets.of(Kind::CNAME)),
    }
}

/// Adds the records of a set that the client gets, and returns the scope of the choice.
fn push_set(
    owner: &DnsName,
    set: &RecordSet,
    asker: AnswerRecipient,
    out: &mut Vec<AnswerRecord>,
) -> u8 {
    let mut push = |data: &RecordData| {
        let data = AnswerData::Record(data.clone());
        out.push(AnswerRecord { name: owner.clone(), ttl: set.ttl, data });
    };
    match asker {
        AnswerRecipient::One(client) => {
            steer::choose(set, client, |place| push(&set.records[place].0))
        }
        AnswerRecipient::All => {
            all_of(set).into_iter().for_each(push);
            0
        }
    }
}
