//! The guide "One writer at a time" with real PostgreSQL: the primary's region is cut off under writing clients.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use holdfast_tests::cluster::LIMIT;
use holdfast_tests::database::Postgres;
use holdfast_tests::guide::{Guide, Reader};
use holdfast_tests::lab::Host;
use holdfast_tests::process::{Output, Process, run, tail};
use holdfast_tests::scenario::bare_scenario_in;
use holdfast_tests::{Scene, dns, poll};
use holdfast_wire::pb::v1 as pb;

const GUIDE: Guide = Guide(include_str!("../../../docs/guides/one-writer-at-a-time.md"));
const EU: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 21);
const US: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 22);
const NAME: &str = "db.hf.test";
/// Between two transactions of a client.
const WRITE_EVERY: Duration = Duration::from_millis(150);
/// The time in microseconds. Both servers have the clock of one kernel.
const NOW: &str = "(extract(epoch from clock_timestamp()) * 1000000)::bigint";
/// Longest wait for a move, which restarts both servers, on a starved machine.
const MOVE_LIMIT: Duration = Duration::from_secs(90);
/// The guide's RPO in microseconds.
const RPO: i64 = 30_000_000;

/// A transaction that a server has acknowledged.
#[derive(Debug, Clone, Copy)]
struct Written {
    server: Ipv4Addr,
    /// Its time, which is its row too.
    at: i64,
    /// Whether its client asked DNS.
    by_name: bool,
}

/// Three clients: one follows DNS, and one beside each server never leaves that server.
struct Clients<'a> {
    postgres: &'a Postgres,
    written: Mutex<Vec<Written>>,
    over: AtomicBool,
}

impl Clients<'_> {
    fn write(&self, from: &Host, by_name: bool, server: impl Fn() -> Option<Ipv4Addr>) {
        let statement = format!("insert into orders select {NOW} returning at");
        while !self.over.load(Ordering::Relaxed) {
            let written = server().and_then(|server| {
                let at = self.postgres.sql(from, server, &statement).ok()?.parse().ok()?;
                Some(Written { server, at, by_name })
            });
            self.written.lock().expect("not poisoned").extend(written);
            poll::pause(WRITE_EVERY);
        }
    }

    fn written(&self) -> Vec<Written> {
        self.written.lock().expect("not poisoned").clone()
    }

    /// Waits until the client that follows DNS writes to this server after a time, and returns when it did.
    fn await_write(&self, server: Ipv4Addr, after: i64) -> Result<i64> {
        poll::until(&format!("a transaction at {server}"), MOVE_LIMIT, || {
            let is_it = |one: &Written| one.by_name && one.server == server && one.at > after;
            self.written().into_iter().find(is_it).map(|one| one.at).context("there is none")
        })
    }
}

fn declare(scene: &Scene, section: &str) -> Result<()> {
    let text = GUIDE.block(section, "yaml")?.replace("example.test", "hf.test");
    let text = text.replace("198.51.100.10", &EU.to_string());
    scene.cluster.apply(&text.replace("198.51.100.20", &US.to_string()))
}

/// Follows the guide up to its plans, and returns the two guards.
fn set_up(scene: &mut Scene, postgres: &Postgres) -> Result<[Process; 2]> {
    let hook = postgres.hook().display().to_string();
    let allowed = GUIDE.block("1.", "toml")?.replace("/usr/share/holdfast/hooks/postgresql", &hook);
    let allowed = allowed.replace("/etc/holdfast/pgpass", &format!("{hook}.pgpass"));
    for place in scene.cluster.running() {
        let file = scene.cluster.nodes()[place].config();
        write!(std::fs::File::options().append(true).open(file)?, "\n{allowed}")?;
        scene.cluster.kill9(place)?;
        scene.cluster.start_node(place)?;
    }
    let (eu, us) = (&scene.eu.host, &scene.us.host);
    postgres.create(eu, "eu-1")?;
    scene.cluster.await_ready()?;
    declare(scene, "2.")?;
    let primary = postgres.guard(eu, "eu-1", US)?;
    let table = "create table if not exists orders (at bigint)";
    poll::until("a primary", LIMIT, || postgres.sql(eu, EU, table))?;
    postgres.copy(us, "us-1", EU)?;
    let standby = postgres.guard(us, "us-1", EU)?;
    for endpoint in ["eu-1", "us-1"] {
        scene.cluster.await_verdict(0, ("db", endpoint), pb::Verdict::Up)?;
    }
    // Nothing was committed since the copy, and the gate needs a number all the same.
    let lag = ["hook", "test", "pg", "--action", "lag", "--service", "db", "--to", "us"];
    poll::until("a synchronous standby", LIMIT, || scene.cluster.cli(&lag)?.ok())?;
    declare(scene, "4.")?;
    Ok([primary, standby])
}

fn seconds(microseconds: i64) -> f64 {
    Duration::from_micros(microseconds.unsigned_abs()).as_secs_f64()
}

/// Cuts `eu` off, lets it rejoin, and moves back. Returns the time of the cut.
fn away_and_back(scene: &mut Scene, clients: &Clients<'_>) -> Result<i64> {
    let (postgres, client) = (clients.postgres, scene.cluster.client.clone());
    let now =
        || Ok::<i64, anyhow::Error>(postgres.sql(&client, US, &format!("select {NOW}"))?.parse()?);
    clients.await_write(EU, 0)?;

    let (agents, cut) = (scene.cluster.addresses(), now()?);
    scene.lab.part(&[agents[0], EU], &[agents[1], agents[2], US, client.address])?;
    let again = clients.await_write(US, cut)?;
    println!("the client writes again {:.1} s after the cut", seconds(again - cut));

    scene.lab.heal()?;
    scene.cluster.await_ready()?;
    scene.cluster.await_verdict(1, ("db", "eu-1"), pb::Verdict::Up)?;
    scene.cluster.cli(&["plan", "status", "db-away", "--wait"])?.ok()?;
    let reader = Reader { host: client.clone(), dir: scene.dir() };
    let stranded =
        poll::until("eu", LIMIT, || postgres.sql(&client, EU, "select max(at) from orders"))?;
    let copies = format!("select count(*) from orders where at = {stranded}");
    ensure!(postgres.sql(&client, US, &copies)? == "0", "no client reached eu behind the cut");
    let [rejoin, back] = GUIDE.steps(5)?;
    reader.does(&rejoin)?;
    let follows = format!("select pg_is_in_recovery() and max(at) >= {again} from orders");
    let expected = "t".to_owned();
    poll::until_equal("eu as a standby", LIMIT, &expected, || postgres.sql(&client, EU, &follows))?;

    let mode = postgres.sql(&client, US, "select sync_state from pg_stat_replication")?;
    ensure!(mode == "sync", "after the rebuild, the replication is {mode:?}");

    let asked = now()?;
    reader.does(&back)?;
    let returned = clients.await_write(EU, again)?;
    println!("the client writes at eu {:.1} s after `plan run db-back`", seconds(returned - asked));
    Ok(cut)
}

/// Errors: the servers wrote at the same time, or a transaction is lost that is not from the last RPO before the cut.
fn judge(mut written: Vec<Written>, kept: &BTreeSet<i64>, cut: i64) -> Result<()> {
    written.sort_by_key(|one| one.at);
    let mut writers: Vec<Ipv4Addr> = written.iter().map(|one| one.server).collect();
    writers.dedup();
    ensure!(writers == [EU, US, EU], "the servers wrote in turn: {writers:?}");
    let lost: Vec<&Written> = written.iter().filter(|one| !kept.contains(&one.at)).collect();
    let may_be_lost = |one: &&Written| (cut - RPO..cut).contains(&one.at);
    ensure!(lost.iter().all(may_be_lost), "the cut was at {cut}, and these are lost: {lost:?}");
    // The guide promises more than the RPO does.
    ensure!(lost.is_empty(), "synchronous replication has lost {lost:?}");
    println!("{} transactions were acknowledged, and none is lost", written.len());
    Ok(())
}

/// The hook refuses what is outdated, and a fence holds for the rest of the grant. `eu` is the primary.
fn the_hook_minds_epochs(client: &Host, postgres: &Postgres) -> Result<()> {
    let call = |action: &str, epoch: &str, timeout: &str| -> Result<Output> {
        let mut command = client.command(postgres.hook());
        command.env("HOLDFAST_ACTION", action).env("HOLDFAST_TIMEOUT_MS", timeout);
        command.env("HOLDFAST_GENERATION", epoch).env("HOLDFAST_EPOCH", epoch);
        command.env("HOLDFAST_FROM_ADDRESSES", EU.to_string());
        run(command.env("HOLDFAST_TO_ADDRESSES", EU.to_string()))
    };
    let is_standby = || postgres.sql(client, EU, "select pg_is_in_recovery()");
    for action in ["promote", "demote", "fence"] {
        let late = call(action, "0", "20000")?;
        ensure!(late.code == 3 && late.stderr.contains("higher epoch"), "{action}: {late:?}");
    }
    call("promote", "999", "20000")?.ok().context("a repeated promotion")?;
    ensure!(is_standby()? == "f", "an outdated call has stopped the primary");
    call("fence", "999", "20000")?.ok()?;
    let promoted = call("promote", "999", "0")?;
    ensure!(promoted.code == 75 && is_standby()? == "t", "after the fence: {promoted:?}");
    Ok(())
}

/// Lets the clients write during a move away and back, which returns the time of its cut. Then judges what they wrote.
fn under_clients(
    scene: &mut Scene,
    postgres: &Postgres,
    moves: fn(&mut Scene, &Clients<'_>) -> Result<i64>,
) -> Result<()> {
    let clients = Clients { postgres, written: Mutex::default(), over: AtomicBool::new(false) };
    let (client, agent) = (scene.cluster.client.clone(), scene.cluster.addresses()[1]);
    let (eu, us) = (scene.eu.host.clone(), scene.us.host.clone());
    let by_name = || dns::ask(&client, agent, NAME).ok()?.addresses.first().copied();
    let cut = std::thread::scope(|scope| {
        scope.spawn(|| clients.write(&client, true, by_name));
        scope.spawn(|| clients.write(&eu, false, || Some(EU)));
        scope.spawn(|| clients.write(&us, false, || Some(US)));
        let cut = moves(scene, &clients);
        clients.over.store(true, Ordering::Relaxed);
        cut
    })?;
    let rows = postgres.sql(&client, EU, "select at from orders")?;
    let kept = rows.lines().map(str::parse).collect::<Result<BTreeSet<i64>, _>>()?;
    judge(clients.written(), &kept, cut)
}

/// Runs the guide's drill with a short hold. It cuts nothing.
fn drilled(scene: &mut Scene, clients: &Clients<'_>) -> Result<i64> {
    scene.cluster.apply(&GUIDE.block("6.", "yaml")?.replace("hold: 1m", "hold: 5s"))?;
    clients.await_write(EU, 0)?;
    let [drill] = GUIDE.steps(6)?;
    Reader { host: scene.cluster.client.clone(), dir: scene.dir() }.does(&drill)?;
    clients.await_write(EU, clients.await_write(US, 0)?)?;
    Ok(0)
}

/// Tells a story of the guide's database, and adds the logs to its error.
fn with_database(story: fn(&mut Scene, &Postgres) -> Result<()>) -> Result<()> {
    bare_scenario_in(&["eu", "us", "ap"], |scene| {
        let postgres = Postgres::prepare(scene.dir())?;
        let told =
            set_up(scene, &postgres).and_then(|guards| story(scene, &postgres).map(|()| guards));
        told.map_err(|error| {
            let [eu, us] = ["eu-1", "us-1"].map(|name| tail(&postgres.log(name)));
            let events = scene.cluster.cli_at(1, &["events"]).map(|said| said.stdout);
            let events = events.unwrap_or_default();
            anyhow!("{error:#}\n--- events ---\n{events}\n--- eu ---\n{eu}\n--- us ---\n{us}")
        })
    })
}

#[test]
fn postgresql_has_one_writer_while_its_region_is_cut_off_and_returns() -> Result<()> {
    with_database(|scene, postgres| {
        under_clients(scene, postgres, away_and_back)?;
        // A fence restarts the primary, which must not start a failover.
        scene.cluster.cli(&["delete", "plan", "db-away", "--yes"])?.ok()?;
        the_hook_minds_epochs(&scene.cluster.client, postgres)?;
        scene.cluster.await_verdict(0, ("db", "eu-1"), pb::Verdict::Up).map(drop)
    })
}

#[test]
fn a_drill_moves_the_primary_away_and_back_and_loses_nothing_long() -> Result<()> {
    with_database(|scene, postgres| under_clients(scene, postgres, drilled))
}
