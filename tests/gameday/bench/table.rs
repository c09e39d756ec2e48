//! The results of the benchmark, as a Markdown table with the goals.

use std::time::Duration;

pub(super) const HEADER: &str = "| benchmark | moved | median | last | predicted | drill | gdnsd, last | goals |\n\
                                 |---|---|---|---|---|---|---|---|";

/// The failover times of some services.
#[derive(Debug, Default)]
pub(super) struct Times {
    /// Of the services that moved, in ascending order.
    moved: Vec<Duration>,
    services: usize,
}

impl Times {
    pub(super) fn new(mut moved: Vec<Duration>, services: usize) -> Self {
        moved.sort_unstable();
        Self { moved, services }
    }

    /// `None` unless most services moved.
    pub(super) fn median(&self) -> Option<Duration> {
        let upper = self.moved.get(self.services / 2)?;
        Some((self.moved[(self.services - 1) / 2] + *upper) / 2)
    }

    /// `None` unless all services moved.
    pub(super) fn last(&self) -> Option<Duration> {
        self.moved.last().copied().filter(|_| self.moved.len() == self.services)
    }
}

#[derive(Debug, Default)]
pub(super) struct Row {
    pub title: String,
    pub times: Times,
    pub predicted: Option<Duration>,
    pub drill: Option<Duration>,
    pub gdnsd: Option<Duration>,
    pub goals: Vec<String>,
}

impl Row {
    pub(super) fn goal(&mut self, goal: &str, met: bool) {
        self.goals.push(format!("{goal}: {}", if met { "met" } else { "MISSED" }));
    }

    /// Adds the goal that the last service moves within a multiple of another time, if that is known.
    pub(super) fn compare(&mut self, name: &str, reference: Option<Duration>, at_most: f64) {
        let Some(reference) = reference else { return };
        let Some(last) = self.times.last() else {
            return self.goal(&format!("at most {at_most} × {name}"), false);
        };
        let ratio = last.div_duration_f64(reference);
        self.goal(&format!("{ratio:.2} × {name}, at most {at_most}"), ratio <= at_most);
    }

    pub(super) fn markdown(&self) -> String {
        let Self { title, times, predicted, drill, gdnsd, goals } = self;
        let cells = [times.median(), times.last(), *predicted, *drill, *gdnsd];
        let cells = cells.map(|time| time.map_or("-".to_owned(), seconds)).join(" | ");
        let moved = times.moved.len();
        format!("| {title} | {moved} of {} | {cells} | {} |", times.services, goals.join("; "))
    }
}

fn seconds(time: Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}
