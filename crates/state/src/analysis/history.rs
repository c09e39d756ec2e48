//! Explains how the present answer came about, from the audit records of the entry that last
//! changed it.
//!
//! `explain` describes the present state, and this module the events. Neither decides anything.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use holdfast_failover::decision::Cause;
use holdfast_failover::overrides::{Order, Override};
use holdfast_failover::quorum::Evidence;

use super::summary::{describe_cause, describe_move};
use crate::analysis::explain::{self, Reason, describe, why};
use crate::audit::chain::Record;
use crate::log::event::Event;
use crate::view::View;

/// Number of orders that one sentence names.
const MOST_ORDERS: usize = 3;

/// Explains the change of selection in one entry's audit records, with the verdicts behind it.
///
/// `None` means that the records have no such change.
pub fn recount(view: &View, records: &[Record]) -> Option<Reason> {
    records.iter().find_map(|record| {
        let Event::SelectionChanged { epoch, from, to, cause, trouble_since, all_down } =
            &record.content.event
        else {
            return None;
        };
        let status = record.content.service.as_ref().and_then(|id| view.services.get(id));
        let last_move =
            status.filter(|it| it.epoch == *epoch).and_then(|it| it.guidance.last_move.as_deref());
        let why = match cause {
            Cause::Ordered => orders(records).or_else(|| last_move.map(describe_move)),
            _ => None,
        };
        let why = why.unwrap_or_else(|| describe_cause(*cause).into());
        let lasted = trouble_since.map_or(String::new(), |since| {
            format!(
                ", {} ms after the first failed probe",
                record.content.at.since(since).as_millis()
            )
        });
        let moved = if from.served.is_empty() && !from.refused {
            format!("it started answering {},", describe(to))
        } else {
            format!("the answer changed from {} to {}", describe(from), describe(to))
        };
        let policy = all_down.as_ref().filter(|_| !to.refused);
        let policy = policy.map_or(String::new(), |policy| format!(" ({policy})"));
        let text = format!("{moved}{policy} because {why}{lasted}");
        let mut reason = fact_node("moved", cause.label(), text, record);
        reason.facts.push(("epoch".into(), epoch.to_string()));
        reason.children = verdicts(view, records);
        Some(reason)
    })
}

/// Names the orders that began or ended at the entry; `None` if its records have none.
fn orders(records: &[Record]) -> Option<String> {
    let may_move = |order: &Override| !matches!(order.order, Order::LowerTtl(_));
    let told = records.iter().filter_map(|record| match &record.content.event {
        Event::OverrideSet(order) if may_move(order) => {
            let Override { actor, order, reason, .. } = order;
            Some(format!("{actor} set an override to {order}{}", in_brackets(reason)))
        }
        Event::OverrideEnded { order, by, reason } if may_move(order) => {
            let Override { actor, order, .. } = order;
            Some(format!("{by} ended {actor}'s override to {order}{}", in_brackets(reason)))
        }
        Event::Guided(change) => Some(change.to_string()),
        _ => None,
    });
    let mut told: Vec<String> = told.collect();
    let more = told.len().saturating_sub(MOST_ORDERS);
    told.truncate(MOST_ORDERS);
    if more > 0 {
        told.push(format!("{more} more overrides started or ended"));
    }
    (!told.is_empty()).then(|| told.join(", and "))
}

fn in_brackets(reason: &str) -> String {
    if reason.is_empty() { String::new() } else { format!(" ({reason})") }
}

fn verdicts(view: &View, records: &[Record]) -> Vec<Reason> {
    let told = records.iter().filter_map(|record| {
        let Event::VerdictChanged { endpoint, check, from, to, evidence, signed, .. } =
            &record.content.event
        else {
            return None;
        };
        let text =
            format!("{endpoint} went from {} to {} by check {check}", from.label(), to.label());
        let mut reason = fact_node("verdict", to.label(), text, record);
        let votes = signed.as_ref().map_or(&[][..], |signed| signed.votes.as_slice());
        let voices = evidence.iter().map(|opinion| {
            let is_signed = votes.iter().any(|vote| vote.ballot.agent == opinion.agent);
            explain::signed(voice(view, opinion), is_signed)
        });
        reason.children = voices.collect();
        Some(reason)
    });
    told.collect()
}

fn voice(view: &View, opinion: &Evidence) -> Reason {
    let name = view
        .agents
        .get(&opinion.agent)
        .map_or_else(|| format!("agent {}", opinion.agent), |agent| agent.name.to_string());
    let why = why(opinion).map_or(String::new(), |why| format!(": {why}"));
    let text = format!("{name} in {} reported {}{why}", opinion.region, opinion.state.label());
    Reason {
        rule: "opinion".into(),
        outcome: opinion.state.label().into(),
        text,
        facts: Vec::from([
            ("report".into(), opinion.sequence.to_string()),
            ("since".into(), opinion.since.to_string()),
        ]),
        children: Vec::new(),
    }
}

fn fact_node(rule: &str, outcome: &str, text: String, record: &Record) -> Reason {
    Reason {
        rule: rule.into(),
        outcome: outcome.into(),
        text,
        facts: Vec::from([
            ("record".into(), record.sequence.to_string()),
            ("at".into(), record.content.at.to_string()),
            ("index".into(), record.content.index.to_string()),
        ]),
        children: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use holdfast_failover::overrides::Scope;
    use holdfast_types::id::OverrideId;
    use holdfast_types::stored::LOGIC_VERSION;
    use holdfast_types::time::Timestamp;

    use super::*;
    use crate::audit::chain::{Content, Head};
    use crate::log::command::Actor;

    fn record(event: Event) -> Record {
        let content = Content {
            index: 7,
            at: Timestamp(1),
            actor: Actor::system(),
            request_id: None,
            service: None,
            event,
        };
        Record::after(&Head::EMPTY, content, LOGIC_VERSION)
    }

    fn by_ann(order: Order) -> Override {
        Override {
            id: OverrideId(7),
            service: "shop".parse().expect("an id"),
            order,
            actor: "ann".into(),
            reason: "wrong data".into(),
            ticket: String::new(),
            set_at: Timestamp(1),
            expires_at: Timestamp(9),
            failover: false,
            target: None,
        }
    }

    #[test]
    fn an_order_is_named_with_its_author_and_reason() {
        let scope = || Scope::Endpoint("e1".parse().expect("a label"));
        let set = record(Event::OverrideSet(by_ann(Order::ForceDown(scope()))));
        let lowered = Order::LowerTtl(Duration::from_secs(5));
        let lowered = record(Event::OverrideSet(by_ann(lowered)));
        let ended = |reason: &str| {
            let (order, by) = (by_ann(Order::Drain(scope())), "holdfast".into());
            record(Event::OverrideEnded { order, by, reason: reason.into() })
        };
        let began = "ann set an override to force endpoint e1 down (wrong data)";
        let end = "holdfast ended ann's override to drain endpoint e1";
        assert_eq!(orders(&[lowered.clone(), set.clone()]).as_deref(), Some(began));
        assert_eq!(orders(&[ended("")]).as_deref(), Some(end));
        let both = format!("{end} (expired), and {began}");
        assert_eq!(orders(&[ended("expired"), set.clone()]), Some(both));
        let many = orders(&[(); 5].map(|()| set.clone())).expect("it names some");
        assert!(many.ends_with(", and 2 more overrides started or ended"), "{many}");
        assert_eq!(orders(&[lowered]), None);
    }
}
