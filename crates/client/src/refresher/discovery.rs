//! Learns the members from the agents, and remembers them.
//!
//! A member is used only once this client has reached it. So a client that can reach nothing but a
//! load balancer never waits for the addresses behind it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_types::Timestamp;
use holdfast_wire::pb::v1::GetClusterResponse as Report;
use serde::{Deserialize, Serialize};
use tonic::Status;

use super::{INTERVAL, RefreshRound, Settings};
use crate::connection::{Connection, MAX_MEMBERS};
use crate::failure::Failure;
use crate::roster::{Roster, SharedRoster};
use crate::store::{MEMBERS, Store, document_name};
use crate::{Client, Member};

/// How long a short command gives an address to show that it leads to a member.
const FIRST_PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long short commands rely on the last probes while the membership stays the same.
const PROBE_RESULT_LIFETIME: Duration = Duration::from_secs(600);

/// Why a list of members is rejected.
const STALE_MEMBERS_ERROR: &str = "the agent has no quorum, or belongs to another cluster; if the \
 cluster was recreated, delete the client's state and restart it";

/// The stored result of discovery.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct StoredDiscovery {
    roster: Roster,
    /// The addresses of all members, reachable or not.
    listed: Vec<String>,
    /// The generation and log index at which that list was first seen.
    position: (u64, u64),
    /// Fingerprints of the CAs that were trusted then.
    authorities: Vec<String>,
    probed_at_ms: u64,
}

impl StoredDiscovery {
    fn is_report_from_member(&self, report: &Report) -> bool {
        let cluster = &self.roster.cluster;
        let is_ours = cluster.is_empty() || *cluster == report.cluster;
        is_ours && !report.dismissed && !report.members.is_empty()
    }

    /// Whether a report may replace what is known.
    fn is_report_current(&self, report: &Report) -> bool {
        self.is_report_from_member(report) && report.quorum && log_position(report) >= self.position
    }

    /// The addresses whose status a list of members leaves open: new ones, and unlisted ones.
    fn addresses_to_verify(&self, configured: &[String], listed: &[String]) -> Vec<String> {
        let used = self.roster.addresses(configured);
        let new = listed.iter().filter(|one| !used.contains(one));
        new.chain(used.iter().filter(|one| !listed.contains(one))).cloned().collect()
    }

    /// Adopts a current report, given the responses of the addresses in doubt.
    ///
    /// Returns `false` if a member that it omits still has a quorum: the report is then from a second
    /// cluster of the same name.
    fn update_members_from_report(
        &mut self,
        configured: &[String],
        report: &Report,
        probes: &BTreeMap<String, Report>,
    ) -> bool {
        let listed = addresses(report);
        let is_disputed = probes.iter().any(|(address, other)| {
            let is_omitted = !listed.contains(address) && addresses(other).contains(address);
            is_omitted && self.is_report_current(other) && other.generation >= report.generation
        });
        if is_disputed {
            return false;
        }
        self.roster.cluster.clone_from(&report.cluster);
        let responds =
            |one: &String| probes.get(one).is_some_and(|it| self.is_report_from_member(it));
        let discovered = listed
            .iter()
            .filter(|one| !configured.contains(one))
            .filter(|one| self.roster.discovered.contains(one) || responds(one))
            .cloned()
            .collect();
        let demoted = configured
            .iter()
            .filter(|one| !listed.contains(one) && !responds(one))
            .cloned()
            .collect();
        self.roster.set_discovered_members(discovered);
        self.roster.demoted = demoted;
        if self.listed != listed || self.position.0 != report.generation {
            self.listed = listed;
            self.position = log_position(report);
        }
        true
    }
}

fn log_position(report: &Report) -> (u64, u64) {
    (report.generation, report.applied_index)
}

/// The members' addresses, voters first.
fn addresses(report: &Report) -> Vec<String> {
    let mut members = Vec::from_iter(&report.members);
    members.sort_by_key(|member| (!member.voter, member.id));
    members.iter().take(MAX_MEMBERS).map(|member| member.api_address.clone()).collect()
}

fn ca_fingerprints(connection: &Connection) -> Vec<String> {
    connection.security.authorities().iter().map(|one| one.fingerprint.to_string()).collect()
}

/// Follows the membership for one configuration.
pub(super) struct MemberDiscovery {
    known: StoredDiscovery,
    roster: Arc<SharedRoster>,
    store: Store,
    name: String,
}

impl MemberDiscovery {
    /// Puts the remembered members into the roster. A damaged document counts as none.
    pub(super) fn load(
        connection: &Connection,
        settings: &Settings,
        roster: Arc<SharedRoster>,
    ) -> Self {
        let material = connection.security.material();
        let cluster = material.and_then(|it| it.identity().cluster.clone()).unwrap_or_default();
        let name = document_name(MEMBERS, &format!("{cluster} {}", connection.members.join(",")));
        let stored = settings.store.read(&name).and_then(|text| serde_json::from_str(&text).ok());
        let mut known: StoredDiscovery = stored.unwrap_or_default();
        if !ca_fingerprints(connection).iter().any(|one| known.authorities.contains(one)) {
            // With another CA, the cluster may have been created again, with a new log.
            known.position = (0, 0);
        }
        if !cluster.is_empty() {
            known.roster.cluster = cluster;
            known.roster.discovered.retain(|one| !settings.local_members.contains(one));
            known
                .roster
                .discovered
                .extend(settings.local_members.iter().take(MAX_MEMBERS).cloned());
        }
        known
            .roster
            .discovered
            .retain(|one| !connection.members.contains(one) && connection.only(one).is_ok());
        roster.lock().clone_from(&known.roster);
        Self { known, roster, store: settings.store.clone(), name }
    }

    /// Errors: no agent has a current list of members.
    pub(super) async fn refresh(&mut self, round: &RefreshRound) -> Result<(), Failure> {
        let client = round.client.apart();
        let asked = client.call_idempotent("list the members", async |channel| {
            let response = client.describe(channel).await?;
            match self.known.is_report_current(response.get_ref()) {
                true => Ok(response),
                false => Err(Status::unavailable(STALE_MEMBERS_ERROR)),
            }
        });
        let report = asked.await?.value;
        let configured = &client.connection().members;
        let listed = addresses(&report);
        let addresses_to_verify = self.known.addresses_to_verify(configured, &listed);
        let now = crate::now();
        let is_recent = now < Timestamp(self.known.probed_at_ms) + PROBE_RESULT_LIFETIME;
        if round.is_first
            && listed == self.known.listed
            && (is_recent || addresses_to_verify.is_empty())
        {
            return Ok(());
        }
        round.report_change_found();
        let limit = if round.is_first {
            client.within(FIRST_PROBE_TIMEOUT)
        } else {
            client.within(INTERVAL / 2)
        };
        let probes =
            join_all(addresses_to_verify.into_iter().map(|address| probe(&client, address, limit)))
                .await;
        let before = self.known.clone();
        if !self.known.update_members_from_report(
            configured,
            &report,
            &probes.into_iter().flatten().collect(),
        ) {
            client.pass_over();
            return Ok(());
        }
        self.roster.lock().clone_from(&self.known.roster);
        self.known.authorities = ca_fingerprints(client.connection());
        if round.is_first || self.known != before || self.store.read(&self.name).is_none() {
            self.known.probed_at_ms = now.0;
            let text = serde_json::to_string(&self.known).expect("it has only strings and numbers");
            self.store.write(&self.name, &text);
        }
        Ok(())
    }
}

async fn probe(client: &Client, address: String, limit: Duration) -> Option<(String, Report)> {
    let security = client.connection().only(&address).ok()?.security;
    let channel = Member::new(&address, &security).ok()?.channel(&security);
    let response = tokio::time::timeout(limit, client.describe(channel));
    Some((address, response.await.ok()?.ok()?.into_inner()))
}

#[cfg(test)]
mod tests {
    use holdfast_wire::pb::v1 as pb;

    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    fn report(applied_index: u64, members: &str) -> Report {
        let member = |api_address| pb::Member { api_address, ..pb::Member::default() };
        let members = words(members).into_iter().map(member).collect();
        Report { cluster: "c".into(), quorum: true, applied_index, members, ..Report::default() }
    }

    /// Adopts a report while these addresses are reachable, and returns the addresses in use.
    fn learn(
        known: &mut StoredDiscovery,
        configured: &str,
        report: &Report,
        reachable: &str,
    ) -> String {
        let configured = words(configured);
        let mut asked = known.addresses_to_verify(&configured, &addresses(report));
        asked.retain(|one| words(reachable).contains(one));
        let probes = asked.into_iter().map(|one| (one, report.clone())).collect();
        assert!(
            known.is_report_current(report)
                && known.update_members_from_report(&configured, report, &probes)
        );
        known.roster.addresses(&configured).join(" ")
    }

    #[test]
    fn replaced_members_are_followed_and_configured_ones_stay_last() {
        let known = &mut StoredDiscovery::default();
        assert_eq!(learn(known, "a", &report(1, "a b c"), "a b c"), "a b c");
        assert_eq!(learn(known, "a", &report(2, "a b c"), "a b"), "a b c", "c is only down");
        assert_eq!(learn(known, "a", &report(3, "c d e"), "c d"), "c d a");
        assert_eq!(learn(known, "a", &report(4, "c d e"), "c d e"), "c d e a");
    }

    #[test]
    fn a_load_balancer_is_never_lost_and_hidden_members_are_not_used() {
        let known = &mut StoredDiscovery::default();
        for (reachable, used) in [("lb", "lb"), ("lb a", "lb a"), ("a", "a lb"), ("lb", "lb a")] {
            assert_eq!(learn(known, "lb", &report(1, "a b"), reachable), used);
        }
    }

    #[test]
    fn the_members_of_another_cluster_are_not_adopted() {
        let known = &mut StoredDiscovery::default();
        let ours = report(50, "a b c");
        learn(known, "a", &ours, "a b c");
        for other in [
            Report { cluster: "staging".into(), ..report(99, "x") },
            Report { quorum: false, ..report(99, "a") },
            Report { dismissed: true, ..report(99, "a") },
            report(99, ""),
            report(3, "a"),
        ] {
            assert!(!known.is_report_current(&other), "{other:?}");
        }
        let probes = BTreeMap::from([("b".to_owned(), ours)]);
        assert!(
            !known.update_members_from_report(&words("a"), &report(99, "a x"), &probes),
            "b still has a quorum"
        );
        assert_eq!(known.roster.discovered, ["b", "c"]);
        let restored = Report { generation: 1, ..report(3, "a x") };
        assert_eq!(learn(known, "a", &restored, "a x"), "a x");
        assert_eq!(known.roster.seen, ["b", "c", "x"], "b and c can still object to a new CA");
    }

    #[test]
    fn a_restarted_client_starts_with_the_stored_members() {
        let security = crate::connection::Security::Plaintext;
        let connection = Connection { members: words("127.0.0.1:1"), security, group: None };
        let settings = Settings {
            discovers: true,
            local_members: Vec::new(),
            store: Store::default(),
            report: |_| (),
        };
        let mut first = MemberDiscovery::load(&connection, &settings, Arc::default());
        learn(&mut first.known, "127.0.0.1:1", &report(1, "127.0.0.1:2"), "127.0.0.1:2");
        settings.store.write(&first.name, &serde_json::to_string(&first.known).unwrap());

        let second = MemberDiscovery::load(&connection, &settings, Arc::default());
        assert_eq!(
            second.roster.lock().addresses(&connection.members),
            ["127.0.0.1:2", "127.0.0.1:1"]
        );
    }
}
