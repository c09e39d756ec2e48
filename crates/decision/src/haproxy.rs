//! HAProxy's agent check: one line `TOKEN TARGET` in, and one line with a state and a weight out.
//!
//! HAProxy polls each server on its own, so it could learn that the old side is down before it
//! learns that the new one is up. What a shared service stops serving therefore stays up with the
//! smallest weight for an overlap, unless it has failed.
//!
//! A connection that closes without a reply changes nothing in HAProxy. That is the response to a
//! wrong token and to an unknown service.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::serving::{Decisions, ServingEndpoint, ServingPool};
use holdfast_types::id::ServiceId;
use holdfast_types::spec::AddressFamily;
use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::time::{Instant, timeout};

use crate::source::{Finding, Source};
use crate::target::{Part, Target, is_in};
use crate::tokens::Tokens;

/// Longest request, in bytes.
const MOST_BYTES: u64 = 512;
/// Time within which a client must send its request and accept the reply.
const PATIENCE: Duration = Duration::from_secs(2);

/// Responds to agent checks.
#[derive(Debug)]
pub struct AgentCheck {
    source: Source,
    tokens: Tokens,
    overlap: Duration,
    history: Mutex<History>,
}

/// The decisions from which replies are made, and what they have recently stopped serving.
#[derive(Debug)]
struct History {
    decisions: Arc<Decisions>,
    /// End of the overlap of each pool and endpoint.
    leaving: BTreeMap<(ServiceId, Part), Instant>,
}

impl AgentCheck {
    /// Creates a responder that keeps the old side of a switch up for `overlap`.
    pub fn new(source: Source, tokens: Tokens, overlap: Duration) -> Self {
        let history = Mutex::new(History { decisions: source.latest(), leaving: BTreeMap::new() });
        Self { source, tokens, overlap, history }
    }

    /// Starts each overlap when its decision arrives, also while no client polls.
    pub async fn follow(&self) {
        let mut decisions = self.source.decisions.clone();
        while decisions.changed().await.is_ok() {
            drop(self.history());
        }
    }

    /// Responds to the check on one connection.
    pub async fn respond(&self, connection: impl AsyncRead + AsyncWrite + Unpin) {
        let exchange = async {
            let (mut reader, mut line) = (BufReader::new(connection.take(MOST_BYTES)), Vec::new());
            reader.read_until(b'\n', &mut line).await?;
            // A line that was cut could name another target.
            let line = line.strip_suffix(b"\n").ok_or(io::ErrorKind::InvalidData)?;
            let (result, reply) = self.reply(&String::from_utf8_lossy(line));
            reader.into_inner().into_inner().write_all(reply.as_bytes()).await?;
            io::Result::Ok(result)
        };
        let result = timeout(PATIENCE, exchange).await.ok().and_then(Result::ok);
        crate::count("haproxy", result.unwrap_or("malformed"));
    }

    /// Returns the result for the metric, and the reply, which may be empty.
    fn reply(&self, line: &str) -> (&'static str, String) {
        let (token, target) = line.trim().split_once(' ').unwrap_or_default();
        if !self.tokens.accept(token) {
            return ("unauthorized", String::new());
        }
        let Some(target) = Target::parse(target.trim_start()) else {
            return ("malformed", String::new());
        };
        let history = self.history();
        let finding = self.source.find(&history.decisions, &target);
        let is_stale = self.source.is_stale(&history.decisions, &target.service);
        let until = history.leaving.get(&(target.service, target.part));
        let is_leaving = until.is_some_and(|until| Instant::now() < *until);
        let (result, mut reply) = match finding {
            Finding::Known(_, percent @ 1..) => ("served", format!("up {percent}%\n")),
            Finding::Known(..) | Finding::NoSuchPart if is_leaving => {
                ("not_served", "up 1%\n".into())
            }
            Finding::Known(..) => ("not_served", "down #not served\n".into()),
            Finding::NoSuchPart => ("not_found", "down #no such pool or endpoint\n".into()),
            Finding::NoSuchService => ("not_found", String::new()),
            Finding::Unknown => ("unknown", String::new()),
        };
        if is_stale && let Some(end) = reply.find('\n') {
            let mark = if reply.contains('#') { ", stale" } else { " #stale" };
            reply.insert_str(end, mark);
        }
        (result, reply)
    }

    /// Returns the history, brought up to the newest decisions.
    fn history(&self) -> MutexGuard<'_, History> {
        let mut history = self.history.lock();
        let latest = self.source.latest();
        if !Arc::ptr_eq(&history.decisions, &latest) {
            history.advance(latest, self.overlap);
        }
        history
    }
}

impl History {
    fn advance(&mut self, latest: Arc<Decisions>, overlap: Duration) {
        let now = Instant::now();
        self.leaving.retain(|_, until| now < *until);
        for (id, before, after) in self.decisions.services.differences(&latest.services) {
            let (Some(before), Some(after)) = (before, after) else { continue };
            if after.serving().exclusive || after.serving().served().next().is_none() {
                self.leaving.retain(|(service, _), _| service != id);
                continue;
            }
            // An entry has no effect while its part is served.
            let is_down = |one: &ServingEndpoint| after.down.contains(&one.name);
            let was_served = before.serving().served().filter(|(_, one)| !is_down(one));
            let parts = was_served.flat_map(parts_of);
            self.leaving.extend(parts.map(|part| ((id.clone(), part), now + overlap)));
            let (dead, alive): (Vec<_>, Vec<_>) =
                after.serving().endpoints().partition(|(_, one)| is_down(one));
            let alive: BTreeSet<Part> = alive.into_iter().flat_map(parts_of).collect();
            for part in dead.into_iter().flat_map(parts_of).filter(|it| !alive.contains(it)) {
                self.leaving.remove(&(id.clone(), part));
            }
        }
        self.decisions = latest;
    }
}

/// Returns the parts to which an endpoint belongs.
fn parts_of((pool, one): (&ServingPool, &ServingEndpoint)) -> Vec<Part> {
    let families = AddressFamily::ALL.map(Some).into_iter().chain([None]);
    let families = families.filter(|family| is_in(one, *family));
    let pools = families.map(|family| Part::Pool(pool.name.clone(), family));
    pools.chain([Part::Endpoint(one.name.clone())]).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use holdfast_failover::serving::Serving;
    use holdfast_types::GroupId;
    use tokio::io::duplex;
    use tokio::time::advance;

    use super::*;
    use crate::testing::{Agent, serving, tokens};

    const OVERLAP: Duration = Duration::from_secs(3);
    const DOWN: &str = "down #not served\n";

    fn start(first: Serving) -> (Agent, AgentCheck) {
        let agent = Agent::new();
        agent.serve(first);
        let check = AgentCheck::new(agent.source.clone(), tokens(), OVERLAP);
        (agent, check)
    }

    async fn send(check: &AgentCheck, request: &str) -> String {
        let (mut client, server) = duplex(4096);
        client.write_all(request.as_bytes()).await.expect("there is room");
        check.respond(server).await;
        let mut reply = String::new();
        client.read_to_string(&mut reply).await.expect("text");
        reply
    }

    async fn poll(check: &AgentCheck, part: &str) -> String {
        send(check, &format!("secret shop/{part}\n")).await
    }

    #[tokio::test(start_paused = true)]
    async fn the_old_side_stays_up_for_the_overlap_of_a_planned_switch() {
        let (agent, check) = start(serving([3, 1, 0]));
        assert_eq!(poll(&check, "endpoint/e2").await, "up 33%\n");
        assert_eq!(poll(&check, "endpoint/e3").await, DOWN);
        agent.serve(serving([0, 0, 1]));
        assert_eq!(poll(&check, "endpoint/e1").await, "up 1%\n");
        assert_eq!(poll(&check, "endpoint/e3").await, "up 100%\n");
        advance(OVERLAP / 2).await;
        agent.serve(serving([0, 0, 2]));
        assert_eq!(poll(&check, "pool/eu").await, "up 1%\n");
        assert_eq!(poll(&check, "pool/eu/ipv4").await, "up 1%\n");
        assert_eq!(poll(&check, "pool/eu/ipv6").await, DOWN);
        advance(OVERLAP / 2).await;
        assert_eq!(poll(&check, "endpoint/e1").await, DOWN);
        assert_eq!(poll(&check, "pool/eu").await, DOWN);
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_endpoint_and_a_closed_service_get_no_overlap() {
        let (agent, check) = start(serving([1, 1, 0]));
        agent.serve_without(serving([0, 0, 1]), &["e1"]);
        assert_eq!(poll(&check, "endpoint/e1").await, DOWN);
        assert_eq!(poll(&check, "endpoint/e2").await, "up 1%\n");
        agent.serve(serving([0, 0, 0]));
        assert_eq!(poll(&check, "endpoint/e2").await, DOWN);
        assert_eq!(poll(&check, "endpoint/e3").await, DOWN);
    }

    #[tokio::test(start_paused = true)]
    async fn a_pool_whose_endpoints_fail_one_by_one_gets_no_overlap() {
        let (agent, check) = start(serving([1, 1, 0]));
        agent.serve_without(serving([0, 1, 0]), &["e1"]);
        assert_eq!(poll(&check, "pool/eu").await, "up 100%\n");
        agent.serve_without(serving([0, 0, 1]), &["e1", "e2"]);
        assert_eq!(poll(&check, "pool/eu").await, DOWN);
        assert_eq!(poll(&check, "pool/eu/ipv4").await, DOWN);
    }

    #[tokio::test(start_paused = true)]
    async fn writers_never_overlap_and_need_the_lease() {
        let writer = |weights| Serving { exclusive: true, ..serving(weights) };
        let (agent, check) = start(writer([1, 0, 0]));
        assert_eq!(poll(&check, "endpoint/e1").await, DOWN);
        agent.lease.store(true, Ordering::Relaxed);
        assert_eq!(poll(&check, "endpoint/e1").await, "up 100%\n");
        agent.serve(writer([0, 0, 1]));
        assert_eq!(poll(&check, "endpoint/e1").await, DOWN);
    }

    #[tokio::test(start_paused = true)]
    async fn a_bad_request_or_an_unknown_service_gets_silence() {
        let (_agent, check) = start(serving([1, 0, 0]));
        let long = format!("secret shop{}\n", " ".repeat(600));
        for request in
            ["wrong shop\n", "shop\n", "secret other\n", "secret a/b/c\n", "secret shop", &long]
        {
            assert_eq!(send(&check, request).await, "", "{request}");
        }
        assert_eq!(send(&check, "secret shop\r\n").await, "up 100%\n");
        assert_eq!(poll(&check, "endpoint/e9").await, "down #no such pool or endpoint\n");
        let unaware = AgentCheck::new(Agent::new().source, tokens(), OVERLAP);
        assert_eq!(poll(&unaware, "endpoint/e1").await, "");
    }

    #[tokio::test(start_paused = true)]
    async fn a_stale_agent_marks_its_last_decision() {
        let (agent, _) = start(serving([1, 0, 0]));
        let source = agent.source.clone().with_stale_group_lookup(|| vec![GroupId::GLOBAL]);
        let check = AgentCheck::new(source, tokens(), OVERLAP);
        assert_eq!(poll(&check, "pool/eu").await, "up 100% #stale\n");
        assert_eq!(poll(&check, "pool/us").await, "down #not served, stale\n");
        assert_eq!(send(&check, "secret other\n").await, "");
    }
}
