//! Host-name endpoints at signed apexes, as a validating resolver sees them.

use std::os::unix::fs::PermissionsExt as _;

use anyhow::{Result, ensure};
use holdfast_tests::manifest::{BRISK, WEB};
use holdfast_tests::scenario::{EU, NAME, US};
use holdfast_tests::site::HTTP;
use holdfast_tests::{Scene, binary, poll, scenario};

use super::{COMPACT, HASHED, LIMIT, Said, awaits, manifest, sign};

/// Sets what the load balancer's name resolves to at each agent. No other resolver answers.
fn resolve(scene: &Scene, addresses: [&str; 3]) -> Result<()> {
    for (place, addresses) in addresses.into_iter().enumerate() {
        let lines = addresses.split_whitespace().map(|ip| [ip, " lb.cloud.test\n"].concat());
        std::fs::write(scene.dir().join(format!("hosts{place}")), String::from_iter(lines))?;
    }
    Ok(())
}

/// Restarts each agent with a hosts file of its own.
fn isolate_resolvers(scene: &mut Scene) -> Result<()> {
    let (dir, binary) = (scene.dir().to_owned(), binary::holdfast()?);
    std::fs::write(dir.join("resolv.conf"), "nameserver 127.0.0.9\n")?;
    for place in 0..3 {
        let (wrapper, dir, binary) =
            (dir.join(format!("agent{place}")), dir.display(), binary.display());
        let mounts = format!(
            "mount --bind {dir}/hosts{place} /etc/hosts; mount --bind {dir}/resolv.conf /etc/resolv.conf"
        );
        std::fs::write(
            &wrapper,
            format!(
                "#!/bin/sh\nexec unshare -m sh -ec '{mounts}; exec \"$@\"' - '{binary}' \"$@\"\n"
            ),
        )?;
        std::fs::set_permissions(&wrapper, std::fs::Permissions::from_mode(0o755))?;
        scene.cluster.set_binary(place, &wrapper);
        scene.cluster.kill9(place)?;
        scene.cluster.start_node(place)?;
    }
    scene.cluster.await_ready()
}

/// A service whose standby is answered by name, and probed at another address.
fn service(id: &str, name: &str) -> String {
    format!(
        "apiVersion: holdfast/v1
kind: Service
metadata: {{ name: {id} }}
spec:
  dns: {{ name: {name}, ttl: 1s }}
  pools:
    - {{ name: eu, endpoints: [{{ name: eu, address: '{EU}:{HTTP}' }}] }}
    - {{ name: us, endpoints: [{{ name: us, address: 'lb.cloud.test:443', probe_address: '{US}:{HTTP}' }}] }}
  checks: [{{ name: check, {WEB} }}]
  failover: {{ {BRISK} }}
"
    )
}

fn both_apexes(scene: &Scene, kind: &str, addresses: &[&str]) -> Result<()> {
    let validated = Said::new("NOERROR", true, addresses);
    ["hf.test", "hg.test"].into_iter().try_for_each(|apex| awaits(scene, apex, kind, &validated))
}

#[test]
fn signed_apexes_follow_a_load_balancer_and_survive_a_resolver_outage() -> Result<()> {
    scenario(|scene| {
        resolve(scene, ["192.0.2.10 2001:db8::10"; 3])?;
        isolate_resolvers(scene)?;
        let _above = sign(scene, HASHED)?;
        let zone = manifest("hf.test", COMPACT, &scene.cluster.addresses());
        scene
            .cluster
            .apply(&format!("{zone}    - {{ name: '@', type: ALIAS, data: {NAME} }}\n"))?;
        scene.cluster.apply(&[service("shop", NAME), service("apex", "hg.test")].join("---\n"))?;
        both_apexes(scene, "A", &[&EU.to_string()])?;
        both_apexes(scene, "AAAA", &[])?;

        scene.eu.kill()?;
        both_apexes(scene, "A", &["192.0.2.10"])?;
        both_apexes(scene, "AAAA", &["2001:db8::10"])?;

        // Whichever agent can still resolve the name keeps it current for all.
        resolve(scene, ["192.0.2.11", "", ""])?;
        both_apexes(scene, "A", &["192.0.2.11"])?;
        resolve(scene, ["", "192.0.2.12", ""])?;
        both_apexes(scene, "A", &["192.0.2.12"])?;

        resolve(scene, [""; 3])?;
        poll::until("the outage in status", LIMIT, || {
            let status = scene.cluster.cli(&["status"])?.stdout;
            ensure!(status.contains("cannot resolve lb.cloud.test"), "{status}");
            Ok(())
        })?;
        (0..3).try_for_each(|place| scene.cluster.kill9(place))?;
        scene.cluster.start_node(2)?;
        let last = holdfast_tests::dns::Answer::of(&[[192, 0, 2, 12].into()]);
        ["hf.test", "hg.test"]
            .into_iter()
            .try_for_each(|apex| scene.cluster.await_answer(&[2], apex, &last))
    })
}
