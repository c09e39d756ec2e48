//! The names of the gRPC metadata that agents and their clients exchange.

/// In a request without TLS, the name that the client gives itself.
pub const ACTOR_METADATA: &str = "x-holdfast-actor";
/// When a refreshed login began, in Unix milliseconds. A revocation after that time ends it.
pub const LOGIN_TIME_METADATA: &str = "holdfast-login-time";
/// Fingerprints of the CAs that a caller of `RenewCertificate` trusts, separated by commas.
pub const TRUSTED_CAS_METADATA: &str = "holdfast-trusted-cas";
/// In a request, a `ChangeNote`.
pub const NOTE_METADATA: &str = "holdfast-note-bin";
/// In a request, what identifies a change instead of its message, which a retry may rebuild.
pub const INTENT_METADATA: &str = "holdfast-intent-bin";
/// In a request, the group that must handle it. In a response, the region group that did.
pub const GROUP_METADATA: &str = "holdfast-group";
/// In a request, the object whose owner must handle it, such as `service/shop`.
pub const ABOUT_METADATA: &str = "holdfast-about";
/// In a request, a service that it declares, and that no other group may have.
pub const DECLARES_METADATA: &str = "holdfast-declares";
/// In a request, `true` keeps a watch open at an agent without a quorum.
pub const ALLOW_STALE_METADATA: &str = "holdfast-allow-stale";
/// In a request, the UUID of a dry-run session, whose changes go to a private copy of the state.
pub const DRY_RUN_METADATA: &str = "holdfast-dry-run";
/// After that UUID, marks a resource that a region group would inherit from the global group.
pub const INHERITED_SUFFIX: &str = ";inherited";
/// In a response whose message has no field for it, a warning in UTF-8; repeatable.
pub const WARNING_METADATA: &str = "holdfast-warning-bin";
/// In a response, `true` if the agent has no quorum, so that its state may be out of date.
pub const STALE_METADATA: &str = "holdfast-stale";
/// In a response, the log index that it includes.
pub const INDEX_METADATA: &str = "x-holdfast-index";
/// In a response, the names of the region groups, separated by commas, if there are any.
pub const GROUPS_METADATA: &str = "holdfast-groups";
/// In a response, the milliseconds that clients add to short timeouts, if the agents are far apart.
pub const LEEWAY_METADATA: &str = "holdfast-leeway-ms";
/// In a response with frozen data, the log index at which monitoring stopped.
pub const STOPPED_METADATA: &str = "holdfast-monitoring-stopped";
/// In a response, the id of the approval request that records the change as an emergency.
pub const EMERGENCY_METADATA: &str = "holdfast-emergency-request";
/// In a response, the `Drift` that the change caused.
pub const DRIFT_METADATA: &str = "holdfast-drift-bin";

/// What the ID token of a console's user says about groups, in UTF-8. Only in-process requests use it.
pub const GROUPS_NOTE_METADATA: &str = "holdfast-groups-note-bin";
/// Ends the value of [`DRY_RUN_METADATA`] if the client will write the batch once it is validated.
pub const WRITE_SUFFIX: &str = ";write";
/// Marks a write whose batch an agent has validated. It lists the kinds that had a validating hook
/// when the batch began, separated by commas. It is removed from the requests of clients.
pub const VALIDATED_METADATA: &str = "holdfast-validated";
