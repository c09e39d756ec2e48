//! `holdfast service create`: writes the manifest of a simple failover service, and applies it.

use std::path::Path;
use std::time::Duration;

use holdfast_manifest::new_service::{DefaultsVersion, NewCheck, NewPool, NewService};
use holdfast_types::logic_version::FAILURE_RATIO;
use holdfast_types::{DnsName, ServiceId};

use super::first_probe;
use crate::client::Client;
use crate::command::monitoring::alert::label;
use crate::command::resources::export::{self, Language};
use crate::command::resources::{apply, diff, history};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize::parse_duration;
use crate::manifest::{self, Manifest};
use crate::output::{self, Format};
use crate::session::{Outcome, Session};
use crate::stale_reads::existing;
use crate::survey::{MEMBER_TIMEOUT, fetch_cluster};

const TCP_NOTE: &str = "note: a TCP check passes while the port accepts connections, even if the \
    server hangs or returns errors; for a web server, use --check http:/PATH";
const FAST_NOTE: &str = "note: with --fast, even a restart of under a second can move traffic \
    for the hold-down of 5 minutes; drain an endpoint before you restart it";

/// Arguments of `service create`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the new service, as `name` or `namespace/name`.
    service: ServiceId,
    /// DNS name that clients resolve; it must be in a zone of the cluster unless --external is given.
    #[arg(long, value_name = "DNS-NAME", required_unless_present = "external")]
    dns: Option<DnsName>,
    /// Leave DNS to other name servers, so that no zone and no name is needed.
    #[arg(long)]
    external: bool,
    /// Pool and its endpoints; repeatable, the preferred pool first. NAME@REGION sets its region, which
    /// defaults to NAME if the cluster has an agent in such a region. With an HTTP or HTTPS check, the port
    /// defaults to 80 or 443.
    #[arg(long = "pool", required = true, value_name = "NAME=ADDRESS[:PORT][,...]")]
    pools: Vec<NewPool>,
    /// Health check: tcp, http[:PATH] or https[:PATH]. A TCP check misses a server that hangs or returns errors.
    #[arg(long, default_value = "tcp", value_name = "CHECK")]
    check: NewCheck,
    /// Host header and TLS server name of an HTTP or HTTPS check [default: the DNS name].
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// Declare an endpoint down after 600ms of failures instead of 3s, and watch HTTP connections; a brief restart
    /// then causes a failover.
    #[arg(long)]
    fast: bool,
    /// Keep an idle connection to detect a crash at once; it blocks a server that serves one connection at a time
    /// [default: true for HTTP with --fast, otherwise false].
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

/// Creates the service. Errors: a different service of this name exists.
pub(super) async fn run(args: &Args, session: &Session) -> Outcome {
    let mut document = args.build_manifest(DefaultsVersion::Current, &[])?;
    if args.dry_run {
        return Box::pin(print_manifest(args, session)).await;
    }
    let mut client = session.client()?;
    let stored = existing(super::get(&client, &args.service, false).await)?;
    let stored = stored.and_then(|answer| answer.service);
    let revision = stored.as_ref().map(|entry| entry.revision);
    let owner = apply::client_for(&client, &document, &[]);
    if revision.is_some() {
        // The cluster may have had other regions when the service was created.
        let pools = stored.iter().filter_map(|entry| entry.spec.as_ref()).flat_map(|it| &it.pools);
        let regions: Vec<_> =
            pools.filter_map(|it| it.region.clone().filter(|region| *region == it.name)).collect();
        document = manifest_matching_stored_service(args, &regions, &mut client, session).await?;
    } else {
        let mut defaults = DefaultsVersion::Current;
        if fetch_cluster(&owner, false).await?.value.logic_version < FAILURE_RATIO {
            output::note(
                "note: failover.max_failure_percent is omitted until the cluster is upgraded",
            );
            defaults = DefaultsVersion::WithoutFailureRatio;
        }
        document = args.build_manifest(defaults, &cluster_regions(&client).await?)?;
    }
    let client = args.note.on(client.apart()).await?;
    // Revision 0 only creates, so a concurrent change is never overwritten.
    let condition = revision.or(Some(0));
    let exit = apply::declare_if(&client, &document, condition, &args.note, session).await?;
    if revision.is_none() && matches!(session.out.format, Format::Table | Format::Wide) {
        Box::pin(print_check_report(args, &owner, &document)).await;
    }
    Ok(exit)
}

/// Returns the regions of the cluster's agents.
async fn cluster_regions(client: &Client) -> Result<Vec<String>, Failure> {
    let cluster = fetch_cluster(&client.apart().of_all_groups().about(None), false).await?.value;
    Ok(cluster.members.into_iter().map(|member| member.region).collect())
}

/// Prints the manifest, even if no cluster can be reached.
async fn print_manifest(args: &Args, session: &Session) -> Outcome {
    let mut regions = Vec::new();
    if args.pools.iter().any(|pool| pool.region.is_none()) {
        let lookup = async { cluster_regions(&session.client()?).await };
        match tokio::time::timeout(MEMBER_TIMEOUT, lookup).await {
            Ok(Ok(found)) => regions = found,
            _ => output::note(
                "note: the cluster's regions are unknown; write NAME@REGION to set one",
            ),
        }
    }
    match session.out.format {
        Format::Json => export::print(
            session,
            &args.build_manifest(DefaultsVersion::Current, &regions)?,
            Language::Json,
        ),
        _ => session
            .out
            .raw(&args.manifest(DefaultsVersion::Current, &regions))
            .map(|()| Exit::Success),
    }
}

/// Returns the variant that equals the stored service, so that the command stays repeatable across upgrades.
async fn manifest_matching_stored_service(
    args: &Args,
    regions: &[String],
    client: &mut Client,
    session: &Session,
) -> Result<Manifest, Failure> {
    let mut differences = Vec::new();
    for defaults in
        [DefaultsVersion::Current, DefaultsVersion::WithoutFailureRatio, DefaultsVersion::Legacy]
    {
        let document = args.build_manifest(defaults, regions)?;
        let (page, differs) = diff::compared(client, std::slice::from_ref(&document)).await?;
        if differs {
            differences.push(page);
            continue;
        }
        if let Some(page) = differences.first() {
            output::note("note: the service keeps the earlier defaults that it was created with");
            session.out.aside(page);
        }
        return Ok(document);
    }
    session.out.aside(&differences[0]);
    let id = &args.service;
    let message = format!("cannot create service {id}: it exists with other settings");
    Err(Failure::error(message).next(format!("holdfast edit service {id}")))
}

/// Prints the limits of the new service's check, and its first results.
async fn print_check_report(args: &Args, owner: &Client, document: &Manifest) {
    if args.check.is_tcp() {
        output::note(TCP_NOTE);
    }
    if args.fast {
        output::note(FAST_NOTE);
    }
    if let Manifest::Service(service) = document {
        first_probe::show(owner, service, &service.checks[0]).await;
    }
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
    fn build_manifest(
        &self,
        defaults: DefaultsVersion,
        regions: &[String],
    ) -> Result<Manifest, Failure> {
        parsed(&self.service, &self.manifest(defaults, regions))
    }

    fn manifest(&self, defaults: DefaultsVersion, regions: &[String]) -> String {
        let mut check = self.check.clone();
        check.host.clone_from(&self.host);
        let service = NewService {
            id: self.service.clone(),
            dns: self.dns.clone(),
            external: self.external,
            pools: self.pools.clone(),
            check,
            fast: self.fast,
            watch_connection: self.watch_connection,
            interval: self.interval,
            ttl: self.ttl,
            labels: self.labels.clone(),
        };
        service.to_manifest(defaults, regions)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use holdfast_types::RegionName;
    use holdfast_types::spec::{Check, CheckKind};

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: Args,
    }

    #[test]
    fn a_pool_gets_the_given_region_or_the_one_that_it_is_named_after() {
        let line = "create shop --dns shop.test --pool ap@eu=192.0.2.1:80 --pool us=192.0.2.2:80 \
                    --pool spare=192.0.2.3:80";
        let Line { args } = Line::parse_from(line.split_whitespace());
        let known = ["ap", "us"].map(String::from);
        let pools =
            manifest::sample::service(&args.manifest(DefaultsVersion::Current, &known)).pools;
        let regions = pools.iter().map(|pool| pool.region.as_ref().map(RegionName::as_str));
        assert_eq!(Vec::from_iter(regions), [Some("eu"), Some("us"), None]);
        for pool in ["main@", "@eu", "main@eu@us"] {
            assert!(format!("{pool}=192.0.2.1:80").parse::<NewPool>().is_err(), "{pool}");
        }
    }

    fn manifest_with(options: &str, defaults: DefaultsVersion) -> String {
        let line = format!("create shop --pool eu=192.0.2.1:80 {options}");
        Line::parse_from(line.split_whitespace()).args.manifest(defaults, &[])
    }

    fn check_with(options: &str) -> Check {
        manifest::sample::service(&manifest_with(options, DefaultsVersion::Current))
            .checks
            .remove(0)
    }

    #[test]
    fn a_web_check_asks_for_the_service_name_and_holds_no_connection() {
        for (options, host) in [
            ("--dns shop.test --check http", Some("shop.test")),
            ("--dns shop.test. --external --check https", Some("shop.test")),
            ("--external --check http", None),
            ("--dns shop.test --check http --host www.test", Some("www.test")),
        ] {
            let check = check_with(options);
            let timing = [check.interval, check.timeout, check.confirm];
            assert_eq!((timing, check.fall), ([10, 4, 1].map(Duration::from_secs), 4));
            let CheckKind::Http(http) = check.kind else { panic!("{check:?}") };
            assert_eq!(http.host.as_deref(), host);
            assert!(!http.watch_connection && !http.reuse_connection, "{options}");
        }
    }

    #[test]
    fn probes_must_fail_for_three_seconds_at_any_interval() {
        for interval in ["100ms", "700ms", "1s", "2s", "1m"] {
            let check = check_with(&format!("--external --watch-connection --interval {interval}"));
            let failing = check.confirm * u32::from(check.fall - 1);
            assert_eq!(failing.as_secs(), 3, "{interval}");
        }
    }

    #[test]
    fn a_web_check_implies_the_port() {
        for (check, expected) in
            [("http:/up", Some(vec![80, 80, 8])), ("https", Some(vec![443, 443, 8])), ("tcp", None)]
        {
            let line = format!(
                "create shop --dns shop.test --check {check} --pool eu=192.0.2.1,2001:db8::1,192.0.2.2:8"
            );
            let Line { args } = Line::parse_from(line.split(' '));
            let ports: Option<Vec<u16>> = match args.build_manifest(DefaultsVersion::Current, &[]) {
                Ok(Manifest::Service(service)) => {
                    Some(service.endpoints().map(|(_, endpoint)| endpoint.port).collect())
                }
                _ => None,
            };
            assert_eq!(ports, expected, "{check}");
        }
    }

    #[test]
    fn an_interval_out_of_range_is_named_as_the_mistake() {
        for interval in ["0s", "10ms"] {
            let options = format!("--external --interval {interval}");
            let text = manifest_with(&options, DefaultsVersion::Current);
            let failure = parsed(&"shop".parse().expect("a name"), &text).expect_err("too short");
            assert!(failure.message().contains("interval"), "{failure}");
        }
    }

    #[test]
    fn an_older_cluster_gets_a_service_that_it_can_store() {
        let version = |defaults| {
            let text = manifest_with("--dns shop.test --check http", defaults);
            let service = manifest::sample::service(&text);
            holdfast_types::stored::encode(&service, FAILURE_RATIO).version
        };
        assert_eq!(version(DefaultsVersion::Current), FAILURE_RATIO);
        assert!(version(DefaultsVersion::WithoutFailureRatio) < FAILURE_RATIO);
    }

    #[test]
    fn fast_has_the_timing_of_the_previous_release() {
        for (options, want) in [
            ("", "type: tcp, confirm: 300ms }"),
            ("--watch-connection", "type: tcp, confirm: 300ms, watch_connection: true }"),
            ("--check http --watch-connection=false", "type: http, confirm: 300ms }"),
            ("--check https", "type: https, confirm: 300ms, watch_connection: true }"),
            ("--check http --interval 1s", "type: http, interval: 1s, watch_connection: true }"),
        ] {
            let fast =
                manifest_with(&format!("--external --fast {options}"), DefaultsVersion::Current);
            let legacy =
                manifest_with(&format!("--dns shop.test {options}"), DefaultsVersion::Legacy);
            assert!(fast.contains(want) && legacy.trim_end().ends_with(want), "{fast}{legacy}");
        }
    }
}
