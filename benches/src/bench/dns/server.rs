//! The servers of one run, all with the same zones and all on one processor; idle ones cost next to nothing.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use hickory_proto::rr::Name;
use rustls::ClientConfig;
use tokio::time::Instant;

use super::figures::Trial;
use super::kind::{self, Kind};
use super::{Args, CLIENT_CPU, PACE, SERVER_CPU};
use crate::ask::Asker;
use crate::cluster::{Cluster, Shape};
use crate::encrypted::{Certificate, Encrypted};
use crate::load::paced::{self, Paced};
use crate::load::{DnsQuery, Outcome, closed, on_cpu, quic, tcp};
use crate::peer::zones::{Host, ZoneData};
use crate::peer::{Served, Speaks};
use crate::process::{Process, cpu_us};
use crate::{Setup, port, spec};

/// What every figure of ours is under.
pub(super) const OWN: &str = "holdfast";
/// How long a name may take to be answered once it was declared.
const LIMIT: Duration = Duration::from_secs(60);
/// How long a warm-up takes: it shows as well that all answers are right.
const WARM_UP: Duration = Duration::from_millis(300);
/// Names whose addresses are compared before anything is measured.
const COMPARED: usize = 100;

/// A server under test.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) name: &'static str,
    pub(super) address: SocketAddr,
    pub(super) pid: u32,
    pub(super) speaks: Speaks,
    /// Where it has those transports, in a run that asks for one.
    encrypted: Option<Encrypted>,
}

/// All servers under test.
#[derive(Debug)]
pub(super) struct Field {
    /// Ours is the first.
    pub(super) servers: Vec<Server>,
    pub(super) cluster: Cluster,
    peers: Vec<Process>,
    certificate: Option<Certificate>,
}

impl Field {
    /// Starts all servers and waits until each answers as it must.
    pub(super) async fn set(
        args: &Args,
        setup: &Setup,
        names: usize,
        signed: bool,
    ) -> Result<Self> {
        let zones = kind::zones(names, signed);
        let mut field = Self::of(args, setup, &zones, 1).await?;
        for peer in args.peer.iter().filter(|peer| !signed || peer.serves_signed()) {
            let listen = port::local()?;
            let served =
                Served { dir: field.cluster.dir(), listen, zones: &zones, cpu: Some(SERVER_CPU) };
            let encrypted = field.certificate.as_ref().map(Certificate::server).transpose()?;
            let process = peer.start(&served, encrypted.as_ref()).await?;
            let (name, speaks) = (peer.name(), peer.speaks()?);
            for kind in args.kinds.iter().filter(|kind| !signed && !kind.suits(speaks)) {
                eprintln!("{name} as installed has no {}, and is left out there", kind.name());
            }
            field.servers.push(Server {
                name,
                address: listen,
                pid: process.id(),
                speaks,
                encrypted,
            });
            field.peers.push(process);
        }
        field.compare(&zones).await?;
        Ok(field)
    }

    /// Starts agents alone, all on the same processor; the first of them is the server.
    pub(super) async fn of_agents(
        args: &Args,
        setup: &Setup,
        names: usize,
        agents: usize,
    ) -> Result<Self> {
        let zones = kind::zones(names, false);
        let field = Self::of(args, setup, &zones, agents).await?;
        field.compare(&zones).await?;
        Ok(field)
    }

    async fn of(args: &Args, setup: &Setup, zones: &[ZoneData], agents: usize) -> Result<Self> {
        let sealing = zones.iter().any(|zone| zone.signed);
        let encrypts =
            agents == 1 && args.kinds.iter().any(|kind| matches!(kind, Kind::Tls | Kind::Quic));
        let certificate = encrypts.then(|| Certificate::issue(setup)).transpose()?;
        let encrypted = certificate.as_ref().map(Certificate::server).transpose()?;
        let shape = Shape {
            agents,
            dns_threads: args.threads,
            cpu: Some(SERVER_CPU),
            sealing,
            encrypted: encrypted.clone(),
            ..Shape::three()
        };
        let cluster = Cluster::start(setup, &shape).await?;
        for zone in zones {
            cluster.api.apply_zone(spec::zone_of(zone)).await?;
            if zone.signed {
                cluster.api.enable_signing(&zone.apex).await?;
            }
        }
        let (address, pid) = (cluster.dns()[0], cluster.pids()[0]);
        let speaks = Speaks { tls: true, quic: true };
        let servers = vec![Server { name: OWN, address, pid, speaks, encrypted }];
        Ok(Self { servers, cluster, peers: Vec::new(), certificate })
    }

    /// Ours.
    pub(super) fn own(&self) -> &Server {
        &self.servers[0]
    }

    /// Holds the addresses of some names against what was declared, at every server.
    async fn compare(&self, zones: &[ZoneData]) -> Result<()> {
        let hosts: Vec<&Host> = zones.iter().flat_map(|zone| &zone.hosts).collect();
        let step = (hosts.len() / COMPARED).max(1);
        let last = hosts.last().into_iter();
        for server in &self.servers {
            let mut asker = Asker::new(server.address).await?;
            for host in hosts.iter().step_by(step).chain(last.clone()) {
                let name = Name::from_ascii(format!("{}.", host.name))?;
                let answered = asker.await_answer(&name, host.v4, LIMIT).await;
                answered.with_context(|| server.name)?;
            }
        }
        Ok(())
    }

    /// Asks every server for a moment.
    pub(super) async fn warm_up(&self, kind: Kind, questions: &Arc<Vec<DnsQuery>>) -> Result<()> {
        for server in 0..self.servers.len() {
            if kind == Kind::Signed {
                self.await_signatures(server, questions).await?;
            } else if kind.suits(self.servers[server].speaks) {
                self.measure(server, kind, questions, WARM_UP).await?;
            }
        }
        Ok(())
    }

    /// Asks until all answers are signed, which a server that signs by itself does in its own time; at a pace that leaves
    /// it some.
    async fn await_signatures(&self, server: usize, questions: &Arc<Vec<DnsQuery>>) -> Result<()> {
        let Server { name, address, .. } = self.servers[server];
        let deadline = Instant::now() + LIMIT;
        let all = Duration::from_secs_f64(questions.len() as f64 / f64::from(PACE)) + WARM_UP;
        loop {
            let questions = Arc::clone(questions);
            let ask = move || paced::run(address, &questions, PACE, all, || Ok(()));
            let Paced { waits_us, wrong, lost } = on_cpu(CLIENT_CPU, ask).await.context(name)?;
            if wrong == 0 && lost == 0 && !waits_us.is_empty() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let right = waits_us.len();
                bail!("{name} gives {wrong} unsigned answers beside {right} after {LIMIT:?}");
            }
        }
    }

    /// Puts as many questions to a server as it answers.
    async fn ask(
        &self,
        server: usize,
        kind: Kind,
        questions: &Arc<Vec<DnsQuery>>,
        span: Duration,
    ) -> Result<Outcome> {
        let Server { name, address, .. } = self.servers[server];
        let questions = Arc::clone(questions);
        let outcome = match kind {
            Kind::Tcp => {
                on_cpu(CLIENT_CPU, move || tcp::run(address, None, &questions, span)).await
            }
            Kind::Tls => {
                let (address, tls) = self.client(server, b"dot")?;
                on_cpu(CLIENT_CPU, move || tcp::run(address, Some(tls), &questions, span)).await
            }
            Kind::Quic => {
                let (address, tls) = self.client(server, b"doq")?;
                on_cpu(CLIENT_CPU, move || quic::run(address, tls, &questions, span)).await
            }
            _ => on_cpu(CLIENT_CPU, move || closed::run(address, &questions, span)).await,
        };
        outcome.with_context(|| name)
    }

    /// Where a server has an encrypted protocol, and a client of it.
    fn client(&self, server: usize, alpn: &[u8]) -> Result<(SocketAddr, Arc<ClientConfig>)> {
        let both = self.servers[server].encrypted.as_ref().zip(self.certificate.as_ref());
        let (encrypted, certificate) = both.context("it was started without a certificate")?;
        Ok((encrypted.listen, certificate.client(alpn)?))
    }

    /// Asks a server, and tells its rate and its work. Errors: a wrong answer, or none at all.
    pub(super) async fn measure(
        &self,
        server: usize,
        kind: Kind,
        questions: &Arc<Vec<DnsQuery>>,
        span: Duration,
    ) -> Result<Trial> {
        let Server { name, pid, .. } = self.servers[server];
        let before = cpu_us(pid);
        let outcome = self.ask(server, kind, questions, span).await?;
        let spent = cpu_us(pid) - before;
        let Outcome { answered, wrong, lost, .. } = outcome;
        if wrong > 0 || answered == 0 {
            bail!(
                "{name} gave {wrong} wrong answers and {answered} right ones to questions of kind {}",
                kind.name()
            );
        }
        Ok(Trial { rate: outcome.rate(), cpu_us: spent / answered as f64, lost })
    }
}
