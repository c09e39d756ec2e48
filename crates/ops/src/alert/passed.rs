//! The mark by which a cluster knows an alert that it sent itself.
//!
//! A cluster may send its alerts to another one, which may send them on. Each adds its name to an
//! annotation. A cluster refuses an alert that has its own name there, so no alert goes round.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};

/// Annotation with the name of each cluster that sent the alert, one on each line.
pub const PASSED: &str = "holdfast_clusters";

/// Adds a cluster to those that sent the alert with these annotations.
pub fn mark_passed(annotations: &mut BTreeMap<String, String>, cluster: &str) {
    if has_passed(annotations, cluster) {
        return;
    }
    let passed = annotations.entry(PASSED.to_string()).or_default();
    if !passed.is_empty() {
        passed.push('\n');
    }
    passed.push_str(cluster);
}

/// Returns `true` if this cluster, or a region's group `CLUSTER/REGION`, sent the alert with these annotations.
pub fn has_passed(annotations: &BTreeMap<String, String>, cluster: &str) -> bool {
    let is_own = |one: &str| {
        one.strip_prefix(cluster).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    annotations.get(PASSED).is_some_and(|passed| passed.split('\n').any(is_own))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cluster_that_sent_an_alert_knows_it_again() {
        let mut annotations = BTreeMap::new();
        assert!(!has_passed(&annotations, "prod"));
        for cluster in ["prod eu", "prod", "prod"] {
            mark_passed(&mut annotations, cluster);
        }
        assert_eq!(annotations[PASSED], "prod eu\nprod");
        assert!(has_passed(&annotations, "prod eu") && has_passed(&annotations, "prod"));
        assert!(!has_passed(&annotations, "eu"));
    }
}
