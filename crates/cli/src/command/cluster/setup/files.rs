//! The files that `init` and `join` write, and the checks that keep them from replacing anyone else's.

use std::fs::File;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use holdfast_wire::ca::{Authority, CertificateRole, Subject, host_operator_name};
use toml::{Table, Value};

use super::host::{Host, addresses_overlap};
use super::{CheckConfig, failed};
use crate::clock;
use crate::command::access::ca::store::{Store, put};
use crate::command::access::ca::{CERT_MODE, DAYS, KEY_MODE};
use crate::failure::Failure;
use crate::server_args::HostArgs;

pub(super) const CONFIG: &str = "holdfast.toml";
pub(super) const CONTEXT: &str = "context.toml";
pub(super) const CA: &str = "ca.pem";
pub(super) const CA_KEY: &str = "ca.key";
pub(super) const SEALING_KEY: &str = "seal.key";
pub(super) const AGENT_KEY: &str = "agent.key";
/// The only directory here that the agent can write.
pub(super) const RENEWED: &str = "tls";
pub(super) const AGENT_CERT: &str = "tls/agent.pem";
pub(super) const TOKEN: &str = "join.token";
pub(super) const OFFLINE: &str = "keep-offline";
/// The group of the operator certificates, which `init` binds to the role admin.
pub(super) const ADMINS: &str = "admins";
const OPERATOR: [&str; 2] = ["operator.pem", "operator.key"];
/// Exists from before the first file until the command has finished.
const UNFINISHED: &str = "unfinished";
/// Content of that file if `keep-offline` is the operator's own copy, which must never be deleted.
const UNFINISHED_RESTORE_TEXT: &str = "`holdfast init --restore` has not finished; repeat it.\n";
/// The members' API addresses, for the CLI. The agent keeps them current once it is in a cluster.
pub(super) const MEMBERS_PATH: &str = "tls/members";
const OWN: [&str; 10] = [
    CONTEXT,
    CA,
    CA_KEY,
    SEALING_KEY,
    AGENT_KEY,
    RENEWED,
    TOKEN,
    OFFLINE,
    OPERATOR[0],
    OPERATOR[1],
];
/// The configuration that the package installs.
pub(super) const SAMPLE: &str = include_str!("../../../../../../deploy/holdfast.toml");

/// The configuration directory, locked against other commands.
#[derive(Debug)]
pub(super) struct Files<'a> {
    pub(super) args: &'a HostArgs,
    /// First line of the configuration, by which a repeated command recognizes it.
    header: String,
    _lock: File,
}

impl<'a> Files<'a> {
    pub(super) fn open(args: &'a HostArgs, command: &str) -> Result<Self, Failure> {
        create_dir(&args.dir, 0o750)?;
        File::open(&args.dir).map_err(|error| unwritable(&args.dir, &error))?;
        let header = format!("# Created by `holdfast {command}`.");
        Ok(Self { args, header, _lock: Store(&args.dir).lock()? })
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.args.dir.join(name)
    }

    pub(super) fn read(&self, name: &str) -> Option<String> {
        std::fs::read_to_string(self.path(name)).ok()
    }

    pub(super) fn write(&self, name: &str, text: &str, mode: u32) -> Result<(), Failure> {
        put(&[(&self.path(name), text, mode)])
    }

    pub(super) fn is_unfinished(&self) -> bool {
        self.path(UNFINISHED).exists()
    }

    pub(super) fn finish(&self) -> Result<(), Failure> {
        remove(&self.path(UNFINISHED))
    }

    /// Removes what a refused join wrote.
    pub(super) fn abandon(&self) -> Result<(), Failure> {
        [AGENT_KEY, RENEWED, UNFINISHED].iter().try_for_each(|name| remove(&self.path(name)))
    }

    /// Returns the configuration of an earlier run. Errors: another configuration, keys or data exist.
    pub(super) fn configured(&self) -> Result<Option<Table>, Failure> {
        self.read_config_ignoring_input_files(&[])
    }

    /// As [`Self::configured`], but accepts the `supplied` files, which are the command's input.
    pub(super) fn read_config_ignoring_input_files(
        &self,
        supplied: &[&str],
    ) -> Result<Option<Table>, Failure> {
        let (dir, data) = (self.args.dir.display(), self.args.data_dir.display());
        let refused = |what: String| Failure::error(what).next(self.reset_advice("discard it"));
        if self.path(CONFIG).exists() {
            let text = self.read(CONFIG).unwrap_or_default();
            let table = text.parse::<Table>().ok();
            if text.starts_with(&self.header) && table.is_some() {
                return Ok(table);
            }
            if table != SAMPLE.parse().ok() {
                return Err(refused(format!("{dir}/{CONFIG} already configures an agent")));
            }
        }
        if self.args.data_dir.join("raft").exists()
            && !super::trial::has_replaceable_trial_data(self)?
        {
            return Err(refused(format!("{data} holds the data of an agent")));
        }
        let mut own = OWN.iter().filter(|name| !supplied.contains(name));
        let was_restoring =
            self.read(UNFINISHED).is_some_and(|text| text == UNFINISHED_RESTORE_TEXT);
        let is_leftover = |name: &str| self.is_unfinished() && !(was_restoring && name == OFFLINE);
        match own.find(|name| !is_leftover(name) && self.path(name).exists()) {
            Some(name) => Err(refused(format!("{dir}/{name} belongs to an earlier setup"))),
            None => Ok(None),
        }
    }

    /// How to get rid of an earlier setup.
    pub(super) fn reset_advice(&self, goal: &str) -> String {
        format!(
            "to {goal}, stop the agent (systemctl stop holdfast), move the contents of {} and {} \
             away, and repeat this command",
            self.args.dir.display(),
            self.args.data_dir.display()
        )
    }

    /// Marks the files as this command's, and removes those of an interrupted run except `keep`.
    pub(super) fn begin(&self, keep: &[&str]) -> Result<(), Failure> {
        let marker = self.path(UNFINISHED);
        let text = match keep.contains(&OFFLINE) {
            true => UNFINISHED_RESTORE_TEXT,
            false => "`holdfast init` or `holdfast join` has not finished; repeat it.\n",
        };
        holdfast_host::replace_files(&[(&marker, text, CERT_MODE)])
            .map_err(|error| unwritable(&self.args.dir, &error))?;
        let mut stale = OWN.iter().filter(|name| !keep.contains(name));
        stale.try_for_each(|name| remove(&self.path(name)))?;
        create_dir(&self.path(RENEWED), 0o700)?;
        create_dir(&self.args.data_dir, 0o700)?;
        create_dir(&self.args.backup_dir, 0o700)
    }

    /// Writes the default context: with an admin's certificate where the CA key is, else with the agent's own.
    pub(super) fn write_context(
        &self,
        host: &Host,
        authority: Option<&Authority>,
    ) -> Result<(), Failure> {
        let [cert, key] = match authority {
            None => [AGENT_CERT, AGENT_KEY],
            Some(authority) => {
                let subject = Subject {
                    role: CertificateRole::User,
                    name: host_operator_name(&host.name),
                    groups: vec![ADMINS.to_owned()],
                    dns_names: Vec::new(),
                    addresses: Vec::new(),
                };
                let issued = authority.issue(&subject, clock::now(), DAYS).map_err(failed)?;
                self.write(OPERATOR[0], &issued.cert_pem, CERT_MODE)?;
                self.write(OPERATOR[1], &issued.key_pem, KEY_MODE)?;
                OPERATOR
            }
        };
        let endpoints = Value::from(vec![host.api.to_string()]);
        let text = format!(
            "endpoints = {endpoints}\n\n[tls]\nca = \"{CA}\"\ncert = \"{cert}\"\nkey = \"{key}\"\n"
        );
        self.write(CONTEXT, &text, CERT_MODE)
    }

    /// Completes the configuration with this host's values, validates it, and writes it.
    pub(super) fn commit(
        &self,
        mut config: Table,
        host: &Host,
        check: CheckConfig,
    ) -> Result<Table, Failure> {
        let args = self.args;
        set(&mut config, "node", "name", host.name.as_str());
        set(&mut config, "node", "region", host.region.as_str());
        set(&mut config, "node", "data_dir", absolute(&args.data_dir)?);
        if !args.public_address.is_empty() {
            let public: Vec<String> = args.public_address.iter().map(ToString::to_string).collect();
            set(&mut config, "node", "public_addresses", public);
        }
        set(&mut config, "listen", "peer", host.peer.to_string());
        set(&mut config, "listen", "api", host.api.to_string());
        if !args.dns.is_empty() {
            let dns: Vec<String> = args.dns.iter().map(ToString::to_string).collect();
            set(&mut config, "listen", "dns", dns);
        }
        if let Some(http) = args.http {
            set(&mut config, "listen", "http", http.to_string());
        }
        drop_conflicting_runbook_listener(&mut config);
        for (key, file) in [("ca", CA), ("cert", AGENT_CERT), ("key", AGENT_KEY)] {
            set(&mut config, "tls", key, file);
        }
        set(&mut config, "tls", "renew", true);
        if self.path(CA_KEY).exists() {
            set(&mut config, "tls", "ca_key", CA_KEY);
        }
        if self.path(SEALING_KEY).exists() {
            set(&mut config, "secrets", "keys", vec![format!("file:{SEALING_KEY}")]);
        }
        if config.contains_key("backup") {
            set(&mut config, "backup", "to", absolute(&args.backup_dir)?);
        }
        for address in dns_addresses(&config) {
            super::host::check_free(address, "--dns")?;
        }
        let text =
            format!("{} After a change, run: systemctl reload holdfast\n{config}", self.header);
        check(&text, &self.path(CONFIG)).map_err(|why| {
            Failure::usage(format!("these options do not produce a valid configuration: {why}"))
                .next("correct them, and repeat this command")
        })?;
        super::trial::stop_and_archive(self)?;
        self.write(CONFIG, &text, CERT_MODE)?;
        Ok(config)
    }

    /// How later commands find the context.
    pub(super) fn context_hint(&self) -> String {
        let context = self.path(CONTEXT);
        match context == Path::new(crate::context::SYSTEM_CONTEXT) {
            true => {
                "Commands run as root on this host now reach the cluster: holdfast status".into()
            }
            false => format!("To reach the cluster: export HOLDFAST_CONTEXT={}", context.display()),
        }
    }
}

/// Removes `listen.runbooks` if a flag gave its port to another listener.
fn drop_conflicting_runbook_listener(config: &mut Table) {
    let dns = dns_addresses(config);
    let Some(Value::Table(listen)) = config.get_mut("listen") else { return };
    let address = |key: &str| listen.get(key)?.as_str()?.parse::<std::net::SocketAddr>().ok();
    let Some(runbooks) = address("runbooks") else { return };
    let others = ["peer", "api", "http"].map(address);
    if others.into_iter().flatten().chain(dns).any(|other| addresses_overlap(other, runbooks)) {
        listen.remove("runbooks");
    }
}

pub(super) fn set(config: &mut Table, section: &str, key: &str, value: impl Into<Value>) {
    if let Value::Table(keys) = config.entry(section).or_insert_with(|| Table::new().into()) {
        keys.insert(key.to_owned(), value.into());
    }
}

/// The addresses in `listen.dns`.
pub(super) fn dns_addresses(config: &Table) -> Vec<std::net::SocketAddr> {
    let all = config.get("listen").and_then(|listen| listen.get("dns")?.as_array());
    all.into_iter().flatten().filter_map(|address| address.as_str()?.parse().ok()).collect()
}

pub(super) fn absolute(path: &Path) -> Result<String, Failure> {
    Ok(std::path::absolute(path).map_err(failed)?.display().to_string())
}

pub(super) fn create_dir(dir: &Path, mode: u32) -> Result<(), Failure> {
    let parents = dir.parent().map_or(Ok(()), std::fs::create_dir_all);
    let created =
        parents.and_then(|()| std::fs::DirBuilder::new().recursive(true).mode(mode).create(dir));
    created.map_err(|error| unwritable(dir, &error))
}

pub(super) fn remove(path: &Path) -> Result<(), Failure> {
    let removed =
        if path.is_dir() { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) };
    match removed {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(unwritable(path, &error)),
        _ => Ok(()),
    }
}

fn unwritable(path: &Path, error: &std::io::Error) -> Failure {
    Failure::error(format!("cannot write to {}: {error}", path.display())).next(
        "run this command as root, or name your own directories with --dir, --data-dir and --backup-dir",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_runbook_port_yields_to_a_flag() {
        for (http, is_kept) in [("0.0.0.0:7479", false), ("0.0.0.0:7480", true)] {
            let mut config = Table::new();
            set(&mut config, "listen", "runbooks", "10.0.0.1:7479");
            set(&mut config, "listen", "http", http);
            drop_conflicting_runbook_listener(&mut config);
            assert_eq!(config["listen"].get("runbooks").is_some(), is_kept, "{http}");
        }
    }
}
