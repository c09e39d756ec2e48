//! General differences between Holdfast and another tool, with the services that each can affect.
//!
//! They depend on what a server does, which the input does not say, so each is reported once for
//! the whole import.

use serde::Serialize;
use serde_json::Value;

use super::Source;

/// A case in which Holdfast can reach another verdict than the source.
#[derive(Debug, Serialize)]
pub struct VerdictDifference {
    pub services: Vec<String>,
    pub reason: &'static str,
}

struct VerdictDifferenceRule {
    /// Takes a check, or a step of a transaction, as its manifest has it.
    affects: fn(&Value) -> bool,
    reason: &'static str,
}

const EVERY_SOURCE: &[VerdictDifferenceRule] = &[
    VerdictDifferenceRule {
        affects: is_active_check,
        reason: "a quorum of observers decides, after `fall` consecutive failures",
    },
    VerdictDifferenceRule {
        affects: is_active_check,
        reason: "the result is unknown if the observer has no route to the target, or if the \
                 target is a loopback address and probe.allow_loopback is not set",
    },
    VerdictDifferenceRule {
        affects: is_http,
        reason: "requests use HTTP/1.1 and Holdfast's User-Agent, unless the check sets others",
    },
    VerdictDifferenceRule {
        affects: |check| has_any_field(check, &["/tls", "/follow_redirects"]),
        reason: "TLS fails if the server has only CBC ciphers or a 1024-bit RSA key",
    },
    VerdictDifferenceRule {
        affects: reads_body,
        reason: "the body is decompressed and its charset is decoded; one that is longer than \
                 max_body_bytes can make the result unknown",
    },
    VerdictDifferenceRule {
        affects: uses_pattern_matching,
        reason: "in a pattern, a byte that is not UTF-8 matches `.*`, but not a single `.`",
    },
    VerdictDifferenceRule {
        affects: can_lose_data_in_redirect,
        reason: "a redirect to another origin, even from HTTP to HTTPS, drops credentials, the \
                 body and most headers; give the check its final URL",
    },
    VerdictDifferenceRule {
        affects: |check| {
            has_any_field(check, &["/proxy", "/oauth2"]) || has_client_certificate(check)
        },
        reason: "a failed proxy or token endpoint, or a rejected client certificate, makes the \
                 result unknown instead of failing the check",
    },
];

const GATUS: &[VerdictDifferenceRule] = &[
    VerdictDifferenceRule {
        affects: is_active_check,
        reason: "a failed connection always fails the check; Gatus passes it if all conditions \
                 hold, as `[STATUS] < 400` does",
    },
    VerdictDifferenceRule {
        affects: |check| has_any_field(check, &["/max_header_latency"]),
        reason: "[RESPONSE_TIME] includes opening a connection; Gatus reuses connections",
    },
    VerdictDifferenceRule {
        affects: |check| has_assertion_on(check, &["json ", "length "]),
        reason: "a condition on a JSON field fails if the body is not JSON; Gatus treats the \
                 field as absent",
    },
    VerdictDifferenceRule {
        affects: |check| uses_operator(check, &[" < ", " <= ", " > ", " >= "]),
        reason: "`<` and `>` compare fractions, and fail on anything but a number; Gatus drops \
                 fractions, and treats other values as 0",
    },
    VerdictDifferenceRule {
        affects: |check| assertions(check).any(|text| text.ends_with(" != null")),
        reason: "`has(…) == true` also fails on the string \"null\"",
    },
    VerdictDifferenceRule {
        affects: uses_text_matching,
        reason: "`/` counts in pat(); Gatus ignores it",
    },
    VerdictDifferenceRule {
        affects: |check| {
            has_assertion_on(check, &["answer "])
                || (check["websocket"] == true && expects_reply(check))
        },
        reason: "any DNS record or WebSocket message can meet a condition; Gatus tests only one",
    },
];

const ASSUMED_SCRAPE_TIMEOUT: &VerdictDifferenceRule = &VerdictDifferenceRule {
    affects: is_active_check,
    reason: "the exporter's timeout depends on Prometheus's scrape_timeout, which is assumed to \
             be 10s; pass yours with --scrape-timeout",
};

const BLACKBOX: &[VerdictDifferenceRule] = &[
    VerdictDifferenceRule {
        affects: |check| is_http(check) && !reads_body(check),
        reason: "without a condition on the body, a body that stalls or is cut off passes; the \
                 exporter fails it",
    },
    VerdictDifferenceRule {
        affects: |check| has_assertion_on(check, &["header Content-Encoding contains "]),
        reason: "compression requires a Content-Encoding header; the exporter only requires a \
                 body that it can decompress",
    },
    VerdictDifferenceRule {
        affects: |check| check["type"] == "tcp" && expects_reply(check),
        reason: "a line without a newline is matched once the server stops sending; the exporter \
             waits for the newline",
    },
    VerdictDifferenceRule {
        affects: |check| check["type"] == "dns" && check["transport"] != "tcp",
        reason: "a query whose answer is too large for UDP is repeated over TCP; the exporter \
                 tests the truncated answer",
    },
];

const GDNSD: &[VerdictDifferenceRule] = &[VerdictDifferenceRule {
    affects: is_active_check,
    reason: "unhealthy endpoints are served only if all are down; by default, gdnsd serves them \
             once fewer than half are up",
}];

/// Returns the differences that can affect at least one of these Service manifests.
pub(super) fn find(source: &Source, manifests: &[Value]) -> Vec<VerdictDifference> {
    let specific: &[VerdictDifferenceRule] = match source {
        Source::Gatus => GATUS,
        Source::Blackbox { .. } => BLACKBOX,
        Source::Gdnsd => GDNSD,
        Source::Route53 | Source::K8gb => &[],
    };
    let assumption = matches!(source, Source::Blackbox { scrape_timeout: None, .. })
        .then_some(ASSUMED_SCRAPE_TIMEOUT);
    let mut differences = Vec::new();
    for rule in specific.iter().chain(assumption).chain(EVERY_SOURCE) {
        let affected = manifests.iter().filter(|manifest| matches_rule(manifest, rule));
        let names = affected.filter_map(|manifest| manifest["metadata"]["name"].as_str());
        let services: Vec<String> = names.map(str::to_owned).collect();
        if !services.is_empty() {
            differences.push(VerdictDifference { services, reason: rule.reason });
        }
    }
    differences
}

fn matches_rule(manifest: &Value, rule: &VerdictDifferenceRule) -> bool {
    array_items(&manifest["spec"]["checks"]).any(|check| {
        let steps = array_items(&check["steps"]).chain(array_items(&check["cleanup"]));
        steps.chain([check]).any(rule.affects)
    })
}

fn array_items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn assertions(check: &Value) -> impl Iterator<Item = &str> {
    array_items(&check["expect"]["assertions"]).filter_map(Value::as_str)
}

fn has_assertion_on(check: &Value, subjects: &[&str]) -> bool {
    assertions(check).any(|text| subjects.iter().any(|subject| text.starts_with(*subject)))
}

fn uses_operator(check: &Value, operators: &[&str]) -> bool {
    assertions(check).any(|text| operators.iter().any(|operator| text.contains(*operator)))
}

fn has_any_field(check: &Value, pointers: &[&str]) -> bool {
    pointers.iter().any(|pointer| check.pointer(pointer).is_some())
}

fn is_active_check(check: &Value) -> bool {
    check["type"] != "heartbeat"
}

fn is_http(check: &Value) -> bool {
    matches!(check["type"].as_str(), Some("http" | "https"))
}

fn reads_body(check: &Value) -> bool {
    has_assertion_on(check, &["body ", "json ", "length "])
        || has_any_field(check, &["/expect/body_contains"])
}

fn expects_reply(check: &Value) -> bool {
    array_items(&check["dialogue"]).any(|step| step.get("expect").is_some())
}

fn uses_pattern_matching(check: &Value) -> bool {
    uses_operator(check, &[" matches ", " !matches "]) || expects_reply(check)
}

fn uses_text_matching(check: &Value) -> bool {
    uses_pattern_matching(check)
        || uses_operator(check, &[" contains ", " !contains "])
        || has_any_field(check, &["/expect/received"])
}

fn has_client_certificate(check: &Value) -> bool {
    has_any_field(check, &["/tls/client_cert_file", "/tls/client_pem"])
}

fn can_lose_data_in_redirect(check: &Value) -> bool {
    let sends_data = has_any_field(check, &["/headers", "/body", "/user", "/oauth2"]);
    has_any_field(check, &["/follow_redirects"]) && (sends_data || has_client_certificate(check))
}
