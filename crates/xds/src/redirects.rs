//! Makes a redirected gRPC client try the other agents before it returns.
//!
//! gRPC reconnects to the first address that accepts it, so ending its stream does not move it. An
//! agent cannot tell whether the others have a quorum. It therefore refuses the client's first
//! attempts, and accepts one that keeps coming back. Other addresses are served at once.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Time from a client's first attempt during which it is refused.
const REFUSAL_PERIOD: Duration = Duration::from_secs(2);
/// Time after which an attempt counts as a first one again. It is shorter than a stay at another
/// stale agent, so a client does not alternate between two of them.
const ATTEMPT_RESET_AFTER: Duration = Duration::from_secs(12);
/// Time for which a redirect is remembered.
const REDIRECT_RETENTION: Duration = Duration::from_secs(60);

/// The addresses of recently redirected clients.
#[derive(Debug, Default)]
pub(crate) struct Redirects(Mutex<BTreeMap<IpAddr, Redirect>>);

#[derive(Debug)]
struct Redirect {
    at: Instant,
    first_attempt: Option<Instant>,
}

impl Redirects {
    pub(crate) fn record(&self, peer: IpAddr) {
        let now = Instant::now();
        let mut all = self.0.lock();
        all.retain(|_, redirect| now - redirect.at < REDIRECT_RETENTION);
        // A round continues, or many clients behind one address would keep each other out.
        all.entry(peer).or_insert(Redirect { at: now, first_attempt: None }).at = now;
    }

    /// Notes an attempt to connect, and returns `true` if it is to be refused.
    pub(crate) fn should_refuse_attempt(&self, peer: IpAddr) -> bool {
        let mut all = self.0.lock();
        let recent = all.get_mut(&peer).filter(|it| it.at.elapsed() < REDIRECT_RETENTION);
        let Some(redirect) = recent else { return false };
        redirect.first_attempt.take_if(|at| at.elapsed() >= ATTEMPT_RESET_AFTER);
        redirect.first_attempt.get_or_insert_with(Instant::now).elapsed() < REFUSAL_PERIOD
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::time::advance;

    use super::*;
    use crate::session::REDIRECT_AFTER;

    const PEER: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

    fn pick_first(agents: &[Redirects]) -> Option<usize> {
        agents.iter().position(|agent| !agent.should_refuse_attempt(PEER))
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_tries_every_agent_and_returns_if_all_are_stale() {
        let agents: [Redirects; 3] = Default::default();
        for (index, agent) in agents.iter().enumerate() {
            assert_eq!(pick_first(&agents), Some(index));
            advance(REDIRECT_AFTER).await;
            agent.record(PEER);
        }
        assert_eq!(pick_first(&agents), None);
        assert!(!agents[0].should_refuse_attempt([192, 0, 2, 2].into()));
        advance(REFUSAL_PERIOD).await;
        agents[0].record(PEER);
        assert_eq!(pick_first(&agents), Some(0));
        advance(REDIRECT_RETENTION).await;
        assert_eq!(pick_first(&agents), Some(0));
    }
}
