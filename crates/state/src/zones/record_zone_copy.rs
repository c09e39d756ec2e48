//! `RecordZoneCopy` and `RecordZoneSource`: store zones that the leader copies from primaries, and
//! failures to copy.
//!
//! A copy replaces the one before as a whole or not at all. Names of services stay theirs: copied
//! records at them are kept, but not served. So a mistake at the primary neither moves a service
//! nor blocks the zone. A copy with a delegation or DNAME that hides a service is refused.

use alloc::string::ToString;
use alloc::sync::Arc;

use holdfast_types::logic_version::PARTIAL_ZONE_COPIES;
use holdfast_types::name::DnsName;
use holdfast_types::spec::SpecError;
use holdfast_types::stored;
use holdfast_types::zone::copied::{Copied, Fetched, LONGEST_PROBLEM, Problem, is_newer, merged};

use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::validate::not_found;
use crate::{State, ZoneState};

impl State {
    pub(crate) fn record_zone_copy(
        &mut self,
        work: &mut ApplyContext<'_>,
        term: u64,
        apex: &DnsName,
        declared: u64,
        fetched: &Fetched,
    ) -> Result<Reply, Rejection> {
        self.check_term(term)?;
        let state = self.secondary(apex)?;
        check_declaration(state, declared)?;
        check_difference(state.copied.as_deref(), fetched)?;
        let zone = merged(apex, state.copied.as_deref(), fetched).map_err(|error| {
            let field = alloc::format!("copy of {apex}: {}", error.field);
            Rejection::InvalidSpec(SpecError { field, ..error })
        })?;
        self.check_zone_cuts(&zone)?;
        let before = state.copied.clone();
        if let Some(before) = before.filter(|b| *b.zone == zone && b.mname == fetched.mname) {
            self.keep_copy(apex, &before, fetched);
            self.end_failure(work, apex);
            return Ok(Reply::Stored { revision: before.index, changed: false });
        }
        let copied = Copied {
            index: work.index,
            at: self.data.at,
            serial: Some(fetched.serial),
            from: Some(fetched.from),
            mname: fetched.mname.clone(),
            zone: Arc::new(zone),
        };
        self.store_copy(apex, copied);
        let count = |records: &[_]| u32::try_from(records.len()).unwrap_or(u32::MAX);
        work.emit(
            None,
            Event::ZoneCopied {
                zone: apex.clone(),
                from: fetched.from.to_string(),
                serial: fetched.serial,
                added: count(&fetched.added),
                removed: count(&fetched.removed),
                digest: stored::hash(fetched, self.data.logic_version).to_string(),
            },
        );
        self.end_failure(work, apex);
        Ok(Reply::Stored { revision: work.index, changed: true })
    }

    pub(crate) fn record_zone_source(
        &mut self,
        work: &mut ApplyContext<'_>,
        term: u64,
        apex: &DnsName,
        declared: u64,
        problem: Option<&str>,
    ) -> Result<Reply, Rejection> {
        self.check_term(term)?;
        check_declaration(self.secondary(apex)?, declared)?;
        if problem.is_some_and(|problem| problem.len() > LONGEST_PROBLEM) {
            return Err(Rejection::Superseded("the problem is longer than 500 bytes".into()));
        }
        self.note_source(work, apex, problem);
        Ok(Reply::Done)
    }

    /// Returns a zone that has primaries. Errors: there is no such zone.
    fn secondary(&self, apex: &DnsName) -> Result<&ZoneState, Rejection> {
        let state = self.data.zones.get(apex).ok_or_else(|| not_found("zone", apex))?;
        match state.zone.primaries {
            Some(_) => Ok(state),
            None => Err(Rejection::Superseded(alloc::format!("zone {apex} has no primaries"))),
        }
    }

    fn store_copy(&mut self, apex: &DnsName, copied: Copied) {
        let at = self.data.at;
        self.change_zone(apex, |state| {
            state.former_ttls_until = state.kept_until(at);
            state.touched = copied.index;
            state.copied = Some(Arc::new(copied));
        });
        self.published.mark_records(apex);
    }

    /// Takes over only the serial of a copy that has no other changes.
    ///
    /// Our own serial stays, as do those of zones whose ALIASes lead into it. Otherwise two groups
    /// that copy from each other would raise their serials for ever.
    fn keep_copy(&mut self, apex: &DnsName, before: &Copied, fetched: &Fetched) {
        let (serial, from, at) = (Some(fetched.serial), Some(fetched.from), self.data.at);
        let copied = Arc::new(Copied { serial, from, at, ..before.clone() });
        self.change_zone(apex, |state| state.copied = Some(copied));
    }

    /// Records that a primary provides the zone again.
    ///
    /// The report about records that the copy lacks stays.
    fn end_failure(&mut self, work: &mut ApplyContext<'_>, apex: &DnsName) {
        let stale = self.data.zones.get(apex).and_then(|state| state.stale.clone());
        self.note_source(work, apex, self.parts(stale.as_deref()).left_out);
    }

    /// Splits a copy's problem into its parts.
    pub(crate) fn parts<'a>(&self, problem: Option<&'a str>) -> Problem<'a> {
        match self.data.logic_version >= PARTIAL_ZONE_COPIES {
            true => Problem::of(problem),
            false => Problem { failure: problem, left_out: None },
        }
    }

    fn note_source(&mut self, work: &mut ApplyContext<'_>, apex: &DnsName, problem: Option<&str>) {
        let next = problem.map(ToString::to_string);
        let Some(was) = self.change_zone(apex, |state| core::mem::replace(&mut state.stale, next))
        else {
            return;
        };
        self.published.mark_status(apex);
        let [before, now] = [was.as_deref(), problem].map(|problem| self.parts(problem));
        let fails = before.failure.is_none() && now.failure.is_some();
        let lacks = before.left_out != now.left_out && now.left_out.is_some();
        let recovers = before.failure.is_some() && now.failure.is_none();
        match problem {
            Some(problem) if fails || lacks => {
                let (zone, problem) = (apex.clone(), problem.to_string());
                work.emit(None, Event::ZoneStale { zone, problem });
            }
            _ if recovers || was.is_some() && problem.is_none() => {
                work.emit(None, Event::ZoneFresh { zone: apex.clone() });
            }
            _ => {}
        }
    }
}

/// Checks that a zone's declaration is unchanged since its primaries were asked.
///
/// Other primaries may have other serials, and must not get the blame for earlier failures.
fn check_declaration(state: &ZoneState, declared: u64) -> Result<(), Rejection> {
    match state.revision {
        revision if revision == declared => Ok(()),
        revision => Err(Rejection::Superseded(alloc::format!(
            "this was asked for the declaration of revision {declared}, and there is that of revision {revision}"
        ))),
    }
}

/// Checks that a difference fits the present copy, and leads to a newer one.
fn check_difference(present: Option<&Copied>, fetched: &Fetched) -> Result<(), Rejection> {
    let superseded = |why| Err(Rejection::Superseded(why));
    let index = present.map_or(0, |copied| copied.index);
    if fetched.since != 0 && fetched.since != index {
        return superseded(alloc::format!(
            "this is the difference to the copy of index {}, and there is that of index {index}",
            fetched.since
        ));
    }
    match present.and_then(|copied| copied.serial) {
        Some(serial) if !is_newer(fetched.serial, serial) => superseded(alloc::format!(
            "serial {} is not newer than serial {serial}, which is served",
            fetched.serial
        )),
        _ => Ok(()),
    }
}
