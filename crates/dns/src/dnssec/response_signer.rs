//! Adds signatures and proofs to a reply.
//!
//! The reply is written again: each set of records with its signatures, then the proofs. These
//! records get no signature:
//!
//! - delegations and glue (RFC 4035, 2.2),
//! - the CNAME that follows from a DNAME (RFC 6672, 5.3.1),
//! - additional records, which are optional and left out where signatures need the room (RFC 2181,
//!   9).

use std::sync::Arc;

use holdfast_failover::answers::Answers;
use holdfast_types::Timestamp;
use holdfast_types::spec::{Kind, RecordData};
use smallvec::SmallVec;

use super::caching_signer::{CachingSigner, RRSIG, ReplyContext, Set};
use super::denial::{Denied, NSEC, Proof, expanded_from, prove};
use super::message::{Parsed, Record, Section, push_fixed, push_owner};
use super::name::{core_name, parent, upwards};
use super::signatures::Signatures;
use super::zone::{Signed, Signers, SigningStatus};
use crate::base::limits::{AA, HEADER, TC};
use crate::base::record::seconds;

/// The most records of a set whose data are collected without an allocation.
const USUAL_RECORDS: usize = 16;

const NS: u16 = 2;
const CNAME: u16 = 5;
const SOA: u16 = 6;
const DNAME: u16 = 39;
const DS: u16 = 43;
const NX: u8 = 3;
/// The code for a name that a DNAME makes too long. The signed DNAME is in the reply (RFC 6672,
/// 2.2).
const YX: u8 = 6;

/// The result of signing a reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Completed {
    /// The reply has no records of a signed zone.
    Unsigned,
    /// The reply is signed.
    Signed,
    /// This agent does not have the zone's keys.
    Unable,
    /// This agent's clock is far behind the group's time.
    Behind,
    /// This thread has reached its limit of new signatures.
    Exhausted,
    /// The reply is too long with its signatures. By a bug, it may also be unreadable or lack a
    /// proof.
    Formless,
}

/// The reply that is to be signed, and the client's capabilities.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SigningRequest {
    pub(crate) name_end: usize,
    /// The size limit of the reply.
    pub(crate) limit: u16,
    /// The client accepts NXDOMAIN with a compact proof (RFC 9824, 5).
    pub(crate) compact_ok: bool,
    /// The name in the question exists, and no wildcard was used.
    pub(crate) exists: bool,
    /// The client's network.
    pub(crate) network: u64,
    pub(crate) now: Timestamp,
}

/// Signs replies. Each serving thread has its own, as does the presigner.
#[derive(Debug)]
pub(crate) struct ResponseSigner {
    parsed: Parsed,
    question: Vec<u8>,
    next: Vec<u8>,
    maker: CachingSigner,
}

impl ResponseSigner {
    /// Makes a completer for the replies to clients.
    pub(crate) fn new(shared: Arc<Signatures>) -> Self {
        Self::with(CachingSigner::for_replies(shared))
    }

    /// Makes a completer that signs before clients ask.
    pub(crate) fn ahead(shared: Arc<Signatures>) -> Self {
        Self::with(CachingSigner::ahead(shared))
    }

    fn with(maker: CachingSigner) -> Self {
        Self { parsed: Parsed::default(), question: Vec::new(), next: Vec::new(), maker }
    }

    pub(crate) fn maker(&mut self) -> &mut CachingSigner {
        &mut self.maker
    }

    /// Adds signatures and proofs to a reply without OPT.
    pub(crate) fn complete(
        &mut self,
        signers: &Signers,
        answers: &Answers,
        asked: SigningRequest,
        out: &mut Vec<u8>,
    ) -> Completed {
        let code = out[3] & 0x0f;
        if signers.is_empty() || !matches!(code, 0 | NX | YX) || out[2] & TC != 0 {
            return Completed::Unsigned;
        }
        self.question.clear();
        self.question.extend_from_slice(&out[HEADER..asked.name_end]);
        self.question.make_ascii_lowercase();
        if signers.zone_of(&self.question).is_none() && !leads_out(out, asked.name_end) {
            return Completed::Unsigned;
        }
        if self.parsed.read(out, asked.name_end + 4).is_none() {
            return Completed::Formless;
        }
        self.next.clear();
        self.next.extend_from_slice(&out[..asked.name_end + 4]);
        let mut writer = Writer {
            signers,
            answers,
            parsed: &self.parsed,
            question: &self.question,
            maker: &mut self.maker,
            asked,
            out: &mut self.next,
            counts: [0; 3],
        };
        let compact = match writer.write(code) {
            Ok(compact) => compact,
            Err(why) => return why,
        };
        for (place, count) in [6, 8, 10].into_iter().zip(writer.counts) {
            self.next[place..place + 2].copy_from_slice(&count.to_be_bytes());
        }
        if compact && code == NX && !asked.compact_ok {
            self.next[3] &= 0xf0;
        }
        if self.next.len() > usize::from(asked.limit) {
            return Completed::Formless;
        }
        std::mem::swap(out, &mut self.next);
        Completed::Signed
    }
}

/// Tells whether an answer may hold records of another zone: after a CNAME or DNAME, for a DS, or
/// in a referral.
fn leads_out(reply: &[u8], name_end: usize) -> bool {
    let kind = |at: usize| reply.get(at..at + 2).map(|kind| u16::from_be_bytes([kind[0], kind[1]]));
    // The first owner is a pointer into the question, or is written out: then it is above it, and begins a DNAME.
    let first = name_end + 4;
    let renamed = reply.get(first).is_some_and(|length| *length < 0xc0);
    let answered = reply[6..8] != [0, 0];
    let renamed = renamed || matches!(kind(first + 2), Some(CNAME | DNAME));
    let is_referral = reply[2] & AA == 0 && reply[8..10] != [0, 0];
    kind(name_end) == Some(DS) || answered && renamed || is_referral
}

/// A part of a reply, or the reason why the reply cannot be signed.
type Written<T> = Result<T, Completed>;

/// The records of a proof, each with its zone.
type Proofs<'a> = Vec<(&'a Signed, Proof)>;

/// The writer of one signed reply.
struct Writer<'a> {
    signers: &'a Signers,
    answers: &'a Answers,
    parsed: &'a Parsed,
    question: &'a [u8],
    maker: &'a mut CachingSigner,
    asked: SigningRequest,
    out: &'a mut Vec<u8>,
    counts: [u16; 3],
}

impl<'a> Writer<'a> {
    /// Writes all sections. True if the reply has a compact proof.
    fn write(&mut self, code: u8) -> Written<bool> {
        let parsed = self.parsed;
        let mut proofs = Proofs::new();
        let mut is_answer = false;
        let mut denied = self.question;
        for set in parsed.sets() {
            let first = &set[0];
            let owner = parsed.owner(first);
            match (first.section, first.kind) {
                (Section::Additional, _) => break,
                (Section::Authority, SOA) => {
                    let zone = self.zone_of(owner, SOA)?;
                    is_answer = zone.is_some_and(|zone| self.is_proof_asked(zone, code));
                    let kind = (code != NX && !is_answer).then(|| self.asked_kind());
                    let denied = Denied { name: denied, kind, expanded: false };
                    proofs.extend(self.prove(zone, denied)?);
                    if is_answer {
                        continue;
                    }
                }
                (Section::Answer, CNAME) => denied = parsed.data(first),
                _ => {}
            }
            proofs.extend(self.push_signed(set)?);
            if self.is_delegation(first) {
                proofs.extend(self.prove_delegation(owner)?);
            }
        }
        let compact = proofs.iter().any(|(_, proof)| proof.kind == NSEC);
        let section = if is_answer { Section::Answer } else { Section::Authority };
        for (zone, proof) in &proofs {
            self.push_proof(zone, proof, section)?;
        }
        self.push_additional();
        Ok(compact)
    }

    /// Writes the glue that the reply needs, and the other additional records that fit.
    fn push_additional(&mut self) {
        let parsed = self.parsed;
        let additional = |set: &&[Record]| set[0].section == Section::Additional;
        for set in parsed.sets().filter(additional) {
            let (end, counts) = (self.out.len(), self.counts);
            self.push_set(set);
            if self.out.len() > usize::from(self.asked.limit) && !self.is_glue(&set[0]) {
                self.out.truncate(end);
                self.counts = counts;
            }
        }
    }

    /// Tells whether a delegation needs this record as glue (RFC 9471).
    fn is_glue(&self, record: &Record) -> bool {
        let owner = self.parsed.owner(record);
        let cuts = self.parsed.records.iter().filter(|cut| self.is_delegation(cut));
        cuts.into_iter().any(|cut| upwards(owner).any(|above| above == self.parsed.owner(cut)))
    }

    fn asked_kind(&self) -> u16 {
        let at = HEADER + self.question.len();
        u16::from_be_bytes([self.out[at], self.out[at + 1]])
    }

    /// Tells whether the question is for the NSEC itself or its signature, so that it belongs to
    /// the answer.
    fn is_proof_asked(&self, zone: &Signed, code: u8) -> bool {
        let exists = code != NX || !self.asked.compact_ok;
        exists && zone.chain.is_none() && [NSEC, RRSIG].contains(&self.asked_kind())
    }

    /// The zone that signs a set of this owner, if it is signed. A DS is signed by the parent zone.
    fn zone_of(&self, owner: &[u8], kind: u16) -> Written<Option<&'a Arc<Signed>>> {
        let name = if kind == DS { parent(owner) } else { owner };
        match self.signers.zone_of(name) {
            Some(SigningStatus::Signed(signed)) => {
                let behind = signed.signer.is_behind(self.asked.now, self.answers.at);
                if behind { Err(Completed::Behind) } else { Ok(Some(signed)) }
            }
            Some(SigningStatus::Unable(_)) => Err(Completed::Unable),
            Some(SigningStatus::Unsigned) | None => Ok(None),
        }
    }

    fn is_delegation(&self, record: &Record) -> bool {
        let owner = self.parsed.owner(record);
        record.section == Section::Authority
            && record.kind == NS
            && matches!(self.zone_of(owner, DS), Ok(Some(_)))
    }

    /// Tells whether a record is the CNAME that follows from a DNAME of the same answer.
    fn is_synthesized(&self, record: &Record) -> bool {
        self.parsed.records.iter().any(|dname| self.follows(record, dname))
    }

    /// Tells whether `cname` is a CNAME that follows from the DNAME `dname`.
    fn follows(&self, cname: &Record, dname: &Record) -> bool {
        let above = || upwards(parent(self.parsed.owner(cname)));
        (cname.kind, dname.kind) == (CNAME, DNAME)
            && above().any(|name| name == self.parsed.owner(dname))
    }

    /// Tells whether a record is a DNAME, or its CNAME, that leads to another name.
    fn renames(&self, record: &Record) -> bool {
        self.is_synthesized(record)
            || self.parsed.records.iter().any(|cname| self.follows(cname, record))
    }

    /// Writes a set with its signatures.
    ///
    /// If the question is for signatures, the set itself is left out, unless it leads to another
    /// name.
    fn push_signed(&mut self, set: &[Record]) -> Written<Proofs<'a>> {
        let signatures_asked = self.asked_kind() == RRSIG && set[0].section == Section::Answer;
        if !signatures_asked || self.renames(&set[0]) {
            self.push_set(set);
        }
        self.sign_set(set)
    }

    fn push_set(&mut self, set: &[Record]) {
        for record in set {
            let data = self.parsed.data(record);
            push_owner(self.parsed.owner(record), self.question, self.out);
            push_fixed(record.kind, record.ttl, data.len(), self.out);
            self.out.extend_from_slice(data);
            self.counts[record.section as usize] += 1;
        }
    }

    /// Signs a set. Returns the proof for a wildcard, if one was used and the zone has an NSEC3
    /// chain.
    fn sign_set(&mut self, set: &[Record]) -> Written<Proofs<'a>> {
        let first = &set[0];
        let owner = self.parsed.owner(first);
        let Some(zone) = self.zone_of(owner, first.kind)? else { return Ok(Proofs::new()) };
        let cut = first.kind == NS
            && (first.section == Section::Authority || *zone.signer.apex != *owner);
        if cut || self.is_synthesized(first) {
            return Ok(Proofs::new());
        }
        let exists = *zone.signer.apex == *owner || self.asked.exists && owner == self.question;
        let encloser = (zone.chain.is_some() && !exists)
            .then(|| expanded_from(self.answers, &zone.signer.name, owner))
            .flatten();
        let wild = encloser.as_ref().map(|encloser| [b"\x01*", &encloser[..]].concat());
        let mut data: SmallVec<&[u8], USUAL_RECORDS> =
            set.iter().map(|record| self.parsed.data(record)).collect();
        let covered = wild.as_deref().unwrap_or(owner);
        let set = Set { covered, kind: first.kind, ttl: first.ttl, data: &mut data };
        self.push_signatures(zone, set, owner, first.section)?;
        match encloser {
            Some(_) => {
                let denied = Denied { name: owner, kind: None, expanded: true };
                self.prove(Some(zone), denied)
            }
            None => Ok(Proofs::new()),
        }
    }

    /// Writes the signatures of a set into a section, under the owner that the reply shows.
    fn push_signatures(
        &mut self,
        zone: &Signed,
        set: Set<'_, '_>,
        owner: &[u8],
        section: Section,
    ) -> Written<()> {
        let reply = ReplyContext {
            answers: self.answers,
            question: self.question,
            network: self.asked.network,
            now: self.asked.now,
        };
        let count = self.maker.push_signatures(&zone.signer, set, owner, reply, self.out);
        self.counts[section as usize] += count.ok_or(Completed::Exhausted)?;
        Ok(())
    }

    /// Makes the proof of a denial, if the zone is signed.
    fn prove(&self, zone: Option<&'a Arc<Signed>>, denied: Denied<'_>) -> Written<Proofs<'a>> {
        let Some(zone) = zone else { return Ok(Proofs::new()) };
        let proofs = prove(self.answers, &zone.signer, zone.chain.as_ref(), denied);
        let proofs = proofs.ok_or(Completed::Formless)?;
        Ok(proofs.into_iter().map(|proof| (&**zone, proof)).collect())
    }

    /// Writes the DS records of a delegation. If there are none, returns the proof of that.
    fn prove_delegation(&mut self, cut: &'a [u8]) -> Written<Proofs<'a>> {
        let Some(zone) = self.zone_of(cut, DS)? else { return Ok(Proofs::new()) };
        let here = self.answers.names.get(&core_name(cut));
        let Some(set) = here.and_then(|here| here.sets.listed_of(Kind::DS)) else {
            return self.prove(Some(zone), Denied { name: cut, kind: Some(DS), expanded: false });
        };
        let data: Vec<Vec<u8>> = set.records.iter().filter_map(|(data, _)| ds_data(data)).collect();
        let ttl = seconds(set.ttl);
        for data in &data {
            push_owner(cut, self.question, self.out);
            push_fixed(DS, ttl, data.len(), self.out);
            self.out.extend_from_slice(data);
            self.counts[Section::Authority as usize] += 1;
        }
        let mut data: Vec<&[u8]> = data.iter().map(Vec::as_slice).collect();
        let set = Set { covered: cut, kind: DS, ttl, data: &mut data };
        self.push_signatures(zone, set, cut, Section::Authority)?;
        Ok(Proofs::new())
    }

    /// Writes a proof with its signatures. The proof is left out if the question is for signatures
    /// only.
    fn push_proof(&mut self, zone: &Signed, proof: &Proof, section: Section) -> Written<()> {
        let ttl = self.negative_ttl(zone);
        if section == Section::Authority || self.asked_kind() != RRSIG {
            push_owner(&proof.owner, self.question, self.out);
            push_fixed(proof.kind, ttl, proof.data.len(), self.out);
            self.out.extend_from_slice(&proof.data);
            self.counts[section as usize] += 1;
        }
        let set = Set { covered: &proof.owner, kind: proof.kind, ttl, data: &mut [&proof.data] };
        self.push_signatures(zone, set, &proof.owner, section)
    }

    /// The TTL of a zone's proofs in seconds, which is that of its negative answers (RFC 9077).
    fn negative_ttl(&self, zone: &Signed) -> u32 {
        let zone = self.answers.zones.get(&zone.signer.name);
        zone.map_or(0, |zone| seconds(zone.negative_ttl.min(zone.zone.ttl)))
    }
}

fn ds_data(data: &RecordData) -> Option<Vec<u8>> {
    let RecordData::Ds { key_tag, algorithm, digest_type, digest } = data else { return None };
    Some([&key_tag.to_be_bytes()[..], &[*algorithm, *digest_type], digest].concat())
}
