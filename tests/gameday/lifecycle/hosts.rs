//! The procedures of "Add, replace and repair hosts".

use anyhow::{Context as _, Result, ensure};
use holdfast_tests::guide::Guide;
use holdfast_tests::package::token_in;

use super::server::{Server, address};
use super::wait_for;
use super::world::World;

const PAGE: &str = "guides/maintain-a-cluster";

pub(super) fn join(server: &Server, token: &str) -> Result<()> {
    let [_, join] = Guide::read(PAGE)?.under("Add a host")?;
    server.follow(&join, &[("TOKEN", token)]).map(drop)
}

fn add(world: &mut World, server: Server) -> Result<()> {
    let [create_token, _] = Guide::read(PAGE)?.under("Add a host")?;
    let token = token_in(&world.operator()?.sh(&create_token)?)?;
    let joined = join(&server, &token);
    world.agents.push(server);
    joined
}

fn remove(world: &World, server: &Server) -> Result<()> {
    let [remove] = Guide::read(PAGE)?.under("Remove a host")?;
    world.operator()?.follow(&remove, &[("NAME", server.name.as_str())])?;
    let member = world.operator()?.host.address;
    let ask = format!("holdfast access can-i administer --endpoint {member}:7444");
    wait_for("the removed host to lose its access", || {
        ensure!(server.sh(&ask).is_err(), "{} is still an admin", server.name);
        Ok(())
    })
}

pub(super) fn wipe(world: &mut World) -> Result<()> {
    let wiped = world.agents.remove(0);
    wiped.sh("systemctl stop holdfast; rm -r /var/lib/holdfast; systemctl start holdfast")?;
    let change = format!(
        "holdfast pause --for 1m --reason test --yes --timeout 5s --endpoint {}:7444",
        wiped.host.address
    );
    wait_for("the empty agent", || {
        wiped.sh("curl --noproxy 127.0.0.1 --silent --fail http://127.0.0.1:7480/healthz")
    })?;
    ensure!(wiped.sh(&change).is_err(), "the empty agent accepts changes");
    remove(world, &wiped)?;
    let [reset] = Guide::read(PAGE)?.under("Reset a host")?;
    wiped.sh(&reset)?;
    add(world, wiped)?;
    world.update_delegation()
}

pub(super) fn replace_all(world: &mut World) -> Result<()> {
    for _ in 0..world.agents.len() {
        let region = world.agents[0].region;
        let new = world.boot(region)?;
        add(world, new)?;
        world.collect_backups()?;
        let old = world.agents.remove(0);
        remove(world, &old)?;
        world.update_delegation()?;
        world.await_members()?;
        world.log(&format!("{} is replaced", old.name));
    }
    Ok(())
}

pub(super) fn change_address(world: &mut World) -> Result<()> {
    let [change] = Guide::read(PAGE)?.under("Change a host's address")?;
    let server = world.agents.first_mut().context("no agent runs")?;
    let old = server.host.address.to_string();
    server.host.move_to(address(99))?;
    let new = server.host.address.to_string();
    let variables = [("NAME", server.name.as_str()), ("OLD", old.as_str()), ("NEW", new.as_str())];
    server.follow(&change, &variables)?;
    world.update_delegation()
}
