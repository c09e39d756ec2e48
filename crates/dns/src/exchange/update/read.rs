//! Reads an update (RFC 2136, 2) into the form that the group decides on.
//!
//! ```text
//! header │ zone: one SOA │ prerequisites │ updates │ additional: an OPT, or nothing
//! ```
//!
//! A format error as the RFC defines it is answered before the group is asked. Everything else is
//! read, even if the group refuses it in any case, so that the group can record the refusal.

use std::time::Duration;

use hickory_proto::op::ResponseCode;
use holdfast_types::DnsName;
use holdfast_types::spec::Kind;
use holdfast_types::zone::rdata::{Reader, Unread};
use holdfast_types::zone::update::{Action, Change, Condition, Prerequisite, ZoneUpdate};

use crate::base::cursor::Cursor;
use crate::base::limits::HEADER;
use crate::base::opt::{Opt, Options};
use crate::base::peer::Transport;
use crate::exchange::rdata::read_data;

const IN: u16 = 1;
const NONE: u16 = 254;
const ANY: u16 = 255;
const OPT: u16 = 41;

/// The sections of an update, without the key that signed it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct UpdateSections {
    pub(crate) zone: DnsName,
    pub(crate) prerequisites: Vec<Prerequisite>,
    pub(crate) changes: Vec<Change>,
}

impl UpdateSections {
    /// The response code of an update that the group refuses, whatever its zone has. `None` for
    /// others.
    pub(crate) fn refusal(&self) -> Option<ResponseCode> {
        if is_too_long(self.prerequisites.len(), self.changes.len()) {
            return Some(ResponseCode::Refused);
        }
        let asked = self.prerequisites.iter().map(|asked| &asked.name);
        let mut names = asked.chain(self.changes.iter().map(|change| &change.name));
        names.any(|name| !name.is_within(&self.zone)).then_some(ResponseCode::NotZone)
    }

    /// Adds the key that signed the update.
    pub(crate) fn by(self, key: DnsName) -> ZoneUpdate {
        let Self { zone, prerequisites, changes } = self;
        ZoneUpdate { zone, key, prerequisites, changes }
    }
}

fn is_too_long(prerequisites: usize, changes: usize) -> bool {
    prerequisites > ZoneUpdate::MAX_PREREQUISITES || changes > ZoneUpdate::MAX_CHANGES
}

fn code(unread: Unread) -> ResponseCode {
    match unread {
        Unread::Malformed => ResponseCode::FormErr,
        Unread::Unheld => ResponseCode::Refused,
    }
}

/// A record of a section, whose data are not read yet.
struct Line<'a> {
    name: DnsName,
    kind: Kind,
    class: u16,
    ttl: u32,
    data: Reader<'a>,
}

/// Reads an update whose TSIG record was removed, and its OPT. Errors: the response code of the
/// reply.
pub(crate) fn read(
    message: &[u8],
    transport: Transport,
) -> (Option<Opt>, Result<UpdateSections, ResponseCode>) {
    let mut opt = None;
    let asked = sections(message, transport, &mut opt);
    (opt, asked)
}

/// Reads only the OPT of an update, if it is the first additional record.
pub(crate) fn opt_alone(message: &[u8], transport: Transport) -> Option<Opt> {
    let mut counts = Reader::new(message, 4);
    let mut count = || counts.u16().ok();
    let (zones, prerequisites, updates, additional) = (count()?, count()?, count()?, count()?);
    let mut cursor = Cursor::new(message, HEADER);
    for _ in 0..zones {
        cursor.skip_name()?;
        cursor.take(4)?;
    }
    for _ in 0..u32::from(prerequisites) + u32::from(updates) {
        cursor.skip_name()?;
        cursor.take(8)?;
        let length = cursor.u16()?;
        cursor.take(length.into())?;
    }
    let first = lines(&mut Reader::new(message, cursor.at()), additional.min(1)).ok()?;
    first.first().and_then(|line| opt_of(line, transport))
}

/// Reads an update of the holder of `key`, whose TSIG record was removed. Errors: the response code
/// of the reply.
pub fn read_update(message: &[u8], key: DnsName) -> Result<ZoneUpdate, ResponseCode> {
    read(message, Transport::Tcp).1.map(|asked| asked.by(key))
}

fn sections(
    message: &[u8],
    transport: Transport,
    opt: &mut Option<Opt>,
) -> Result<UpdateSections, ResponseCode> {
    let mut counts = Reader::new(message, 4);
    let mut count = || counts.u16().map_err(code);
    let (zones, prerequisites, updates, additional) = (count()?, count()?, count()?, count()?);
    let mut reader = Reader::new(message, HEADER);
    if zones != 1 {
        return Err(ResponseCode::FormErr);
    }
    let zone = reader.name().map_err(code)?;
    let kind = Kind(reader.u16().map_err(code)?);
    let class = reader.u16().map_err(code)?;
    let mut prerequisites = lines(&mut reader, prerequisites).map_err(code)?;
    let mut updates = lines(&mut reader, updates).map_err(code)?;
    for line in lines(&mut reader, additional).map_err(code)? {
        *opt =
            Some(opt_of(&line, transport).filter(|_| opt.is_none()).ok_or(ResponseCode::FormErr)?);
    }
    if kind != Kind::SOA || !reader.is_empty() {
        return Err(ResponseCode::FormErr);
    }
    if opt.is_some_and(|opt| opt.version > 0) {
        return Err(ResponseCode::BADVERS);
    }
    if class != IN {
        return Err(ResponseCode::NotAuth);
    }
    let truncated = is_too_long(prerequisites.len(), updates.len());
    // One part too many is enough for the group to refuse the update, and its log stays short.
    prerequisites.truncate(ZoneUpdate::MAX_PREREQUISITES + 1);
    updates.truncate(ZoneUpdate::MAX_CHANGES + 1);
    let prerequisites = prerequisites.into_iter().map(prerequisite);
    let mut prerequisites = prerequisites.collect::<Result<Vec<_>, _>>()?;
    if truncated {
        prerequisites.push(never(&zone));
    }
    let changes = updates.into_iter().map(change).collect::<Result<_, _>>()?;
    Ok(UpdateSections { zone, prerequisites, changes })
}

/// A prerequisite that no zone meets: the lack of its SOA.
///
/// So no group carries out a part of a truncated update, whatever its limits are.
fn never(zone: &DnsName) -> Prerequisite {
    let condition = Condition::Set { kind: Kind::SOA, exists: false };
    Prerequisite { name: zone.clone(), condition }
}

fn lines<'a>(reader: &mut Reader<'a>, count: u16) -> Result<Vec<Line<'a>>, Unread> {
    let mut lines = Vec::new();
    for _ in 0..count {
        let name = reader.name()?;
        let (kind, class, ttl) = (Kind(reader.u16()?), reader.u16()?, reader.u32()?);
        let length = reader.u16()?;
        lines.push(Line { name, kind, class, ttl, data: reader.part(length.into())? });
    }
    Ok(lines)
}

fn opt_of(line: &Line<'_>, transport: Transport) -> Option<Opt> {
    let mut data = line.data;
    let options = Options::parse(data.rest(), transport)?;
    let [_, version, flags, _] = line.ttl.to_be_bytes();
    (line.kind.0 == OPT && line.name.is_root()).then_some(Opt {
        payload: line.class,
        version,
        dnssec_ok: flags & 0x80 != 0,
        compact_ok: false,
        options,
    })
}

/// Reads a record of the prerequisite section (RFC 2136, 3.2).
fn prerequisite(line: Line<'_>) -> Result<Prerequisite, ResponseCode> {
    let Line { name, kind, class, ttl, data } = line;
    let condition = match class {
        _ if ttl != 0 => return Err(ResponseCode::FormErr),
        ANY | NONE if !data.is_empty() => return Err(ResponseCode::FormErr),
        ANY | NONE if kind == Kind::ANY => Condition::Name { exists: class == ANY },
        ANY | NONE => Condition::Set { kind, exists: class == ANY },
        IN if kind.is_meta() => return Err(ResponseCode::FormErr),
        IN => Condition::Holds(read_data(kind, data).map_err(code)?),
        _ => return Err(ResponseCode::FormErr),
    };
    Ok(Prerequisite { name, condition })
}

/// Reads a record of the update section (RFC 2136, 3.4.1).
fn change(line: Line<'_>) -> Result<Change, ResponseCode> {
    let Line { name, kind, class, ttl, data } = line;
    let action = match class {
        IN | NONE if kind.is_meta() => return Err(ResponseCode::FormErr),
        ANY if kind.is_meta() && kind != Kind::ANY => return Err(ResponseCode::FormErr),
        ANY | NONE if ttl != 0 => return Err(ResponseCode::FormErr),
        ANY if !data.is_empty() => return Err(ResponseCode::FormErr),
        ANY if kind == Kind::ANY => Action::RemoveName,
        ANY => Action::RemoveSet(kind),
        NONE => Action::Remove(read_data(kind, data).map_err(code)?),
        IN => Action::Add { ttl: ttl_of(ttl), data: read_data(kind, data).map_err(code)? },
        _ => return Err(ResponseCode::FormErr),
    };
    Ok(Change { name, action })
}

/// The TTL of a record. One with its highest bit set counts as 0 (RFC 2181, 8).
fn ttl_of(seconds: u32) -> Duration {
    Duration::from_secs(if seconds > i32::MAX as u32 { 0 } else { seconds.into() })
}
