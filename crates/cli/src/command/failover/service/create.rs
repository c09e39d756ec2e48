//! `holdfast service create`: writes the manifest of a simple failover service, and applies it.

use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use holdfast_types::time::millis;
use holdfast_types::{DnsName, PoolName, RegionName, ServiceId};
use serde_json::Value;

use crate::command::failover::endpoint::AddressArg;
use crate::command::monitoring::alert::label;
use crate::command::resources::export::{self, Language};
use crate::command::resources::{apply, diff, history};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize::parse_duration;
use crate::manifest::{self, Manifest};
use crate::output::Format;
use crate::session::{Outcome, Session};
use crate::stale_reads::existing;

/// The `confirm` gap of a new check. Three failures at this gap fit into a second, with the decision.
const CONFIRM: Duration = Duration::from_millis(300);

/// Arguments of `service create`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  \
    holdfast service create shop --dns shop.svc.example.com \\\n    \
    --pool eu=203.0.113.21:80 --pool us=203.0.113.22:80 --check http:/healthz")]
pub(crate) struct Args {
    /// Name of the new service, as `name` or `namespace/name`.
    service: ServiceId,
    /// DNS name that clients resolve; it must be in a zone of the cluster unless --external is given.
    #[arg(long, value_name = "DNS-NAME", required_unless_present = "external")]
    dns: Option<DnsName>,
    /// Leave DNS to other name servers, so that no zone and no name is needed.
    #[arg(long)]
    external: bool,
    /// Pool and its endpoints; repeatable, the preferred pool first. NAME@REGION also sets its region.
    #[arg(long = "pool", required = true, value_name = "NAME=ADDRESS:PORT[,...]")]
    pools: Vec<PoolArg>,
    /// Health check: tcp, http[:PATH] or https[:PATH].
    #[arg(long, default_value = "tcp", value_name = "CHECK")]
    check: CheckArg,
    /// Keep an idle connection to detect a crash at once; it blocks a server that serves one connection at a time
    /// [default: true for HTTP, false for TCP].
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    watch_connection: Option<bool>,
    /// Time between probes [default: 10s].
    #[arg(long, value_parser = parse_duration, value_name = "DURATION")]
    interval: Option<Duration>,
    /// TTL of the DNS answer [default: 30s].
    #[arg(long, value_parser = parse_duration, value_name = "DURATION")]
    ttl: Option<Duration>,
    /// Label of the service, such as team=payments; repeatable.
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = label)]
    labels: Vec<(String, String)>,
    /// Print the manifest, and create nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    note: history::Note,
}

#[derive(Debug, Clone)]
struct PoolArg {
    name: PoolName,
    region: Option<RegionName>,
    addresses: Vec<String>,
}

impl FromStr for PoolArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, addresses) =
            text.split_once('=').ok_or("write NAME=ADDRESS:PORT, such as eu=203.0.113.21:80")?;
        let (name, region) = name.split_once('@').map_or((name, None), |(a, b)| (a, Some(b)));
        let checked = |address: &str| AddressArg::from_str(address).map(|_| address.to_owned());
        Ok(Self {
            name: name.parse().map_err(|error| format!("{error}"))?,
            region: region
                .map(str::parse::<RegionName>)
                .transpose()
                .map_err(|error| format!("{error}"))?,
            addresses: addresses.split(',').map(checked).collect::<Result<_, _>>()?,
        })
    }
}

#[derive(Debug, Clone)]
struct CheckArg {
    protocol: String,
    path: Option<String>,
}

impl FromStr for CheckArg {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        let (protocol, path) = text.split_once(':').map_or((text, None), |(a, b)| (a, Some(b)));
        match (protocol, path) {
            ("http" | "https", Some(path)) if path.starts_with("//") => Err(
                "each endpoint is probed at its own address; write only the path: http:/healthz",
            ),
            ("http" | "https", Some(path)) if !path.starts_with('/') => {
                Err("the path must start with a slash, such as http:/healthz")
            }
            ("http" | "https", _) | ("tcp", None) => {
                Ok(Self { protocol: protocol.to_owned(), path: path.map(str::to_owned) })
            }
            _ => Err("write tcp, http:/PATH or https:/PATH; other checks need a manifest"),
        }
    }
}

/// Creates the service. Errors: a different service of this name exists.
pub(super) async fn run(args: &Args, session: &Session) -> Outcome {
    let (id, text) = (&args.service, args.manifest());
    let document = parsed(id, &text)?;
    if args.dry_run {
        return match session.out.format {
            Format::Json => export::print(session, &document, Language::Json),
            _ => session.out.raw(&text).map(|()| Exit::Success),
        };
    }
    let mut client = session.client()?;
    let stored = existing(super::get(&client, id, false).await)?.and_then(|it| it.service);
    if stored.is_some() {
        let (page, differs) = diff::compared(&mut client, std::slice::from_ref(&document)).await?;
        if differs {
            session.out.aside(&page);
            let message = format!("cannot create service {id}: it exists with other settings");
            return Err(Failure::error(message).next(format!("holdfast edit service {id}")));
        }
    }
    // Revision 0 only creates, so a concurrent change is never overwritten.
    let revision = stored.map_or(0, |entry| entry.revision);
    let client = args.note.on(client.apart()).await?;
    apply::declare_if(&client, &document, Some(revision), &args.note, session).await
}

fn parsed(id: &ServiceId, text: &str) -> Result<Manifest, Failure> {
    let invalid = |why: String| {
        Failure::usage(format!("cannot create service {id}: {why}"))
            .next("correct the arguments; nothing was sent")
    };
    let documents = manifest::parse(text, manifest::Format::Yaml, Path::new(""));
    let documents = documents.map_err(|error| match error {
        manifest::ManifestError::Impossible { error, .. } => invalid(error.to_string()),
        manifest::ManifestError::Shape { message, .. } => invalid(message),
        other => invalid(other.to_string()),
    })?;
    documents.into_iter().next().ok_or_else(|| invalid("its manifest is empty".to_owned()))
}

impl Args {
    /// The manifest in YAML, without the keys that keep their defaults.
    fn manifest(&self) -> String {
        let span = |key: &str, value: Option<Duration>| match value.map(millis) {
            Some(ms) if ms.is_multiple_of(1000) => format!(", {key}: {}s", ms / 1000),
            Some(ms) => format!(", {key}: {ms}ms"),
            None => String::new(),
        };
        let mut lines = vec!["apiVersion: holdfast/v1".to_owned(), "kind: Service".to_owned()];
        let name = quoted(self.service.name());
        let labels = self.labels.iter().map(|(key, it)| format!("{}: {}", quoted(key), quoted(it)));
        let labels = match labels.collect::<Vec<_>>().join(", ") {
            none if none.is_empty() => none,
            labels => format!(", labels: {{ {labels} }}"),
        };
        lines.push(match self.service.namespace() {
            ServiceId::DEFAULT_NAMESPACE => format!("metadata: {{ name: {name}{labels} }}"),
            other => format!("metadata: {{ name: {name}, namespace: {}{labels} }}", quoted(other)),
        });
        let name = self.dns.iter().map(|name| format!("name: {}", quoted(name.as_str())));
        let dns: Vec<String> = name.chain(self.external.then(|| "external: true".into())).collect();
        let (dns, ttl) = (dns.join(", "), span("ttl", self.ttl));
        lines.push(format!("spec:\n  dns: {{ {dns}{ttl} }}\n  pools:"));
        for PoolArg { name, region, addresses } in &self.pools {
            lines.push(format!("    - name: {}", quoted(name.as_str())));
            lines.extend(region.iter().map(|it| format!("      region: {}", quoted(it.as_str()))));
            lines.push("      endpoints:".to_owned());
            lines.extend(addresses.iter().zip(1..).map(|(address, number)| {
                let (name, address) = (quoted(&format!("{name}-{number}")), quoted(address));
                format!("        - {{ name: {name}, address: {address} }}")
            }));
        }
        let CheckArg { protocol, path } = &self.check;
        let path = path.as_ref().map(|path| format!(", path: {}", quoted(path)));
        let (path, interval) = (path.unwrap_or_default(), span("interval", self.interval));
        // The default gap is a tenth of the interval, which may be shorter.
        let is_slow = self.interval.is_none_or(|interval| interval / 10 > CONFIRM);
        let confirm = span("confirm", is_slow.then_some(CONFIRM));
        // Only HTTP lets a server decline an idle connection.
        let watches = self.watch_connection.unwrap_or(protocol != "tcp");
        let watch = if watches { ", watch_connection: true" } else { "" };
        let keys = format!("name: {protocol}, type: {protocol}{path}{interval}{confirm}{watch}");
        lines.push(format!("  checks:\n    - {{ {keys} }}\n"));
        lines.join("\n")
    }
}

/// A YAML string that is never read as a number, a boolean or syntax.
fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: Args,
    }

    #[test]
    fn a_pool_has_a_region_only_if_one_is_given() {
        let line = "create shop --dns shop.test --pool main@eu=192.0.2.1:80 --pool us=192.0.2.2:80";
        let Line { args } = Line::parse_from(line.split_whitespace());
        let pools = manifest::sample::service(&args.manifest()).pools;
        assert_eq!(pools[0].name.as_str(), "main");
        assert_eq!(pools[0].region.as_ref().map(RegionName::as_str), Some("eu"));
        assert_eq!(pools[1].region, None);
        for pool in ["main@", "@eu", "main@eu@us"] {
            assert!(format!("{pool}=192.0.2.1:80").parse::<PoolArg>().is_err(), "{pool}");
        }
    }

    #[test]
    fn new_checks_confirm_quickly_and_tcp_holds_a_connection_only_on_request() {
        for (options, want) in [
            ("", "type: tcp, confirm: 300ms }"),
            ("--watch-connection", "type: tcp, confirm: 300ms, watch_connection: true }"),
            ("--check http --watch-connection=false", "type: http, confirm: 300ms }"),
            ("--check https", "type: https, confirm: 300ms, watch_connection: true }"),
            ("--check http --interval 1s", "type: http, interval: 1s, watch_connection: true }"),
        ] {
            let line = format!("create shop --dns shop.test --pool eu=192.0.2.1:80 {options}");
            let Line { args } = Line::parse_from(line.split_whitespace());
            let text = args.manifest();
            assert!(text.contains(want) && parsed(&args.service, &text).is_ok(), "{text}");
        }
    }
}
