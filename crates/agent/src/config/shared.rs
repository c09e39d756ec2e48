//! What an agent that joins by a token takes over from the configuration of the agent that it asks.
//!
//! It gets the values that name no file and no machine. Every other key is named to its operator.

use std::net::{IpAddr, SocketAddr};

use holdfast_api::Newcomer;
use toml::{Table, Value};

/// Sections and keys that are taken over.
const SHARED: [&str; 16] = [
    "raft",
    "probe",
    "metrics",
    "telemetry",
    "cluster.manual",
    "tls.common_names",
    "dns.version",
    "dns.threads",
    "dns.propagation",
    "dns.rate_limit_per_prefix",
    "dns.rate_limit_exempt",
    "dns.max_reply_without_cookie",
    "offline.keys",
    "oidc",
    "console.url",
    "listen",
];
/// Keys of shared sections that name a program or an address of this host.
const LOCAL: [&str; 2] = ["probe.commands", "probe.icmp_source"];
/// Keys that a join writes itself, or that the new agent does not need.
const UNSHARED_KEYS: [&str; 14] = [
    "node.name",
    "node.id",
    "node.region",
    "node.roles",
    "node.public_addresses",
    "node.data_dir",
    "cluster.id",
    "cluster.members",
    "tls.cert",
    "tls.key",
    "tls.ca",
    "tls.ca_key",
    "tls.renew",
    "secrets.keys",
];

/// The parts of a configuration that agents of one cluster share.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SharedConfig {
    table: Table,
    /// Keys that are not taken over, such as `hooks.commands`.
    left_out: Vec<String>,
    /// The `[backup]` table in TOML if backups go to a local directory, for `holdfast join`.
    pub(crate) local_backups: String,
}

impl SharedConfig {
    /// Picks them from a text that was checked before.
    pub(super) fn of(text: &str) -> Self {
        let mut shared = Self::default();
        for (section, keys) in text.parse::<Table>().unwrap_or_default() {
            let Value::Table(mut keys) = keys else {
                shared.left_out.push(section);
                continue;
            };
            if section == "backup" && keys.get("to").is_some_and(Value::is_str) {
                shared.local_backups = keys.to_string();
            }
            keys.retain(|key, _| {
                let path = format!("{section}.{key}");
                let stays = SHARED.contains(&section.as_str()) || SHARED.contains(&path.as_str());
                let stays = stays && !LOCAL.contains(&path.as_str());
                if !stays && !UNSHARED_KEYS.contains(&path.as_str()) {
                    shared.left_out.push(path);
                }
                stays
            });
            if !keys.is_empty() {
                shared.table.insert(section, keys.into());
            }
        }
        shared
    }

    /// What an agent at the address `new` takes over from one that is reached at `own`.
    pub(crate) fn for_newcomer(&self, own: Option<IpAddr>, new: IpAddr) -> Newcomer {
        let (mut table, mut left_out) = (self.table.clone(), self.left_out.clone());
        let moved = |address: &Value| {
            let address: SocketAddr = address.as_str()?.parse().ok()?;
            let is_everywhere = address.ip().is_loopback() || address.ip().is_unspecified();
            // Two agents of one machine cannot share a port.
            let ip = match Some(address.ip()) == own {
                true => Some(new).filter(|new| Some(*new) != own)?,
                false => (is_everywhere && Some(new) != own).then_some(address.ip())?,
            };
            Some(Value::from(SocketAddr::new(ip, address.port()).to_string()))
        };
        let mut listen = Table::new();
        for (key, value) in self.table.get("listen").and_then(Value::as_table).into_iter().flatten()
        {
            let taken = match (key.as_str(), value) {
                ("peer" | "api", _) => continue,
                // The pages are static, so whichever agent of a host has the port serves all links.
                ("runbooks", address) if own == Some(new) => Some(address.clone()),
                ("dns", Value::Array(all)) => {
                    let taken: Vec<Value> = all.iter().filter_map(moved).collect();
                    if taken.len() < all.len() {
                        left_out.push("listen.dns (each address)".to_owned());
                    }
                    Some(taken.into())
                }
                ("http" | "runbooks", address) => moved(address),
                _ => None,
            };
            match taken {
                Some(value) => drop(listen.insert(key.clone(), value)),
                None => left_out.push(format!("listen.{key}")),
            }
        }
        table.insert("listen".to_owned(), listen.into());
        let fetches_keys = left_out.iter().any(|key| key == "secrets.command");
        Newcomer { settings: table.to_string(), notes: left_out, fetches_keys }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newcomer_serves_runbooks_on_its_own_host() {
        let shared = SharedConfig::of("[listen]\nrunbooks = '10.0.0.1:7479'\n");
        for host in [1, 4] {
            let given = shared.for_newcomer(Some([10, 0, 0, 1].into()), [10, 0, 0, host].into());
            assert!(given.settings.contains(&format!("10.0.0.{host}:7479")), "{given:?}");
        }
    }

    #[test]
    fn a_newcomer_trusts_the_same_offline_keys() {
        let shared = SharedConfig::of("[offline]\nkeys = ['ed25519:abc']\n");
        let given = shared.for_newcomer(None, [10, 0, 0, 4].into());
        assert!(given.settings.contains("ed25519:abc") && given.notes.is_empty(), "{given:?}");
    }

    #[test]
    fn a_newcomer_gets_no_commands_and_no_source_address() {
        let shared = SharedConfig::of(
            "[probe]\nper_host = 4\nicmp_source = ['10.0.0.1']\ncommands.x.argv = ['/bin/x']\n",
        );
        let mut given = shared.for_newcomer(None, [10, 0, 0, 4].into());
        given.notes.sort();
        assert_eq!(given.notes, LOCAL);
        let expected = "[probe]\nper_host = 4\n[listen]";
        assert_eq!(given.settings.parse::<Table>().ok(), expected.parse().ok());
    }

    #[test]
    fn a_newcomer_gets_what_names_no_file_and_is_told_of_the_rest() {
        let shared = SharedConfig::of(
            "[node]\nname = 'a1'\nuser = 'dns'\n[raft]\nheartbeat = '70ms'\n\
             [listen]\npeer = '10.0.0.1:1'\ndns = ['10.0.0.1:53', '192.0.2.1:53']\nhttp = '127.0.0.1:80'\n\
             [secrets]\nkeys = ['file:seal.key']\ncommand = ['/bin/kms']\n",
        );
        let given = shared.for_newcomer(Some([10, 0, 0, 1].into()), [10, 0, 0, 4].into());
        let expected =
            "[raft]\nheartbeat = '70ms'\n[listen]\ndns = ['10.0.0.4:53']\nhttp = '127.0.0.1:80'";
        assert_eq!(given.settings.parse::<Table>().ok(), expected.parse().ok());
        assert_eq!(given.notes, ["node.user", "secrets.command", "listen.dns (each address)"]);
        assert!(given.fetches_keys);
        let beside = shared.for_newcomer(Some([10, 0, 0, 1].into()), [10, 0, 0, 1].into());
        assert!(!beside.settings.contains(":53") && !beside.settings.contains(":80"), "{beside:?}");
    }
}
