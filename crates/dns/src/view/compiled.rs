//! The parts of answers that are the same for every question, in wire form, made when a view is published.
//!
//! Addresses, texts and other data without names are whole records whose owner is a pointer to the question. A negative
//! answer is the zone's SOA, made by the encoder that also answers without it; only its pointers depend on the question,
//! and they are put right in each answer.
//!
//! What it deliberately does not decide: which records an answer holds (`holdfast_failover::steer::choose`).

mod host;

use std::hint::black_box;
use std::sync::Arc;
use std::time::Duration;

use hickory_proto::serialize::binary::BinEncodable as _;
use holdfast_failover::answer::{self, AnswerData, AnswerRecord, Kind};
use holdfast_failover::answers::{Answers, NameAnswers, RecordSet, ZoneAnswers};
use holdfast_failover::steer::{self, Client};
use holdfast_types::DnsName;
use holdfast_types::spec::RecordData;
use smallvec::SmallVec;

pub(crate) use self::host::Host;
use crate::base::limits::HEADER;
use crate::base::names::labels;
use crate::base::record::{encoder_behind, seconds, uncompressed, wire_record};
use crate::view::table::hash_of;

/// So many names at most are remembered by hickory's encoder as targets of pointers.
const POINTER_TARGETS: usize = 64;
/// A label that no name of ours has, and so none of an SOA.
const FOREIGN_LABEL: [u8; 2] = [1, b'!'];
/// Sets of so many bytes need no memory of their own: two IPv4 addresses, or one IPv6 address.
const USUAL_RECORD: usize = 32;
/// The most records of a name that are packed, and so searched one by one.
const PACKED_RECORDS: usize = 8;
/// The most bytes of these. A change of any name copies the packed records of its shard.
const PACKED_BYTES: usize = 512;
/// The bytes of a compiled record before its data.
const RECORD_HEAD: usize = 12;

/// The records of one type at one name, each whole; of types in which no name can be compressed.
#[derive(Debug)]
pub(crate) struct Flat {
    kind: Kind,
    bytes: SmallVec<u8, USUAL_RECORD>,
    /// Where each record ends.
    ends: Box<[usize]>,
    /// The set's place among the name's, where the client decides.
    steered: Option<usize>,
    /// Whether the choice asks where the client is.
    by_place: bool,
}

impl Flat {
    /// Compiles the set at this place; `None` where it holds another type.
    fn compile(set: &RecordSet, place: usize) -> Option<Self> {
        let mut bytes = SmallVec::new();
        let mut ends = Vec::with_capacity(set.records.len());
        let kind = set.records.first()?.0.kind();
        for (data, _) in &set.records {
            let data = flat(data).filter(|_| data.kind() == kind)?;
            // Owner: a pointer to the question. Class: IN.
            bytes.extend_from_slice_copy(&[0xc0, HEADER as u8]);
            bytes.extend_from_slice_copy(&kind.0.to_be_bytes());
            bytes.extend_from_slice_copy(&[0, 1]);
            bytes.extend_from_slice_copy(&seconds(set.ttl).to_be_bytes());
            bytes.extend_from_slice_copy(&u16::try_from(data.len()).ok()?.to_be_bytes());
            bytes.extend_from_slice_copy(&data);
            ends.push(bytes.len());
        }
        let steered = steer::varies(set).then_some(place);
        let by_place = steered.is_some() && steer::asks_for_place(set);
        Some(Self { kind, bytes, ends: ends.into(), steered, by_place })
    }

    /// Writes the records that a client gets; returns how many they are, and the scope of the choice.
    fn push(&self, here: &NameAnswers, client: &Client, out: &mut Vec<u8>) -> (usize, u8) {
        let Some(place) = self.steered else {
            out.extend_from_slice(&self.bytes);
            return (self.ends.len(), 0);
        };
        let mut count = 0;
        let scope = steer::choose(&here.sets.listed()[place], client, |record| {
            let begin = record.checked_sub(1).map_or(0, |before| self.ends[before]);
            out.extend_from_slice(&self.bytes[begin..self.ends[record]]);
            count += 1;
        });
        (count, scope)
    }
}

/// The data of types without names, and to which no address is added.
fn flat(data: &RecordData) -> Option<Vec<u8>> {
    match data {
        RecordData::A(address) => Some(address.octets().to_vec()),
        RecordData::Aaaa(address) => Some(address.octets().to_vec()),
        RecordData::Txt(texts) => {
            let mut bytes = Vec::with_capacity(data.wire_len());
            for text in texts {
                bytes.push(u8::try_from(text.len()).ok()?);
                bytes.extend_from_slice(text);
            }
            Some(bytes)
        }
        RecordData::Caa { .. } | RecordData::Other { .. } => uncompressed(data),
        _ => None,
    }
}

/// What is known about a name that exists: it has data, is an apex, or has names below it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Node<'a> {
    /// The place of its zone among the view's.
    pub(crate) zone: usize,
    pub(crate) body: Body<'a>,
    pub(crate) apex: bool,
    /// It is at a delegation, or below one or below a DNAME.
    pub(crate) shade: bool,
    /// What does not exist below it does not belong to its zone either.
    pub(crate) covers: bool,
}

/// The data of a name.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Body<'a> {
    /// One address, or one of each family, which all clients get.
    Host(Host<'a>),
    /// A few whole records, set by set, which all clients get. None at a name without data.
    Packed(&'a [u8]),
    /// Data that need more than that.
    Listed(&'a Arc<Data>),
}

/// The compiled sets of a name, and what else decides its answers.
#[derive(Debug)]
pub(crate) struct Data {
    here: Arc<NameAnswers>,
    /// As in `here`, which plain answers need not follow to.
    refused: bool,
    /// Whether `here` has a lease.
    leased: bool,
    flat: Box<[Flat]>,
    /// The types that the handler answers.
    others: Box<[Kind]>,
}

/// How a question of one type is answered at a name that exists.
#[derive(Debug)]
pub(crate) enum Plan<'a> {
    Records(Records<'a>),
    NoData,
    Failure,
    /// Not compiled: the handler answers.
    Handler,
}

/// The records of one type, of which a client gets all or some.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Records<'a> {
    /// The bytes of so many records.
    All(&'a [u8], usize),
    /// The TTL and the address of one record.
    V4(&'a [u8; 4], &'a [u8; 4]),
    V6(&'a [u8; 4], &'a [u8; 16]),
    Of(&'a Flat, &'a NameAnswers),
}

impl Records<'_> {
    /// Whether the choice asks where the client is.
    pub(crate) fn by_place(self) -> bool {
        matches!(self, Self::Of(flat, _) if flat.by_place)
    }

    /// Writes the records that a client gets; returns how many they are, and the scope of the choice.
    #[inline]
    pub(crate) fn push(self, client: &Client, out: &mut Vec<u8>) -> (usize, u8) {
        match self {
            Self::All(bytes, count) => {
                out.extend_from_slice(bytes);
                (count, 0)
            }
            Self::V4(ttl, address) => (host::push(Kind::A, ttl, address, out), 0),
            Self::V6(ttl, address) => (host::push(Kind::AAAA, ttl, address, out), 0),
            Self::Of(flat, here) => flat.push(here, client, out),
        }
    }
}

impl<'a> Node<'a> {
    /// Makes the node of a name that exists in this view, and lends it to `keep`.
    pub(crate) fn compile<R>(
        answers: &Answers,
        name: &DnsName,
        zone: usize,
        keep: impl FnOnce(Node<'_>) -> R,
    ) -> R {
        let here = answers.names.get(name);
        let host = here.and_then(|here| host::bytes_of(here));
        let data = here.filter(|_| host.is_none()).map(|here| Data::compile(Arc::clone(here)));
        let within = answer::zone_of(answers, name);
        let shade =
            within.is_some_and(|within| answer::cut_above(answers, within, (name, name)).is_some());
        let renames = data.as_ref().is_some_and(|data| data.others.contains(&Kind::DNAME));
        let apex = answers.zones.contains_key(name);
        let packed = data.as_ref().and_then(Data::packed);
        let listed = data.filter(|_| packed.is_none()).map(Arc::new);
        let packed = Body::Packed(packed.as_deref().unwrap_or_default());
        let body = listed.as_ref().map_or(packed, Body::Listed);
        let body = host.as_deref().map_or(body, |bytes| Body::Host(Host(bytes)));
        keep(Node { zone, body, apex, shade, covers: shade || renames })
    }

    /// The lease without which the name is not answered.
    pub(crate) fn lease(&self) -> Option<Duration> {
        match self.body {
            Body::Listed(data) if data.leased => data.here.lease,
            _ => None,
        }
    }

    /// Reads a little of each listed set, so that it is near.
    pub(crate) fn visit(&self) {
        let Body::Listed(data) = self.body else { return };
        for flat in &data.flat {
            black_box((flat.kind, flat.bytes.first()));
        }
    }

    /// How a question of this type is answered here.
    #[inline]
    pub(crate) fn plan(&self, kind: u16) -> Plan<'a> {
        let kind = Kind(kind);
        let own = self.apex && matches!(kind, Kind::NS | Kind::SOA | Kind::DS | Kind::ANY);
        if own || self.shade {
            return Plan::Handler;
        }
        match self.body {
            Body::Host(host) => host.plan(kind),
            Body::Packed(records) => plan_packed(records, kind),
            Body::Listed(data) => data.plan(kind),
        }
    }
}

/// Returns `true` if a name is a host whose compiled form stays the same.
///
/// A service's epoch changes the data at all its endpoints' names, but none of their answers.
pub(crate) fn is_same_host(was: Option<&Arc<NameAnswers>>, now: Option<&Arc<NameAnswers>>) -> bool {
    let before = was.and_then(|here| host::bytes_of(here));
    before.is_some() && before == now.and_then(|here| host::bytes_of(here))
}

/// Finds the records of a type among packed ones.
#[inline]
fn plan_packed(records: &[u8], kind: Kind) -> Plan<'_> {
    let (mut at, mut begin, mut count) = (0, 0, 0);
    while let Some(head) = records.get(at..at + RECORD_HEAD) {
        let is_asked = u16::from_be_bytes([head[2], head[3]]) == kind.0;
        if !is_asked && count > 0 {
            break;
        }
        at += RECORD_HEAD + usize::from(u16::from_be_bytes([head[10], head[11]]));
        match is_asked {
            true => count += 1,
            false => begin = at,
        }
    }
    match count {
        0 if kind == Kind::ANY && !records.is_empty() => Plan::Handler,
        0 => Plan::NoData,
        _ => Plan::Records(Records::All(&records[begin..at], count)),
    }
}

impl Data {
    fn compile(here: Arc<NameAnswers>) -> Self {
        let (mut flat, mut others) = (Vec::new(), Vec::new());
        for (place, set) in here.sets.all().iter().enumerate() {
            match Flat::compile(set, place) {
                Some(compiled) => flat.push(compiled),
                None => others.extend(set.records.first().map(|(data, _)| data.kind())),
            }
        }
        let (refused, leased) = (here.refused, here.lease.is_some());
        Self { refused, leased, here, flat: flat.into(), others: others.into() }
    }

    /// All records one behind the other, if they are few and nothing else decides an answer.
    fn packed(&self) -> Option<Vec<u8>> {
        let (flat, is_open) = (&self.flat, !self.refused && !self.leased);
        let is_plain = self.others.is_empty() && flat.iter().all(|set| set.steered.is_none());
        let is_small = flat.iter().map(|set| set.ends.len()).sum::<usize>() <= PACKED_RECORDS
            && flat.iter().map(|set| set.bytes.len()).sum::<usize>() <= PACKED_BYTES;
        // Two sets of one type would run into each other.
        let is_parted = flat.windows(2).all(|pair| pair[0].kind != pair[1].kind);
        let bytes = flat.iter().flat_map(|set| set.bytes.iter().copied());
        (is_open && is_plain && is_small && is_parted).then(|| bytes.collect())
    }

    fn plan(&self, kind: Kind) -> Plan<'_> {
        let held = |kind: Kind| self.others.contains(&kind);
        let flat = self.flat.iter().find(|flat| flat.kind == kind);
        let elsewhere = match kind {
            Kind::ANY => !self.others.is_empty() || !self.flat.is_empty(),
            Kind::A | Kind::AAAA => held(Kind::ALIAS),
            _ => false,
        };
        match flat {
            _ if self.refused => Plan::Failure,
            _ if held(kind) => Plan::Handler,
            Some(flat) => Plan::Records(Records::Of(flat, &self.here)),
            None if elsewhere || held(Kind::CNAME) => Plan::Handler,
            None => Plan::NoData,
        }
    }
}

/// A zone as negative answers need it.
#[derive(Debug)]
pub(crate) struct Zone {
    source: Arc<ZoneAnswers>,
    /// The bytes of its apex in wire form.
    apex_length: usize,
    /// The hash of its apex.
    pub(crate) hash: u64,
    tail: Option<Tail>,
}

impl Zone {
    /// Makes a zone, or takes the one before if nothing has changed.
    pub(crate) fn compile(source: &Arc<ZoneAnswers>, before: Option<&Arc<Self>>) -> Arc<Self> {
        if let Some(before) = before.filter(|before| Arc::ptr_eq(&before.source, source)) {
            return Arc::clone(before);
        }
        let apex = source.zone.name.to_wire();
        let tail = Tail::compile(&apex, &answer::negative_soa(source));
        let (apex_length, hash) = (apex.len(), hash_of(&apex));
        Arc::new(Self { source: Arc::clone(source), apex_length, hash, tail })
    }

    /// Whether answers are tailored to networks that resolvers tell.
    pub(crate) fn tailors(&self) -> bool {
        self.source.zone.client_subnet
    }

    pub(crate) fn name(&self) -> &DnsName {
        &self.source.zone.name
    }

    /// Writes the SOA of a negative answer behind the question, which `out` ends with. `None`, and nothing is written,
    /// where its names could be compressed against more of the question than the apex.
    pub(crate) fn push_tail(&self, name: &[u8], out: &mut Vec<u8>) -> Option<()> {
        let tail = self.tail.as_ref()?;
        let apex = name.len() - self.apex_length;
        let (mut count, mut beside) = (0, None);
        for (at, label) in labels(name) {
            count += 1;
            if at < apex {
                beside = Some(label);
            }
        }
        let met = beside.is_some_and(|beside| tail.beside.iter().any(|label| **label == *beside));
        if met || count > tail.most_labels {
            return None;
        }
        tail.push(HEADER + apex, out);
        Some(())
    }
}

/// An SOA record that follows a question.
#[derive(Debug)]
struct Tail {
    bytes: Box<[u8]>,
    pointers: Vec<Pointer>,
    /// The labels of its names right below the apex.
    beside: Vec<Box<[u8]>>,
    /// Of a question's name, such that no name is lost as a target of pointers.
    most_labels: usize,
}

#[derive(Debug)]
struct Pointer {
    /// Where in the record it is.
    at: usize,
    /// Where it points to, from the apex in the question or from the record's begin.
    to: usize,
    in_question: bool,
}

impl Tail {
    fn compile(apex: &[u8], soa: &AnswerRecord) -> Option<Self> {
        let question = [&[0; HEADER], &FOREIGN_LABEL[..], apex, &[0; 4]].concat();
        let name_end = question.len() - 4;
        let mut message = question.clone();
        wire_record(soa)?.emit(&mut encoder_behind(&mut message, name_end)).ok()?;
        let bytes = message.get(question.len()..)?;
        let apex_at = HEADER + FOREIGN_LABEL.len();
        let mut pointers = Vec::new();
        let mut at = 0;
        for name in 0..3 {
            while !matches!(bytes.get(at)?, 0 | 0xc0..) {
                at += 1 + usize::from(bytes[at]);
            }
            if bytes[at] >= 0xc0 {
                let to = usize::from(u16::from_be_bytes([bytes[at] & 0x3f, *bytes.get(at + 1)?]));
                let in_question = to < name_end;
                let from = if in_question { apex_at } else { question.len() };
                pointers.push(Pointer { at, to: to.checked_sub(from)?, in_question });
                at += 1;
            }
            // Behind the owner: type, class, TTL and length.
            at += if name == 0 { 1 + 10 } else { 1 };
        }
        let AnswerData::Soa { primary, soa, .. } = &soa.data else { return None };
        let names = [primary, &soa.mailbox].map(DnsName::to_wire);
        let most_labels = POINTER_TARGETS
            .saturating_sub(names.iter().map(|name| labels(name).count()).sum::<usize>());
        let beside = names.iter().filter_map(|name| label_below(name, apex)).collect();
        Some(Self { bytes: bytes.into(), pointers, beside, most_labels })
    }

    fn push(&self, apex_at: usize, out: &mut Vec<u8>) {
        let begin = out.len();
        out.extend_from_slice(&self.bytes);
        for pointer in &self.pointers {
            let from = if pointer.in_question { apex_at } else { begin };
            // A question and an SOA have far less than 2^14 bytes.
            let pointer_bytes = (0xc000 | (from + pointer.to) as u16).to_be_bytes();
            out[begin + pointer.at..][..2].copy_from_slice(&pointer_bytes);
        }
    }
}

/// The label of a name right below an apex that it is below.
fn label_below(name: &[u8], apex: &[u8]) -> Option<Box<[u8]>> {
    let at = name.len().checked_sub(apex.len()).filter(|at| name[*at..] == *apex)?;
    labels(name).take_while(|(begin, _)| *begin < at).last().map(|(_, label)| label.into())
}
