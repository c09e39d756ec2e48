//! Recovery of a manually created cluster, with the commands of the manual: two, one and all three data directories are
//! lost, while unbound and delv validate what the agents answer.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use hickory_proto::op::ResponseCode;
use holdfast_tests::guide::{Guide, LIMIT, Reader};
use holdfast_tests::lab::Lab;
use holdfast_tests::site::Site;
use holdfast_tests::{dns, poll};
use tokio::time::Instant;

use crate::guide::{RESOLVER, serve_parent, start_resolver};
use crate::lost_majority::{
    AgentMachine, EU, MANUAL, NAME, QUORUM, SETUP, US, address, obey, sets_up,
};

const CLUSTER: Guide = Guide(include_str!("../../../docs/runbooks/lost-cluster.md"));
const ZONE: &str = "svc.example.com";
/// The time in which each runbook has to lead from the loss to a whole cluster.
const WAY_BACK: Duration = Duration::from_secs(300);
/// What delv says of an answer that it has, and cannot trust.
const BOGUS: [&str; 4] = ["unsigned answer", "no valid", "insecurity proof", "RRSIG failed"];

/// Asks the agents and a resolver all the time.
struct Validators<'a> {
    reader: &'a Reader<'a>,
    /// Odd while no agent has the zone, so that nobody has to answer.
    outages: AtomicU32,
    /// Rounds in which both validated.
    rounds: AtomicU32,
    over: AtomicBool,
}

impl Validators<'_> {
    fn watch(&self) -> Result<()> {
        for round in (0_u32..).take_while(|_| !self.over.load(Ordering::SeqCst)) {
            let before = self.outages.load(Ordering::SeqCst);
            let mut agents = (0..3).map(|step| address([1, 2, 3][(round % 3 + step) as usize % 3]));
            let by_delv = agents.find_map(|agent| self.delv(agent).transpose()).transpose()?;
            let must = || before.is_multiple_of(2) && before == self.outages.load(Ordering::SeqCst);
            if must() {
                ensure!(by_delv.is_some(), "no agent gave a valid answer");
                let by_unbound = self.unbound(round);
                if must() {
                    by_unbound?;
                    self.rounds.fetch_add(1, Ordering::SeqCst);
                }
            }
            poll::pause(Duration::from_millis(200));
        }
        Ok(())
    }

    /// `Some` if delv validates this agent's answer. Errors: the agent says something wrong.
    fn delv(&self, agent: Ipv4Addr) -> Result<Option<()>> {
        let Ok(seen) = dns::ask(&self.reader.host, agent, NAME) else { return Ok(None) };
        if matches!(seen.code, ResponseCode::ServFail | ResponseCode::Refused) {
            return Ok(None);
        }
        ensure!(seen == dns::Answer::of(&[EU]), "{agent} answers {seen:?}");
        let delv =
            format!("timeout 3 delv -a zone.anchor +root={ZONE} @{agent} {NAME} A 2>&1 || true");
        let said = self.reader.does(&delv)?;
        ensure!(!BOGUS.iter().any(|word| said.contains(word)), "{agent}: {said}");
        Ok(said.contains("fully validated").then_some(()))
    }

    /// Asks for a name that no cache has.
    fn unbound(&self, round: u32) -> Result<()> {
        let dig = format!("dig @{RESOLVER} n{round}.{ZONE} A +dnssec +tries=2 +time=8");
        let said = self.reader.does(&dig)?;
        ensure!(said.contains(" ad;") && !said.contains("SERVFAIL"), "unbound says {said}");
        Ok(())
    }

    /// Waits for one more whole round.
    fn await_round(&self) -> Result<()> {
        let before = self.rounds.load(Ordering::SeqCst);
        poll::until("a validated answer", LIMIT, || {
            ensure!(self.rounds.load(Ordering::SeqCst) > before, "there is none");
            Ok(())
        })
    }
}

/// The machines of these agents lose their data directories, and systemd starts the agents again.
fn lose(reader: &Reader<'_>, places: &mut [AgentMachine], numbers: &[u8]) -> Result<Instant> {
    numbers.iter().for_each(|number| places[usize::from(*number) - 1].kill());
    for number in numbers {
        reader.does(&format!("ssh root@{} rm -r /var/lib/holdfast", address(*number)))?;
        places[usize::from(*number) - 1].start()?;
    }
    Ok(Instant::now())
}

fn is_whole(said: &str) -> bool {
    said.matches(" READY ").count() == 3
}

/// Waits until every agent answers, and checks the time since the loss.
fn is_back(validators: &Validators<'_>, what: &str, since: Instant) -> Result<()> {
    for number in 1..=3 {
        poll::until("a valid answer of each agent", LIMIT, || {
            validators.delv(address(number))?.with_context(|| format!("ns{number} has none"))
        })?;
    }
    println!("{what}: back after {:?}", since.elapsed());
    ensure!(since.elapsed() < WAY_BACK, "{what}: {:?}", since.elapsed());
    validators.await_round()
}

/// Follows the runbook of a lost quorum; `lost` is its list of agents.
fn rejoins(
    validators: &Validators<'_>,
    places: &mut [AgentMachine],
    numbers: &[u8],
    lost: &str,
) -> Result<()> {
    let reader = validators.reader;
    let [_, stop, remove, start, join] = MANUAL.under("Rejoin agents")?;
    let [look] = QUORUM.steps(1)?;
    let [force] = QUORUM.steps(2)?.map(|block| block.replace("$CLUSTER", "prod"));
    let [check] = QUORUM.steps(5)?;
    let since = lose(reader, places, numbers)?;
    let has_quorum = numbers.len() == 1;
    let advice = if has_quorum { "there is a quorum" } else { "ns1 has the newest log" };
    reader.does_until(&look, |said| said.contains(advice))?;
    reader.does(&format!("{lost}{stop}"))?;
    obey(places)?;
    reader.does_until(&format!("{lost}{}", if has_quorum { remove } else { force }), |_| true)?;
    reader.does(&format!("{lost}{start}"))?;
    obey(places)?;
    reader.does_until(&format!("{lost}{join}"), is_whole)?;
    reader.does(&check)?;
    is_back(validators, &format!("{} lost", numbers.len()), since)
}

/// Follows the runbook of a lost cluster, with a backup that lacks the last change.
fn restores(validators: &Validators<'_>, places: &mut [AgentMachine]) -> Result<()> {
    let reader = validators.reader;
    let [verify, stop, start, rehearse, restore] = MANUAL.under("Restore a backup")?;
    let [check] = CLUSTER.steps(4)?;
    reader.does("holdfast backup create prod.backup")?;
    let longer = "sed 's/ttl: 20s/ttl: 40s/' shop.yaml | holdfast apply -f - --yes";
    reader.does(longer)?;
    let serial = dns::serial(&reader.host, address(1), ZONE)?;
    validators.outages.fetch_add(1, Ordering::SeqCst);
    let since = lose(reader, places, &[1, 2, 3])?;
    reader.does(&verify)?;
    reader.does(&stop)?;
    obey(places)?;
    reader.does(&start)?;
    obey(places)?;
    reader.does_until(&rehearse, |said| said.contains("would continue as cluster prod"))?;
    let said = reader.does(&restore)?;
    ensure!(said.contains("is restored on ns1, ns2, ns3") && said.contains("is lost"), "{said}");
    validators.outages.fetch_add(1, Ordering::SeqCst);
    let said = reader.does_until(&check, is_whole)?;
    ensure!(said.contains("operator") && said.contains("all disks are lost"), "{said}");
    is_back(validators, "3 lost", since)?;
    let restored = dns::serial(&reader.host, address(1), ZONE)?;
    ensure!(restored > serial + 1_000_000, "the serial went from {serial} to {restored}");

    let [compare, declare] = CLUSTER.under("Restore one resource")?.map(|block| {
        let block = block.replace("$BACKUP", "prod.backup");
        block.replace("--identity keep-offline/backup.key", "--sealing-key pki/seal.key")
    });
    reader.does(longer)?;
    for _ in 0..2 {
        let said = reader.does(&compare)?;
        ensure!(said.contains(r#"dns.ttl: "40s" → "20s""#), "{said}");
    }
    reader.does(&declare)?;
    reader.does("holdfast diff -f shop.yaml --exit-code").map(drop)
}

/// Signs the zone, and writes the anchor of delv. Returns the DS record.
fn signs(reader: &Reader<'_>) -> Result<String> {
    let [sign] = SETUP.steps(3)?;
    let said = reader.does(&sign)?;
    let ds = said
        .lines()
        .rfind(|line| line.split_whitespace().any(|word| word == "DS") && line.starts_with(ZONE));
    let ds = ds.with_context(|| format!("no DS in {said}"))?;
    let fields: Vec<&str> = ds.split_whitespace().skip_while(|word| *word != "DS").collect();
    let [_, tag, algorithm, kind, digest] = fields[..] else { anyhow::bail!("{ds}") };
    let anchor =
        format!("trust-anchors {{ {ZONE}. static-ds {tag} {algorithm} {kind} \"{digest}\"; }};");
    std::fs::write(reader.dir.join("zone.anchor"), anchor)?;
    Ok(ds.to_owned())
}

#[test]
fn an_operator_comes_back_from_two_one_and_three_lost_directories_by_the_runbooks() -> Result<()> {
    let dir = tempfile::Builder::new().prefix("holdfast-directories-").tempdir()?;
    let mut lab = Lab::new()?;
    let host = lab.host("reader", Ipv4Addr::new(203, 0, 113, 1))?;
    let reader = Reader { host, dir: dir.path() };
    let mut places: Vec<AgentMachine> = (1..=3)
        .map(|number| AgentMachine::new(&mut lab, number, dir.path()))
        .collect::<Result<_>>()?;
    let _sites = [("eu", EU), ("us", US)].map(|site| Site::start(&mut lab, site, dir.path(), None));
    sets_up(&reader, &mut places)?;
    let (_parent, anchor) = serve_parent(&mut lab, dir.path(), &signs(&reader)?)?;
    let _resolver = start_resolver(&mut lab, dir.path(), &anchor)?;
    let (outages, rounds, over) = Default::default();
    let validators = Validators { reader: &reader, outages, rounds, over };
    poll::until("the first validated answer", LIMIT, || validators.unbound(u32::MAX))?;

    let [two, _, _, _, _] = MANUAL.under("Rejoin agents")?;
    let told = std::thread::scope(|scope| {
        let watch = scope.spawn(|| validators.watch());
        let told = rejoins(&validators, &mut places, &[2, 3], &two)
            .and_then(|()| rejoins(&validators, &mut places, &[1], "LOST=1:eu:6\n"))
            .and_then(|()| restores(&validators, &mut places));
        validators.over.store(true, Ordering::SeqCst);
        watch.join().expect("it does not panic").and(told)
    });
    told.with_context(|| places.iter().map(AgentMachine::tail).collect::<String>())
}
