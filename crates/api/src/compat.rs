//! Released names of public items that have since been moved or renamed.

pub use crate::backup::restore_backend as restore;
pub use crate::failover::offline_backend as offline;
pub use crate::{RbacSync as Heir, RegionRouter as Guests, consensus as agreement};

pub(crate) mod node {
    pub use crate::node::PropagationResults as Looked;
}
