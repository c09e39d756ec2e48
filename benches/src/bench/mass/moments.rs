//! The moments of each failover in a mass event, all in milliseconds of the wall clock.
//!
//! | moment | source |
//! |---|---|
//! | failed probe | the record of the verdict: the start of the first probe that failed |
//! | verdict | that record's time: the leader stamps the deciding report before it replicates it |
//! | answer | the first reply of an agent whose serial includes the move |
//!
//! Asking for thousands of names in rounds would take the processors from the agents, and a round would last longer
//! than the time to be measured. A zone's serial is the log index of its last change, so one question tells of all
//! names. Beside it, each name is asked in turn until it has moved. A name that has its old answer after the serial
//! said otherwise fails the run.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use hickory_proto::rr::Name;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::event::Event;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::{LIMIT, id};
use crate::api::Api;
use crate::ask::Asker;
use crate::cluster::Cluster;
use crate::process::LOOK_EVERY;
use crate::spec::{ZONE, v4};
use crate::stat::ms;
use crate::wall;

/// The pause between two looks at an agent. An answer is seen so much late, and a round trip.
const PAUSE: Duration = Duration::from_millis(4);
/// The most names that are asked between two looks at the serial.
const NAMES_A_LOOK: usize = 16;

/// What the audit log says of one service.
#[derive(Debug)]
pub(super) struct Move {
    pub(super) probe_ms: f64,
    pub(super) verdict_ms: f64,
    /// The log index of the new answer.
    index: u64,
}

/// What one agent answered, and when.
#[derive(Debug, Default)]
pub(super) struct Sight {
    /// Each serial with the arrival of its first reply, ascending.
    serials: Vec<(u32, f64)>,
    /// For a service's number, when the last question was sent that got another answer than the new one.
    unmoved: BTreeMap<usize, f64>,
}

impl Sight {
    /// When the agent was seen to have a service's new answer. Errors: never, or a later answer was the old one.
    pub(super) fn answer_ms(&self, number: usize, moved: &Move) -> Result<f64> {
        let place = self.serials.partition_point(|(serial, _)| u64::from(*serial) < moved.index);
        let (_, at) = self.serials.get(place).context("no serial includes a move")?;
        let is_early = self.unmoved.get(&number).is_some_and(|asked| asked > at);
        ensure!(!is_early, "{} had its old answer under a newer serial", id(number));
        Ok(*at)
    }
}

/// Begins to watch each agent, until it answers every name from this region.
pub(super) fn watch(
    cluster: &Cluster,
    names: &[Name],
    region: &[SocketAddr],
) -> Vec<JoinHandle<Result<Sight>>> {
    let begin = |server| tokio::spawn(watch_one(server, names.to_vec(), region.to_vec()));
    cluster.dns().into_iter().map(begin).collect()
}

async fn watch_one(server: SocketAddr, names: Vec<Name>, region: Vec<SocketAddr>) -> Result<Sight> {
    let (mut asker, apex) = (Asker::new(server).await?, Name::from_ascii(format!("{ZONE}."))?);
    let (mut sight, mut next, until) = (Sight::default(), 0, Instant::now() + LIMIT);
    loop {
        ensure!(Instant::now() < until, "{server}: {} has not moved within {LIMIT:?}", id(next));
        let Ok(serial) = asker.serial(&apex).await else {
            sleep(PAUSE).await;
            continue;
        };
        if sight.serials.last().is_none_or(|(last, _)| *last < serial) {
            sight.serials.push((serial, ms(wall::now())));
        }
        if next == names.len() {
            return Ok(sight);
        }
        for name in names.iter().skip(next).take(NAMES_A_LOOK) {
            let asked = ms(wall::now());
            let Ok(addresses) = asker.ask(name).await else { break };
            if addresses != [v4(region[next % region.len()])] {
                sight.unmoved.insert(next, asked);
                break;
            }
            next += 1;
        }
        sleep(PAUSE).await;
    }
}

/// The move of each service, by its number, once the audit log has them all after the record `before`.
pub(super) async fn moves(api: &Api, before: u64, services: usize) -> Result<Vec<Move>> {
    let until = Instant::now() + LIMIT;
    loop {
        let (mut verdicts, mut indexes) = (BTreeMap::new(), BTreeMap::new());
        for kind in ["selection.changed", "verdict.changed"] {
            for record in api.records(kind, before).await? {
                match record.event.and_then(|event| event.event) {
                    Some(Event::SelectionChanged(it)) if it.cause == pb::Cause::Failed as i32 => {
                        indexes.entry(record.service).or_insert(record.index);
                    }
                    Some(Event::VerdictChanged(it)) if it.after == pb::Verdict::Down as i32 => {
                        ensure!(it.endpoint == "a-1", "a living endpoint was judged down");
                        let probed = it.probed_at_ms.context("a verdict has no probe")?;
                        verdicts.entry(record.service).or_insert((probed, record.at_ms));
                    }
                    _ => {}
                }
            }
        }
        let of = |number: usize| {
            let ((probed, at), index) = (*verdicts.get(&id(number))?, *indexes.get(&id(number))?);
            Some(Move { probe_ms: probed as f64, verdict_ms: at as f64, index })
        };
        if let Some(moves) = (0..services).map(of).collect::<Option<Vec<Move>>>() {
            return Ok(moves);
        }
        ensure!(Instant::now() < until, "the audit log has {} of {services} moves", indexes.len());
        sleep(LOOK_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_counts_from_the_first_serial_that_includes_it() {
        let serials = vec![(5, 100.0), (8, 200.0), (9, 300.0)];
        let sight = Sight { serials, unmoved: [(0, 199.0), (1, 201.0)].into() };
        let at = |number, index| {
            sight.answer_ms(number, &Move { probe_ms: 0.0, verdict_ms: 0.0, index }).ok()
        };
        assert_eq!([at(0, 6), at(0, 8), at(0, 9)], [Some(200.0), Some(200.0), Some(300.0)]);
        assert_eq!(at(0, 10), None, "it was never seen");
        assert_eq!(at(1, 8), None, "the name itself says otherwise");
    }
}
