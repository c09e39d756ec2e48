//! The logic version that introduced each feature or changed rule, oldest first.
//!
//! Every replica must apply a log entry in the same way, so a rule takes effect only once the
//! group's logic version has reached its constant. Never change a released value: old logs are
//! replayed under the rules of their time. `docs/development/recipes/change-a-decision.md` shows how to add one.

/// Observers report why they abstain.
pub const ABSTENTION_REASONS: u32 = 2;
/// DNS names may contain any byte, not only those of host names and `_`.
pub const BINARY_LABELS: u32 = 2;
/// The log index of its last change marks a check, instead of a hash of the check.
pub const CHECK_MARK_BY_INDEX: u32 = 2;
/// The state keeps the addresses of former members.
pub const FORMER_MEMBER_ADDRESSES: u32 = 2;
/// A zone's serial continues from the one that it had on another server.
pub const IMPORTED_SERIALS: u32 = 2;
/// Only the differences of a changed zone are validated.
pub const INCREMENTAL_ZONE_CHECKS: u32 = 2;
/// The addresses of a member can be changed.
pub const MEMBER_UPDATES: u32 = 2;
/// A group in two regions may have an odd number of voters.
pub const ODD_VOTERS_IN_TWO_REGIONS: u32 = 2;
/// Only a change of pool counts as a move.
pub const POOL_MOVES_ONLY: u32 = 2;
/// Only observers with an opinion count towards the quorum.
pub const QUORUM_OF_OPINIONS: u32 = 2;
/// Checks that no observer can judge are reported.
pub const UNJUDGED_CHECKS: u32 = 2;
/// `cluster finalize-upgrade` and the setting `upgrade_after`.
pub const UPGRADE_CONTROL: u32 = 2;
/// A zone can be changed by a patch.
pub const ZONE_PATCHES: u32 = 2;

/// Every agent can decrypt the secrets of checks.
pub const SEALED_CHECKS: u32 = 3;

/// The state keeps the names of former members, so that agents refuse their certificates.
pub const FORMER_MEMBER_NAMES: u32 = 4;

/// A new cause of failure replaces the recorded one, with its detail.
pub const LATEST_FAILURE_CAUSE: u32 = 5;
/// Roles and bindings decide who may change what.
pub const RBAC: u32 = 5;

/// Earlier revisions of declarations are kept.
pub const REVISION_HISTORY: u32 = 6;
/// A silent member can be removed whichever region it votes in.
pub const SILENT_MEMBER_REMOVAL: u32 = 6;

/// A zone's declared name servers count as declared records of its apex.
pub const APEX_NS_RECORDS: u32 = 7;
/// The serial of a deleted zone continues when the zone is declared again.
pub const DELETED_ZONE_SERIALS: u32 = 7;
/// The Raft log has a journal beside its database.
pub const LOG_JOURNAL: u32 = 7;
/// A secondary zone may omit records of its primary.
pub const PARTIAL_ZONE_COPIES: u32 = 7;
/// Zones skip serials when a group is recovered.
pub const RECOVERY_SERIAL_SKIP: u32 = 7;
/// Sealing the secrets of a check does not count as a change of the check.
pub const SEALING_KEEPS_CHECKS: u32 = 7;
/// An HTTPS record lists each address hint once; prerequisites of updates compare the record.
pub const UNIQUE_HTTPS_HINTS: u32 = 7;

/// Changing a binding does not count as using it, so the next use is recorded at once.
pub const BINDING_FIRST_USE: u32 = 8;
/// A drained endpoint serves before one that is down; clients return promptly after a change.
pub const DRAINED_BEFORE_DOWN: u32 = 8;
/// A check can be reported as unjudged although only some observers abstain.
pub const PARTIAL_ABSTENTIONS: u32 = 8;
/// A reverted run of provisional changes accepts no further change.
pub const PROVISIONAL_CLOSE: u32 = 8;
/// Provisional changes are reverted as soon as a service that they changed is down.
pub const PROVISIONAL_REVERT: u32 = 8;
/// A provisional change may remove its author's rights; another administrator must confirm it.
pub const PROVISIONAL_RIGHTS: u32 = 8;
/// A declaration that changes nothing settles its pending provisional changes.
pub const PROVISIONAL_SETTLE: u32 = 8;

/// The state has alerts and notifications.
pub const ALERTING: u32 = 9;
/// Freezes block changes.
pub const CHANGE_FREEZES: u32 = 9;
/// After an outage, all endpoints that are up return together if clients cannot notice it.
pub const JOINT_READMISSION: u32 = 9;
/// An override can name a ticket.
pub const OVERRIDE_TICKETS: u32 = 9;

/// Every cluster has the roles `approver` and `breakglass`.
pub const BREAKGLASS_ROLES: u32 = 10;
/// Alerts for failed pools, missed deadlines, long pauses and expiring silences.
///
/// Also: nobody can use an exception that they approved, a cause inhibits alerts only for its own
/// receivers, the end of a flapping alert is sent after the group interval, and a silent agent
/// keeps its reported conditions.
pub const EARLY_WARNINGS: u32 = 10;

/// An acknowledged break-glass alert ends to make room for a new one.
pub const BREAKGLASS_ALERT_EVICTION: u32 = 11;
/// Agents report a quorum that is at risk.
pub const QUORUM_ALERTS: u32 = 11;
/// A service has `objectives` and `redundancy`.
pub const RESILIENCE_TARGETS: u32 = 11;
/// A cause on a slow route inhibits no alert.
pub const TIMELY_INHIBITION: u32 = 11;

/// A maintenance window excludes only the failures of the endpoints that it covers.
pub const ENDPOINT_EXCLUSIONS: u32 = 12;
/// An opinion has its latency, not only the latency band.
pub const EXACT_LATENCY: u32 = 12;
/// An objective cannot move to another service.
pub const FIXED_SLO_SERVICE: u32 = 12;
/// The audit record that opens an incident names its services if there are several.
pub const INCIDENT_SERVICES: u32 = 12;
/// A service has lost its redundancy if all endpoints that are up are in one location.
pub const REDUNDANCY_BY_LOCATION: u32 = 12;
/// A verdict has the time of its first probe.
pub const VERDICT_PROBE_TIME: u32 = 12;

/// Readiness questions are hashed in the encoding of this version.
pub const READINESS_MARKS: u32 = 13;
/// Runs of recovery plans, drills, placements, injected faults and safety rules.
pub const RECOVERY_PLANS: u32 = 13;

/// Agents record attestations in the audit log.
pub const ATTESTATIONS: u32 = 14;
/// A stub can replace an audit record.
pub const AUDIT_STUBS: u32 = 14;
/// A cluster can be backed up and restored.
pub const BACKUP_RESTORE: u32 = 14;
/// The state records join tokens and revoked certificates.
pub const MANAGED_CREDENTIALS: u32 = 14;
/// Agents accept overrides and spool records while they have no quorum.
pub const OFFLINE_OVERRIDES: u32 = 14;
/// The keys that seal secrets can be rotated.
pub const SEALING_KEY_ROTATION: u32 = 14;

/// The state records the roles of each agent.
pub const AGENT_ROLES: u32 = 15;
/// The group's budget also holds back a move to a pool that recovers in the same entry.
pub const BUDGET_ON_RECOVERY: u32 = 15;
/// The settings `max_removed_percent`, `panic_percent` and `evacuate_by_others`.
pub const MASS_FAILURE_SETTINGS: u32 = 15;
/// Members that answer stay in a recovered group, and follow the recovery.
pub const RECOVERY_KEEPS_MEMBERS: u32 = 15;
/// A region can have a Raft group of its own.
pub const REGION_GROUPS: u32 = 15;
/// Observers sign their votes.
pub const SIGNED_VOTES: u32 = 15;

/// An HTTP check has `reuse_connection`.
pub const CONNECTION_REUSE: u32 = 16;

/// A group declines a zone whose TSIG key would replace an unused one.
pub const ZONE_MOVE_KEY_CONFLICTS: u32 = 17;
/// A zone move records a step for each service, which reports follow.
pub const ZONE_MOVE_SERVICES: u32 = 17;

/// The audit store has segments.
pub const AUDIT_SEGMENTS: u32 = 18;
/// A request id is bound to its actor and content.
pub const BOUND_REQUEST_IDS: u32 = 18;
/// Host names are resolved and flattened.
pub const CNAME_FLATTENING: u32 = 18;
/// Changes outside a manifest set are recorded as drift.
pub const CONFIG_DRIFT: u32 = 18;
/// A moved pause keeps its scope, and a region that loses its quorum raises an alert.
pub const CROSS_GROUP_STATE: u32 = 18;
/// The leader writes external services at DNS providers.
pub const DNS_PROVIDERS: u32 = 18;
/// The fault of a drill makes probes fail, and takes effect when a quorum has detected it.
pub const DRILL_DETECTION: u32 = 18;
/// Each address family fails over by itself.
pub const DUAL_STACK: u32 = 18;
/// The writer of a service is stored, and the selection follows it.
pub const DURABLE_WRITERS: u32 = 18;
/// Pools that are added to an evacuated region are drained too.
pub const EVACUATION_OF_NEW_POOLS: u32 = 18;
/// Services can be external, and their names carry what integrations serve.
pub const EXTERNAL_SERVICES: u32 = 18;
/// An endpoint that only a manual failover drains serves before other drained endpoints.
pub const FAILOVER_SPARES: u32 = 18;
/// The hold-down of an endpoint grows while it flaps.
pub const FLAP_DAMPING: u32 = 18;
/// Freezes cover moves to another manifest set or group; a suggested waiver has one namespace.
pub const FROZEN_MOVES: u32 = 18;
/// DNS does not wait for monitoring, and monitoring can stop while failover continues.
pub const MONITORING_ISOLATION: u32 = 18;
/// Matchers have a cost limit; changed routes, windows and exclusions are evaluated selectively.
pub const MONITORING_LIMITS: u32 = 18;
/// Namespaces can have quotas.
pub const NAMESPACE_QUOTAS: u32 = 18;
/// An endpoint whose first verdict is down is marked.
pub const NEVER_UP_ENDPOINTS: u32 = 18;
/// Each outage pages, each failover is sent as an event, and built-in alerts have reserved room.
pub const OUTAGE_PAGES: u32 = 18;
/// The plan of a region waits for open runs and for pauses of services.
pub const REGION_PLANS_WAIT: u32 = 18;
/// Endpoints can be registered under a lease.
pub const REGISTRATION_LEASES: u32 = 18;
/// Several hosts can join with one token.
pub const REUSABLE_TOKENS: u32 = 18;
/// The scope of an API token narrows the permissions of its holder.
pub const API_TOKENS: u32 = 18;
/// Approval policies make risky changes wait for a second person.
pub const SECOND_PERSON_APPROVAL: u32 = 18;
/// Users can sign in through an identity provider, and get only what a binding grants them by name.
pub const SINGLE_SIGN_ON: u32 = 18;
/// Work that concerns many services is spread over several entries.
pub const SWEEPS: u32 = 18;
/// Teams own resources, and indirect effects on other teams need a permission.
pub const TEAM_OWNERSHIP: u32 = 18;
/// Only failures count as flapping, and damping keeps at most half of the healthy endpoints out.
pub const BOUNDED_DAMPING: u32 = 19;
/// The cluster's budgets serve tiers in order, and a drill's result includes the wait for them.
pub const BUDGETS_BY_TIER: u32 = 19;
/// Workloads and host operators can renew their own certificates.
pub const CLIENT_RENEWAL: u32 = 19;
/// A writer that fails its checks is diagnosed before it is replaced.
pub const WRITER_DIAGNOSIS: u32 = 19;
/// The setting `exempt_outages`.
pub const EXEMPT_OUTAGES: u32 = 19;

/// The setting `strict_admission`. Every member also serves `ApplyManifests` and dry-run sessions.
pub const MANIFEST_API: u32 = 19;
/// Panic, flapping and alerts ignore endpoints that are expected to be down, and panic needs a
/// minimum number of endpoints.
pub const EXPECTED_DOWNTIME: u32 = 19;
/// Observers report failure ratios, and `failover.max_failure_percent` ejects endpoints.
pub const FAILURE_RATIO: u32 = 19;
/// Proxies, health checks and providers get only endpoints that DNS gives to some client.
pub const REACHABLE_SHARES: u32 = 19;
/// Guards run hooks, calls name ports and endpoints, and claims can be renewed.
pub const GUARD_HOOKS: u32 = 19;
/// A DNS provider in a dry run has no effect on which declarations are accepted.
pub const INERT_DRY_RUNS: u32 = 19;
/// A zone that declares no name servers has the agents of its group.
pub const MEMBER_NAME_SERVERS: u32 = 19;
/// Backups in a directory of a removed agent leave the ledger.
pub const LOST_BACKUPS: u32 = 19;
/// Only a host name that a declaration adds inherits the addresses of removed endpoints.
pub const NEW_NAMES_INHERIT: u32 = 19;
/// The pipeline decides from override records; traffic commands are atomic, evacuations are
/// stored, and overrides and health follow a rename.
pub const OVERRIDE_RECORDS: u32 = 19;
/// Pools admit workloads and addresses, the setting `open_registration` exists, and an endpoint can
/// report that it is unhealthy.
pub const POOL_ADMISSION: u32 = 19;
/// Services record what each DNS provider has accepted, and plans, drills, SLOs and alerts read it.
pub const PROVIDER_DELIVERY: u32 = 19;
/// Changes to a large last-known-good file go to a journal, which earlier releases do not read.
pub const ANSWER_JOURNAL: u32 = 19;
/// Audit segments pack several records into one value, which earlier releases do not read.
pub const AUDIT_PACKING: u32 = 19;
/// A webhook receiver needs no signing secret.
pub const UNSIGNED_WEBHOOKS: u32 = 19;
/// A window that steers traffic can match the labels that services declare.
pub const WINDOWS_BY_LABEL: u32 = 19;
/// All two-person features share one definition of another person.
pub const ANOTHER_PERSON: u32 = 19;
/// The state checksum encodes each object once, with all parts of the version in force.
pub const SINGLE_PASS_CHECKSUM: u32 = 19;
/// A binding can delegate the API tokens of one workload.
pub const DELEGATED_TOKENS: u32 = 19;
/// A temporary grant creates no credential or permission that outlasts it.
pub const CONTAINED_GRANTS: u32 = 19;
/// A removal is refused if it would take the quorum of a region group.
pub const REGION_QUORUM_GUARD: u32 = 19;
/// A region group can own a zone below one of the global group, which delegates it.
pub const REGION_SUBZONES: u32 = 19;
/// The first join from a third region turns on `evacuate_by_others`, which does not hold a region
/// group's plan for its own region.
pub const THIRD_REGION_DEFAULTS: u32 = 19;
/// The certificates in use are recorded, credentials alert before they expire, and a revocation can
/// cover a key or a holder.
pub const CREDENTIAL_INVENTORY: u32 = 19;
/// Names that start with `oidc-ISSUER:` are those of single sign-on, and console sessions work at
/// every agent.
pub const SEVERAL_ISSUERS: u32 = 19;
/// An advisory heartbeat check can have a TTL of more than a day, and its heartbeats are stored.
pub const DURABLE_HEARTBEATS: u32 = 19;
/// A reported change can be marked as rolled back.
pub const CHANGE_ROLLBACKS: u32 = 19;
/// The names of endpoints carry no epoch, and an edit checks only the endpoint names that it sets.
pub const ENDPOINT_DELTAS: u32 = 19;
/// Secondaries follow offline overrides, and the group resynchronizes them afterwards.
pub const OFFLINE_SERIALS: u32 = 19;
/// The audit record of an alert says whether it began muted.
pub const MUTING_RECORDS: u32 = 19;
/// The answer changes when an address family's records do, even if the same endpoints are served.
pub const FAMILY_RECORDS: u32 = 19;
/// A rerouted region gets a substitute for each address family that it cannot reach.
pub const FAMILY_ROUTES: u32 = 19;
/// `ServiceDegraded` fires while the clients of a rerouted region get an endpoint that they cannot reach.
pub const REROUTE_ALERTS: u32 = 19;
/// A health status or ejection waits for an observer whose first result could prevent it.
pub const FIRST_RESULTS: u32 = 19;
