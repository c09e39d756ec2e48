//! A run that is killed leaves no host behind.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use holdfast_tests::lab::Lab;
use holdfast_tests::process::Process;
use holdfast_tests::reaper::Reaper;

#[test]
fn the_reaper_removes_its_own_hosts_with_their_processes() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut lab = Lab::new()?;
    let own = lab.host("own", Ipv4Addr::new(203, 0, 113, 1))?;
    let other = lab.host("other", Ipv4Addr::new(203, 0, 113, 2))?;
    let log = dir.path().join("log");
    let mut server =
        own.inside(|| Process::start("a server", own.command("sleep").arg("600"), &log))?;

    drop(Reaper::for_namespaces(&own.namespace)?);
    server.ended(Duration::from_secs(10))?;
    let left = [own, other].map(|host| Path::new("/run/netns").join(host.namespace).exists());
    ensure!(left == [false, true], "{left:?}");
    Ok(())
}
