//! The part of the published state that DNS and probes may read.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use core::time::Duration;

use holdfast_types::id::{AgentId, ResourceName, ServiceId};
use holdfast_types::shared_map::SharedMap;

use crate::answers::Answers;
use crate::status::{Agent, ServiceStatus};

/// The service and threshold of each latency SLO, by the name of the SLO.
pub type LatencyThresholds = SharedMap<ResourceName, (ServiceId, Duration)>;

/// Read access to the failover data of a published view. Every method takes constant time.
pub trait FailoverView: Send + Sync + 'static {
    /// Returns the answers that DNS serves.
    fn answers(&self) -> &Arc<Answers>;

    /// Returns the services by id.
    fn services(&self) -> &SharedMap<ServiceId, Arc<ServiceStatus>>;

    /// Returns the admitted agents by id.
    fn agents(&self) -> &BTreeMap<AgentId, Agent>;

    /// Returns the thresholds against which probes compare their latency.
    fn latency_thresholds(&self) -> &LatencyThresholds;
}

impl<V: FailoverView> FailoverView for Arc<V> {
    fn answers(&self) -> &Arc<Answers> {
        V::answers(self)
    }

    fn services(&self) -> &SharedMap<ServiceId, Arc<ServiceStatus>> {
        V::services(self)
    }

    fn agents(&self) -> &BTreeMap<AgentId, Agent> {
        V::agents(self)
    }

    fn latency_thresholds(&self) -> &LatencyThresholds {
        V::latency_thresholds(self)
    }
}
