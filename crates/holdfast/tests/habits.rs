//! What users do out of habit, such as an empty variable or a reader that goes away: the binary is asked.
//!
//! At most one agent runs at a time, on loopback.

use std::process::Stdio;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use crate::sandbox::{Sandbox, free};

/// The longest that a command may take, on a busy machine as well.
const LIMIT: Duration = Duration::from_secs(60);

/// What a user types, what the command reads, its exit code, and what it says.
///
/// A variable may stand before the command. `| true` behind it is a reader that has gone. Words after `!` are not said, and an
/// empty list means that nothing is.
type Row = (&'static str, &'static str, i32, &'static [&'static str]);

const ZONE: &str = "$TTL 60\n@ SOA ns.elsewhere.test. admin 1 3600 600 604800 60\n@ NS ns.elsewhere.test.\n\
                    www A 192.0.2.1\n";

/// As Windows saves it.
const SERVICE: &str = "\u{feff}apiVersion: holdfast/v1\r\nkind: Service\r\nmetadata: { name: shop }\r\nspec:\r\n  \
                       dns: { name: shop.c.test }\r\n  \
                       pools: [{ name: eu, endpoints: [{ name: e1, address: \"{http}\" }] }]\r\n  \
                       checks: [{ name: health, type: http, path: /healthz }]\r\n";

/// Nobody owns it.
const TIER_0: &str = "apiVersion: holdfast/v1\nkind: Service\nmetadata: { name: pay }\nspec:\n  tier: 0\n  \
                      dns: { name: pay.c.test }\n  \
                      pools: [{ name: eu, endpoints: [{ name: e1, address: \"192.0.2.1:80\" }] }]\n  \
                      checks: [{ name: tcp, type: tcp }]\n";

const WITHOUT_AN_AGENT: &[Row] = &[
    ("HOLDFAST_CONTEXT= version", "", 0, &["holdfast "]),
    (
        "HOLDFAST_CONTEXT= status",
        "",
        64,
        &["no agent address is configured", "--endpoint HOST:PORT"],
    ),
    ("HOLDFAST_CONTEXT=/dev/stdin status", "endpoints =\u{a0}[]", 1, &["a no-break space"]),
    // A key stands where the name of its file belongs; in base64 it has no blank.
    ("HOLDFAST_KEY=LS0tLS1CRUdJTi8hunter help --all", "", 0, &["HOLDFAST_KEY", "!hunter"]),
    ("HOLDFAST_KEY=LS0tLS1CRUdJTi8hunter status", "", 1, &["expected a file name", "!hunter"]),
    ("status --plaintext=LS0tLS1CRUdJTi8hunter", "", 64, &["a private key", "!hunter"]),
    ("schema | true", "", 0, &[]),
    ("completion bash | true", "", 0, &[]),
    ("--help | true", "", 0, &[]),
    ("apply --dry-run client -f -", SERVICE, 0, &["service shop is valid", "nothing was sent"]),
    ("apply --dry-run client --strict -f -", SERVICE, 0, &["nothing was sent"]),
    ("apply --dry-run client --strict -f -", TIER_0, 1, &["lacks owner.team", "treats 1 warning"]),
    ("zone import - --zone i.test", "$TTL 60\nwww A 192.0.2.300\n", 1, &["-: line 2: "]),
    (
        "HOLDFAST_CONTEXT= zone import - --zone i.test",
        ZONE,
        64,
        &["no agent address is configured"],
    ),
    ("zone diff -", ZONE, 1, &["no SOA record that names the zone", "--zone example.com"]),
    (
        "check-config /dev/stdin",
        "[node]\nname = \u{201c}a1\u{201d}\n",
        1,
        &["line 2, column 8: the line contains a typographic quote", "next:    correct it"],
    ),
    (
        "check-config /dev/stdin",
        "[probe]\nper_host = \"many\"\n",
        1,
        &["per_host: expected a whole number of at least 0, found \"many\"", "!usize"],
    ),
];

const BEFORE_THE_CLUSTER_IS_FORMED: &[Row] = &[
    ("doctor --quick --timeout 3s", "", 0, &["the cluster is not formed yet", "!plaintext"]),
    ("doctor --quick --timeout 3s --exit-code", "", 2, &["the cluster is not formed yet"]),
];

const WITH_A_LEADER: &[Row] = &[
    ("doctor --quick --exit-code", "", 2, &["losing one more member stops changes", "!not formed"]),
    ("zone import - --zone i.test", ZONE, 0, &["zone i.test applied (revision "]),
    ("status | true", "", 0, &[]),
];

/// A directory with certificates, for the first agent of a cluster whose second one never starts.
pub(crate) fn half() -> Sandbox {
    let sandbox = Sandbox::prepared();
    let file = sandbox.dir.path().join("a1.toml");
    let text = std::fs::read_to_string(&file).expect("it is there");
    let (peer, api) = (free(), free());
    let second =
        format!("{{ name = \"a2\", region = \"us\", peer = \"{peer}\", api = \"{api}\" }}");
    let both = text.replacen(" }]", &format!(" }}, {second}]"), 1);
    assert_ne!(both, text, "its members are a list of tables");
    std::fs::write(&file, both).expect("it can be written");
    sandbox
}

/// The exit code of a command, and all that it says.
async fn run(sandbox: &Sandbox, line: &str, input: &str) -> (Option<i32>, String) {
    let (variable, words) = match line.split_once(' ') {
        Some((first, rest)) if first.contains('=') => (first.split_once('='), rest),
        _ => (None, line),
    };
    let read = words.strip_suffix(" | true");
    let mut command = sandbox.command(read.unwrap_or(words));
    // No other context is the user's own.
    command.env("HOME", sandbox.dir.path()).env_remove("XDG_CONFIG_HOME");
    command.env_remove("HOLDFAST_ENDPOINT").envs(variable);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    if read.is_some() {
        let (reader, closed) = std::io::pipe().expect("a pipe");
        drop(reader);
        command.stdout(closed);
    }
    let mut child = Command::from(command).kill_on_drop(true).spawn().expect("it starts");
    let mut stdin = child.stdin.take().expect("it has one");
    let input = input.replace("{http}", &sandbox.http.to_string());
    // It may end without reading.
    let _ = stdin.write_all(input.as_bytes()).await;
    drop(stdin);
    let done = tokio::time::timeout(LIMIT, child.wait_with_output()).await;
    let done = done.unwrap_or_else(|_| panic!("{line}: does not end")).expect("it is ours");
    let said = [done.stdout, done.stderr].concat();
    (done.status.code(), String::from_utf8(said).expect("it prints text"))
}

async fn check(sandbox: &Sandbox, rows: &[Row]) {
    for (line, input, exit, expected) in rows {
        let (code, said) = run(sandbox, line, input).await;
        assert_eq!(code, Some(*exit), "{line}: {said}");
        assert!(said.is_empty() || !expected.is_empty(), "{line}: {said}");
        for words in *expected {
            match words.strip_prefix('!') {
                Some(words) => assert!(!said.contains(words), "{line}: {said}"),
                None => assert!(said.contains(words), "{line} does not say {words:?}: {said}"),
            }
        }
    }
}

#[tokio::test]
#[ignore = "slow; .ci/long runs it"]
async fn habits_end_as_users_expect() {
    check(&Sandbox::prepared(), WITHOUT_AN_AGENT).await;
    let half = half();
    let agent = half.start_as("a1", "cluster members --timeout 1s");
    check(&half, BEFORE_THE_CLUSTER_IS_FORMED).await;
    drop(agent);
    let whole = Sandbox::prepared();
    let _agent = whole.start();
    check(&whole, WITH_A_LEADER).await;
}
