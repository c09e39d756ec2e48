//! Converts the modules of `blackbox_exporter`: one service for each module and target.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use holdfast_manifest::keys_in;
use holdfast_ops::go_pattern::GoPattern;
use serde_json::{Value, json};

use super::ImportError;
use super::draft::{Draft, push, set};
use super::request::{self, REDIRECTS, Target, assert, file_variable, header, literal};
use super::tree::{Content, Kind, Node, variables};

/// The target of every module if there is no `--target`.
const PLACEHOLDER: &str = "target.invalid";
/// The default interval of a check, which a module's timeout may exceed.
const INTERVAL: Duration = Duration::from_secs(10);
/// The timeout of a module without one, under Prometheus's default scrape timeout.
const TIMEOUT: Duration = Duration::from_millis(9500);
const UNCAPPED_TIMEOUT: &str = "the check uses the full timeout, whereas the exporter stops 0.5s \
    before Prometheus's scrape_timeout, by default after 9.5s; pass --scrape-timeout";
/// The default of the exporter's `--timeout-offset`.
const TIMEOUT_OFFSET: Duration = Duration::from_millis(500);
/// The keys of a module that contain the options of a prober.
const PROBERS: [&str; 7] = ["http", "tcp", "dns", "icmp", "grpc", "websocket", "unix"];

/// Returns the longest time that the exporter gives a probe under this scrape timeout.
pub(super) fn max_probe_timeout(scrape_timeout: Duration) -> Result<Duration, ImportError> {
    scrape_timeout
        .checked_sub(TIMEOUT_OFFSET)
        .filter(|limit| !limit.is_zero())
        .ok_or(ImportError::ScrapeTimeoutTooShort)
}

/// Converts the modules in `wanted`, or all if it is empty. Errors: one does not exist.
pub(super) fn convert<'a>(
    documents: &[&'a Node],
    targets: &[Target],
    wanted: &[String],
    limit: Option<Duration>,
) -> Result<Vec<Draft<'a>>, ImportError> {
    let modules = || documents.iter().flat_map(|document| document.entries("modules"));
    if let Some(name) = wanted.iter().find(|name| modules().all(|module| module.key != **name)) {
        let known: Vec<&str> = modules().map(|module| module.key.as_str()).collect();
        let known = holdfast_present::humanize::first(&known, 20);
        return Err(ImportError::UnknownModule { name: name.clone(), known });
    }
    let mut drafts = Vec::new();
    for module in modules() {
        if !wanted.is_empty() && !wanted.contains(&module.key) {
            module.consume();
            continue;
        }
        let placeholder = targets.is_empty().then(|| placeholder(module));
        let placeholder = placeholder.transpose().map_err(ImportError::InvalidTarget)?;
        for target in targets.iter().chain(&placeholder) {
            let host = if targets.len() > 1 { target.host.as_str() } else { "" };
            match service(module, target.clone(), &format!("{} {host}", module.key), limit) {
                Ok(draft) => drafts.push(draft),
                Err(reason) => module.skip(format!("for {}: {reason}", target.host)),
            }
        }
    }
    Ok(drafts)
}

fn placeholder(module: &Node) -> Result<Target, &'static str> {
    module.remark(
        Kind::Note,
        format!("the check probes the placeholder {PLACEHOLDER}; pass --target"),
    );
    let has = |path| module.at(path).is_some_and(|node| node.peek() != Some("false"));
    let is_secure = ["http.tls_config", "http.fail_if_not_ssl", "websocket.http_config.tls_config"];
    Target::parse(&match module.text("prober") {
        _ if is_secure.into_iter().any(has) => format!("https://{PLACEHOLDER}"),
        Some("tcp" | "grpc") => format!("{PLACEHOLDER}:443"),
        _ => PLACEHOLDER.to_owned(),
    })
}

fn service<'a>(
    module: &'a Node,
    mut target: Target,
    name: &str,
    limit: Option<Duration>,
) -> Result<Draft<'a>, &'static str> {
    let prober = module.text("prober").ok_or("the module has no prober")?;
    let empty = Node::new(0, Content::Null);
    let options = module.at(prober).unwrap_or(&empty);
    for unused in PROBERS.into_iter().filter(|key| *key != prober).filter_map(|key| module.at(key))
    {
        unused.consume();
        unused.remark(
            Kind::Note,
            "the exporter ignores options for other probers, so they are not imported",
        );
    }
    if target.scheme.is_empty() || prober == "dns" {
        target.port = target.port.filter(|_| target.scheme.is_empty());
        target.scheme = if prober == "websocket" { "ws" } else { prober }.into();
    }
    let mut check = match prober {
        "http" => http(options, &target),
        "websocket" => websocket(options, &target),
        "tcp" => tcp(options, &target),
        "dns" => dns(options),
        "icmp" => {
            options.omit_key("source_ip_address", "set probe.icmp_source on each agent");
            let hop_limit = options.number::<u8>("ttl").filter(|ttl| *ttl > 0);
            json!({"name": "icmp", "type": "icmp", "hop_limit": hop_limit})
        }
        "grpc" => {
            let mut check =
                json!({"name": "grpc", "type": "grpc", "service": options.text("service")});
            if options.flag("tls") == Some(true) {
                check["tls"] = tls(options, &target.host);
            }
            check
        }
        "unix" => return Err("observers cannot reach a Unix socket; use a command check"),
        _ => return Err("unknown prober; expected http, tcp, dns, icmp, grpc or websocket"),
    };
    set(&mut check, "address_family", address_family(options, &target));
    let timeout = module_timeout(module, limit);
    let interval = if timeout < INTERVAL { INTERVAL } else { timeout.saturating_mul(2) };
    request::timing(&mut check, interval, timeout);
    Ok(Draft::single(module, name, &target.address()?, check))
}

/// Returns the timeout of a module. `limit` is the [`max_probe_timeout`], if that is known.
fn module_timeout(module: &Node, limit: Option<Duration>) -> Duration {
    let declared = module.duration("timeout");
    if let Some(limit) = limit {
        return declared.unwrap_or(limit).min(limit);
    }
    let timeout = declared.unwrap_or(TIMEOUT);
    if let Some(node) = module.at("timeout").filter(|_| timeout > TIMEOUT) {
        node.change(UNCAPPED_TIMEOUT);
    }
    timeout
}

/// Returns the address family for a host name. By default, the exporter prefers IPv6.
fn address_family(options: &Node, target: &Target) -> Option<&'static str> {
    let may_fall_back = options.flag("ip_protocol_fallback") != Some(false);
    let wants_v4 = !matches!(options.text("preferred_ip_protocol"), None | Some("ip6"));
    if let Ok(address) = target.host.parse::<IpAddr>() {
        if !may_fall_back && address.is_ipv4() != wants_v4 {
            let reason =
                "the target's IP version differs from the preferred one, but it is probed anyway";
            options.omit_key("ip_protocol_fallback", reason);
        }
        return None;
    }
    Some(match (wants_v4, may_fall_back) {
        (true, true) => "prefer_ipv4",
        (true, false) => "ipv4",
        (false, true) => "prefer_ipv6",
        (false, false) => "ipv6",
    })
}

fn tls(options: &Node, host: &str) -> Value {
    let mut tls = json!({"server_name": options.text("tls_config.server_name").unwrap_or(host)});
    request::skip_verify(&mut tls, options, "tls_config.insecure_skip_verify");
    request::pem_files(&mut tls, &[("ca_file", options.at("tls_config.ca_file"))], "ca_pem");
    let client = [
        ("client_cert_file", options.at("tls_config.cert_file")),
        ("client_key_file", options.at("tls_config.key_file")),
    ];
    request::pem_files(&mut tls, &client, "client_pem");
    options.ignore_if("tls_config.min_version", "TLS12");
    options.ignore_if("tls_config.max_version", "TLS13");
    tls
}

/// Returns the value of a key, or a variable for the file in `KEY_file`.
fn text_or_file(options: &Node, key: &str) -> Option<String> {
    let file = || file_variable(options.at(&format!("{key}_file"))?);
    options.text(key).map(str::to_owned).or_else(file)
}

/// Adds headers that are either a text, or lists of values, secrets and files.
fn headers(check: &mut Value, entries: &[Node]) {
    for entry in entries {
        let texts = entry.value().into_iter().chain(entry.texts("values"));
        let mut values: Vec<String> = texts.chain(entry.texts("secrets")).map(Into::into).collect();
        values.extend(entry.items("files").iter().filter_map(file_variable));
        if values.len() > 1 {
            entry.change("only the header's last value is sent");
        }
        values.last().into_iter().for_each(|value| header(check, &entry.key, value));
    }
}

/// Adds the settings of Prometheus's HTTP client.
fn client(check: &mut Value, options: &Node, target: &Target) {
    headers(check, options.entries("http_headers"));
    let user = text_or_file(options, "basic_auth.username");
    let password = text_or_file(options, "basic_auth.password");
    set(check, "user", user.or_else(|| password.is_some().then(String::new)));
    set(check, "password", password);
    let token = text_or_file(options, "authorization.credentials");
    if let Some(token) = token.or_else(|| text_or_file(options, "bearer_token")) {
        let scheme = options.text("authorization.type").unwrap_or("Bearer");
        header(check, "Authorization", &format!("{scheme} {token}"));
    }
    if let Some(oauth2) = options.at("oauth2") {
        check["oauth2"] = json!({"token_url": oauth2.text("token_url"),
            "client_id": oauth2.text("client_id"),
            "client_secret": text_or_file(oauth2, "client_secret")});
        let scope = oauth2.texts("scopes").join(" ");
        if !scope.is_empty() {
            check["oauth2"]["params"]["scope"] = scope.into();
        }
        oauth2.ignore_if("endpoint_params.grant_type", "client_credentials");
        for param in oauth2.entries("endpoint_params").iter().filter(|it| it.key != "grant_type") {
            set(&mut check["oauth2"]["params"], &param.key, param.value());
        }
    }
    request::proxy(check, options.at("proxy_url"));
    if check.get("proxy").is_some() {
        options.ignore(&["skip_resolve_phase_with_proxy"]);
        for entry in options.entries("proxy_connect_header") {
            let first = entry.children().first().unwrap_or(entry);
            set(&mut check["proxy"]["headers"], &entry.key, first.value());
        }
    }
    options.ignore_if("proxy_from_environment", "false");
    if target.is_secure() {
        let host = check["host"].as_str().and_then(|host| Target::parse(host).ok());
        check["tls"] = tls(options, &host.as_ref().unwrap_or(target).host);
    } else if check.get("follow_redirects").is_some() && has_tls_settings(options) {
        options.omit_key("tls_config", "it needs a target that starts with https://");
    } else {
        options.ignore(&["tls_config"]);
    }
}

fn has_tls_settings(options: &Node) -> bool {
    options.entries("tls_config").iter().any(|entry| !matches!(entry.peek(), Some("" | "false")))
}

fn http(options: &Node, target: &Target) -> Value {
    let mut check = target.request();
    set(&mut check, "method", options.text("method"));
    set(&mut check, "body", text_or_file(options, "body"));
    headers(&mut check, options.entries("headers"));
    let follows = options.flag("no_follow_redirects").map(|no| !no);
    let follows = options.flag("follow_redirects").or(follows).unwrap_or(true);
    set(&mut check, "follow_redirects", follows.then_some(REDIRECTS));
    set(&mut check, "cookies", follows.then_some(true));
    client(&mut check, options, target);
    options.ignore_if("body_size_limit", "0");
    let requires_tls = options.flag("fail_if_not_ssl") == Some(true);
    let rejects_tls = options.flag("fail_if_ssl") == Some(true);
    set(&mut check, "require_tls", requires_tls.then_some(true));
    if requires_tls && rejects_tls {
        options.omit_key(
            "fail_if_ssl",
            "together with fail_if_not_ssl, this option makes every probe fail",
        );
    } else {
        set(&mut check, "reject_tls", rejects_tls.then_some(true));
    }
    convert_http_versions(&mut check, options, target);
    let body_rules = ["fail_if_body_matches_regexp", "fail_if_body_not_matches_regexp"];
    let reads_body = body_rules.into_iter().any(|key| options.at(key).is_some());
    for code in options.items("valid_status_codes").iter().filter_map(Node::as_number::<u16>) {
        if reads_body && !follows && matches!(code, 301..=303 | 307 | 308) {
            options.change(
                "the check tests the body of a redirect response, whereas the exporter \
                fails to read it",
            );
        }
        push(&mut check["expect"]["status"], code);
    }
    expectations(&mut check, options);
    check
}

fn convert_http_versions(check: &mut Value, options: &Node, target: &Target) {
    let offers_http2 = options.flag("enable_http2") != Some(false) && target.is_secure();
    options.ignore_if("enable_http3", "false");
    let Some(list) = options.at("valid_http_versions") else { return };
    let versions = options.texts("valid_http_versions");
    let accepts_http2 = versions.contains(&"HTTP/2.0");
    if versions.contains(&"HTTP/1.1") {
        set(check, "reject_http10", (!versions.contains(&"HTTP/1.0")).then_some(true));
        if offers_http2 && !accepts_http2 {
            list.change(
                "the list lacks HTTP/2.0, so the exporter fails servers that use HTTP/2; the \
                 check uses HTTP/1.1",
            );
        }
    } else if accepts_http2 {
        check["http_version"] = "2".into();
        if !offers_http2 || versions.contains(&"HTTP/1.0") {
            list.change("the check uses HTTP/2 only");
        }
    } else {
        list.omit("checks use HTTP/1.1 or HTTP/2");
    }
}

fn expectations(check: &mut Value, options: &Node) {
    for (rule, operator) in [("matches", "!matches"), ("not_matches", "matches")] {
        for pattern in
            options.items(&format!("fail_if_body_{rule}_regexp")).iter().filter_map(regex)
        {
            assert(check, &format!("body {operator}"), &pattern.to_check_syntax());
        }
        for one in options.items(&format!("fail_if_header_{rule}")) {
            let Some((name, pattern)) = one.text("header").zip(one.at("regexp").and_then(regex))
            else {
                one.omit("both `header` and a valid `regexp` are required");
                continue;
            };
            match (rule, one.flag("allow_missing") == Some(true)) {
                ("not_matches", true) => one.change("the check fails if the header is missing"),
                ("matches", false) => {
                    push(&mut check["expect"]["assertions"], format!("header {name} exists"));
                }
                _ => {}
            }
            assert(check, &format!("header {name} {operator}"), &pattern.to_check_syntax());
        }
    }
    match options.text("compression") {
        None | Some("identity") => {}
        Some(coding @ ("gzip" | "deflate")) => {
            assert(check, "header Content-Encoding contains", coding);
        }
        Some(_) => options.omit_key("compression", "checks decode only gzip and deflate"),
    }
    let Some(cel) = options.at("fail_if_body_json_not_matches_cel") else { return };
    let terms = cel.value().and_then(|it| it.split("&&").map(cel_term).collect::<Option<Vec<_>>>());
    let Some(terms) = terms else {
        return cel.omit("only comparisons of body fields that are joined by && are converted");
    };
    for (test, value) in terms {
        // A missing key is an error in CEL, but passes `!=` here.
        if let Some(field) = test.strip_suffix(" !=") {
            push(&mut check["expect"]["assertions"], format!("{field} exists"));
        }
        assert(check, &test, &value);
    }
}

/// Reads a regular expression, and reports it if it is not valid.
fn regex(node: &Node) -> Option<GoPattern<'_>> {
    let text = node.value()?;
    if variables(text).next().is_some() {
        node.omit("a pattern with a variable cannot be translated");
        return None;
    }
    GoPattern::parse(text).map_err(|error| node.omit(error.to_string())).ok()
}

/// Converts a pattern for DNS records, whose first fields the exporter separates by tabs.
fn convert_record_pattern(node: &Node) -> Option<String> {
    let mut pattern = regex(node)?;
    // After a tab or a quote, a space is taken to be part of the record's data.
    if let Some((before, _)) = node.peek()?.split_once(' ')
        && !before.contains(['\t', '"'])
        && !before.contains(r"\t")
    {
        node.change(
            "a space in the pattern also matches the separator between a record's name, TTL, \
             class, type and data",
        );
    }
    pattern.replace('\t', ' ');
    Some(pattern.to_check_syntax())
}

/// Converts `body.PATH OPERATOR CONSTANT` or `body.PATH.METHOD('TEXT')` to an assertion.
fn cel_term(term: &str) -> Option<(String, String)> {
    let quoted = |text: &str| {
        let inner = text.strip_prefix(['\'', '"'])?.strip_suffix(['\'', '"'])?;
        (!inner.contains(['\'', '"', '\\'])).then(|| inner.to_owned())
    };
    let term = term.trim().strip_prefix("body")?;
    for (method, start, end) in
        [("startsWith", "^", ""), ("endsWith", "", "$"), ("contains", "", "")]
    {
        if let Some((path, argument)) = term.split_once(&format!(".{method}(")) {
            let text = literal(&quoted(argument.strip_suffix(')')?)?);
            let test = format!("json {} matches", request::pointer(path)?);
            return Some((test, format!("{start}{text}{end}")));
        }
    }
    let (path, rest) = term.split_at(term.find(['=', '!', '<', '>'])?);
    let mut operators = ["==", "!=", "<=", ">=", "<", ">"].into_iter();
    let (operator, value) = operators.find_map(|it| Some((it, rest.strip_prefix(it)?.trim())))?;
    let is_bare = matches!(value, "true" | "false") || value.parse().is_ok_and(f64::is_finite);
    let value = if is_bare { value.to_owned() } else { quoted(value)? };
    Some((format!("json {} {operator}", request::pointer(path.trim())?), value))
}

fn websocket(options: &Node, target: &Target) -> Value {
    let mut check = target.request();
    check["websocket"] = true.into();
    headers(&mut check, options.entries("headers"));
    let empty = Node::new(0, Content::Null);
    client(&mut check, options.at("http_config").unwrap_or(&empty), target);
    dialogue(&mut check, options, "");
    check
}

fn tcp(options: &Node, target: &Target) -> Value {
    let mut check = json!({"name": "tcp", "type": "tcp"});
    let upgrades = dialogue(&mut check, options, "\n");
    if options.flag("tls") == Some(true) || upgrades {
        check["tls"] = tls(options, &target.host);
    } else {
        options.ignore(&["tls_config"]);
    }
    check
}

/// Returns text or binary data, followed by `ending`, as a manifest writes it.
fn bytes(node: &Node, ending: &str) -> Option<Value> {
    let Content::Binary(data) = &node.content else {
        return node.value().filter(|it| !it.is_empty()).map(|it| format!("{it}{ending}").into());
    };
    node.consume();
    Some(json!({"hex": data_encoding::HEXLOWER.encode(&[data, ending.as_bytes()].concat())}))
}

/// Returns a text in which `apply` leaves `${1}` as it is; `None` if it has no such group.
fn with_literal_groups(text: &str) -> Option<Value> {
    let groups: BTreeSet<&str> = keys_in(text).filter(|key| key.parse::<u8>().is_ok()).collect();
    groups.first()?;
    // `$${` is an escape only if `apply` gets `--set`, which is certain only with a variable.
    if variables(text).next().is_none() {
        return Some(json!({"hex": data_encoding::HEXLOWER.encode(text.as_bytes())}));
    }
    let escape =
        |text: String, key: &str| text.replace(&format!("${{{key}}}"), &format!("$${{{key}}}"));
    Some(groups.into_iter().fold(text.to_owned(), escape).into())
}

/// Adds the steps of `query_response`, whose `send` gets an ending. Returns `true` if TLS starts.
fn dialogue(check: &mut Value, options: &Node, ending: &str) -> bool {
    let mut upgrades = false;
    for step in options.items("query_response") {
        let expect = step.at("expect").and_then(regex).map(|pattern| pattern.to_check_syntax());
        let expect = expect.as_deref().filter(|pattern| !pattern.is_empty());
        let mut send = step.at("send").and_then(|node| bytes(node, ending));
        if let (Some(_), Some(Value::String(text))) = (expect, &mut send) {
            for group in 1..=9 {
                let ours = format!("{{{{{group}}}}}");
                *text = text.replace(&format!("${{{group}}}"), &ours);
                *text = text.replace(&format!("${group}"), &ours);
            }
            if text.contains('$') {
                step.change("only capture groups 1 to 9 are substituted in `send`");
            }
        }
        if let Some(kept) = send.as_ref().and_then(Value::as_str).and_then(with_literal_groups) {
            if expect.is_none() {
                let reason = "without `expect`, capture group references in `send` are sent \
                    literally, as in blackbox_exporter";
                step.remark(Kind::Note, reason);
            }
            send = Some(kept);
        }
        let starts_tls = step.flag("starttls").filter(|starts| *starts);
        upgrades |= starts_tls.is_some();
        for (key, value) in [
            ("expect", expect.map(Value::from)),
            ("expect_bytes", step.at("expect_bytes").and_then(|node| bytes(node, ""))),
            ("send", send),
            ("starttls", starts_tls.map(Value::from)),
        ] {
            value.into_iter().for_each(|value| push(&mut check["dialogue"], json!({key: value})));
        }
        step.omit_key("labels", "Holdfast cannot export metric labels from a response");
    }
    upgrades
}

fn dns(options: &Node) -> Value {
    let mut check = json!({"name": "dns", "type": "dns", "query": options.text("query_name"),
        "record_type": options.text("query_type").unwrap_or("ANY"),
        "transport": options.text("transport_protocol")});
    options.ignore_if("query_class", "IN");
    options.ignore_if("recursion_desired", "true");
    options.ignore_if("dns_over_tls", "false");
    if let Some(rcode) = options.items("valid_rcodes").first().and_then(Node::value) {
        check["expect"]["rcode"] = rcode.into();
    }
    for section in ["answer", "authority", "additional"] {
        let Some(rules) = options.at(&format!("validate_{section}_rrs")) else { continue };
        let patterns = |rule: &str| -> Vec<String> {
            rules.items(rule).iter().filter_map(convert_record_pattern).collect()
        };
        for (rule, operator) in [
            ("fail_if_matches_regexp", "!matches"),
            ("fail_if_not_matches_regexp", "matches"),
            ("fail_if_all_match_regexp", "matches"),
        ] {
            let test = format!("all {section} {operator}");
            patterns(rule).iter().for_each(|pattern| assert(&mut check, &test, pattern));
        }
        if let Some(rule) = rules.at("fail_if_all_match_regexp") {
            let reason = "despite its name, blackbox_exporter fails unless all records match, and \
                          so does the check; it also fails without records";
            rule.remark(Kind::Note, reason);
        }
        // A group keeps the flags of one pattern from applying to the next.
        let enclosed = |one: String| if one.contains("(?") { format!("(?:{one})") } else { one };
        let any: Vec<_> =
            patterns("fail_if_none_matches_regexp").into_iter().map(enclosed).collect();
        if !any.is_empty() {
            assert(&mut check, &format!("any {section} matches"), &any.join("|"));
        }
    }
    check
}
