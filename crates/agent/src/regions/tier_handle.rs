//! The handle through which the global tier reaches a running region tier.

use std::fmt;
use std::sync::Arc;

use holdfast_audit::AuditLog;
use holdfast_consensus::Group;
use holdfast_dns::{AnswersSource, Publisher};
use holdfast_types::RegionName;
use holdfast_wire::peer::PeerHandler;

use crate::context::tasks::Tasks;

/// The region tier, for tasks of the global one. It keeps the region's stores open.
#[derive(Clone)]
pub struct RegionTier {
    /// The region, whose name the group has.
    pub region: RegionName,
    /// The region's group.
    pub group: Group,
    /// What its lane of DNS answers from.
    pub answers: AnswersSource,
    /// Where its views go.
    pub publisher: Publisher,
    /// Its audit log.
    pub audit: AuditLog,
    /// Its background tasks.
    pub tasks: Tasks,
    /// Handles the peer messages of its group.
    pub(crate) handler: Arc<dyn PeerHandler>,
}

impl fmt::Debug for RegionTier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RegionTier").field("region", &self.region).finish_non_exhaustive()
    }
}
