//! Finds the group that owns an object.
//!
//! An agent knows the global view, its own region's, and the DNS answers of the other regions. So
//! it finds names and services without asking, also while it is cut off. It asks the groups only
//! for what it does not find. Whatever nobody has goes to the global group, which says so.

use std::collections::BTreeSet;
use std::iter::successors;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use holdfast_failover::answers::Answers;
use holdfast_ops::resource::ResourceKey;
use holdfast_state::View;
use holdfast_state::regions::inherited_config::Descent;
use holdfast_state::regions::registry::RegionGroup;
use holdfast_types::id::NameError;
use holdfast_types::{DnsName, GroupId, OverrideId, ServiceId};
use holdfast_watch::WatchExt as _;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::override_service_client::OverrideServiceClient;
use holdfast_wire::pb::v1::registry_service_client::RegistryServiceClient;
use holdfast_wire::pb::v1::resource_service_client::ResourceServiceClient;
use tonic::body::Body;
use tonic::codegen::http::Response;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use super::{ABOUT_METADATA, DECLARES_METADATA, Due, GROUP_METADATA, Router, refused};
use crate::consensus::freshen;
use crate::server::refusal::{ENCLOSING_ZONE, MISSING_KIND, MISSING_NAME, Refusal};

/// Longest time for which other groups are asked whether they have an object.
const SEARCH: Duration = Duration::from_secs(2);

/// What a request is about.
#[derive(Debug)]
enum Object {
    Name(DnsName),
    Service(ServiceId),
    Order(OverrideId),
    Resource(ResourceKey),
}

impl Object {
    fn read(text: &str) -> Option<Self> {
        Some(match text.split_once('/')? {
            ("name" | "zone", name) => Self::Name(name.parse().ok()?),
            ("service", id) => Self::Service(id.parse().ok()?),
            ("override", id) => Self::Order(OverrideId(id.parse().ok()?)),
            _ => Self::Resource(text.parse().ok()?),
        })
    }
}

/// What this agent knows of the groups at one moment.
struct GroupDirectory {
    /// Of the global group and the guests.
    views: Vec<(GroupId, Arc<View>)>,
    /// Of the other groups, as far as DNS has them.
    answers: Vec<Arc<Answers>>,
}

impl GroupDirectory {
    /// The owner of a name: of the entries at and above it, the latest epoch counts.
    fn owner_of(&self, name: &DnsName) -> GroupId {
        let all = || self.views.iter().map(|(_, view)| &view.answers).chain(&self.answers);
        let entries = successors(Some(name.clone()), DnsName::parent)
            .flat_map(|apex| all().filter_map(move |answers| answers.owners.get(&apex)));
        entries.max_by_key(|entry| entry.epoch).map_or(GroupId::GLOBAL, |entry| entry.group)
    }

    /// The groups that have an object. A service that moves is in two, and its name decides.
    fn holders(&self, object: &Object) -> BTreeSet<GroupId> {
        let having = |has: &dyn Fn(&View) -> bool| {
            self.views.iter().filter(|(_, view)| has(view)).map(|(id, _)| *id).collect()
        };
        match object {
            Object::Name(name) => BTreeSet::from([self.owner_of(name)]),
            Object::Service(id) => {
                let here = self.views.iter().filter_map(|(_, view)| view.services.get(id));
                let here = here.map(|status| &status.spec.dns.name);
                let there = self.answers.iter().filter_map(|answers| {
                    let mut names = answers.names.iter();
                    names.find(|(_, data)| data.service.as_ref() == Some(id)).map(|(name, _)| name)
                });
                here.chain(there).map(|name| self.owner_of(name)).collect()
            }
            Object::Order(id) => having(&|view| view.overrides.contains_key(id)),
            Object::Resource(key) => {
                let is_inherited = |view: &View| {
                    view.inheritance.as_ref().is_some_and(|had| had.keys.contains(key))
                };
                having(&|view| view.resources.contains_key(key) && !is_inherited(view))
            }
        }
    }
}

/// What an answer says about the existence of what was asked for.
fn exists<T>(answer: Result<T, Status>) -> Option<bool> {
    answer.map_or_else(|status| (status.code() == Code::NotFound).then_some(false), |_| Some(true))
}

impl Router {
    fn known(&self) -> GroupDirectory {
        let global = self.view();
        let mut known = GroupDirectory { views: Vec::new(), answers: Vec::new() };
        for id in global.region_groups.values().map(|group| group.id) {
            match self.guests.get(id) {
                Some(guest) => {
                    let view = guest.agreement.view().current();
                    known.views.push((id, view));
                }
                None => known.answers.extend(self.facts.answers_of(id)),
            }
        }
        known.views.push((GroupId::GLOBAL, global));
        known
    }

    /// The group that has the object which `about` names. Errors: it names none, or two have it.
    pub(super) async fn owner(&self, about: &str, due: Due) -> Result<GroupId, Refusal> {
        let form = "it must be KIND/NAME, such as service/shop or name/www.example.com";
        let object = Object::read(about).ok_or_else(|| Refusal::field(ABOUT_METADATA, form))?;
        let mut holders = self.known().holders(&object);
        // Each group numbers its overrides, so one that is found here may have a twin.
        let may_have_twin = matches!(object, Object::Order(_)) && self.global.overview().quorum;
        if holders.is_empty() || may_have_twin {
            holders = self.search(&object, due).await;
        }
        if holders.len() > 1 {
            let view = self.view();
            let names: Vec<String> = holders.iter().map(|id| view.ownership.name_of(*id)).collect();
            return Err(Refusal::new(
                Code::FailedPrecondition,
                "AMBIGUOUS",
                format!("{about} is in more than one group: {}", names.join(", ")),
                format!("select one with --in GROUP or the metadata {GROUP_METADATA}"),
            ));
        }
        Ok(holders.first().copied().unwrap_or(GroupId::GLOBAL))
    }

    /// Errors: a service that is new to `group` is in another one.
    pub(super) async fn check_alone(
        &self,
        id: &str,
        group: GroupId,
        due: Due,
    ) -> Result<(), Refusal> {
        let unusable = |error: NameError| Refusal::field(DECLARES_METADATA, error.to_string());
        let object = Object::Service(id.parse().map_err(unusable)?);
        let other = || {
            let holders = self.known().holders(&object);
            holders.first().copied().filter(|_| !holders.contains(&group))
        };
        let Some(suspect) = other() else { return Ok(()) };
        // It may have been deleted a moment ago.
        let within = self.search_time(due);
        match (self.guests.get(suspect), self.registered(suspect)) {
            (Some(guest), _) => {
                freshen(&*guest.agreement, within).await;
            }
            (None, None) => {
                freshen(&*self.global, within).await;
            }
            (None, Some(foreign)) => {
                let has = tokio::time::timeout(within, self.has(&foreign, &object, due)).await;
                if has == Ok(Some(false)) {
                    return Ok(());
                }
            }
        }
        let Some(other) = other() else { return Ok(()) };
        let view = self.view();
        let (there, here) = (view.ownership.name_of(other), view.ownership.name_of(group));
        Err(Refusal::new(
            Code::AlreadyExists,
            "SERVICE_ELSEWHERE",
            format!(
                "service {id} is in group {there}, and this would create another in group {here}"
            ),
            format!(
                "choose another id, move its zone with `holdfast zone move`, or delete it first: \
                 holdfast service delete {id} --in {there}"
            ),
        ))
    }

    fn search_time(&self, due: Due) -> Duration {
        (SEARCH + self.global.leeway()).min(due.left() / 3)
    }

    /// Asks each group in reach whether it has an object, which may be new.
    async fn search(&self, object: &Object, due: Due) -> BTreeSet<GroupId> {
        let (view, within) = (self.view(), self.search_time(due));
        let regions = join_all(view.region_groups.values().map(|group| async move {
            if let Some(guest) = self.guests.get(group.id) {
                freshen(&*guest.agreement, within).await;
                return None;
            }
            let has = tokio::time::timeout(within, self.has(group, object, due)).await;
            (has == Ok(Some(true))).then_some(group.id)
        }));
        let (foreign, _) = join(regions, freshen(&*self.global, within)).await;
        let mut holders = self.known().holders(object);
        holders.extend(foreign.into_iter().flatten());
        holders
    }

    /// Whether another region's group has an object; `None` if it does not say.
    async fn has(&self, group: &RegionGroup, object: &Object, due: Due) -> Option<bool> {
        let line = self.reach(group, due).await.ok()?;
        match object {
            Object::Service(id) => {
                let asked = pb::GetServiceRequest { service: id.to_string(), ..Default::default() };
                let mut client = RegistryServiceClient::new(line);
                exists(client.get_service(self.own_request(group, asked)).await)
            }
            Object::Order(id) => {
                let asked = self.own_request(group, pb::ListOverridesRequest::default());
                let all = OverrideServiceClient::new(line).list_overrides(asked).await.ok()?;
                Some(all.get_ref().overrides.iter().any(|order| order.id == id.0))
            }
            // Another region may have inherited it, so only its own kinds tell.
            Object::Resource(key) if Descent::of(key.kind) == Descent::Own => {
                let asked =
                    pb::GetResourceRequest { key: Some(key.to_proto()), ..Default::default() };
                let mut client = ResourceServiceClient::new(line);
                exists(client.get_resource(self.own_request(group, asked)).await)
            }
            Object::Resource(_) | Object::Name(_) => None,
        }
    }

    /// Where the global group does not find what a region group has, says so.
    pub(super) fn point_to_owner(&self, response: Response<Body>) -> Response<Body> {
        self.owned_elsewhere(&response).map_or(response, refused)
    }

    fn owned_elsewhere(&self, response: &Response<Body>) -> Option<Refusal> {
        let headers =
            Some(response.headers()).filter(|all| all.contains_key(Status::GRPC_STATUS))?;
        let status = Status::from_header_map(headers).filter(|it| it.code() == Code::NotFound)?;
        let mut facts = status.get_details_error_info()?.metadata;
        let kind = facts.remove(MISSING_KIND)?;
        let name = facts.remove(MISSING_NAME)?;
        let prefix = if kind == ENCLOSING_ZONE { "name" } else { kind.as_str() };
        let holders = self.known().holders(&Object::read(&format!("{prefix}/{name}"))?);
        let owner = self.registered(*holders.iter().find(|id| id.is_regional())?)?.region;
        let refusal = Refusal::new(
            Code::NotFound,
            "NOT_FOUND",
            format!(
                "{kind} {name} does not exist in the global group, and belongs to group {owner}"
            ),
            format!(
                "send the request to that group with --in {owner} or the metadata {GROUP_METADATA}"
            ),
        );
        let request_id = facts.remove("request_id").unwrap_or_default();
        let refusal = refusal.with(MISSING_KIND, kind).with(MISSING_NAME, name);
        Some(refusal.with("group", owner.as_str()).with("request_id", request_id))
    }
}
