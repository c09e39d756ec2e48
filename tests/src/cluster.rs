//! Agents as processes, each in its own namespace, and the ways to look at them and to hurt them.
//!
//! Certificates come from `holdfast ca`, so the set-up that people are told to make is the one that is tested. The
//! CLI and gRPC are used from a namespace of their own, as an operator's machine would be. Each agent can be of a binary
//! of its own, so that releases meet.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::cluster_service_client::ClusterServiceClient;
use holdfast_wire::pb::v1::registry_service_client::RegistryServiceClient;
use rustix::process::Signal;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};

use crate::binary::holdfast;
use crate::dns::{self, Answer};
use crate::lab::{Host, Lab};
use crate::poll;
use crate::process::{Output, Process, run};

/// The cluster's name.
pub const CLUSTER: &str = "test";
/// Ports of every agent.
pub const PEER: u16 = 7443;
/// Where clients ask.
pub const API: u16 = 7444;
/// Where readiness is told.
pub const HTTP: u16 = 7480;
/// Everything that a cluster has to come to by itself comes within this, on a busy machine as well.
pub const LIMIT: Duration = Duration::from_secs(30);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The timers of Raft in most stories.
pub const BRISK_TIMERS: &str =
    "heartbeat = \"100ms\"\nelection_timeout_min = \"600ms\"\nelection_timeout_max = \"1200ms\"\n";
const CLIENT: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 4);

/// One agent.
#[derive(Debug)]
pub struct Node {
    /// Its namespace and address.
    pub host: Host,
    /// Its name.
    pub name: String,
    /// Its directory: configuration, data and log.
    pub dir: PathBuf,
    /// What it is started with.
    binary: PathBuf,
    region: &'static str,
    process: Option<Process>,
    paused: bool,
    /// Whether it is not expected to come back.
    lost: bool,
}

/// Agents, and a client's machine.
#[derive(Debug)]
pub struct Cluster {
    /// The client's machine.
    pub client: Host,
    /// The authority's files, and the client's `op.pem` and `op.key`.
    pub pki: PathBuf,
    nodes: Vec<Node>,
    cli: Cli,
    snapshot_every: u64,
    /// The places of the first members that do not vote.
    learners: Vec<usize>,
    timers: &'static str,
    /// Further sections of every configuration.
    sections: &'static str,
    /// Further lines of every `[listen]`.
    listeners: &'static str,
}

/// What agents begin with.
#[derive(Debug, Clone)]
pub struct Build {
    /// The binary.
    pub binary: PathBuf,
    /// After how many entries of the log they store their state.
    pub snapshot_every: u64,
}

impl Build {
    /// The binary under test, which rarely stores its state.
    pub fn under_test() -> Result<Self> {
        Ok(Self { binary: holdfast()?, snapshot_every: 50_000 })
    }
}

/// The CLI on the client's machine.
#[derive(Debug, Clone)]
pub struct Cli {
    client: Host,
    context: PathBuf,
    binary: PathBuf,
}

impl Cli {
    /// Runs it to its end, with every agent to ask.
    pub fn run(&self, words: &[&str]) -> Result<Output> {
        let mut command = self.client.command(&self.binary);
        command.args(words).arg("--context").arg(&self.context);
        run(&mut command)
    }
}

impl Cluster {
    /// Makes certificates and configurations, starts the agents, waits until all are ready, and lets services have TTLs of
    /// a second, which the stories wait for. There is an agent for each region that is named.
    pub fn start(lab: &mut Lab, dir: &Path, regions: &[&'static str]) -> Result<Self> {
        Self::start_as(lab, dir, regions, &Build::under_test()?)
    }

    /// The same, with agents of this build.
    pub fn start_as(
        lab: &mut Lab,
        dir: &Path,
        regions: &[&'static str],
        build: &Build,
    ) -> Result<Self> {
        Self::prepare(lab, dir, regions)?.launch(build)
    }

    /// Lets these first members of a prepared cluster be learners, and gives all agents these lines of `[raft]`.
    pub fn arrange(&mut self, learners: Vec<usize>, timers: &'static str) -> Result<()> {
        (self.learners, self.timers) = (learners, timers);
        self.configure()
    }

    /// Gives all agents these further sections, from [`Self::launch`] on.
    pub fn set_sections(&mut self, sections: &'static str) {
        self.sections = sections;
    }

    /// Gives all agents these further lines of `[listen]`, from [`Self::launch`] on.
    pub fn set_listeners(&mut self, listeners: &'static str) {
        self.listeners = listeners;
    }

    /// Starts a prepared cluster, and waits as [`Self::start`] does.
    pub fn launch(mut self, build: &Build) -> Result<Self> {
        self.snapshot_every = build.snapshot_every;
        self.configure()?;
        for place in 0..self.nodes.len() {
            self.set_binary(place, &build.binary);
            self.start_node(place)?;
        }
        self.await_ready()?;
        self.await_newest_rules()?;
        self.cli(&["settings", "set", "--ttl-floor", "1s"])?.ok()?;
        Ok(self)
    }

    /// The same, and starts nothing.
    pub fn prepare(lab: &mut Lab, dir: &Path, regions: &[&'static str]) -> Result<Self> {
        let client = lab.host("client", CLIENT)?;
        let Build { binary, snapshot_every } = Build::under_test()?;
        let mut nodes = Vec::new();
        for (number, region) in (1u8..).zip(regions) {
            let name = format!("a{number}");
            let host = lab.host(&name, Ipv4Addr::new(10, 77, 0, 10 + number))?;
            let dir = dir.join(&name);
            std::fs::create_dir_all(&dir)?;
            let (process, paused, lost, binary) = (None, false, false, binary.clone());
            nodes.push(Node { host, name, dir, binary, region, process, paused, lost });
        }
        let cli = Cli { client: client.clone(), context: dir.join("context.toml"), binary };
        let (pki, learners, timers) = (dir.join("pki"), Vec::new(), BRISK_TIMERS);
        let (sections, listeners) = ("", "");
        let cluster =
            Self { client, pki, nodes, cli, snapshot_every, learners, timers, sections, listeners };
        cluster.certify()?;
        cluster.configure()?;
        std::fs::write(&cluster.cli.context, cluster.context_text())?;
        Ok(cluster)
    }

    fn configure(&self) -> Result<()> {
        let write = |node: &Node| Ok(std::fs::write(node.config(), self.config_text(node))?);
        self.nodes.iter().try_for_each(write)
    }

    fn certify(&self) -> Result<()> {
        let ca = |words: &[&str]| {
            let mut command = Command::new(&self.cli.binary);
            command.arg("ca").args(words).arg("--dir").arg(&self.pki);
            run(&mut command)?.ok()
        };
        ca(&["init", "--cluster", CLUSTER])?;
        ca(&["issue", "user", "op"])?;
        ca(&["issue", "workload", "shop"])?;
        let mut command = Command::new(&self.cli.binary);
        command.args(["secret", "new-key"]).arg(self.pki.join("seal.key"));
        run(&mut command)?.ok()?;
        for node in &self.nodes {
            ca(&["issue", "agent", &node.name, "--address", &node.address().to_string()])?;
        }
        Ok(())
    }

    /// Lets one more agent in, which probes and does not vote, and waits until it is ready. Returns its place.
    pub fn join(&mut self, lab: &mut Lab, region: &'static str) -> Result<usize> {
        let place = self.let_in(lab, region)?;
        self.await_ready_of(place).map(|()| place)
    }

    /// The same, and does not wait: an agent is not ready while the group of its region is lost.
    pub fn let_in(&mut self, lab: &mut Lab, region: &'static str) -> Result<usize> {
        let place = self.nodes.len();
        let (number, name) = (u8::try_from(place + 1)?, format!("a{}", place + 1));
        let host = lab.host(&name, Ipv4Addr::new(10, 77, 0, 10 + number))?;
        let dir = self.nodes[0].dir.with_file_name(&name);
        std::fs::create_dir_all(&dir)?;
        let (process, paused, lost, binary) = (None, false, false, self.cli.binary.clone());
        let node = Node { host, name, dir, binary, region, process, paused, lost };
        let (name, ip) = (node.name.clone(), node.address().to_string());
        let words = ["ca", "issue", "agent", &name, "--address", &ip, "--dir"];
        run(Command::new(&self.cli.binary).args(words).arg(&self.pki))?.ok()?;
        let text = self.config_text(&node);
        let (before, rest) = text.split_once("members = [").context("members")?;
        let (_, after) = rest.split_once("]\n\n").context("the end of members")?;
        let who = format!("[node]\nid = {number}\nregion = \"{region}\"\n");
        let text = format!("{before}\n{after}").replace("[node]\n", &who);
        std::fs::write(node.config(), text)?;
        self.nodes.push(node);
        self.start_node(place)?;
        let (id, peer, api) = (number.to_string(), format!("{ip}:{PEER}"), format!("{ip}:{API}"));
        let words =
            ["--id", &id, "--name", &name, "--region", region, "--peer", &peer, "--api", &api];
        self.cli(&[&["cluster", "add", "--yes"], &words[..]].concat())?.ok()?;
        Ok(place)
    }

    /// Moves an agent, which must not run, to another address. Its configuration and its certificate still name the old one.
    pub fn move_node(&mut self, place: usize, address: Ipv4Addr) -> Result<()> {
        ensure!(self.nodes[place].process.is_none(), "{} runs", self.nodes[place].name);
        self.nodes[place].host.move_to(address)?;
        std::fs::write(&self.cli.context, self.context_text())?;
        Ok(())
    }

    /// Has the authority make a certificate for an agent at its address, in place of the one in use.
    pub fn renew_certificate(&self, place: usize) -> Result<()> {
        let node = &self.nodes[place];
        let fresh = tempfile::tempdir()?;
        for file in ["ca.pem", "ca.key"] {
            std::fs::copy(self.pki.join(file), fresh.path().join(file))?;
        }
        let mut command = Command::new(&self.cli.binary);
        command.args(["ca", "issue", "agent", &node.name, "--days", "77", "--address"]);
        run(command.arg(node.address().to_string()).arg("--dir").arg(fresh.path()))?.ok()?;
        for end in ["key", "pem"] {
            let file = format!("{}.{end}", node.name);
            std::fs::copy(fresh.path().join(&file), self.pki.join(&file))?;
        }
        Ok(())
    }

    /// Empties the data directory of an agent, which must not run, and configures its machine for a new agent. The new one
    /// has the next name and number, and needs a certificate before its start. Returns its place.
    pub fn configure_anew(&mut self, place: usize) -> Result<usize> {
        self.wipe(place)?;
        self.nodes[place].lost = true;
        let (old, new) = (&self.nodes[place], self.nodes.len());
        let (number, name) = (new + 1, format!("a{}", new + 1));
        let who = format!("name = \"{name}\"\nid = {number}\nregion = \"{}\"\n", old.region);
        let text = std::fs::read_to_string(old.config())?;
        let text = text.replacen(&format!("name = \"{}\"\n", old.name), &who, 1);
        let text = text.replace(&format!("/{}.", old.name), &format!("/{name}."));
        std::fs::write(old.config(), text)?;
        let (host, dir, binary) = (old.host.clone(), old.dir.clone(), old.binary.clone());
        let (region, process, paused, lost) = (old.region, None, false, false);
        self.nodes.push(Node { host, name, dir, binary, region, process, paused, lost });
        Ok(new)
    }

    /// The configuration of an agent.
    pub fn config_text(&self, node: &Node) -> String {
        let member = |(place, node): (usize, &Node)| {
            let (name, region, ip) = (&node.name, node.region, node.address());
            let votes = if self.learners.contains(&place) { ", votes = false" } else { "" };
            format!(
                "  {{ name = \"{name}\", region = \"{region}\", peer = \"{ip}:{PEER}\", api = \"{ip}:{API}\"{votes} }},\n"
            )
        };
        let members: String = self.nodes.iter().enumerate().map(member).collect();
        let (name, ip, pki) = (&node.name, node.address(), self.pki.display());
        let Self { snapshot_every, timers, listeners, .. } = self;
        format!(
            "[node]\nname = \"{name}\"\ndata_dir = \"data\"\n\n\
             [listen]\npeer = \"{ip}:{PEER}\"\napi = \"{ip}:{API}\"\ndns = [\"{ip}:53\"]\nhttp = \"{ip}:{HTTP}\"\n{listeners}\n\
             [cluster]\nid = \"{CLUSTER}\"\nmembers = [\n{members}]\n\n\
             [raft]\n{timers}snapshot_every = {snapshot_every}\n\n\
             [dns]\nrate_limit_exempt = [\"127.0.0.0/8\", \"{CLIENT}/32\"]\n\n[tls]\ncert = \"{pki}/{name}.pem\"\nkey = \"{pki}/{name}.key\"\nca = \"{pki}/ca.pem\"\n\n\
             [secrets]\nkeys = [\"file:{pki}/seal.key\"]\n"
        ) + self.sections
    }

    fn context_text(&self) -> String {
        let endpoints: Vec<String> =
            self.nodes.iter().map(|node| format!("\"{}\"", node.api())).collect();
        format!(
            "endpoints = [{}]\n[tls]\nca = \"pki/ca.pem\"\ncert = \"pki/op.pem\"\nkey = \"pki/op.key\"\n",
            endpoints.join(", ")
        )
    }

    /// The certificate of an agent.
    pub fn certificate(&self, place: usize) -> PathBuf {
        self.pki.join(format!("{}.pem", self.nodes[place].name))
    }

    /// The agents.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// The places of the agents that run.
    pub fn running(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|&place| self.nodes[place].process.is_some()).collect()
    }

    /// The addresses of the agents.
    pub fn addresses(&self) -> Vec<Ipv4Addr> {
        self.nodes.iter().map(Node::address).collect()
    }

    /// Lets an agent be of this binary from its next start or replacement on.
    pub fn set_binary(&mut self, place: usize, binary: &Path) {
        self.nodes[place].binary = binary.to_path_buf();
    }

    /// Starts an agent on what it has.
    pub fn start_node(&mut self, place: usize) -> Result<()> {
        let node = &mut self.nodes[place];
        let mut command = node.host.command(&node.binary);
        command.arg("agent").arg("--config").arg(node.config()).env("RUST_BACKTRACE", "1");
        node.process = Some(Process::start(&node.name, &mut command, &node.log())?);
        node.lost = false;
        Ok(())
    }

    /// Starts an agent that is to take the place of the one that runs, and waits until one of the two has ended; says
    /// whether it is the one that ran. Errors: neither ended, or the one that ran did with a failure.
    pub fn replace_node(&mut self, place: usize) -> Result<bool> {
        let node = &mut self.nodes[place];
        let mut command = node.host.command(&node.binary);
        command.arg("agent").arg("--config").arg(node.config()).arg("--replace");
        let mut new = Process::start(&node.name, &mut command, &node.log())?;
        let old = node.process.as_mut().ok_or_else(|| anyhow!("it does not run"))?;
        let gone = poll::until("the end of one of two agents", LIMIT, || {
            match (old.runs()?, new.runs()?) {
                (true, true) => bail!("both run"),
                (old_runs, new_runs) => Ok((!old_runs, !new_runs)),
            }
        })?;
        match gone {
            (true, false) if old.ended(LIMIT)?.success() => {
                node.process = Some(new);
                Ok(true)
            }
            (false, true) => Ok(false),
            gone => bail!("(old, new) ended: {gone:?}, or the old one with a failure"),
        }
    }

    /// Ends an agent as `kill -9` does.
    pub fn kill9(&mut self, place: usize) -> Result<()> {
        let node = &mut self.nodes[place];
        node.paused = false;
        match node.process.take() {
            Some(mut process) => process.kill9(),
            None => Ok(()),
        }
    }

    /// Asks an agent to stop, and waits until it has.
    pub fn terminate(&mut self, place: usize) -> Result<ExitStatus> {
        let mut process =
            self.nodes[place].process.take().ok_or_else(|| anyhow!("it does not run"))?;
        process.signal(Signal::TERM)?;
        process.ended(LIMIT)
    }

    /// Freezes an agent.
    pub fn pause(&mut self, place: usize) -> Result<()> {
        self.nodes[place].signal(Signal::STOP)?;
        self.nodes[place].paused = true;
        Ok(())
    }

    /// Lets a frozen agent go on.
    pub fn resume(&mut self, place: usize) -> Result<()> {
        self.nodes[place].paused = false;
        self.nodes[place].signal(Signal::CONT)
    }

    /// Removes everything that an agent, which must not run, has stored.
    pub fn wipe(&mut self, place: usize) -> Result<()> {
        if self.nodes[place].process.is_some() {
            bail!("{} runs", self.nodes[place].name);
        }
        Ok(std::fs::remove_dir_all(self.nodes[place].data())?)
    }

    /// Gives an agent up: it is not part of what is expected at the end.
    pub fn lose(&mut self, place: usize) -> Result<()> {
        self.nodes[place].lost = true;
        self.kill9(place)
    }

    /// Waits for the end of an agent that ends by itself.
    pub fn await_end(&mut self, place: usize) -> Result<ExitStatus> {
        let process =
            self.nodes[place].process.as_mut().ok_or_else(|| anyhow!("it does not run"))?;
        let status = process.ended(LIMIT)?;
        self.nodes[place].process = None;
        Ok(status)
    }

    /// Starts and thaws every agent that is not lost, and waits until all are ready.
    pub fn revive(&mut self) -> Result<()> {
        for place in 0..self.nodes.len() {
            let node = &self.nodes[place];
            if node.process.is_none() && !node.lost {
                self.start_node(place)?;
            } else if node.paused {
                self.resume(place)?;
            }
        }
        self.await_ready()
    }

    /// Waits until every agent that runs is ready in all its parts.
    pub fn await_ready(&self) -> Result<()> {
        self.running().into_iter().try_for_each(|place| self.await_ready_of(place))
    }

    /// Waits until every agent decides by the newest rules that it knows: stories may stop agents, which hold them back.
    pub fn await_newest_rules(&self) -> Result<()> {
        let newest = |place| {
            let upgrade = self.cluster_as_seen_by(place)?.upgrade;
            ensure!(upgrade.is_none(), "{upgrade:?}");
            Ok(())
        };
        let every = || self.running().into_iter().try_for_each(newest);
        poll::until("the newest rules", self.start_limit(), every)
    }

    /// Waits until an agent is ready in all its parts.
    pub fn await_ready_of(&self, place: usize) -> Result<()> {
        poll::until(&format!("readiness of {}", self.nodes[place].name), self.start_limit(), || {
            let (code, body) = self.readiness(place)?;
            if code == 200 { Ok(()) } else { bail!("{code}: {body}") }
        })
    }

    /// [`LIMIT`] for each three agents, as they share the processors.
    fn start_limit(&self) -> Duration {
        LIMIT * u32::try_from(self.nodes.len() / 3).unwrap_or(1).max(1)
    }

    /// The status and the body of an agent's `/readyz`.
    pub fn readiness(&self, place: usize) -> Result<(u16, String)> {
        self.client.http((self.nodes[place].address(), HTTP).into(), "/readyz")
    }

    /// The place of the leader that a quorum follows, once there is one, as the running agents see it.
    pub fn leader(&self) -> Result<usize> {
        self.leader_among(&self.running())
    }

    /// The place of the leader, once one of these agents leads and has its quorum.
    pub fn leader_among(&self, places: &[usize]) -> Result<usize> {
        poll::until("a leader", LIMIT, || {
            for &place in places {
                let seen = self.cluster_as_seen_by(place);
                if seen.is_ok_and(|seen| seen.quorum && seen.leader == place as u64 + 1) {
                    return Ok(place);
                }
            }
            bail!("none of {places:?} leads with a quorum")
        })
    }

    /// The sum of an agent's counters of this name with all these labels, such as `why="reply"`; 0 for none.
    pub fn counter(&self, place: usize, name: &str, labels: &[&str]) -> Result<f64> {
        let server = (self.nodes[place].address(), HTTP).into();
        let (_, text) = self.client.http(server, "/metrics")?;
        let of_it = |line: &&str| {
            let rest = line.strip_prefix(name);
            rest.is_some_and(|rest| rest.starts_with(['{', ' ']))
                && labels.iter().all(|label| line.contains(label))
        };
        let values = text.lines().filter(of_it).filter_map(|line| line.rsplit(' ').next());
        values.map(|value| Ok(value.parse::<f64>()?)).sum()
    }

    /// How an agent sees the cluster and itself, with the hash of its state.
    pub fn cluster_as_seen_by(&self, place: usize) -> Result<pb::GetClusterResponse> {
        self.call(place, async |channel| {
            let request = pb::GetClusterRequest { with_state_hash: true, ..Default::default() };
            Ok(ClusterServiceClient::new(channel).get_cluster(request).await?.into_inner())
        })
    }

    /// A service as an agent has it, whether or not there is a quorum.
    pub fn service_as_seen_by(&self, place: usize, service: &str) -> Result<pb::ServiceEntry> {
        let request = pb::GetServiceRequest {
            service: service.to_owned(),
            consistency: pb::Consistency::Stale.into(),
        };
        let answer = self.call(place, async |channel| {
            Ok(RegistryServiceClient::new(channel).get_service(request).await?.into_inner())
        })?;
        answer.service.ok_or_else(|| anyhow!("an answer without a service"))
    }

    /// Calls an agent over gRPC as the operator `op`, on a connection of its own.
    pub fn call<T: Send>(
        &self,
        place: usize,
        call: impl AsyncFnOnce(Channel) -> Result<T> + Send,
    ) -> Result<T> {
        let endpoint = self.endpoint(place, "op")?;
        self.client.run(async || call(endpoint.connect().await?).await)
    }

    /// Where and as whom an agent is called over gRPC.
    pub fn endpoint(&self, place: usize, user: &str) -> Result<Endpoint> {
        let read =
            |name: &str| std::fs::read_to_string(self.pki.join(name)).context(name.to_owned());
        let identity =
            Identity::from_pem(read(&format!("{user}.pem"))?, read(&format!("{user}.key"))?);
        let tls = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(read("ca.pem")?))
            .identity(identity);
        Ok(Endpoint::from_shared(format!("https://{}", self.nodes[place].api()))?
            .tls_config(tls)?
            .connect_timeout(CALL_TIMEOUT)
            .timeout(CALL_TIMEOUT))
    }

    /// Runs the CLI on the client's machine, with every agent to ask.
    pub fn cli(&self, words: &[&str]) -> Result<Output> {
        self.cli.run(words)
    }

    /// The CLI of another binary, to be used beside that of the cluster.
    pub fn cli_of(&self, binary: &Path) -> Cli {
        Cli { binary: binary.to_path_buf(), ..self.cli.clone() }
    }

    /// Runs the CLI on the client's machine, with one agent to ask.
    pub fn cli_at(&self, place: usize, words: &[&str]) -> Result<Output> {
        let api = self.nodes[place].api().to_string();
        let words: Vec<&str> = words.iter().copied().chain(["--endpoint", &api]).collect();
        self.cli(&words)
    }

    /// Applies manifests.
    pub fn apply(&self, text: &str) -> Result<()> {
        let file = tempfile::Builder::new().suffix(".yaml").tempfile()?;
        std::fs::write(file.path(), text)?;
        let path = file.path().to_string_lossy();
        self.cli(&["apply", "-f", &path, "--yes"])?
            .ok()
            .with_context(|| format!("apply of\n{text}"))?;
        Ok(())
    }

    /// What an agent's DNS answers.
    pub fn ask(&self, place: usize, name: &str) -> Result<Answer> {
        dns::ask(&self.client, self.nodes[place].address(), name)
    }

    /// Waits until these agents' DNS answers so.
    pub fn await_answer(&self, places: &[usize], name: &str, expected: &Answer) -> Result<()> {
        for &place in places {
            let what = format!("the answer of {} to {name}", self.nodes[place].name);
            poll::until_equal(&what, LIMIT, expected, || self.ask(place, name))?;
        }
        Ok(())
    }

    /// Waits until `holdfast audit search` with these options prints all of `expected`.
    ///
    /// An agent stores a record shortly after it acknowledges the change.
    pub fn await_audited(&self, options: &[&str], expected: &[&str]) -> Result<()> {
        self.await_output(&[&["audit", "search"], options].concat(), expected)
    }

    /// Waits until a command succeeds and prints all of `expected`.
    pub fn await_output(&self, words: &[&str], expected: &[&str]) -> Result<()> {
        poll::until(&format!("{expected:?} in the output of {words:?}"), LIMIT, || {
            let found = self.cli(words)?.ok()?;
            ensure!(expected.iter().all(|text| found.contains(text)), "{found}");
            Ok(())
        })
    }

    /// Waits until an endpoint of a service is judged so, as this agent sees it.
    pub fn await_verdict(
        &self,
        place: usize,
        (service, endpoint): (&str, &str),
        verdict: pb::Verdict,
    ) -> Result<()> {
        poll::until(&format!("{endpoint} of {service} {}", verdict.as_str_name()), LIMIT, || {
            let status = self.service_as_seen_by(place, service)?.status.unwrap_or_default();
            let found = status.endpoints.iter().find(|one| one.endpoint == endpoint);
            match found.map(pb::EndpointStatus::verdict) {
                Some(seen) if seen == verdict => Ok(()),
                seen => bail!("it is {seen:?}"),
            }
        })
    }
}

impl Node {
    /// Its address.
    pub fn address(&self) -> Ipv4Addr {
        self.host.address
    }

    /// Its region.
    pub fn region(&self) -> &'static str {
        self.region
    }

    /// Where it serves its API.
    pub fn api(&self) -> SocketAddr {
        (self.address(), API).into()
    }

    /// Its configuration file.
    pub fn config(&self) -> PathBuf {
        self.dir.join("agent.toml")
    }

    /// Its data directory.
    pub fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Its log.
    pub fn log(&self) -> PathBuf {
        self.dir.join("log")
    }

    /// The number of its process. Errors: it does not run.
    pub fn pid(&self) -> Result<u32> {
        let process = self.process.as_ref();
        process.map(Process::id).ok_or_else(|| anyhow!("{} does not run", self.name))
    }

    /// The memory that it has resident, in MiB. Errors: it does not run.
    pub fn resident_mib(&self) -> Result<f64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid()?))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kib = line.and_then(|rest| rest.split_whitespace().next()).context("no VmRSS")?;
        Ok(kib.parse::<f64>()? / 1024.0)
    }

    /// Sends its process a signal.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        self.process.as_ref().ok_or_else(|| anyhow!("{} does not run", self.name))?.signal(signal)
    }
}
