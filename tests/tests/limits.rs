//! `docs/limits.md` says what the code does: every value in its tables is held to the constant that decides it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// A value: the file below `crates`, the constant or field, and the part of it (a place in a tuple, or a field).
type Value = (&'static str, &'static str, &'static str);

const APPROVALS: &str = "state/src/access/approvals.rs";
const AUDIT: &str = "audit/src/query.rs";
const ARRIVAL: &str = "api/src/server/request_body.rs";
const CREDENTIALS: &str = "state/src/access/credentials.rs";
const PLACES: &str = "api/src/server/concurrency_limit.rs";
const SERVER: &str = "api/src/server.rs";
const PEERS: &str = "wire/src/peer/server.rs";
const FAILOVERS: &str = "agent/src/failover/traces";
const HOOKS: &str = "agent/src/recovery/hooks/mod.rs";
const HTTP: &str = "agent/src/context/http_server.rs";
const CALLS: &str = "api/src/http/mod.rs";
const CALLS_PORT: &str = "api/src/http/listener.rs";
const OUTSIDE: &str = "ops/src/alert/external.rs";
const DECISION: &str = "agent/src/integrations/decision.rs";
const DNS: &str = "dns/src/serve/config.rs";
const SERVICE: &str = "types/src/spec/service.rs";
const DRILL: &str = "ops/src/resource/drill.rs";
const DRILL_RUN: &str = "state/src/recovery/drill.rs";
const XDS: &str = "agent/src/integrations/xds.rs";
const ZONE: &str = "types/src/spec/zone.rs";
const REVISION: &str = "state/src/resources/revision.rs";
const INCIDENT: &str = "ops/src/incident";
const BALLOT: &str = "failover/src/vote_signature.rs";
const VOTES: &str = "cli/src/command/audit/votes.rs";

/// The first cell of each row, and its values in order.
const ROWS: &[(&str, &[Value])] = &[
    ("lifetime of an API token", &[("state/src/access/api_tokens.rs", "LONGEST", "")]),
    ("API tokens", &[("state/src/access/api_tokens.rs", "MOST", "")]),
    (
        "revoked subjects of single sign-on, and users with signed-out sessions",
        &[("state/src/access/sign_ins.rs", "MAX_SUBJECTS", "")],
    ),
    (
        "time for which a subject's revocation is stored",
        &[("state/src/access/sign_ins.rs", "RETENTION", "")],
    ),
    ("signed-out sessions of one user", &[("state/src/access/sign_ins.rs", "MAX_SIGN_OUTS", "")]),
    ("API tokens of one identity", &[("state/src/access/api_tokens.rs", "MOST_OF_HOLDER", "")]),
    (
        "resources in the scope of a token",
        &[("state/src/access/api_tokens.rs", "MOST_RESOURCES", "")],
    ),
    ("metadata of a gRPC request", &[("api/src/server.rs", "MAX_HEADER_BYTES", "")]),
    (
        "gRPC connections that are not authenticated yet",
        &[("api/src/server/connections.rs", "UNAUTHENTICATED", "0")],
    ),
    (
        "such connections per IPv4 address or IPv6 /64",
        &[("api/src/server/connections.rs", "UNAUTHENTICATED", "1")],
    ),
    (
        "failed authentications in a row on a gRPC connection",
        &[("api/src/server/connections.rs", "MOST_FAILURES", "")],
    ),
    ("concurrent HTTP requests", &[("api/src/http/json_api.rs", "HTTP_REQUESTS", "0")]),
    (
        "concurrent HTTP requests of one identity",
        &[("api/src/http/json_api.rs", "HTTP_REQUESTS", "1")],
    ),
    (
        "concurrent HTTP keep-alives and heartbeats, counted separately",
        &[("api/src/http/json_api.rs", "HTTP_HEARTBEATS", "0")],
    ),
    ("such calls of one identity", &[("api/src/http/json_api.rs", "HTTP_HEARTBEATS", "1")]),
    ("event streams", &[("api/src/http/json_api.rs", "HTTP_STREAMS", "0")]),
    ("event streams of one identity", &[("api/src/http/json_api.rs", "HTTP_STREAMS", "1")]),
    ("size of a JSON request", &[("gateway/src/request.rs", "MAX_BODY_BYTES", "")]),
    ("time to receive a JSON request", &[("gateway/src/request.rs", "BODY_TIMEOUT", "")]),
    ("size of an HTTP response, as protobuf", &[("gateway/src/call.rs", "MAX_RESPONSE_BYTES", "")]),
    ("time for a client to read an event", &[("gateway/src/events.rs", "STALLED", "")]),
    ("revoked certificates, kept until a day after expiry", &[(CREDENTIALS, "MOST_REVOKED", "")]),
    ("records in a provider's zone", &[("providers/src/api.rs", "MOST_RECORDS", "")]),
    ("names in `adopt`", &[("ops/src/resource/dns_provider.rs", "MOST_ADOPTED", "")]),
    (
        "names that `dns providers` lists per provider",
        &[("providers/src/status.rs", "MOST_NAMES", "")],
    ),
    ("lag before `DnsProviderLags`", &[("failover/src/delivery.rs", "OVERDUE_AFTER", "")]),
    ("certificates tracked for expiry", &[("state/src/access/inventory.rs", "MOST", "")]),
    (
        "tracked certificates of one holder",
        &[("state/src/access/inventory.rs", "MOST_OF_HOLDER", "")],
    ),
    ("certificates per revocation", &[(CREDENTIALS, "MOST_AT_ONCE", "")]),
    ("open join tokens", &[(CREDENTIALS, "MOST_TOKENS", "")]),
    ("hosts that join with one reusable token", &[(CREDENTIALS, "MOST_USES", "")]),
    ("lifetime of a join token", &[(CREDENTIALS, "LONGEST", "")]),
    (
        "join attempts per second and agent, for each token and for all unknown tokens",
        &[("api/src/cluster/join.rs", "RATE", "per_second")],
    ),
    ("join attempts in a burst", &[("api/src/cluster/join.rs", "RATE", "burst")]),
    (
        "clients whose last certificate an agent remembers",
        &[("wire/src/tls/trust.rs", "MOST_SEEN", "")],
    ),
    ("size of a file in a store", &[("notify/src/aws/mod.rs", "MAX_FILE_BYTES", "")]),
    ("files in one listing", &[("backup/src/store/mod.rs", "MOST_FILES", "")]),
    ("time for an operation on a directory", &[("backup/src/store/directory.rs", "LIMIT", "")]),
    ("backups that `backup list` shows", &[("state/src/backup/ledger.rs", "MOST_ENTRIES", "")]),
    ("old backups deleted per run", &[("state/src/backup/ledger.rs", "MOST_DELETED", "")]),
    (
        "incremental backups after a full one",
        &[("agent/src/config/backup.rs", "MOST_INCREMENTS", "")],
    ),
    ("sustained requests per second", &[(SERVER, "RATE", "0")]),
    (
        "failures, failovers, incidents and changes of both periods",
        &[("report/src/reporting.rs", "MOST_KEPT", "")],
    ),
    ("SLO slices and levels in both periods", &[("report/src/objectives.rs", "MOST_MARKS", "")]),
    (
        "services of one `policy replay`",
        &[("cli/src/command/failover/policy.rs", "MOST_SERVICES", "")],
    ),
    (
        "failovers per service in a replay",
        &[("state/src/analysis/policy_replay/moves.rs", "MOST", "")],
    ),
    (
        "check result changes kept per agent",
        &[("state/src/failover/opinion_history.rs", "MOST_KEPT", "")],
    ),
    (
        "check result changes per service in a replay",
        &[("state/src/failover/opinion_history.rs", "MOST_TOLD", "")],
    ),
    (
        "answer changes that `coverage` reads for drills",
        &[("diagnose/src/coverage/inventory.rs", "MAX_CHANGES", "")],
    ),
    (
        "alert records that `coverage` reads for noisy alerts",
        &[("diagnose/src/coverage/signals.rs", "MAX_ALERT_RECORDS", "")],
    ),
    ("services and endpoints that a drill lists, each", &[(DRILL, "MOST_LISTED", "")]),
    ("signals in `blocked_by` and in `abort_on`, each", &[(DRILL, "MOST_SIGNALS", "")]),
    (
        "secret reads recorded by name per caller",
        &[("api/src/audit/attester.rs", "MOST_OF_CALLER", "")],
    ),
    (
        "callers whose secret reads an agent tracks",
        &[("api/src/audit/attester.rs", "MOST_CALLERS", "")],
    ),
    ("certificates of an observer that signs votes", &[(BALLOT, "CHAIN_LENGTH", "")]),
    ("bytes of these certificates", &[(BALLOT, "CHAIN_BYTES", "")]),
    ("decisions per outcome that `audit verify --votes` shows", &[(VOTES, "MOST_SHOWN", "")]),
    ("the same in JSON", &[(VOTES, "MOST_LISTED", "")]),
    (
        "audit store alterations kept per agent",
        &[("audit/src/tamper_detection.rs", "MOST_KEPT", "")],
    ),
    ("legal holds", &[("state/src/audit/retention.rs", "MOST_HOLDS", "")]),
    ("SIEM streams", &[("state/src/audit/retention.rs", "MOST_STREAMS", "")]),
    ("records per pruning", &[("state/src/audit/retention/pruning.rs", "MOST_RECORDS", "")]),
    ("record ranges per pruning", &[("state/src/audit/retention/pruning.rs", "MOST_RANGES", "")]),
    (
        "still-effective records that a pruning tracks",
        &[("audit/src/prune_selection.rs", "MOST_STANDING", "")],
    ),
    ("timeout of a SIEM batch", &[("notify/src/siem.rs", "LIMIT", "")]),
    ("syslog message", &[("audit/src/siem.rs", "LONGEST_MESSAGE", "")]),
    ("open calls", &[("state/src/recovery/hook_call.rs", "MOST_OPEN", "")]),
    ("open tests", &[("state/src/recovery/hook_call.rs", "MOST_TESTS", "")]),
    ("concurrent commands per hook and agent", &[(HOOKS, "MOST_COMMANDS", "")]),
    ("concurrent network calls per hook", &[(HOOKS, "MOST_REQUESTS", "")]),
    ("concurrent attempts per agent", &[(HOOKS, "MOST_TURNS", "")]),
    (
        "claims of one call, including lost ones",
        &[("state/src/recovery/hook_dispatch.rs", "MAX_CLAIMS", "")],
    ),
    ("bytes of a call's output", &[("state/src/recovery/hook_call.rs", "LONGEST_OUTPUT", "")]),
    (
        "time for hooks to validate one object",
        &[("api/src/resources/validating_hooks.rs", "MAX_WAIT", "")],
    ),
    ("parameters of a hook or step", &[("ops/src/resource/hook.rs", "MOST_PARAMETERS", "")]),
    ("bytes of a parameter", &[("ops/src/resource/hook.rs", "LONGEST_PARAMETER", "1")]),
    ("steps of a plan", &[("ops/src/resource/recovery_plan.rs", "MOST_STEPS", "")]),
    ("services that a plan names", &[("ops/src/resource/recovery_plan.rs", "MOST_SERVICES", "")]),
    (
        "bytes of a step's message",
        &[("ops/src/resource/recovery_plan/step.rs", "LONGEST_MESSAGE", "")],
    ),
    ("waves of a run", &[("state/src/recovery/run.rs", "MOST_WAVES", "")]),
    ("open runs", &[("state/src/recovery/run.rs", "MOST_OPEN", "")]),
    ("finished runs kept", &[("state/src/recovery/run.rs", "MOST_ENDED", "")]),
    (
        "services in all finished runs",
        &[("state/src/recovery/plan_runner/history.rs", "MOST_TARGETS", "")],
    ),
    (
        "longest `ttl` of an advisory heartbeat check",
        &[("types/src/spec/check.rs", "MAX_DURABLE_TTL", "")],
    ),
    (
        "audit log in a support bundle",
        &[("cli/src/command/cluster/support_bundle/incident.rs", "MAX_LOG_BYTES", "")],
    ),
    (
        "health changes that `check run --debug` searches",
        &[("cli/src/command/failover/check/verdicts.rs", "MAX_SEARCHED_CHANGES", "")],
    ),
    ("age of a headroom report", &[("failover/src/capacity.rs", "FRESH_FOR", "")]),
    ("services verified concurrently", &[("agent/src/recovery/verify_step.rs", "AT_ONCE", "")]),
    (
        "duration of an offline override",
        &[("state/src/failover/offline_override.rs", "LONGEST_OFFLINE", "")],
    ),
    (
        "time by which the signer's clock may be ahead",
        &[("state/src/failover/offline_override.rs", "SIGNED_AHEAD", "")],
    ),
    ("offline overrides per agent", &[("agent/src/failover/offline/ledger.rs", "MOST_ORDERS", "")]),
    ("events in an agent's spool", &[("agent/src/failover/offline/ledger.rs", "MOST_EVENTS", "")]),
    ("refusals among them", &[("agent/src/failover/offline/ledger.rs", "MOST_REFUSALS", "")]),
    ("duration of a drill", &[(DRILL, "LONGEST", "")]),
    ("lease of an agent that a drill isolates", &[(DRILL_RUN, "LEASE", "")]),
    ("services of a drill that agents look up", &[(DRILL_RUN, "MOST_SERVICES", "")]),
    ("drill runs kept", &[(DRILL_RUN, "MOST_RUNS", "")]),
    ("sign-offs per drill run", &[(DRILL_RUN, "MOST_SIGN_OFFS", "")]),
    (
        "records in the timeline of `drill verify`",
        &[("cli/src/command/recovery/drill/evidence.rs", "MOST_SHOWN", "")],
    ),
    ("findings of one kind per plan", &[("state/src/recovery/readiness.rs", "MOST_ALIKE", "")]),
    ("hook queries per plan", &[("state/src/recovery/readiness.rs", "MOST_INQUIRIES", "")]),
    ("concurrent hook queries", &[("state/src/recovery/readiness.rs", "MOST_ASKED", "")]),
    (
        "timeout of a hook query",
        &[("state/src/recovery/check_readiness/questions.rs", "PATIENCE", "")],
    ),
    (
        "services checked per log entry",
        &[("state/src/recovery/check_readiness.rs", "MOST_PER_ENTRY", "")],
    ),
    ("entries that `slo simulate` replays", &[("report/src/what_if.rs", "MOST_ENTRIES", "")]),
    ("pending approval requests", &[(APPROVALS, "MOST", "")]),
    ("pending approval requests of one requester", &[(APPROVALS, "MOST_OF_ONE", "")]),
    ("size of all changes that wait for an approval", &[(APPROVALS, "MOST_BYTES", "")]),
    ("unreviewed emergency changes", &[(APPROVALS, "MOST", "")]),
    ("closed approval requests", &[(APPROVALS, "MOST", "")]),
    ("drifted resources", &[("state/src/resources/drift.rs", "MOST", "")]),
    ("`breakglass` alerts", &[("state/src/access/breakglass.rs", "MOST_ALERTS", "")]),
    (
        "time that `--wait` tolerates without a quorum",
        &[("cli/src/command/recovery/plan/wait.rs", "LONGEST_SILENCE", "")],
    ),
    ("requests in a burst", &[(SERVER, "RATE", "1")]),
    ("requests in flight", &[(PLACES, "REQUESTS", "1"), (PLACES, "REQUESTS", "0")]),
    (
        "open streams: watches, `audit tail --follow`, exports",
        &[(PLACES, "STREAMS", "1"), (PLACES, "STREAMS", "0")],
    ),
    ("open heartbeat streams", &[(PLACES, "HEARTBEATS", "1"), (PLACES, "HEARTBEATS", "0")]),
    (
        "bytes of requests in flight",
        &[(ARRIVAL, "REQUEST_BYTES", "1"), (ARRIVAL, "REQUEST_BYTES", "0")],
    ),
    (
        "concurrent multipart zone uploads",
        &[
            ("api/src/server/context.rs", "LARGE_ZONES", "1"),
            ("api/src/server/context.rs", "LARGE_ZONES", "0"),
        ],
    ),
    (
        "concurrent audit log page reads",
        &[
            ("api/src/audit/reader_pool.rs", "READERS", "1"),
            ("api/src/audit/reader_pool.rs", "READERS", "0"),
        ],
    ),
    ("`apply` runs awaiting confirmation", &[(REVISION, "MOST_RUNS", "")]),
    ("resources changed by one such run", &[(REVISION, "MOST_CHANGES", "")]),
    ("revisions per resource", &[(REVISION, "MOST_OF_ONE", "")]),
    ("request size", &[(SERVER, "MAX_REQUEST_BYTES", "")]),
    (
        "documents in `ApplyManifests`",
        &[("manifest/src/untrusted.rs", "MAX_REQUEST_DOCUMENTS", "")],
    ),
    (
        "keys of one mapping in `ApplyManifests`",
        &[("manifest/src/untrusted/narrow.rs", "MAX_KEYS", "")],
    ),
    ("messages in `ApplyManifestBatches`", &[("apply/src/remote.rs", "MAX_BATCHES", "")]),
    (
        "batches that an agent applies at once",
        &[("api/src/resources/manifests.rs", "CONCURRENT_BATCH_LIMITS", "0")],
    ),
    ("time to apply a batch", &[("api/src/resources/manifests.rs", "TIME_LIMIT", "")]),
    (
        "batches that an agent validates at once",
        &[("api/src/resources/dry_run.rs", "MAX_SESSIONS", "")],
    ),
    ("heartbeat size", &[(ARRIVAL, "MAX_HEARTBEAT_BYTES", "")]),
    ("time to receive a message", &[(ARRIVAL, "ARRIVAL", "")]),
    ("time to upload a zone", &[("api/src/zones.rs", "GATHERING", "")]),
    ("concurrent requests per connection", &[(SERVER, "MAX_CONCURRENT", "")]),
    ("reason of an override or change", &[("failover/src/overrides.rs", "LONGEST_REASON", "")]),
    (
        "safety rules that one request overrides",
        &[("api/src/failover/overrides.rs", "MOST_OVERRIDDEN", "")],
    ),
    ("bytes of an override's ticket", &[("state/src/resources/revision.rs", "LONGEST_NAME", "")]),
    ("records per audit log page", &[("api/src/server/services.rs", "MAX_PAGE", "")]),
    ("size of an audit log page", &[(AUDIT, "PAGE_BYTES", "")]),
    ("points in an SLO series", &[("api/src/monitoring/slos.rs", "MOST_POINTS", "")]),
    ("events per SLO report", &[("api/src/monitoring/slos.rs", "MOST_EVENTS", "")]),
    ("initial records of `audit tail`", &[("api/src/audit.rs", "MAX_LAST", "")]),
    (
        "service changes kept for resuming watches",
        &[("api/src/failover/watch_history.rs", "MAX_CHANGES", "")],
    ),
    ("endpoints in those changes", &[("api/src/failover/watch_history.rs", "MAX_ENDPOINTS", "")]),
    (
        "those endpoints with up to 256 services",
        &[("api/src/failover/watch_history.rs", "SMALL_GROUP_ENDPOINTS", "")],
    ),
    (
        "connections",
        &[
            (SERVER, "CONNECTIONS", "total"),
            (PEERS, "CONNECTIONS", "total"),
            (HTTP, "CONNECTIONS", "total"),
            (CALLS_PORT, "CONNECTIONS", "total"),
        ],
    ),
    (
        "of these, reserved for the local host",
        &[
            (SERVER, "CONNECTIONS", "local"),
            (PEERS, "CONNECTIONS", "local"),
            (HTTP, "CONNECTIONS", "local"),
            (CALLS_PORT, "CONNECTIONS", "local"),
        ],
    ),
    (
        "connections per IPv4 address or IPv6 /64",
        &[
            (SERVER, "CONNECTIONS", "per_address"),
            (PEERS, "CONNECTIONS", "per_address"),
            (HTTP, "CONNECTIONS", "per_address"),
            (CALLS_PORT, "CONNECTIONS", "per_address"),
        ],
    ),
    (
        "idle timeout",
        &[
            (SERVER, "SILENCE", ""),
            (PEERS, "SILENCE", ""),
            (HTTP, "IDLE_TIMEOUT", ""),
            (CALLS_PORT, "SILENCE", ""),
        ],
    ),
    ("connections to each decision listener", &[(DECISION, "CONNECTIONS", "total")]),
    (
        "connections to each decision listener per IPv4 address or IPv6 /64",
        &[(DECISION, "CONNECTIONS", "per_address")],
    ),
    ("time for the head of a decision request", &[(DECISION, "PATIENCE", "")]),
    ("time for an agent check", &[("decision/src/haproxy.rs", "PATIENCE", "")]),
    ("connections at `listen.xds`", &[(XDS, "CONNECTIONS", "total")]),
    ("connections at `listen.xds` from one address", &[(XDS, "CONNECTIONS", "per_address")]),
    ("xDS streams of an agent", &[("xds/src/session.rs", "MAX_STREAMS", "")]),
    ("xDS streams of one connection", &[("xds/src/server.rs", "STREAMS_PER_CONNECTION", "")]),
    ("names in an xDS request", &[("xds/src/subscription.rs", "MAX_NAMES", "")]),
    (
        "names to which all xDS clients of an agent subscribe",
        &[("xds/src/session.rs", "MAX_SUBSCRIPTIONS", "")],
    ),
    ("size of an xDS request", &[("xds/src/framing.rs", "MAX_REQUEST_BYTES", "")]),
    ("xDS problems that `doctor` shows per agent", &[("xds/src/problems.rs", "MAX_REPORTED", "")]),
    ("concurrent SLO queries", &[("agent/src/monitoring/slo/query_queue.rs", "AT_ONCE", "")]),
    (
        "concurrent SLO queries per URL",
        &[("agent/src/monitoring/slo/query_queue.rs", "AT_ONE_SERVER", "")],
    ),
    ("points per query", &[("notify/src/prometheus.rs", "MOST", "")]),
    ("query timeout", &[("notify/src/http.rs", "LIMIT", "")]),
    ("failovers waiting to be served", &[(FAILOVERS, "mod.rs/MOST_WAITING", "")]),
    ("queued spans", &[(FAILOVERS, "export.rs/MOST_SPANS", "")]),
    ("metric data points per request", &[("agent/src/telemetry/otlp.rs", "BATCH", "")]),
    ("spans per request", &[(FAILOVERS, "export.rs/BATCH", "")]),
    ("time to retry a request", &[(FAILOVERS, "export.rs/PATIENCE", "")]),
    ("size of a call", &[(CALLS, "MOST_BYTES", "")]),
    ("alerts per call", &[("api/src/http/post_alerts.rs", "MOST_ALERTS", "")]),
    ("concurrent calls with a token", &[(CALLS, "MOST_AT_ONCE", "")]),
    (
        "concurrent PagerDuty and Slack calls, including change events",
        &[(CALLS, "MOST_SIGNED", "")],
    ),
    ("sustained calls per second and client", &[(CALLS, "RATE", "per_second")]),
    ("calls per client in a burst", &[(CALLS, "RATE", "burst")]),
    ("duration of a call", &[(CALLS, "PATIENCE", "")]),
    (
        "time to a connection's first call with a token",
        &[("api/src/http/connection_deadline.rs", "FIRST_CALL", "")],
    ),
    (
        "time between calls with a token",
        &[("api/src/http/connection_deadline.rs", "NEXT_CALL", "")],
    ),
    ("clients with a token", &[("agent/src/config/calls.rs", "MOST_TOKENS", "")]),
    (
        "connections at `listen.console`",
        &[("agent/src/supervisor/console_listener.rs", "CONNECTIONS", "total")],
    ),
    (
        "connections at `listen.console` from one address",
        &[("agent/src/supervisor/console_listener.rs", "CONNECTIONS", "per_address")],
    ),
    (
        "console sign-outs that wait for a quorum",
        &[("console/src/shared/sign_out.rs", "MAX_SIGN_OUTS", "")],
    ),
    ("named OIDC issuers", &[("agent/src/config/issuers.rs", "MAX_ISSUERS", "")]),
    ("cached userinfo results per issuer", &[("oidc/src/userinfo.rs", "MAX_RESULTS", "")]),
    (
        "console sign-ins that wait for the identity provider",
        &[("console/src/shared.rs", "SIGN_INS_AT_ONCE", "")],
    ),
    ("size of an ID token at the console", &[("oidc/src/verify.rs", "MAX_TOKEN", "")]),
    ("labels per alert", &[("ops/src/alert/labels.rs", "MOST", "")]),
    ("label value", &[("ops/src/alert/labels.rs", "LONGEST_VALUE", "")]),
    ("all annotations of an alert", &[(OUTSIDE, "MOST_BYTES", "")]),
    ("one annotation", &[(OUTSIDE, "LONGEST", "")]),
    (
        "alerts acknowledged by one PagerDuty or Slack action",
        &[("api/src/http/acknowledge.rs", "MOST_ALERTS", "")],
    ),
    ("events in the maintenance calendar", &[("calendar/src/maintenance.rs", "MOST_EVENTS", "")]),
    ("expired silences listed", &[("ops/src/resource/mod.rs", "LIMIT", "")]),
    ("age of an expired silence in a list", &[("api/src/http/silence_list.rs", "LISTED_FOR", "")]),
    ("bytes of a deployment id", &[("api/src/http/changes.rs", "LONGEST_ID", "")]),
    ("concurrent connections", &[(DNS, "max_connections", "")]),
    ("connections per IPv4 /24 or IPv6 /48", &[(DNS, "max_per_prefix", "")]),
    ("time to the first query, including the handshake", &[(DNS, "first_query_timeout", "")]),
    ("idle time", &[(DNS, "idle_timeout", "")]),
    ("time for a client to read a response", &[(DNS, "write_timeout", "")]),
    (
        "concurrent transfers and updates per TCP or TLS connection",
        &[("dns/src/serve/connection.rs", "UNDER_WAY", "")],
    ),
    (
        "concurrent queries per HTTPS or QUIC connection",
        &[("dns/src/serve/https.rs", "STREAMS", "")],
    ),
    (
        "concurrent transfers in total",
        &[("dns/src/exchange/transfer/server.rs", "MAX_TRANSFERS", "")],
    ),
    ("rows per console page", &[("console/src/view/grid.rs", "PAGE_ROWS", "")]),
    (
        "services that the pages of a console list reach, with region groups",
        &[("present/src/search.rs", "MOST_IDS", "")],
    ),
    (
        "services whose definitions the console diagnoses",
        &[("console/src/diagnostics.rs", "MAX_SERVICES", "")],
    ),
    ("console pages rendered concurrently", &[("console/src/app.rs", "PAGES_AT_ONCE", "")]),
    ("visible browser tabs with live updates", &[("console/src/live.rs", "MOST_LISTENERS", "")]),
    ("bytes of a console form", &[("console/src/app.rs", "FORM_BYTES", "")]),
    ("cached audit log searches", &[("console/src/audit_cache.rs", "MOST_SEARCHES", "")]),
    ("client networks on the page of a name", &[("console/src/pages/dns.rs", "MOST_NETWORKS", "")]),
    (
        "health and answer changes in a service's timeline",
        &[("console/src/pages/history.rs", "MOST_RECORDS", "")],
    ),
    ("services", &[("state/src/failover/commands/apply_service.rs", "MAX_SERVICES", "")]),
    (
        "size of a moving zone with its services",
        &[("state/src/regions/registry.rs", "MOST_BYTES", "")],
    ),
    ("zones in transit per group", &[("state/src/regions/registry.rs", "MOST_RELEASES", "")]),
    (
        "size of each kind that region groups inherit, if there are any",
        &[("state/src/regions/ownership/heritage_room.rs", "MOST_BYTES", "")],
    ),
    ("apexes that have ever moved", &[("state/src/regions/registry.rs", "MOST_OWNERS", "")]),
    ("zones", &[("state/src/zones/apply_zone.rs", "MAX_ZONES", "")]),
    ("members", &[("state/src/cluster/membership.rs", "MAX_MEMBERS", "")]),
    ("TSIG keys", &[("types/src/zone/tsig.rs", "MAX_KEYS", "")]),
    ("resources of each other kind", &[("ops/src/resource/mod.rs", "LIMIT", "")]),
    ("pauses of regions and services", &[("failover/src/pauses.rs", "MOST_PAUSES", "")]),
    (
        "switches that one request sets",
        &[("state/src/recovery/set_switches.rs", "MAX_SWITCHES", "")],
    ),
    ("overrides in force", &[("state/src/failover/commands/set_override.rs", "MAX_OVERRIDES", "")]),
    ("alerts", &[("ops/src/alert/mod.rs", "MOST", "")]),
    ("queued notifications", &[("ops/src/alert/outbox.rs", "MOST", "")]),
    ("bytes of a pattern", &[("ops/src/alert/pattern.rs", "LONGEST", "")]),
    (
        "characters of a pattern with repetitions expanded",
        &[("ops/src/alert/pattern.rs", "MOST_STEPS", "")],
    ),
    ("cost of a pattern", &[("ops/src/alert/matcher.rs", "MOST_PATTERN_COST", "")]),
    (
        "cost of a list of matchers, such as those of a silence or of one route",
        &[("ops/src/alert/matcher.rs", "MOST_LIST_COST", "")],
    ),
    (
        "cost of all lists of a resource",
        &[("ops/src/resource/cost.rs", "MOST_DECLARATION_COST", "")],
    ),
    ("cost of all resources of one kind", &[("ops/src/resource/cost.rs", "MOST_KIND_COST", "")]),
    ("matchers per resource", &[("ops/src/alert/matcher.rs", "MOST", "")]),
    ("routes of an `AlertRoute`", &[("ops/src/alert/route.rs", "MOST", "")]),
    ("depth of these routes", &[("ops/src/alert/route.rs", "DEEPEST", "")]),
    ("duration of a silence", &[("ops/src/alert/silence.rs", "LONGEST", "")]),
    ("services of a journey", &[("ops/src/resource/journey.rs", "MOST_SERVICES", "")]),
    ("windows of an SLO", &[("ops/src/resource/slo.rs", "MOST_WINDOWS", "")]),
    ("waivers of an SLO", &[("ops/src/resource/slo.rs", "MOST_WAIVERS", "")]),
    ("events per second of an SLO", &[("ops/src/slo/entry.rs", "MOST_A_SECOND", "")]),
    ("slices by which events may be late", &[("ops/src/slo/mod.rs", "OPEN_SLICES", "")]),
    ("exact changes of an SLO", &[("ops/src/slo/ledger.rs", "MOST_MARKS", "")]),
    ("past maintenances of an SLO", &[("ops/src/slo/mod.rs", "MOST_MAINTENANCES", "")]),
    ("components of a status page", &[("ops/src/resource/status_page.rs", "MOST_COMPONENTS", "")]),
    ("open incidents", &[(INCIDENT, "mod.rs/MOST_OPEN", "")]),
    ("closed incidents", &[(INCIDENT, "mod.rs/MOST_CLOSED", "")]),
    ("bytes of an incident's text, including a new note", &[(INCIDENT, "mod.rs/MOST_BYTES", "")]),
    (
        "extra bytes for its status, severity, roles and follow-ups, and again for closing it",
        &[(INCIDENT, "mod.rs/ROOM_TO_ACT", "")],
    ),
    ("bytes of a note or a follow-up", &[(INCIDENT, "mod.rs/LONGEST_TEXT", "")]),
    (
        "services, alerts and notified receivers of an incident, each",
        &[(INCIDENT, "mod.rs/MOST_NAMED", "")],
    ),
    (
        "records in the timeline of an incident",
        &[("api/src/monitoring/incidents.rs", "MOST_RECORDS", "")],
    ),
    (
        "reported deployments and other external changes",
        &[(INCIDENT, "external_change.rs/MOST", "")],
    ),
    ("bytes of an external change's text", &[(INCIDENT, "mod.rs/LONGEST_LINE", "")]),
    ("bytes of an external change's link", &[(INCIDENT, "external_change.rs/LONGEST_LINK", "")]),
    (
        "queued change events and follow-ups per receiver",
        &[("ops/src/alert/change_notice.rs", "MOST_CHANGES", "")],
    ),
    ("duration of an override", &[("state/src/validate.rs", "LONGEST_ORDER", "")]),
    ("endpoints of a service", &[(SERVICE, "MAX_ENDPOINTS", "")]),
    ("pools of a service", &[(SERVICE, "MAX_POOLS", "")]),
    ("registration leases of a group", &[("failover/src/registration.rs", "MOST", "")]),
    (
        "services under one registration lease",
        &[("failover/src/registration.rs", "MOST_SERVICES", "")],
    ),
    ("length of a registration lease", &[("failover/src/registration.rs", "LONGEST", "")]),
    (
        "shortest `ttl_ms` of `Register`",
        &[("api/src/failover/self_registration.rs", "MIN_TTL", "")],
    ),
    ("longest `ttl_ms` of `Register`", &[("api/src/failover/self_registration.rs", "MAX_TTL", "")]),
    (
        "entries in each list of a pool's `admit`",
        &[("types/src/spec/admission.rs", "MAX_ENTRIES", "")],
    ),
    ("lease of an exclusive service", &[("types/src/spec/exclusive.rs", "LONGEST_LEASE", "")]),
    (
        "withdrawals acknowledged per log entry",
        &[("failover/src/writer_lease/watch.rs", "MOST", "")],
    ),
    (
        "guards and agents whose last renewal the leader records",
        &[("failover/src/writer_lease/renewals.rs", "MAX_HOLDERS", "")],
    ),
    ("checks of a service", &[(SERVICE, "MAX_CHECKS", "")]),
    (
        "services that a service depends on",
        &[("types/src/spec/context.rs", "MOST_DEPENDENCIES", "")],
    ),
    ("anti-affinity labels of a service", &[("types/src/spec/resilience.rs", "MOST_LABELS", "")]),
    (
        "bytes of a check's header; 3,026 for a sealed secret",
        &[("types/src/spec/bounds.rs", "LONGEST_TEXT", "")],
    ),
    ("records of a zone", &[(ZONE, "MAX_RECORDS", "")]),
    ("bytes of a zone's records", &[(ZONE, "MAX_BYTES", "")]),
    (
        "bytes of a zone in one `apply` or `zone import`",
        &[("api/src/zones.rs", "MAX_ZONE_BYTES", "")],
    ),
    ("size of one change to a secondary zone", &[("types/src/zone/copied.rs", "MAX_BYTES", "")]),
    ("documents in a YAML file", &[("manifest/src/lib.rs", "MAX_DOCUMENTS", "")]),
    (
        "regions, or agents, in `quorum.observers`",
        &[("types/src/spec/combining.rs", "MAX_ENTRIES", "")],
    ),
    ("failures remembered of a flapping endpoint", &[("failover/src/flapping.rs", "MOST", "")]),
    ("assertions of a check or a step", &[("types/src/spec/check/assertion.rs", "MAX", "")]),
    ("bytes of a check's request body", &[("types/src/spec/check.rs", "MAX_BLOB", "")]),
    (
        "steps of a [transaction](guides/http-checks.md#check-a-transaction), with its cleanup",
        &[("types/src/spec/check/transaction.rs", "MAX_STEPS", "")],
    ),
    (
        "bytes of a value that a step extracts",
        &[("probe/src/kind/http/response.rs", "LONGEST_VALUE", "")],
    ),
    (
        "cookies of a probe, each of at most 4 KiB",
        &[("probe/src/kind/http/cookies.rs", "MAX_COOKIES", "")],
    ),
    ("probes of one host that start at once", &[("probe/src/admission.rs", "HOST_BURST", "")]),
    (
        "probes of one agent and group that start at once",
        &[("probe/src/admission.rs", "AGENT_BURST", "")],
    ),
    (
        "hints that wait to be sent to one observer",
        &[("agent/src/failover/probe_reports/receiver.rs", "PENDING_TARGETS", "")],
    ),
    ("steps of a check's dialogue", &[("types/src/spec/check/dialogue.rs", "MAX", "")]),
    (
        "bytes that a dialogue receives; 8 KiB in one line",
        &[("probe/src/dialogue.rs", "READ_LIMIT", "")],
    ),
    (
        "bytes of a response body that a check reads by default",
        &[("types/src/spec/check/http.rs", "DEFAULT_BODY_BYTES", "")],
    ),
    (
        "bytes of long response bodies that an observer buffers",
        &[("probe/src/kind/http/body_budget.rs", "MAX_BUFFERED", "")],
    ),
    ("bytes of a PromQL result", &[("probe/src/exchange.rs", "BODY_LIMIT", "")]),
    ("servers of a PromQL check", &[("types/src/spec/check/external.rs", "MAX_SERVERS", "")]),
    (
        "bytes of each output of a check command",
        &[("probe/src/kind/command/process.rs", "OUTPUT_LIMIT", "")],
    ),
    ("bytes of a file for `import`", &[("cli/src/command/resources/import.rs", "MAX_BYTES", "")]),
    ("bytes of a YAML file", &[("manifest/src/lib.rs", "MAX_BYTES", "")]),
    (
        "YAML nodes in the manifests of an API request, with aliases expanded",
        &[("manifest/src/untrusted.rs", "MAX_NODES", "")],
    ),
    (
        "bytes that aliases, variables or attachments each produce in such a request",
        &[("manifest/src/untrusted.rs", "MAX_EXPANDED_BYTES", "")],
    ),
    (
        "cost of the matchers in such a request",
        &[("manifest/src/untrusted.rs", "MAX_MATCHER_COST", "")],
    ),
    (
        "cost of the check patterns in such a request",
        &[("manifest/src/check_patterns.rs", "MAX_REQUEST_COST", "")],
    ),
    (
        "cost of the large check patterns of a service",
        &[("manifest/src/check_patterns.rs", "MAX_REQUEST_COST", "")],
    ),
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("tests/ lies in the workspace").to_owned()
}

/// What the code sets a constant, or a field of a default, to.
fn expression((file, name, part): Value) -> String {
    let (file, name) = match name.split_once('/') {
        Some((rest, name)) => (format!("{file}/{rest}"), name),
        None => (file.to_owned(), name),
    };
    let path = root().join("crates").join(&file);
    let text = std::fs::read_to_string(&path).unwrap_or_else(|e| panic!("{file}: {e}"));
    let whole = match text.split_once(&format!("const {name}: ")) {
        Some((_, rest)) => rest.split_once('=').map(|(_, value)| value.split(';').next()),
        None => text.split_once(&format!("    {name}: ")).map(|(_, rest)| rest.split(",\n").next()),
    };
    let whole = whole.flatten().unwrap_or_else(|| panic!("{file} has no {name}")).trim();
    match part.parse::<usize>() {
        _ if part.is_empty() => whole.to_owned(),
        Ok(place) => {
            let parts = whole.trim_matches(['(', ')']).split(',').nth(place);
            parts.unwrap_or_else(|| panic!("{name} has no place {place}")).trim().to_owned()
        }
        Err(_) => {
            let rest = whole.split_once(&format!("{part}: ")).map(|(_, rest)| rest);
            let value = rest.and_then(|rest| rest.split([',', '}']).next());
            value.unwrap_or_else(|| panic!("{name} has no {part}")).trim().to_owned()
        }
    }
}

/// The number that a product or a shift of numbers makes.
fn evaluate(expression: &str) -> u64 {
    if let Some((number, bits)) = expression.split_once("<<") {
        return evaluate(number) << evaluate(bits);
    }
    let factors = expression.split('*').map(|factor| factor.trim().replace('_', ""));
    factors.map(|factor| factor.parse::<u64>().unwrap_or_else(|_| panic!("{expression}"))).product()
}

fn grouped(number: u64) -> String {
    let (thousands, rest) = (number / 1000, number % 1000);
    if thousands == 0 { rest.to_string() } else { format!("{},{rest:03}", grouped(thousands)) }
}

/// How the page may write a value.
fn forms(expression: &str) -> Vec<String> {
    let inner = expression.strip_prefix("Duration::from_secs(").and_then(|it| it.strip_suffix(')'));
    if let Some(inner) = inner {
        let seconds = evaluate(inner);
        return vec![match seconds {
            days if days.is_multiple_of(86_400) => format!("{} d", days / 86_400),
            minutes if minutes.is_multiple_of(60) => format!("{} min", minutes / 60),
            seconds => format!("{seconds} s"),
        }];
    }
    let number = evaluate(expression);
    let mut forms = vec![grouped(number), format!("{} bytes", grouped(number))];
    if number.is_multiple_of(1 << 20) {
        forms.push(format!("{} MiB", number >> 20));
    }
    if number.is_multiple_of(1 << 10) {
        forms.push(format!("{} KiB", number >> 10));
    }
    forms
}

#[test]
fn the_manual_tells_every_limit_as_the_code_has_it() {
    let page = std::fs::read_to_string(root().join("docs/limits.md")).expect("there is the page");
    let mut told = BTreeSet::new();
    let rows = page.lines().filter(|line| line.starts_with("| ") && !line.starts_with("| what |"));
    for row in rows {
        let cells: Vec<&str> = row.trim_matches('|').split('|').map(str::trim).collect();
        let (what, values) = (cells[0], &cells[1..cells.len() - 1]);
        let (_, known) = ROWS
            .iter()
            .find(|(name, _)| *name == what)
            .unwrap_or_else(|| panic!("nothing holds {what:?} to the code"));
        let values: Vec<&&str> = values.iter().filter(|value| !value.is_empty()).collect();
        assert_eq!(values.len(), known.len(), "{what}");
        for (value, known) in values.into_iter().zip(known.iter()) {
            let forms = forms(&expression(*known));
            assert!(forms.iter().any(|form| form == value), "{what}: {value:?} is {forms:?}");
        }
        assert!(told.insert(what.to_owned()), "{what} is told twice");
    }
    let missing: Vec<_> = ROWS.iter().filter(|(what, _)| !told.contains(*what)).collect();
    assert!(missing.is_empty(), "the page lacks {missing:#?}");
}
