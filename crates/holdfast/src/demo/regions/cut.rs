//! The story: `eu` is cut off and returns. Each step counts once the recording clients have seen it.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use holdfast_check::{DnsOutcome, FaultSpan, GLOBAL, HistoryLine, Micros, MoveCount};
use holdfast_record::Recorder;
use tokio::time::Instant;

use super::stage::{EU_2, Stage, US_1, key_of};
use super::until;
use crate::demo::report::Report;
use crate::demo::story::took;

/// The region that is cut off.
const EU: &str = "eu";

/// Tells it. Errors: the first step that was not seen to happen.
pub(super) async fn play(
    stage: &mut Stage,
    recorder: &Recorder,
    report: &mut Report,
) -> Result<()> {
    let names = |is_eu: bool| -> Vec<&'static str> {
        let agents = stage.cluster.agents().iter();
        agents.filter(|agent| (agent.region == EU) == is_eu).map(|agent| agent.name).collect()
    };
    let (inside, outside) = (names(true), names(false));
    let all = [inside.as_slice(), &outside].concat();
    let mut seen = Seen { recorder, since: 0 };
    seen.use_of(GLOBAL, EU).await?;
    seen.use_of(EU, EU).await?;
    report.step(
        "clients",
        "clients write and read in all four groups, and query every agent's DNS",
        Vec::new(),
    );

    let (began, cut) = (recorder.now(), Instant::now());
    bar(stage, true);
    seen.since = recorder.now();
    report.step("cut", "eu is cut off from the agents and endpoints of us and ap", Vec::new());

    stage.sites[0].1.stop().await;
    seen.answer(&inside, "cart", EU_2).await?;
    report.step("own", "an endpoint of cart dies; eu fails it over independently", vec![took(cut)]);
    seen.use_of(EU, EU).await?;
    seen.use_of(GLOBAL, "us").await?;
    report.step(
        "writes",
        "region eu accepts changes to its own services, and region us to global services",
        Vec::new(),
    );

    seen.refusal(&inside, "db").await?;
    report.step(
        "lease",
        "the lease of eu expires; its agents no longer answer for db",
        vec![took(cut)],
    );
    seen.answer(&outside, "db", US_1).await?;
    report.step("move", "us and ap make the endpoint in us the writer of db", vec![took(cut)]);
    seen.answer(&all, "shop", US_1).await?;
    report.step("global", "eu cannot reach shop in us, and does not fail it over", Vec::new());

    let (island, healed) = (Some((EU.to_owned(), seen.since, recorder.now())), Instant::now());
    bar(stage, false);
    seen.since = recorder.now();
    let (what, evidence) = ("cut eu".to_owned(), Some("its agents lost their leases".to_owned()));
    let fault =
        FaultSpan { what, began, ended: seen.since, island, evidence, ..FaultSpan::default() };
    recorder.note(HistoryLine::Fault(fault));
    for (service, address) in [("db", US_1), ("cart", EU_2), ("shop", US_1)] {
        seen.answer(&all, service, address).await?;
    }
    seen.use_of(GLOBAL, EU).await?;
    report.step(
        "heal",
        "the partition heals; all nine agents give the same answers",
        vec![took(healed)],
    );

    for (service, moves) in [("db", 1), ("cart", 1), ("shop", 0)] {
        recorder.note(HistoryLine::Moves(MoveCount {
            service: service.into(),
            least: moves,
            most: moves,
        }));
    }
    Ok(())
}

/// Raises or lowers the barriers between `eu` and the other regions.
fn bar(stage: &Stage, is_cut: bool) {
    let agents = stage.cluster.agents();
    for agent in agents {
        let peers = agents.iter().map(|other| (other.region, other.addresses.peer));
        let sites = stage.sites.iter().map(|(region, site)| (*region, site.address()));
        let across =
            peers.chain(sites).filter(|(region, _)| (*region == EU) != (agent.region == EU));
        agent.barrier.bar(across.filter(|_| is_cut).map(|(_, address)| address).collect());
    }
}

/// What the clients have seen since a time.
struct Seen<'a> {
    recorder: &'a Recorder,
    since: Micros,
}

impl Seen<'_> {
    async fn use_of(&self, group: &str, through: &str) -> Result<()> {
        let look = async || {
            ensure!(
                self.recorder.has_used(&key_of(group), through, self.since),
                "no query was answered"
            );
            Ok(())
        };
        until(&format!("a write and a read in {group} through {through}"), look).await
    }

    async fn answer(&self, agents: &[&str], service: &str, address: Ipv4Addr) -> Result<()> {
        let look = async || self.recorder.check_answers(agents, service, self.since, address);
        until(&format!("the answer {address} for {service}"), look).await
    }

    async fn refusal(&self, agents: &[&str], service: &str) -> Result<()> {
        let look = async || {
            for agent in agents {
                let last = self.recorder.last_outcome(agent, service, self.since);
                ensure!(last == Some(DnsOutcome::ServFail), "{agent} answers {last:?}");
            }
            Ok(())
        };
        until(&format!("SERVFAIL for {service}"), look).await
    }
}
