//! `DashboardService`: searches and summaries whose responses stay small with many services.

mod index;
mod latency;

use std::sync::Arc;

use holdfast_failover::outages::Outages;
use holdfast_ops::resource::ResourceKind;
use holdfast_present::search::{Entry, Search};
use holdfast_state::View;
use holdfast_state::analysis::dependencies::Dependencies;
use holdfast_types::{ServiceId, Timestamp};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::dashboard_service_server::DashboardService;
use parking_lot::Mutex;
use tokio::task::spawn_blocking;
use tonic::{Request, Response, Status};

use self::index::SearchIndex;
pub use self::latency::LatencySource;
use crate::failover::status::{Lines, cluster_status};
use crate::monitoring::alerts;
use crate::server::caller::{Call, Caller};
use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::{count, page_size, service_id};

/// Most dependents in a response.
const MOST_DEPENDENTS: usize = 1000;

/// DashboardService.
#[derive(Debug)]
pub(crate) struct Dashboard {
    context: Context,
    index: Arc<Mutex<SearchIndex>>,
}

impl Dashboard {
    pub(crate) fn new(context: Context) -> Self {
        Self { context, index: Arc::default() }
    }
}

impl DashboardService for Dashboard {
    async fn search_services(
        &self,
        request: Request<pb::SearchServicesRequest>,
    ) -> Result<Response<pb::SearchServicesResponse>, Status> {
        let Call { caller, within, body, .. } = Call::of(request)?;
        let view = self.context.view(body.consistency, within).await?;
        let (with_status, now) = (body.with_status, self.context.deps.agreement.time());
        let (index, searched, searcher) = (self.index.clone(), view.clone(), caller.clone());
        let has_quorum = self.context.deps.agreement.overview().quorum;
        let probes = self.context.deps.latency.clone().filter(|_| body.with_probes);
        // A search visits every service, so it stays off the threads that vote.
        let searching = spawn_blocking(move || {
            let mut response = search(&index, &searched, &searcher, &body, now, has_quorum)?;
            if let Some(source) = probes {
                for found in &mut response.services {
                    latency::add_recent_probe_results(&*source, &searched, found);
                }
            }
            response.features = body.with_features.then(|| features_in_use(&searched));
            Ok::<_, Refusal>(response)
        });
        let mut response = searching.await.expect("nothing here panics")?;
        response.index = view.answers.index;
        if with_status {
            let view = caller.state_in(view).await;
            let mut alerts = alerts::summary(&self.context, &view).await;
            for line in response.services.iter_mut().filter_map(|found| found.line.as_mut()) {
                let own =
                    line.id.parse().ok().and_then(|id: ServiceId| alerts.acknowledged.remove(&id));
                line.acknowledged = own.unwrap_or_default();
            }
            response.status = Some(cluster_status(&self.context, &caller, &view, "", alerts));
        }
        Ok(at(response.index, response))
    }

    async fn list_dependents(
        &self,
        request: Request<pb::ListDependentsRequest>,
    ) -> Result<Response<pb::ListDependentsResponse>, Status> {
        let call = Call::of(request)?;
        let id = service_id(&call.body.service)?;
        call.caller.check_service(&id)?;
        let view = self.context.view(call.body.consistency, call.within).await?;
        let view = call.caller.state_in(view).await;
        let found = spawn_blocking(move || dependents(&view, &id)).await;
        let found = found.expect("nothing here panics");
        let response = found.ok_or_else(|| Refusal::not_found("service", &call.body.service))?;
        Ok(at(response.index, response))
    }

    async fn get_latency(
        &self,
        request: Request<pb::GetLatencyRequest>,
    ) -> Result<Response<pb::GetLatencyResponse>, Status> {
        Ok(Response::new(latency::collect(&self.context, &Call::of(request)?).await?))
    }
}

fn search(
    index: &Mutex<SearchIndex>,
    view: &Arc<View>,
    caller: &Caller,
    request: &pb::SearchServicesRequest,
    now: Timestamp,
    has_quorum: bool,
) -> Result<pb::SearchServicesResponse, Refusal> {
    let search = Search::new(request).map_err(|(field, why)| Refusal::field(field, why))?;
    let lines = Lines::of(view, now, has_quorum);
    let size = page_size(request.page_size);
    let describe = |entry: &Entry| {
        let id = entry.id.parse::<ServiceId>().ok();
        let status = id.as_ref().and_then(|id| view.services.get(id));
        pb::FoundService {
            line: status.map(|status| lines.service_line_with_full_summary(status, true)),
            uptime: id.and_then(|id| view.outages.get(&id)).map(|outages| uptime(outages, now)),
            ..Default::default()
        }
    };
    if request.ids.is_empty() {
        let mut index = index.lock();
        let entries = index.follow(view, &lines).filter(|(id, _)| caller.reads(id));
        let entries: Vec<&Entry> = entries.map(|(_, entry)| entry).collect();
        return Ok(search.run(&entries, size, describe));
    }
    let named = request.ids.iter().map(|id| service_id(id));
    let named = named.collect::<Result<std::collections::BTreeSet<_>, _>>()?;
    let named = named.iter().filter(|id| caller.reads(id)).filter_map(|id| view.services.get(id));
    let entries: Vec<Entry> = named.map(|status| Entry::of(&lines.line(status, true))).collect();
    Ok(search.run(&entries.iter().collect::<Vec<_>>(), size, describe))
}

fn features_in_use(view: &View) -> pb::FeaturesInUse {
    let has = |kind: ResourceKind| view.resources.iter().any(|(key, _)| key.kind == kind);
    pb::FeaturesInUse {
        incidents: !view.incidents.is_empty(),
        maintenance: has(ResourceKind::Maintenance) || has(ResourceKind::Freeze),
        approvals: has(ResourceKind::ApprovalPolicy) || !view.approvals.is_empty(),
        plans: has(ResourceKind::Plan) || !view.runs.is_empty(),
        slos: has(ResourceKind::Slo),
        zones: !view.zones.is_empty(),
    }
}

fn uptime(outages: &Outages, now: Timestamp) -> pb::Uptime {
    let days = outages.until(now).into_iter().map(|(day, lost)| pb::OutageDay {
        day_at_ms: Outages::begin_of(day).0,
        partial_ms: lost.partial,
        down_ms: lost.major,
    });
    pb::Uptime { since_ms: outages.since.0, days: days.collect() }
}

/// Returns `None` if there is no such service, and none depends on it.
fn dependents(view: &View, id: &ServiceId) -> Option<pb::ListDependentsResponse> {
    let all = Dependencies::of(view.services.values().map(|status| &*status.spec));
    let affected = all.knows(id).then(|| all.impact(id))?;
    let dependents = affected.iter().take(MOST_DEPENDENTS).map(|one| pb::Dependent {
        service: one.service.id.to_string(),
        fails: one.fails,
        depth: count(one.depth),
        through: one.through.to_string(),
        tier: one.service.dns.tier.map(|tier| tier.number().into()),
        team: one.service.context.owner.team.as_str().to_owned(),
    });
    Some(pb::ListDependentsResponse {
        dependents: dependents.collect(),
        total: count(affected.len()),
        cycle: all.cycle_through(id).into_iter().flatten().map(ToString::to_string).collect(),
        single_point_for: count(all.single_point(id).map_or(0, |point| point.dependants.len())),
        index: view.answers.index,
    })
}
