//! BIND as the DNS provider of the external services.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use holdfast_tests::lab::Host;
use holdfast_tests::process::Process;
use holdfast_tests::{dns, poll};
use serde_json::json;

use super::LIMIT;
use crate::deployment::Deployment;
use crate::deployment::agents::resource;
use crate::deployment::services::EXTERNAL_ZONE;

const SECRET: &str = "Z2FtZWRheS1nYW1lZGF5LWdhbWVkYXktZ2FtZWRheSE=";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Updates {
    Granted,
    Denied,
}

#[derive(Debug)]
pub(super) struct Bind {
    pub process: Process,
    host: Host,
    dir: PathBuf,
}

impl Bind {
    /// Starts the server, and declares it as a provider.
    pub(super) fn start(deployment: &Deployment) -> Result<Self> {
        let host = deployment.provider.clone();
        let address = host.address.to_string();
        let dir = deployment.dir().join("bind");
        fs::create_dir(&dir)?;
        let zone = format!("$TTL 300\n@ SOA ns1 root 1 60 60 600 60\n@ NS ns1\nns1 A {address}\n");
        fs::write(dir.join("zone"), zone)?;
        let process = launch(&host, &dir, Updates::Granted)?;
        let spec = json!({
            "type": "rfc2136",
            "zone": EXTERNAL_ZONE,
            "server": address,
            "key_name": "holdfast",
            "secret": SECRET,
        });
        deployment.agents.apply(&resource("DnsProvider", "bind", &spec))?;
        Ok(Self { process, host, dir })
    }

    /// The zone's journal preserves all accepted updates.
    pub(super) fn restart(&mut self, updates: Updates) -> Result<()> {
        self.process.kill9()?;
        self.process = launch(&self.host, &self.dir, updates)?;
        Ok(())
    }
}

fn launch(host: &Host, dir: &Path, updates: Updates) -> Result<Process> {
    let config = include_str!("named.conf")
        .replace("@SECRET@", SECRET)
        .replace("@ZONE@", EXTERNAL_ZONE)
        .replace("@RULE@", if updates == Updates::Granted { "grant" } else { "deny" });
    fs::write(dir.join("named.conf"), config)?;
    let mut command = host.command("named");
    command.args(["-4", "-g", "-n", "1", "-c", "named.conf"]).current_dir(dir);
    let process = Process::start("named", &mut command, &dir.join("log"))?;
    poll::until("starting BIND", LIMIT, || dns::serial(host, host.address, EXTERNAL_ZONE))
        .with_context(|| process.said())?;
    Ok(process)
}
