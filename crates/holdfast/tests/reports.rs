//! From an imported objective to a report that is verified without the agent: the binary is asked.

use serde_json::{Value, json};

use crate::sandbox::Sandbox;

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
#[ignore = "slow; .ci/long runs it"]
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
    fails(&sandbox, "report --vendor other", "choose one of these: acme");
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
    let spare = data(&sandbox, "report verify a.md --audit audit.jsonl --group-audit eu=eu.jsonl");
    assert!(spare["warnings"].to_string().contains("not based on the log of group eu"), "{spare}");
    fails(&sandbox, "report --period this-year --audit audit.jsonl --service far", "--in GROUP");
    run("report --period this-year --audit audit.jsonl --service far --service shop --out mix.md");
    assert!(
        saved(&sandbox, "mix.md")
            .lines()
            .next()
            .is_some_and(|top| top.contains("(no records of far)"))
    );
    run("report verify mix.md --audit audit.jsonl");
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

    let early = log.lines().take_while(|line| !line.contains("\"bad\":5000"));
    save(&sandbox, "early.jsonl", Vec::from_iter(early).join("\n"));
    run("report --period this-year --audit early.jsonl --out early.md");
    fails(&sandbox, "report verify early.md --audit audit.jsonl", "INCOMPLETE early.md");
}

/// Copies what the release with the first formulas wrote.
///
/// Its log has an incident and a change of no single service, a lost verdict, and a lowered target.
fn with_first_reports() -> Sandbox {
    let sandbox = Sandbox::new();
    save(&sandbox, "audit.jsonl", include_str!("first_reports/audit.jsonl"));
    save(&sandbox, "acme.md", include_str!("first_reports/acme.md.txt"));
    save(&sandbox, "acme.csv", include_str!("first_reports/acme.csv"));
    sandbox
}

#[test]
fn reports_of_the_first_formulas_still_verify() {
    let sandbox = with_first_reports();
    for file in ["acme.md", "acme.csv"] {
        let found = data(&sandbox, &format!("report verify {file} --audit audit.jsonl"));
        assert_eq!(found["verified"], true, "{found}");
    }
}

/// The release 7adf2b14 wrote the file, from the same log.
#[test]
fn reports_of_the_third_formulas_still_verify() {
    let sandbox = with_first_reports();
    save(&sandbox, "third.html", include_str!("first_reports/third.html.txt"));
    let found = data(&sandbox, "report verify third.html --audit audit.jsonl");
    assert_eq!(found["verified"], true, "{found}");
}

/// The release 9d7a6a0d wrote the file, from the same log.
#[test]
fn reports_of_the_fourth_formulas_still_verify() {
    let sandbox = with_first_reports();
    save(&sandbox, "fourth.md", include_str!("first_reports/fourth.md.txt"));
    let found = data(&sandbox, "report verify fourth.md --audit audit.jsonl");
    assert_eq!(found["verified"], true, "{found}");
}

#[test]
fn a_signature_names_its_signer_and_fits_only_its_report_and_authority() {
    let sandbox = with_first_reports();
    let run = |line: &str| sandbox.printed(line, "table");
    run("ca init --cluster c");
    run("ca issue user ada");
    run("ca init --cluster c --dir other");
    run("report sign acme.md");
    let report = saved(&sandbox, "acme.md");
    save(&sandbox, "mailed.md", report.replace('\n', "\r\n"));
    let found = data(&sandbox, "report verify mailed.md --signature acme.md.sig");
    assert_eq!(found["signed_by"], "user ada of cluster c");
    let both = run("report verify acme.md --signature acme.md.sig --audit audit.jsonl");
    assert!(both.starts_with("OK") && both.contains("SIGNED acme.md by user ada"), "{both}");
    save(&sandbox, "better.md", report.replace("57.2794", "99.9999"));
    for (line, words) in [
        ("verify better.md --signature acme.md.sig", "not a signature of this report"),
        ("verify acme.md --signature acme.md.sig --ca other/ca.pem", "cannot trust acme.md.sig"),
        ("verify acme.md --signature acme.csv", "is not a signature, or is damaged"),
        ("sign acme.md", "cannot write acme.md.sig"),
        ("sign audit.jsonl", "parameter block at the end of the report"),
    ] {
        fails(&sandbox, &format!("report {line}"), words);
    }
}
