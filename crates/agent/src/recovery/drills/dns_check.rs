//! The leader's DNS check for drills: polls until every server returns the new answers.
//!
//! Every agent queries its own listener, the zone's name servers and its resolvers. A server that
//! gives no answer is reported, and not waited for. The next leader starts over.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_api::node::PropagationResults;
use holdfast_failover::propagation::{Expected, QueryType, Seen, Sighting, Target};
use holdfast_probe::lookup::look_up;
use holdfast_state::recovery::drill::{DrillChange, DrillRun, DrillSight, DrillStage};
use holdfast_state::{Actor, Command, View};
use holdfast_types::{AgentName, DnsName, ServiceId};
use holdfast_watch::WatchExt as _;
use holdfast_wire::lookup::{Lookup, LookupReply};
use holdfast_wire::peer::MessageKind;
use tokio::time::{Instant, sleep};

use super::DrillRunner;
use crate::context::is_leader;
use crate::failover::convergence::{PropagationSource as _, question};

/// Shortest and longest pause between two rounds; between them it is a tenth of the time so far.
const PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(2));
/// Time in which another agent has to query its listener.
const PATIENCE: Duration = Duration::from_secs(2);
/// Pause between two checks that an agent's DNS is still stopped.
const RESUME_POLL: Duration = Duration::from_millis(250);
/// Response code of a server that does not serve the asking agent.
const REFUSED: u16 = 5;

/// Returns `true` if a response has nothing but the present answer.
fn is_new(expected: &Expected, seen: &Seen) -> bool {
    // Behind a canonical name stand addresses that are not ours.
    let mut addresses = seen.data.iter().take_while(|data| data.parse::<IpAddr>().is_ok());
    expected.agrees(seen) && addresses.all(|address| expected.allowed.contains(address))
}

/// Sums a round up; `None` if a server gave an old answer, or none gave any.
fn sight_of(round: &[(Expected, PropagationResults)]) -> Option<DrillSight> {
    let (mut sight, mut silent) = (DrillSight::default(), BTreeSet::new());
    for (expected, looked) in round {
        silent.extend(looked.silent.iter().map(|name| format!("agent {name}")));
        for Sighting { target, seen, .. } in &looked.sightings {
            match seen.as_ref().ok().filter(|seen| seen.code != REFUSED) {
                Some(seen) if !is_new(expected, seen) => return None,
                Some(_) if target.server.is_some() => sight.servers += 1,
                Some(_) => sight.resolvers += 1,
                None => drop(silent.insert(target.address.to_string())),
            }
        }
    }
    sight.silent = silent.into_iter().take(DrillSight::MOST_SILENT).collect();
    (sight.servers + sight.resolvers > 0).then_some(sight)
}

/// Returns the run whose new answers nobody has seen yet.
fn propagating(view: &View) -> Option<Arc<DrillRun>> {
    view.drills.running().filter(|run| run.stage == DrillStage::Propagating).cloned()
}

/// Returns the run that is holding with an agent's DNS stopped, and that agent.
fn active_dns_outage_drill(view: &View) -> Option<(u64, AgentName)> {
    let run = view.drills.running().filter(|run| run.stage == DrillStage::Holding)?;
    Some((run.id, run.spec.fault.dns.clone()?))
}

impl DrillRunner {
    /// Records the sight of each drill while this agent leads, until the group ends on it.
    pub(super) async fn watch_answers(&self) {
        let mut views = self.group.steady_view();
        loop {
            let found = views.wait_for(|view| propagating(view).is_some()).await;
            let Ok(view) = found.map(|view| Arc::clone(&view)) else { return };
            let Some(run) = propagating(&view) else { continue };
            if is_leader(&self.group) && self.verify_endpoints(&view, &run) {
                self.look_for(&view, &run).await;
            }
            let passed = self.group.time().since(run.times.switched_at.unwrap_or_default());
            sleep((passed / 10).clamp(PAUSES.0, PAUSES.1)).await;
        }
    }

    /// Interrupts a drill whose agent resumes DNS during the hold, while this agent leads.
    pub(super) async fn monitor_dns_outage_drills(&self) {
        let mut views = self.group.steady_view();
        loop {
            let found = views.wait_for(|view| active_dns_outage_drill(view).is_some());
            let held = found.await.ok().and_then(|view| active_dns_outage_drill(&view));
            let Some((run, agent)) = held else { return };
            let has_resumed =
                is_leader(&self.group) && self.responds_to_dns(&agent).await == Some(true);
            // The hold may have ended while the query was waiting.
            let still_held = active_dns_outage_drill(&self.group.view().current());
            if has_resumed && still_held.is_some_and(|(id, _)| id == run) {
                let reason = format!("agent {agent} resumed DNS early; check its log");
                let command = Command::ChangeDrill(DrillChange::Abort { run, reason });
                if let Err(error) = self.group.propose(None, Actor::system(), command).await {
                    tracing::debug!(%error, "cannot interrupt a drill; retrying");
                }
            }
            sleep(RESUME_POLL).await;
        }
    }

    /// Returns whether an agent's listener responds at all; `None` if the agent cannot be asked.
    async fn responds_to_dns(&self, agent: &AgentName) -> Option<bool> {
        let name = DnsName::new("drill.invalid").expect("a valid name");
        let lookup = Lookup {
            zone: name.clone(),
            name,
            asked: QueryType::A,
            targets: Vec::new(),
            parent: false,
        };
        let reply = if *agent == self.name {
            self.look_at_self(&lookup).await
        } else {
            let members = self.group.status().read(|status| status.members.clone());
            let id = members.iter().find(|member| member.name == agent.as_str())?.id;
            // The agent first waits for its own query to time out.
            let call = self.peers.call(id, MessageKind::OwnLookup, lookup.encode(), 2 * PATIENCE);
            LookupReply::decode(&call.await.ok()?).ok()?
        };
        reply.sightings.first().map(|sighting| sighting.seen.is_ok())
    }

    /// Queries one round, and has it recorded if all answers are new.
    async fn look_for(&self, view: &View, run: &DrillRun) {
        let drilled = run.services.keys().filter_map(|id| view.services.get(id));
        let deliveries: Vec<_> = drilled.flat_map(|status| &status.deliveries).collect();
        if deliveries.iter().any(|it| !it.is_delivered()) {
            return;
        }
        if let Some(agent) = &run.spec.fault.dns
            && self.responds_to_dns(agent).await != Some(false)
        {
            return;
        }
        let is_external =
            |id: &ServiceId| view.services.get(id).is_some_and(|it| it.spec.dns.external);
        let answered = run.services.iter().filter(|(id, _)| !is_external(id));
        let mut services: Vec<(bool, &ServiceId)> =
            answered.map(|(id, service)| (!service.moved, id)).collect();
        services.sort_unstable();
        services.truncate(DrillSight::MOST_SERVICES);
        let looks: Vec<_> = services.iter().map(|(_, id)| self.look_at(view, id)).collect();
        let round: Vec<_> = join_all(looks).await.into_iter().flatten().collect();
        let sight =
            if services.is_empty() { Some(DrillSight::default()) } else { sight_of(&round) };
        let Some(sight) = sight else { return };
        // A run that measures resolvers adds no TTL, but external names are not queried.
        if sight.resolvers > 0 && deliveries.iter().any(|it| self.group.time() < it.cached_until) {
            return;
        }
        let command = Command::RecordDrillSight { run: run.id, sight };
        if let Err(error) = self.group.propose(None, Actor::system(), command).await {
            tracing::debug!(%error, "cannot record a drill's DNS answers; retrying");
        }
    }

    async fn look_at(&self, view: &View, id: &ServiceId) -> Option<(Expected, PropagationResults)> {
        let (lookup, zone, expected) = question(view, id)?;
        let ask = |peer| self.peers.call(peer, MessageKind::OwnLookup, lookup.encode(), PATIENCE);
        let present = self
            .peers
            .others()
            .into_iter()
            .filter(|peer| !self.peers.is_presumed_unreachable(*peer));
        let others: Vec<_> = present.map(ask).collect();
        let (mut looked, here, others) = tokio::join!(
            self.outside.sample(lookup.clone(), &zone),
            self.look_at_self(&lookup),
            join_all(others)
        );
        let others = others.iter().flatten().filter_map(|body| LookupReply::decode(body).ok());
        looked.sightings.extend(others.chain([here]).flat_map(|reply| reply.sightings));
        Some((expected, looked))
    }

    /// Queries this agent's own listener.
    pub(crate) async fn look_at_self(&self, lookup: &Lookup) -> LookupReply {
        let Some(listener) = self.listener else { return LookupReply::default() };
        let ip = match listener.ip() {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
            ip => ip,
        };
        let (address, begun) = (SocketAddr::new(ip, listener.port()), Instant::now());
        let seen = look_up(address, (&lookup.name, lookup.asked), false).await;
        let sighting = Sighting {
            asker: self.name.to_string(),
            target: Target { address, server: Some(lookup.zone.clone()) },
            seen: seen.map_err(|error| error.to_string()),
            round_trip: begun.elapsed(),
        };
        LookupReply { sightings: vec![sighting], parent: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_types::Timestamp;

    use super::*;

    /// A round in which one resolver after the other gives these addresses; none is no answer.
    fn sight(answers: &[&[&str]]) -> Option<DrillSight> {
        let sighting = |data: &&[&str]| Sighting {
            asker: "a1".to_owned(),
            target: Target { address: "192.0.2.53:53".parse().expect("valid"), server: None },
            seen: match data.is_empty() {
                true => Err("no answer".to_owned()),
                false => Ok(Seen {
                    data: data.iter().map(ToString::to_string).collect(),
                    ..Seen::default()
                }),
            },
            round_trip: Duration::ZERO,
        };
        let expected = Expected {
            allowed: vec!["192.0.2.2".to_owned()],
            refused: false,
            longest: Duration::ZERO,
            over_at: Timestamp(0),
        };
        let sightings = answers.iter().map(sighting).collect();
        sight_of(&[(expected, PropagationResults { sightings, ..PropagationResults::default() })])
    }

    #[test]
    fn answers_are_seen_once_no_server_gives_an_old_address() {
        let (old, new) = ("192.0.2.1", "192.0.2.2");
        assert_eq!(sight(&[&[new], &[old]]), None);
        assert_eq!(sight(&[&[new, old]]), None);
        assert_eq!(sight(&[&[]]), None);
        let silent = vec!["192.0.2.53:53".to_owned()];
        assert_eq!(sight(&[&[new], &[]]), Some(DrillSight { servers: 0, resolvers: 1, silent }));
    }
}
