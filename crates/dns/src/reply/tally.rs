//! Counts a responder's answers without a counter look-up for each message.
//!
//! A few cells count the answers from the compiled table. Their counts are added to the counters of
//! the zones when the view is released. So threads do not contend for a counter with each answer.
//!
//! Invariant: a cell holds answers of one view, zone, code, class and transport. Another answer
//! that needs the cell adds up its count first.

use std::sync::OnceLock;

use metrics::{Counter, counter};

use crate::base::metric;
use crate::base::peer::Transport;
use crate::reply::fast_path::AnswerLabels;
use crate::reply::handler::Handler;
use crate::reply::precheck::Silence;
use crate::view::publish::Published;

/// Cells of a tally: those of 32 zones never meet.
const CELLS: usize = u128::BITS as usize;

/// The number of answers with the same labels and transport.
#[derive(Debug, Clone, Copy)]
struct Cell {
    labels: AnswerLabels,
    transport: Transport,
    queries: u32,
}

impl Cell {
    fn settle(&self, published: &Published) {
        let counters = published.counters_of(self.labels.zone);
        let AnswerLabels { code, class, .. } = self.labels;
        counters.count((code, class), self.transport, self.queries.into());
    }
}

/// The counts of the answers from one view's table, until that view is released.
#[derive(Debug)]
pub(crate) struct Tally {
    cells: Box<[Option<Cell>; CELLS]>,
    /// A bit for each cell that is not empty.
    used: u128,
}

impl Default for Tally {
    fn default() -> Self {
        Self { cells: Box::new([None; CELLS]), used: 0 }
    }
}

impl Tally {
    pub(crate) fn count(&mut self, labels: AnswerLabels, transport: Transport, handler: &Handler) {
        // The classes of one zone's answers from the table are the first four.
        let zone = labels.zone.map_or(0, |zone| zone + 1);
        let place = (zone * 4 + (labels.class as usize & 3)) % CELLS;
        let cell = &mut self.cells[place];
        if let Some(same) =
            cell.as_mut().filter(|one| (one.labels, one.transport) == (labels, transport))
        {
            same.queries += 1;
            return;
        }
        let other = cell.replace(Cell { labels, transport, queries: 1 });
        self.used |= 1 << place;
        if let (Some(other), Some(published)) = (other, handler.published()) {
            other.settle(published);
        }
    }

    pub(crate) fn settle(&mut self, handler: &Handler) {
        let Some(published) = handler.published() else { return };
        while self.used != 0 {
            let place = self.used.trailing_zeros() as usize;
            self.used &= self.used - 1;
            if let Some(cell) = self.cells[place].take() {
                cell.settle(published);
            }
        }
    }
}

/// The reply to a client that is over its rate limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RateLimitedReply {
    Nothing,
    Truncated,
    BadCookie,
}

impl RateLimitedReply {
    const ALL: [Self; 3] = [Self::Nothing, Self::Truncated, Self::BadCookie];

    fn name(self) -> &'static str {
        match self {
            Self::Nothing => "drop",
            Self::Truncated => "truncate",
            Self::BadCookie => "badcookie",
        }
    }
}

/// The counters of replies that were not sent or were limited.
#[derive(Debug, Default)]
pub(crate) struct Withheld {
    silenced: [[OnceLock<Counter>; Transport::COUNT]; Silence::ALL.len()],
    limited: [OnceLock<Counter>; RateLimitedReply::ALL.len()],
}

impl Withheld {
    pub(crate) fn count_silence(&self, why: Silence, transport: Transport) {
        let make =
            || counter!(metric::DROPPED, "why" => why.name(), "transport" => transport.name());
        self.silenced[why as usize][transport as usize].get_or_init(make).increment(1);
    }

    pub(crate) fn count_limited(&self, instead: RateLimitedReply) {
        let make = || counter!(metric::RATE_LIMITED, "action" => instead.name());
        self.limited[instead as usize].get_or_init(make).increment(1);
    }
}
