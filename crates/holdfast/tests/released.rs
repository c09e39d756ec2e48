//! Scripts that read `-o json` and `-o csv` find the keys and columns that they were written for, and the exit codes:
//! the binary is asked, with an agent of its own on loopback.
//!
//! Of what is a message of the API only the first keys are listed here; the others are those of the message, which a
//! test of `src/output/json.rs` holds.
//!
//! The binary also verifies the files that users keep for years, as each release wrote them.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::Value;

#[path = "../../../tests/released/list.rs"]
mod list;

use crate::sandbox::Sandbox;
use list::List;

/// What needs no cluster, in this order.
const ALONE: &[&str] = &[
    "version",
    "ca init --cluster c",
    "ca issue agent a1 --address 127.0.0.1",
    "ca issue user ada",
    "ca issue workload job",
    "secret new-key seal.key",
    "check-config a1.toml",
    "apply --dry-run client -f all.yaml",
];

/// What is asked of the cluster and printed as a document of the command's own, in this order.
const DOCUMENTS: &[&str] = &[
    "apply -f all.yaml",
    "apply --dry-run server -f all.yaml",
    "cluster status",
    "doctor",
    "check run shop health e1 --allow-loopback",
    "tsig add k.test",
    "zone dnssec enable c.test",
    "zone dnssec status c.test",
    "zone dnssec ds c.test",
    "dns ttl lower shop --for 1h --reason r --detach",
    "dns ttl list",
    "dns ttl restore shop",
];

/// What is printed as a message of the API, in this order; `{id}` is the last one that was printed.
const MESSAGES: &[&str] = &[
    "status",
    "explain shop",
    "service get shop",
    "service list",
    "service explain shop",
    "zone get c.test",
    "zone list",
    "tsig list",
    "tsig remove k.test --yes",
    "endpoint register shop eu e2 127.0.0.2:80",
    "endpoint heartbeat shop e2 beat --once",
    "endpoint deregister shop e2 --yes",
    "override set shop --pin eu --for 1h --reason r",
    "override list",
    "override clear {id} --reason r",
    "pause --for 1h --reason r",
    "resume --reason r",
    "cluster members",
    "settings show",
    "settings set --ttl-floor 2s",
    "audit tail --last 3",
    "audit search --limit 3",
    "audit verify",
    "dns answer shop.c.test",
    "dns dump",
    "events --last 3",
];

/// Which of them have rows.
const TABLES: &[&str] = &[
    "cluster status",
    "doctor",
    "zone dnssec status c.test",
    "dns ttl list",
    "status",
    "service get shop",
    "service list",
    "zone list",
    "tsig list",
    "override list",
    "cluster members",
    "settings show",
    "audit tail --last 3",
    "audit search --limit 3",
    "dns dump",
    "events --last 3",
];

/// Parts of the documents that are messages of the API.
const PARTS: &[&str] = &[
    "apply --dry-run client -f all.yaml:.documents[].zone",
    "apply --dry-run client -f all.yaml:.documents[].service",
    "cluster status:.cluster",
    "cluster status:.members[].answer",
];

/// What does not end with 0, for the reasons that there are.
const ENDS: &[&str] = &[
    "fly",
    "service get none",
    "apply --dry-run server --exit-code -f more.yaml",
    "zone delete c.test --yes",
    "cluster transfer-leader --yes --cert job.pem --key job.key",
];

/// What the agent tells over HTTP, which must be well.
pub(crate) fn page(sandbox: &Sandbox, path: &str) -> String {
    let mut stream = TcpStream::connect(sandbox.http).expect("it listens");
    write!(stream, "GET {path} HTTP/1.0\r\n\r\n").expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers with text");
    assert!(answer.starts_with("HTTP/1.0 200 "), "{path}: {answer}");
    answer.split_once("\r\n\r\n").expect("it has a body").1.to_owned()
}

/// The keys of a document, each with what its value is. Nothing is said of a value that may be null.
fn add(list: &mut List, path: &str, value: &Value) {
    let kind = match value {
        Value::Object(map) if !PARTS.contains(&path) => {
            return map.iter().for_each(|(key, value)| add(list, &format!("{path}.{key}"), value));
        }
        Value::Object(_) => "object",
        Value::Array(_) => "list",
        Value::String(_) => "text",
        Value::Number(_) => "number",
        Value::Bool(_) => "bool",
        Value::Null => "",
    };
    let known = list.entry(path.to_owned()).or_insert_with(|| kind.to_owned());
    if known != kind {
        known.clear();
    }
    let items = value.as_array().into_iter().flatten();
    items.for_each(|value| add(list, &format!("{path}[]"), value));
}

/// The columns of a table, each with its place: scripts cut lines by it.
fn add_columns(list: &mut List, line: &str, rows: &str) {
    let columns = rows.lines().next().unwrap_or_default().split(',');
    let placed = (1..).zip(columns);
    list.extend(placed.map(|(place, name)| (format!("{line} -o csv:{name}"), place.to_string())));
}

/// What an agent exports is what `metrics.txt` says, which is made of the sources.
fn check_metrics(page: &str) {
    let told = page.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    let told: BTreeMap<&str, &str> = told.collect();
    for (release, metrics) in list::of_each_release("metrics.txt") {
        let known = metrics.lines().filter_map(|line| line.split_once(" = "));
        let seen = known.filter_map(|(name, kind)| Some((name, kind, *told.get(name)?)));
        let seen: Vec<_> = seen.collect();
        assert!(seen.len() > 20, "{release}: {seen:?}");
        assert!(seen.iter().all(|(_, kind, now)| kind == now), "{release}: {seen:?}");
    }
}

#[test]
fn what_programs_read_is_printed_as_it_was() {
    let sandbox = Sandbox::new();
    let mut list = List::new();
    let ask = |line: &str| -> Value {
        serde_json::from_str(&sandbox.printed(line, "json")).expect("it prints JSON")
    };
    for line in ALONE {
        add(&mut list, &format!("{line}:"), &ask(line));
    }
    let agent = sandbox.start();
    let mut id = String::new();
    for line in DOCUMENTS.iter().chain(MESSAGES) {
        let told = ask(&line.replace("{id}", &id));
        if DOCUMENTS.contains(line) {
            add(&mut list, &format!("{line}:"), &told);
        } else {
            let keys = told.as_object().expect("a message is an object").keys();
            list.extend(keys.map(|key| (format!("{line}:.{key}"), String::new())));
        }
        if TABLES.contains(line) {
            add_columns(&mut list, line, &sandbox.printed(line, "csv"));
        }
        id = told.get("id").map_or(id, Value::to_string);
    }
    let end =
        |line: &str| sandbox.run(line).status.code().map_or("a signal".into(), |c| c.to_string());
    list.extend(ENDS.iter().map(|line| (format!("{line}: ends with"), end(line))));
    assert_eq!(page(&sandbox, "/healthz"), "alive\n");
    let ready: Value = serde_json::from_str(&page(&sandbox, "/readyz")).expect("JSON");
    add(&mut list, "GET /readyz:", &ready);
    let parts = ready.as_array().into_iter().flatten();
    list.extend(parts.map(|part| (format!("GET /readyz:{}", part["part"]), String::new())));
    check_metrics(&page(&sandbox, "/metrics"));
    drop(agent);
    list.insert("status: without an agent ends with".to_owned(), end("status --timeout 1s"));
    list::must_hold("output.txt", &list);
}

/// What verifies the files in `RELEASE/kept`, each with a number of its answer that must not be 0. A signer's
/// certificate is judged at the time of the checkpoint, so the samples outlive it.
const KEPT: &[(&str, &str)] = &[
    ("backup verify whole.backup --sealing-key seal.key", "/contents/dnssec_keys"),
    ("backup verify whole.backup --identity identity.key", "/contents/tsig_keys"),
    ("audit verify --file export.jsonl --checkpoint checkpoint.json --ca ca.pem", "/checkpoints"),
    ("audit verify --proof proof.json --ca ca.pem", "/record/sequence"),
];
/// The same for the releases whose observers sign their votes.
const VOTES: (&str, &str) =
    ("audit verify --votes --file export.jsonl --ca ca.pem", "/votes/signed");

#[test]
fn backups_checkpoints_and_proofs_of_each_release_verify() {
    for (release, export) in list::of_each_release("kept/export.jsonl") {
        let sandbox = Sandbox::new();
        let kept = list::root().join(&release).join("kept");
        for file in std::fs::read_dir(kept).expect("it is a folder") {
            let file = file.expect("an entry can be read");
            let copy = sandbox.dir.path().join(file.file_name());
            std::fs::copy(file.path(), &copy).expect("it can be copied");
            // Git does not keep the mode that a key needs.
            let private = std::fs::Permissions::from_mode(0o600);
            std::fs::set_permissions(copy, private).expect("it is ours");
        }
        let votes = export.contains("observer.certified").then_some(&VOTES);
        for (line, number) in KEPT.iter().chain(votes) {
            let told: Value = serde_json::from_str(&sandbox.printed(line, "json")).expect("JSON");
            let number = told.pointer(number).and_then(Value::as_u64).unwrap_or_default();
            assert!(told["intact"] == true && number > 0, "{release}: {line}: {told}");
        }
    }
}
