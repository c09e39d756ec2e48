//! `ResourceService`: uniform handling and authorization of resources, with freezes and revisions.

pub(crate) mod drift;
pub(crate) mod dry_run;
mod freezes;
pub(crate) mod lints;
pub(crate) mod manifests;
pub(crate) mod provider_warnings;
pub(crate) mod revisions;
pub(crate) mod share_warnings;
pub(crate) mod validating_hooks;

use std::ops::Bound;

use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use holdfast_ops::resource::{Resource, ResourceKey, ResourceKind, ResourceState, Resources};
use holdfast_state::access::rbac::{Ask, shown_step};
use holdfast_state::resources::revision::DeclarationKey;
use holdfast_state::{Actor, ActorKind, Command, Declared, Rejection, View};
use holdfast_types::Timestamp;
use holdfast_types::logic_version::TEAM_OWNERSHIP;
use holdfast_watch::ReceiverExt as _;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::resource_service_server::ResourceService;
use tonic::{Request, Response, Status};

use self::validating_hooks::ProposedChange;
use crate::access::sealing::{Kept, seal_resource};
use crate::audit::attester::resource_has_secret;
use crate::failover::heartbeat::Counted;
use crate::failover::registry::inside;
use crate::monitoring::{receiver_loops, slos, status_pages};
use crate::server::caller::Call;
use crate::server::context::{Context, at, closing, message_hash, with_warnings};
use crate::server::refusal::Refusal;
use crate::server::services::{named, page_size};

/// ResourceService.
#[derive(Debug)]
pub(crate) struct Declarations(pub(crate) Context);

fn declared(proto: Option<pb::Resource>) -> Result<Resource, Refusal> {
    let proto = proto.ok_or_else(|| Refusal::field("resource", "it is missing"))?;
    let resource = Resource::from_proto(proto).map_err(inside("resource"))?;
    let resource = Resource { spec: resource.spec.with_normalized_matchers(), ..resource };
    resource.validate().map_err(|error| Refusal::from(Rejection::InvalidSpec(error)))?;
    Ok(resource)
}

fn key_of(proto: Option<pb::ResourceKey>) -> Result<ResourceKey, Refusal> {
    let proto = proto.ok_or_else(|| Refusal::field("key", "it is missing"))?;
    ResourceKey::from_proto(proto).map_err(inside("key"))
}

fn build_set_switches_command(body: &pb::SetSwitchesRequest) -> Result<Command, Refusal> {
    let on = body.on.iter().map(|name| named("on", name)).collect::<Result<_, _>>()?;
    let off = body.off.iter().map(|name| named("off", name)).collect::<Result<_, _>>()?;
    Ok(Command::SetSwitches { on, off, reason: body.reason.clone() })
}

/// The kind that is asked for; all where none is named.
fn kind_of(text: &str) -> Result<Option<ResourceKind>, Refusal> {
    let kind = Some(text).filter(|text| !text.is_empty()).map(str::parse);
    kind.transpose().map_err(|problem| Refusal::field("kind", problem))
}

fn entry(view: &View, key: &ResourceKey, state: &ResourceState) -> pb::ResourceEntry {
    let resource = Resource { name: key.name.clone(), spec: state.spec.clone() };
    let uses = (key.kind == ResourceKind::Binding).then(|| uses(view, key));
    pb::ResourceEntry {
        resource: Some(resource.to_proto()),
        revision: state.revision,
        used_at_ms: uses.map_or(0, |(used_or_changed, _)| used_or_changed.0),
        last_used_ms: uses.map(|(_, used)| used.0),
        usage: crate::access::quotas::usage(view, key),
    }
}

/// When a binding was last used or changed, and when it was last used; 0 if never.
fn uses(view: &View, key: &ResourceKey) -> (Timestamp, Timestamp) {
    let name = DeclarationKey::Resource(key.clone()).to_string();
    let kept = view.revisions.get(&name).map(|kept| kept.as_slice()).unwrap_or_default();
    let created = kept.iter().rfind(|one| one.created).map(|one| one.at);
    let changed = kept.last().map(|last| last.at);
    let recorded = view.bindings_used.get(&key.name).copied();
    // Before logic version 8, the group recorded a declaration as a use.
    let used = recorded.filter(|at| Some(*at) != created).unwrap_or_default();
    (recorded.max(changed).unwrap_or_default(), used)
}

impl Declarations {
    async fn apply(
        &self,
        call: Call<pb::ApplyResourceRequest>,
    ) -> Result<(pb::ApplyResourceResponse, Vec<String>), Status> {
        let resource = self.validate_and_seal_resource(&call).await;
        let if_revision = call.body.if_revision;
        let warn = |resource| provider_warnings::warnings_for_resource(&self.0.latest(), resource);
        let mut provider_warnings = resource.as_ref().map(warn).unwrap_or_default();
        if let Ok(resource) = &resource {
            provider_warnings
                .extend(share_warnings::warnings_for_resource(&self.0.latest(), resource));
        }
        if call.body.validate_only {
            let index = self.0.read(call.within).await?.answers.index;
            let command = Command::ApplyResource { resource: resource?, if_revision };
            let written = pb::ApplyResourceRequest { validate_only: false, ..call.body.clone() };
            let Declared { revision, changed } =
                self.0.dry_run(&call, &written.request_id, message_hash(&written), command).await?;
            return Ok((pb::ApplyResourceResponse { index, revision, changed }, provider_warnings));
        }
        let key = resource.as_ref().ok().map(Resource::key);
        let command = resource.map(|resource| Command::ApplyResource { resource, if_revision });
        let changed = self.0.change(&call, &call.body.request_id, command).await?;
        let scheduled = self.0.await_scheduled(key, changed.index, call.within).await;
        scheduled.map_err(|why| why.with("request_id", call.body.request_id.as_str()))?;
        let (revision, new) = changed.stored();
        Ok((
            pb::ApplyResourceResponse { index: changed.index, revision, changed: new },
            provider_warnings,
        ))
    }

    /// Validates the resource of a request, and seals its secrets.
    async fn validate_and_seal_resource(
        &self,
        call: &Call<pb::ApplyResourceRequest>,
    ) -> Result<Resource, Refusal> {
        let resource = self.taking_place(declared(call.body.resource.clone())?)?;
        let resource = self.with_sealed_secrets(resource, call.session.is_some())?;
        let resource = lints::enforce_resource_lints(&self.0, resource)?;
        let id = &call.body.request_id;
        validating_hooks::validate(&self.0, call, id, ProposedChange::Resource(&resource)).await?;
        Ok(resource)
    }

    /// Checks when a new window or freeze takes place. The group itself knows no time zones.
    fn taking_place(&self, resource: Resource) -> Result<Resource, Refusal> {
        let view = self.0.latest();
        let stored = view.resources.get(&resource.key());
        if stored.is_none_or(|stored| stored.spec != resource.spec) {
            let checked = holdfast_calendar::check_declared(&resource.spec, view.answers.at);
            checked.map_err(|error| Refusal::from(Rejection::InvalidSpec(error)))?;
        }
        Ok(resource)
    }

    fn with_sealed_secrets(
        &self,
        resource: Resource,
        in_session: bool,
    ) -> Result<Resource, Refusal> {
        let view = self.0.latest();
        status_pages::check(&resource)?;
        // A session checks this against its own copy.
        if !in_session {
            status_pages::check_receiver(&resource, &view.resources)?;
        }
        slos::check_queries(&resource)?;
        crate::monitoring::templates::check(&resource)?;
        receiver_loops::check(&resource, &self.0.deps.facts.identity().addresses)?;
        let kept = Kept::of(&view, &resource.key());
        seal_resource(resource, &kept, &self.0.deps.sealer)
    }

    async fn list(
        &self,
        call: Call<pb::ListResourcesRequest>,
    ) -> Result<pb::ListResourcesResponse, Status> {
        let kind = kind_of(&call.body.kind)?;
        let after = match call.body.page_token.split_once('/') {
            None => None,
            Some((kind, name)) => {
                let (kind, name) = (kind.to_owned(), name.to_owned());
                let token = ResourceKey::from_proto(pb::ResourceKey { kind, name });
                Some(token.map_err(inside("page_token"))?)
            }
        };
        let view = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.resources_in(view, kind, None).await;
        let start = after.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut found = view.resources.iter_from(start).filter(|(key, _)| is_of(kind, key));
        let page: Vec<_> = found.by_ref().take(page_size(call.body.page_size)).collect();
        let more = found.next().is_some();
        let last =
            page.last().filter(|_| more).map(|(key, _)| format!("{}/{}", key.kind, key.name));
        for (key, _) in page.iter().filter(|(_, state)| resource_has_secret(&state.spec)) {
            self.0.note_secret_read(&call.caller.actor, &format!("{}/*", key.kind.noun()));
        }
        Ok(pb::ListResourcesResponse {
            entries: page.into_iter().map(|(key, state)| entry(&view, key, state)).collect(),
            next_page_token: last.unwrap_or_default(),
            index: view.answers.index,
            group: view.answers.group.0,
        })
    }

    fn check_access(
        &self,
        call: &Call<pb::CheckAccessRequest>,
    ) -> Result<pb::CheckAccessResponse, Refusal> {
        let body = &call.body;
        let verb = body.verb.parse().map_err(|problem: String| Refusal::field("verb", problem))?;
        let actor = match body.subject.split_once(':') {
            _ if body.subject.is_empty() => call.caller.actor.clone(),
            Some((kind @ ("user" | "workload"), name)) if !name.is_empty() => {
                let kind = if kind == "user" { ActorKind::Person } else { ActorKind::Workload };
                Actor { groups: body.groups.clone(), ..Actor::new(kind, name) }
            }
            _ => return Err(Refusal::field("subject", "it is not user:NAME or workload:NAME")),
        };
        let view = self.0.latest();
        let index = view.answers.index;
        if actor != call.caller.actor {
            // Others' rights are read like everything else.
            let read = view.rights.to_read_all(&call.caller.actor);
            let denied = |why| self.0.attester.refusal(&call.caller.actor, "CheckAccess", why);
            view.rights.require(&call.caller.actor, &read).map_err(denied)?;
        }
        let ask = Ask::meant_by(verb, &body.on);
        let ask = ask.map_err(|problem| Refusal::field("on", problem))?;
        let name = actor.name.clone();
        let answer = pb::CheckAccessResponse { index, name, ..Default::default() };
        let check = |ask: &Ask| match view.answers.logic_version < TEAM_OWNERSHIP {
            true => view.rights.check(&actor, ask),
            false => view.rights.require_declared(&actor, ask, &view.resources, None),
        };
        let second = ask.also().map_or(Ok(None), |also| check(&also));
        let first = check(&ask);
        Ok(match first.and_then(|binding| second.map(|_| binding)) {
            Ok(binding) => {
                let binding = binding.map(ToString::to_string).unwrap_or_default();
                pb::CheckAccessResponse { allowed: true, binding, ..answer }
            }
            Err(Rejection::Denied { problem, next_step }) => {
                let is_unbound =
                    actor == call.caller.actor && view.rights.check_bound(&actor).is_err();
                let problem =
                    if is_unbound { call.caller.with_groups_note(problem) } else { problem };
                let next_step = shown_step(&next_step).to_owned();
                pb::CheckAccessResponse { problem, next_step, ..answer }
            }
            Err(other) => return Err(other.into()),
        })
    }
}

fn is_of(kind: Option<ResourceKind>, key: &ResourceKey) -> bool {
    kind.is_none_or(|kind| key.kind == kind)
}

/// Tells what there is, and then each change. A change that a view skips is not missed: views are compared.
fn watch(
    context: &Context,
    actor: Actor,
    kind: Option<ResourceKind>,
) -> BoxStream<'static, Result<pb::WatchResourcesResponse, Status>> {
    let (views, closed) = (context.deps.agreement.view(), context.closing.clone());
    let state = (views, Resources::new(), true, Counted::new("watch"));
    let attester = context.attester.clone();
    let batches = futures_util::stream::unfold(Some(state), move |state| {
        let (closed, attester, actor) = (closed.clone(), attester.clone(), actor.clone());
        async move {
            let (mut views, known, first, counted) = state?;
            if !first {
                let goes_on = tokio::select! {
                    biased;
                    () = closed.cancelled() => false,
                    changed = views.changed() => changed.is_ok(),
                };
                if !goes_on {
                    return Some((vec![Err(closing())], None));
                }
            }
            let view = views.current_and_update();
            for (key, _, now) in known.differences(&view.resources) {
                if is_of(kind, key) && now.is_some_and(|state| resource_has_secret(&state.spec)) {
                    attester.secret_read(&actor, &format!("{}/*", key.kind.noun()));
                }
            }
            let mut told = changes(&view, &known, kind);
            if first || !told.is_empty() {
                told.push(Ok(message_of(&view)));
            }
            Some((told, Some((views, view.resources.clone(), false, counted))))
        }
    });
    batches.flat_map(futures_util::stream::iter).boxed()
}

/// A message of this view, without a key.
fn message_of(view: &View) -> pb::WatchResourcesResponse {
    let (index, group) = (view.answers.index, view.answers.group.0);
    pb::WatchResourcesResponse { key: None, entry: None, index, group }
}

fn changes(
    view: &View,
    known: &Resources,
    kind: Option<ResourceKind>,
) -> Vec<Result<pb::WatchResourcesResponse, Status>> {
    let differences = known.differences(&view.resources).filter(|(key, ..)| is_of(kind, key));
    let told = differences.map(|(key, _, now)| {
        let entry = now.map(|state| entry(view, key, state));
        Ok(pb::WatchResourcesResponse { key: Some(key.to_proto()), entry, ..message_of(view) })
    });
    told.collect()
}

impl ResourceService for Declarations {
    async fn apply_manifests(
        &self,
        request: Request<pb::ApplyManifestsRequest>,
    ) -> Result<Response<pb::ApplyManifestsResponse>, Status> {
        manifests::apply(&self.0, request).await
    }

    type ApplyManifestBatchesStream = manifests::batches::ProgressStream;

    async fn apply_manifest_batches(
        &self,
        request: Request<tonic::Streaming<pb::ApplyManifestBatchesRequest>>,
    ) -> Result<Response<Self::ApplyManifestBatchesStream>, Status> {
        manifests::batches::apply(&self.0, request).await
    }

    async fn apply_resource(
        &self,
        request: Request<pb::ApplyResourceRequest>,
    ) -> Result<Response<pb::ApplyResourceResponse>, Status> {
        let call = self.0.call(request)?;
        let may_drift = call.is_outside_sets() && !call.body.validate_only;
        let (response, warnings) = self.apply(call).await?;
        let (index, changed) = (response.index, response.changed);
        Ok(with_warnings(self.0.with_drift(index, response, may_drift && changed).await, &warnings))
    }

    async fn get_resource(
        &self,
        request: Request<pb::GetResourceRequest>,
    ) -> Result<Response<pb::GetResourceResponse>, Status> {
        let call = self.0.call(request)?;
        let key = key_of(call.body.key)?;
        let view = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.resources_in(view, Some(key.kind), Some(key.name.clone())).await;
        let missing = || Refusal::not_found(key.kind.noun(), key.name.as_str());
        let state = view.resources.get(&key).ok_or_else(missing)?;
        if resource_has_secret(&state.spec) {
            let name = DeclarationKey::Resource(key.clone()).to_string();
            self.0.note_secret_read(&call.caller.actor, &name);
        }
        let (entry, index) = (Some(entry(&view, &key, state)), view.answers.index);
        Ok(at(index, pb::GetResourceResponse { entry, index, group: view.answers.group.0 }))
    }

    async fn list_resources(
        &self,
        request: Request<pb::ListResourcesRequest>,
    ) -> Result<Response<pb::ListResourcesResponse>, Status> {
        let response = self.list(self.0.call(request)?).await?;
        Ok(at(response.index, response))
    }

    async fn delete_resource(
        &self,
        request: Request<pb::DeleteResourceRequest>,
    ) -> Result<Response<pb::DeleteResourceResponse>, Status> {
        let call = self.0.call(request)?;
        let if_revision = call.body.if_revision;
        let key = key_of(call.body.key.clone());
        let warnings = key
            .as_ref()
            .map(|key| provider_warnings::resource_deletion_warnings(&self.0.latest(), key))
            .unwrap_or_default();
        let command = key.map(|key| Command::DeleteResource { key, if_revision });
        let index = self.0.change(&call, &call.body.request_id, command).await?.index;
        let response =
            self.0.with_drift(index, pb::DeleteResourceResponse { index }, call.is_outside_sets());
        Ok(with_warnings(response.await, &warnings))
    }

    async fn set_switches(
        &self,
        request: Request<pb::SetSwitchesRequest>,
    ) -> Result<Response<pb::SetSwitchesResponse>, Status> {
        let call = self.0.call(request)?;
        let command = build_set_switches_command(&call.body);
        let index = self.0.change(&call, &call.body.request_id, command).await?.index;
        Ok(self.0.with_drift(index, pb::SetSwitchesResponse { index }, true).await)
    }

    type WatchResourcesStream = BoxStream<'static, Result<pb::WatchResourcesResponse, Status>>;

    async fn watch_resources(
        &self,
        request: Request<pb::WatchResourcesRequest>,
    ) -> Result<Response<Self::WatchResourcesStream>, Status> {
        let call = self.0.call(request)?;
        Ok(Response::new(watch(&self.0, call.caller.actor, kind_of(&call.body.kind)?)))
    }

    type ListRevisionsStream = BoxStream<'static, Result<pb::ListRevisionsResponse, Status>>;

    async fn list_revisions(
        &self,
        request: Request<pb::ListRevisionsRequest>,
    ) -> Result<Response<Self::ListRevisionsStream>, Status> {
        Ok(Response::new(self.revisions(self.0.call(request)?).await?))
    }

    async fn list_pending_changes(
        &self,
        request: Request<pb::ListPendingChangesRequest>,
    ) -> Result<Response<pb::ListPendingChangesResponse>, Status> {
        let response = self.pending(self.0.call(request)?).await?;
        Ok(at(response.index, response))
    }

    async fn settle_change(
        &self,
        request: Request<pb::SettleChangeRequest>,
    ) -> Result<Response<pb::SettleChangeResponse>, Status> {
        let response = self.settle(self.0.call(request)?).await?;
        Ok(at(response.index, response))
    }

    async fn list_owned(
        &self,
        request: Request<pb::ListOwnedRequest>,
    ) -> Result<Response<pb::ListOwnedResponse>, Status> {
        let response = self.owned(self.0.call(request)?).await?;
        Ok(at(response.index, response))
    }

    async fn check_access(
        &self,
        request: Request<pb::CheckAccessRequest>,
    ) -> Result<Response<pb::CheckAccessResponse>, Status> {
        let response = Self::check_access(self, &self.0.call(request)?)?;
        Ok(at(response.index, response))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use holdfast_state::State;
    use holdfast_testkit::StateDriver;
    use holdfast_types::GroupId;

    use super::*;

    #[test]
    fn a_declaration_is_no_use_of_a_binding() {
        let key = ResourceKey { kind: ResourceKind::Binding, name: "people".parse().expect("one") };
        let apply = |state: &mut State, actor, command| {
            let index = state.index() + 1;
            state.try_apply(Timestamp(index), actor, command).expect("possible");
        };
        for (version, after_use) in [(7, (1, 0)), (8, (2, 2))] {
            let mut state = State::new(GroupId(1));
            apply(&mut state, Actor::system(), Command::RaiseLogicVersion { version });
            assert_eq!(uses(&state.view(), &key), (Timestamp(1), Timestamp(0)));
            let pause = Command::Pause { reason: "x".into(), lasting: Duration::from_secs(60) };
            apply(&mut state, Actor::new(ActorKind::Person, "ann"), pause);
            let (used_or_changed, used) = uses(&state.view(), &key);
            assert_eq!((used_or_changed.0, used.0), after_use, "under version {version}");
        }
    }
}
