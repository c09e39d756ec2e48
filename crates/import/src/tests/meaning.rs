//! Inputs whose meaning is easily lost: patterns, names, address families and nested resources.

use super::*;

fn gatus(entry: &Value) -> Imported {
    imported("gatus", &[&json!({"endpoints": [entry]}).to_string()])
}

fn blackbox(target: &str, prober: &str, options: &Value) -> Imported {
    let text = json!({"modules": {"a": {"prober": prober, prober: options}}}).to_string();
    imported(&format!("blackbox --target {target}"), &[&text])
}

#[test]
fn go_patterns_are_translated_or_listed() {
    let patterns = [r"\<status\>ERROR", r"[\w-.]{32}", r"\Q1.0\E\b", "(?=a)"];
    let all = blackbox("a.test", "http", &json!({"fail_if_body_matches_regexp": patterns}));
    let expected = ["<status>ERROR", r"[0-9A-Z_a-z\-.]{32}", r"1\.0(?-u:\b)"];
    let expected = expected.map(|pattern| format!("body !matches {pattern}"));
    assert_eq!(all.check("a")["expect"]["assertions"], json!(expected));
    assert_eq!(all.listed(), ["f1:1 Omitted modules.a.http.fail_if_body_matches_regexp[3]"]);

    let rules = json!({"fail_if_none_matches_regexp": [r"(?i)a\t[^\t]", r"\\t", "IN A"]});
    let all =
        blackbox("a.test", "dns", &json!({"query_name": "z.test", "validate_answer_rrs": rules}));
    let expected = r"any answer matches (?:(?i)a [^ ])|\\t|IN A";
    assert_eq!(all.check("a")["expect"]["assertions"], json!([expected]));
    assert_eq!(all.omissions.len(), 1, "{all:?}");
}

#[test]
fn a_module_keeps_its_address_family() {
    for (target, protocol, fallback, family, listed) in [
        ("a.test:53", Some("ip4"), None, Some("prefer_ipv4"), 0),
        ("a.test:53", Some("ip4"), Some(false), Some("ipv4"), 0),
        ("a.test:53", None, None, Some("prefer_ipv6"), 0),
        ("a.test:53", None, Some(false), Some("ipv6"), 0),
        ("192.0.2.1:53", Some("ip6"), None, None, 0),
        ("192.0.2.1:53", Some("ip6"), Some(false), None, 1),
    ] {
        let options = json!({"preferred_ip_protocol": protocol, "ip_protocol_fallback": fallback});
        for prober in ["http", "tcp", "icmp", "grpc"] {
            let all = blackbox(target, prober, &options);
            assert_eq!(all.check("a")["address_family"].as_str(), family, "{prober} {options}");
            assert_eq!(all.omissions.len(), listed, "{all:?}");
        }
    }
    let all = gatus(&json!({"name": "a", "url": "icmp://a.test", "client": {"network": "ip6"}}));
    assert_eq!(all.check("a")["address_family"], "ipv6");
}

#[test]
fn a_gatus_condition_on_a_record_follows_its_type() {
    for (kind, value, pattern, listed) in [
        ("TXT", "v=spf1 mx -all", Some(r#""v=spf1 mx -all""#), 1),
        ("MX", "mx.test.", Some(r"\d+ mx\.test\."), 0),
        ("SRV", "pat(*.test.:5060)", Some(r"\d+ \d+ 5060 .*\.test\."), 0),
        ("PTR", "a.test.", Some(r"a\.test\."), 0),
        ("SOA", "a.test.", None, 1),
    ] {
        let name = if kind == "PTR" { "192.0.2.1" } else { "1.2.0.192.in-addr.arpa." };
        let all = gatus(&json!({"name": "a", "url": "192.0.2.53",
            "dns": {"query-name": name, "query-type": kind},
            "conditions": ["[DNS_RCODE] == NOERROR", format!("[BODY] == {value}")]}));
        let expected = pattern.map(|data| [format!("answer matches IN {kind} {data}$")]);
        assert_eq!(all.check("a")["expect"]["assertions"], json!(expected));
        assert_eq!(all.check("a")["query"], "1.2.0.192.in-addr.arpa.");
        assert_eq!(all.omissions.len(), listed, "{all:?}");
    }
}

#[test]
fn client_settings_apply_only_where_gatus_reads_them() {
    let all = gatus(&json!({"name": "a", "url": "https://a.test", "timeout": "1s",
        "client": {"insecure": true}}));
    assert_eq!(all.check("a")["timeout"], "10s");
    assert_eq!(all.check("a")["tls"]["allow_expired"], true);
    assert_eq!(all.listed(), ["f1:1 Note endpoints[0].timeout"]);
}

#[test]
fn a_missing_or_repeated_scheme_is_named() {
    for (url, reason) in [("a.test:8080", "no scheme"), ("http://http://a.test", "two schemes")] {
        let all = gatus(&json!({"name": "a", "url": url}));
        assert_eq!(all.listed(), ["f1:1 Skipped endpoints[0]"]);
        assert!(all.omissions[0].reason.contains(reason), "{all:?}");
    }
    let all = gatus(&json!({"name": "a", "url": "http://a.test/?next=http://b.test"}));
    assert_eq!(all.check("a")["path"], "/?next=http://b.test");
}

#[test]
fn an_omitted_resolver_is_listed_with_its_effect() {
    let all = gatus(&json!({"name": "a", "url": "https://a.test",
        "client": {"dns-resolver": "tcp://192.0.2.53:53"}}));
    assert_eq!(all.listed(), ["f1:1 Omitted endpoints[0].client.dns-resolver"]);
    assert!(all.omissions[0].reason.contains("another address"), "{all:?}");
}

#[test]
fn a_shortened_timeout_is_listed_if_it_can_change_the_verdict() {
    for (url, conditions, listed) in [
        ("icmp://a.test", &["[RESPONSE_TIME] < 100"][..], 0),
        ("http://a.test", &["[RESPONSE_TIME] < 100"], 0),
        ("http://a.test", &["[RESPONSE_TIME] < 4800"], 1),
        ("http://a.test", &["[RESPONSE_TIME] < 100", "[BODY] == ok"], 1),
        ("http://a.test", &["[STATUS] == 200"], 1),
    ] {
        let all =
            gatus(&json!({"name": "a", "url": url, "interval": "5s", "conditions": conditions}));
        assert_eq!(all.check("a")["timeout"], "4s500ms");
        assert_eq!(all.omissions.len(), listed, "{all:?}");
    }
}

#[test]
fn durations_are_read_as_in_go() {
    for (given, seconds, listed) in
        [("1.5m", 90, 0), ("0s", 60, 0), ("48h", 86_400, 1), ("-1.5m", 60, 1)]
    {
        let all = gatus(&json!({"name": "a", "url": "http://a.test", "interval": given}));
        let expected = holdfast_manifest::duration::format(Duration::from_secs(seconds));
        assert_eq!(all.check("a")["interval"], expected, "{given}");
        assert_eq!(all.omissions.len(), listed, "{all:?}");
    }
}

#[test]
fn defaults_that_are_written_out_change_nothing() {
    let options = json!({"method": "", "proxy_url": "", "bearer_token": "", "body_size_limit": 0,
        "tls_config": {"server_name": "", "ca_file": "", "insecure_skip_verify": false}});
    for target in ["http://a.test", "https://a.test"] {
        let all = blackbox(target, "http", &options);
        assert_eq!(all.services, blackbox(target, "http", &json!({})).services);
        assert_eq!(all.listed(), [""; 0]);
    }
    let text = "modules: { a: { prober: http, icmp: { ttl: 64 } } }";
    assert_eq!(
        imported("blackbox --target a.test", &[text]).listed(),
        ["f1:1 Note modules.a.icmp"]
    );
}

#[test]
fn tls_settings_of_a_plain_target_are_listed_if_a_redirect_can_need_them() {
    for follows in [true, false] {
        let options =
            json!({"follow_redirects": follows, "tls_config": {"insecure_skip_verify": true}});
        assert_eq!(blackbox("a.test", "http", &options).omissions.len(), usize::from(follows));
    }
}

#[test]
fn a_pattern_for_the_body_of_a_redirect_is_listed() {
    for (status, follows, listed) in [(302, false, 1), (302, true, 0), (200, false, 0)] {
        let options = json!({"valid_status_codes": [status], "follow_redirects": follows,
            "fail_if_body_not_matches_regexp": ["moved"]});
        assert_eq!(blackbox("a.test", "http", &options).omissions.len(), listed, "{options}");
    }
}

#[test]
fn a_variable_in_a_pattern_needs_a_value() {
    let options = json!({"fail_if_body_matches_regexp": ["${BAD}"]});
    let all = blackbox("a.test", "http", &options);
    assert!(all.omissions[0].reason.contains("--set BAD=VALUE"), "{all:?}");
    let all = blackbox("a.test --set BAD=error", "http", &options);
    assert_eq!(all.check("a")["expect"]["assertions"], json!(["body !matches error"]));
}

#[test]
fn a_gatus_websocket_sends_an_origin() {
    let own = json!({"origin": "https://a.test"});
    for (given, sent) in [(json!({}), json!({"Origin": "http://localhost/"})), (own.clone(), own)] {
        let all = gatus(&json!({"name": "a", "url": "ws://a.test", "headers": given}));
        assert_eq!(all.check("a")["headers"], sent);
    }
}

#[test]
fn a_gatus_endpoint_that_expects_an_outage_is_skipped() {
    for condition in ["[CONNECTED] == false", "true != [connected]", "[STATUS] == 0"] {
        let all = with_conditions(&[condition]);
        assert!(all.services.is_empty(), "{condition}");
        assert_eq!(all.listed(), ["f1:1 Skipped endpoints[0]"]);
    }
}

#[test]
fn names_in_any_script_are_kept() {
    let long = "очень длинное имя ".repeat(9) + "службы";
    for (name, start) in
        [("Почта", "xn--80a1acny"), ("商店 1", "xn--"), ("🔥 API", "api"), (long.as_str(), "xn--")]
    {
        let all = gatus(&json!({"name": name, "url": "http://почта.test"}));
        let metadata = &all.services[0]["metadata"];
        assert!(metadata["name"].as_str().is_some_and(|it| it.starts_with(start)), "{metadata}");
        assert_eq!(metadata["annotations"]["imported_name"], name);
        let endpoint = &all.services[0]["spec"]["pools"][0]["endpoints"][0];
        assert_eq!(endpoint["address"], "xn--80a1acny.test:80");
    }
}

/// Returns one key of each pool of a service.
fn pool_values(spec: &Value, key: &str) -> Value {
    spec["pools"].as_array().into_iter().flatten().map(|pool| pool[key].clone()).collect()
}

#[test]
fn route53_sets_with_similar_identifiers_keep_their_weights() {
    let sets = record_sets(&[
        ("w", "192.0.2.1", r#""Weight": 100"#),
        ("w", "192.0.2.2", r#""Weight": 0"#),
    ]);
    let all = imported("route53", &[&sets.replace("s1", "Blue A").replace("s2", "blue_a")]);
    assert_eq!(pool_values(all.spec("w-z-test"), "name"), json!(["blue-a", "blue-a-2"]));
    assert_eq!(pool_values(all.spec("w-z-test"), "weight"), json!([100, 0]));
}

const DATACENTERS: &str = "service_types => { web => { plugin => tcp_connect, port => 81 } }
plugins => {
  metafo => { service_types => web, resources => {
    shop => { datacenters => [ north, south ], dcmap => {
      south => { plugin => simplefo, primary => 192.0.2.4, secondary => 192.0.2.5 }
      north => [ 192.0.2.1, 192.0.2.2, 192.0.2.3 ] } }
    split => { datacenters => a, plugin => weighted, dcmap => { a => { x => [ 192.0.2.1, 5 ] } } }
    outer => { datacenters => [ geo, last ], dcmap => { geo => %geoip!www, last => 192.0.2.9 } }
    loop => { datacenters => a, dcmap => { a => %metafo!loop } }
  } }
  geoip => { service_types => web, maps => {
    world => { datacenters => [ us, eu ], nets => { 10.0.0.0/8 => [ eu, us ] }, map => {
      EU => { default => [ eu, us ], IS => [ us, eu ], FR => { Paris => [ us, eu ] } }
      AF => [ eu, us ], NA => { US => { ME => [ eu, us ] } }, AN => [] } }
    auto => { datacenters => [ us, eu ], auto_dc_coords => { us => [ 38.5, -77 ], eu => [ 50, 8 ] } }
  }, resources => {
    www => { map => world, dcmap => { eu => 192.0.2.1, us => 192.0.2.2 } }
    near => { map => auto, dcmap => { eu => 192.0.2.1, us => 192.0.2.2 } }
  } }
}";

#[test]
fn metafo_datacenters_become_ordered_pools() {
    let all = imported("gdnsd", &[DATACENTERS]);
    let shop = all.spec("shop");
    assert_eq!(pool_values(shop, "name"), json!(["north", "south-primary", "south-secondary"]));
    assert_eq!(pool_values(shop, "min_up"), json!([2, null, null]));
    assert_eq!(shop["pools"][0]["endpoints"][0]["address"], "192.0.2.1:81");
    assert_eq!(shop["policy"], Value::Null);
    let weighted = json!({"rules": [{"pools": ["a"]}], "then": "weighted"});
    assert_eq!(all.spec("split")["policy"]["geo"], weighted);
    let rules = &all.spec("outer")["policy"]["geo"]["rules"];
    assert_eq!(rules[0]["pools"], json!(["geo-eu", "geo-us", "last"]));
}

#[test]
fn a_resource_that_is_forced_down_is_skipped_with_that_reason() {
    let text = "plugins => { multifo => { a => { service_types => down, x => 192.0.2.1 } } }";
    let all = imported("gdnsd", &[text]);
    assert_eq!(all.listed(), ["f1:1 Skipped plugins.multifo.a"]);
    assert!(all.omissions[0].reason.contains("service type down; remove"), "{all:?}");
}

#[test]
fn geoip_maps_become_rules_from_the_most_specific() {
    let all = imported("gdnsd", &[DATACENTERS]);
    let rules = json!([{"match": {"cidr": ["10.0.0.0/8"]}, "pools": ["eu", "us"]},
        {"match": {"subdivision": ["US-ME"]}, "pools": ["eu", "us"]},
        {"match": {"country": ["IS"]}, "pools": ["us", "eu"]},
        {"match": {"continent": ["EU", "AF"]}, "pools": ["eu", "us"]},
        {"pools": ["us", "eu"]}]);
    assert_eq!(all.spec("www")["policy"]["geo"]["rules"], rules);
    let region = json!({"region": "us", "at": [38.5, -77.0]});
    assert_eq!(all.spec("near")["policy"]["nearest"]["regions"][0], region);
    let listed: Vec<String> = all.listed().into_iter().filter(|it| !it.contains("Note")).collect();
    let expected = [
        "f1:9 Skipped plugins.metafo.resources.loop",
        "f1:12 Changed plugins.geoip.maps.world",
        "f1:13 Omitted plugins.geoip.maps.world.map.EU.FR.Paris",
        "f1:14 Omitted plugins.geoip.maps.world.map.AN",
        "f1:15 Changed plugins.geoip.maps.auto.auto_dc_coords",
    ];
    assert_eq!(listed, expected);
}

#[test]
fn certificate_expiration_covers_only_the_final_leaf() {
    for url in ["https://a.test", "tls://a.test:443"] {
        let all = gatus(&json!({"name": "a", "url": url,
            "conditions": ["[CERTIFICATE_EXPIRATION] > 48h"]}));
        assert_eq!(all.check("a")["tls"]["min_days_left"], 2);
        assert_eq!(all.check("a")["tls"]["leaf_only"], true);
        assert!(all.listed().iter().all(|line| !line.contains("conditions[0]")), "{all:?}");
    }
}

#[test]
fn ssl_conditions_are_kept_unless_they_contradict_each_other() {
    for (http, required, rejected, listed) in [
        (json!({"fail_if_not_ssl": true, "fail_if_ssl": false}), Some(true), None, 0),
        (json!({"fail_if_ssl": true}), None, Some(true), 0),
        (json!({"fail_if_not_ssl": true, "fail_if_ssl": true}), Some(true), None, 1),
    ] {
        let text = json!({"modules": {"a": {"prober": "http", "http": http}}}).to_string();
        let all = imported("blackbox --target a.test", &[&text]);
        assert_eq!(all.check("a")["require_tls"].as_bool(), required, "{http}");
        assert_eq!(all.check("a")["reject_tls"].as_bool(), rejected, "{http}");
        assert_eq!(all.listed(), vec!["f1:1 Omitted modules.a.http.fail_if_ssl"; listed]);
    }
}

#[test]
fn a_scrape_timeout_limits_modules_as_in_the_exporter() {
    for (timeout, expected) in [("0s", "20s"), ("15s", "15s"), ("1m", "20s")] {
        let text = json!({"modules": {"a": {"prober": "http", "timeout": timeout}}}).to_string();
        let all = imported("blackbox --target a.test --scrape-timeout 20500ms", &[&text]);
        assert_eq!(all.check("a")["timeout"], expected);
        assert!(all.omissions.is_empty(), "{all:?}");
        assert_eq!(affected(&all, "scrape_timeout"), "");
    }
    assert!(try_import("blackbox --scrape-timeout 500ms", &[BLACKBOX]).is_err());
}

#[test]
fn a_timeout_that_the_default_scrape_would_limit_is_listed() {
    for (timeout, listed) in [("0s", 0), ("9.5s", 0), ("10s", 1), ("1m", 1)] {
        let text = json!({"modules": {"a": {"prober": "http", "timeout": timeout}}}).to_string();
        let all = imported("blackbox --target a.test", &[&text]);
        assert_eq!(all.listed(), vec!["f1:1 Changed modules.a.timeout"; listed], "{timeout}");
    }
}

/// Returns the services of the general difference whose reason contains this text.
fn affected(all: &Imported, text: &str) -> String {
    let difference = all.differences.iter().find(|one| one.reason.contains(text));
    difference.map(|one| one.services.join(" ")).unwrap_or_default()
}

#[test]
fn general_differences_from_gatus_name_the_affected_services() {
    let text = r#"endpoints:
  - { name: ping, url: "icmp://a.test" }
  - { name: login, url: "http://u:p@a.test", conditions: ["[RESPONSE_TIME] < 90", "[BODY].n < 5"] }
  - { name: page, url: "http://u:p@a.test", conditions: ["[BODY] == pat(*a/b*)"],
      client: { ignore-redirect: true, proxy-url: "http://proxy.test" } }
  - { name: socket, url: "ws://a.test", conditions: ["[BODY] == hello"] }
  - { name: skipped, url: "sctp://a.test:1" }
suites:
  - name: order
    endpoints: [{ name: a, url: "http://a.test", conditions: ["has([BODY].id) == true"] }]
"#;
    let all = imported("gatus", &[text]);
    for (reason, services) in [
        ("failed connection", "ping login page socket order"),
        ("User-Agent", "login page socket order"),
        ("reuses connections", "login"),
        ("another origin", "login"),
        ("fractions", "login"),
        ("not JSON", "login order"),
        ("null", "order"),
        ("max_body_bytes", "login page order"),
        ("failed proxy", "page"),
        ("pat()", "page socket"),
        ("WebSocket", "socket"),
        ("exporter", ""),
    ] {
        assert_eq!(affected(&all, reason), services, "{reason}");
    }
}

#[test]
fn general_differences_from_other_sources_name_the_affected_services() {
    let packed = "modules: { packed: { prober: http, http: { compression: gzip } } }";
    let all = imported("blackbox --target https://a.test", &[BLACKBOX, packed]);
    for (reason, services) in [
        ("scrape_timeout", "api chat soa packed"),
        ("no route", "api chat soa packed"),
        ("CBC", "api chat packed"),
        ("not UTF-8", "api chat soa"),
        ("cut off", "packed"),
        ("Content-Encoding", "packed"),
        ("line without a newline", "chat"),
        ("too large for UDP", "soa"),
        ("Gatus", ""),
    ] {
        assert_eq!(affected(&all, reason), services, "{reason}");
    }
    assert_eq!(affected(&imported("gdnsd", &[GDNSD]), "fewer than half"), "pair all split");
    assert_eq!(affected(&imported("k8gb", &[&gslb_list("us", 10)]), "quorum"), "shop-z-test");
}
