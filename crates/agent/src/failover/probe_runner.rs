//! Runs this agent's probes, with one long-lived digest and a restartable scheduler.

use std::sync::Arc;
use std::time::Duration;

use holdfast_failover::observation::{ObserverState, Target};
use holdfast_probe::{ConfirmHandle, Digest, Prober, Scheduler, SchedulerConfig};
use holdfast_types::AgentName;
use holdfast_types::logic_version::WRITER_DIAGNOSIS;
use holdfast_types::seam::Clock;
use holdfast_wire::pb::v1 as pb;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::failover::isolation_check::IsolationCheck;

/// The prober of one agent.
pub(crate) struct ProbeRunner {
    agent: AgentName,
    config: SchedulerConfig,
    prober: Arc<dyn Prober>,
    clock: Arc<dyn Clock>,
    outlook: Arc<IsolationCheck>,
    digest: Arc<Digest>,
    confirm: Mutex<Option<ConfirmHandle>>,
}

impl std::fmt::Debug for ProbeRunner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Probing").field("agent", &self.agent).finish_non_exhaustive()
    }
}

impl ProbeRunner {
    /// A prober that does not run yet.
    pub(crate) fn new(
        agent: AgentName,
        config: SchedulerConfig,
        prober: Arc<dyn Prober>,
        clock: Arc<dyn Clock>,
        outlook: Arc<IsolationCheck>,
    ) -> Self {
        let (digest, confirm) = (Arc::default(), Mutex::default());
        Self { agent, config, prober, clock, outlook, digest, confirm }
    }

    /// What it observes.
    pub(crate) fn digest(&self) -> Arc<Digest> {
        self.digest.clone()
    }

    /// Whether this agent doubts its own way to the world.
    pub(crate) fn doubts_itself(&self) -> bool {
        self.outlook.lacks_anchors() || self.digest.is_mostly_cut_off()
    }

    /// The latencies that it has recently measured of these targets.
    pub(crate) fn latencies(&self, targets: &[Target]) -> pb::GetLatencyResponse {
        let series = targets.iter().filter_map(|target| {
            let (from, means_us) = self.digest.latencies(target, self.clock.now())?;
            let endpoint = target.endpoint.to_string();
            Some(pb::LatencySeries {
                endpoint,
                from_ms: from.0,
                means_us,
                recent_probes: self.digest.recent_success_flags(target),
                ..Default::default()
            })
        });
        pb::GetLatencyResponse { series: series.collect(), ..Default::default() }
    }

    /// Returns `true` if this agent finds a target up, or has found it down for less than `span`.
    pub(crate) fn was_up_within(&self, target: &Target, span: Duration) -> bool {
        self.digest.observation(target).is_some_and(|own| match own.state {
            ObserverState::Up => true,
            ObserverState::Down => self.clock.now().since(own.since) <= span,
            ObserverState::Unknown => false,
        })
    }

    /// Returns `true` if a probe of a target that began within the last `span` has passed.
    pub(crate) fn has_successful_probe_within(&self, target: &Target, span: Duration) -> bool {
        self.digest.last_success_time(target).is_some_and(|at| self.clock.now().since(at) <= span)
    }

    /// Looks at these targets at once.
    pub(crate) fn confirm(&self, targets: &[Target]) {
        let handle = self.confirm.lock().clone();
        if let Some(handle) = handle {
            handle.confirm(targets);
        }
    }

    /// Probes what the view declares, until cancelled. An agent without the role only looks whether it is cut off.
    pub(crate) async fn run(self: Arc<Self>, probes: bool, cancel: CancellationToken) {
        if !probes {
            return self.outlook.run(cancel).await;
        }
        let scheduler = Scheduler::new(
            self.config,
            self.agent.clone(),
            self.prober.clone(),
            self.clock.clone(),
            self.digest.clone(),
        )
        .with_sentinels(self.outlook.clone());
        let handle = scheduler.confirm_handle();
        *self.confirm.lock() = Some(handle);
        tokio::join!(
            cancel.run_until_cancelled(self.enable_write_tests()),
            scheduler.run(self.outlook.group.steady_view(), cancel.clone()),
            self.outlook.run(cancel.clone())
        );
    }

    /// Waits for the version that diagnoses a writer. Earlier ones fail over whatever the cause.
    async fn enable_write_tests(&self) {
        let mut views = self.outlook.group.steady_view();
        if views.wait_for(|view| view.answers.logic_version >= WRITER_DIAGNOSIS).await.is_ok() {
            self.prober.enable_write_tests();
        }
    }
}
