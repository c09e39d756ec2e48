//! `ChangeRetention` and `ReportRetention`: rules, legal holds, prunings and cursors of streams.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;

use holdfast_failover::overrides::LONGEST_REASON;
use holdfast_ops::resource::Period;

use crate::State;
use crate::audit::retention::{
    HoldScope, KeepRule, LegalHold, PrunedClass, Pruning, Retention, RetentionChange,
    RetentionNews, RetentionReport, StreamCursor,
};
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::validate::not_found;

fn invalid<T>(text: impl Into<String>) -> Result<T, Rejection> {
    Err(Rejection::InvalidOrder(text.into()))
}

fn check_rules(rules: &[KeepRule], below_floor: bool) -> Result<(), Rejection> {
    for (class, keep) in rules.iter().filter_map(|rule| Some((rule.class, rule.keep?))) {
        if keep < Retention::SHORTEST {
            return invalid(format!("records of the class {class} must be kept for 1s at least"));
        }
        if keep < Retention::FLOOR && !below_floor {
            return invalid(format!(
                "{} for the class {class} is less than {}, and pruned records never come back; \
                 if that is meant, add --below-floor",
                Period(keep),
                Period(Retention::FLOOR)
            ));
        }
    }
    Ok(())
}

fn rewind(cursor: &mut StreamCursor, from: u64) -> Result<(), Rejection> {
    let next = cursor.sent.saturating_add(1);
    if !(1..=next).contains(&from) {
        return invalid(format!(
            "stream {} continues at record {next}, and never skips one; name a record from 1 to {next}",
            cursor.name
        ));
    }
    (cursor.sent, cursor.rewinds) = (from - 1, cursor.rewinds.saturating_add(1));
    Ok(())
}

impl State {
    /// Carries out `ChangeRetention`.
    pub(crate) fn change_retention(
        &mut self,
        work: &mut ApplyContext<'_>,
        change: &RetentionChange,
        reason: &str,
    ) -> Result<Reply, Rejection> {
        if reason.trim().is_empty() || reason.len() > LONGEST_REASON {
            return invalid("a change of retention needs a reason of at most 500 bytes");
        }
        let mut next = Retention::clone(&self.data.retention);
        let news = match change {
            RetentionChange::Keep { rules, needs_archive, below_floor } => {
                check_rules(rules, *below_floor)?;
                next.adopt(rules);
                next.needs_archive = needs_archive.unwrap_or(next.needs_archive);
                if next == *self.data.retention {
                    return Ok(Reply::Stored { revision: work.index, changed: false });
                }
                RetentionNews::Kept { rules: next.rules.clone(), needs_archive: next.needs_archive }
            }
            RetentionChange::PlaceHold(scope) => {
                let hold = self.new_hold(work, scope, reason)?;
                next.holds.push(hold.clone());
                RetentionNews::HoldPlaced(hold)
            }
            RetentionChange::ReleaseHold(id) => {
                let place = next.holds.iter().position(|hold| hold.id == *id);
                let place = place.ok_or_else(|| not_found("legal hold", id))?;
                RetentionNews::HoldReleased(next.holds.remove(place))
            }
            RetentionChange::ForgetStream(name) => {
                let place = next.streams.iter().position(|cursor| cursor.name == *name);
                let place = place.ok_or_else(|| not_found("audit stream", name))?;
                RetentionNews::StreamForgotten(next.streams.remove(place))
            }
            RetentionChange::RewindStream { name, from } => {
                let cursor = next.streams.iter_mut().find(|cursor| cursor.name == *name);
                let cursor = cursor.ok_or_else(|| not_found("audit stream", name))?;
                rewind(cursor, *from)?;
                RetentionNews::StreamRewound(cursor.clone())
            }
        };
        next.revision = next.revision.saturating_add(1);
        *self.data.unindexed().retention = Arc::new(next);
        work.emit(None, Event::RetentionChanged { news, reason: reason.into() });
        Ok(Reply::Stored { revision: work.index, changed: true })
    }

    fn new_hold(
        &self,
        work: &ApplyContext<'_>,
        scope: &HoldScope,
        reason: &str,
    ) -> Result<LegalHold, Rejection> {
        if scope.from.zip(scope.until).is_some_and(|(from, until)| from >= until) {
            return invalid("the hold ends before it begins, so it would keep nothing");
        }
        if self.data.retention.holds.len() >= Retention::MOST_HOLDS {
            let limit = Retention::MOST_HOLDS as u64;
            return Err(Rejection::LimitReached { what: "legal holds".into(), limit });
        }
        let (by, at) = (work.entry.actor.name.clone(), self.data.at);
        Ok(LegalHold { id: work.index, scope: scope.clone(), reason: reason.into(), by, at })
    }

    /// Carries out `ReportRetention`.
    pub(crate) fn report_retention(
        &mut self,
        work: &mut ApplyContext<'_>,
        report: &RetentionReport,
    ) -> Result<Reply, Rejection> {
        match report {
            RetentionReport::Prune(pruning) => self.prune(work, pruning)?,
            RetentionReport::Stream(cursor) => self.move_cursor(cursor)?,
            RetentionReport::Problem(problem) => {
                self.retention_mut().problem = Retention::problem_of(problem);
            }
        }
        Ok(Reply::Done)
    }

    fn retention_mut(&mut self) -> &mut Retention {
        Arc::make_mut(self.data.unindexed().retention)
    }

    fn prune(&mut self, work: &mut ApplyContext<'_>, pruning: &Pruning) -> Result<(), Rejection> {
        let (kept, (_, last)) = (&self.data.retention, pruning.span());
        if pruning.number != kept.revision {
            let text = "rules or holds changed since the records were chosen";
            return Err(Rejection::Superseded(text.into()));
        }
        if !pruning.is_well_formed() || last > self.data.audit.length {
            return invalid("the pruning does not list records of the chain");
        }
        if kept.keep_of(pruning.class).is_none_or(|keep| self.data.at.since(pruning.through) < keep)
        {
            return invalid("the pruning has records that are still kept");
        }
        if last > kept.sent_by_all() {
            return Err(Rejection::Superseded("a stream has not sent the records yet".into()));
        }
        if kept.needs_archive && pruning.archive.is_empty() {
            return invalid("the records must be archived before they are pruned");
        }
        let kept = self.retention_mut();
        let (class, through) = (pruning.class, pruning.through);
        PrunedClass { class, records: pruning.records(), through }.add_to(&mut kept.pruned);
        kept.revision = kept.revision.saturating_add(1);
        work.emit_as_group(None, Event::AuditPruned(pruning.clone()));
        Ok(())
    }

    /// Moves a cursor, never back and never beyond the chain.
    fn move_cursor(&mut self, cursor: &StreamCursor) -> Result<(), Rejection> {
        let kept = &self.data.retention;
        let before = kept.stream(&cursor.name).map(|before| before.sent);
        if before.is_none() && kept.streams.len() >= Retention::MOST_STREAMS {
            let limit = Retention::MOST_STREAMS as u64;
            return Err(Rejection::LimitReached { what: "audit streams".into(), limit });
        }
        let rewinds = kept.stream(&cursor.name).map_or(0, |before| before.rewinds);
        if cursor.rewinds != rewinds {
            return Err(Rejection::Superseded("the stream was rewound meanwhile".into()));
        }
        // A stream that is new, or was forgotten meanwhile, begins with the first record.
        let sent = before.map_or(0, |before| cursor.sent.min(self.data.audit.length).max(before));
        let (name, problem) = (cursor.name.clone(), Retention::problem_of(&cursor.problem));
        let streams = &mut self.retention_mut().streams;
        streams.retain(|before| before.name != name);
        streams.push(StreamCursor { name, sent, problem, rewinds });
        streams.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(())
    }
}

#[cfg(test)]
mod tests;
