//! What was declared before, of every kind: revisions, changes that wait to be confirmed, and whose set a declaration is in.
//!
//! A revision's content is that of the end of its time, with the endpoints that had registered until then. The audit log says which
//! of them came later than a moment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use holdfast_audit::{Filter, Query};
use holdfast_ops::resource::Resource;
use holdfast_seal::Sealer;
use holdfast_state::audit::chain::Record;
use holdfast_state::audit::retention::RetentionClass;
use holdfast_state::log::event::Event;
use holdfast_state::resources::revision::{Declaration, DeclarationKey, Revision};
use holdfast_state::{Command, View};
use holdfast_types::{EndpointName, ServiceId, Timestamp, stored};
use holdfast_wire::Convert as _;
use holdfast_wire::convert::request_id;
use holdfast_wire::pb::v1 as pb;
use tonic::Status;

use super::Declarations;
use crate::access::check_secrets;
use crate::audit::attester::has_secret;
use crate::failover::registry::inside;
use crate::server::caller::{Call, Client};
use crate::server::refusal::Refusal;

/// Pages of the audit log that are searched for endpoints that registered; each has up to 20,000 records.
const MOST_PAGES: usize = 50;

/// Which declaration. Kinds are named as in sentences, such as `service`, or as in manifests.
fn key_of(kind: &str, name: &str) -> Result<DeclarationKey, Refusal> {
    let text = format!("{}/{name}", kind.to_ascii_lowercase());
    text.parse().map_err(|problem: String| Refusal::field("name", problem))
}

/// What is in force, with its revision.
pub(crate) fn in_force(view: &View, key: &DeclarationKey) -> Option<(u64, Declaration)> {
    match key {
        DeclarationKey::Zone(name) => view
            .zones
            .get(name)
            .map(|(zone, revision)| (*revision, Declaration::Zone(zone.clone()))),
        DeclarationKey::Service(id) => view
            .services
            .get(id)
            .map(|status| (status.revision, Declaration::Service(status.declared()))),
        DeclarationKey::Resource(key) => view.resources.get(key).map(|state| {
            let resource = Resource { name: key.name.clone(), spec: state.spec.clone() };
            (state.revision, Declaration::Resource(Box::new(resource)))
        }),
    }
}

/// The revisions of a declaration, the oldest first; the last one has what is in force.
fn revisions_of(view: &View, key: &DeclarationKey) -> Vec<Revision> {
    let kept = view.revisions.get(&key.to_string());
    let mut revisions = kept.map(|kept| kept.to_vec()).unwrap_or_default();
    if let Some((revision, declared)) = in_force(view, key) {
        match revisions.last_mut().filter(|last| !last.deleted) {
            Some(last) => last.declared = Some(declared),
            // It was declared before revisions were kept.
            None => revisions.push(Revision {
                revision,
                created: true,
                declared: Some(declared),
                ..Revision::unknown()
            }),
        }
    }
    revisions
}

/// What was in force at a time.
#[derive(Debug, PartialEq, Eq)]
enum PastRevision<'a> {
    Declared(&'a Revision),
    Nothing,
    /// It is not kept any more, or was too large.
    Forgotten,
}

fn at(revisions: &[Revision], moment: Timestamp) -> PastRevision<'_> {
    let then = revisions.iter().rev().find(|one| one.at <= moment);
    match (then, revisions.first()) {
        (Some(one), _) if one.deleted => PastRevision::Nothing,
        (Some(one), _) if one.declared.is_some() => PastRevision::Declared(one),
        (None, Some(first)) if first.created => PastRevision::Nothing,
        (None, None) => PastRevision::Nothing,
        (Some(_), _) | (None, Some(_)) => PastRevision::Forgotten,
    }
}

/// All that is declared, or was.
fn names(view: &View) -> BTreeSet<String> {
    let zones = view.zones.keys().map(|name| DeclarationKey::Zone(name.clone()));
    let services = view.services.keys().map(|id| DeclarationKey::Service(id.clone()));
    let resources = view.resources.keys().map(|key| DeclarationKey::Resource(key.clone()));
    let declared = zones.chain(services).chain(resources).map(|key| key.to_string());
    declared.chain(view.revisions.keys().cloned()).collect()
}

/// SHA-256 over the canonical encoding of a declaration, in hexadecimal.
fn digest(declared: &Declaration, version: u32) -> String {
    let hash = match declared {
        Declaration::Zone(zone) => stored::hash(&**zone, version),
        Declaration::Service(service) => stored::hash(&**service, version),
        Declaration::Resource(resource) => stored::hash(resource, version),
    };
    hash.to_string()
}

/// What the audit log says of endpoints that registered or left by themselves after a moment.
struct Moves {
    /// By service, in order: the log index, the endpoint, and whether it registered.
    of: BTreeMap<ServiceId, Vec<(u64, EndpointName, bool)>>,
    /// Whether the log was searched up to its end.
    whole: bool,
}

impl Moves {
    fn add(&mut self, record: Record) {
        let (endpoint, registered) = match record.content.event {
            Event::EndpointRegistered { endpoint, .. } => (endpoint, true),
            Event::EndpointDeregistered { endpoint } => (endpoint, false),
            _ => return,
        };
        if let Some(service) = record.content.service {
            let moved = (record.content.index, endpoint, registered);
            self.of.entry(service).or_default().push(moved);
        }
    }

    /// How a service's content may differ from that of the moment, if it is of the time before the log index `end`.
    fn doubts(&self, service: &ServiceId, end: u64) -> Vec<String> {
        let moved = self.of.get(service).into_iter().flatten().filter(|(index, ..)| *index < end);
        let last: BTreeMap<_, _> = moved.map(|(_, endpoint, came)| (endpoint, *came)).collect();
        let told = last.into_iter().map(|(endpoint, came)| match came {
            true => format!("endpoint {endpoint} registered later"),
            false => format!("endpoint {endpoint} deregistered later"),
        });
        let unknown = "endpoints may have registered later: not all of the audit log was searched";
        told.chain((!self.whole).then(|| unknown.to_owned())).collect()
    }
}

type Answers = BoxStream<'static, Result<pb::ListRevisionsResponse, Status>>;

impl Declarations {
    pub(crate) async fn revisions(
        &self,
        call: Call<pb::ListRevisionsRequest>,
    ) -> Result<Answers, Status> {
        let pb::ListRevisionsRequest { kind, name, at_ms, consistency, group: _ } = call.body;
        let key = if kind.is_empty() { None } else { Some(key_of(&kind, &name)?) };
        let view = self.0.view(consistency, call.within).await?;
        let view = call.caller.declarations_in(view).await;
        // Only endpoints of services register.
        let may_register = key.as_ref().is_none_or(|key| key.service().is_some());
        let all = match key {
            Some(key) => {
                let name = key.to_string();
                if !view.revisions.contains_key(&name) && in_force(&view, &key).is_none() {
                    return Err(Refusal::not_found("declaration", &name).into());
                }
                BTreeSet::from([name])
            }
            None => names(&view),
        };
        let moment = match at_ms {
            0 => None,
            _ if !may_register => {
                Some((Timestamp(at_ms), Moves { of: BTreeMap::new(), whole: true }))
            }
            _ => Some((Timestamp(at_ms), self.moves(&call.caller.client, at_ms).await)),
        };
        // One after the other: a zone may have many megabytes.
        let (sealer, version) = (self.0.deps.sealer.clone(), view.answers.logic_version);
        let (attester, actor, is_one) =
            (self.0.attester.clone(), call.caller.actor, all.len() == 1);
        let told = all.into_iter().flat_map(move |name| {
            let revisions = name.parse().map(|key| revisions_of(&view, &key)).unwrap_or_default();
            let told = answers(&name, revisions, moment.as_ref());
            if told.iter().filter_map(|(_, one)| one.as_ref()?.declared.as_ref()).any(has_secret) {
                attester.secret_read(&actor, if is_one { &name } else { "revisions" });
            }
            let told = told.into_iter().map(|(answer, revision)| match revision {
                Some(one) => with_revision(answer, one, &sealer, version),
                None => answer,
            });
            told.collect::<Vec<_>>()
        });
        Ok(futures_util::stream::iter(told.map(Ok)).boxed())
    }

    /// Searches the audit log of this node for endpoints that registered or left after a moment.
    async fn moves(&self, client: &Client, at_ms: u64) -> Moves {
        let mut moves = Moves { of: BTreeMap::new(), whole: false };
        let from = Some(Timestamp(at_ms.saturating_add(1)));
        let filter = Filter { from, kind: Some("endpoint.*".to_owned()), ..Filter::default() };
        let mut query = Query { filter, ..Query::default() };
        for _ in 0..MOST_PAGES {
            let asked = query.clone();
            let page = self.0.readers.read(client, move |audit| audit.query(&asked)).await;
            // A log that cannot be read leaves the doubt.
            let Ok(page) = page else { break };
            // So does a pruned record, which may have been a registration.
            if page.pruned.iter().any(|one| one.class == RetentionClass::Audit) {
                break;
            }
            page.records.into_iter().for_each(|record| moves.add(record));
            query.after = page.next;
            if page.next.is_none() {
                moves.whole = true;
                break;
            }
        }
        moves
    }

    pub(crate) async fn pending(
        &self,
        call: Call<pb::ListPendingChangesRequest>,
    ) -> Result<pb::ListPendingChangesResponse, Status> {
        let view = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.declarations_in(view).await;
        let (changes, index) = (waiting(&view), view.answers.index);
        Ok(pb::ListPendingChangesResponse { changes, index })
    }

    pub(crate) async fn settle(
        &self,
        call: Call<pb::SettleChangeRequest>,
    ) -> Result<pb::SettleChangeResponse, Status> {
        let id = request_id(&call.body.change_id).map_err(inside("change_id"));
        let keep = !call.body.take_back;
        let command = id.map(|id| Command::SettleChange { id, keep });
        let changed = self.0.change(&call, &call.body.request_id, command).await?;
        Ok(pb::SettleChangeResponse { index: changed.index })
    }

    pub(crate) async fn owned(
        &self,
        call: Call<pb::ListOwnedRequest>,
    ) -> Result<pb::ListOwnedResponse, Status> {
        let view = self.0.linearizable_view(call.within).await?;
        let view = call.caller.declarations_in(view).await;
        let owned = view.owners.iter().filter(|(_, owner)| **owner == call.body.owner);
        let names = owned.map(|(name, _)| name.clone()).collect();
        Ok(pb::ListOwnedResponse { names, index: view.answers.index })
    }
}

/// The runs that wait to be confirmed, each with the changes that would be taken back.
fn waiting(view: &View) -> Vec<pb::PendingChange> {
    let runs = view.pending.iter().map(|(id, run)| pb::PendingChange {
        id: id.to_string(),
        until_ms: run.until.0,
        actor: Some(run.actor.to_proto()),
        names: view.waiting_changes(run).map(|undo| undo.name.clone()).collect(),
    });
    runs.filter(|run| !run.names.is_empty()).collect()
}

/// All revisions, or the one that was in force at a moment; each with the answer that it belongs to.
fn answers(
    name: &str,
    revisions: Vec<Revision>,
    moment: Option<&(Timestamp, Moves)>,
) -> Vec<(pb::ListRevisionsResponse, Option<Revision>)> {
    let answer = |forgotten, doubts| pb::ListRevisionsResponse {
        name: name.to_owned(),
        forgotten,
        doubts,
        ..Default::default()
    };
    let Some((moment, moves)) = moment else {
        return revisions.into_iter().map(|one| (answer(false, Vec::new()), Some(one))).collect();
    };
    match at(&revisions, *moment) {
        PastRevision::Declared(one) => {
            let next = revisions.iter().find(|next| next.revision > one.revision);
            let end = next.map_or(u64::MAX, |next| next.revision);
            let service = match &one.declared {
                Some(Declaration::Service(service)) => Some(&service.id),
                _ => None,
            };
            let doubts = service.map(|id| moves.doubts(id, end)).unwrap_or_default();
            vec![(answer(false, doubts), Some(one.clone()))]
        }
        PastRevision::Nothing => Vec::new(),
        PastRevision::Forgotten => vec![(answer(true, Vec::new()), None)],
    }
}

/// The answer with its revision as readers get it, and the digest of that.
fn with_revision(
    mut answer: pb::ListRevisionsResponse,
    mut revision: Revision,
    sealer: &Sealer,
    logic_version: u32,
) -> pb::ListRevisionsResponse {
    if let Some(Declaration::Service(service)) = &mut revision.declared {
        *service = Arc::new(check_secrets::shown(service, sealer, logic_version).into_owned());
    }
    // The digest of a secret in plain text would let readers test guesses of it.
    answer.digest =
        revision.declared.as_ref().map_or(String::new(), |it| digest(it, logic_version));
    answer.revision = Some(revision.to_proto());
    answer
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use holdfast_ops::resource::{ResourceSpec, Role, Verb};
    use holdfast_state::resources::revision::{Note, Provisional};
    use holdfast_state::{Actor, Entry, State};
    use holdfast_types::{GroupId, RequestId};

    use super::*;

    fn revision(at: u64, change: impl FnOnce(&mut Revision)) -> Revision {
        let spec = ResourceSpec::Role(Role { allow: Vec::new() });
        let resource = Resource { name: "x".parse().expect("a name"), spec };
        let declared = Some(Declaration::Resource(Box::new(resource)));
        let mut one = Revision { revision: at, at: Timestamp(at), declared, ..Revision::unknown() };
        change(&mut one);
        one
    }

    #[test]
    fn what_was_in_force_is_found_or_said_to_be_forgotten() {
        let all = [
            revision(10, |one| one.created = true),
            revision(20, |one| one.declared = None),
            revision(30, |one| (one.deleted, one.declared) = (true, None)),
            revision(40, |one| one.created = true),
        ];
        for (revisions, moment, expected) in [
            (&all[..], 9, PastRevision::Nothing),
            (&all[..], 19, PastRevision::Declared(&all[0])),
            (&all[..], 29, PastRevision::Forgotten),
            (&all[..], 39, PastRevision::Nothing),
            (&all[..], 99, PastRevision::Declared(&all[3])),
            (&all[1..], 9, PastRevision::Forgotten),
            (&all[..0], 9, PastRevision::Nothing),
        ] {
            assert_eq!(at(revisions, Timestamp(moment)), expected, "{moment}");
        }
    }

    /// Declares a role; provisionally as part of a run, if one is named.
    fn declare(name: &str, verb: Verb, run: Option<u128>) -> Command {
        let spec = ResourceSpec::Role(Role { allow: vec![verb] });
        let resource = Resource { name: name.parse().expect("a name"), spec };
        let within = Duration::from_secs(60);
        let provisional = run.map(|id| Provisional { id: RequestId(id), within });
        let note = Note { provisional, ..Note::default() };
        Command::ApplyResource { resource, if_revision: None }.noted(note)
    }

    #[test]
    fn a_change_that_was_replaced_for_good_does_not_wait() {
        let mut state = State::new(GroupId(1));
        let steps: [(Command, &[&str]); 7] = [
            (Command::RaiseLogicVersion { version: State::LOGIC_VERSION }, &[]),
            (declare("x", Verb::Read, Some(1)), &["role/x"]),
            (declare("y", Verb::Read, Some(1)), &["role/x", "role/y"]),
            (declare("x", Verb::Order, None), &["role/y"]),
            // Without this one, the change before it would be taken back.
            (declare("y", Verb::Order, Some(2)), &["role/y", "role/y"]),
            (Command::SettleChange { id: RequestId(2), keep: true }, &[]),
            (declare("x", Verb::Keys, Some(3)), &["role/x"]),
        ];
        for (index, (command, expected)) in (1..).zip(steps) {
            let (at, actor) = (Timestamp(index), Actor::system());
            let entry = Entry { at, actor, request_id: None, command, digest: None };
            state.apply(index, &entry).outcome.result.expect("possible");
            let runs = waiting(&state.view()).into_iter();
            let names: Vec<String> = runs.flat_map(|run| run.names).collect();
            assert_eq!(names, expected, "after entry {index}");
        }
    }
}
