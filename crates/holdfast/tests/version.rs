//! The binary identifies the commit that it was built from.

use crate::regions::json;
use crate::released::page;
use crate::sandbox::Sandbox;

#[test]
fn the_version_command_and_the_build_metric_show_the_commit() {
    let commit = option_env!("HOLDFAST_COMMIT").unwrap_or("unknown");
    let sandbox = Sandbox::prepared();
    assert_eq!(json(&sandbox, "version")["commit"], commit);
    assert!(sandbox.printed("version", "table").contains(&format!("commit {commit}")));
    let _agent = sandbox.start();
    let metrics = page(&sandbox, "/metrics");
    let line = metrics.lines().find(|line| line.starts_with("holdfast_build_info{"));
    assert!(line.is_some_and(|line| line.contains(&format!("commit=\"{commit}\""))), "{line:?}");
}
