//! Replays the entries of an objective from the audit log, under its own terms or under others.
//!
//! The rules are judged when the state judges them: after each entry, and at each deadline. Nothing
//! is folded, so all figures are exact.

use alloc::vec::Vec;

use holdfast_types::time::Timestamp;

use super::{LedgerEntry, Objective, SloTerms};

/// A time in which a budget had an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BurnEpisode {
    /// `true` for a page, `false` for a ticket.
    pub pages: bool,
    /// Begin of the alert.
    pub from: Timestamp,
    /// End of the alert; `None` if it still fires.
    pub until: Option<Timestamp>,
}

/// Result of a replay.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replayed {
    /// The objective since its measurement last began.
    pub objective: Objective,
    /// Its alerts, by their begin.
    pub alerts: Vec<BurnEpisode>,
}

/// Replays entries up to a time; `None` if the measurement began in none of them.
///
/// `change` gets all recorded terms, and can replace their target or period.
pub fn replay<'a>(
    entries: impl IntoIterator<Item = (Timestamp, &'a LedgerEntry)>,
    change: impl Fn(&mut SloTerms),
    until: Timestamp,
) -> Option<Replayed> {
    let mut replayed: Option<Replayed> = None;
    let mut entries = entries.into_iter().take_while(|(at, _)| *at <= until).peekable();
    while let Some((at, entry)) = entries.next() {
        if let (None, LedgerEntry::Began(terms)) = (&replayed, entry) {
            let objective = Objective::new(terms.clone(), at);
            replayed = Some(Replayed { objective, alerts: Vec::new() });
        }
        let Some(replayed) = &mut replayed else { continue };
        replayed.wait(|due| due < at);
        let mut entry = entry.clone();
        if let LedgerEntry::Began(terms) | LedgerEntry::Changed(terms) = &mut entry {
            change(terms);
        }
        replayed.objective.record(at, &entry);
        if entries.peek().is_none_or(|(next, _)| *next > at) {
            replayed.judge(at);
        }
    }
    replayed.as_mut()?.wait(|due| due <= until);
    replayed
}

impl Replayed {
    /// Judges the rules at each deadline that has passed.
    fn wait(&mut self, has_passed: impl Fn(Timestamp) -> bool) {
        while let Some(due) = self.objective.burning.due.filter(|due| has_passed(*due)) {
            self.judge(due);
        }
    }

    fn judge(&mut self, at: Timestamp) {
        let burning = self.objective.judged(at);
        self.objective.burning = burning;
        for (pages, fires) in [(true, burning.pages()), (false, burning.tickets())] {
            let last = self.alerts.iter_mut().rfind(|alert| alert.pages == pages);
            match (last.filter(|alert| alert.until.is_none()), fires) {
                (None, true) => self.alerts.push(BurnEpisode { pages, from: at, until: None }),
                (Some(open), false) => open.until = Some(at),
                _ => {}
            }
        }
    }
}
