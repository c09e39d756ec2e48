//! What a secondary is given: the whole zone, what has changed, or the word that nothing has.

use std::sync::Arc;

use holdfast_failover::answer::AnswerRecord;
use holdfast_failover::answers::ZoneAnswers;
use holdfast_types::DnsName;
use holdfast_types::zone::copied::is_newer;

use super::delta::Delta;
use super::zone::{ZoneWalk, soa_of};
use crate::view::publish::Published;

/// The records of a reply, in order.
pub(crate) enum Outgoing {
    /// The SOA alone: nothing is newer, or the reply does not fit and a connection is needed.
    Soa(AnswerRecord),
    /// What is newer.
    Increment(Delta),
    /// The whole zone.
    Whole { soa: AnswerRecord, walk: ZoneWalk },
}

impl Outgoing {
    /// The whole zone. Offline overrides are never sent under a serial of the group.
    pub(crate) fn whole(published: &Published, zone: &ZoneAnswers) -> Self {
        let is_offline = published.has_agent_local_serial(&zone.zone.name);
        let answers = if is_offline { published.answers() } else { published.agreed() };
        Self::Whole { soa: soa_of(zone), walk: ZoneWalk::new(Arc::clone(answers), zone) }
    }

    /// The SOA alone.
    pub(crate) fn soa(zone: &ZoneAnswers) -> Self {
        Self::Soa(soa_of(zone))
    }

    /// What is newer than `serial`: an increment if the view of that serial is remembered, else the whole zone.
    pub(crate) fn since(published: &Published, zone: &ZoneAnswers, serial: u32) -> Self {
        if !is_newer(zone.serial, serial) {
            return Self::soa(zone);
        }
        let (answers, apex): (_, &DnsName) = (published.agreed(), &zone.zone.name);
        if published.has_agent_local_serial(apex) {
            return Self::whole(published, zone);
        }
        let history = published.history();
        let known = history.find(apex, serial).zip(history.aliases());
        match known.and_then(|(old, aliases)| Delta::between(old, answers, aliases, apex)) {
            Some(delta) => Self::Increment(delta),
            None => Self::whole(published, zone),
        }
    }

    /// As what it is counted: `soa`, `increment` or `whole`.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Soa(_) => "soa",
            Self::Increment(_) => "increment",
            Self::Whole { .. } => "whole",
        }
    }

    /// The records.
    pub(crate) fn into_records(self) -> Box<dyn Iterator<Item = AnswerRecord> + Send> {
        match self {
            Self::Soa(soa) => Box::new(std::iter::once(soa)),
            Self::Increment(delta) => Box::new(delta.into_records().into_iter()),
            Self::Whole { soa, walk } => {
                Box::new(std::iter::once(soa.clone()).chain(walk).chain(std::iter::once(soa)))
            }
        }
    }
}
