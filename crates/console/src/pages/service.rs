//! One service: its summary first, then its endpoints, alerts, history and configuration.

use holdfast_present::summary::is_drained;
use holdfast_present::traffic::Situation;
use holdfast_present::{events, humanize, service};
use holdfast_types::ServiceId;
use holdfast_types::spec::Service;
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use super::services::shown_name;
use super::{Shown, alerts, overrides, search, slos, summary, teams, windows};
use crate::api::{Api, Problem, STALE, rpc};
use crate::command::CommandLine;
use crate::query::link;
use crate::view::time::{self, MINUTE_MS};
use crate::view::{Bars, Cell, Grid, Link, PAGE_ROWS, Pager, Panel, Part, Screen, Shade};
use crate::visit::{Gathered, Visit};

/// Days of the uptime bars; the cluster keeps no more.
const DAYS: u64 = 90;
/// How often recent probes are reloaded while the service does not change.
const PROBE_REFRESH_MS: u64 = 10_000;

pub(crate) fn link_to(id: &str) -> String {
    link("service", &[("id", id)])
}

/// What the pages and actions of one service read.
#[derive(Debug)]
pub(crate) struct ServiceData {
    /// Calls the service's group.
    pub api: Api,
    pub spec: pb::Service,
    pub now: Situation,
    shortfall: String,
    uptime: Option<pb::Uptime>,
    overrides: pb::ListOverridesResponse,
}

impl ServiceData {
    pub(crate) async fn read(
        visit: &Visit<'_>,
        id: &str,
        consistency: i32,
    ) -> Result<Self, Problem> {
        let id = id.parse::<ServiceId>().map_err(Problem::invalid)?.to_string();
        Self::read_from(visit.named().about("service", &id), &id, consistency, visit.now_ms).await
    }

    pub(crate) async fn read_from(
        api: Api,
        id: &str,
        consistency: i32,
        now_ms: u64,
    ) -> Result<Self, Problem> {
        let (service, ids) = (id.to_owned(), vec![id.to_owned()]);
        let search = pb::SearchServicesRequest { consistency, ids, ..<_>::default() };
        let get = pb::GetServiceRequest { consistency, service: service.clone() };
        let (entry, overrides, found) = tokio::join!(
            rpc!(api, registry.get_service(get)),
            rpc!(api, overrides.list_overrides(pb::ListOverridesRequest { consistency, service })),
            search::in_group(api.clone(), search),
        );
        let (entry, overrides) = (entry?.service.unwrap_or_default(), overrides?);
        let found = found?.services.pop().unwrap_or_default();
        let runs = match found.line.as_ref().is_some_and(|line| line.placement.is_some()) {
            true => {
                let open = pb::ListRunsRequest { consistency, ..<_>::default() };
                rpc!(api, plans.list_runs(open)).await?.runs
            }
            false => Vec::new(),
        };
        let cluster = pb::GetStatusResponse {
            services: found.line.into_iter().collect(),
            pause: overrides.pause.clone(),
            pauses: overrides.pauses.clone(),
            runs,
            ..<_>::default()
        };
        let (spec, status) = (entry.spec.unwrap_or_default(), entry.status.unwrap_or_default());
        let known = Service::from_proto(spec.clone()).map_err(|error| {
            Problem::invalid(format!("this release cannot read service {id}: {error}"))
        })?;
        let now = Situation::new(known, status, overrides.overrides.clone(), cluster, now_ms);
        Ok(Self {
            api,
            spec,
            now,
            shortfall: entry.recovery_shortfall,
            uptime: found.uptime,
            overrides,
        })
    }

    /// Returns each endpoint with its pool and its status.
    pub(super) fn endpoints(&self) -> Vec<(&pb::Pool, &pb::Endpoint, &pb::EndpointStatus)> {
        let all =
            self.spec.pools.iter().flat_map(|pool| pool.endpoints.iter().map(move |it| (pool, it)));
        let status = |name: &str| self.now.status.endpoints.iter().find(|it| it.endpoint == name);
        all.filter_map(|(pool, one)| Some((pool, one, status(&one.name)?))).collect()
    }

    /// Returns the name of the maintenance window that drains an endpoint.
    fn draining_maintenance_name(&self, pool: &str, endpoint: &str) -> Option<&str> {
        let overrides = self.now.line.summary.iter().flat_map(|summary| &summary.overrides);
        overrides
            .filter(|it| it.state() == pb::OverrideState::Effective)
            .filter_map(|it| it.record.as_ref())
            .filter(|it| {
                it.source() == pb::OverrideSource::Maintenance
                    && it.effect() == pb::OverrideEffect::Drain
            })
            .find(|it| {
                it.pools.iter().any(|name| name == pool)
                    || it.endpoints.iter().any(|name| name == endpoint)
            })
            .map(|record| record.name.as_str())
    }

    /// Returns `true` if maintenance windows drain all endpoints of a pool.
    pub(super) fn is_in_maintenance(&self, pool: &pb::Pool) -> bool {
        !pool.endpoints.is_empty()
            && pool
                .endpoints
                .iter()
                .all(|it| self.draining_maintenance_name(&pool.name, &it.name).is_some())
    }

    pub(super) fn is_served(&self, endpoint: &str) -> bool {
        let mut served = self.now.status.selection.iter().flat_map(|selection| &selection.served);
        served.any(|one| one.endpoint == endpoint)
    }
}

/// Returns the frame of a page that shows one aspect of a service.
pub(super) fn about(id: &str, title: String) -> Screen {
    let actions = vec![Link::new(format!("Service {id}"), link_to(id))];
    Screen { actions, is_still: true, ..Screen::new("Services", title) }
}

pub(super) async fn page(visit: &Visit<'_>) -> Shown {
    let data = ServiceData::read(visit, visit.query.get("id"), STALE).await?;
    let (id, group) = (data.spec.id.as_str(), data.api.group());
    let labels =
        [("namespace", data.now.spec.id.namespace()), ("service", data.now.spec.id.name())];
    let (firing, slos) = tokio::join!(
        alerts::in_group(data.api.clone(), &labels, false),
        slos::of_service(&data.api, id)
    );
    let firing = Gathered::of(group, firing);
    let mut summary = summary::of(&visit.pulse, &data);
    super::approvals::add_pending(&mut summary, &firing.items(|all| &all.alerts));
    let state =
        if visit.pulse.is_current(group) { service::state(&data.now.line) } else { "unknown" };
    summary.actions.extend(alerts::most_urgent(visit, &firing));
    let overrides = Gathered::of(group, Ok(data.overrides.clone()));
    let later = |title: &str, page: &str, version: String| {
        let kept = ["window", "check", "page", "in"].map(|name| (name, visit.query.get(name)));
        Panel::later(title, link(page, &[&[("id", id), ("v", &version)], &kept[..]].concat()))
    };
    let minute = visit.now_ms / MINUTE_MS;
    let changes = changes(&data);
    let probe_version = format!("{changes}-{}", visit.now_ms / PROBE_REFRESH_MS);
    let screen = Screen {
        badges: vec![Cell::state(state)],
        summary: Some(summary),
        tools: tools(visit, &data),
        ..Screen::new("Services", id)
    };
    Ok(screen.with([
        endpoints(visit, &data),
        later("Recent probes", "latency", probe_version.clone()),
        alerts::panel(visit, &firing, &labels),
        overrides::panel(visit, &overrides, Some(&data.spec)),
        later("Latency by region", "latency", probe_version),
        later("History", "history", format!("{changes}-{minute}")),
        Panel::new("Uptime")
            .and(data.uptime.iter().map(|it| Part::Uptime(Bars::new(it, DAYS, visit.now_ms)))),
        slos,
        later("Latest events", "history", format!("{changes}-{minute}")).half(),
        later("Routing decision", "explain", format!("{changes}-{minute}")).half(),
        pools(&data).half(),
        later("Dependents", "impact", String::new()).half(),
        configuration(&data),
    ]))
}

/// Returns a text that changes with the health, the answer and the overrides of a service.
fn changes(data: &ServiceData) -> String {
    let status = &data.now.status;
    let latest = status.endpoints.iter().map(|one| one.since_ms).max().unwrap_or_default();
    format!("{}-{}-{}", status.epoch, latest.max(status.decided_at_ms), data.now.overrides.len())
}

fn tools(visit: &Visit<'_>, data: &ServiceData) -> Vec<Link> {
    let id = data.spec.id.as_str();
    let name = id.replace('/', "-");
    let silence = [("name", name.as_str()), ("service", id)];
    let mut tools = overrides::resume_links(&data.overrides, &data.spec);
    if data.now.paused_until_ms.is_none() {
        tools.push(Link::change("Pause", "pause", &[("service", id)]));
    }
    tools.push(Link::change("Silence", "silence", &silence));
    tools.push(windows::schedule_maintenance_link(id));
    tools.push(Link::change("Open incident", "open-incident", &[("service", id)]));
    tools.push(Link::new("Incidents", link("incidents", &[("service", id)])));
    tools.extend(data.spec.owner.as_ref().and_then(|it| Link::external("Runbook", &it.runbook)));
    tools.extend(visit.shared.grafana.as_ref().map(|grafana| grafana.service(id)));
    tools
}

fn endpoints(visit: &Visit<'_>, data: &ServiceData) -> Panel {
    let (id, mut all) = (data.spec.id.as_str(), data.endpoints());
    // Rows of one page keep their positions; of several pages, the first has the problems.
    if all.len() > PAGE_ROWS {
        all.sort_by_key(|(.., status)| Shade::of(&humanize::verdict(status.verdict)));
    }
    let pager = Pager::of(all.len(), "service", &visit.query);
    let regions = all.iter().flat_map(|(.., status)| &status.regions);
    let regions: std::collections::BTreeSet<&str> =
        regions.map(|one| one.region.as_str()).collect();
    let titles: Vec<String> = regions.iter().map(|region| format!("~From {region}")).collect();
    let titles = ["Endpoint", "Health", "Traffic"].into_iter().chain(titles.iter().map(|it| &**it));
    let mut grid = Grid::new(&titles.chain(["Notes"]).collect::<Vec<_>>());
    for (pool, endpoint, status) in &all[pager.shown.clone()] {
        let since = time::since(status.since_ms, visit.now_ms);
        let place = format!("pool {} · {}", pool.name, service::address(endpoint));
        let health = Cell::state(&humanize::verdict(status.verdict));
        let cells = [
            Cell::new(&endpoint.name).detail(place),
            if since.is_empty() { health } else { health.detail(format!("for {since}")) },
            traffic_cell(data, &pool.name, &endpoint.name),
        ];
        let sights = regions.iter().map(|region| sight(status, region));
        let cells = cells.into_iter().chain(sights).chain([Cell::new(notes(data, status))]);
        let in_maintenance = data.draining_maintenance_name(&pool.name, &endpoint.name).is_some();
        let what = format!("endpoint/{}", endpoint.name);
        grid.push(cells).push(drain(data, &what, &endpoint.name, in_maintenance));
    }
    let panel = Panel::new("Endpoints").command(&CommandLine::of("status").name(id)).table(grid);
    panel
        .and((!pager.links.is_empty()).then_some(Part::Pager(pager)))
        .or("No endpoints yet. Add some with holdfast edit service NAME.")
}

fn traffic_cell(data: &ServiceData, pool: &str, endpoint: &str) -> Cell {
    if data.is_served(endpoint) {
        return Cell::new("serving");
    }
    let drained = Cell::shaded("drained", Shade::Warn);
    match data.draining_maintenance_name(pool, endpoint) {
        Some(window) => drained.detail(format!("by window {window}")),
        None if is_drained(&data.now.line, pool, endpoint) => drained,
        None if data.now.left_by_failover().iter().any(|it| it.name.as_str() == endpoint) => {
            Cell::new("no traffic").detail("after a manual failover")
        }
        None => Cell::new("no traffic"),
    }
}

/// Returns the button that drains an endpoint or pool, undrains it, or leads to its window.
fn drain(data: &ServiceData, what: &str, about: &str, in_maintenance: bool) -> Link {
    let mut drains = data.now.drains_for(holdfast_present::traffic::Purpose::Maintenance);
    let is_drained = drains.any(|(_, scope)| scope.argument() == what);
    if in_maintenance && !is_drained {
        return Link::new("Show window", "maintenance").about(about);
    }
    let (label, kind) = if is_drained { ("Undrain", "undrain") } else { ("Drain", "drain") };
    Link::change(label, kind, &[("service", &data.spec.id), ("what", what)]).about(about)
}

fn sight(status: &pb::EndpointStatus, region: &str) -> Cell {
    let seen = status.regions.iter().find(|one| one.region == region);
    seen.map_or_else(Cell::default, |one| {
        Cell::state(match one.sight() {
            pb::Sight::Up => "up",
            pb::Sight::Down => "down",
            pb::Sight::Abstains => "cannot_check",
            pb::Sight::Silent | pb::Sight::Unspecified => "no_data",
        })
    })
}

fn notes(data: &ServiceData, status: &pb::EndpointStatus) -> String {
    let opinions = || status.checks.iter().flat_map(|check| &check.opinions);
    let mut notes =
        Vec::from_iter(opinions().find_map(|it| it.failure.as_ref()).map(events::failure));
    let abstention = opinions().find_map(|one| one.abstention.as_ref());
    notes.extend(
        abstention.map(|why| format!("not evaluated: {}", humanize::abstention(Some(why)))),
    );
    notes.extend(status.role.map(humanize::endpoint_role));
    notes.extend(
        status.weight_percent.map(|percent| format!("limited to {percent}% of its weight")),
    );
    notes.extend(
        status.lease.as_ref().map(|lease| {
            format!("lease {}{}", lease.id, if lease.expired { " expired" } else { "" })
        }),
    );
    let flags = [
        (status.ejected, "ejected"),
        (status.flapping_until_ms.is_some_and(|until| until > data.now.at_ms), "flapping"),
        (status.stale, "stale health status"),
        (status.partial, "observers disagree"),
    ];
    notes.extend(flags.into_iter().filter(|flag| flag.0).map(|flag| flag.1.to_owned()));
    notes.join("; ")
}

fn pools(data: &ServiceData) -> Panel {
    let mut grid = Grid::new(&["Pool", "Region", "Priority", "Endpoints"]);
    for pool in &data.spec.pools {
        let about = format!("pool {}", pool.name);
        let pin = Link::change("Pin", "pin", &[("service", &data.spec.id), ("what", &pool.name)]);
        let cells = [
            Cell::new(&pool.name),
            Cell::maybe(pool.region.as_ref()),
            Cell::new(pool.priority),
            Cell::new(pool.endpoints.len()),
        ];
        let drain =
            drain(data, &format!("pool/{}", pool.name), &about, data.is_in_maintenance(pool));
        grid.push(cells).extend([pin.about(&about), drain]);
    }
    Panel::new("Pools").command(&CommandLine::of("endpoint list").name(&data.spec.id)).table(grid)
}

fn configuration(data: &ServiceData) -> Panel {
    let spec = &data.spec;
    let (rules, owner) =
        (spec.failover.clone().unwrap_or_default(), spec.owner.clone().unwrap_or_default());
    let dns = spec.dns.clone().unwrap_or_default();
    let needs: Vec<&str> = spec.depends_on.iter().map(|one| one.service.as_str()).collect();
    let (mode, failback) = (humanize::mode(rules.mode), humanize::failback(rules.failback));
    let [hold, cool] = [rules.hold_down_ms, rules.cooldown_ms].map(humanize::seconds);
    let name = match Cell::new(shown_name(&dns.name)) {
        name if dns.external => name.detail("external: Holdfast's DNS does not answer for it"),
        name => name.link(link("dns", &[("name", &dns.name)])),
    };
    let labels: Vec<String> =
        spec.labels.iter().map(|it| format!("{}={}", it.name, it.value)).collect();
    let facts = [
        ("DNS name", name),
        ("Policy", Cell::new(service::policy(spec))),
        (
            "Failover",
            Cell::new(format!("{mode}, failback {failback}, hold-down {hold}, cooldown {cool}")),
        ),
        ("Tier", Cell::maybe(dns.tier)),
        ("Team", Cell::new(&owner.team).link(teams::link_to(&owner.team))),
        ("Escalation", Cell::new(owner.escalation)),
        ("Chat", Cell::new(owner.chat)),
        ("Runbook", Cell::new(owner.runbook)),
        ("Depends on", Cell::new(needs.join(", "))),
        ("Labels", Cell::new(labels.join(", "))),
        ("Recovery", Cell::new(&data.shortfall)),
        ("Group", Cell::new(data.api.group())),
    ];
    let checks = spec.checks.iter().map(|check| {
        let [every, timeout] = [check.interval_ms, check.timeout_ms].map(humanize::seconds);
        let path = match &check.kind {
            Some(pb::check::Kind::Http(http)) => format!(" {}", http.path),
            _ => String::new(),
        };
        let (name, kind, fall, rise) = (&check.name, service::kind(check), check.fall, check.rise);
        let text = format!(
            "{name}: {kind}{path} every {every}, timeout {timeout}; down after {fall} failed \
             and up after {rise} passed in a row"
        );
        ("Check", Cell::new(text))
    });
    let manifest = CommandLine::of("service get").name(&spec.id).option("manifest", "yaml");
    Panel::new("Configuration")
        .command(&manifest)
        .with(Part::facts(facts.into_iter().chain(checks)))
}
