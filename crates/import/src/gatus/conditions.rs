//! Converts the conditions of a Gatus endpoint, such as `[STATUS] == 200`, to expectations.

use std::net::IpAddr;
use std::time::Duration;

use holdfast_manifest::duration;
use serde_json::{Value, json};

use super::{Context, fill};
use crate::draft::{push, set};
use crate::request::{Target, assert, literal, pointer};
use crate::tree::{Kind, Node, parse_go_duration};

const DAY: u128 = 86_400_000;
/// The operators, in the order in which Gatus looks for them.
const OPERATORS: [&str; 6] = ["==", "!=", "<=", ">=", ">", "<"];
const PLACEHOLDERS: [&str; 9] = [
    "[STATUS]",
    "[BODY]",
    "[IP]",
    "[CONNECTED]",
    "[RESPONSE_TIME]",
    "[DNS_RCODE]",
    "[CERTIFICATE_EXPIRATION]",
    "[DOMAIN_EXPIRATION]",
    "[CONTEXT]",
];
const UNREADABLE: &str = "cannot read the condition; check its placeholder and its value, and put \
                          a space on each side of the operator";
/// Matches unless a body is empty or is an empty JSON array, which is when its `len` is 0.
const HAS_LENGTH: &str = r"^[^\[]|[^\]]$|^\[\s*[^\s\]]";

struct Condition<'a> {
    node: &'a Node,
    subject: &'a str,
    operator: &'a str,
    value: &'a str,
}

/// The check that is being completed.
struct CheckBuilder<'a> {
    scheme: &'a str,
    check: &'a mut Value,
    statuses: Vec<u16>,
    /// `true` if the target is a host name and not an IP address.
    has_domain: bool,
    implied: Implied,
    /// `true` once a condition has set the reply of a protocol other than HTTP.
    has_reply: bool,
}

/// What conditions demand beyond the expectations of the check.
#[derive(Default)]
pub(super) struct Implied {
    /// The strictest limit on the response time, if it has to become the timeout.
    pub(super) limit: Option<Duration>,
    /// The time after which waiting longer cannot make the check pass.
    pub(super) decided_within: Option<Duration>,
    /// Days for which the target's domain must still be registered.
    pub(super) domain_days: Option<u64>,
}

/// Adds the conditions of an entry to its check. Errors: no check can have their meaning.
pub(super) fn convert(
    entry: &Node,
    target: &Target,
    check: &mut Value,
    context: &Context<'_>,
) -> Result<Implied, &'static str> {
    let (scheme, statuses) = (target.scheme.as_str(), (200..600).collect());
    let (has_domain, implied) = (target.host.parse::<IpAddr>().is_err(), Implied::default());
    let mut expected =
        CheckBuilder { scheme, check, statuses, has_domain, implied, has_reply: false };
    let mut lacks_status = false;
    for node in entry.items("conditions") {
        let text = node.value().unwrap_or_default();
        let parts = split(text, context);
        let condition = parts.as_ref().map(|(subject, operator, value)| Condition {
            node,
            subject,
            operator,
            value,
        });
        if condition.as_ref().is_some_and(|condition| condition.expects_connection_failure(scheme))
        {
            return Err("it expects the target to be unreachable; use a command check");
        }
        if condition.as_ref().and_then(|condition| expected.add(condition)).is_some() {
            continue;
        }
        let text = text.to_ascii_uppercase();
        node.omit(match condition {
            _ if text.contains(" && ") || text.contains(" || ") => {
                "Gatus has no && or ||; write several conditions, or any(…)"
            }
            _ if text.starts_with(['“', '„', '‘']) => {
                "it is in typographic quotes; use straight ones"
            }
            Some(condition) if condition.is_readable() => {
                "this type of check has no equivalent of the condition"
            }
            _ => UNREADABLE,
        });
        // A misspelled placeholder may have been the status.
        lacks_status |= text.contains("[STATUS]") || !has_placeholder(&text);
    }
    if lacks_status && scheme.starts_with("http") {
        expected.narrow_statuses(entry);
    }
    Ok(expected.finish(entry))
}

fn has_placeholder(text: &str) -> bool {
    PLACEHOLDERS.iter().any(|placeholder| text.contains(placeholder))
}

/// Returns an operand with its placeholder in upper case, because Gatus ignores the case.
fn operand(text: &str, context: &Context<'_>) -> String {
    let mut text = text.trim().to_owned();
    let start = if text.starts_with("len(") || text.starts_with("has(") { 4 } else { 0 };
    for placeholder in PLACEHOLDERS {
        let place = start..start + placeholder.len();
        if text.get(place.clone()).is_some_and(|it| it.eq_ignore_ascii_case(placeholder)) {
            text.replace_range(place, placeholder);
        }
    }
    fill(&text, context)
}

/// Returns the subject, the operator and the value of a condition written in either order.
fn split(text: &str, context: &Context<'_>) -> Option<(String, &'static str, String)> {
    let (operator, (left, right)) =
        OPERATORS.into_iter().find_map(|it| Some((it, text.split_once(&format!(" {it} "))?)))?;
    let (left, right) = (operand(left, context), operand(right, context));
    if has_placeholder(&left) || !has_placeholder(&right) {
        return Some((left, operator, right));
    }
    let mirrored = match operator {
        "<" => ">",
        "<=" => ">=",
        ">" => "<",
        ">=" => "<=",
        symmetric => symmetric,
    };
    Some((right, mirrored, left))
}

/// Returns the argument of a function such as `pat(a*)`.
fn argument<'a>(text: &'a str, function: &str) -> Option<&'a str> {
    text.strip_prefix(function)?.strip_prefix('(')?.strip_suffix(')')
}

impl Condition<'_> {
    /// Returns `true` if only a failed connection meets the condition.
    fn expects_connection_failure(&self, scheme: &str) -> bool {
        match (self.subject, self.operator, self.value) {
            ("[CONNECTED]", "==", "false") | ("[CONNECTED]", "!=", "true") => true,
            ("[STATUS]", "==", "0") => scheme.starts_with("http"),
            _ => false,
        }
    }

    /// Returns `false` if the subject is unknown, or is a number and the value is not.
    fn is_readable(&self) -> bool {
        let is_dynamic = |text: &str| has_placeholder(text) || text.contains("{{");
        let is_number =
            matches!(self.subject, "[STATUS]" | "[RESPONSE_TIME]" | "[CERTIFICATE_EXPIRATION]");
        let fits = self.duration().is_some() || !self.is_plain() || is_dynamic(self.value);
        is_dynamic(self.subject) && (fits || !is_number)
    }

    /// Returns a regular expression, without anchors, for a text, `pat(…)` or `any(…)`.
    fn pattern(&self) -> Option<String> {
        let is_dynamic = self.value.contains("{{");
        match (argument(self.value, "pat"), argument(self.value, "any")) {
            (Some(glob), _) if glob.contains(['[', '\\']) => None,
            _ if is_dynamic || self.value.contains("${") => None,
            (Some(glob), _) => Some(literal(glob).replace("\\*", ".*").replace("\\?", ".")),
            (_, Some(list)) => {
                let options: Vec<String> = list.split(',').map(|one| literal(one.trim())).collect();
                Some(format!("(?:{})", options.join("|")))
            }
            _ => Some(literal(self.value)),
        }
    }

    /// Returns the text of `pat(*TEXT*)`.
    fn substring(&self) -> Option<&str> {
        let text = argument(self.value, "pat")?.strip_prefix('*')?.strip_suffix('*')?;
        Some(text).filter(|text| !text.is_empty() && !text.contains(['*', '?', '[', '\\', '\n']))
    }

    fn is_plain(&self) -> bool {
        argument(self.value, "pat").or(argument(self.value, "any")).is_none()
    }

    /// Returns the value as a duration; a number is in milliseconds.
    fn duration(&self) -> Option<Duration> {
        let millis = self.value.parse().ok().map(Duration::from_millis);
        millis.or_else(|| parse_go_duration(self.value))
    }

    /// Returns the value in whole days.
    fn days(&self) -> Option<u64> {
        let millis = self.duration()?.as_millis();
        if !millis.is_multiple_of(DAY) {
            self.node.change("the duration is rounded up to whole days");
        }
        millis.div_ceil(DAY).try_into().ok()
    }

    /// Returns whether a status code satisfies the condition.
    fn accepts(&self, status: u16) -> Option<bool> {
        let is_equal = if let Some(glob) = argument(self.value, "pat") {
            let (start, code) = (glob.trim_end_matches('*'), status.to_string());
            start.bytes().all(|one| one.is_ascii_digit() || one == b'?').then_some(())?;
            let fits = start.len() == 3 || start.len() < glob.len().min(3);
            fits && start.bytes().zip(code.bytes()).all(|(one, digit)| one == b'?' || one == digit)
        } else {
            let codes = argument(self.value, "any").unwrap_or(self.value).split(',');
            let codes: Option<Vec<u16>> = codes.map(|code| code.trim().parse().ok()).collect();
            codes?.contains(&status)
        };
        let order = self.value.parse().ok().map(|other: u16| status.cmp(&other));
        Some(match self.operator {
            "==" => is_equal,
            "!=" => !is_equal,
            "<" => order?.is_lt(),
            "<=" => order?.is_le(),
            ">" => order?.is_gt(),
            _ => order?.is_ge(),
        })
    }
}

impl CheckBuilder<'_> {
    /// Adds a condition; `None` if the check cannot express it.
    fn add(&mut self, condition: &Condition<'_>) -> Option<()> {
        let Condition { node, subject, operator, value } = *condition;
        if has_placeholder(value) {
            return None;
        }
        match (self.scheme, subject, operator, value) {
            (_, "[CONNECTED]", "==", "true")
            | (_, "[CONNECTED]", "!=", "false")
            | ("ssh", "[STATUS]", "==", "0") => {}
            ("grpc" | "grpcs", "[BODY].status", "==", "SERVING") => self.has_reply = true,
            ("http" | "https", "[STATUS]", ..) => {
                condition.accepts(200)?;
                self.statuses.retain(|status| condition.accepts(*status) == Some(true));
            }
            (_, "[RESPONSE_TIME]", "<" | "<=", _) => {
                let earlier = self.implied.limit.unwrap_or(Duration::MAX);
                self.implied.limit = Some(condition.duration()?.min(earlier));
            }
            (_, "[CERTIFICATE_EXPIRATION]", ">" | ">=", _) => {
                let tls = self.check.get_mut("tls")?;
                let earlier = tls["min_days_left"].as_u64().unwrap_or_default();
                tls["min_days_left"] = condition.days()?.max(earlier).into();
                tls["leaf_only"] = true.into();
            }
            (_, "[DOMAIN_EXPIRATION]", ">" | ">=", _) if self.has_domain => {
                self.implied.domain_days = self.implied.domain_days.max(Some(condition.days()?));
                node.remark(Kind::Note, "it is imported as an advisory check, which requires RDAP");
            }
            ("dns", "[DNS_RCODE]", "==", _) if condition.is_plain() && !self.has_reply => {
                self.check["expect"]["rcode"] = value.into();
                self.has_reply = true;
            }
            ("dns", "[BODY]", "==", _) => self.add_dns_record_condition(condition)?,
            ("http" | "https", ..) => self.add_body(condition)?,
            (_, "[BODY]", "==", _) if !self.has_reply => self.add_reply(condition)?,
            _ => return None,
        }
        Some(())
    }

    /// Adds a condition on the data of a DNS record, which Gatus prints differently for each type.
    fn add_dns_record_condition(&mut self, condition: &Condition<'_>) -> Option<()> {
        let kind = self.check["record_type"].as_str()?;
        let pattern = condition.pattern()?;
        let data = match kind {
            "A" | "AAAA" | "CNAME" | "NS" | "PTR" => pattern,
            "MX" => format!(r"\d+ {pattern}"),
            "SRV" if argument(condition.value, "any").is_none() => {
                let (target, port) = pattern.rsplit_once(':')?;
                format!(r"\d+ \d+ {port} {target}")
            }
            "TXT" => {
                let reason = "a single DNS record must match, and its strings are not \
                    concatenated; Gatus joins all strings and records";
                condition.node.change(reason);
                format!("\"{pattern}\"")
            }
            _ => return None,
        };
        let line = format!("IN {kind} {data}$");
        assert(self.check, "answer matches", &line);
        Some(())
    }

    /// Adds a condition on the body of an HTTP response.
    fn add_body(&mut self, condition: &Condition<'_>) -> Option<()> {
        let Condition { subject, operator, value, .. } = *condition;
        let path = |subject: &str| pointer(subject.strip_prefix("[BODY]")?);
        let not = if operator == "!=" { "!" } else { "" };
        let is_equality = matches!(operator, "==" | "!=");
        if !is_equality && value.parse::<f64>().is_err() && !value.contains("{{") {
            return None;
        }
        if let Some(inner) = argument(subject, "has") {
            let exists = value.parse::<bool>().ok()? == (operator == "==");
            // Gatus counts null as absent, and so does `length`.
            let (pointer, not) = (path(inner)?, if exists { "" } else { "!" });
            let tests = match (inner, exists) {
                ("[BODY]", _) => vec![format!("body {not}matches \\S")],
                (_, true) => {
                    vec![format!("json {pointer} exists"), format!("json {pointer} != null")]
                }
                (_, false) => vec![format!("length {pointer} !exists")],
            };
            for test in tests {
                push(&mut self.check["expect"]["assertions"], test);
            }
            return Some(());
        }
        if subject == "len([BODY])" && matches!((operator, value), (">" | "!=", "0") | (">=", "1"))
        {
            assert(self.check, "body matches", HAS_LENGTH);
            return Some(());
        }
        let (field, padding) = match (subject, argument(subject, "len")) {
            ("[BODY]", _) => ("body".to_owned(), "\\s*"),
            (_, Some("[BODY]")) => {
                let reason = "the converted condition is equivalent only for a JSON array; Gatus \
                 counts the bytes of any other body";
                condition.node.change(reason);
                ("length \"\"".to_owned(), "")
            }
            (_, Some(inner)) => {
                let field = format!("length {}", path(inner)?);
                condition.node.remark(
                    Kind::Note,
                    "the converted condition is equivalent only for an array or a string",
                );
                (field, "")
            }
            _ => (format!("json {}", path(subject)?), ""),
        };
        if let Some(text) = condition.substring() {
            assert(self.check, &format!("{field} {not}contains"), text);
        } else if !is_equality || condition.is_plain() && padding.is_empty() {
            assert(self.check, &format!("{field} {operator}"), value);
        } else {
            // Gatus trims the body before it compares.
            let pattern = format!("(?s)^{padding}{}{padding}$", condition.pattern()?);
            assert(self.check, &format!("{field} {not}matches"), &pattern);
        }
        Some(())
    }

    /// Adds a condition on the reply over a socket.
    fn add_reply(&mut self, condition: &Condition<'_>) -> Option<()> {
        if self.scheme.starts_with("ws") {
            let pattern = format!("(?s)^\\s*{}\\s*$", condition.pattern()?);
            push(&mut self.check["dialogue"], json!({"expect": pattern}));
        } else {
            self.check.get("send")?.as_str()?;
            let exact = condition.is_plain().then_some(condition.value);
            self.check["expect"]["received"] = condition.substring().or(exact)?.into();
            if exact.is_some() {
                condition.node.change("the reply only has to contain the text, not equal it");
            }
        }
        self.has_reply = true;
        Some(())
    }

    /// Keeps a check from accepting errors because its condition on the status was omitted.
    fn narrow_statuses(&mut self, entry: &Node) {
        let is_success = |status: &u16| *status < 300;
        if self.statuses.iter().any(is_success) && !self.statuses.iter().all(is_success) {
            self.statuses.retain(is_success);
            entry.change(
                "a condition that could not be imported may restrict the HTTP status, so only 2xx \
                 passes",
            );
        }
    }

    /// Sets the statuses, and reports what the check demands beyond the conditions.
    fn finish(mut self, entry: &Node) -> Implied {
        let sends = self.check.get("send").is_some_and(Value::is_string);
        match self.scheme {
            "http" | "https" if self.statuses.is_empty() => {
                entry.change(
                    "no HTTP status from 200 to 599 meets the conditions, so the check expects 2xx",
                );
            }
            "http" | "https" => {
                for run in self.statuses.chunk_by(|one, next| one + 1 == *next) {
                    let (from, to) = (run[0], run[run.len() - 1]);
                    let codes =
                        if from == to { json!(from) } else { json!(format!("{from}-{to}")) };
                    push(&mut self.check["expect"]["status"], codes);
                }
            }
            _ if self.has_reply => {}
            "ws" | "wss" if self.check.get("dialogue").is_some() => {
                push(&mut self.check["dialogue"], json!({"expect": "^"}));
            }
            "ws" | "wss" => entry.change(
                "the check passes once the WebSocket handshake succeeds, without waiting for a \
                 message",
            ),
            "dns" => entry.change("the response code must be NOERROR"),
            "grpc" | "grpcs" => entry.change("the status must be SERVING"),
            "udp" if !sends => entry.change("the check sends an empty datagram and needs a reply"),
            "tcp" | "tls" if sends => entry.change("the check does not wait for a reply"),
            _ => {}
        }
        if matches!(self.scheme, "http" | "https" | "icmp") {
            // Gatus stops timing a request when the headers arrive.
            let key = if self.scheme == "icmp" { "max_latency" } else { "max_header_latency" };
            let limit = self.implied.limit.take();
            set(self.check, key, limit.map(duration::format));
            let reads_body = self.check.pointer("/expect/assertions").is_some();
            self.implied.decided_within = limit.filter(|_| !reads_body);
        }
        self.implied
    }
}
