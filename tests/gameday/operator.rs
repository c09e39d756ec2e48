//! An operator mixes commands on one service. What every agent answers must satisfy O1 to O5.

use std::net::SocketAddrV4;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::manifest::ZONE;
use holdfast_tests::{dns, poll};
use serde_json::json;

use crate::deployment::Deployment;
use crate::deployment::agents::resource;
use crate::deployment::services::{Service, export};

const LIMIT: Duration = Duration::from_secs(30);
/// Time for which an answer is watched after a command that must not change it.
const WATCH: Duration = Duration::from_millis(700);
const EXIT_REFUSED: i32 = 3;

#[derive(Debug, Clone, Copy)]
enum Pool {
    Blue,
    Green,
    Spare,
}

struct Operator<'a> {
    deployment: &'a Deployment,
    /// The server of each pool.
    servers: [SocketAddrV4; 3],
    serving: Pool,
}

/// Creates the service `till` on the servers of two others, operates it, and deletes it.
pub(crate) fn play(deployment: &Deployment, [one, other]: &[Service; 2]) -> Result<()> {
    let servers = [(one.primary, one.port), (other.primary, other.port), (one.standby, one.port)];
    let servers = servers.map(|(address, port)| SocketAddrV4::new(address, port));
    let mut operator = Operator { deployment, servers, serving: Pool::Blue };
    operator.create()?;
    operator.overlap().context("O3, ending an override preserves the others")?;
    operator.refuse().context("O1, a refused command changes nothing")?;
    operator.rename().context("O2, a rename moves nothing")?;
    operator.outrank().context("O4, an avoided server is served only if that is reported")?;
    deployment.agents.cli("service delete till --yes")?;
    deployment.log("the operator's commands did not undo each other");
    Ok(())
}

impl Operator<'_> {
    /// The regions are its own, so that an evacuation moves no other service.
    fn create(&mut self) -> Result<()> {
        let [blue, green, spare] = self.servers;
        let create = format!(
            "service create till --dns till.{ZONE} \
             --pool blue@west={blue} --pool green@west={green} --pool spare@east={spare}"
        );
        self.moves(&create, Pool::Blue)?;
        poll::until("three healthy endpoints", LIMIT, || {
            let status = self.deployment.agents.cli("status -o csv")?;
            ensure!(status.contains(",3/3,"), "{status}");
            Ok(())
        })
    }

    fn overlap(&mut self) -> Result<()> {
        let plan = json!({ "services": ["till"], "from": "blue", "to": "green", "steps": [{ "type": "switch" }] });
        self.deployment.agents.apply(&resource("Plan", "release", &plan))?;
        self.moves("plan run release --reason release --wait", Pool::Green)?;
        self.stays("region evacuate east --reason flood --wait")?;
        self.stays("region return east --reason dry --wait")?;
        self.moves("region evacuate west --reason flood --wait", Pool::Spare)?;
        self.stays("drain till pool/green")?;
        self.stays("drain till pool/blue")?;
        self.stays("region return west --reason dry --wait")?;
        self.moves("undrain till pool/green", Pool::Green)?;
        self.stays("undrain till pool/blue")?;
        self.moves("failback till", Pool::Blue)?;
        self.stays("delete plan release")
    }

    /// Had either command ended the failover before it failed, traffic would be on green.
    fn refuse(&mut self) -> Result<()> {
        self.moves("failover till --to spare", Pool::Spare)?;
        self.stays("drain till pool/blue")?;
        for command in ["failover till --to blue --yes", "failback till --yes"] {
            let output = self.deployment.agents.attempt(command)?;
            ensure!(output.code == EXIT_REFUSED, "{command}: {output:?}");
            self.watch(command)?;
        }
        Ok(())
    }

    /// Renames the drained pool and the failover's target, with their endpoints.
    fn rename(&mut self) -> Result<()> {
        let agents = &self.deployment.agents;
        let manifest = export(agents, "till")?.to_string();
        agents.apply(&manifest.replace("blue", "navy").replace("spare", "reserve"))?;
        self.watch("the rename")?;
        self.moves("failover till --to green", Pool::Green)?;
        // The drain has followed the rename, or the first pool would take over.
        self.moves("drain till pool/green", Pool::Spare)?;
        self.moves("undrain till", Pool::Blue)
    }

    fn outrank(&mut self) -> Result<()> {
        self.moves("region evacuate west --reason flood --wait", Pool::Spare)?;
        self.moves("override set till --pin green --for 1h --reason test", Pool::Green)?;
        let status = self.deployment.agents.cli("status till")?;
        let is_reported =
            |line: &str| line.contains("evacuation of west") && line.contains("outranked");
        ensure!(
            status.lines().any(is_reported),
            "the evacuation is not shown as outranked:\n{status}"
        );
        self.moves("override clear --service till", Pool::Spare)?;
        self.moves("region return west --reason dry --wait", Pool::Blue)
    }

    fn moves(&mut self, command: &str, to: Pool) -> Result<()> {
        self.deployment.agents.cli(&format!("{command} --yes"))?;
        self.serving = to;
        poll::until(&format!("the answer after {command}"), LIMIT, || self.check_answers())
    }

    fn stays(&self, command: &str) -> Result<()> {
        self.deployment.agents.cli(&format!("{command} --yes"))?;
        self.watch(command)
    }

    fn watch(&self, cause: &str) -> Result<()> {
        poll::throughout(&format!("the answer after {cause}"), WATCH, &(), || self.check_answers())
    }

    fn check_answers(&self) -> Result<()> {
        let expected = dns::Answer::of(&[*self.servers[self.serving as usize].ip()]);
        for agent in self.deployment.agents.addresses() {
            let answer = dns::ask(&self.deployment.client, agent, &format!("till.{ZONE}"))?;
            ensure!(answer == expected, "{agent} answers {answer:?}, and not {:?}", self.serving);
        }
        Ok(())
    }
}
