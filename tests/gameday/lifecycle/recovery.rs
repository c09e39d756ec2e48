//! The runbooks: those of the alerts, a lost quorum, and a lost cluster.

use anyhow::{Result, ensure};
use holdfast_tests::guide::{Guide, has_steps, shell_blocks};
use holdfast_tests::package::token_in;
use holdfast_tests::workspace;

use super::server::Server;
use super::workload::{Group, context_of};
use super::world::{REGIONS, World};
use super::{copy, wait_for};

const CLUSTER: (&str, &str) = ("CLUSTER", "holdfast");

pub(super) fn run_alert_runbooks(world: &World) -> Result<()> {
    let operator = world.operator()?;
    let address = operator.host.address.to_string();
    let group = if world.has_regions { "--in eu" } else { "--in global" };
    for entry in workspace().join("docs/runbooks").read_dir()? {
        let page = std::fs::read_to_string(entry?.path())?;
        if !has_steps(&page) {
            let script = shell_blocks(page.lines()).concat();
            operator.sh(&script.replace("203.0.113.11", &address).replace("--in eu", group))?;
        }
    }
    Ok(())
}

/// Takes most hosts out of the cluster. With region groups, only `eu` keeps its own quorum.
fn take_majority(world: &mut World) -> Vec<Server> {
    let regions: &[&str] =
        if world.has_regions { &["eu", "us", "ap", "us", "ap"] } else { &["eu", "us"] };
    let mut lost = Vec::new();
    for region in regions {
        let index = world.agents.iter().position(|agent| agent.region == *region);
        lost.push(world.agents.remove(index.expect("every region has its hosts")));
    }
    lost
}

pub(super) fn lose_quorum(world: &mut World) -> Result<()> {
    let page = Guide::read("runbooks/lost-quorum")?;
    let [look] = page.steps(1)?;
    let [recover] = page.steps(2)?;
    let [rebuild] = page.steps(3)?;
    let [create_token, join, promote] = page.steps(4)?;
    let [check] = page.steps(5)?;
    let writers = world.workload.writers()?;
    world.collect_backups()?;
    let lost = take_majority(world);
    let names: Vec<String> = lost.iter().map(|server| server.name.clone()).collect();
    let regions: Vec<&'static str> = lost.iter().map(|server| server.region).collect();
    drop(lost);

    let operator = world.operator()?;
    wait_for("a recommendation", || {
        let advice = operator.sh(&look)?;
        ensure!(advice.contains("has the newest log"), "{advice}");
        Ok(())
    })?;
    if let Some(intact) = world.workload.groups.get(1) {
        wait_for("the status of the region that has a quorum", || {
            let status = operator.sh("holdfast status")?;
            ensure!(status.contains(&intact.service("shop")), "{status}");
            Ok(())
        })?;
    }
    override_offline(world)?;
    operator.follow(&recover, &[CLUSTER])?;
    if world.has_regions {
        for region in &REGIONS[1..] {
            operator.follow(&rebuild, &[CLUSTER, ("REGION", *region)])?;
        }
    }
    let token = token_in(&operator.follow(&create_token, &[("LOST", names.join(" ").as_str())])?)?;
    for region in regions {
        let server = world.boot(region)?;
        server.follow(&join, &[("TOKEN", token.as_str())])?;
        world.agents.push(server);
    }
    for name in world.learners("global")? {
        world.operator()?.follow(&promote, &[("NAME", name.as_str())])?;
    }
    world.update_delegation()?;
    world.await_members()?;
    world.operator()?.sh(&check)?;
    for (group, before) in world.workload.groups.iter().zip(&writers) {
        let has_stayed = world.workload.writer(group)?.site == before.site;
        ensure!(has_stayed, "the writer of {} failed over, although it was healthy", group.name);
    }
    if let Some(intact) = world.workload.groups.get(1) {
        let kept_writing = world.workload.writer(intact)? == writers[1];
        ensure!(kept_writing, "the writer of {} stopped, although it had a quorum", intact.name);
    }
    Ok(())
}

/// Moves the web service to its other site and back, with the key that `init` created.
fn override_offline(world: &World) -> Result<()> {
    let [pin, look, clear] = Guide::read("runbooks/wrong-answer")?.steps(4)?;
    let operator = world.operator()?;
    let workload = &world.workload;
    let name = workload.groups[0].dns_name("shop");
    let active = workload.site_of(&name)?;
    let standby = 1 - active;
    copy(
        &world.dir.join("keep-offline/override.key"),
        &operator.machine.path("/root/override.key"),
    )?;
    operator.sh(&pin.replace("--pin us", &format!("--pin {}", workload.sites[standby].region)))?;
    workload.await_site(&name, standby)?;
    operator.sh(&look)?;
    operator.sh(&clear)?;
    workload.await_site(&name, active)
}

pub(super) fn restore(world: &mut World) -> Result<()> {
    let page = Guide::read("runbooks/lost-cluster")?;
    let [restore] = page.steps(2)?;
    let [join, redirect] = page.steps(3)?;
    let [check] = page.steps(4)?;
    let [name_writer] = page.under("Name the writer")?;
    // The hourly backups may predate the services. The restore must choose these among them.
    for Group { name, .. } in &world.workload.groups {
        let file = format!("/var/backups/holdfast/{name}.backup");
        world.operator()?.sh(&format!("holdfast backup create {file} --in {name}"))?;
    }
    world.collect_backups()?;
    world.agents.clear();

    world.boot_all()?;
    let first = &world.agents[0];
    for dir in ["backups", "keep-offline"] {
        copy(&world.dir.join(dir), &first.machine.path("/root").join(dir))?;
    }
    let token = token_in(&first.follow(&restore, &[])?)?;
    for agent in &world.agents[1..] {
        agent.follow(&join, &[("TOKEN", token.as_str())])?;
    }
    if world.has_regions {
        first.follow(&restore, &[])?;
    }
    world.update_delegation()?;
    let workload = &world.workload;
    let address = first.host.address.to_string();
    for site in &workload.sites {
        let context = context_of(site);
        site.follow(&redirect, &[("ADDRESS", address.as_str()), ("CONTEXT", context.as_str())])?;
    }
    workload.restart_guards()?;
    world.await_members()?;
    let audit = first.sh(&check)?;
    ensure!(audit.contains("all disks are lost"), "{audit}");
    for group in &workload.groups {
        let (writer, _) = workload.last_write(group)?;
        let service = group.service("billing");
        let variables =
            [("SERVICE", service.as_str()), ("POOL", workload.sites[writer.site].region)];
        wait_for("the writer's endpoint", || first.follow(&name_writer, &variables))?;
    }
    Ok(())
}
