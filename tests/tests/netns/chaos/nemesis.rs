//! Carries faults out, one at a time, and notes what each one excuses and what shows that it bit.
//!
//! With each fault the writer of `db` fails, so that it has to move under every fault, and exactly once. A fault lasts
//! until each group that can still decide has taken a write and a read. The next one begins when all agents have recovered.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_check::{DnsOutcome, FaultSpan, GLOBAL, HistoryLine, Micros, MoveCount};
use holdfast_record::Recorder;
use holdfast_tests::net::{self, DelayLine, Drops, between, flow};
use holdfast_tests::poll;
use holdfast_tests::process::must;
use holdfast_tests::site::Manners;
use tokio::time::Instant;

use super::plan::{Fault, Kind, Plan};
use super::stage::{LIMIT, REGIONS, Stage, VOTERS, WITNESS, key_of};
use crate::disks::SmallDisk;

/// A fault lasts at least so long: longer than an election, and than two calls that get no response.
const HOLD: Duration = Duration::from_secs(7);
const FLAPS: usize = 3;
const FLAP: Duration = Duration::from_millis(1500);
const LOSS_PERCENT: u8 = 10;
const SLOW_ROUND_TRIP: Duration = Duration::from_millis(300);
const AGENTS: usize = WITNESS + 1;

pub(super) struct Nemesis<'a> {
    stage: &'a mut Stage,
    recorder: &'a Recorder,
    /// How often `shop` and `cart` had cause to move.
    shop_moves: usize,
    cart_moves: usize,
}

/// A count as evidence, unless it is 0.
fn counted(count: u64, what: &str) -> Option<String> {
    (count > 0).then(|| format!("{count} {what}"))
}

impl<'a> Nemesis<'a> {
    pub(super) fn new(stage: &'a mut Stage, recorder: &'a Recorder) -> Self {
        Self { stage, recorder, shop_moves: 0, cart_moves: 0 }
    }

    pub(super) fn carry_out(&mut self, plan: &Plan) -> Result<()> {
        self.await_progress(&REGIONS)?;
        for (round, fault) in plan.0.iter().enumerate() {
            self.round(round, *fault).with_context(|| format!("fault {} ({fault})", round + 1))?;
        }
        for (service, moves) in
            [("db", plan.0.len()), ("shop", self.shop_moves), ("cart", self.cart_moves)]
        {
            let count = MoveCount { service: service.into(), least: moves, most: moves };
            self.recorder.note(HistoryLine::Moves(count));
        }
        Ok(())
    }

    fn round(&mut self, round: usize, fault: Fault) -> Result<()> {
        let (writer, next) = (round % 2, (round + 1) % 2);
        let (began, start) = (self.recorder.now(), Instant::now());
        self.stage.db[writer].answer(Manners::Error)?;
        let span = self.strike(fault)?;
        let (lasted, evidence) = (start.elapsed(), span.evidence.clone());
        let (what, ended) = (fault.to_string(), self.recorder.now());
        self.recorder.note(HistoryLine::Fault(FaultSpan { what, began, ended, ..span }));
        let all: Vec<usize> = (0..WITNESS).collect();
        self.await_answer(&all, "db", self.stage.db[next].address())?;
        self.stage.db[writer].answer(Manners::Ok)?;
        self.await_answer(&all, "shop", self.stage.scene.eu.address())?;
        self.await_answer(&all, "cart", self.stage.cart.address())?;
        self.stage.scene.cluster.await_ready()?;
        self.await_progress(&REGIONS)?;
        println!(
            "{fault}: {lasted:.1?}, whole {:.1?} later; {evidence:?}",
            start.elapsed() - lasted
        );
        Ok(())
    }

    /// Brings a fault about, holds it, and ends it.
    fn strike(&mut self, Fault { kind, draw }: Fault) -> Result<FaultSpan> {
        // Every second draw hits the global leader.
        let one = match draw % 2 {
            0 => self.stage.scene.cluster.leader()?,
            _ => draw / 2 % AGENTS,
        };
        let region = REGIONS[draw % REGIONS.len()];
        let (all, there): (Vec<usize>, _) =
            ((0..AGENTS).collect(), self.stage.scene.places_in(region));
        let others: Vec<usize> = all.iter().copied().filter(|place| *place != one).collect();
        let (it, them, everybody) =
            (self.addresses(&[one]), self.addresses(&others), self.addresses(&all));
        match kind {
            Kind::Kill => self.kill(&[one], &REGIONS),
            Kind::Pause => self.pause(one),
            Kind::Cut => self.cut(region),
            Kind::Isolate => self.drop_packets(&between(&it, &them), &[one]),
            Kind::Deaf => self.drop_packets(&[flow(&them, &it)], &[one]),
            Kind::Mute => self.drop_packets(&[flow(&it, &them)], &[one]),
            Kind::Partial => {
                let mut hit: Vec<usize> =
                    others.into_iter().skip(draw / 32 % 2).step_by(2).collect();
                let links = between(&it, &self.addresses(&hit));
                hit.push(one);
                self.drop_packets(&links, &hit)
            }
            Kind::Flap => self.flap(region),
            Kind::Loss => {
                let some = format!(
                    "{} numgen random mod 100 < {LOSS_PERCENT}",
                    flow(&everybody, &everybody)
                );
                self.drop_packets(&[some], &all)
            }
            Kind::Throttle => self.throttle(one),
            Kind::Delay => self.delay(),
            // Not `eu`: for its own `cart` no other region could contradict it.
            Kind::Vantage => self.blind(REGIONS[1 + draw % 2]),
            Kind::Gray => self.gray(),
            Kind::Full => self.fill(one),
            Kind::Power => self.cut_power(&there),
            Kind::Blackout => self.cut_power(&all),
            Kind::Wipe => self.wipe(one),
            Kind::Churn => self.churn(draw),
            Kind::Death => {
                self.lead_from(VOTERS[draw % REGIONS.len()])?;
                let rest: Vec<&str> =
                    REGIONS.into_iter().filter(|other| *other != region).collect();
                self.kill(&there, &rest)
            }
        }
    }

    fn addresses(&self, places: &[usize]) -> Vec<Ipv4Addr> {
        self.stage.scene.addresses_of(places)
    }

    fn names(&self, places: &[usize]) -> Vec<String> {
        places.iter().map(|&place| self.stage.scene.cluster.nodes()[place].name.clone()).collect()
    }

    fn await_answer(&self, places: &[usize], service: &str, address: Ipv4Addr) -> Result<()> {
        let (names, since) = (self.names(places), self.recorder.now());
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        poll::until("the expected answer", LIMIT, || {
            self.recorder.check_answers(&names, service, since, address)
        })
    }

    /// Waits until the global group and those of these regions have each taken a write and a read (L1).
    fn await_progress(&self, regions: &[&str]) -> Result<()> {
        let since = self.recorder.now();
        poll::until("progress", LIMIT, || {
            for group in [GLOBAL].iter().chain(regions) {
                ensure!(self.recorder.has_used(&key_of(group), group, since), "none in {group}");
            }
            Ok(())
        })
    }

    fn hold(&self, regions: &[&str]) -> Result<()> {
        let end = Instant::now() + HOLD;
        self.await_progress(regions)?;
        poll::pause(end - Instant::now());
        Ok(())
    }

    /// How many calls these agents have left without a response since a time.
    fn failed_calls(&self, places: &[usize], since: Micros) -> Option<String> {
        let (names, history) = (self.names(places), self.recorder.history());
        let calls =
            history.calls.iter().filter(|call| call.began >= since && names.contains(&call.agent));
        let lookups =
            history.lookups.iter().filter(|one| one.ended >= since && names.contains(&one.agent));
        let failed = calls.filter(|call| call.result.is_err()).count()
            + lookups.filter(|one| one.outcome == DnsOutcome::Silence).count();
        counted(failed as u64, "calls and questions without a response")
    }

    /// Waits until agents that were away answer DNS again.
    fn await_dns(&self, places: &[usize]) -> Result<()> {
        let since = self.recorder.now();
        let serving: Vec<usize> =
            places.iter().copied().filter(|place| *place != WITNESS).collect();
        poll::until("DNS", LIMIT, || {
            for name in self.names(&serving) {
                let last = self.recorder.last_outcome(&name, "shop", since);
                ensure!(
                    matches!(last, Some(DnsOutcome::Address { .. })),
                    "{name} answers {last:?}"
                );
            }
            Ok(())
        })
    }

    fn restart(&mut self, places: &[usize], evidence: Option<String>) -> Result<FaultSpan> {
        places.iter().try_for_each(|&place| self.stage.scene.cluster.start_node(place))?;
        self.await_dns(places)?;
        Ok(FaultSpan {
            silent: self.names(places),
            restarted: true,
            evidence,
            ..FaultSpan::default()
        })
    }

    fn kill(&mut self, places: &[usize], deciding: &[&str]) -> Result<FaultSpan> {
        let since = self.recorder.now();
        places.iter().try_for_each(|&place| self.stage.scene.cluster.kill9(place))?;
        self.hold(deciding)?;
        self.restart(places, self.failed_calls(places, since))
    }

    fn pause(&mut self, place: usize) -> Result<FaultSpan> {
        let since = self.recorder.now();
        self.stage.scene.cluster.pause(place)?;
        self.hold(&REGIONS)?;
        // It wakes when the lease that it had is another's.
        self.await_new_writer(&[place])?;
        self.stage.scene.cluster.resume(place)?;
        self.await_dns(&[place])?;
        let evidence = self.failed_calls(&[place], since);
        Ok(FaultSpan { silent: self.names(&[place]), evidence, ..FaultSpan::default() })
    }

    /// Waits until all agents but these answer the endpoint of `db` that works.
    fn await_new_writer(&self, except: &[usize]) -> Result<()> {
        let rounds = self.recorder.history().faults.len();
        let rest: Vec<usize> = (0..WITNESS).filter(|place| !except.contains(place)).collect();
        self.await_answer(&rest, "db", self.stage.db[(rounds + 1) % 2].address())
    }

    fn around(&self, region: &str) -> Vec<String> {
        let scene = &self.stage.scene;
        between(
            &self.addresses(&scene.places_in(region)),
            &self.addresses(&scene.places_outside(region)),
        )
    }

    fn cut(&mut self, region: &str) -> Result<FaultSpan> {
        let inside = self.stage.scene.places_in(region);
        let drops = Drops::at_bridge(&self.stage.scene.lab, &self.around(region))?;
        // A packet that has passed the bridge may still be on its way through its agent.
        poll::pause(FLAP);
        let from = self.recorder.now();
        self.stage.cart.answer(Manners::Error)?;
        self.hold(&REGIONS)?;
        self.await_answer(
            &self.stage.scene.places_in("eu"),
            "cart",
            self.stage.scene.us.address(),
        )?;
        self.stage.cart.answer(Manners::Ok)?;
        self.cart_moves += 2;
        self.await_new_writer(&inside)?;
        self.await_answer(&self.stage.scene.places_in("eu"), "cart", self.stage.cart.address())?;
        let island = Some((region.to_owned(), from, self.recorder.now()));
        Ok(FaultSpan {
            island,
            evidence: counted(drops.lift()?, "packets dropped"),
            ..FaultSpan::default()
        })
    }

    fn drop_packets(&self, matches: &[String], apart: &[usize]) -> Result<FaultSpan> {
        let drops = Drops::at_bridge(&self.stage.scene.lab, matches)?;
        self.hold(&REGIONS)?;
        let evidence = counted(drops.lift()?, "packets dropped");
        Ok(FaultSpan { apart: self.names(apart), evidence, ..FaultSpan::default() })
    }

    fn flap(&self, region: &str) -> Result<FaultSpan> {
        let mut dropped = 0;
        for _ in 0..FLAPS {
            let drops = Drops::at_bridge(&self.stage.scene.lab, &self.around(region))?;
            poll::pause(2 * FLAP);
            dropped += drops.lift()?;
            poll::pause(FLAP);
        }
        let apart = self.names(&self.stage.scene.places_in(region));
        Ok(FaultSpan {
            apart,
            evidence: counted(dropped, "packets dropped"),
            ..FaultSpan::default()
        })
    }

    fn throttle(&self, place: usize) -> Result<FaultSpan> {
        let host = &self.stage.scene.cluster.nodes()[place].host;
        net::narrow(host)?;
        // The link has to fill first, and a lag has to outlast the bound of S5.
        poll::pause(HOLD * 2);
        self.hold(&REGIONS)?;
        let evidence = counted(net::widen(host)?, "waits of packets");
        // Its answers share the narrow link.
        self.await_dns(&[place])?;
        Ok(FaultSpan { silent: self.names(&[place]), evidence, ..FaultSpan::default() })
    }

    fn delay(&self) -> Result<FaultSpan> {
        let line = DelayLine::lay(&self.stage.scene, SLOW_ROUND_TRIP, &[])?;
        self.hold(&REGIONS)?;
        Ok(FaultSpan { evidence: counted(line.lift()?, "packets delayed"), ..FaultSpan::default() })
    }

    /// The agents of a region reach each other and all other agents, and no endpoint.
    fn blind(&self, region: &str) -> Result<FaultSpan> {
        let Stage { cart, db: [a, b], scene, .. } = &*self.stage;
        let sites = [cart, a, b, &scene.eu, &scene.us].map(|site| site.address());
        self.drop_packets(&[flow(&self.addresses(&scene.places_in(region)), &sites)], &[])
    }

    /// The first endpoint of `shop` takes connections and says nothing.
    fn gray(&mut self) -> Result<FaultSpan> {
        let scene = &self.stage.scene;
        scene.eu.answer(Manners::Hang)?;
        self.await_answer(&(0..WITNESS).collect::<Vec<_>>(), "shop", scene.us.address())?;
        scene.eu.answer(Manners::Ok)?;
        self.shop_moves += 2;
        Ok(FaultSpan { evidence: Some("shop moved".into()), ..FaultSpan::default() })
    }

    fn fill(&self, place: usize) -> Result<FaultSpan> {
        let cluster = &self.stage.scene.cluster;
        let filler = SmallDisk(cluster.nodes()[place].data()).fill_up()?;
        self.hold(&REGIONS)?;
        let free = cluster.counter(place, "holdfast_data_disk_free_bytes", &[])?;
        std::fs::remove_file(filler)?;
        cluster.await_ready_of(place)?;
        let evidence = (free < 1e6).then(|| format!("the agent saw {free} free bytes"));
        Ok(FaultSpan { apart: self.names(&[place]), evidence, ..FaultSpan::default() })
    }

    fn cut_power(&mut self, places: &[usize]) -> Result<FaultSpan> {
        let since = self.recorder.now();
        let Stage { disks, scene, .. } = &mut *self.stage;
        places.iter().try_for_each(|&place| scene.cluster.pause(place))?;
        places.iter().try_for_each(|&place| disks[place].copy())?;
        places.iter().try_for_each(|&place| scene.cluster.kill9(place))?;
        places.iter().try_for_each(|&place| disks[place].restore())?;
        let evidence = poll::until("the power cut to show", LIMIT, || {
            self.failed_calls(places, since).ok_or_else(|| anyhow::anyhow!("no call has failed"))
        })?;
        self.restart(places, Some(evidence))
    }

    /// An agent starts under its old name without its disk, and later with it again.
    fn wipe(&mut self, place: usize) -> Result<FaultSpan> {
        let data = self.stage.disks[place].directory.clone();
        self.stage.scene.cluster.kill9(place)?;
        must("umount", [&data])?;
        self.stage.scene.cluster.start_node(place)?;
        self.hold(&REGIONS)?;
        let cluster = &mut self.stage.scene.cluster;
        let refusal = poll::until("its readiness", LIMIT, || cluster.readiness(place))?;
        ensure!(refusal.0 != 200, "an agent without its data is ready: {}", refusal.1);
        cluster.kill9(place)?;
        cluster.wipe(place)?;
        std::fs::create_dir(&data)?;
        self.stage.disks[place].mount()?;
        self.restart(&[place], Some(format!("its readiness was {}", refusal.0)))
    }

    fn lead_from(&self, place: usize) -> Result<()> {
        let cluster = &self.stage.scene.cluster;
        let words = ["cluster", "transfer-leader", &cluster.nodes()[place].name, "--yes"];
        poll::until("another leader", LIMIT, || match cluster.leader()? == place {
            true => Ok(()),
            false => cluster.cli(&words)?.ok().map(drop),
        })
    }

    fn churn(&self, draw: usize) -> Result<FaultSpan> {
        let term = || Ok::<_, anyhow::Error>(self.stage.scene.cluster.cluster_as_seen_by(0)?.term);
        let before = term()?;
        for &place in VOTERS[..4].iter().cycle().skip(draw % 4).take(VOTERS.len()) {
            self.lead_from(place)?;
            poll::pause(FLAP);
        }
        Ok(FaultSpan { evidence: counted(term()? - before, "terms"), ..FaultSpan::default() })
    }
}
