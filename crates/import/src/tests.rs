//! Each source with inputs of our own: the manifests, and the exact list of omissions.

mod meaning;

use holdfast_host::variables::key_and_value;
use holdfast_manifest::NoFiles;

use super::*;

/// Imports texts with a source and options that are written as on the command line.
fn try_import(line: &str, texts: &[&str]) -> Result<Imported, ImportError> {
    let words: Vec<&str> = line.split(' ').collect();
    let values = |flag: &str| -> Vec<String> {
        words.windows(2).filter(|pair| pair[0] == flag).map(|pair| pair[1].to_owned()).collect()
    };
    let source = match words[0] {
        "gatus" => Source::Gatus,
        "blackbox" => Source::Blackbox {
            targets: values("--target"),
            modules: values("--module"),
            scrape_timeout: values("--scrape-timeout")
                .first()
                .map(|text| tree::parse_go_duration(text).expect("a duration")),
        },
        "gdnsd" => Source::Gdnsd,
        "route53" => Source::Route53,
        "k8gb" => Source::K8gb,
        other => panic!("unknown source {other}"),
    };
    let options = Options {
        zone: values("--zone").first().map(|name| DnsName::host(name).expect("a zone")),
        variables: values("--set")
            .iter()
            .map(|pair| key_and_value(pair).expect("KEY=VALUE"))
            .collect(),
        no_zone: words.contains(&"--no-zone"),
    };
    let files = texts.iter().zip(1..).map(|(text, n)| (format!("f{n}"), (*text).to_owned()));
    import(&source, &options, &files.collect::<Vec<_>>(), &NoFiles)
}

fn imported(line: &str, texts: &[&str]) -> Imported {
    let imported = try_import(line, texts).expect("it is imported");
    for service in &imported.services {
        assert_eq!(service["spec"]["failover"]["mode"], "observe");
    }
    imported
}

impl Imported {
    fn listed(&self) -> Vec<String> {
        let line = |one: &Omission| format!("{}:{} {:?} {}", one.file, one.line, one.kind, one.key);
        self.omissions.iter().map(line).collect()
    }

    fn spec(&self, name: &str) -> &Value {
        let service = self.services.iter().find(|one| one["metadata"]["name"] == name);
        &service.unwrap_or_else(|| panic!("no service {name}: {self:#?}"))["spec"]
    }

    fn check(&self, name: &str) -> &Value {
        &self.spec(name)["checks"][0]
    }
}

const GATUS: &str = r#".base: &base
  interval: 30s
  client: { timeout: 3s, tunnel: office }
endpoints:
  - <<: *base
    name: Shop API
    group: pay
    url: https://ann:p%40ss@shop.test:8443/health?full=1
    interval: 20s
    headers: { X-Key: $KEY, X-Price: $$5 }
    conditions:
      - "[STATUS] == any(200, 201, 429)"
      - "[STATUS] < 300"
      - "[RESPONSE_TIME] < 250"
      - "[CERTIFICATE_EXPIRATION] > 72h"
      - "[BODY].items[0].state == pat(re?dy*)"
      - "len([BODY].items) >= 2"
      - "has([BODY].error) == false"
      - "[BODY] != pat(*sorry*)"
      - "[BODY].a == [BODY].b"
  - name: sigtran
    url: sctp://192.0.2.1:2905
  - name: cache
    url: tcp://[2001:db8::1]:6379
    body: "PING\r\n"
    conditions: ["[BODY] == pat(*PONG*)", "[RESPONSE_TIME] < 500"]
    next-year: { new: key }
web: { port: 8080 }
"#;

#[test]
fn gatus_endpoints_become_services_and_the_rest_is_listed_with_its_line() {
    let all = imported("gatus --zone z.test", &[GATUS]);
    let expected = json!({"name": "https", "type": "https", "path": "/health?full=1",
        "host": "shop.test:8443", "user": "ann", "password": "p@ss",
        "headers": {"X-Key": "${KEY}", "X-Price": "$5"}, "follow_redirects": 10,
        "tls": {"server_name": "shop.test", "min_days_left": 3, "leaf_only": true},
        "max_header_latency": "250ms",
        "interval": "20s", "timeout": "3s",
        "expect": {"status": ["200-201"], "assertions": [
            "json /items/0/state matches (?s)^re.dy.*$", "length /items >= 2",
            "length /error !exists", "body !contains sorry"]}});
    assert_eq!(all.check("pay-shop-api"), &expected);
    assert_eq!(all.spec("cache")["dns"]["name"], "cache.z.test");
    assert_eq!(all.spec("cache")["pools"][0]["endpoints"][0]["address"], "[2001:db8::1]:6379");
    assert_eq!(all.check("cache")["expect"]["received"], "PONG");
    assert_eq!(all.check("cache")["timeout"], "500ms");
    assert_eq!(all.zones[0]["metadata"]["name"], "z.test");
    let listed = [
        "f1:3 Omitted endpoints[0].client.tunnel",
        "f1:5 Note endpoints[0]",
        "f1:17 Note endpoints[0].conditions[5]",
        "f1:20 Omitted endpoints[0].conditions[8]",
        "f1:21 Skipped endpoints[1]",
        "f1:27 Omitted endpoints[2].next-year.new",
        "f1:28 Omitted web.port",
    ];
    assert_eq!(all.listed(), listed);
    assert_eq!(imported("gatus", &[&GATUS.replace('\n', "\r\n")]).listed(), listed);
}

fn with_conditions(conditions: &[&str]) -> Imported {
    let entry = json!({"name": "a", "url": "http://a.test", "conditions": conditions});
    imported("gatus", &[&json!({"endpoints": [entry]}).to_string()])
}

#[test]
fn gatus_conditions_keep_their_meaning_in_any_order_and_case() {
    for (condition, assertions) in [
        ("has([BODY].x) == false", &["length /x !exists"][..]),
        ("true == has([body].X)", &["json /X exists", "json /X != null"]),
        ("has([BODY]) != false", &[r"body matches \S"]),
        ("10 < [BODY].n", &["json /n > 10"]),
        ("[BODY].a == 'b'", &[r#"json /a == "'b'""#]),
        ("len([BODY]) > 0", &[r"body matches ^[^\[]|[^\]]$|^\[\s*[^\s\]]"]),
    ] {
        let all = with_conditions(&[condition]);
        assert_eq!(all.check("a")["expect"]["assertions"], json!(assertions), "{condition}");
        assert_eq!(all.listed(), [""; 0], "{condition}");
    }
    for status in ["200 == [STATUS]", "[status] == 200", "200 >= [Status]"] {
        let limits = ["[RESPONSE_TIME] < 900", "300 > [RESPONSE_TIME]", "[RESPONSE_TIME] < 1s"];
        let all = with_conditions(&[&[status][..], &limits].concat());
        assert_eq!(all.check("a")["expect"]["status"], json!([200]), "{status}");
        assert_eq!(all.check("a")["max_header_latency"], "300ms");
        assert_eq!(all.listed(), [""; 0], "{status}");
    }
    let listed = with_conditions(&["len([BODY]) < 5"]).listed();
    assert_eq!(listed, ["f1:1 Changed endpoints[0].conditions[0]"]);
}

#[test]
fn an_omitted_gatus_condition_has_its_reason_and_never_widens_the_status() {
    for (conditions, reason, status) in [
        (&["[STATUS]==500"][..], "cannot read the condition", json!("200-299")),
        (&["[STATUS]\u{a0}== 200"], "no-break space", json!("200-299")),
        (&["“[STATUS] == 200”"], "typographic quotes", json!("200-299")),
        (&["[STATUS] == 200 || [STATUS] == 404"], "no && or ||", json!("200-299")),
        (&["[STATSU] == 200"], "cannot read the condition", json!("200-299")),
        (&["[STATUS] == 2OO", "[STATUS] < 500"], "cannot read the condition", json!("200-299")),
        (&["[STATUS] == [BODY].code"], "no equivalent", json!("200-299")),
        (&["[STATUS] == pat(*1)", "[STATUS] == 301"], "no equivalent", json!(301)),
        (&["[IP] == 192.0.2.1"], "no equivalent", json!("200-599")),
    ] {
        let all = with_conditions(conditions);
        assert_eq!(all.check("a")["expect"]["status"], json!([status]), "{conditions:?}");
        let last = all.omissions.last().expect("it is listed");
        assert!(last.reason.contains(reason), "{conditions:?}: {last:?}");
        assert_eq!(all.omissions.len(), 1 + usize::from(status == "200-299"), "{conditions:?}");
    }
}

#[test]
fn a_gatus_suite_becomes_a_transaction() {
    let text = r#"suites:
  - name: order
    context: { sku: a7 }
    endpoints:
      - { name: add, url: "http://shop.test/carts", method: POST, body: "[CONTEXT].sku",
          conditions: ["[STATUS] == 201"], store: { id: "[BODY].cart.id" } }
      - { name: drop, url: "http://shop.test:81/carts/[CONTEXT].id", method: DELETE,
          always-run: true, conditions: ["[BODY].id == [CONTEXT].id"] }
  - name: spread
    endpoints: [{ name: a, url: "http://a.test" }, { name: b, url: "http://b.test" }]
"#;
    let all = imported("gatus", &[text]);
    let (add, drop) = (&all.check("order")["steps"][0], &all.check("order")["cleanup"][0]);
    assert_eq!((&add["body"], &add["extract"]), (&json!("a7"), &json!({"id": "json /cart/id"})));
    assert_eq!((&drop["path"], &drop["port"]), (&json!("/carts/{{id}}"), &json!(81)));
    assert_eq!(
        drop["expect"],
        json!({"assertions": ["json /id == {{id}}"], "status": ["200-599"]})
    );
    assert_eq!(all.listed(), ["f1:7 Changed suites[0].endpoints[1]", "f1:9 Skipped suites[1]"]);
}

#[test]
fn domain_expiration_becomes_a_check_of_its_own() {
    let text = r#"endpoints:
  - { name: a, url: "https://www.a.test", interval: 1h, conditions: ["[DOMAIN_EXPIRATION] > 720h"] }
  - { name: b, url: "https://192.0.2.1", conditions: ["[DOMAIN_EXPIRATION] > 720h"] }
"#;
    let all = imported("gatus", &[text]);
    let check = json!({"name": "domain", "type": "domain", "domain": "www.a.test",
        "min_days_left": 30, "interval": "1h"});
    assert_eq!((&all.spec("a")["checks"][1], &all.spec("b")["checks"][1]), (&check, &Value::Null));
    assert!(all.listed().contains(&"f1:3 Omitted endpoints[1].conditions[0]".to_owned()));
}

#[test]
fn a_variable_in_an_address_needs_a_value() {
    let text = "endpoints:\n- name: a\n  url: icmp://${HOST}\n";
    let reason = &imported("gatus", &[text]).omissions[0].reason;
    assert!(reason.contains("import with --set HOST=VALUE"), "{reason}");
    let all = imported("gatus --set HOST=a.test", &[text]);
    assert_eq!(all.spec("a")["pools"][0]["endpoints"][0]["address"], "a.test:80");
    let text = "modules: { a: { prober: dns, dns: { query_name: \"${HOST}\" } } }";
    assert_eq!(imported("blackbox --set HOST=a.test", &[text]).check("a")["query"], "a.test");
}

#[test]
fn an_invalid_service_is_skipped_and_no_secret_is_repeated() {
    let text = r#"alerting: { slack: { webhook-url: "https://h.test/hunter2" } }
endpoints:
  - { name: a, url: "http://a.test/?t=hunter2", method: "hunter2 \" hunter2" }
  - { name: b, url: "http://u:hunter2@b.test:x/" }
  - { name: c, url: "ssh://c.test", ssh: { password: hunter2 }, interval: hunter2,
      conditions: ["[IP] == hunter2"] }
  - { name: C, url: "icmp://c.test", name: hunter2 }
"#;
    let all = imported("gatus", &[text]);
    let names: Vec<&Value> = all.services.iter().map(|one| &one["metadata"]["name"]).collect();
    assert_eq!(names, ["c", "c-2"]);
    assert_eq!(all.omissions.len(), 7, "{:#?}", all.omissions);
    assert!(all.omissions[1].reason.contains("checks[http].method"), "{:#?}", all.omissions);
    assert!(!json!(all.omissions).to_string().contains("hunter2"), "{:#?}", all.omissions);
}

const BLACKBOX: &str = r#"modules:
  api:
    prober: http
    timeout: 15s
    http:
      method: PUT
      body_file: /absent/body.json
      valid_status_codes: [200, 204]
      authorization: { credentials: abc }
      fail_if_body_matches_regexp: ["(?i)error"]
      fail_if_header_matches: [{ header: Server, regexp: old }]
      fail_if_body_json_not_matches_cel: "body.depth < 5 && body.v.startsWith('1.')"
      tls_config: { ca_file: /absent/ca.pem, min_version: TLS13 }
  chat:
    prober: tcp
    tcp:
      query_response:
        - { expect: "^HI (.+)", send: "HO ${1}" }
        - { send: !!binary AAE=, starttls: true }
  soa:
    prober: dns
    dns:
      query_name: z.test
      validate_answer_rrs: { fail_if_none_matches_regexp: ["IN\tSOA", NS] }
  local: { prober: unix }
"#;

#[test]
fn blackbox_modules_become_checks_of_each_target() {
    let all = imported("blackbox --target https://a.test/ok", &[BLACKBOX]);
    let expected = json!({"name": "https", "type": "https", "path": "/ok", "host": "a.test",
        "method": "PUT", "body": "${FILE_ABSENT_BODY_JSON}", "follow_redirects": 10, "cookies": true,
        "headers": {"Authorization": "Bearer abc"}, "interval": "30s", "timeout": "15s",
        "address_family": "prefer_ipv6",
        "tls": {"server_name": "a.test", "ca_pem": "${FILE_ABSENT_CA_PEM}"},
        "expect": {"status": [200, 204], "assertions": [
            "body !matches (?i)error", "header Server exists", "header Server !matches old",
            "json /depth < 5", "json /v matches ^1\\."]}});
    assert_eq!(all.check("api"), &expected);
    let dialogue = json!([{"expect": "^HI (.+)"}, {"send": "HO {{1}}\n"},
        {"send": {"hex": "00010a"}}, {"starttls": true}]);
    assert_eq!(all.check("chat")["dialogue"], dialogue);
    assert_eq!(all.check("soa")["expect"]["assertions"], json!(["any answer matches IN SOA|NS"]));
    assert_eq!(all.spec("soa")["pools"][0]["endpoints"][0]["address"], "a.test:53");
    let lost: Vec<String> = all.listed().into_iter().filter(|it| !it.contains("Note")).collect();
    let version = "f1:13 Omitted modules.api.http.tls_config.min_version";
    assert_eq!(lost, ["f1:4 Changed modules.api.timeout", version, "f1:25 Skipped modules.local"]);
}

#[test]
fn defaults_and_regular_expressions_of_blackbox_are_kept_and_differences_are_listed() {
    let text = r#"modules:
  a:
    prober: http
    http:
      fail_if_body_not_matches_regexp: ['{"a":\{"b":\d{1,3}\p{L}\\{x{,2}}']
      valid_http_versions: [HTTP/1.1]
      tls_config: { insecure_skip_verify: true }
"#;
    let all = imported("blackbox --target https://a.test", &[text]);
    let assertion = r#"body matches \{"a":\{"b":[0-9]{1,3}\p{L}\\\{x\{,2\}\}"#;
    assert_eq!(all.check("a")["expect"]["assertions"], json!([assertion]));
    assert_eq!(all.check("a")["timeout"], "9s500ms");
    assert_eq!(all.check("a")["tls"]["verify"], false);
    assert_eq!(all.check("a")["tls"]["allow_expired"], true);
    assert_eq!(all.check("a")["reject_http10"], true);
    assert_eq!(all.listed(), ["f1:6 Changed modules.a.http.valid_http_versions"]);
}

#[test]
fn an_inequality_in_cel_needs_its_key() {
    let text = r#"modules: { a: { prober: http,
        http: { fail_if_body_json_not_matches_cel: 'body.state != "DOWN"' } } }"#;
    let assertions = json!(["json /state exists", "json /state != DOWN"]);
    assert_eq!(imported("blackbox", &[text]).check("a")["expect"]["assertions"], assertions);
}

#[test]
fn a_group_in_a_send_without_expect_is_sent_as_it_is_written() {
    let text = r#"modules: { a: { prober: tcp,
        tcp: { query_response: [{ send: "${1}" }, { send: "${1} ${KEY} ${1}" }] } } }"#;
    let all = imported("blackbox --target a.test:25", &[text]);
    let dialogue = json!([{"send": {"hex": "247b317d0a"}}, {"send": "$${1} ${KEY} $${1}\n"}]);
    assert_eq!(all.check("a")["dialogue"], dialogue);
    let reasons: Vec<&str> = all.omissions.iter().map(|one| one.reason.as_str()).collect();
    assert_eq!((reasons.len(), reasons[0]), (3, "apply it with --set KEY=VALUE"), "{reasons:?}");
}

#[test]
fn blackbox_modules_and_targets_can_be_chosen() {
    let all = imported("blackbox --module chat --target a.test:1 --target b.test", &[BLACKBOX]);
    assert_eq!(all.spec("chat-a-test")["pools"][0]["endpoints"][0]["address"], "a.test:1");
    assert_eq!(all.listed(), ["f1:14 Skipped modules.chat"]);
    assert_eq!(all.omissions[0].reason, "for b.test: the target has no port");
    let all = imported("blackbox --module soa", &[BLACKBOX]);
    assert_eq!(all.spec("soa")["pools"][0]["endpoints"][0]["address"], "target.invalid:53");
    assert_eq!(all.listed(), ["f1:20 Note modules.soa"]);
    let failure = try_import("blackbox --module x", &[BLACKBOX]).expect_err("it is absent");
    assert_eq!(failure.to_string(), "there is no module x; the input has api, chat, soa, local");
}

const GDNSD: &str = r#"options => { listen => 192.0.2.53 } ; a comment
service_types = {
  web => { plugin => http_status, port = 8080 url_path => "/a\032b" interval => 4 }
  Ready => { plugin => http_status, url_path => /re\ady, down_thresh => 3, ok_thresh => 2 }
}
plugins => {
  simplefo => {
    service_types => Ready
    pair => { secondary => 192.0.2.2, primary => 192.0.2.1 } # another
    spaced => { service_types => [ web ], primary => 192.0.2.1, secondary => 192.0.2.2 }
  }
  multifo => { all => [ 192.0.2.1 2001:db8::1 ] }
  weighted => { split => { service_types => [ Ready Ready ], a => [ a.test., 9 ], b => [ b.test., 1 ] } }
  geoip => { maps => {} }
  $include{more.d}
}
"#;

#[test]
fn gdnsd_resources_become_services() {
    let all = imported("gdnsd", &[GDNSD]);
    let pool = |name: &str, address: &str| json!({"name": name, "endpoints": [{"name": name, "address": address}]});
    let pools = json!([pool("primary", "192.0.2.1:80"), pool("secondary", "192.0.2.2:80")]);
    assert_eq!(all.spec("pair")["pools"], pools);
    let check = json!({"name": "ready", "type": "http", "port": 80, "path": "/ready", "rise": 20,
        "fall": 3, "expect": {"status": [200]}, "interval": "10s", "timeout": "5s", "confirm": "10s"});
    assert_eq!(all.check("pair"), &check);
    assert_eq!(all.spec("all")["pools"][0]["endpoints"][1]["address"], "[2001:db8::1]:80");
    assert_eq!(all.spec("split")["policy"], "weighted");
    let first = json!({"name": "a", "address": "a.test:80", "weight": 9});
    assert_eq!(all.spec("split")["pools"][0]["endpoints"][0], first);
    let listed = [
        "f1:1 Omitted options.listen",
        "f1:4 Omitted service_types.Ready.ok_thresh",
        "f1:10 Skipped plugins.simplefo.spaced",
        "f1:12 Changed plugins.multifo.all",
        "f1:14 Omitted plugins.geoip",
        "f1:15 Omitted plugins.$include",
    ];
    assert_eq!(all.listed(), listed);
}

/// Returns a list of record sets, the first on line 2 and each on its own line.
fn record_sets(sets: &[(&str, &str, &str)]) -> String {
    let lines = sets.iter().zip(1..).map(|((name, value, keys), id)| {
        format!(
            r#"{{"Name": "{name}.z.test.", "Type": "A", "TTL": 20, "SetIdentifier": "s{id}", "ResourceRecords": [{{"Value": "{value}"}}], {keys}}},"#
        )
    });
    let lines = lines.collect::<Vec<_>>().join("\n\t");
    format!("{{\"ResourceRecordSets\": [\n{lines}\n{{\"Name\": \"z.test.\", \"Type\": \"SOA\"}}]}}")
}

const HEALTH: &str = r#"{"HealthChecks": [
{"Id": "h1", "HealthCheckConfig": {"Type": "HTTP_STR_MATCH", "IPAddress": "192.0.2.1", "Port": 81, "ResourcePath": "/up", "SearchString": "ok", "RequestInterval": 10, "FailureThreshold": 2, "Inverted": false}},
{"Id": "h2", "HealthCheckConfig": {"Type": "HTTP_STR_MATCH", "IPAddress": "192.0.2.9", "Port": 82, "ResourcePath": "/up", "SearchString": "ok", "RequestInterval": 10, "FailureThreshold": 2}},
{"Id": "h3", "HealthCheckConfig": {"Type": "TCP", "IPAddress": "192.0.2.1", "Port": 25}},
{"Id": "h4", "HealthCheckConfig": {"Type": "CALCULATED", "ChildHealthChecks": ["h1", "h3"], "HealthThreshold": 1}},
{"Id": "h5", "HealthCheckConfig": {"Type": "CLOUDWATCH_METRIC"}}]}"#;

#[test]
fn route53_failover_sets_are_probed_where_their_health_checks_connect() {
    let sets = record_sets(&[
        ("www.eu", "192.0.2.2", r#""Failover": "SECONDARY", "HealthCheckId": "h2""#),
        ("www.eu", "192.0.2.1", r#""Failover": "PRIMARY", "HealthCheckId": "h1""#),
        ("mx", "192.0.2.1", r#""MultiValueAnswer": true, "HealthCheckId": "h4""#),
        ("mx", "192.0.2.3", r#""MultiValueAnswer": true, "HealthCheckId": "h5""#),
    ]);
    let all = imported("route53", &[&sets, HEALTH]);
    let www = all.spec("www-eu-z-test");
    assert_eq!(www["dns"], json!({"name": "www.eu.z.test", "ttl": "20s"}));
    let spare =
        json!({"name": "secondary-1", "address": "192.0.2.2:82", "probe_address": "192.0.2.9:82"});
    assert_eq!(www["pools"][1], json!({"name": "secondary", "endpoints": [spare]}));
    let check = json!({"name": "http", "type": "http", "path": "/up", "interval": "10s",
        "timeout": "6s", "confirm": "10s", "rise": 2, "fall": 2,
        "expect": {"status": ["200-399"], "body_contains": "ok"}});
    assert_eq!(www["checks"], json!([check]));
    let mx = all.spec("mx-z-test");
    assert_eq!((&mx["quorum"]["checks"], &mx["checks"][1]["port"]), (&json!(1), &json!(25)));
    assert_eq!((all.zones.len(), &all.zones[0]["metadata"]["name"]), (1, &json!("z.test")));
    let listed = [
        "f1:5 Changed ResourceRecordSets[3]",
        "f1:5 Omitted ResourceRecordSets[3].HealthCheckId",
        "f1:6 Omitted ResourceRecordSets[4]",
        "f2:6 Omitted HealthChecks[4]",
    ];
    assert_eq!(all.listed(), listed);
    assert_eq!(imported("route53", &[&format!("{sets}\n{HEALTH}")]).services, all.services);
}

#[test]
fn route53_policies_become_steering() {
    let sets = record_sets(&[
        ("w", "192.0.2.1", r#""Weight": 3"#),
        ("w", r#"192.0.2.2"}, {"Value": "192.0.2.3"#, r#""Weight": 1"#),
        ("l", "192.0.2.1", r#""Region": "eu-west-1""#),
        ("g", "192.0.2.1", r#""GeoLocation": {"CountryCode": "*"}"#),
        ("g", "192.0.2.2", r#""GeoLocation": {"ContinentCode": "NA"}"#),
        ("g", "192.0.2.3", r#""GeoLocation": {"CountryCode": "US", "SubdivisionCode": "CA"}"#),
        ("p", "192.0.2.1", r#""GeoProximityLocation": {"AWSRegion": "eu-west-1"}"#),
    ]);
    let all = imported("route53 --zone other.test --no-zone", &[&sets]);
    assert!(all.zones.is_empty());
    assert_eq!(all.spec("w-z-test")["dns"]["name"], "w-z-test.other.test");
    let share = |pool: usize| {
        let pool = &all.spec("w-z-test")["pools"][pool];
        json!([pool["weight"], pool["endpoints"][0]["weight"]])
    };
    assert_eq!((share(0), share(1)), (json!([3, 60]), json!([1, 30])));
    let regions = json!([{"region": "eu-west-1", "at": [53, -6]}]);
    assert_eq!(all.spec("l-z-test")["policy"]["nearest"]["regions"], regions);
    let rules = json!([{"match": {"subdivision": ["US-CA"]}, "pools": ["subdivision-us-ca"]},
        {"match": {"continent": ["NA"]}, "pools": ["continent-na"]},
        {"match": {"default": true}, "pools": ["default"]}]);
    assert_eq!(all.spec("g-z-test")["policy"]["geo"]["rules"], rules);
    assert!(all.listed().contains(&"f1:8 Skipped ResourceRecordSets[6]".to_owned()));
}

fn gslb_list(tag: &str, ttl: u8) -> String {
    format!(
        "apiVersion: v1
kind: List
items:
- apiVersion: k8gb.io/v1beta1
  kind: Gslb
  metadata: {{ name: shop, namespace: pay, uid: a1 }}
  spec:
    resourceRef: {{ kind: Ingress, name: shop }}
    strategy: {{ type: failover, primaryGeoTag: us, dnsTtlSeconds: {ttl} }}
  status:
    geoTag: {tag}
    serviceHealth: {{ shop.z.test: Healthy }}
    loadBalancer: {{ exposedIps: [192.0.2.{ttl}] }}
"
    )
}

#[test]
fn the_gslbs_of_several_clusters_become_one_service() {
    let all = imported("k8gb", &[&gslb_list("eu", 10), &gslb_list("us", 20)]);
    let pools = json!([{"name": "us", "endpoints": [{"name": "us-1", "address": "192.0.2.20:80"}]},
        {"name": "eu", "endpoints": [{"name": "eu-1", "address": "192.0.2.10:80"}]}]);
    assert_eq!(all.spec("shop-z-test")["pools"], pools);
    assert_eq!(all.services[0]["metadata"]["namespace"], "pay");
    let listed = ["f1:4 Changed items[0]", "f2:9 Omitted items[0].spec.strategy.dnsTtlSeconds"];
    assert_eq!(all.listed(), listed);
}

#[test]
fn a_gslb_without_a_status_takes_its_host_from_the_ingress_and_has_empty_pools() {
    let text = "kind: Gslb
spec:
  resourceRef: { kind: Ingress, name: web }
  strategy: { type: roundRobin, weight: { eu: 3, us: 1 } }
---
kind: Ingress
metadata: { name: web }
spec: { rules: [{ host: web.z.test }] }
---
";
    let all = imported("k8gb", &[text]);
    let pools = json!([{"name": "eu", "weight": 3}, {"name": "us", "weight": 1}]);
    assert_eq!(all.spec("web-z-test")["pools"], pools);
    let listed = ["f1:1 Changed (document)", "f1:1 Note (document)", "f1:6 Omitted (document)"];
    assert_eq!(all.listed(), listed);
}

#[test]
fn input_that_cannot_be_used_is_refused_with_the_cause() {
    let doubling = (0..40).map(|n| format!("a{}: &a{} [*a{n}, *a{n}]\n", n + 1, n + 1));
    let doubling = format!("a0: &a0 {}\n{}", "x".repeat(1 << 20), doubling.collect::<String>());
    for (source, text, message, next) in [
        ("gatus", BLACKBOX, "this is not gatus input: it has no `endpoints`", "import blackbox"),
        ("gdnsd", GATUS, "cannot parse f1: line", "import gatus"),
        ("blackbox", GDNSD, "", "import gdnsd"),
        ("route53", HEALTH, "it has no `ResourceRecordSets`", "--help"),
        ("k8gb", "", "it has no `kind: Gslb`", "--help"),
        ("gatus", "kind: ConfigMap\n", "this is not gatus input", "its `data` key"),
        ("gatus", "endpoints:\n\t- a\n", "the line has a tab", "correct"),
        ("gatus", "endpoints:\n- name:\u{a0}a\n  url: b\n", "no-break space", "correct"),
        ("gatus", "endpoints:\n- name: a\n\u{a0}\u{a0}url: b\n", "no-break space", "correct"),
        ("gatus", "endpoints:\n- name\u{202f}: a\n", "no-break space", "correct"),
        ("gatus", "endpoints:\n- conditions:\n    -\u{a0}a\n", "no-break space", "correct"),
        ("gatus", "endpoints: &a [*a]", "line 1: ", "correct"),
        ("gatus", &doubling, "more than 256 MiB", "correct"),
        ("gatus", &"- ".repeat(70), "more than 64 levels", "correct"),
        ("gdnsd", "plugins => {\n a => \"b", "line 2: the file ends", "correct"),
        ("gdnsd", "plugins =>\u{a0}{ }", "line 1: the line has a no-break space", "correct"),
        ("gdnsd", "plugins => { a b }", "line 1: expected => or =", "correct"),
        ("gdnsd", &format!("a = {}", "[".repeat(70)), "nested too deeply", "correct"),
    ] {
        let failure = try_import(source, &[text]).expect_err(message);
        assert!(failure.to_string().contains(message), "{failure}");
        assert!(failure.next_step().contains(next), "{failure}");
    }
}
