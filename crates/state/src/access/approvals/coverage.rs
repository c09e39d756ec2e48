//! Finds the policy that covers a command, and the revisions that its approval depends on.

use alloc::string::ToString;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::overrides::{Order, TrafficGoal};
use holdfast_failover::placement::SteerRequest;
use holdfast_failover::registration::LeasedRegistration;
use holdfast_ops::alert::{Labels, labels_of_service};
use holdfast_ops::resource::{
    ApprovalPolicy, DeclarationKey, Drill, Effect, Maintenance, RecoveryPlan, ResourceKey,
    ResourceKind, ResourceSpec, Risk, Verb,
};
use holdfast_types::id::{RegionName, ResourceName, ServiceId};
use holdfast_types::logic_version::SECOND_PERSON_APPROVAL;
use holdfast_types::spec::{Service, spec_error};
use holdfast_types::stored;

use crate::State;
use crate::access::rbac::Ask;
use crate::log::command::{Actor, ActorKind, Command, Rejection};
use crate::recovery::drill::DrillChange;
use crate::recovery::run::{RunChange, RunOf};
use crate::resources::revision::{Declaration, Pending};

/// Selects the policies to consider.
type PolicyFilter = fn(&ApprovalPolicy) -> bool;

/// A policy's claim on a command.
pub(crate) struct Covered {
    pub(super) policy: ResourceName,
    pub(super) expiry: Duration,
    pub(super) permission: Ask,
}

impl Covered {
    fn new((name, policy): (&ResourceName, &ApprovalPolicy), permission: Ask) -> Self {
        Self { policy: name.clone(), expiry: policy.expiry(), permission }
    }
}

impl Command {
    /// Returns `true` if an approval policy can cover a command like this one.
    pub fn can_need_approval(&self) -> bool {
        use ResourceKind as K;
        let is_risky =
            |kind| matches!(kind, K::ApprovalPolicy | K::Plan | K::Drill | K::Maintenance);
        match self.change() {
            Self::ApplyResource { resource, .. } => is_risky(resource.spec.kind()),
            Self::DeleteResource { key, .. } => is_risky(key.kind),
            Self::SetOverride { order, .. }
            | Self::Steer { request: SteerRequest::Order { order, .. }, .. } => {
                moves_traffic(order)
            }
            // These let something continue that the group began, or that was approved.
            Self::Steer { request: SteerRequest::Approve(_), overriding, .. } => {
                !overriding.is_empty()
            }
            Self::ChangeRun { change, override_rules, .. } => {
                matches!(change, RunChange::Rollback | RunChange::Override)
                    || !override_rules.is_empty()
            }
            Self::ApplyService { .. }
            | Self::DeleteService { .. }
            | Self::RegisterEndpoint { .. }
            | Self::DeregisterEndpoint { .. }
            | Self::RegisterLeased(_)
            | Self::ClearOverride { .. }
            | Self::Steer { .. }
            | Self::StartRun(_)
            | Self::ChangeDrill(DrillChange::Start { .. }) => true,
            _ => false,
        }
    }
}

fn moves_traffic(order: &Order) -> bool {
    !matches!(order, Order::LowerTtl(_))
}

fn draining(spec: &ResourceSpec) -> Option<&Maintenance> {
    match spec {
        ResourceSpec::Maintenance(window) if window.effects.contains(&Effect::Drain) => {
            Some(window)
        }
        _ => None,
    }
}

impl State {
    /// Returns the first policy that requires a second person for a client's command.
    pub(crate) fn coverage(&self, actor: &Actor, command: &Command) -> Option<Covered> {
        self.required_approval_with_policy_filter(actor, command, |_| true)
    }

    fn matching_approval_policies(
        &self,
        filter: PolicyFilter,
    ) -> impl Iterator<Item = (&ResourceName, &ApprovalPolicy)> {
        ApprovalPolicy::all(&self.data.resources).filter(move |(_, policy)| filter(policy))
    }

    /// Like [`Self::coverage`], among some of the policies.
    pub(super) fn required_approval_with_policy_filter(
        &self,
        actor: &Actor,
        command: &Command,
        filter: PolicyFilter,
    ) -> Option<Covered> {
        if actor.kind == ActorKind::System || !command.can_need_approval() {
            return None;
        }
        let first = self.matching_approval_policies(filter).next()?;
        let (key, new) = match command.change() {
            Command::ApplyService { service, .. } => return self.covering_apply(service, filter),
            Command::DeleteService { .. } => return self.covering(command, Verb::Declare, filter),
            Command::RegisterEndpoint { service, .. }
            | Command::DeregisterEndpoint { service, .. }
            | Command::RegisterLeased(LeasedRegistration { service, .. }) => {
                return self.covering_registration(actor, service, command.change(), filter);
            }
            Command::ApplyResource { resource, .. } => (resource.key(), Some(&resource.spec)),
            Command::DeleteResource { key, .. } => (key.clone(), None),
            _ => return self.covering(command, Verb::Order, filter),
        };
        let stored = self.data.resources.get(&key).map(|state| &state.spec);
        let permission = || Ask::to_declare(key.kind.noun(), &key.name);
        match stored {
            _ if stored == new => None,
            // A policy protects itself. A new one only adds protection.
            Some(ResourceSpec::ApprovalPolicy(policy)) => {
                filter(policy).then(|| Covered::new((&key.name, policy), permission()))
            }
            _ if stored.into_iter().chain(new).any(|spec| self.drains_region_groups(spec)) => {
                Some(Covered::new(first, permission()))
            }
            _ => self.covering(command, Verb::Order, filter),
        }
    }

    /// Judges a new or changed service. Taking it out of a policy is as risky as deleting it.
    fn covering_apply(&self, service: &Service, filter: PolicyFilter) -> Option<Covered> {
        let stored = self.data.services.get(&service.id).map(|state| state.declared());
        if stored.as_deref() == Some(service) {
            return None;
        }
        let before = stored.map(|stored| labels_of_service(&stored, None));
        let after = labels_of_service(service, None);
        let policy = self.matching_approval_policies(filter).find(|(_, policy)| {
            let was_covered = before.as_ref().is_some_and(|labels| policy.covers(labels));
            let risk = match (was_covered, policy.covers(&after)) {
                (false, false) => return false,
                (false, true) => Risk::Low,
                (true, true) => Risk::Medium,
                (true, false) => Risk::High,
            };
            risk >= policy.risk
        })?;
        Some(Covered::new(policy, Ask::to_declare("service", &service.id)))
    }

    /// Judges a user's change of endpoints like any change of the service. Workloads never wait.
    fn covering_registration(
        &self,
        actor: &Actor,
        id: &ServiceId,
        change: &Command,
        filter: PolicyFilter,
    ) -> Option<Covered> {
        let state = self.data.services.get(id).filter(|_| actor.kind == ActorKind::Person)?;
        let changes_nothing = match change {
            Command::RegisterEndpoint { pool, endpoint, .. } => {
                let owner = self.owner_of_unleased_endpoint(actor, state, &endpoint.name);
                state.has_registered(pool, endpoint, owner.as_ref())
            }
            Command::DeregisterEndpoint { endpoint, .. } => state.spec.endpoint(endpoint).is_none(),
            Command::RegisterLeased(request) => {
                state.lease_change(&actor.lease_id(&request.lease), request).is_none()
            }
            _ => false,
        };
        if changes_nothing {
            return None;
        }
        let labels = labels_of_service(&state.spec, None);
        let policy = self
            .matching_approval_policies(filter)
            .find(|(_, policy)| policy.risk <= Risk::Medium && policy.covers(&labels))?;
        Some(Covered::new(policy, Ask::new(Verb::Report, "service", id)))
    }

    /// Judges a command of the highest risk by the services that it affects.
    fn covering(&self, command: &Command, verb: Verb, filter: PolicyFilter) -> Option<Covered> {
        self.affected_services(command).into_iter().find_map(|service| {
            let labels = labels_of_service(service, None);
            let policy = self
                .matching_approval_policies(filter)
                .find(|(_, policy)| policy.covers(&labels))?;
            Some(Covered::new(policy, Ask::new(verb, "service", &service.id)))
        })
    }

    /// Returns the stored services whose traffic a command can move, now or later.
    pub(super) fn affected_services(&self, command: &Command) -> Vec<&Service> {
        let named = |id: &ServiceId| self.data.services.get(id).map(|state| &*state.spec);
        let stored = |key: &ResourceKey| self.data.resources.get(key).map(|state| &state.spec);
        let mut services: Vec<&Service> = match command.change() {
            Command::DeleteService { id, .. }
            | Command::SetOverride { service: id, .. }
            | Command::Steer { service: id, .. } => named(id).into_iter().collect(),
            Command::ClearOverride { id, .. } => {
                let ended = self.data.overrides.get(id).filter(|one| moves_traffic(&one.order));
                ended.and_then(|one| named(&one.service)).into_iter().collect()
            }
            Command::StartRun(request) => {
                let plan = self.plan_of(&request.of);
                plan.map(|(_, plan)| self.moved_by_plan(&plan)).unwrap_or_default()
            }
            Command::ChangeRun { id, .. } => {
                let run = self.data.runs.get(id).into_iter();
                let plans = run.flat_map(|run| run.children.values().chain([&run.spec]));
                plans.flat_map(|plan| self.services_of(plan)).map(|state| &*state.spec).collect()
            }
            Command::ChangeDrill(DrillChange::Start { drill, .. }) => {
                let drill = Drill::named(&self.data.resources, drill);
                drill.map(|drill| self.moved_by_drill(drill)).unwrap_or_default()
            }
            Command::ApplyResource { resource, .. } => {
                let specs = stored(&resource.key()).into_iter().chain([&resource.spec]);
                specs.flat_map(|spec| self.moved_by(spec)).collect()
            }
            Command::DeleteResource { key, .. } => {
                stored(key).map(|spec| self.moved_by(spec)).unwrap_or_default()
            }
            _ => Vec::new(),
        };
        services.sort_by(|one, other| one.id.cmp(&other.id));
        services.dedup_by(|one, other| one.id == other.id);
        services
    }

    fn moved_by(&self, spec: &ResourceSpec) -> Vec<&Service> {
        match spec {
            ResourceSpec::Plan(plan) => self.moved_by_plan(plan),
            ResourceSpec::Drill(drill) => self.moved_by_drill(drill),
            _ => draining(spec).map(|window| self.drained_by(window)).unwrap_or_default(),
        }
    }

    fn moved_by_plan(&self, plan: &RecoveryPlan) -> Vec<&Service> {
        let mut services = self.services_of(plan);
        for name in plan.children() {
            let child = RecoveryPlan::named(&self.data.resources, name);
            services.extend(child.map(|child| self.services_of(child)).unwrap_or_default());
        }
        services.into_iter().map(|state| &*state.spec).collect()
    }

    fn moved_by_drill(&self, drill: &Drill) -> Vec<&Service> {
        let back = drill.back.as_ref();
        let back = back.and_then(|name| RecoveryPlan::named(&self.data.resources, name));
        let mut services = back.map(|plan| self.moved_by_plan(plan)).unwrap_or_default();
        services.extend(self.services_of_drill(drill).into_iter().map(|state| &*state.spec));
        services
    }

    /// Returns the services that a window can drain. A matcher on a label that changes without an
    /// approval counts as matching: workloads register endpoints, and a set can take a service over.
    fn drained_by(&self, window: &Maintenance) -> Vec<&Service> {
        let Ok(matchers) = window.covers() else { return Vec::new() };
        let is_drained = |service: &&Service| {
            let labels = labels_of_service(service, None);
            service.pools.iter().any(|pool| {
                let region = pool.region.as_ref().map_or("", RegionName::as_str);
                let place = Labels::fitting([("pool", pool.name.as_str()), ("region", region)]);
                matchers.iter().all(|matcher| match matcher.name() {
                    "endpoint" => true,
                    "owner" if service.context.owner.team.is_empty() => true,
                    "pool" | "region" => matcher.matches(&place),
                    _ => matcher.matches(&labels),
                })
            })
        };
        self.data.services.values().map(|state| &*state.spec).filter(is_drained).collect()
    }

    /// Returns `true` for a draining window that region groups inherit. Their services are not
    /// known here.
    fn drains_region_groups(&self, spec: &ResourceSpec) -> bool {
        draining(spec).is_some() && !self.data.ownership.groups.is_empty()
    }

    /// Returns `true` if reverting these provisional changes would affect a covered service.
    pub(crate) fn reverts_covered(&self, run: &Pending) -> bool {
        let policies = || ApprovalPolicy::all(&self.data.resources);
        let is_covered = |service: &Service| {
            let labels = labels_of_service(service, None);
            policies().any(|(_, policy)| policy.covers(&labels))
        };
        let affects = |declared: &Declaration| match declared {
            Declaration::Service(service) => is_covered(service),
            Declaration::Resource(one) => {
                self.drains_region_groups(&one.spec)
                    || self.moved_by(&one.spec).into_iter().any(is_covered)
            }
            Declaration::Zone(_) => false,
        };
        policies().next().is_some()
            && run.changes.iter().any(|undo| {
                let key = undo.name.parse::<DeclarationKey>().ok();
                let stored = key.and_then(|key| self.stored_declaration(&key));
                stored.iter().chain(&undo.before).any(affects)
            })
    }

    /// Checks a provisional change. Errors: it changes a policy, which one person could then revert.
    pub(crate) fn check_keeps_policies(&self, change: &Command) -> Result<(), Rejection> {
        let (key, new) = match change {
            Command::ApplyResource { resource, .. } => (resource.key(), Some(&resource.spec)),
            Command::DeleteResource { key, .. } => (key.clone(), None),
            _ => return Ok(()),
        };
        let stored = self.data.resources.get(&key).map(|state| &state.spec);
        if key.kind != ResourceKind::ApprovalPolicy || stored == new {
            return Ok(());
        }
        let problem = "one person could revert the approval policy; change it without this option";
        Err(Rejection::InvalidSpec(spec_error("confirm_within", problem)))
    }

    /// Hashes what a reviewer of the command relies on: the revisions of what it names, the
    /// services that it affects, and the key that seals its secrets.
    pub(super) fn basis(&self, command: &Command) -> u64 {
        let resources = &self.data.resources;
        let revision_of = |kind, name: &ResourceName| {
            resources.get(&ResourceKey { kind, name: name.clone() }).map(|state| state.revision)
        };
        let of_plan = |name: &ResourceName| -> Vec<Option<u64>> {
            let children = RecoveryPlan::named(resources, name).map(RecoveryPlan::children);
            let mut revisions = Vec::from([revision_of(ResourceKind::Plan, name)]);
            let children = children.into_iter().flatten();
            revisions.extend(children.map(|child| revision_of(ResourceKind::Plan, child)));
            revisions
        };
        // Registrations create no revision in the history.
        let of_service =
            |id: &ServiceId| self.latest_revision(&DeclarationKey::Service(id.clone()).to_string());
        let revisions: Vec<Option<u64>> = match command.change() {
            // An apply replaces registered endpoints, except for those under a lease.
            Command::ApplyService { service, .. } => {
                let declared = self.data.services.get(&service.id).map(|state| state.declared());
                let content =
                    declared.map(|it| stored::hash(&*it, SECOND_PERSON_APPROVAL).prefix());
                Vec::from([of_service(&service.id), content])
            }
            // A move must not end an override that was set after the request.
            Command::Steer { service: id, request: SteerRequest::Move { goal, .. }, .. } => {
                let endable = self.orders_of(id).filter(|stored| match goal {
                    TrafficGoal::Failover(_) | TrafficGoal::Failback => {
                        stored.is_failover() || matches!(stored.order, Order::Pin(_))
                    }
                    TrafficGoal::Undrain(_) => matches!(stored.order, Order::Drain(_)),
                    TrafficGoal::Drain(_) => false,
                });
                Vec::from([of_service(id), endable.map(|stored| stored.id.0).max()])
            }
            Command::DeleteService { id, .. }
            | Command::SetOverride { service: id, .. }
            | Command::RegisterEndpoint { service: id, .. }
            | Command::DeregisterEndpoint { service: id, .. }
            | Command::RegisterLeased(LeasedRegistration { service: id, .. })
            | Command::Steer { service: id, .. } => Vec::from([of_service(id)]),
            Command::StartRun(request) => match &request.of {
                RunOf::Plan(name) => of_plan(name),
                RunOf::Region { .. } => Vec::new(),
            },
            Command::ChangeRun { id, .. } => {
                Vec::from([self.data.runs.get(id).map(|run| run.steps.len() as u64)])
            }
            Command::ChangeDrill(DrillChange::Start { drill: name, .. }) => {
                let drill = Drill::named(resources, name).into_iter();
                let plans = drill.flat_map(|drill| drill.plan.iter().chain(&drill.back));
                plans.flat_map(of_plan).chain([revision_of(ResourceKind::Drill, name)]).collect()
            }
            other => Vec::from([other.declaration().and_then(|key| self.stored_revision(&key))]),
        };
        let services: Vec<&ServiceId> =
            self.affected_services(command).into_iter().map(|service| &service.id).collect();
        let has_secrets = command.proposed().is_some_and(|new| !new.sealed_texts().is_empty());
        let key = self.data.sealing.key.filter(|_| has_secrets);
        stored::hash(&(revisions, services, key), SECOND_PERSON_APPROVAL).prefix()
    }
}

impl Command {
    /// Returns the service or the resource that the command applies.
    pub fn proposed(&self) -> Option<Declaration> {
        match self.change() {
            Self::ApplyService { service, .. } => {
                Some(Declaration::Service(service.clone().into()))
            }
            Self::ApplyResource { resource, .. } => {
                Some(Declaration::Resource(resource.clone().into()))
            }
            _ => None,
        }
    }
}
