//! Guides that combine Holdfast with other tools, and the manual's templates, run against one real agent.

use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::{Result, ensure};
use holdfast_tests::cluster::Cluster;
use holdfast_tests::dns::Answer;
use holdfast_tests::guide::Reader;
use holdfast_tests::lab::Lab;
use holdfast_tests::process::Process;
use holdfast_tests::site::Site;
use holdfast_tests::{manifest, workspace};

mod backups;
mod canary;
mod capacity;
mod encryption;
mod on_call;
mod policies;
mod templates;

const SHOP: &str = "shop.hf.test";
const FIRST: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 101);
const SECOND: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 102);

/// Returns a page's text with the test's addresses and paths, and with these replacements, which must all apply.
fn adapt(text: &str, replacements: &[(&str, &str)]) -> Result<String> {
    let mut text = text
        .replace("example.test", manifest::ZONE)
        .replace("192.0.2.10", &FIRST.to_string())
        .replace("198.51.100.10", &SECOND.to_string())
        .replace("/usr/share/holdfast", &workspace().join("deploy").to_string_lossy());
    for (from, to) in replacements {
        ensure!(text.contains(from), "{from:?} is not in\n{text}");
        text = text.replace(from, to);
    }
    Ok(text)
}

/// Creates the service `shop` with these two pools, and waits until the first one serves.
fn shop(lab: &mut Lab, cluster: &Cluster, dir: &Path, pools: [&str; 2]) -> Result<[Site; 2]> {
    let sites = [
        Site::start(lab, (pools[0], FIRST), dir, None)?,
        Site::start(lab, (pools[1], SECOND), dir, None)?,
    ];
    cluster.apply(&manifest::zone(&cluster.addresses()))?;
    let reader = Reader { host: cluster.client.clone(), dir };
    reader.does(&format!(
        "holdfast service create shop --dns {SHOP} --pool {}={FIRST}:80 --pool {}={SECOND}:80 \
         --check http:/ --interval 1s --ttl 1s",
        pools[0], pools[1]
    ))?;
    reader.does_until("holdfast endpoint list", |out| out.matches("UP").count() == 2)?;
    await_shop(cluster, FIRST)?;
    Ok(sites)
}

fn await_shop(cluster: &Cluster, address: Ipv4Addr) -> Result<()> {
    cluster.await_answer(&[0], SHOP, &Answer::of(&[address]))
}

/// Runs a script that must exit with this status and print this text.
fn fails(reader: &Reader<'_>, script: &str, status: u8, text: &str) -> Result<()> {
    std::fs::write(reader.dir.join("failing.sh"), script)?;
    let out = reader.does("bash -e failing.sh 2>&1 || echo \"status $?.\"")?;
    ensure!(out.contains(&format!("status {status}.")) && out.contains(text), "{script}\n{out}");
    Ok(())
}

/// Starts Prometheus on the reader's host, with these rules and one target in the region `eu`.
fn prometheus(reader: &Reader<'_>, rules: &str, target: &str) -> Result<Process> {
    let config = format!(
        "global: {{ scrape_interval: 250ms, evaluation_interval: 250ms }}\nrule_files: [rules.yml]\n\
         scrape_configs: [{{ job_name: test, static_configs: [{{ targets: ['{target}'], labels: {{ region: eu }} }}] }}]\n"
    );
    std::fs::write(reader.dir.join("prometheus.yml"), config)?;
    std::fs::write(reader.dir.join("rules.yml"), rules)?;
    let mut command = reader.host.command("prometheus");
    command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]);
    Process::start(
        "prometheus",
        command.current_dir(reader.dir),
        &reader.dir.join("prometheus.log"),
    )
}
