//! The main job with real programs at both ends: nginx dies, and a client of unbound reaches the standby.

use std::path::Path;

use anyhow::{Context as _, Result};
use holdfast_tests::lab::Host;
use holdfast_tests::manifest::{BRISK, Service, WEB};
use holdfast_tests::poll;
use holdfast_tests::process::{Process, run};
use holdfast_tests::recursor::{Kind, Recursor, Root};
use holdfast_tests::scenario::{FAILOVER, NAME, SHOP, bare_scenario};

/// Starts an nginx that answers every request with its name.
fn nginx(host: &Host, name: &str, dir: &Path) -> Result<Process> {
    let config = dir.join(format!("{name}.conf"));
    let text = format!(
        "daemon off; master_process off; pid {name}.pid; events {{}}
         http {{ access_log off; server {{ listen 80; return 200 {name}; }} }}"
    );
    std::fs::write(&config, text)?;
    let mut command = host.command("nginx");
    command.args(["-e", "stderr", "-p"]).arg(dir).arg("-c").arg(&config);
    Process::start(name, &mut command, &dir.join(format!("{name}.log")))
}

#[test]
fn a_client_of_unbound_follows_nginx_to_the_standby_and_back() -> Result<()> {
    bare_scenario(|scene| {
        let (dir, agents) = (scene.dir().to_path_buf(), scene.cluster.addresses());
        let endpoints =
            [("primary", [10, 77, 0, 23].into(), 80), ("standby", [10, 77, 0, 24].into(), 80)];
        let [first, second] = endpoints.map(|(name, address, _)| scene.lab.host(name, address));
        let (first, second) = (first?, second?);
        let (primary, standby) =
            (nginx(&first, "primary", &dir)?, nginx(&second, "standby", &dir)?);
        let shop = Service { name: SHOP, endpoints: &endpoints, check: WEB, failover: BRISK };
        scene.cluster.apply(&shop.to_yaml())?;
        let root = Root::start(&mut scene.lab, &dir, &agents)?;
        let unbound = Recursor::start(&mut scene.lab, &dir, Kind::Unbound, &agents)?;

        let client = &scene.cluster.client;
        let await_page = |expected: &str| {
            poll::until_equal("the client's page", FAILOVER, &expected.to_owned(), || {
                let address =
                    unbound.ask(client, &["-t", "A", NAME])?.pop().context("no address")?;
                run(client.command("curl").args(["-sSf", "-m", "2", "--noproxy", "*", &address]))?
                    .ok()
            })
        };
        await_page("primary")?;
        drop(primary);
        await_page("standby")?;
        let primary = nginx(&first, "primary", &dir)?;
        await_page("primary")?;
        Ok((primary, standby, root, unbound))
    })
}
