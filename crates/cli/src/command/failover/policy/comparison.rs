//! Recorded and replayed moves side by side, for people and programs.

use holdfast_failover::decision::Cause;
use holdfast_present::events::sentence;
use holdfast_state::analysis::policy_replay::{
    AnswerMove, MovePair, RegionLoss, ReplayedPolicy, paired,
};
use holdfast_types::{RegionName, ServiceId};
use holdfast_wire::Convert as _;
use serde_json::{Value, json};

use crate::humanize;
use crate::output::{Cell, Page, Table, Tone};

/// What came of the replay of one service.
#[derive(Debug)]
pub(super) struct Comparison {
    pub id: ServiceId,
    pub found: ReplayedPolicy,
    /// Whether the unchanged service replays as it moved; `None` if it is unknown.
    pub is_exact: Option<bool>,
    pub lost: Option<RegionName>,
    pub doubts: Vec<String>,
}

impl Comparison {
    fn pairs(&self) -> Vec<MovePair<'_>> {
        paired(&self.found.recorded, &self.found.replayed)
    }

    fn differences(&self) -> usize {
        self.pairs().iter().filter(|(was, would)| was.is_none() || would.is_none()).count()
    }

    /// Whether some move is in only one of log and replay.
    pub(super) fn differs(&self) -> bool {
        self.differences() > 0
    }

    fn summary(&self) -> String {
        let (recorded, replayed) = (&self.found.recorded.moves, &self.found.replayed.moves);
        let outcome = match self.differences() {
            0 => "no difference".to_owned(),
            count => humanize::count(count, "difference"),
        };
        let exact = match self.is_exact {
            Some(true) => "; without your change, the replay matches the actual history",
            Some(false) | None => "",
        };
        let (id, happened) = (&self.id, humanize::count(recorded.len(), "failover"));
        format!("{id}: {happened} happened, {} would have: {outcome}{exact}", replayed.len())
    }

    fn data(&self) -> Value {
        let pair = |(was, would): MovePair<'_>| json!({ "recorded": was.map(move_data), "replayed": would.map(move_data) });
        let loss = self.found.loss.as_ref().map(|loss| {
            json!({
                "region": self.lost.as_ref().map(RegionName::as_str),
                "endpoints": loss.endpoints,
                "observers": loss.observers,
                "decidable": loss.decidable,
                "moves": loss.moves.moves.iter().map(move_data).collect::<Vec<Value>>(),
                "still_served": loss.still_served,
            })
        });
        json!({
            "service": self.id.to_string(),
            "verdicts": self.found.verdicts,
            "opinions_from_ms": self.found.recounted_from.map(|at| at.0),
            "differences": self.differences(),
            "unchanged_replays_exactly": self.is_exact,
            "moves": self.pairs().into_iter().map(pair).collect::<Vec<Value>>(),
            "loss": loss,
            "doubts": self.doubts,
        })
    }
}

fn answer(one: &AnswerMove) -> String {
    sentence::answer(Some(&one.to.to_proto()))
}

fn answer_cell(one: Option<&AnswerMove>, tone: Tone) -> Cell {
    let Some(one) = one else { return Cell::toned("-", tone) };
    Cell::toned(answer(one), tone).with_csv_value(&humanize::selection(Some(&one.to.to_proto())))
}

fn cause_cell(cause: Cause) -> Cell {
    let text = match cause {
        Cause::Declared => "configuration",
        Cause::Ordered => "request",
        Cause::Failed => "failure",
        Cause::Recovered => "recovery",
        Cause::Judged => "health check",
        Cause::Load => "load",
    };
    Cell::new(text).with_csv_value(cause.label())
}

fn move_data(one: &AnswerMove) -> Value {
    let endpoints: Vec<&str> = one.to.served.iter().map(|it| it.endpoint.as_str()).collect();
    json!({
        "at_ms": one.at.0,
        "cause": one.cause.label(),
        "pool": one.to.reported_pool(),
        "endpoints": endpoints,
        "refused": one.to.refused,
    })
}

/// What the loss of a region would do.
fn loss_in_words(region: &RegionName, loss: &RegionLoss) -> String {
    let (endpoints, observers) =
        (humanize::count(loss.endpoints, "endpoint"), humanize::count(loss.observers, "observer"));
    let outcome = match (loss.moves.moves.last(), loss.still_served.is_empty()) {
        _ if loss.endpoints + loss.observers == 0 => {
            "the service has no pool in that region".to_owned()
        }
        _ if !loss.decidable => "too few observers are left, so NOTHING FAILS OVER".to_owned(),
        (_, false) => "after an hour, clients are STILL SENT THERE".to_owned(),
        (Some(last), true) => format!("traffic fails over to {}", answer(last)),
        (None, true) => "no client is sent there, and the DNS answer does not change".to_owned(),
    };
    format!("without region {region} ({endpoints}, {observers}): {outcome}")
}

fn row(id: &ServiceId, (was, would): MovePair<'_>) -> Option<[Cell; 5]> {
    let one = was.or(would)?;
    let tone = if was.is_some() && would.is_some() { Tone::Plain } else { Tone::Warn };
    let replayed = match (would, was.and_then(|was| was.brake)) {
        (None, Some(reason)) => Cell::toned(format!("blocked: {}", reason.explanation()), tone)
            .with_csv_value(&format!("- (held by {})", reason.label())),
        _ => answer_cell(would, tone),
    };
    Some([
        Cell::new(id),
        Cell::new(one.at),
        cause_cell(one.cause),
        answer_cell(was, tone),
        replayed,
    ])
}

/// The moves of all services, then what is to be said of each.
pub(super) fn page(all: &[Comparison]) -> Page {
    let mut table = Table::new(["SERVICE", "AT", "CAUSE", "HAPPENED", "WOULD HAPPEN"]);
    for one in all {
        one.pairs().into_iter().filter_map(|pair| row(&one.id, pair)).for_each(|it| table.row(it));
    }
    let page =
        Page::new(json!({ "services": all.iter().map(Comparison::data).collect::<Vec<_>>() }));
    let mut page = if table.is_empty() { page.rows(table) } else { page.table(table) };
    for one in all {
        page = page.text(one.summary());
        if let (Some(region), Some(loss)) = (&one.lost, &one.found.loss) {
            page = page.text(format!("{}: {}", one.id, loss_in_words(region, loss)));
        }
        page = page.warnings(one.doubts.iter().map(|doubt| format!("{}: {doubt}", one.id)));
    }
    page
}
