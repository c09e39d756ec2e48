//! The lints that have to ask the cluster.

mod journeys;
mod labels;
mod targets;

pub(crate) use holdfast_manifest::lints::*;
pub(crate) use journeys::lint_journeys;
pub use labels::add_cluster_labels;
pub(crate) use labels::lint_matchers;
pub use targets::without_target;
