//! `GET /api/v2/silences` and `/api/v2/silence/{id}`: silences that wait, mute alerts, or ended
//! lately.
//!
//! The group deletes a silence at its end. Its revisions still say what it was, as long as they are
//! kept.

use std::cmp::Reverse;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, RawQuery, State};
use axum::{Extension, Json};
use holdfast_ops::alert::{AlertSilence, Labels, Matchers};
use holdfast_ops::resource::{DeclarationKey, ResourceKey, ResourceKind, ResourceSpec, Silence};
use holdfast_state::View;
use holdfast_state::resources::revision::{Declaration, Revision};
use holdfast_types::{ResourceName, Timestamp};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use super::Calls;
use super::auth::Caller;
use super::error::Problem;
use super::query::parameters;
use super::silences::missing;

/// Time for which an ended silence is listed, as Alertmanager has it.
const LISTED_FOR: Duration = Duration::from_secs(5 * 86_400);
/// The most ended silences that are listed, which are as many as a cluster has of others.
const MOST_ENDED: usize = ResourceKind::LIMIT;

/// Silences that a call asks for.
#[derive(Debug)]
struct Wanted {
    pending: bool,
    active: bool,
    expired: bool,
    filter: Vec<Matchers>,
}

/// A silence that is declared, or that ended lately.
#[derive(Debug)]
pub(super) struct ListedSilence<'a> {
    name: &'a str,
    silence: &'a Silence,
    /// Its changes, the oldest first.
    changes: &'a [Revision],
    /// Time of its deletion.
    ended_at: Option<Timestamp>,
}

pub(super) async fn list(
    State(calls): State<Arc<Calls>>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Json<Value>, Problem> {
    let wanted = Wanted::read(&query.unwrap_or_default())?;
    let view = calls.view_for(&caller)?;
    let at = calls.now(&view);
    // Each may have expressions to compile. So the threads that vote do not list them.
    let listed = spawn_blocking(move || wanted.of(&view, at));
    Ok(Json(listed.await.expect("nothing here panics")))
}

pub(super) async fn show(
    State(calls): State<Arc<Calls>>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Json<Value>, Problem> {
    let view = calls.view_for(&caller)?;
    let at = calls.now(&view);
    let known = known(&view, &id, at).ok_or_else(|| missing(&id))?;
    Ok(Json(known.render(&known.matchers(), at)))
}

/// Returns the silence of this name, if it is declared or ended lately.
pub(super) fn known<'a>(view: &'a View, id: &str, at: Timestamp) -> Option<ListedSilence<'a>> {
    let key = ResourceKey { kind: ResourceKind::Silence, name: ResourceName::new(id).ok()? };
    let declared = view.resources.iter_from(Bound::Included(&key)).next();
    let declared = declared.filter(|(found, _)| **found == key);
    declared.and_then(|(key, state)| ListedSilence::declared(view, key, &state.spec)).or_else(
        || {
            let name = DeclarationKey::Resource(key).to_string();
            let (name, changes) = view.revisions.iter_from(Bound::Included(&name)).next()?;
            ListedSilence::ended(name, changes, at).filter(|known| known.name == id)
        },
    )
}

impl Wanted {
    /// Reads the query of a URL. Errors: a parameter has another value than it can have.
    fn read(query: &str) -> Result<Self, Problem> {
        let mut wanted = Self { pending: true, active: true, expired: true, filter: Vec::new() };
        for one in parameters(query) {
            match &*one.name {
                "pending" => wanted.pending = one.flag()?,
                "active" => wanted.active = one.flag()?,
                "expired" => wanted.expired = one.flag()?,
                "filter" => wanted.filter.push(one.matchers()?),
                _ => {}
            }
        }
        Ok(wanted)
    }

    /// Renders the wanted silences: the declared ones by name, and then the last ones that ended.
    fn of(&self, view: &View, at: Timestamp) -> Value {
        let declared = view.resources.iter();
        let declared =
            declared.filter_map(|(key, state)| ListedSilence::declared(view, key, &state.spec));
        let ended = if self.expired { ended(view, at) } else { Vec::new() };
        let wanted = declared.chain(ended).filter(|known| match known.state(at) {
            "pending" => self.pending,
            "active" => self.active,
            _ => self.expired,
        });
        let rendered = wanted.filter_map(|known| {
            let matchers = known.matchers();
            let labels = named_labels(&matchers);
            let is_wanted = self.filter.iter().all(|filter| filter.matches(&labels));
            is_wanted.then(|| known.render(&matchers, at))
        });
        rendered.collect()
    }
}

/// Returns the silences that ended lately, the last one first.
fn ended(view: &View, at: Timestamp) -> Vec<ListedSilence<'_>> {
    let prefix = format!("{}/", ResourceKind::Silence.noun());
    let all = view.revisions.iter_from(Bound::Included(&prefix));
    let all = all.take_while(|(name, _)| name.starts_with(&prefix));
    let mut ended: Vec<ListedSilence<'_>> =
        all.filter_map(|(name, changes)| ListedSilence::ended(name, changes, at)).collect();
    ended.sort_by_key(|known| Reverse(known.ended_at));
    ended.truncate(MOST_ENDED);
    ended
}

impl<'a> ListedSilence<'a> {
    /// Returns a declaration with its changes, if it is a silence.
    fn declared(view: &'a View, key: &'a ResourceKey, spec: &'a ResourceSpec) -> Option<Self> {
        let ResourceSpec::Silence(silence) = spec else { return None };
        let changes = view.revisions.get(&DeclarationKey::Resource(key.clone()).to_string());
        let changes = changes.map(|all| all.as_slice()).unwrap_or_default();
        Some(Self { name: key.name.as_str(), silence, changes, ended_at: None })
    }

    /// Returns what the revisions of a declaration tell, if they end with that of a silence.
    fn ended(name: &'a str, revisions: &'a [Revision], at: Timestamp) -> Option<Self> {
        let (end, changes) = revisions.split_last()?;
        let Some(Declaration::Resource(resource)) = &changes.last()?.declared else { return None };
        let ResourceSpec::Silence(silence) = &resource.spec else { return None };
        let is_recent = end.deleted && at.since(end.at) < LISTED_FOR;
        let (_, name) = name.split_once('/')?;
        is_recent.then_some(Self { name, silence, changes, ended_at: Some(end.at) })
    }

    fn matchers(&self) -> Matchers {
        self.silence.covers().unwrap_or_default()
    }

    fn state(&self, at: Timestamp) -> &'static str {
        match self.ended_at {
            Some(_) => "expired",
            None if self.silence.from.is_some_and(|from| from.0 > at) => "pending",
            None => "active",
        }
    }

    fn render(&self, matchers: &Matchers, at: Timestamp) -> Value {
        let created = self.changes.iter().rfind(|one| one.created).or(self.changes.first());
        let last = self.changes.last();
        let author = last.and_then(|last| last.actor.as_ref());
        let until = self.silence.until.0;
        let ends = self.ended_at.map_or(until, |ended_at| ended_at.min(until));
        let begins = self.silence.from.map(|from| from.0).or(created.map(|created| created.at));
        let begins = begins.unwrap_or(until.before(AlertSilence::LONGEST)).min(ends);
        let updated = self.ended_at.or(last.map(|last| last.at)).unwrap_or(begins);
        let matchers = matchers.iter().map(|matcher| {
            json!({
                "name": matcher.name(),
                "value": matcher.value(),
                "isRegex": matcher.comparison().is_regex(),
                "isEqual": matcher.comparison().is_equal(),
            })
        });
        json!({
            "id": self.name,
            "status": { "state": self.state(at) },
            "matchers": matchers.collect::<Vec<Value>>(),
            "startsAt": begins.to_string(),
            "endsAt": ends.to_string(),
            "updatedAt": updated.to_string(),
            "createdBy": author.map_or("somebody", |actor| actor.name.as_str()),
            "comment": self.silence.comment,
        })
    }
}

/// Returns the values of matchers as labels, to which filters apply.
fn named_labels(matchers: &Matchers) -> Labels {
    let labels = matchers.iter().map(|matcher| (matcher.name(), matcher.value()));
    Labels::new(labels).unwrap_or_default()
}
