//! External services on agents without DNS: the decision URL, a real HAProxy, and the guide to both.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use holdfast_tests::cluster::{Build, Cluster, LIMIT};
use holdfast_tests::guide::{Guide, shell_blocks};
use holdfast_tests::lab::{Host, Lab};
use holdfast_tests::manifest::{BRISK, Service, WEB};
use holdfast_tests::process::{Process, run};
use holdfast_tests::scenario::{EU, NAME, ONE_REGION, SHOP, Scene, US, logs, staged};
use holdfast_tests::{holdfast, poll};
use holdfast_wire::pb::v1 as pb;

const HAPROXY: Guide = Guide(include_str!("../../../docs/guides/haproxy.md"));
const TRIAL: &str = include_str!("../../../docs/start/beside-your-dns.md");
const URL_PORT: u16 = 7490;
/// The digest is that of the token `test`.
const SECTION: &str = "[decision]\nlisten = '0.0.0.0:7490'\nhaproxy_listen = '0.0.0.0:7491'\n\
    haproxy_tokens = ['9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08']\n";
const DEFAULTS: &str =
    "defaults\n mode http\n timeout connect 2s\n timeout client 10s\n timeout server 10s\n";

/// Three agents without a DNS listener or a zone, and two sites that respond with their names.
struct Trial {
    cluster: Cluster,
    eu: Option<Process>,
    _us: Process,
}

fn haproxy(host: &Host, name: &str, dir: &Path, sections: &str) -> Result<Process> {
    let config = dir.join(format!("{name}.cfg"));
    std::fs::write(&config, format!("global\n maxconn 100\n nbthread 1\n{DEFAULTS}{sections}"))?;
    let mut command = host.command("haproxy");
    Process::start(name, command.args(["-db", "-f"]).arg(config), &dir.join(format!("{name}.log")))
}

/// The manifest of `shop` over both sites, with this in place of its `dns` key.
fn shop(dns: &str, failover: &str) -> String {
    let endpoints = [("eu", EU, 80), ("us", US, 80)];
    let text = Service { name: SHOP, endpoints: &endpoints, check: WEB, failover }.to_yaml();
    text.replace(&format!("dns: {{ name: {NAME}, ttl: 1s }}"), dns)
}

fn trial(test: impl FnOnce(&mut Trial, &Path) -> Result<()>) -> Result<()> {
    let (dir, mut lab) = (tempfile::tempdir()?, Lab::new()?);
    let dir = dir.path();
    let result = Trial::start(&mut lab, dir).and_then(|mut trial| test(&mut trial, dir));
    result.map_err(|error| anyhow!("{error:#}{}", logs(dir)))
}

impl Trial {
    fn start(lab: &mut Lab, dir: &Path) -> Result<Self> {
        let mut cluster = Cluster::prepare(lab, dir, &ONE_REGION)?;
        cluster.set_sections(SECTION);
        for place in 0..ONE_REGION.len() {
            let node = &cluster.nodes()[place];
            let listener = format!("dns = [\"{}:53\"]\n", node.address());
            std::fs::write(node.config(), cluster.config_text(node).replace(&listener, ""))?;
            cluster.start_node(place)?;
        }
        let mut site = |name: &str, address| {
            let page =
                format!("http-request return status 200 content-type text/plain string {name}");
            haproxy(
                &lab.host(name, address)?,
                name,
                dir,
                &format!("frontend site\n bind :80\n {page}\n"),
            )
        };
        let (eu, us) = (site("eu", EU)?, site("us", US)?);
        cluster.await_ready()?;
        cluster.await_newest_rules()?;
        Ok(Self { cluster, eu: Some(eu), _us: us })
    }

    fn create_shop(&self, failover: &str) -> Result<()> {
        self.cluster.apply(&shop("", failover))?;
        for endpoint in ["eu", "us"] {
            self.cluster.await_verdict(0, (SHOP, endpoint), pb::Verdict::Up)?;
        }
        await_statuses(&self.cluster, [200, 503])
    }

    /// Starts HAProxy on the client's host with the backend of a section of its guide.
    fn proxy(&self, dir: &Path, heading: &str) -> Result<Process> {
        let (agent, eu, us) = (self.cluster.addresses()[0], EU.to_string(), US.to_string());
        let mut backend =
            HAPROXY.block(heading, "haproxy")?.replace("10.1.0.4", &agent.to_string());
        for (theirs, ours) in [
            ("TOKEN", "test"),
            ("203.0.113.21", &eu),
            ("203.0.113.22", &us),
            ("203.0.113.31:5432", &format!("{eu}:80")),
            ("203.0.113.32:5432", &format!("{us}:80")),
            ("eu-1", "eu"),
            ("us-1", "us"),
            ("db-1", "eu"),
            ("db-2", "us"),
            ("/db/", "/shop/"),
        ] {
            backend = backend.replace(theirs, ours);
        }
        let (name, rest) = backend.split_once('\n').context("a backend")?;
        let listen = format!("{}\n bind 127.0.0.1:8000\n{rest}", name.replace("backend", "listen"));
        haproxy(&self.cluster.client, "proxy", dir, &listen)
    }

    fn page(&self) -> Result<(u16, String)> {
        self.cluster.client.http((Ipv4Addr::LOCALHOST, 8000).into(), "/")
    }

    /// Waits until several requests in a row through HAProxy reach a site.
    fn await_page(&self, site: &str) -> Result<()> {
        poll::until(&format!("pages from {site}"), LIMIT, || {
            for _ in 0..5 {
                let page = self.page()?;
                ensure!(page == (200, site.to_owned()), "got {page:?}");
            }
            Ok(())
        })
    }

    fn switch_to(&self, pool: &str) -> Result<()> {
        let words = ["failover", SHOP, "--to", pool, "--reason", "a test", "--yes"];
        self.cluster.cli(&words)?.ok().map(drop)
    }
}

/// Waits until every running agent gives these statuses for the pools `eu` and `us`.
fn await_statuses(cluster: &Cluster, expected: [u16; 2]) -> Result<()> {
    cluster.running().into_iter().try_for_each(|place| {
        let agent = SocketAddr::from((cluster.addresses()[place], URL_PORT));
        let status = |pool| cluster.client.http(agent, &format!("/served/shop/pool/{pool}"));
        poll::until_equal("the statuses", LIMIT, &expected, || {
            Ok([status("eu")?.0, status("us")?.0])
        })
    })
}

#[test]
fn haproxy_and_the_url_follow_agents_without_dns_also_after_a_restart_without_quorum() -> Result<()>
{
    trial(|trial, dir| {
        trial.create_shop(BRISK)?;
        let _proxy = trial.proxy(dir, "Configure HAProxy")?;
        trial.await_page("eu")?;

        let (shared, done) = (&*trial, AtomicBool::new(false));
        std::thread::scope(|scope| {
            let load = scope.spawn(|| {
                while !done.load(Ordering::Relaxed) {
                    let page = shared.page()?;
                    ensure!(page.0 == 200, "a request failed during a planned switch: {page:?}");
                }
                Ok(())
            });
            let switched = shared.switch_to("us").and_then(|()| shared.await_page("us"));
            let back = ["failback", SHOP, "--reason", "a test", "--yes"];
            let back = switched.and_then(|()| shared.cluster.cli(&back)?.ok());
            let back = back.and_then(|_| shared.await_page("eu"));
            done.store(true, Ordering::Relaxed);
            load.join().map_err(|_| anyhow!("the load panicked"))?.and(back)
        })?;

        trial.eu = None;
        await_statuses(&trial.cluster, [503, 200])?;
        trial.await_page("us")?;

        ensure!(trial.cluster.terminate(0)?.success(), "the agent did not stop cleanly");
        trial.cluster.kill9(1)?;
        trial.cluster.kill9(2)?;
        trial.cluster.start_node(0)?;
        await_statuses(&trial.cluster, [503, 200])?;
        let agent = (trial.cluster.addresses()[0], URL_PORT).into();
        ensure!(trial.cluster.client.http(agent, "/not-served/shop/pool/eu")?.0 == 200);
        Ok(())
    })
}

#[test]
fn commands_plans_and_drills_work_without_a_zone() -> Result<()> {
    const PLAN: &str = "apiVersion: holdfast/v1\nkind: Plan\nmetadata: { name: away }\n\
        spec: { services: [shop], from: eu, to: us, steps: [{ type: switch }, { type: verify }] }\n";
    const DRILL: &str = "apiVersion: holdfast/v1\nkind: Drill\nmetadata: { name: first }\n\
        spec: { services: [shop], fault: { pool: eu } }\n";
    trial(|trial, _| {
        trial.create_shop(BRISK)?;
        let says = |words: &str| trial.cluster.cli(&words.split(' ').collect::<Vec<_>>())?.ok();
        for words in [
            "status",
            "status shop",
            "explain shop",
            "service list",
            "service get shop",
            "failover shop --dry-run",
            "override set shop --pin us --for 5m --reason test --dry-run",
            "export",
        ] {
            let said = says(words)?;
            ensure!(!said.is_empty() && !said.contains(".invalid"), "{words}:\n{said}");
        }
        let doctor = trial.cluster.cli(&["doctor"])?.stdout;
        let of_dns = |line: &&str| {
            ["dns", "keys", "services", "readiness"].iter().any(|it| line.starts_with(it))
        };
        let results: Vec<_> =
            doctor.lines().filter(of_dns).map(|line| line.split_whitespace().nth(1)).collect();
        ensure!(results.len() >= 4 && results.iter().all(|it| *it == Some("ok")), "{doctor}");
        trial.cluster.apply(DRILL)?;
        let said = says("drill run first --wait")?;
        ensure!(said.contains("SUCCEEDED") && said.contains("not queried"), "{said}");
        await_statuses(&trial.cluster, [200, 503])?;
        trial.cluster.apply(PLAN)?;
        says("plan run away --reason test --yes --wait")?;
        await_statuses(&trial.cluster, [503, 200])
    })
}

#[test]
fn an_external_writer_is_served_only_under_a_lease() -> Result<()> {
    trial(|trial, dir| {
        trial.create_shop("exclusive: { lease: 5s }")?;
        let _proxy = trial.proxy(dir, "Exclusive services")?;
        trial.await_page("eu")?;
        trial.cluster.kill9(1)?;
        trial.cluster.kill9(2)?;
        await_statuses(&trial.cluster, [503, 503])?;
        poll::until("HAProxy to refuse", LIMIT, || {
            ensure!(trial.page().is_err(), "it still reaches the writer");
            Ok(())
        })?;
        trial.cluster.revive()?;
        trial.await_page("eu")
    })
}

#[test]
fn a_service_leaves_dns_and_returns_while_its_url_is_served_over_tls() -> Result<()> {
    let scene = Scene::around(|lab, dir| {
        let mut cluster = Cluster::prepare(lab, dir, &ONE_REGION)?;
        cluster.set_sections(
            "[decision]\nlisten = '0.0.0.0:7490'\ncert = '../pki/a1.pem'\nkey = '../pki/a1.key'\n\
             tokens = ['9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08']\n",
        );
        cluster.launch(&Build::under_test()?)
    })?;
    staged(scene, |scene| {
        scene.declare_shop()?;
        let get = |cluster: &Cluster, query: &str| {
            let url =
                format!("https://{}:{URL_PORT}/served/shop/pool/eu{query}", cluster.addresses()[0]);
            let mut curl = cluster.client.command("curl");
            curl.args([
                "-sS",
                "-m",
                "5",
                "--noproxy",
                "*",
                "-w",
                " %{http_code}",
                &url,
                "--cacert",
            ]);
            run(curl.arg(cluster.pki.join("ca.pem")))?.ok()
        };
        let cluster = &mut scene.cluster;
        let served = get(cluster, "?token=test")?;
        ensure!(served.ends_with(" 200") && get(cluster, "")?.ends_with(" 401"), "{served}");

        let lost = cluster.apply(&shop("", BRISK)).err().context("the name was dropped")?;
        ensure!(format!("{lost:#}").contains("dns.external: true"), "{lost:#}");
        cluster.apply(&shop(&format!("dns: {{ name: {NAME}, external: true }}"), BRISK))?;
        poll::until("DNS to deny the name", LIMIT, || {
            let answer = cluster.ask(0, NAME)?;
            ensure!(format!("{answer:?}").contains("NXDomain"), "{answer:?}");
            Ok(())
        })?;
        let said = cluster.cli(&["explain", NAME])?.ok()?;
        ensure!(said.contains("external service shop"), "{said}");
        ensure!(cluster.replace_node(0)?, "the agent was not replaced");
        // The decision is marked as stale until the new process has reached a quorum.
        let first = get(cluster, "?token=test")?.replace(r#","stale":true"#, "");
        ensure!(first == served, "the decision changed from {served} to {first}");
        cluster.await_ready()?;
        poll::until_equal("a current decision", LIMIT, &served, || get(cluster, "?token=test"))?;
        scene.declare_shop()
    })
}

#[test]
fn the_trial_beside_your_dns_works_word_for_word() -> Result<()> {
    let (dir, mut lab) = (tempfile::tempdir()?, Lab::new()?);
    let (dir, host) = (dir.path(), lab.host("newcomer", Ipv4Addr::new(10, 77, 0, 60))?);
    std::os::unix::fs::symlink(holdfast()?, dir.join("holdfast"))?;
    let script =
        format!("trap 'kill $(jobs -pr) || true' EXIT\n{}", shell_blocks(TRIAL.lines()).concat());
    let mut command = host.command("bash");
    command.args(["-euo", "pipefail", "-c", &script]).current_dir(dir).env("no_proxy", "*");
    command.env("PATH", format!("{}:{}", dir.display(), std::env::var("PATH")?));
    let mut shell = Process::start("guide", &mut command, &dir.join("guide.log"))?;
    let (ended, said) = (shell.ended(Duration::from_secs(180))?, shell.said());
    ensure!(ended.success(), "{ended}: {said}");
    let mut rest = said.as_str();
    for expected in [
        r#""pool":"eu","served":true"#,
        "503 Service Unavailable",
        r#""pool":"us","served":true"#,
        "\nus\n",
        "\neu\n",
    ] {
        rest = rest.split_once(expected).with_context(|| format!("no {expected:?} in\n{said}"))?.1;
    }
    Ok(())
}
