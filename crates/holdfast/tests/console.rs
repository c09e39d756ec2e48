//! The pages and forms of `holdfast ui`, in a cluster with a region group. End-to-end tests add a browser.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::Stdio;

use holdfast_testkit::process::KillOnDrop;

use crate::regions::{self, ends, json, until};
use crate::sandbox::Sandbox;
use crate::teams;

/// A service without a zone or a name.
const EXTERNAL: &str = r#"
apiVersion: holdfast/v1
kind: Service
metadata: { name: mesh, labels: { kind: outside } }
spec:
  pools: [{ name: one, endpoints: [{ name: e1, address: "127.0.1.1:80" }] }]
  checks: [{ name: beat, type: heartbeat, ttl: 1h }]
"#;

/// A running console, and the cookie of its first link.
struct Console {
    process: KillOnDrop,
    host: String,
    home: String,
    cookie: String,
}

impl Console {
    fn start(sandbox: &Sandbox, options: &str) -> Self {
        let mut command = sandbox.command(&format!("ui --port 0 {options}"));
        let process = KillOnDrop(command.stdout(Stdio::piped()).spawn().expect("it starts"));
        let [host, home, cookie] = <[String; 3]>::default();
        let mut console = Self { process, host, home, cookie };
        let output = BufReader::new(console.process.0.stdout.as_mut().expect("it is piped"));
        let line = output.lines().next().expect("a line").expect("text");
        let link = line.split_once("http://").and_then(|(_, link)| link.split_once('/'));
        let (host, first) = link.expect("a link");
        console.host = host.to_owned();
        let welcome = console.send("GET", &format!("/{first}"), "");
        let cookie = header(&welcome, "set-cookie").split(';').next().expect("a value");
        (console.home, console.cookie) = (header(&welcome, "location").into(), cookie.into());
        console
    }

    fn send(&self, method: &str, page: &str, form: &str) -> String {
        let Self { host, home, cookie, .. } = self;
        let (mut stream, mut text) = (TcpStream::connect(host).expect("it listens"), String::new());
        let request = format!(
            "{method} {home}{page} HTTP/1.0\r\nhost: {host}\r\norigin: http://{host}\r\n\
             cookie: {cookie}\r\ncontent-length: {}\r\n\r\n{form}",
            form.len()
        );
        stream.write_all(request.as_bytes()).expect("it reads");
        stream.read_to_string(&mut text).expect("it responds");
        text.replace("&#38;", "&")
    }

    #[track_caller]
    fn expect(&self, (method, page, form): (&str, &str, &str), status: u16) -> String {
        let response = self.send(method, page, form);
        let is_expected = response.starts_with(&format!("HTTP/1.0 {status}"));
        assert!(is_expected, "{page} {form}: {}", words(&response));
        response
    }

    /// Returns a page, which must show no problem.
    #[track_caller]
    fn page(&self, page: &str) -> String {
        let html = self.expect(("GET", page, ""), 200);
        assert!(!html.contains("bad failure"), "{page}: {}", words(&html));
        html
    }

    /// Previews a change, and adds the digest of that preview to its form, as a browser does.
    #[track_caller]
    fn previewed(&self, form: &str) -> String {
        let html = self.page(&format!("change?{form}"));
        let field = html.split_once(r#"name="seen" value=""#);
        let seen = field.and_then(|(_, rest)| rest.split('"').next()).unwrap_or_default();
        format!("{form}&seen={seen}")
    }

    /// Previews a change, makes it, and returns the page to which it leads.
    #[track_caller]
    fn change(&self, form: &str) -> String {
        let response = self.expect(("POST", "change", &self.previewed(form)), 303);
        self.page(header(&response, "location"))
    }
}

fn header<'a>(response: &'a str, name: &str) -> &'a str {
    response.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).expect(name)
}

/// Returns the text of a page without its markup.
fn words(html: &str) -> String {
    let texts = html.split('<').filter_map(|tag| Some(tag.split_once('>')?.1));
    texts.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn has(html: &str, expected: &str) {
    assert!(html.contains(expected) || words(html).contains(expected), "{expected}: {html}");
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn pages_cover_region_groups_and_external_services() {
    let sandbox = &Sandbox::prepared();
    let _agent = regions::start(sandbox);
    std::fs::write(sandbox.dir.path().join("mesh.yaml"), EXTERNAL).expect("writable");
    until(sandbox, "apply -f mesh.yaml", "");
    ends(sandbox, "plan run shop-away --reason r", 0);
    ends(sandbox, "plan run cart-away --reason r", 0);
    ends(sandbox, "incident open <script> --service cart", 0);
    let console = Console::start(sandbox, "--grafana https://grafana.test");
    for (page, expected) in [
        ("", "Incidents 1 open"),
        ("incidents?service=cart", "&#60;script&#62;"),
        ("runs", "run?id=1&in=global"),
        ("runs", "run?id=1&in=eu"),
        ("run?id=1&in=eu", "do=approve-run&id=1&name=cart-away"),
        ("approvals", "run?id=1&in=eu"),
        ("services", "1–3 of 3"),
        ("services?q=car&sort=name", "1–1 of 1"),
        ("services?match=kind%3Doutside", "service?id=mesh"),
        ("service?id=cart", "Traffic to www.cart.test"),
        ("service?id=cart", "https://grafana.test/"),
        ("history?id=cart", "Latest events"),
        ("explain?id=cart", "Routing decision"),
        ("latency?id=cart", "cart"),
        ("impact?id=cart", "cart"),
        ("zones", "cart.test"),
        ("maintenance", "Schedule maintenance"),
        ("receivers", "Notification receivers"),
        ("zone?name=cart.test", "www.cart.test"),
        ("dns?name=www.cart.test", "127.0.1.1"),
        ("audit?in=eu", "cart"),
        ("cluster?in=eu", "a1"),
        ("cluster?in=eu", "diagnostics?in=eu"),
        ("diagnostics", "1 of 1 voters are reachable"),
        ("diagnostics", "mesh no owning team"),
        ("diagnostics?in=eu", "service?id=cart"),
    ] {
        has(&console.page(page), expected);
    }
    for page in ["alerts", "approvals", "outage", "teams", "objectives", "activity", "proof"] {
        console.page(page);
    }
    assert!(!console.page("service?id=mesh").contains("unnamed.invalid"));
    for (page, status) in
        [("service?id=none", 404), ("none", 404), ("run?id=x", 422), ("run?id=1", 422)]
    {
        console.expect(("GET", page, ""), status);
    }
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn forms_change_a_region_group_once_and_only_when_they_are_complete() {
    let sandbox = &Sandbox::prepared();
    let _agent = regions::start(sandbox);
    let console = Console::start(sandbox, "--timeout 30s");
    let overrides =
        || json(sandbox, "override list")["overrides"].as_array().cloned().unwrap_or_default();
    let pin = "do=pin&service=cart&what=two&for=1h&reason=r&request=1";
    has(&console.send("POST", "change", &format!("{pin}&confirm=cart")), "preview has changed");
    let pin = console.previewed(pin);
    for wrong in ["", "&confirm=Cart", "&confirm=cart&for=soon", "&confirm=cart&reason="] {
        console.expect(("POST", "change", &format!("{pin}{wrong}")), 422);
    }
    assert_eq!(overrides().len(), 0);
    for _ in 0..2 {
        console.expect(("POST", "change", &format!("{pin}&confirm=cart")), 303);
    }
    let [pinned] = &overrides()[..] else { panic!("{:?}", overrides()) };
    let cause = format!("because override {} pins pool two (ada: r)", pinned["id"]);
    has(&console.page("service?id=cart"), &cause);
    has(&console.page("activity"), &cause);
    has(&console.page("services?q=pinned"), "pin two, no automatic failover (pinned)");
    let clear = format!("do=clear&service=cart&id={}&reason=r", pinned["id"]);
    for (form, expected) in [
        (&*clear, "The override was cleared"),
        ("do=pause&service=cart&for=1h&reason=r", "the pause of service cart is active"),
        ("do=resume&service=cart&reason=r", "do=pause&service=cart"),
        ("do=silence&service=cart&match=service%3Dcart&name=quiet&for=1h&reason=r", "name=quiet"),
        ("do=unsilence&name=quiet", "The silence has ended"),
        ("do=start-run&name=cart-away&reason=r&confirm=cart-away", "Run 1 of cart-away"),
        ("do=abort-run&id=1&reason=r&confirm=cart-away", "aborted"),
        ("do=open-incident&service=cart&title=slow", "Add note"),
    ] {
        has(&console.change(form), expected);
    }
    let away = &console.previewed("do=pause&service=cart&for=1h&reason=r&back=//other.test");
    assert!(!header(&console.expect(("POST", "change", away), 303), "location").contains("other"));
}

#[test]
fn a_team_sees_and_changes_only_its_own_services() {
    let sandbox = &Sandbox::prepared();
    let _agent = teams::start(sandbox);
    let console = Console::start(sandbox, "--context apples.toml");
    let lists = ["", "services", "alerts", "incidents", "outage", "runs", "teams", "objectives"];
    for page in
        lists.into_iter().chain(["service?id=apples/cart", "impact?id=apples/cart", "diagnostics"])
    {
        let html = console.page(page);
        assert!(!html.contains("plums"), "{page}: {}", words(&html));
    }
    has(&console.page("services"), "1–2 of 2");
    has(&console.page("service?id=apples/cart"), "do=drain");
    assert!(!console.page("").contains("Pause automation"));
    for page in ["service?id=plums/cart", "latency?id=plums/shop", "impact?id=plums/shop"] {
        console.expect(("GET", page, ""), 403);
    }
    console.expect(("POST", "change", "do=pause&service=plums/cart&for=1h&reason=r"), 403);
    let foreign = "do=add-service&name=plums/wiki&external=yes&pools=one=127.0.1.1:80&preview=1";
    console.expect(("POST", "change", foreign), 422);
}

#[test]
#[ignore = "slow; .ci/long runs it"]
fn traffic_forms_move_a_service_only_as_previewed() {
    let sandbox = &Sandbox::prepared();
    let _agent = regions::start(sandbox);
    for (endpoint, row) in [("e1", "127.0.1.1:80,UP"), ("e2", "127.0.2.1:80,UP")] {
        until(sandbox, &format!("endpoint heartbeat cart {endpoint} beat --once"), "");
        until(sandbox, "endpoint list cart -o csv", row);
    }
    let console = Console::start(sandbox, "--timeout 30s");
    let failover = "do=failover&service=cart&to=two&for=1h";
    has(&console.page(&format!("change?{failover}")), "A 127.0.1.1 A 127.0.2.1");
    let outdated = console.previewed(failover);
    ends(sandbox, "override set cart --pin one --for 1h --reason r", 0);
    has(&console.send("POST", "change", &outdated), "preview has changed");
    for (form, button, address) in [
        (failover, "Fail back to one", "127.0.2.1"),
        ("do=failback&service=cart", "Fail over to two", "127.0.1.1"),
        ("do=drain&service=cart&what=e1&for=1h&reason=r", "do=undrain", "127.0.2.1"),
        ("do=undrain&service=cart&what=e1", "Fail over to two", "127.0.1.1"),
    ] {
        let page = console.change(form);
        has(&page, button);
        assert_eq!(page.contains("after a manual failover"), form == failover, "{page}");
        until(sandbox, "dns answer www.cart.test", address);
    }

    let window = "do=add-window&name=racks&effect=drain&reason=r&match=service=cart";
    has(&console.page(&format!("change?{window}")), "Traffic will not move");
    has(&console.page(&format!("change?{window};pool=none")), "match no endpoints");
    has(&console.change(&format!("{window};pool=one")), "drains endpoints");
    until(sandbox, "dns answer www.cart.test", "127.0.2.1");
    let service = console.page("service?id=cart");
    has(&service, "drained by window racks");
    assert!(!service.contains("what=endpoint%2Fe1"), "it offers to drain e1 again");
    has(&console.change("do=delete-window&name=racks"), "window was removed");
}

#[test]
fn a_service_is_added_once_with_the_defaults_of_the_cli_and_never_overwritten() {
    let sandbox = &Sandbox::prepared();
    let _agent = regions::start(sandbox);
    let console = Console::start(sandbox, "--timeout 30s");
    let form = "do=add-service&name=wiki&dns=wiki.cart.test&check=http:/healthz";
    let first = console.previewed(&format!("{form}&pools=eu=127.0.1.1:80&request=1"));
    let rival = console.previewed(&format!("{form}&pools=eu=127.0.2.1:80&request=2"));
    for _ in 0..2 {
        let response = console.expect(("POST", "change", &first), 303);
        assert!(header(&response, "location").starts_with("service?id=wiki"));
    }
    has(&console.expect(("POST", "change", &rival), 422), "service wiki already exists");
    // The command succeeds only if the stored service equals the one that it would create.
    let create =
        "service create wiki --dns wiki.cart.test --check http:/healthz --pool eu=127.0.1.1:80";
    ends(sandbox, create, 0);
}

#[test]
fn previews_explain_invalid_entries_and_a_drain_without_a_standby() {
    let sandbox = &Sandbox::prepared();
    let _agent = regions::start(sandbox);
    let console = Console::start(sandbox, "--timeout 30s");
    console.change("do=add-service&name=wiki&external=yes&pools=eu=127.0.1.1:1%0Aus=127.0.2.1:1");
    let drain = console.page("change?do=add-window&effect=drain&match=service=wiki,pool=eu");
    has(&drain, "No other endpoint is up");
    assert!(!drain.contains("autofocus"), "the warning would scroll out of view");
    for (form, expected) in [
        ("add-service&name=blog&external=yes&pools=eu=127.0.1.1", "the port is missing"),
        ("add-window&match=wiki", "enter labels such as"),
    ] {
        let html = console.send("GET", &format!("change?do={form}"), "");
        has(&html, expected);
        assert!(!html.contains("manifest"), "{}", words(&html));
    }
}
