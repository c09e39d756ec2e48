//! Certificates and server names in the TLS handshake of a check.

use super::*;

#[tokio::test]
async fn certificates() {
    let ours = Authority::new();
    let theirs = Authority::new();
    let ok = |_| text(200, "ok");
    let good =
        servers::https(ours.server("shop.test", (2027, 6, 1), &["h2", "http/1.1"]), ok).await;
    let old = servers::https(ours.server("shop.test", (2026, 1, 1), &[]), ok).await;
    let near = servers::https(ours.server("shop.test", (2026, 12, 1), &[]), ok).await;
    let other = servers::https(ours.server("other.test", (2027, 6, 1), &[]), ok).await;
    let alien = servers::https(theirs.server("shop.test", (2027, 6, 1), &[]), ok).await;
    let plain = servers::http(ok).await;
    let trust = trusting(&ours.pem);
    let lax = TlsOptions { verify: false, ..trust.clone() };
    let days =
        |days, options: &TlsOptions| TlsOptions { min_days_left: Some(days), ..options.clone() };
    let bad = Want::Fail(P::Tls, K::Certificate);
    for (case, at, options, want) in [
        ("good", good, trust.clone(), Want::Pass),
        ("expired", old, trust.clone(), bad.clone()),
        ("expired, not verified", old, lax.clone(), bad.clone()),
        ("other name", other, trust.clone(), bad.clone()),
        ("other name, not verified", other, lax.clone(), Want::Pass),
        ("unknown authority", alien, trust.clone(), bad.clone()),
        ("unknown authority, not verified", alien, lax.clone(), Want::Pass),
        ("9 days left, 9 needed", near, days(9, &trust), Want::Pass),
        ("9 days left, 30 needed", near, days(30, &trust), bad.clone()),
        ("9 days left, 30 needed, not verified", near, days(30, &lax), bad.clone()),
        ("no TLS there", plain, trust.clone(), Want::Fail(P::Tls, K::Protocol)),
        (
            "CA that does not parse",
            good,
            TlsOptions { ca_pem: Some("x".into()), ..trust.clone() },
            Want::Abstain(Why::Invalid),
        ),
    ] {
        let https = HttpCheck { tls: Some(options.clone()), ..http() };
        expect(&format!("https: {case}"), at, https, want.clone()).await;
        expect(&format!("tls: {case}"), at, TlsCheck { port: None, options }, want).await;
    }
    let h2 = HttpCheck { tls: Some(trust.clone()), version: HttpVersion::Http2, ..http() };
    expect("h2 by ALPN", good, h2.clone(), Want::Pass).await;
    let old_protocol =
        servers::https(ours.server("shop.test", (2027, 6, 1), &["http/1.1"]), ok).await;
    expect("no h2", old_protocol, h2, Want::Fail(P::Tls, K::Protocol)).await;
    let silent = servers::raw(servers::hold).await;
    let tls = TlsCheck { port: None, options: trust };
    expect("hangs in the handshake", silent, tls, Want::Fail(P::Tls, K::Timeout)).await;
}

#[tokio::test]
async fn a_server_that_asks_for_a_certificate_gets_the_declared_one() {
    let authority = Authority::new();
    let with = |client_pem| {
        let tls = TlsOptions { client_pem, ..trusting(&authority.pem) };
        HttpCheck { tls: Some(tls), ..http() }
    };
    for version in [&TLS12, &TLS13] {
        let config = authority.demanding("shop.test", version);
        let at = servers::https(config, |_| text(200, "ok")).await;
        expect("its own", at, with(Some(authority.client())), Want::Pass).await;
        let keyless = with(Some(authority.pem.clone()));
        expect("no private key", at, keyless, Want::Abstain(Why::Invalid)).await;
        let foreign = with(Some(Authority::new().client()));
        expect("a rejected certificate", at, foreign, Want::Abstain(Why::Invalid)).await;
        let report = probe(at, CheckKind::Http(with(None)), AMPLE).await;
        assert_eq!(found(&report), Want::Fail(P::Tls, K::Certificate), "{report:#?}");
        let Finding::Fail(failure) = report.sample.finding else { panic!("{report:?}") };
        assert!(failure.detail.ends_with("set tls.client_cert_file"), "{failure}");
    }
}

/// Servers may refuse a client whose handshake and request name different sites.
///
/// Proxies route gRPC by the endpoint's own name, so a request has that one if there is one.
#[tokio::test]
async fn an_endpoint_is_asked_for_one_name_in_handshake_and_request() {
    let authority = Authority::new();
    let prober = NetProber::new(LOCAL(), clock());
    let by_name = Address::Name(DnsName::new("localhost").expect("valid"));
    let by_ip = Address::Ip(Ipv4Addr::LOCALHOST.into());
    for (declared, address, asked, asked_by_grpc) in [
        (None, &by_ip, "shop.test", "shop.test"),
        (None, &by_name, "localhost", "localhost"),
        (Some("web.test"), &by_ip, "web.test", "web.test"),
        (Some("web.test"), &by_name, "web.test", "localhost"),
    ] {
        let site = move |request: Request<Incoming>| {
            let host = request.headers().get("host").and_then(|host| host.to_str().ok());
            let host = host.or(request.uri().host()).expect("a request names a host");
            let is_grpc = request.headers().contains_key("te");
            let expected = if is_grpc { asked_by_grpc } else { asked };
            if host.starts_with(expected) { grpc_health(1, "0") } else { text(421, "") }
        };
        let mut config = authority.strict(asked, &TLS13);
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        let at = servers::https(config, site).await;
        let declared = declared.map(str::to_owned);
        let options = TlsOptions { server_name: None, ..trusting(&authority.pem) };
        let named = TlsOptions { server_name: declared.clone(), ..options.clone() };
        let grpc = GrpcCheck { tls: Some(named.clone()), ..GrpcCheck::default() };
        let checks = [
            CheckKind::Http(HttpCheck { tls: Some(options), host: declared, ..http() }),
            CheckKind::Grpc(grpc),
            CheckKind::Tls(TlsCheck { port: None, options: named }),
        ];
        for check in checks {
            let endpoint = Endpoint { address: address.clone(), ..endpoint("a", at) };
            let report = prober.probe_debug(&spec(endpoint, check.clone(), AMPLE)).await;
            assert_eq!(found(&report), Want::Pass, "{address}, {check:?}: {report:#?}");
        }
    }
}

/// nginx with `ssl_reject_handshake` and HAProxy with `strict-sni` refuse every name that they do not know.
#[tokio::test]
async fn a_server_that_knows_only_its_own_name_is_asked_for_that() {
    let authority = Authority::new();
    let prober = NetProber::new(LOCAL(), clock());
    let host =
        |request: Request<Incoming>| text(200, request.headers()["host"].to_str().expect("text"));
    let check = HttpCheck {
        tls: Some(TlsOptions { server_name: None, ..trusting(&authority.pem) }),
        host: Some("health.internal".into()),
        expect_body: Some(BodyExpectation::Contains("health.internal".into())),
        ..http()
    };
    let refused = Want::Fail(P::Tls, K::Protocol);
    for version in [&TLS12, &TLS13] {
        for (known, want) in [("localhost", Want::Pass), ("other.test", refused.clone())] {
            let at = servers::https(authority.strict(known, version), host).await;
            let address = Address::Name(DnsName::new("localhost").expect("valid"));
            let endpoint = Endpoint { address, ..endpoint("a", at) };
            let kind = CheckKind::Http(check.clone());
            let report = prober.probe_debug(&spec(endpoint, kind, AMPLE)).await;
            assert_eq!(found(&report), want, "{version:?}, {known}: {report:#?}");
            if let Finding::Fail(failure) = &report.sample.finding {
                let detail = &failure.detail;
                assert!(detail.ends_with("instead of health.internal"), "{detail}");
            }
        }
    }
}

/// Clients ask for the service's name, so a certificate for that is good at every address.
#[tokio::test]
async fn certificates_are_for_the_names_that_clients_ask_for() {
    let authority = Authority::new();
    let host =
        |request: Request<Incoming>| text(200, request.headers()["host"].to_str().expect("text"));
    let showing = |name: &str| servers::https(authority.server(name, (2027, 6, 1), &[]), host);
    let trust = TlsOptions { server_name: None, ..trusting(&authority.pem) };
    let declared = |host: Option<&str>| HttpCheck {
        tls: Some(trust.clone()),
        host: host.map(str::to_owned),
        ..http()
    };
    for (name, check) in [
        ("shop.test", declared(None)),
        ("127.0.0.1", declared(None)),
        ("web.test", declared(Some("web.test:8443"))),
        ("shop.test", declared(Some("web.test"))),
    ] {
        expect(&format!("{name} for {:?}", check.host), showing(name).await, check, Want::Pass)
            .await;
    }
    let at = showing("shop.test").await;
    let asked = format!("shop.test:{}", at.port());
    let body = Some(BodyExpectation::Contains(asked));
    expect("asked alike", at, HttpCheck { expect_body: body, ..declared(None) }, Want::Pass).await;

    let (pem, config) = servers::self_signed();
    let alone = servers::https(config, host).await;
    let pinned =
        HttpCheck { tls: Some(TlsOptions { ca_pem: Some(pem), ..trust.clone() }), ..http() };
    expect("given as trusted", alone, pinned, Want::Pass).await;

    for (at, told) in [(showing("other.test").await, "server_name"), (alone, "ca_file")] {
        let report = probe(at, CheckKind::Http(declared(None)), AMPLE).await;
        let Finding::Fail(failure) = report.sample.finding else { panic!("{report:?}") };
        assert!(failure.detail.contains(&format!("tls.{told}")), "{}", failure.detail);
    }
}

/// Who does what the failure says gets a check that passes.
#[tokio::test]
async fn advice_about_certificates_helps() {
    let root = Authority::new();
    let middle = root.intermediate("Shop Middle");
    let until = (2027, 6, 1);
    let ok = |_| text(200, "ok");
    let wild = servers::https(root.server("*.shop.test", until, &[]), ok).await;
    let short = servers::https(middle.server("shop.test", until, &[]), ok).await;
    let check = |server_name: &str, ca_pem: &str| {
        let server_name = Some(server_name.to_owned());
        TlsCheck { port: None, options: TlsOptions { server_name, ..trusting(ca_pem) } }
    };
    for (at, wrong, told, right) in [
        (
            wild,
            check("a.b.shop.test", &root.pem),
            "as tls.server_name, such as x.shop.test",
            check("x.shop.test", &root.pem),
        ),
        (
            short,
            check("shop.test", &root.pem),
            "issuer is Shop Middle, and the server sends no intermediate certificate",
            check("shop.test", &middle.pem),
        ),
        (
            servers::https(root.strict("web.test", &TLS12), ok).await,
            check("shop.test", &root.pem),
            "give one that it knows as tls.server_name, instead of shop.test",
            check("web.test", &root.pem),
        ),
        (
            servers::https(root.strict("web.test", &TLS13), ok).await,
            check("shop.test", &root.pem),
            "give one that it knows as tls.server_name, instead of shop.test",
            check("web.test", &root.pem),
        ),
    ] {
        let report = probe(at, CheckKind::Tls(wrong), AMPLE).await;
        let Finding::Fail(failure) = report.sample.finding else { panic!("{report:?}") };
        assert!(failure.detail.contains(told), "{}", failure.detail);
        expect(told, at, right, Want::Pass).await;
    }
}
