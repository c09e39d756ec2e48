//! Acknowledgements from outside: somebody takes an incident in PagerDuty, or presses the button of a
//! message in Slack.
//!
//! Both programs sign their requests with a secret that the agent's configuration has. They name a
//! group of alerts by the key under which they were told of it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use axum::http::HeaderMap;
use data_encoding::HEXLOWER_PERMISSIVE;
use futures_util::future::join_all;
use holdfast_ops::alert::AlertKey;
use holdfast_state::{Command, View};
use holdfast_types::Timestamp;
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use ring::digest::{SHA256, digest};
use ring::hmac;
use serde::Deserialize;
use url::form_urlencoded;

use super::auth::Caller;
use super::error::Problem;
use super::post_alerts::moment;
use super::{AGREED_WITHIN, Calls, agree};
use crate::consensus::Consensus;

/// The most alerts that one call acknowledges.
const MOST_ALERTS: usize = 200;
/// The digits of a key's digest in the title of an incident.
const REFERENCE_DIGITS: usize = 12;
/// The greatest age of a request from Slack.
const OLDEST: Duration = Duration::from_secs(5 * 60);
/// The clock of a program may be so much behind that of the group.
const BEHIND: Duration = Duration::from_secs(60);
/// What the key `secrets.pagerduty` holds.
const PAGERDUTY_SECRET: &str = "the webhook's secret in PagerDuty";
/// What the key `secrets.slack` holds.
const SLACK_SECRET: &str = "the app's signing secret in Slack";

/// What somebody did with an incident or a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ResponderAction {
    Acknowledged,
    Unacknowledged,
    /// The alerts can still fire. Nobody is called for them again.
    Resolved,
}

/// An answer of somebody who was told of a group of alerts.
struct Answered {
    /// Key under which the program was told of the group.
    key: String,
    /// Name of the person.
    person: String,
    deed: ResponderAction,
    /// Time of the answer. It says nothing of alerts that began later.
    at: Timestamp,
}

/// A webhook of PagerDuty (v3). Other fields are ignored.
#[derive(Debug, Deserialize)]
#[serde(expecting = "an object with an `event`")]
struct Webhook {
    event: PagerDutyEvent,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, expecting = "an event object")]
struct PagerDutyEvent {
    event_type: String,
    occurred_at: Option<String>,
    agent: Option<PagerDutyAgent>,
    data: PagerDutyIncident,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, expecting = "an agent object")]
struct PagerDutyAgent {
    summary: Option<String>,
    #[serde(rename = "type")]
    kind: Option<String>,
}

impl PagerDutyAgent {
    /// Returns `false` for a program, such as the integration by which agents resolve incidents.
    fn is_person(&self) -> bool {
        self.kind.as_deref().is_none_or(|kind| kind.starts_with("user"))
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, expecting = "an incident object")]
struct PagerDutyIncident {
    incident_key: Option<String>,
    title: Option<String>,
}

impl PagerDutyIncident {
    /// Returns the key of the incident, or else the reference that agents put into its title.
    fn key(self) -> Option<String> {
        self.incident_key.filter(|key| !key.is_empty()).or_else(|| {
            let (_, reference) = self.title.as_deref()?.rsplit_once("[hf:")?;
            Some(reference.split_once(']')?.0.to_owned())
        })
    }
}

/// What Slack sends when somebody presses a button.
#[derive(Debug, Default, Deserialize)]
#[serde(default, expecting = "an object with `actions`")]
struct Pressed {
    user: SlackUser,
    actions: Vec<SlackAction>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, expecting = "a user object")]
struct SlackUser {
    id: String,
    username: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, expecting = "an action object")]
struct SlackAction {
    action_id: String,
    value: String,
}

pub(super) async fn pagerduty(
    State(calls): State<Arc<Calls>>,
    headers: HeaderMap,
    body: Result<Bytes, BytesRejection>,
) -> Result<(), Problem> {
    let secret = calls.pagerduty.as_deref();
    let secret = secret.ok_or_else(|| unset("secrets.pagerduty", PAGERDUTY_SECRET))?;
    let body = body.map_err(|error| Problem::wrong(error.to_string()))?;
    let shown = header(&headers, "x-pagerduty-signature");
    if !shown.split(',').any(|one| is_signed(secret, &[&body], one.trim(), "v1=")) {
        return Err(unsigned("secrets.pagerduty", PAGERDUTY_SECRET));
    }
    let hook: Webhook = serde_json::from_slice(&body)
        .map_err(|error| Problem::wrong(format!("the body: {error}")))?;
    match answer_in(hook.event, calls.deps.clock.now()).map_err(Problem::wrong)? {
        Some(answered) => calls.acknowledge("pagerduty", &answered).await,
        None => Ok(()),
    }
}

pub(super) async fn slack(
    State(calls): State<Arc<Calls>>,
    headers: HeaderMap,
    body: Result<Bytes, BytesRejection>,
) -> Result<(), Problem> {
    let secret = calls.slack.as_deref();
    let secret = secret.ok_or_else(|| unset("secrets.slack", SLACK_SECRET))?;
    let body = body.map_err(|error| Problem::wrong(error.to_string()))?;
    let sent_at = header(&headers, "x-slack-request-timestamp");
    let signed: [&[u8]; 4] = [b"v0:", sent_at.as_bytes(), b":", &body];
    let (at, signature) = (calls.deps.clock.now(), header(&headers, "x-slack-signature"));
    if !is_recent(sent_at, at) || !is_signed(secret, &signed, signature, "v0=") {
        return Err(unsigned("secrets.slack", SLACK_SECRET));
    }
    let payload = form_urlencoded::parse(&body).find(|(name, _)| name == "payload");
    let payload = payload.map(|(_, payload)| payload.into_owned()).unwrap_or_default();
    let Pressed { user, actions } = serde_json::from_str(&payload)
        .map_err(|error| Problem::wrong(format!("payload: {error}")))?;
    let person = if user.username.is_empty() { user.id } else { user.username };
    for action in actions.into_iter().filter(|action| action.action_id == "acknowledge") {
        let (key, person) = (action.value, person.clone());
        let answered = Answered { key, person, deed: ResponderAction::Acknowledged, at };
        calls.acknowledge("slack", &answered).await?;
    }
    Ok(())
}

impl Calls {
    /// Acknowledges the alerts of which a program was told under a key.
    ///
    /// A program also tells of what the group told it. So an alert that has its acknowledgement
    /// already keeps it.
    async fn acknowledge(&self, program: &str, answered: &Answered) -> Result<(), Problem> {
        let withdraw = answered.deed == ResponderAction::Unacknowledged;
        let (group, label) = self.teller_of(program, &answered.key).await?;
        let view = group.view().current();
        let told = told_as(&view, &label, &answered.key);
        let waits = told.into_iter().filter(|key| {
            let alert = view.alerts.get(key).filter(|alert| alert.since <= answered.at + BEHIND);
            alert.is_some_and(|alert| alert.acknowledged.is_some() == withdraw)
        });
        let caller = Caller::named(program);
        let person: String = answered.person.chars().take(100).collect();
        let comment = match answered.deed {
            ResponderAction::Resolved => format!("resolved in PagerDuty by {person}"),
            ResponderAction::Acknowledged | ResponderAction::Unacknowledged => {
                format!("by {person}")
            }
        };
        let changes = waits.take(MOST_ALERTS).map(|key| {
            let (key, comment) = (key.clone(), comment.clone());
            let command = Command::AcknowledgeAlert { key, comment, withdraw };
            agree(
                &*group,
                Proposal { request_id: None, actor: caller.0.clone(), command, digest: None },
            )
        });
        join_all(changes).await.into_iter().collect()
    }

    /// Returns the group that has told of alerts under a key, and the name with which its keys begin.
    ///
    /// Errors: it is another region's, or lacks the latest rights.
    async fn teller_of(
        &self,
        program: &str,
        key: &str,
    ) -> Result<(Arc<dyn Consensus>, String), Problem> {
        let (global, cluster) = (self.latest(), self.deps.facts.identity().cluster);
        let is_global = !told_as(&global, &cluster, key).is_empty();
        for entry in global.region_groups.values().filter(|_| !is_global) {
            let (region, label) = (&entry.region, format!("{cluster}/{}", entry.region));
            match self.deps.guests.get(entry.id) {
                Some(guest) => {
                    let view = guest.agreement.view().current();
                    if !told_as(&view, &label, key).is_empty() {
                        guest.heir.catch_up(AGREED_WITHIN).await?;
                        return Ok((guest.agreement, label));
                    }
                }
                // PagerDuty disables a subscription after refusals. That region's own gets the event too.
                None if program == "pagerduty" => {}
                None if key.starts_with(&format!("{label}/")) => {
                    return Err(Problem::not_found(format!(
                        "group {region} has this alert; send the request to an agent there, or \
                         use `holdfast alert ack`"
                    )));
                }
                None => {}
            }
        }
        Ok((Arc::clone(&self.deps.agreement), cluster))
    }
}

/// Returns the firing alerts of the groups that have this key at receivers.
fn told_as<'a>(view: &'a View, cluster: &str, key: &str) -> BTreeSet<&'a AlertKey> {
    let groups = view.groups.iter().filter(|(group, _)| {
        let told = format!("{cluster}/{group}");
        // PagerDuty takes no long key, and so gets its digest.
        let hash = HEXLOWER_PERMISSIVE.encode(digest(&SHA256, told.as_bytes()).as_ref());
        told == key || key.len() >= REFERENCE_DIGITS && hash.starts_with(key)
    });
    let told = groups.flat_map(|(_, state)| state.told.values());
    told.flat_map(|told| told.firing.keys()).collect()
}

/// Returns what somebody did in PagerDuty, if it answers alerts.
///
/// PagerDuty repeats an event for up to 48 h, and an incident that began since may have the same
/// key. Errors: the time of the event cannot be read.
fn answer_in(event: PagerDutyEvent, now: Timestamp) -> Result<Option<Answered>, String> {
    let deed = match event.event_type.as_str() {
        "incident.acknowledged" => ResponderAction::Acknowledged,
        "incident.unacknowledged" => ResponderAction::Unacknowledged,
        "incident.resolved" if event.agent.as_ref().is_some_and(PagerDutyAgent::is_person) => {
            ResponderAction::Resolved
        }
        _ => return Ok(None),
    };
    let at = moment("occurred_at", event.occurred_at.as_deref())?.unwrap_or(now);
    let person = event.agent.and_then(|agent| agent.summary);
    let person = person.unwrap_or_else(|| "somebody".to_owned());
    Ok(event.data.key().map(|key| Answered { key, person, deed, at }))
}

pub(super) fn header<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

fn is_recent(sent_at: &str, now: Timestamp) -> bool {
    let Ok(seconds) = sent_at.parse::<u64>() else { return false };
    let sent_at = Timestamp(seconds.saturating_mul(1000));
    now.since(sent_at) <= OLDEST && sent_at.since(now) <= OLDEST
}

/// Returns `true` if a signature is that of these parts in a row.
fn is_signed(secret: &str, parts: &[&[u8]], signature: &str, version: &str) -> bool {
    let hex = signature.strip_prefix(version).map(str::as_bytes);
    let Some(tag) = hex.and_then(|hex| HEXLOWER_PERMISSIVE.decode(hex).ok()) else { return false };
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    hmac::verify(&key, &parts.concat(), &tag).is_ok()
}

/// Says which key of the configuration is missing, so that nobody looks for another path.
fn unset(key: &str, secret: &str) -> Problem {
    let problem = format!("this agent's configuration has no {key}; it must hold {secret}");
    Problem::not_found(problem)
}

fn unsigned(key: &str, secret: &str) -> Problem {
    Problem::nobody(format!("the signature is wrong or too old; {key} must hold {secret}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signatures_are_those_of_both_programs() {
        let pagerduty = "v1=2c984a26b96792f49173390b114619a17f5699a0bb42f13aff472b980b3080b5";
        assert!(is_signed("secret", &[br#"{"event":{}}"#], pagerduty, "v1="));
        assert!(!is_signed("secret", &[br#"{"event":{ }}"#], pagerduty, "v1="));
        assert!(!is_signed("Secret", &[br#"{"event":{}}"#], pagerduty, "v1="));
        let slack = "v0=655bd15c2cb5ee5ca90d2720bdb24fce22750155c38505e93b131b3c5d7c730b";
        let signed: [&[u8]; 2] = [b"v0:1531420618:", b"payload=%7B%7D"];
        assert!(is_signed("secret", &signed, slack, "v0="));
        assert!(!is_signed("secret", &signed, slack, "v1="));
    }

    #[test]
    fn only_a_person_who_resolves_an_incident_answers_its_alerts() {
        let deed = |event_type: &str, kind: &str| {
            let agent = PagerDutyAgent { summary: None, kind: Some(kind.to_owned()) };
            let data = PagerDutyIncident { incident_key: Some("k".to_owned()), title: None };
            let event_type = event_type.to_owned();
            let event = PagerDutyEvent { event_type, occurred_at: None, agent: Some(agent), data };
            answer_in(event, Timestamp(1)).expect("it has no time").map(|answered| answered.deed)
        };
        assert_eq!(deed("incident.resolved", "user_reference"), Some(ResponderAction::Resolved));
        // The agents have told the end of the alerts.
        assert_eq!(deed("incident.resolved", "inbound_integration_reference"), None);
        assert_eq!(deed("incident.annotated", "user_reference"), None);
    }

    #[test]
    fn a_request_is_recent_for_five_minutes() {
        let at = |seconds: u64| Timestamp(seconds * 1000);
        for (now, expected) in [(1000, true), (1300, true), (1301, false), (699, false)] {
            assert_eq!(is_recent("1000", at(now)), expected, "{now}");
        }
        assert!(!is_recent("", at(1000)));
    }
}
