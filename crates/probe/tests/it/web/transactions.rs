//! Steps pass values on, a failure names its step, and the cleanup runs however the probe ends.

use holdfast_types::spec::{Extraction, TransactionCheck, TransactionStep};

use super::*;

/// A step for a request such as `GET /`.
pub(super) fn step(name: &str, line: &str, extract: &[(&str, &str)]) -> TransactionStep {
    let (method, path) = line.split_once(' ').expect("a method and a path");
    let extraction = |&(name, source): &(&str, &str)| Extraction {
        name: name.into(),
        source: source.parse().expect(source),
    };
    TransactionStep {
        name: name.parse().expect("a name"),
        request: HttpCheck { method: method.into(), ..get(path, &[]) },
        extract: extract.iter().map(extraction).collect(),
    }
}

pub(super) fn asserting(mut step: TransactionStep, assertion: &str) -> TransactionStep {
    step.request.assertions.push(assertion.parse().expect(assertion));
    step
}

fn transaction(
    at: SocketAddr,
    steps: Vec<TransactionStep>,
    cleanup: Vec<TransactionStep>,
) -> ProbeSpec {
    let check = TransactionCheck { secrets: pairs(&[("key", "open \"sesame\"")]), steps, cleanup };
    spec(endpoint("a", at), CheckKind::Transaction(check), AMPLE)
}

async fn shop() -> Recorder {
    Recorder::start(|request| match request.split(' ').nth(1).unwrap_or_default() {
        "/carts" => "201 \r\n\r\n{\"id\":\"a/7\",\"lines\":\"a\\r\\nb: c\",\"none\":null}".into(),
        "/taken" => "409 \r\n\r\n{\"id\":\"foreign\"}".into(),
        "/echo" => format!("200 \r\n\r\n{}", header(request, "accept").unwrap_or_default()),
        "/broken" => "500 \r\n\r\n".into(),
        "/silent" => String::new(),
        _ => "204 \r\n\r\n".into(),
    })
    .await
}

fn create() -> TransactionStep {
    step("create", "POST /carts", &[("id", "json /id")])
}

fn delete() -> TransactionStep {
    step("delete", "DELETE /carts/{{id}}", &[])
}

const DELETED: &str = "DELETE /carts/a%2F7";

#[tokio::test]
#[ignore = "needs nginx or Apache httpd"]
async fn a_transaction_logs_in_writes_reads_and_deletes_at_nginx() {
    let nginx = daemons::nginx("", PAGES).await;
    let mut login = step("login", "GET /login", &[("sid", "body sid=(.+)")]);
    login.request.follow_redirects = 1;
    let mut write = step("write", "PUT /dav/{{depth}}", &[]);
    write.request.headers = pairs(&[("Content-Type", "application/json")]);
    write.request.body = r#"{"key":"{{key}}","tag":"{{tag}}"}"#.into();
    let steps = vec![
        login,
        asserting(step("account", "GET /account", &[]), "body == sid={{sid}}"),
        step("list", "GET /json", &[("depth", "json /queue/depth"), ("tag", "header X-Tag")]),
        write,
        asserting(step("read", "GET /dav/7", &[]), "json /key == {{key}}"),
    ];
    let cleanup = vec![step("delete", "DELETE /dav/{{depth}}", &[])];
    let report = prober().probe_debug(&transaction(nginx.at, steps, cleanup)).await;
    assert_eq!(text_of(&report.sample), "pass");
    let names: Vec<_> = report.steps.iter().map(|step| &step.name).collect();
    assert_eq!(names, ["login", "account", "list", "write", "read", "delete"]);
    assert!(report.steps.iter().all(|step| step.finding == "pass" && !step.took.is_zero()));
    assert_eq!(nginx.read("dav/7"), None);
    let notes = report.notes.join("\n");
    assert!(notes.contains("json /key == {{key}}: true"), "{notes}");
    assert!(!notes.contains("sesame") && !notes.contains("opaque"), "{notes}");
}

#[tokio::test]
async fn a_failure_names_its_step_and_the_cleanup_still_runs() {
    let (shop, prober) = (shop().await, prober());
    let mut echo = asserting(step("pay", "POST /echo", &[]), "body == x");
    echo.request.headers = pairs(&[("Accept", "{{key}} {{id}}")]);
    let mut header = step("pay", "GET /", &[]);
    header.request.headers = pairs(&[("X-Lines", "{{lines}}")]);
    let lines = step("create", "POST /carts", &[("id", "json /id"), ("lines", "json /lines")]);
    let null = step("create", "POST /carts", &[("none", "json /none"), ("id", "json /id")]);
    let never = step("never", "GET /never", &[]);
    for (steps, want, requests) in [
        (vec![create(), step("pay", "GET /broken", &[]), never], "status: pay: status 500", 3),
        (
            vec![asserting(create(), "json /id == 1")],
            r#"content: create: json /id == 1: got "{{id}}""#,
            2,
        ),
        (vec![create(), echo], r#"content: pay: body == x: got "{{key}} {{id}}""#, 3),
        (vec![lines, header], "content: pay: headers[X-Lines]: {{lines}} has a line break", 2),
        (vec![null], "content: create: cannot extract none from json /none", 2),
    ] {
        let spec = transaction(shop.at, steps, vec![delete()]);
        expect_of(&prober, spec, &format!("assert {want}")).await;
        prober.finish().await;
        let seen = shop.take_lines();
        assert_eq!(
            (seen.len(), seen.last().map(String::as_str)),
            (requests, Some(DELETED)),
            "{want}"
        );
    }
}

#[tokio::test]
async fn the_cleanup_runs_after_a_timeout_and_when_the_probe_is_dropped() {
    let (shop, prober) = (shop().await, prober());
    let spec =
        transaction(shop.at, vec![create(), step("pay", "GET /silent", &[])], vec![delete()]);
    let brief = Arc::new(ProbeSpec { timeout: 4 * SHORT, ..spec.clone() });
    let probe = async || {
        let sample = prober.probe(brief.clone()).await;
        prober.finish().await;
        (sample, shop.take_lines())
    };
    let (sample, requests) = retry_while_late(probe, |(sample, _)| is_late(&sample.finding)).await;
    assert!(text_of(&sample).starts_with("first_byte timeout: pay: no response"), "{sample:?}");
    assert_eq!(requests, ["POST /carts", "GET /silent", DELETED]);

    let is_waiting = async {
        while shop.requests.lock().expect("no panic").len() < 2 {
            tokio::time::sleep(ms(5)).await;
        }
    };
    tokio::select! {
        sample = prober.probe(Arc::new(spec)) => panic!("{sample:?}"),
        () = is_waiting => {}
    }
    prober.finish().await;
    assert_eq!(shop.take_lines(), ["POST /carts", "GET /silent", DELETED]);
}

#[tokio::test]
async fn the_next_probe_waits_for_the_cleanup() {
    let (shop, prober) = (shop().await, prober());
    let spec =
        transaction(shop.at, vec![create()], vec![step("other", "GET /other", &[]), delete()]);
    for _ in 0..2 {
        expect_of(&prober, spec.clone(), "pass").await;
    }
    prober.finish().await;
    assert_eq!(shop.take_lines(), ["POST /carts", "GET /other", DELETED].repeat(2));
}

#[tokio::test]
async fn a_cleanup_step_that_fails_or_is_skipped_changes_nothing_else() {
    let shop = shop().await;
    let findings = |report: &holdfast_probe::ProbeReport| {
        report.steps.iter().map(|step| step.finding.clone()).collect::<Vec<_>>()
    };
    let cleanup = vec![step("hang", "GET /silent", &[]), step("err", "GET /broken", &[]), delete()];
    let spec = ProbeSpec { timeout: 6 * SHORT, ..transaction(shop.at, vec![create()], cleanup) };
    let report = prober().probe_debug(&spec).await;
    assert_eq!(text_of(&report.sample), "pass");
    assert_eq!(findings(&report), ["pass", "fail", "fail", "pass"]);
    assert!(report.notes.iter().any(|note| note.contains("err: status 500")), "{report:?}");
    assert_eq!(shop.take_lines().last().map(String::as_str), Some(DELETED));

    let taken = step("create", "POST /taken", &[("id", "json /id")]);
    let cleanup = vec![delete(), step("logout", "POST /logout", &[])];
    let report = prober().probe_debug(&transaction(shop.at, vec![taken], cleanup)).await;
    assert_eq!(findings(&report), ["fail", "skip", "pass"]);
    assert_eq!(shop.take_lines(), ["POST /taken", "POST /logout"]);
}
