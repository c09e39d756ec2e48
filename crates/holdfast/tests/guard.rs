//! `holdfast guard` with real processes, and an agent of its own on loopback: whatever is killed or stopped, the writer ends.

use std::io::Read as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use holdfast_testkit::process::KillOnDrop;
use rustix::process::{Pid, Signal, kill_process};

use crate::sandbox::{Agent, Sandbox, free};

/// The longest wait for a condition, and the pause between two looks.
const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(10);

const SERVICE: &str = r#"
apiVersion: holdfast/v1
kind: Service
metadata: { name: NAME }
spec:
  dns: { name: NAME.c.test }
  pools:
    - { name: eu, endpoints: [{ name: e1, address: "127.0.0.2:80" }] }
    - { name: us, endpoints: [{ name: e2, address: "127.0.0.3:80" }] }
  checks: [{ name: beat, type: heartbeat, ttl: 1h }]
  failover: { mode: manual, exclusive: { lease: LEASE } }
"#;

/// It ignores SIGTERM, and has a child in a session of its own. Both end by themselves after a minute.
///
/// It writes its keeper, itself and the child to the file of its endpoint, and notes processes of the other that exist.
const PROGRAM: &str = r#"
trap '' TERM
for pid in $(cat "$2.pids" 2>/dev/null); do [ ! -e "/proc/$pid" ] || echo "$pid" >>overlap; done
setsid sleep 60 &
echo "$HOLDFAST_ROLE $HOLDFAST_EPOCH" >"$$.role"
echo "$PPID $$ $!" >"$1.new"
mv "$1.new" "$1.pids"
exec sleep 60
"#;

fn process_id(guard: &KillOnDrop) -> i32 {
    guard.0.id().try_into().expect("it is small")
}

fn exit_code(guard: &mut KillOnDrop) -> Option<i32> {
    until("the guard's end", || guard.0.try_wait().expect("it is ours")).code()
}

/// An agent with an exclusive service. Each test has its own name, since guards lock names on the whole machine.
struct Stage {
    sandbox: Sandbox,
    service: String,
    agent: Option<Agent>,
}

impl Stage {
    fn new(name: &str, lease: &str) -> Self {
        Self::in_sandbox(Sandbox::prepared(), name, lease)
    }

    fn in_sandbox(sandbox: Sandbox, name: &str, lease: &str) -> Self {
        let service = format!("{name}{}", std::process::id());
        let agent = Some(sandbox.start());
        let manifest = SERVICE.replace("NAME", &service).replace("LEASE", lease);
        for (file, text) in [("job.yaml", manifest.as_str()), ("program.sh", PROGRAM)] {
            std::fs::write(sandbox.dir.path().join(file), text).expect("it can be written");
        }
        sandbox.printed("apply -f all.yaml job.yaml", "table");
        Self { sandbox, service, agent }
    }

    fn line(&self, endpoint: &str, options: &str) -> String {
        let other = if endpoint == "e1" { "e2" } else { "e1" };
        format!("guard {} {endpoint} {options} -- sh program.sh {endpoint} {other}", self.service)
    }

    fn guard(&self, endpoint: &str, options: &str) -> KillOnDrop {
        let mut command = self.sandbox.command(&self.line(endpoint, options));
        KillOnDrop(command.stdout(Stdio::null()).spawn().expect("it starts"))
    }

    fn read(&self, file: &str) -> Option<String> {
        std::fs::read_to_string(self.sandbox.dir.path().join(file)).ok()
    }

    /// Waits for a run of the endpoint's program other than this one. Returns its keeper, itself and its child.
    fn started(&self, endpoint: &str, former: &[i32]) -> Vec<i32> {
        until("a start of the program", || {
            let text = self.read(&format!("{endpoint}.pids"))?;
            let pids: Vec<i32> = text.split_whitespace().flat_map(str::parse).collect();
            (pids != former).then_some(pids)
        })
    }
}

pub(crate) fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let start = tokio::time::Instant::now();
    let found = std::iter::repeat(()).take_while(|()| start.elapsed() < PATIENCE).find_map(|()| {
        std::thread::park_timeout(PAUSE);
        look()
    });
    found.unwrap_or_else(|| panic!("{what} did not come"))
}

fn signal(pid: i32, signal: Signal) {
    kill_process(Pid::from_raw(pid).expect("a process"), signal).expect("it exists");
}

/// Waits until none of these runs. An orphan may stay a zombie.
fn await_end(pids: &[i32]) {
    let runs = |pid: &i32| {
        let stat = std::fs::read_to_string(Path::new("/proc").join(pid.to_string()).join("stat"));
        stat.is_ok_and(|stat| !stat.contains(") Z "))
    };
    until("the end of the processes", || (!pids.iter().any(runs)).then_some(()));
}

#[test]
fn the_next_writer_starts_only_after_all_processes_of_the_last_have_ended() {
    let stage = Stage::new("move", "2s");
    let (_first, service) = (stage.guard("e1", "--heartbeat beat --grace 300ms"), &stage.service);
    stage.started("e1", &[]);
    let _second = stage.guard("e2", "--heartbeat beat");
    for (line, code, text) in [
        (stage.line("e1", "--standby"), 3, "another guard, or one of its child processes"),
        (stage.line("e3", "--grace 1s"), 1, "e3"),
        (format!("guard {service} e2 -- ./nothing"), 1, "not an executable file"),
        ("guard shop e1 -- true".to_owned(), 3, "the service is not exclusive"),
        (format!("endpoint release {service} e1 --yes"), 3, "not waiting for it to stop writing"),
    ] {
        let done = stage.sandbox.run(&line);
        let said = String::from_utf8_lossy(&done.stderr);
        assert!(done.status.code() == Some(code) && said.contains(text), "{line}: {said}");
    }
    assert_eq!(stage.read("e2.pids"), None);

    let order = format!("override set {service} --pin us --for 1h --reason move --yes");
    until("the order", || stage.sandbox.run(&order).status.success().then_some(()));
    stage.started("e2", &[]);
    assert_eq!(stage.read("overlap"), None, "processes of the old writer existed");
    let epoch = |endpoint| {
        let role = stage
            .read(&format!("{}.role", stage.started(endpoint, &[])[1]))
            .expect("it has started");
        role.trim().strip_prefix("writer ").expect("a writer").parse::<u64>().expect("an epoch")
    };
    assert!(epoch("e1") < epoch("e2"));
    until("the acknowledgement", || {
        let records = stage.sandbox.printed(&format!("audit search --service {service}"), "json");
        records.to_lowercase().contains("released").then_some(())
    });
}

#[test]
fn the_writer_ends_if_its_guard_or_its_keeper_is_killed_or_stopped() {
    let mut stage = Stage::new("fault", "2s");
    let mut guard = stage.guard("e1", "--heartbeat beat");
    let mut pids = stage.started("e1", &[]);

    signal(process_id(&guard), Signal::HUP);
    signal(process_id(&guard), Signal::STOP);
    await_end(&pids);
    signal(process_id(&guard), Signal::CONT);
    pids = stage.started("e1", &pids);

    signal(pids[0], Signal::KILL);
    await_end(&pids);
    assert_eq!(exit_code(&mut guard), Some(1));

    guard = stage.guard("e1", "--heartbeat beat");
    pids = stage.started("e1", &pids);
    signal(process_id(&guard), Signal::KILL);
    await_end(&pids);

    guard = stage.guard("e1", "--standby --grace 0s");
    until("a writer", || {
        pids = stage.started("e1", &pids);
        stage.read(&format!("{}.role", pids[1])).filter(|role| role.starts_with("writer"))
    });
    signal(pids[0], Signal::STOP);
    stage.agent = None;
    await_end(&pids);
    pids = stage.started("e1", &pids);
    assert_eq!(
        stage.read(&format!("{}.role", pids[1])).as_deref(),
        Some("standby \n"),
        "without a quorum"
    );

    signal(process_id(&guard), Signal::TERM);
    assert_eq!(exit_code(&mut guard), Some(0));
    await_end(&pids);
}

impl Stage {
    fn write(&self, file: &str, text: &str) {
        std::fs::write(self.sandbox.dir.path().join(file), text).expect("it can be written");
    }

    fn edit(&self, old: &str, new: &str) {
        self.write("job.yaml", &self.read("job.yaml").expect("it exists").replace(old, new));
        assert!(self.sandbox.run("apply -f job.yaml").status.success());
    }

    fn await_status(&self, text: &str) {
        until(text, || {
            let status = String::from_utf8(self.sandbox.run("status").stdout).ok()?;
            status
                .lines()
                .any(|line| line.starts_with(&self.service) && line.contains(text))
                .then_some(())
        });
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn the_command_switchover_waits_for_the_next_writer() {
    let stage = Stage::new("switch", "2s");
    let _guards = ["e1", "e2"].map(|endpoint| stage.guard(endpoint, "--heartbeat beat --grace 0s"));
    stage.await_status("2/2");
    for writer in ["e2", "e1"] {
        let done = stage.sandbox.run(&format!("switchover {} --reason test --yes", stage.service));
        assert!(done.status.success() && done.stdout.starts_with(writer.as_bytes()), "{done:?}");
    }
    assert_eq!(stage.read("overlap"), None);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_writer_that_keeps_failing_is_down() {
    let stage = Stage::new("crash", "10s");
    stage.edit("ttl: 1h", "ttl: 3s");
    stage.write("program.sh", "while [ ! -e broken ]; do sleep 0.1; done; exit 1");
    let _guard = stage.guard("e1", "--standby --heartbeat beat");
    stage.await_status("1/2");
    stage.write("broken", "");
    stage.await_status("DOWN");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_guard_outlives_its_heartbeat_check() {
    let stage = Stage::new("check", "10s");
    stage.edit("ttl: 1h", "ttl: 3s");
    let mut guard = stage.guard("e1", "--standby --heartbeat beat");
    stage.await_status("1/2");
    stage.edit("name: beat", "name: other");
    (0..70).for_each(|_| std::thread::park_timeout(Duration::from_secs(1)));
    assert_eq!(guard.0.try_wait().expect("it is ours"), None);
}

/// Configures a1, a2 and a3 as one cluster, and returns the only address in the context, a1's.
fn configure_three_agents(sandbox: &Sandbox) -> String {
    let path = |name: &str| sandbox.dir.path().join(format!("{name}.toml"));
    let first: toml::Table =
        std::fs::read_to_string(path("a1")).expect("it exists").parse().expect("TOML");
    let mut configs = vec![("a1", first.clone())];
    let mut members = vec![first["cluster"]["members"][0].clone()];
    for name in ["a2", "a3"] {
        sandbox.printed(&format!("ca issue agent {name} --address 127.0.0.1"), "table");
        let mut config: toml::Table = first.to_string().replace("a1", name).parse().expect("TOML");
        config["node"]["data_dir"] = name.into();
        config["listen"]["dns"] = vec![free().to_string()].into();
        config["listen"]["http"] = free().to_string().into();
        let mut member = config["cluster"]["members"][0].clone();
        for listener in ["peer", "api"] {
            member[listener] = free().to_string().into();
            config["listen"][listener] = member[listener].clone();
        }
        members.push(member);
        configs.push((name, config));
    }
    for (name, mut config) in configs {
        config["cluster"]["members"] = members.clone().into();
        std::fs::write(path(name), config.to_string()).expect("it can be written");
    }
    first["listen"]["api"].as_str().expect("an address").to_owned()
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn a_restarted_guard_and_the_cli_outlive_the_only_agent_that_they_were_given() {
    let sandbox = Sandbox::prepared();
    let only_first = format!("--endpoint {}", configure_three_agents(&sandbox));
    let _others = ["a2", "a3"].map(|name| sandbox.start_as(name, "ca --help"));
    // A busy machine lengthens the elections, which a lease must outlast.
    let mut stage = Stage::in_sandbox(sandbox, "follow", "30s");
    let state = stage.sandbox.dir.path().join("state");
    let options = format!("--heartbeat beat --grace 100ms {only_first}");
    let mut command = stage.sandbox.command(&stage.line("e1", &options));
    command.env("HOLDFAST_STATE_DIR", &state).stdout(Stdio::null());
    let guard = KillOnDrop(command.spawn().expect("it starts"));
    let first_run = stage.started("e1", &[]);
    until("the stored members", || {
        let mut files = std::fs::read_dir(&state).ok()?.flatten();
        let file = files.find(|file| file.file_name().to_string_lossy().contains("members"))?;
        let known: serde_json::Value =
            serde_json::from_slice(&std::fs::read(file.path()).ok()?).ok()?;
        known["roster"]["discovered"].get(1).cloned()
    });
    stage.sandbox.printed("status", "table");

    drop(guard);
    await_end(&first_run);
    stage.agent = None;
    let _guard = KillOnDrop(command.spawn().expect("it starts"));
    stage.started("e1", &first_run);
    stage.sandbox.printed("status", "table");
    let exact = stage.sandbox.run(&format!("status {only_first}"));
    assert_eq!(exact.status.code(), Some(4), "a command asks only the agents in --endpoint");
    for line in ["audit verify", "dns dump", "wait-applied 1"] {
        assert_eq!(
            stage.sandbox.run(line).status.code(),
            Some(4),
            "{line} is about the stopped agent"
        );
    }
}

#[test]
fn a_guard_stops_using_a_replaced_certificate_and_keeps_its_writer() {
    let stage = Stage::new("rotate", "10s");
    let _guard = stage.guard("e1", "--heartbeat beat");
    let writer = stage.started("e1", &[]);
    let mut events = stage.sandbox.command("events --follow");
    let mut events = KillOnDrop(events.stdout(Stdio::piped()).spawn().expect("it starts"));
    events.0.stdout.as_mut().expect("it is piped").read_exact(&mut [0]).expect("a first event");
    // `drop` waits for every connection that was opened with the old certificate.
    for step in ["begin", "reissue", "drop"] {
        stage.sandbox.printed(&format!("ca rotate {step} --timeout 60s --yes"), "table");
    }
    assert!(Path::new("/proc").join(writer[1].to_string()).exists());
    assert_eq!(events.0.try_wait().expect("it is ours"), None);
}

/// Logs each call. `promote` waits until the guard has restarted the program as the writer.
const HOOK: &str = r#"
echo "$HOLDFAST_GUARD $HOLDFAST_ACTION $HOLDFAST_TO_ADDRESSES:$HOLDFAST_TO_PORTS $HOLDFAST_ATTEMPT" >>calls
while [ "$HOLDFAST_ACTION" = promote ] && read -r _ pid _ <"$HOLDFAST_GUARD.pids" && ! grep -q writer "$pid.role"; do
  sleep 0.05
done
echo 0
"#;

const WITHOUT_HOOK: &str = "--standby --heartbeat beat --grace 300ms";
const WITH_HOOK: &str = "--standby --heartbeat beat --grace 300ms --hook sh --hook-arg hook.sh";

/// Starts the guards of e1 and e2 with these options, and declares a switchover hook on them.
fn start_with_guard_hook(stage: &Stage, first: &str, second: &str) -> [KillOnDrop; 2] {
    stage.write("hook.sh", HOOK);
    let hook =
        "{ apiVersion: holdfast/v1, kind: Hook, metadata: { name: roles }, spec: { type: guard } }";
    stage.write("hook.yaml", hook);
    stage.sandbox.printed("apply -f hook.yaml", "table");
    let context = stage.read("context.toml").expect("it exists");
    let guards = [("e1", first), ("e2", second)].map(|(endpoint, options)| {
        stage.sandbox.printed(&format!("ca issue workload {endpoint}"), "table");
        stage.write(&format!("{endpoint}.toml"), &context.replace("ada", endpoint));
        stage.guard(endpoint, &format!("{options} --context {endpoint}.toml"))
    });
    stage.await_status("2/2");
    stage.edit("lease: 5s", "lease: 5s, switchover: { hook: roles, max_lag: 1s }");
    guards
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn status_doctor_and_an_alert_report_a_guard_without_its_hook() {
    let stage = Stage::new("nohook", "5s");
    let _guards = start_with_guard_hook(&stage, WITH_HOOK, WITHOUT_HOOK);
    stage.edit("mode: manual", "mode: enforce");
    stage.await_status("hook fails on e2");
    for (command, expected) in [
        ("status", "no automatic failover (guard hook)"),
        ("doctor", "a guard is missing or cannot run the switchover hook"),
        ("alert list", "RedundancyLost"),
    ] {
        let output = stage.sandbox.run(command);
        assert!(String::from_utf8_lossy(&output.stdout).contains(expected), "{output:?}");
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn each_guard_runs_the_actions_for_its_own_endpoint() {
    let stage = Stage::new("hook", "5s");
    let as_user = stage.sandbox.run(&stage.line("e1", WITH_HOOK));
    assert_eq!(as_user.status.code(), Some(5), "{as_user:?}");

    let [mut first, second] = start_with_guard_hook(&stage, WITH_HOOK, WITH_HOOK);
    stage.sandbox.printed(&format!("switchover {} --reason test --yes", stage.service), "table");
    let expected = ["e2 lag", "e1 demote", "e2 promote", "e2 verify", "e1 rejoin"]
        .map(|call| format!("{call} 127.0.0.3:80 1\n"))
        .concat();
    until("the actions", || stage.read("calls").filter(|calls| calls.ends_with(&expected)));

    signal(process_id(&first), Signal::TERM);
    assert_eq!(exit_code(&mut first), Some(0));
    signal(process_id(&second), Signal::KILL);
    await_end(&[stage.started("e1", &[]), stage.started("e2", &[])].concat());
}
