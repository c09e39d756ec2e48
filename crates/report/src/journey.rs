//! Joins the trails of a service in the logs of several groups to one history.
//!
//! ```text
//! old log   applied ── verdicts ── released ── frozen, still judged ─┬╌╌╌╌ forgotten
//! new log                                                  acquired ─┴── verdicts ──▶
//! ```
//!
//! A stay is the time from a declaration or an arrival on. At each moment one stay counts: the old
//! one until the new one begins. Zone and owner epoch pair the two, and order them where clocks differ.
//!
//! Without the next stay, the time from the release on is unknown. So is the time after a log's last
//! contact with its quorum. Unknown time is neither up nor down, and the report lists it.

use std::time::Duration;

use holdfast_failover::quorum::Verdict;
use holdfast_state::audit::chain::Content;
use holdfast_state::log::event::Event;
use holdfast_state::regions::registry::{OwnershipNews, OwnershipStep, ServiceStanding};
use holdfast_types::{EndpointName, ServiceId, Timestamp};

use crate::changes::Changes;
use crate::history::{ServiceHistory, Setting};
use crate::request::Periods;
use crate::sheet::{Figure, Layout};
use crate::trail::{TrailStep, handover};

pub(crate) const LAYOUT: Layout = Layout {
    key: "other_groups",
    title: "Time in other groups",
    if_empty: "",
    columns: &[
        ("service", "service"),
        ("group", "group"),
        ("from", "from"),
        ("until", "until"),
        ("state", "state"),
    ],
};

/// An endpoint that fails this soon after an arrival, and was down before it, has not been up between.
const BRIDGED_WITHIN: Duration = Duration::from_secs(60);
const NEVER: Timestamp = Timestamp(u64::MAX);

/// One log's records about a service.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Trail<'a> {
    /// Name of the group; `None` for the one that the report is about.
    pub(crate) group: Option<&'a str>,
    /// Time after which the log tells nothing.
    pub(crate) known_until: Option<Timestamp>,
    pub(crate) steps: &'a [TrailStep],
}

/// The time of a service in one group.
#[derive(Debug)]
struct Stay<'a> {
    trail: Trail<'a>,
    begin: Timestamp,
    arrived: Option<&'a OwnershipNews>,
    released: Option<(Timestamp, &'a OwnershipNews)>,
    forgotten: Option<(Timestamp, &'a OwnershipNews)>,
    deleted: Option<Timestamp>,
    steps: Vec<&'a TrailStep>,
}

/// The whole history of a service, and the rows about its time in other groups.
#[derive(Debug, Default)]
pub(crate) struct Journey {
    pub(crate) history: ServiceHistory,
    pub(crate) rows: Vec<Vec<Figure>>,
    /// `true` if nothing is known of some time in the two periods.
    pub(crate) has_gap: bool,
}

impl Stay<'_> {
    fn own_end(&self) -> Timestamp {
        self.deleted.or(self.forgotten.map(|(at, _)| at)).unwrap_or(NEVER)
    }

    /// Returns the time of the release that `next` has taken up.
    fn released_to(&self, next: &Self) -> Option<Timestamp> {
        let ((at, sent), came) = self.released.zip(next.arrived)?;
        (sent.zone == came.zone && sent.number == came.number).then_some(at)
    }

    /// Returns the time up to which this stay counts.
    fn end(&self, next: Option<&Self>) -> Timestamp {
        let is_taken_up = next.is_some_and(|next| self.released_to(next).is_some());
        let left =
            self.forgotten.filter(|_| !is_taken_up).map(|late| self.released.unwrap_or(late).0);
        let ends = [left, self.deleted, self.trail.known_until, next.map(|next| next.begin)];
        ends.into_iter().flatten().min().unwrap_or(NEVER).max(self.begin)
    }

    /// Tells whether the first verdict on an endpoint says that it was down from the begin.
    fn confirms_down(&self, name: &EndpointName) -> bool {
        let first = self.steps.iter().find_map(|step| match &step.content.event {
            Event::VerdictChanged { endpoint, to, .. } if endpoint == name => {
                Some((*to, &step.content))
            }
            _ => None,
        });
        first.is_some_and(|(to, content)| {
            let failed_at = content.first_probe(Timestamp(0)).unwrap_or(content.at);
            to == Verdict::Down && failed_at.since(self.begin) < BRIDGED_WITHIN
        })
    }

    /// Tells whether this is another group's own service, which only has the same id as `other`.
    fn is_namesake_of(&self, other: &Self) -> bool {
        let is_foreign = |stay: &Self| {
            stay.trail.group.is_some() && stay.arrived.is_none() && stay.released.is_none()
        };
        let overlaps = self.begin < other.own_end() && other.begin < self.own_end();
        is_foreign(self) && !is_foreign(other) && overlaps
    }
}

/// Returns the stays of one log, in its order.
fn stays_of(trail: Trail<'_>) -> Vec<Stay<'_>> {
    let mut stays: Vec<Stay<'_>> = Vec::new();
    for step in trail.steps {
        let Content { at, event, .. } = &step.content;
        let news = handover(event);
        let arrived = news.filter(|news| news.step == OwnershipStep::ServiceAcquired);
        let is_open = stays.last().is_some_and(|last| last.own_end() == NEVER);
        if arrived.is_some() || !is_open && matches!(event, Event::ServiceApplied { .. }) {
            let (released, forgotten, deleted, steps) = (None, None, None, Vec::new());
            stays.push(Stay { trail, begin: *at, arrived, released, forgotten, deleted, steps });
        }
        let Some(open) = stays.last_mut().filter(|last| last.own_end() == NEVER) else { continue };
        match news.map(|news| (news.step, news)) {
            Some((OwnershipStep::ServiceReleased, news)) => open.released = Some((*at, news)),
            Some((OwnershipStep::ServiceForgotten, news)) => open.forgotten = Some((*at, news)),
            Some(_) => {}
            None if matches!(event, Event::ServiceDeleted) => open.deleted = Some(*at),
            None => open.steps.push(step),
        }
    }
    stays
}

/// Returns the stays of all logs by their begin. None begins before one that it follows from.
fn ordered<'a>(trails: &[Trail<'a>]) -> Vec<Stay<'a>> {
    let mut stays: Vec<Stay<'a>> = trails.iter().copied().flat_map(stays_of).collect();
    for _ in 0..stays.len() {
        let earliest = |(place, stay): (usize, &Stay<'a>)| {
            let after = |other: &Stay<'a>| Timestamp(other.begin.0.saturating_add(1));
            let before = stays[..place].last().filter(|one| one.trail.group == stay.trail.group);
            let sent = stays.iter().filter_map(|one| Some(one.released_to(stay)?.max(after(one))));
            sent.chain(before.map(after)).fold(stay.begin, Timestamp::max)
        };
        let begins: Vec<Timestamp> = stays.iter().enumerate().map(earliest).collect();
        if stays.iter().map(|stay| &stay.begin).eq(&begins) {
            break;
        }
        stays.iter_mut().zip(begins).for_each(|(stay, begin)| stay.begin = begin);
    }
    let is_ours = |stay: &Stay<'a>| !stays.iter().any(|other| stay.is_namesake_of(other));
    let mut kept = stays.iter().map(is_ours).collect::<Vec<_>>().into_iter();
    stays.retain(|_| kept.next().unwrap_or(true));
    stays.sort_by_key(|stay| stay.begin);
    stays
}

impl Journey {
    /// Joins the trails of a service in a cluster that is not older than `founded`.
    pub(crate) fn of(
        service: &ServiceId,
        trails: &[Trail<'_>],
        founded: Timestamp,
        periods: &Periods,
    ) -> Self {
        let (stays, changes) = (ordered(trails), Changes::default());
        let setting = Setting { service, periods, changes: &changes };
        let mut journey = Self::default();
        // End of the last stay, if the service did not go on from it.
        let mut absent_since = Some(founded);
        for (place, stay) in stays.iter().enumerate() {
            let next = stays.get(place + 1);
            let (end, next_begin) = (stay.end(next), next.map_or(NEVER, |next| next.begin));
            if let Some((since, came)) = absent_since.take().zip(stay.arrived) {
                journey.list(setting, came.group.as_str(), false, (since, stay.begin));
            }
            journey.replay(stay, end, setting);
            if let Some(group) = stay.trail.group {
                journey.list(setting, group, true, (stay.begin, end));
            }
            if stay.deleted.is_some_and(|at| at <= end) {
                journey.history.delete(end, periods);
                absent_since = Some(end);
            } else if end < next_begin || next.is_some_and(|next| next.arrived.is_none()) {
                journey.history.leave(end, periods);
                let there = stay.forgotten.map(|(_, news)| news.group.as_str());
                let group = there.or(stay.trail.group).unwrap_or_default();
                journey.list(setting, group, false, (end, next_begin));
            }
        }
        journey
    }

    fn replay(&mut self, stay: &Stay<'_>, end: Timestamp, setting: Setting<'_>) {
        let history = &mut self.history;
        if let Some(came) = stay.arrived {
            let mut standing = ServiceStanding::read(&came.note).unwrap_or_default();
            // The parcel lacks what the old group saw while the zone was frozen.
            standing.down.extend(history.down().filter(|name| stay.confirms_down(name)).cloned());
            history.arrive(standing, stay.begin, setting);
        }
        for step in stay.steps.iter().filter(|step| step.content.at < end) {
            let before = history.failures.last().map(|failure| failure.judged);
            let content = Content { at: step.content.at.max(stay.begin), ..step.content.clone() };
            history.record(&content, setting);
            if let Some(new) =
                history.failures.last_mut().filter(|last| Some(last.judged) != before)
            {
                new.likely_change.clone_from(&step.likely_change);
            }
        }
    }

    /// Lists the part of a time in another group that lies in the two periods.
    fn list(
        &mut self,
        Setting { service, periods, .. }: Setting<'_>,
        group: &str,
        is_known: bool,
        (from, until): (Timestamp, Timestamp),
    ) {
        let (from, until) = (from.max(periods.previous.from), until.min(periods.present.until));
        if from < until {
            self.has_gap |= !is_known;
            let state = Figure::text(if is_known { "counted" } else { "unknown" });
            let (service, group) = (Figure::text(service), Figure::text(group));
            self.rows.push(vec![service, group, Figure::At(from), Figure::At(until), state]);
        }
    }
}
