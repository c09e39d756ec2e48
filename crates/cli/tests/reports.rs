//! From an imported objective to a report that is verified without the agent: the binary is asked.

use serde_json::{Value, json};

#[expect(dead_code, reason = "other tests need more of it")]
mod sandbox;

use sandbox::Sandbox;

/// Attempts until the audit store has a record.
const ATTEMPTS: usize = 200;

/// As Windows saves it.
const OPENSLO: &str = "\u{feff}apiVersion: openslo/v1\r\nkind: SLO\r\n\
    metadata: { name: orders, labels: { vendor: acme } }\r\nspec:\r\n  service: shop\r\n  \
    indicator:\r\n    spec:\r\n      ratioMetric:\r\n        \
    bad: { metricSource: { type: Holdfast, spec: { sli: events } } }\r\n        \
    total: { metricSource: { type: Holdfast, spec: { sli: events } } }\r\n  \
    timeWindow: [ { duration: 4w, isRolling: true } ]\r\n  budgetingMethod: Occurrences\r\n  \
    objectives: [ { target: 0.99 } ]\r\n";

fn save(sandbox: &Sandbox, file: &str, text: impl AsRef<[u8]>) {
    std::fs::write(sandbox.dir.path().join(file), text).expect("it can be written");
}

fn saved(sandbox: &Sandbox, file: &str) -> String {
    std::fs::read_to_string(sandbox.dir.path().join(file)).expect("it was written")
}

fn data(sandbox: &Sandbox, line: &str) -> Value {
    serde_json::from_str(&sandbox.printed(line, "json")).expect("it is JSON")
}

#[track_caller]
fn fails(sandbox: &Sandbox, line: &str, words: &str) {
    let done = sandbox.run(line);
    let said = String::from_utf8([done.stdout, done.stderr].concat()).expect("it prints text");
    assert!(done.status.code() == Some(1) && said.contains(words), "{line}: {said}");
}

#[test]
fn an_imported_objective_is_simulated_reported_and_verified() {
    let sandbox = Sandbox::prepared();
    let run = |line: &str| sandbox.printed(line, "table");
    let agent = sandbox.start();
    save(&sandbox, "open.yaml", OPENSLO);
    save(&sandbox, "slo.yaml", run("slo import open.yaml"));
    run("apply -f all.yaml slo.yaml");
    save(&sandbox, "again.yaml", run("slo export --openslo"));
    assert_eq!(run("slo import again.yaml"), saved(&sandbox, "slo.yaml"));

    run("slo events orders --total 1000 --bad 5");
    let mut tried = (0..ATTEMPTS).map(|_| data(&sandbox, "slo simulate orders --target 99.9"));
    let tried = tried.find(|one| one["tried"]["raw"]["bad"] == 5.0).expect("it is recorded");
    let remaining = |terms: &str| tried[terms]["adjusted"]["remaining"].clone();
    assert_eq!([remaining("declared"), remaining("tried")], [json!(0.5), json!(-4.0)]);

    let report = "report --period this-year --vendor acme";
    assert_eq!(data(&sandbox, report)["objectives"][0]["raw_percent"], 99.5);
    fails(&sandbox, "report --vendor other", "name one of these: acme");
    fails(&sandbox, "report --period 2020", "no record from before the end of 2020");
    let files = ["a.md", "a.html", "a.csv", "a.json"];
    for file in files {
        run(&format!("{report} --out {file}"));
    }
    run("audit export --out audit.jsonl");
    drop(agent);

    for file in files {
        assert!(run(&format!("report verify {file} --audit audit.jsonl")).starts_with("OK"));
    }
    let log = saved(&sandbox, "audit.jsonl");
    let windows = format!("\u{feff}{}", log.replace('\n', "\r\n"));
    save(&sandbox, "16.jsonl", Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes)));
    run("report verify a.md --audit 16.jsonl");
    save(&sandbox, "better.md", saved(&sandbox, "a.md").replace("99.5 %", "99.9 %"));
    fails(&sandbox, "report verify better.md --audit audit.jsonl", "DIFFERS better.md, line 9");
    save(&sandbox, "edited.jsonl", log.replace("\"bad\":5000", "\"bad\":1000"));
    fails(&sandbox, "report verify a.md --audit edited.jsonl", "was edited");
    save(&sandbox, "short.jsonl", log.lines().next().expect("it has records"));
    fails(&sandbox, "report verify a.md --audit short.jsonl", "ends before record");
}
