//! StatusService: everything on one page.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_failover::overrides::Override;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::sample::EndpointRole;
use holdfast_failover::status::{EndpointStatus, ServiceStatus};
use holdfast_ops::alert::owner_of;
use holdfast_state::View;
use holdfast_state::analysis::explain::{
    AbstainingObserver, FailingCheck, Unjudged, failing_checks, forced_by, troubled, unjudged,
};
use holdfast_state::analysis::steering_windows::SteeringWindows;
use holdfast_state::analysis::summary::{ServiceSummarizer, reported_placement};
use holdfast_state::recovery::run::PlanRun;
use holdfast_types::logic_version::CNAME_FLATTENING;
use holdfast_types::spec::Tier;
use holdfast_types::{AgentId, EndpointName, ServiceId, Timestamp};
use holdfast_wire::Convert as _;
use holdfast_wire::convert::part_pause;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::status_service_server::StatusService;
use tonic::{Request, Response, Status};

use super::summary;
use crate::consensus::GroupOverview;
use crate::monitoring::alerts::{self, AlertSummary};
use crate::monitoring::{incidents, journeys, status_pages};
use crate::recovery::plans;
use crate::server::caller::{Call, Caller};
use crate::server::context::{Context, at};
use crate::server::services::{count, in_namespace, service_id};

/// StatusService.
#[derive(Debug)]
pub(crate) struct Overview(pub(crate) Context);

impl StatusService for Overview {
    async fn get_status(
        &self,
        request: Request<pb::GetStatusRequest>,
    ) -> Result<Response<pb::GetStatusResponse>, Status> {
        let call = Call::of(request)?;
        let only = Some(call.body.service.as_str()).filter(|id| !id.is_empty());
        let only = only.map(service_id).transpose()?;
        let whole = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.state_in(whole.clone()).await;
        let mut alerts = alerts::summary(&self.0, &view).await;
        let namespace = &call.body.namespace;
        let agreement = &self.0.deps.agreement;
        // A plan that the caller may not read still decides whether a service fails over.
        let lines = Lines::of(&whole, agreement.time(), agreement.overview().quorum);
        let line = if only.is_some() { Lines::service_line_with_full_summary } else { Lines::line };
        let services = view
            .services
            .iter()
            .filter(|(id, _)| in_namespace(id, namespace) && only.iter().all(|only| only == *id))
            .map(|(id, status)| pb::ServiceLine {
                acknowledged: alerts.acknowledged.remove(id).unwrap_or_default(),
                ..line(&lines, status, call.body.details)
            })
            .collect();
        let cluster = cluster_status(&self.0, &call.caller, &view, namespace, alerts);
        Ok(at(cluster.index, pb::GetStatusResponse { services, ..cluster }))
    }

    async fn preview_status_page(
        &self,
        request: Request<pb::PreviewStatusPageRequest>,
    ) -> Result<Response<pb::PreviewStatusPageResponse>, Status> {
        let response = status_pages::preview(&self.0, self.0.call(request)?).await?;
        Ok(at(response.index, response))
    }
}

/// Returns the status without its services.
pub(crate) fn cluster_status(
    context: &Context,
    caller: &Caller,
    view: &Arc<View>,
    namespace: &str,
    alerts: AlertSummary,
) -> pb::GetStatusResponse {
    let (overview, node) = (context.deps.agreement.overview(), context.deps.facts.identity());
    pb::GetStatusResponse {
        lockdown: view.elevations.lockdown.as_ref().map(holdfast_wire::Convert::to_proto),
        cluster: node.cluster,
        node: node.name,
        leader: overview.leader.map(|id| name_of(view, &overview, id)).unwrap_or_default(),
        term: overview.term,
        index: view.answers.index,
        at_ms: view.answers.at.0,
        quorum: overview.quorum,
        pause: view.pause.as_ref().map(holdfast_wire::Convert::to_proto),
        warm_up_until_ms: view.warm_up_until.0,
        services: Vec::new(),
        troubled: troubled(view).into_iter().map(|one| observer(view, one)).collect(),
        alerts: alerts.unanswered,
        pauses: view.pauses.iter().map(part_pause).collect(),
        unled_incidents: incidents::unled(view),
        open_incidents: count(view.incidents.values().filter(|one| one.is_open()).count()),
        changes_refused: context.deps.facts.changes_refused().unwrap_or_default(),
        journeys: journeys::lines(view, namespace),
        offline_orders: super::offline_overrides::orders(context, |id| {
            in_namespace(id, namespace) && caller.reads(id)
        }),
        evacuations: summary::evacuations(view),
        unheard_alerts: alerts.unheard,
        monitoring_stopped: view.monitoring_stopped,
        runs: plans::list(view, context.deps.agreement.time(), PlanRun::is_open),
    }
}

/// Makes the lines of a view's services.
pub(crate) struct Lines<'a> {
    view: &'a View,
    windows: SteeringWindows<'a>,
    overrides: BTreeMap<&'a ServiceId, Vec<&'a Override>>,
    summarizer: ServiceSummarizer<'a>,
    now: Timestamp,
}

impl<'a> Lines<'a> {
    pub(crate) fn of(view: &'a View, now: Timestamp, has_quorum: bool) -> Self {
        let mut overrides: BTreeMap<&ServiceId, Vec<&Override>> = BTreeMap::new();
        view.overrides
            .values()
            .for_each(|one| overrides.entry(&one.service).or_default().push(one));
        let summarizer = ServiceSummarizer::new(view, now, has_quorum);
        Self { view, windows: SteeringWindows::of(view), overrides, summarizer, now }
    }

    /// Like [`Self::line`], but with the full summary.
    pub(crate) fn service_line_with_full_summary(
        &self,
        status: &ServiceStatus,
        with_details: bool,
    ) -> pb::ServiceLine {
        let summary = summary::encode_full_summary(
            &self.summarizer.summarize(status),
            self.view,
            status,
            self.now,
        );
        pb::ServiceLine { summary: Some(summary), ..self.line(status, with_details) }
    }

    /// Returns the line of a service, without its acknowledged alerts.
    pub(crate) fn line(&self, status: &ServiceStatus, with_details: bool) -> pb::ServiceLine {
        let overrides = self.overrides.get(&status.spec.id).map_or(&[][..], Vec::as_slice);
        pb::ServiceLine {
            windows: self.windows.covering(&status.spec).iter().map(ToString::to_string).collect(),
            details: with_details.then(|| details(self.view, status, overrides)),
            summary: Some(summary::encode_brief_summary(&self.summarizer.summarize(status))),
            expired_leases: expired_leases(status),
            flapping: flapping(status, self.now),
            ..line(self.view, status, overrides)
        }
    }
}

/// An agent's name, or its number where no name is known yet.
fn name_of(view: &View, overview: &GroupOverview, id: AgentId) -> String {
    let member = overview.members.iter().find(|member| member.id == id);
    let known = member.map(|member| member.name.clone()).filter(|name| !name.is_empty());
    known
        .or_else(|| view.agents.get(&id).map(|agent| agent.name.to_string()))
        .unwrap_or_else(|| id.to_string())
}

fn line(view: &View, status: &ServiceStatus, orders: &[&Override]) -> pb::ServiceLine {
    let spec = &status.spec;
    let with = |verdict| status.endpoints.iter().filter(|e| e.verdict == verdict).count();
    let policy = spec.policy.label();
    let grant = status.authorization.as_deref();
    let blocked = status.blocked.as_ref().map(|blocked| blocked.reason.to_proto());
    let forced = forced_by(orders.iter().copied(), status);
    let standbys = || status.endpoints.iter().filter(|one| status.excludes_by_role(one));
    let failing = status.selection.failing_family(spec, &status.hosts, |name| {
        status.has_failed(name) || forced.get(name) == Some(&Verdict::Down)
    });
    let primaries = status.endpoints.iter().filter(|one| one.role == Some(EndpointRole::Primary));
    let lagging = standbys().filter(|one| one.role == Some(EndpointRole::Lagging));
    let unresolved = spec.host_names().filter(|name| {
        view.answers.logic_version >= CNAME_FLATTENING
            && status.hosts.0.get(name).is_none_or(|host| host.agent.is_none())
    });
    pb::ServiceLine {
        id: spec.id.to_string(),
        dns_name: if spec.dns.is_nameless() { String::new() } else { spec.dns.name.to_string() },
        policy: policy.to_owned(),
        active: status.selection.reported_pool().map(ToString::to_string),
        basis: status.selection.basis.to_proto(),
        refused: status.selection.refused || grant.is_some_and(|grant| grant.active().is_none()),
        writer: status.writer.as_deref().map(holdfast_wire::convert::writer_status),
        authorization: grant.map(|grant| grant.to_proto()),
        served: count(status.selection.served.len()),
        up: count(with(Verdict::Up)),
        down: count(with(Verdict::Down)),
        unknown: count(with(Verdict::Unknown)),
        stale: status.endpoints.iter().any(|endpoint| endpoint.stale),
        partial: status.endpoints.iter().any(|endpoint| endpoint.partial),
        epoch: status.epoch.0,
        selected_at_ms: status.selected_at.0,
        blocked: blocked.unwrap_or(pb::BlockReason::Unspecified as i32),
        blocked_until_ms: status.blocked.as_ref().and_then(|it| it.until).map(|until| until.0),
        overrides: count(orders.len()),
        unjudged: unjudged(status).into_iter().map(check).collect(),
        served_down: count(
            status
                .endpoints
                .iter()
                .filter(|one| one.verdict == Verdict::Down && is_served(status, one))
                .count(),
        ),
        several_primaries: primaries.count() > 1,
        no_primary: status.lacks_primary(),
        served_standbys: count(standbys().filter(|one| is_served(status, one)).count()),
        lagging: lagging.map(|one| one.endpoint.to_string()).collect(),
        counted: Some(counted(status, orders)),
        placement: reported_placement(view, status).map(|placed| placed.to_proto()),
        fault: status.guidance.fault.as_deref().map(holdfast_wire::Convert::to_proto),
        rerouted: status
            .rerouting
            .rerouted_regions(&status.selection, &status.hosts)
            .map(ToString::to_string)
            .collect(),
        family: status.selection.family.as_deref().map(holdfast_wire::Convert::to_proto),
        failing_family: failing.map(|family| family.to_proto()),
        unresolved: unresolved.map(ToString::to_string).collect(),
        failing_checks: failing_checks(status).iter().map(failing_check).collect(),
        capacity_percent: status.shortage(),
        ..Default::default()
    }
}

fn expired_leases(status: &ServiceStatus) -> Vec<String> {
    let expired = status.leased.values().filter(|lease| lease.expired).map(|lease| &lease.id);
    BTreeSet::from_iter(expired).into_iter().cloned().collect()
}

fn flapping(status: &ServiceStatus, now: Timestamp) -> Vec<String> {
    let flaps = |one: &&EndpointStatus| status.flapping_until(one).is_some_and(|until| now < until);
    status.endpoints.iter().filter(flaps).map(|one| one.endpoint.to_string()).collect()
}

fn failing_check(one: &FailingCheck<'_>) -> pb::FailingCheck {
    let endpoints = one.endpoints.iter().filter(|_| one.check.address.is_none());
    pb::FailingCheck {
        check: one.check.name.to_string(),
        endpoints: endpoints.map(ToString::to_string).collect(),
        cause: one.cause.clone(),
        summary: one.describe(),
    }
}

fn is_served(status: &ServiceStatus, one: &EndpointStatus) -> bool {
    status.selection.served.iter().any(|served| served.endpoint == one.endpoint)
}

/// Counts the endpoints by what an order forces, else by their verdicts.
fn counted(status: &ServiceStatus, orders: &[&Override]) -> pb::EndpointCounts {
    let forced = forced_by(orders.iter().copied(), status);
    let mut counts = pb::EndpointCounts { forced: count(forced.len()), ..Default::default() };
    for one in &status.endpoints {
        match forced.get(&one.endpoint).copied().unwrap_or(one.verdict) {
            Verdict::Up => counts.up += 1,
            Verdict::Unknown => counts.unknown += 1,
            Verdict::Down => {
                counts.down += 1;
                counts.served_down += u32::from(is_served(status, one));
            }
        }
    }
    counts
}

fn details(view: &View, status: &ServiceStatus, orders: &[&Override]) -> pb::ServiceDetails {
    let (spec, forced) = (&status.spec, forced_by(orders.iter().copied(), status));
    let down = status
        .endpoints
        .iter()
        .filter(|one| forced.get(&one.endpoint).copied().unwrap_or(one.verdict) == Verdict::Down);
    let down: BTreeSet<&EndpointName> = down.map(|one| &one.endpoint).collect();
    let (mut regions, mut down_in) = (BTreeSet::new(), BTreeSet::new());
    for pool in &spec.pools {
        let region = pool.region.as_ref().map(ToString::to_string);
        if pool.endpoints.iter().any(|one| down.contains(&one.name)) {
            down_in.insert(region.clone().unwrap_or_else(|| pool.name.to_string()));
        }
        regions.extend(region);
    }
    let (mut lost, mut all) = (0.0, 0.0);
    for one in &status.selection.served {
        all += f64::from(one.weight);
        lost += if down.contains(&one.endpoint) { f64::from(one.weight) } else { 0.0 };
    }
    let set = view.owners.get(&format!("service/{}", spec.id));
    let labels = spec.context.metadata.labels.clone().into_iter();
    pb::ServiceDetails {
        tier: spec.dns.tier.map(Tier::number).map(u32::from),
        owner: owner_of(spec, set).to_owned(),
        regions: regions.into_iter().collect(),
        down_in: down_in.into_iter().collect(),
        lost_share: if status.selection.refused { 1.0 } else { lost / f64::max(all, 1.0) },
        needs: spec.context.depends_on.iter().map(|one| one.service.to_string()).collect(),
        labels: labels.map(|(name, value)| pb::MetadataEntry { name, value }).collect(),
    }
}

fn check(one: Unjudged) -> pb::UnjudgedCheck {
    pb::UnjudgedCheck {
        check: one.check.to_string(),
        endpoint: one.endpoint.to_string(),
        endpoints: count(one.endpoints),
        next_step: one.why.kind.next_step().to_owned(),
        why: Some(one.why.to_proto()),
    }
}

fn observer(view: &View, one: AbstainingObserver) -> pb::TroubledObserver {
    let name = view.agents.get(&one.agent).map(|agent| agent.name.to_string());
    pb::TroubledObserver {
        agent: name.unwrap_or_else(|| one.agent.to_string()),
        checks: count(one.checks),
        next_step: one.why.kind.next_step().to_owned(),
        why: Some(one.why.to_proto()),
    }
}
