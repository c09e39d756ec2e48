//! What a server's variables say about Galera, semi-synchronous replication and its position.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Row;
use crate::attribution::Step;
use crate::kind::database::{Replication, ReplicationPosition, awaiting_standby_error, unhealthy};

pub(super) const SETTINGS: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('read_only', \
    'innodb_read_only', 'gtid_domain_id', 'gtid_current_pos', 'wsrep_on', 'wsrep_provider', \
    'wsrep_reject_queries', 'wsrep_desync', 'wsrep_sst_method') OR Variable_name LIKE 'rpl_semi_sync%'";
pub(super) const STATUS: &str = "SHOW GLOBAL STATUS WHERE Variable_name IN ('wsrep_ready', \
    'wsrep_cluster_status', 'wsrep_local_state') OR Variable_name LIKE 'Rpl_semi_sync%'";

/// Values of `wsrep_local_state`.
const DONOR: &str = "2";
const SYNCED: &str = "4";
/// Milliseconds after which a primary stops waiting for its replicas by default.
const DEFAULT_SEMI_SYNC_TIMEOUT: u64 = 10_000;
/// Most GTID domains that are compared.
const MAX_DOMAINS: usize = 16;

/// Settings and status variables, by MariaDB's names in lower case.
#[derive(Debug, Default)]
pub(super) struct Variables(BTreeMap<String, String>);

impl Variables {
    pub(super) fn extend(&mut self, rows: Vec<Row>) {
        self.0.extend(rows.into_iter().filter_map(|mut row| {
            let name = row.get("Variable_name")?.to_ascii_lowercase();
            let name = name.replace("source", "master").replace("replica", "slave");
            Some((name, row.remove("Value")?))
        }));
    }

    fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or(0)
    }

    /// Returns `true` if [`STATUS`] is needed to judge the server.
    pub(super) fn needs_status_query(&self) -> bool {
        self.is_galera() || self.requires_replicas()
    }

    pub(super) fn is_writable(&self) -> bool {
        matches!(self.text("read_only"), "0" | "OFF") && self.text("innodb_read_only") != "ON"
    }

    pub(super) fn is_galera(&self) -> bool {
        !matches!(self.text("wsrep_provider"), "" | "none") && self.text("wsrep_on") != "OFF"
    }

    /// Returns the role of a Galera node within its cluster. Errors: it refuses queries.
    pub(super) fn galera_role(&self) -> Step<Replication> {
        for (name, healthy) in [
            ("wsrep_cluster_status", "Primary"),
            ("wsrep_ready", "ON"),
            ("wsrep_reject_queries", "NONE"),
        ] {
            if let Some(value) = self.0.get(name).filter(|value| *value != healthy) {
                return Err(unhealthy(format!(
                    "the Galera node refuses queries: {name} is {value}"
                )));
            }
        }
        let is_current = match self.text("wsrep_local_state") {
            SYNCED => true,
            // Unlike rsync and mysqldump, mariabackup and xtrabackup do not block their donor.
            DONOR => {
                self.text("wsrep_sst_method").contains("backup")
                    && self.text("wsrep_desync") != "ON"
            }
            _ => false,
        };
        Ok(match (is_current, self.is_writable()) {
            (true, true) => Replication::Primary,
            (true, false) => Replication::Behind(Duration::ZERO),
            (false, _) => Replication::Broken,
        })
    }

    /// Returns `true` if commits wait for replicas, and the server does not soon give up on them.
    fn requires_replicas(&self) -> bool {
        self.text("rpl_semi_sync_master_enabled") == "ON"
            && self.number("rpl_semi_sync_master_timeout") > DEFAULT_SEMI_SYNC_TIMEOUT
    }

    /// Returns the number of finished commits if others wait for a replica. Errors: too few replicas are connected.
    pub(super) fn commit_count_if_awaiting_replica(&self) -> Step<Option<u64>> {
        if !self.requires_replicas() || self.text("rpl_semi_sync_master_status") != "ON" {
            return Ok(None);
        }
        let connected = self.number("rpl_semi_sync_master_clients");
        let required = self.number("rpl_semi_sync_master_wait_for_slave_count").max(1);
        if connected < required && self.text("rpl_semi_sync_master_wait_no_slave") != "OFF" {
            return Err(awaiting_standby_error(format!(
                "commits hang: {connected} of {required} semi-synchronous replicas are connected"
            )));
        }
        let acknowledged = self.number("rpl_semi_sync_master_yes_tx");
        let finished = acknowledged.saturating_add(self.number("rpl_semi_sync_master_no_tx"));
        Ok((self.number("rpl_semi_sync_master_wait_sessions") > 0).then_some(finished))
    }

    /// Returns MariaDB's positions: a primary's in the domain that it writes, and a replica's in all.
    pub(super) fn replication_positions(&self) -> Vec<ReplicationPosition> {
        // The nodes of a Galera cluster need not agree on GTIDs.
        if self.is_galera() {
            return Vec::new();
        }
        let all = self.text("gtid_current_pos").split(',').take(MAX_DOMAINS).filter_map(|gtid| {
            let (domain, rest) = gtid.split_once('-')?;
            let (_server, sequence) = rest.split_once('-')?;
            Some(ReplicationPosition {
                log: domain.parse().ok()?,
                timeline: 0,
                offset: sequence.parse().ok()?,
            })
        });
        all.filter(|one| !self.is_writable() || one.log == self.number("gtid_domain_id")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_galera_node_is_a_primary_only_while_it_takes_writes() {
        let synced = "wsrep_cluster_status=Primary wsrep_local_state=4 read_only=OFF";
        for (changes, role) in [
            ("", Some(Replication::Primary)),
            ("read_only=ON", Some(Replication::Behind(Duration::ZERO))),
            ("wsrep_local_state=2 wsrep_sst_method=mariabackup", Some(Replication::Primary)),
            ("wsrep_local_state=2 wsrep_sst_method=rsync", Some(Replication::Broken)),
            ("wsrep_local_state=3", Some(Replication::Broken)),
            ("wsrep_cluster_status=non-Primary", None),
            ("wsrep_ready=OFF", None),
        ] {
            let pairs =
                synced.split(' ').chain(changes.split(' ')).filter_map(|it| it.split_once('='));
            let variables =
                Variables(pairs.map(|(name, value)| (name.into(), value.into())).collect());
            assert_eq!(variables.galera_role().ok(), role, "{changes}");
        }
    }
}
