//! `holdfast incident handoff`: what the next shift has to know, in one page.

mod ending;

use holdfast_ops::resource::{Resource, ResourceKind};
use holdfast_types::Timestamp;
use holdfast_wire::pb::v1 as pb;
use pb::event::Event;
use serde_json::{Value, json};

use self::ending::{Ending, endings};
use super::placeholders::cause;
use super::{commander, followup};
use crate::client::{Client, rpc};
use crate::command::audit;
use crate::command::audit::events::moment;
use crate::command::resources::time_windows;
use crate::failure::Failure;
use crate::output::{Page, json as data, shown};
use crate::session::{Outcome, Session};
use crate::{clock, events, humanize};

/// Most lines of a section for people; programs get all.
const MOST_LINES: usize = 20;
/// Most changes of answers that are read.
const MOST_MOVES: u32 = 1000;
/// Command that shows all changes of answers.
const MOVES: &str = "holdfast audit search --kind selection.changed --newest-first";
/// Declarations that end by themselves.
const PLANNED: [ResourceKind; 3] =
    [ResourceKind::Silence, ResourceKind::Maintenance, ResourceKind::Freeze];

/// Arguments of `incident handoff`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Start of the shift, such as 8h for eight hours ago; the next shift is assumed to be equally long.
    #[arg(long, value_parser = moment, default_value = "8h", value_name = "MOMENT")]
    since: Timestamp,
    /// Show the contacted agent's local state, which may be stale. Works without a quorum.
    #[arg(long)]
    stale: bool,
}

/// Everything that the summary is made of.
#[derive(Debug, Default)]
struct Facts {
    /// Begin and end of the shift.
    shift: (Timestamp, Timestamp),
    alerts: Vec<pb::Alert>,
    /// Open and closed incidents, the latest first.
    incidents: Vec<pb::Incident>,
    orders: pb::ListOverridesResponse,
    planned: Vec<Resource>,
    /// Changes of answers in the shift, the oldest first.
    moves: Vec<pb::AuditRecord>,
}

/// A part of the summary.
#[derive(Debug)]
struct Section {
    title: String,
    /// Command that shows the rest.
    more: &'static str,
    lines: Vec<String>,
}

/// Sums up for the next shift.
pub(super) async fn run(args: &Args, session: &Session) -> Outcome {
    let facts = gather(&mut session.client()?, args).await?;
    let lines = sections(&facts).iter().flat_map(Section::text).collect::<Vec<_>>();
    let (from, until) = facts.shift;
    let text = format!("shift from {from} to {until}\n{}", lines.join("\n"));
    session.finish(&Page::line(told(&facts), text))
}

async fn gather(client: &mut Client, args: &Args) -> Result<Facts, Failure> {
    let (stale, now) = (args.stale, clock::now());
    let incidents = super::all(client, true, stale).await?.incidents;
    client.renew();
    let asking = &*client;
    let message = pb::ListAlertsRequest::default();
    let firing = rpc!(read(asking, "list alerts", stale), alerts.list_alerts(message));
    let alerts = firing.await?.alerts;
    client.renew();
    let asking = &*client;
    let message = pb::ListOverridesRequest::default();
    let orders =
        rpc!(read(asking, "list overrides", stale), overrides.list_overrides(message)).await?;
    let mut planned = Vec::new();
    for kind in PLANNED {
        let all = time_windows::all(client, kind, stale).await?;
        planned.extend(all.into_iter().map(|(resource, _)| resource));
    }
    let filter = pb::AuditFilter {
        kind: "selection.changed".to_owned(),
        from_ms: Some(args.since.0),
        ..Default::default()
    };
    let mut moves = audit::list(client, filter, true, MOST_MOVES).await?.records;
    moves.retain(|record| !is_declared(record));
    moves.reverse();
    let shift = (args.since.min(now), now);
    Ok(Facts { shift, alerts, incidents, orders, planned, moves })
}

/// Whether an answer changed because somebody declared the service anew.
fn is_declared(record: &pb::AuditRecord) -> bool {
    let event = record.event.as_ref().and_then(|event| event.event.as_ref());
    matches!(event, Some(Event::SelectionChanged(e)) if e.cause() == pb::Cause::Declared)
}

impl Facts {
    /// Alerts that people are told of, either acknowledged or not.
    fn firing(&self, acknowledged: bool) -> impl Iterator<Item = &pb::Alert> {
        let is_told = |alert: &&pb::Alert| alert.told_instead.is_empty();
        let is_wanted = move |alert: &&pb::Alert| alert.acknowledged.is_some() == acknowledged;
        self.alerts.iter().filter(is_told).filter(is_wanted)
    }

    fn open_incidents(&self) -> impl Iterator<Item = &pb::Incident> {
        self.incidents.iter().filter(|incident| incident.closed_at_ms.is_none())
    }

    /// Incidents that were closed in the shift.
    fn closed_incidents(&self) -> impl Iterator<Item = &pb::Incident> {
        let (from, _) = self.shift;
        self.incidents.iter().filter(move |one| one.closed_at_ms.is_some_and(|at| at >= from.0))
    }

    fn overdue_tasks(&self) -> Vec<followup::OpenTask<'_>> {
        let mut open = followup::open_tasks(&self.incidents, self.shift.1.0);
        open.retain(|one| one.overdue_ms.is_some());
        open
    }

    /// What begins or ends in the next shift, which lasts as long as this one.
    fn endings(&self) -> Vec<Ending> {
        let (from, now) = self.shift;
        endings(&self.orders, &self.planned, now, now + now.since(from))
    }
}

fn sections(facts: &Facts) -> Vec<Section> {
    let (from, now) = facts.shift;
    let ago = |at: u64| humanize::duration(now.0.saturating_sub(at));
    let open = facts.open_incidents().map(|one| open_incident(one, now));
    let firing = facts.firing(false).map(|one| {
        format!("{} {} for {}: {}", one.severity, one.key, ago(one.since_ms), one.summary)
    });
    let taken = facts.firing(true).map(|one| {
        let ack = one.acknowledged.clone().unwrap_or_default();
        let comment = if ack.comment.is_empty() { "" } else { ": " };
        let (by, at) = (&ack.by, ago(ack.at_ms));
        format!("{} {} by {by} {at} ago{comment}{}", one.severity, one.key, ack.comment)
    });
    let endings = facts.endings();
    let ending =
        endings.iter().map(|one| format!("{} {}", humanize::near(one.at.0, now), one.text));
    let moves = facts.moves.iter().map(|record| events::sentence(record, now));
    let closed = facts.closed_incidents();
    let closed = closed.map(|one| format!("{}: {}, cause {}", one.id, one.title, cause(one)));
    let overdue = facts.overdue_tasks();
    let section = |title: &str, more, lines| Section { title: title.to_owned(), more, lines };
    let next = format!("scheduled to begin or end within {}", humanize::duration(now.0 - from.0));
    vec![
        section("open incidents", "holdfast incident list", open.collect()),
        section("unacknowledged alerts", "holdfast alert list", firing.collect()),
        section("acknowledged alerts", "holdfast alert list", taken.collect()),
        section(&next, "holdfast maintenance list", ending.collect()),
        section("DNS answers that changed", MOVES, moves.collect()),
        section("closed incidents", "holdfast incident list --all", closed.collect()),
        section(
            "overdue follow-ups",
            "holdfast incident followup list --overdue",
            overdue.iter().map(followup::OpenTask::line).collect(),
        ),
    ]
}

fn open_incident(one: &pb::Incident, now: Timestamp) -> String {
    let (status, leads) = (humanize::incident_status(one.status), commander(one));
    let lasts = humanize::since(now.0, one.began_at_ms);
    format!("{} {} {status} for {lasts}, led by {leads}: {}", one.id, one.severity, one.title)
}

impl Section {
    /// The lines of the section: its title with their number, and the first of them.
    fn text(&self) -> Vec<String> {
        let Self { title, more, lines } = self;
        if lines.is_empty() {
            return vec![format!("{title}: none")];
        }
        let mut text = vec![format!("{title}: {}", lines.len())];
        text.extend(lines.iter().take(MOST_LINES).map(|line| format!("  {}", shown(line))));
        if lines.len() > MOST_LINES {
            text.push(format!("  and {} more: {more}", lines.len() - MOST_LINES));
        }
        text
    }
}

/// The summary for programs, with the messages of the API.
fn told(facts: &Facts) -> Value {
    let incidents = |all: Vec<&pb::Incident>| {
        let incidents = all.into_iter().cloned().collect();
        let answer = pb::ListIncidentsResponse { incidents, ..Default::default() };
        data::of(&answer)["incidents"].take()
    };
    let alerts = |acknowledged| {
        let alerts = facts.firing(acknowledged).cloned().collect();
        data::of(&pb::ListAlertsResponse { alerts, ..Default::default() })["alerts"].take()
    };
    let ending = |one: &Ending| json!({ "at_ms": one.at.0, "text": one.text });
    json!({
        "from_ms": facts.shift.0.0,
        "until_ms": facts.shift.1.0,
        "open_incidents": incidents(facts.open_incidents().collect()),
        "firing_alerts": alerts(false),
        "acknowledged_alerts": alerts(true),
        "next": facts.endings().iter().map(ending).collect::<Vec<_>>(),
        "moves": facts.moves.iter().map(data::of).collect::<Vec<_>>(),
        "closed_incidents": incidents(facts.closed_incidents().collect()),
        "overdue": facts.overdue_tasks().iter().map(followup::to_json).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests;
