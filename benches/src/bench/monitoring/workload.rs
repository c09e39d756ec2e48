//! The load of `monitoring`: many teams, each with ten alerts and one declaration of each kind.

use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use holdfast_ops::resource::ResourceKind;
use holdfast_ops::resource::ResourceKind::{
    AlertRoute, Exclusion, Freeze, IncidentRule, Journey, Maintenance, Receiver, Silence, Slo,
    StatusPage, Watchdog,
};
use holdfast_types::Timestamp;
use holdfast_types::time::millis;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::PROBING;
use crate::api::Api;
use crate::bench::alerts::SECRET;
use crate::bench::alerts::outside::{accept, alert, report};
use crate::bench::stage::{SERVICE, Stage};
use crate::process::Process;
use crate::spec::{self, Probing};
use crate::{port, site, wall};

/// The monitoring kinds, each after those that it refers to.
const KINDS: [ResourceKind; 11] = [
    Receiver,
    AlertRoute,
    Silence,
    IncidentRule,
    Maintenance,
    Freeze,
    Exclusion,
    Slo,
    Journey,
    StatusPage,
    Watchdog,
];
/// Services that the teams share. The first one fails over.
const SERVICES: u64 = 50;
/// Addresses of the other services, which stay healthy.
const STEADY: [Ipv4Addr; 2] = [Ipv4Addr::new(127, 0, 3, 1), Ipv4Addr::new(127, 0, 4, 1)];
const ALERTS_PER_TEAM: u64 = 10;
/// Clients that fill the cluster at once.
const WRITERS: usize = 16;
const DAY: Duration = Duration::from_secs(86_400);

/// Declares and changes the monitoring of all teams, and receives their notifications.
#[derive(Debug)]
pub(super) struct Workload {
    api: Api,
    calls: SocketAddr,
    webhook: SocketAddr,
    teams: u64,
    begun: Timestamp,
    _site: Process,
    _receiving: JoinSet<()>,
}

impl Workload {
    /// Starts the webhook and declares the services, which the idle cluster has too.
    pub(super) async fn prepare(stage: &Stage, teams: u64) -> Result<Self> {
        let (api, port) = (stage.cluster.api.clone(), port::common(&STEADY)?);
        let [a, b] = STEADY.map(|address| SocketAddr::from((address, port)));
        let site = site::start("site-steady", &[a, b], stage.cluster.dir()).await?;
        let check = spec::http(Probing { interval: Duration::from_secs(10), ..PROBING });
        for team in 1..SERVICES.min(teams) {
            let service = spec::service(&service_of(team), spec::two_pools(a, b), check.clone());
            api.apply_service(service).await?;
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (webhook, mut receiving) = (listener.local_addr()?, JoinSet::new());
        receiving.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(accept(stream));
            }
        });
        let calls = stage.cluster.agents.first().context("there are agents")?.addresses.calls;
        let begun = Timestamp(millis(wall::now()));
        Ok(Self { api, calls, webhook, teams, begun, _site: site, _receiving: receiving })
    }

    /// Declares everything, and then reports the alerts.
    pub(super) async fn fill(self: &Arc<Self>) -> Result<()> {
        for kind in KINDS {
            let (begun, mut writers) = (Instant::now(), JoinSet::new());
            for first in 0..WRITERS as u64 {
                writers.spawn(self.clone().declare_share(kind, first));
            }
            writers.join_all().await.into_iter().collect::<Result<()>>()?;
            eprintln!("{} {} declared in {:.1?}", self.teams, kind.plural(), begun.elapsed());
        }
        let alerts = (0..self.teams)
            .flat_map(|team| (0..ALERTS_PER_TEAM).map(move |host| alert_of(team, host)));
        for part in alerts.collect::<Vec<_>>().chunks(200) {
            report(self.calls, part.to_vec()).await?;
        }
        Ok(())
    }

    async fn declare_share(self: Arc<Self>, kind: ResourceKind, first: u64) -> Result<()> {
        for team in (first..self.teams).step_by(WRITERS) {
            self.declare(kind, team, 0).await?;
        }
        Ok(())
    }

    /// Changes each declaration of one team after the other, and replaces one of its alerts.
    pub(super) async fn keep_changing(
        &self,
        every: Duration,
        changes: &mut u64,
    ) -> Result<Infallible> {
        loop {
            let turn = *changes / KINDS.len() as u64;
            let (team, round) = (turn % self.teams, turn / self.teams);
            for kind in KINDS {
                let next = Instant::now() + every;
                self.declare(kind, team, round + 1).await?;
                *changes += 1;
                sleep_until(next).await;
            }
            let mut ended = alert_of(team, round);
            ended["endsAt"] = self.begun.to_string().into();
            report(self.calls, vec![ended, alert_of(team, round + ALERTS_PER_TEAM)]).await?;
        }
    }

    async fn declare(&self, kind: ResourceKind, team: u64, version: u64) -> Result<()> {
        let (name, mut spec) = (format!("team{team}"), self.spec(kind, team, version)?);
        self.api.apply_resource_as("author", kind, &name, spec.clone()).await?;
        if kind == Exclusion {
            spec["approved_by"] = "approver".into();
            self.api.apply_resource_as("approver", kind, &name, spec).await?;
        }
        Ok(())
    }

    /// Returns a declaration. Each version has other patterns, so that it is compiled again.
    fn spec(&self, kind: ResourceKind, team: u64, version: u64) -> Result<Value> {
        let like = |label: &str, pattern: &str| [format!("{label}=~\"{pattern}(v{version})?\"")];
        let hosts = |pattern: &str| like("instance", &format!("team{team}-{pattern}"));
        let (name, service) = (format!("team{team}"), service_of(team));
        let url = format!("http://{}/{team}/{version}", self.webhook);
        let (from, until) = (self.begun.to_string(), (self.begun + DAY).to_string());
        // Daily windows that are a year old, of which one in twelve is under way.
        let start =
            format!("{}T{:02}:00 UTC", &self.begun.before(365 * DAY).to_string()[..10], team % 24);
        Ok(match kind {
            Receiver => json!({ "type": "webhook", "url": url, "secrets": [SECRET] }),
            // One route takes every alert.
            AlertRoute if team == 0 => {
                json!({ "receiver": name, "group_wait": format!("{}s", version % 2) })
            }
            AlertRoute => json!({ "matchers": hosts(".*"), "receiver": name }),
            Silence => json!({ "matchers": hosts(".*[12]"), "comment": "work", "until": until }),
            IncidentRule => json!({ "matchers": hosts(".*0") }),
            Maintenance => json!({
                "matchers": like("service", &service), "reason": "work",
                "effects": ["mute", "exclude_from_objectives"],
                "start": start, "duration": "2h", "repeat": "FREQ=DAILY",
            }),
            Freeze => json!({
                "matchers": like("namespace", &name), "reason": "sale", "ask": name,
                "start": start, "duration": "2h", "repeat": "FREQ=DAILY",
            }),
            Exclusion => json!({
                "matchers": like("slo", &name), "type": "force_majeure", "reason": "flood",
                "from": from, "until": until, "author": "author",
            }),
            Slo => json!({ "service": service, "target": 99 - version % 2 }),
            Journey => json!({ "services": [service], "percent": 50 + version % 2 }),
            StatusPage => {
                let component = json!({ "name": "All", "matchers": like("service", &service) });
                let groups = json!([{ "name": "Services", "components": [component] }]);
                json!({ "title": name, "url": "https://status.bench.test", "groups": groups })
            }
            Watchdog => json!({ "url": url }),
            _ => bail!("{kind} is no monitoring kind"),
        })
    }
}

fn service_of(team: u64) -> String {
    match team % SERVICES {
        0 => SERVICE.into(),
        number => format!("steady{number}"),
    }
}

fn alert_of(team: u64, host: u64) -> Value {
    let severity = if host.is_multiple_of(ALERTS_PER_TEAM) { "critical" } else { "warning" };
    let instance = format!("team{team}-host{host}");
    alert(json!({ "alertname": "HostDown", "instance": instance, "severity": severity }))
}
