//! Converts the configuration of Gatus: one service for each endpoint, external endpoint and suite.

mod conditions;

use std::net::IpAddr;
use std::time::Duration;

use holdfast_manifest::duration;
use serde_json::{Value, json};

use self::conditions::Implied;
use super::draft::{Draft, push, set};
use super::names::Names;
use super::request::{self, LONG_TIMEOUT, REDIRECTS, Target, header};
use super::tree::{Kind, Node};

const INTERVAL: Duration = Duration::from_secs(60);
const MAX_INTERVAL: Duration = Duration::from_secs(86_400);
const TIMEOUT: Duration = Duration::from_secs(10);
const SUITE_INTERVAL: Duration = Duration::from_secs(600);
const SUITE_TIMEOUT: Duration = Duration::from_secs(300);
const ALERTS: &str = "alerts are routed by Receiver and AlertRoute manifests";
/// Keys of `client` that are often written directly in an endpoint.
const CLIENT_KEYS: [&str; 3] = ["timeout", "insecure", "ignore-redirect"];

const RESOLVER: &str = "each observer uses its own resolver, which may return another address";
const RENEGOTIATION: &str = "the check fails if the server renegotiates; then use a command check";

/// The address of an endpoint, and its checks.
type Converted = Result<(String, Vec<Value>), &'static str>;
type Converter = fn(&Node) -> Converted;
/// The keys of a suite's context, each with the text that replaces it.
type Context<'a> = [(&'a str, String)];

/// Replaces `$$`, `$KEY` and `${KEY}` as Gatus does. A key without a value becomes `${KEY}`.
pub(super) fn expand(text: &str, values: &[(String, String)]) -> String {
    let (mut expanded, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('$') {
        expanded.push_str(before);
        let is_of_key = |one: char| one.is_ascii_alphanumeric() || one == '_';
        let bare = after.split_at(after.find(|one| !is_of_key(one)).unwrap_or(after.len()));
        let (key, behind) =
            after.strip_prefix('{').and_then(|it| it.split_once('}')).unwrap_or(bare);
        if key.is_empty() {
            expanded.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
            continue;
        }
        let value = values.iter().rfind(|(known, _)| known == key);
        expanded.push_str(&value.map_or_else(|| format!("${{{key}}}"), |(_, it)| it.clone()));
        rest = behind;
    }
    expanded + rest
}

pub(super) fn convert<'a>(documents: &[&'a Node]) -> Vec<Draft<'a>> {
    let sections: [(&str, Converter); 3] =
        [("endpoints", endpoint), ("external-endpoints", external), ("suites", suite)];
    let mut drafts = Vec::new();
    for document in documents {
        document.omit_key("alerting", ALERTS);
        for (section, convert) in sections {
            for entry in document.items(section) {
                drafts.extend(service(entry, convert).map_err(|why| entry.skip(why)).ok());
            }
        }
    }
    drafts
}

fn service(entry: &Node, convert: Converter) -> Result<Draft<'_>, &'static str> {
    if entry.flag("enabled") == Some(false) {
        return Err("it is disabled");
    }
    let name = entry.text("name").ok_or("it has no name")?;
    let name = format!("{} {name}", entry.text("group").unwrap_or_default());
    let (address, checks) = convert(entry)?;
    let mut draft = Draft::new(entry, &name);
    draft.endpoint("main", json!({"address": address}));
    draft.spec["checks"] = checks.into();
    let labels = entry.at("group").into_iter().chain(entry.entries("extra-labels"));
    labels.for_each(|label| draft.label(label));
    entry.omit_key("alerts", ALERTS);
    entry.omit_key("maintenance-windows", "schedule them with `holdfast maintenance add`");
    Ok(draft)
}

fn external(entry: &Node) -> Converted {
    let ttl = entry.duration("heartbeat.interval").ok_or("it needs heartbeat.interval")?;
    entry.change(
        "the endpoint must send heartbeats with `holdfast endpoint heartbeat`, and its address is \
         a placeholder",
    );
    entry.omit_key("token", "heartbeats are authenticated with a client certificate");
    let check = json!({"name": "heartbeat", "type": "heartbeat", "ttl": duration::format(ttl)});
    Ok(("192.0.2.1:80".into(), vec![check]))
}

fn interval_or_default(entry: &Node, default: Duration) -> Duration {
    let interval = entry.duration("interval").unwrap_or(default);
    if interval > MAX_INTERVAL {
        entry.change("its interval is lowered to one day");
    }
    interval.min(MAX_INTERVAL)
}

fn endpoint(entry: &Node) -> Converted {
    let (target, mut check) = probe(entry, &[])?;
    for misplaced in CLIENT_KEYS.into_iter().filter_map(|key| entry.at(key)) {
        misplaced.consume();
        misplaced
            .remark(Kind::Note, "Gatus ignores this key outside `client`, so it is not imported");
    }
    let given = entry.duration("client.timeout");
    let Implied { limit, decided_within, domain_days } =
        conditions::convert(entry, &target, &mut check, &[])?;
    let timeout = given.unwrap_or(TIMEOUT).min(limit.unwrap_or(Duration::MAX));
    let interval = interval_or_default(entry, INTERVAL);
    let is_long_enough =
        decided_within.is_some_and(|time| time <= request::clamp_timeout(interval, timeout));
    if !request::timing(&mut check, interval, timeout) && !is_long_enough {
        entry.change(LONG_TIMEOUT);
    }
    let domain = domain_days.map(|days| {
        json!({"name": "domain", "type": "domain", "domain": target.host, "min_days_left": days,
            "interval": check["interval"]})
    });
    Ok((target.address()?, [check].into_iter().chain(domain).collect()))
}

fn suite(entry: &Node) -> Converted {
    let constants = entry.entries("context").iter();
    let mut context: Vec<_> =
        constants.filter_map(|one| Some((one.key.as_str(), one.value()?.to_owned()))).collect();
    let mut check = json!({"name": "suite", "type": "transaction"});
    let (mut first, mut names) = (None::<Target>, Names::default());
    let steps = entry.items("endpoints");
    let last_regular = steps.iter().rposition(|step| step.flag("always-run") != Some(true));
    for (place, step) in steps.iter().enumerate() {
        if step.flag("enabled") == Some(false) {
            step.omit("it is disabled");
            continue;
        }
        let (target, mut request) = probe(step, &context)?;
        let first = first.get_or_insert_with(|| target.clone());
        if !target.scheme.starts_with("http") || target.host != first.host {
            return Err("the steps of a transaction must be HTTP requests to one host");
        }
        if conditions::convert(step, &target, &mut request, &context)?.domain_days.is_some() {
            step.change("a step cannot test [DOMAIN_EXPIRATION]; add a check of type domain");
        }
        request["name"] = names.unique(step.text("name").unwrap_or("step")).into();
        set(&mut request, "port", target.port().ok().filter(|port| first.port() != Ok(*port)));
        for stored in step.entries("store") {
            let path = stored.value().and_then(|source| source.strip_prefix("[BODY]"));
            let pointer = path.filter(|path| !path.is_empty()).and_then(request::pointer);
            let pointer = pointer.ok_or("only fields of a JSON body can be stored in variables")?;
            request["extract"][&stored.key] = format!("json {pointer}").into();
            context.push((&stored.key, format!("{{{{{}}}}}", stored.key)));
        }
        let is_cleanup = last_regular.is_some_and(|last| place > last);
        if is_cleanup {
            step.change("it is imported as a cleanup step, so its failure does not fail the check");
        } else if step.flag("always-run") == Some(true) {
            step.omit_key("always-run", "only steps at the end of a suite can run after a failure");
        }
        push(&mut check[if is_cleanup { "cleanup" } else { "steps" }], request);
        step.omit_key("alerts", ALERTS);
    }
    let interval = interval_or_default(entry, SUITE_INTERVAL);
    let timeout = entry.duration("timeout").unwrap_or(SUITE_TIMEOUT);
    if !request::timing(&mut check, interval, timeout) {
        entry.change(LONG_TIMEOUT);
    }
    Ok((first.ok_or("it has no endpoints")?.address()?, vec![check]))
}

/// Replaces `[CONTEXT].KEY`, and leaves unknown keys as they are.
fn fill(text: &str, context: &Context<'_>) -> String {
    let mut parts = text.split("[CONTEXT].");
    let start = parts.next().unwrap_or_default().to_owned();
    parts.fold(start, |filled, part| {
        let end = part.find(|one: char| !one.is_ascii_alphanumeric() && !"_-".contains(one));
        let (key, rest) = part.split_at(end.unwrap_or(part.len()));
        match context.iter().rfind(|(known, _)| *known == key) {
            Some((_, value)) => filled + value + rest,
            None => filled + "[CONTEXT]." + part,
        }
    })
}

fn body(entry: &Node, context: &Context<'_>) -> Option<String> {
    let node = entry.at("body")?;
    let mut body = fill(node.value()?, context);
    for key in ["name", "group", "url"] {
        let placeholder = format!("[ENDPOINT_{}]", key.to_ascii_uppercase());
        body = body.replace(&placeholder, entry.at(key).and_then(Node::peek).unwrap_or_default());
    }
    if body.contains("[LOCAL_ADDRESS]") || body.contains("[RANDOM_STRING_") {
        node.change("[LOCAL_ADDRESS] and [RANDOM_STRING_N] are sent literally");
    }
    Some(body).filter(|body| !body.is_empty())
}

/// Returns the target of an entry, and its check without conditions and timing.
fn probe(entry: &Node, context: &Context<'_>) -> Result<(Target, Value), &'static str> {
    let mut target = Target::parse(&fill(entry.text("url").ok_or("it has no url")?, context))?;
    if entry.at("dns").is_some() {
        target.scheme = "dns".into();
    }
    let name = target.scheme.as_str();
    let mut check = match name {
        "http" | "https" | "ws" | "wss" => http(entry, &target, context),
        "dns" => json!({"name": name, "type": name, "query": dns_query_name(entry),
            "record_type": entry.text("dns.query-type")}),
        "tcp" | "tls" | "udp" => {
            let send = body(entry, context);
            let kind = if name == "tls" && send.is_some() { "tcp" } else { name };
            json!({"name": name, "type": kind, "send": send})
        }
        "starttls" => json!({"name": name, "type": "tcp", "dialogue": [
            {"expect": "^220( |$)"}, {"send": "EHLO localhost\r\n"}, {"expect": "^250( |$)"},
            {"send": "STARTTLS\r\n"}, {"expect": "^220( |$)"}, {"starttls": true}]}),
        "ssh" => {
            if entry.entries("ssh").iter().any(|key| key.value().is_some_and(|it| !it.is_empty())) {
                entry.omit_key("ssh", "only the banner is checked; log in with a command check");
            }
            json!({"name": name, "type": "tcp", "expect": {"received": "SSH-"}})
        }
        "grpc" | "grpcs" => json!({"name": name, "type": "grpc"}),
        "icmp" => json!({"name": name, "type": name}),
        "" => return Err("the URL has no scheme; add one, such as https://"),
        _ => return Err("no check type has this URL scheme; use a command check"),
    };
    if target.has_login() && check.get("user").is_none() {
        entry.omit_key("url", "the credentials in the URL are not used by this type of check");
    }
    entry.ignore_if("client.insecure", "false");
    if entry.text("client.tls.renegotiation").is_some_and(|policy| policy != "never") {
        entry.omit_key("client.tls.renegotiation", RENEGOTIATION);
    }
    // Gatus applies this setting to ICMP only.
    match (name, entry.text("client.network")) {
        ("icmp", Some("ip4")) => check["address_family"] = "ipv4".into(),
        ("icmp", Some("ip6")) => check["address_family"] = "ipv6".into(),
        _ => {}
    }
    entry.omit_key("client.dns-resolver", RESOLVER);
    entry.omit_key("client.tunnel", "use a command check to probe through an SSH tunnel");
    if target.is_secure() {
        let mut tls = json!({"server_name": target.host});
        request::skip_verify(&mut tls, entry, "client.insecure");
        let files = [
            ("client_cert_file", entry.at("client.tls.certificate-file")),
            ("client_key_file", entry.at("client.tls.private-key-file")),
        ];
        request::pem_files(&mut tls, &files, "client_pem");
        check["tls"] = tls;
    } else if check.get("follow_redirects").is_none_or(Value::is_null) {
        entry.ignore(&["client.insecure"]);
    } else if entry.flag("client.insecure") == Some(true) {
        let reason = "the certificate is verified after a redirect to HTTPS; to avoid that, use \
            the redirect target as url";
        entry.omit_key("client.insecure", reason);
    }
    Ok((target, check))
}

/// Returns the name of a DNS query. For PTR, Gatus also takes an IP address.
fn dns_query_name(entry: &Node) -> Option<String> {
    let name = entry.text("dns.query-name")?;
    Some(match (entry.text("dns.query-type"), name.parse::<IpAddr>()) {
        (Some("PTR"), Ok(address)) => hickory_proto::rr::Name::from(address).to_ascii(),
        _ => name.to_owned(),
    })
}

/// Adds a header that Gatus sends unless the entry has its own.
fn add_default_header(check: &mut Value, entry: &Node, name: &str, value: &str) {
    if !entry.entries("headers").iter().any(|own| own.key.eq_ignore_ascii_case(name)) {
        header(check, name, value);
    }
}

fn http(entry: &Node, target: &Target, context: &Context<'_>) -> Value {
    let mut check = target.request();
    let mut body = body(entry, context);
    if entry.flag("graphql") == Some(true) {
        body = Some(json!({"query": body.unwrap_or_default()}).to_string());
        add_default_header(&mut check, entry, "Content-Type", "application/json");
    }
    for one in entry.entries("headers") {
        one.value().into_iter().for_each(|it| header(&mut check, &one.key, &fill(it, context)));
    }
    if target.scheme.starts_with("ws") {
        check["websocket"] = true.into();
        add_default_header(&mut check, entry, "Origin", "http://localhost/");
        set(&mut check, "dialogue", body.map(|body| json!([{"send": body}])));
        return check;
    }
    set(&mut check, "method", entry.text("method"));
    set(&mut check, "body", body);
    let follows = entry.flag("client.ignore-redirect") != Some(true);
    set(&mut check, "follow_redirects", follows.then_some(REDIRECTS));
    if entry.flag("client.store-cookies") == Some(true) {
        check["cookies"] = true.into();
        entry.change("cookies are kept within one probe, not from one probe to the next");
    }
    request::proxy(&mut check, entry.at("client.proxy-url"));
    if let Some(oauth2) = entry.at("client.oauth2") {
        let scope = oauth2.texts("scopes").join(" ");
        let params = (!scope.is_empty()).then(|| json!({"scope": scope}));
        check["oauth2"] = json!({"token_url": oauth2.text("token-url"),
            "client_id": oauth2.text("client-id"), "client_secret": oauth2.text("client-secret"),
            "params": params});
    }
    check
}
