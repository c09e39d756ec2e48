//! `RecordEvents`: records the good and bad events of an objective, slice by slice.
//!
//! What programs report adds up. Of Prometheus's answers for a slice, the first one counts.

use alloc::format;
use alloc::vec::Vec;

use holdfast_ops::resource::Indicator;
use holdfast_ops::slo::{EventCount, LedgerEntry, Objective, SliceCount};
use holdfast_types::id::ResourceName;
use holdfast_types::spec::{SpecError, spec_error};
use holdfast_types::time::Timestamp;

use crate::log::command::{Rejection, Reply};
use crate::monitoring::monitor::Monitor;
use crate::pipeline::ApplyContext;
use crate::validate::not_found;

impl Monitor<'_> {
    pub(crate) fn record_events(
        &mut self,
        work: &mut ApplyContext<'_>,
        name: &ResourceName,
        term: Option<u64>,
        slices: &[SliceCount],
    ) -> Result<Reply, Rejection> {
        term.map_or(Ok(()), |term| self.check_term(term))?;
        let objective = self.data.objectives.get(name).ok_or_else(|| not_found("slo", name))?;
        let (indicator, now) = (objective.terms.indicator, self.data.at);
        if slices.is_empty() || slices.len() > SliceCount::MOST {
            let problem = format!("send 1 to {} at once", SliceCount::MOST);
            return Err(Rejection::InvalidSpec(spec_error("slices", problem)));
        }
        let slices = match (term, indicator) {
            (None, Indicator::Events) => {
                let checked = slices.iter().map(|slice| pushed(objective, *slice, now));
                checked.collect::<Result<_, _>>().map_err(Rejection::InvalidSpec)?
            }
            (Some(_), Indicator::Prometheus) => asked(objective, slices, now),
            (None, _) => {
                let problem = format!(
                    "{name} is measured by {indicator}; only `indicator: events` takes reports"
                );
                return Err(Rejection::InvalidSpec(spec_error("slo", problem)));
            }
            (Some(_), _) => {
                return Err(Rejection::Superseded(format!("slo {name} asks no Prometheus")));
            }
        };
        if !slices.is_empty()
            && let Some((service, event)) = self.record_entry(name, LedgerEntry::Events(slices))
        {
            work.emit(Some(&service), event);
            self.judge_burn(name);
        }
        Ok(Reply::Done)
    }
}

/// Checks what a program reports. Errors: the numbers are impossible, or the slice is not open.
fn pushed(
    objective: &Objective,
    slice: SliceCount,
    now: Timestamp,
) -> Result<SliceCount, SpecError> {
    let Some(EventCount { bad, total }) = slice.count else {
        return Err(spec_error("total", "say how many events there were; 0 if there were none"));
    };
    if bad > total {
        return Err(spec_error("bad", "bad events are a part of all; total must be as large"));
    }
    if total > EventCount::most_in(objective.terms.slice) {
        let most = EventCount::MOST_A_SECOND;
        return Err(spec_error("total", format!("a slice holds at most {most} events a second")));
    }
    // The clock of the program may be a little ahead.
    if slice.at > now + objective.terms.slice.0 {
        let problem = format!("{} is in the future, it is {now}; check your clock", slice.at);
        return Err(spec_error("at", problem));
    }
    let at = if slice.at == Timestamp(0) { now } else { slice.at.min(now) };
    let open = objective.open_from(now);
    if at < open {
        let problem = format!("the slice of {at} is closed; events from {open} on are taken");
        return Err(spec_error("at", problem));
    }
    Ok(SliceCount { at: objective.slice_at(at).from, ..slice })
}

/// Returns those answers of Prometheus that are about new slices which have begun.
fn asked(objective: &Objective, slices: &[SliceCount], now: Timestamp) -> Vec<SliceCount> {
    let mut unasked = objective.unasked();
    let new = slices.iter().filter_map(|slice| {
        let span = objective.slice_at(slice.at);
        (unasked..=now).contains(&span.from).then(|| {
            unasked = span.until;
            SliceCount { at: span.from, ..*slice }
        })
    });
    new.collect()
}
