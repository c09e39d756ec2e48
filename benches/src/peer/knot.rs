//! Knot DNS: an authoritative server with a worker per thread, the fastest of those with a zone database.

use std::process::Command;

use anyhow::{Context as _, Result};

use super::{Served, Speaks};
use crate::encrypted::Encrypted;
use crate::process::{Launch, require};

/// What starts it: one worker of each kind, errors alone in its log, no journal of the zones.
pub(crate) fn launch(served: &Served<'_>, encrypted: Option<&Encrypted>) -> Result<Launch> {
    launch_with(served, &encrypted.map(listeners).transpose()?.unwrap_or_default())
}

/// The same, with further sections of its configuration.
pub(crate) fn launch_with(served: &Served<'_>, sections: &str) -> Result<Launch> {
    require(&["knotd"])?;
    let home = served.dir.join("knot");
    std::fs::create_dir_all(&home)?;
    let at = home.display();
    let (ip, port) = (served.listen.ip(), served.listen.port());
    let mut config = format!(
        "server:\n  listen: \"{ip}@{port}\"\n  rundir: \"{at}\"\n  udp-workers: 1\n  tcp-workers: 1\n  \
         background-workers: 1\n  tcp-max-clients: 128\nlog:\n  - target: stderr\n    any: error\n\
         database:\n  storage: \"{at}\"\ntemplate:\n  - id: default\n    journal-content: none\n    \
         zonefile-sync: -1\nzone:\n"
    );
    for zone in served.zones {
        let file = zone.write(&home.join("zones"), "")?;
        config.push_str(&format!("  - domain: {}\n    file: \"{}\"\n", zone.apex, file.display()));
    }
    let path = home.join("knot.conf");
    std::fs::write(&path, config + sections)?;
    Ok(Launch::new("knot", "knotd", &served.dir.join("knot.log")).arg("-c").arg(path))
}

/// The encrypted transports of the `knotd` that is started.
pub(super) fn speaks() -> Result<Speaks> {
    require(&["knotd"])?;
    let said = Command::new("knotd").arg("--version").output().context("cannot start knotd")?;
    let said = String::from_utf8_lossy(&said.stdout);
    speaks_as(&said).with_context(|| format!("no version in what `knotd --version` says: {said}"))
}

/// Sockets of QUIC came with 3.3, and TLS with 3.4.
fn speaks_as(said: &str) -> Option<Speaks> {
    let mut numbers = said.lines().next()?.rsplit(' ').next()?.split('.').map(str::parse::<u32>);
    let version = (numbers.next()?.ok()?, numbers.next()?.ok()?);
    Some(Speaks { tls: version >= (3, 4), quic: version >= (3, 3) })
}

fn listeners(Encrypted { listen, cert, key }: &Encrypted) -> Result<String> {
    let Speaks { tls, quic } = speaks()?;
    let mut text = format!(
        "server:\n  cert-file: \"{}\"\n  key-file: \"{}\"\n",
        cert.display(),
        key.display()
    );
    for (transport, _) in [("tls", tls), ("quic", quic)].iter().filter(|(_, spoken)| *spoken) {
        text.push_str(&format!("  listen-{transport}: \"{}@{}\"\n", listen.ip(), listen.port()));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_tells_the_transports() {
        let of = |said| speaks_as(said).map(|Speaks { tls, quic }| (tls, quic));
        assert_eq!(of("knotd (Knot DNS), version 3.2.6\n"), Some((false, false)));
        assert_eq!(of("knotd, Knot DNS 3.3.10\n"), Some((false, true)));
        assert_eq!(of("knotd, Knot DNS 3.10.0\n"), Some((true, true)));
        assert_eq!(of("no such option\n"), None);
    }
}
