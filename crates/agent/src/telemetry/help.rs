//! The help texts of the metrics that the agent records in many places, and the first values of a process.

use metrics::{describe_counter, describe_gauge, describe_histogram};

use super::exposition::SERIES_DROPPED;
use crate::audit::writer::UNSETTLED;
use crate::failover::convergence::CONVERGED;

/// Describes metrics to the present recorder.
pub(super) fn describe() {
    holdfast_probe::describe_metrics();
    holdfast_consensus::describe_metrics();
    for (name, help) in [
        ("holdfast_build_info", "1, with the version and commit of the agent"),
        ("holdfast_ready", "1 while a part of the agent is ready"),
        (crate::telemetry::region_status::INFO, "1, with the region whose group has this number"),
        ("holdfast_quorum_margin", "Voters that the group can lose; -1 without a quorum"),
        ("holdfast_offline_orders", "Offline overrides in force on this agent"),
        ("holdfast_offline_events", "Audit events that wait on this agent for the group"),
        ("holdfast_services", "Configured services"),
        ("holdfast_services_all_down", "Services with nothing up"),
        ("holdfast_services_blocked", "Services whose failover is blocked by a guardrail"),
        (
            "holdfast_services_rerouted",
            "Services that give the clients of a region other endpoints",
        ),
        ("holdfast_dns_answers_stale", "1 while answers are marked as stale, for lack of a quorum"),
        ("holdfast_services_undecidable", "Services whose failure the group could not decide"),
        (
            "holdfast_zone_copies_failing",
            "Secondary zones that have not been refreshed from a primary for too long",
        ),
        ("holdfast_zones_frozen", "Zones that wait for the end of a move to another group"),
        ("holdfast_certificate_expiry_timestamp_seconds", "Expiry time of the agent's certificate"),
        ("holdfast_authority_expiry_timestamp_seconds", "Expiry time of a trusted CA"),
        ("holdfast_certificates_revoked", "Revoked certificates that the agent refuses"),
        ("holdfast_data_disk_free_bytes", "Free space on the disk of the data directory"),
        ("holdfast_data_disk_size_bytes", "Size of the disk of the data directory"),
        ("holdfast_audit_divergent_peers", "Agents whose audit chain differs from this agent's"),
        (crate::audit::scrub::ALTERED, "1 for a day after the audit store was found altered"),
        (crate::audit::checkpoints::FAILING, "Stores that did not accept the last checkpoint"),
        (
            crate::audit::checkpoints::LAST_WRITTEN,
            "Time of the last checkpoint that a store accepted",
        ),
        (
            crate::regions::answer_feed::LANE_INDEX,
            "Log index of a region group from which DNS answers",
        ),
        (
            crate::regions::answer_feed::LANE_AGE,
            "Time since DNS was known to have a region group's newest answers",
        ),
        ("holdfast_state_divergent_peers", "Agents whose state differs from this agent's"),
        ("holdfast_audit_spool_batches", "Batches of audit records on their way to the store"),
        ("holdfast_audit_spool_bytes", "Bytes of audit records on their way to the store"),
    ] {
        describe_gauge!(name, help);
    }
    describe_counter!("holdfast_reports_failed_total", "Reports that did not reach the leader");
    describe_counter!(
        "holdfast_backup_turns_total",
        "Backups and restore tests that this agent attempted"
    );
    describe_counter!(
        "holdfast_suspicions_total",
        "Failed or overdue probes that triggered a probe from all observers"
    );
    describe_counter!("holdfast_task_restarts_total", "Background tasks that were restarted");
    describe_counter!("holdfast_lease_renewal_failures_total", "Renewals that no quorum confirmed");
    describe_counter!(UNSETTLED, "Decisions whose rules did not settle");
    describe_counter!(SERIES_DROPPED, "Series that scrapes lacked because of metrics.max_series");
    describe_histogram!(CONVERGED, "Time until all name servers or resolvers had a new answer");
    let version = env!("CARGO_PKG_VERSION");
    let commit = holdfast_host::build_info::commit();
    metrics::gauge!("holdfast_build_info", "version" => version, "commit" => commit).set(1.0);
    // Prometheus notices an increase only after a first value.
    metrics::counter!(UNSETTLED).increment(0);
}
