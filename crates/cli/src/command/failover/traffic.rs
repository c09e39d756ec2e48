//! `holdfast failover`, `failback`, `drain` and `undrain`: move traffic by hand.
//!
//! ```text
//! dry run ─▶ confirm ─▶ lower the TTL ─▶ one write ─▶ wait for a switchover ─▶ report
//! ```
//!
//! The agent decides what changes. The service is read only to resolve names and word the report.

mod fallback;
mod host;
mod report;
mod request;
mod situation;
mod target;

use std::time::Duration;

use holdfast_present::traffic::{Scope, Situation, TrafficChangeDescription, is_failover_reason};
use holdfast_types::spec::Service;
use holdfast_types::{DnsName, PoolName, ServiceId};

use self::request::Request;
pub(crate) use self::target::ServiceOrHost;
use self::target::Target;
use super::explain;
use super::switchover::await_writer;
use crate::client::Client;
use crate::command::recovery::safety::Overriding;
use crate::command::zones::dns::ttl;
use crate::failure::Failure;
use crate::humanize::parse_duration;
use crate::output::Page;
use crate::session::{Outcome, Session};

pub(crate) use holdfast_present::traffic::FAILOVER_REASON;

/// Longest wait for a new writer. The switchover itself continues afterwards.
const SWITCHOVER_WAIT: Duration = Duration::from_secs(300);

/// Commands that move traffic.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Move a service's traffic to another healthy pool.
    ///
    /// This prefers the new pool for a limited time, so automatic failover keeps working: if the
    /// new pool fails, the old one serves again. An exclusive service, such as a database, gets a
    /// switchover, which does not expire.
    Failover(FailoverArgs),
    /// Move a service's traffic back to its preferred pool now.
    ///
    /// This undoes `holdfast failover`, clears pins, and skips a hold-down or a manual failback
    /// after an automatic failover. An exclusive service gets a switchover.
    Failback(FailbackArgs),
    /// Take an endpoint, a pool or a host out of DNS.
    ///
    /// It is served again if nothing else is healthy. Draining the writer of an exclusive service
    /// starts with a switchover. An IP address in place of the service drains that host in every
    /// service.
    Drain(DrainArgs),
    /// Put a drained endpoint, pool or host back into service.
    Undrain(UndrainArgs),
}

/// Arguments of `failover`.
#[derive(Debug, clap::Args)]
pub(crate) struct FailoverArgs {
    #[command(flatten)]
    common: Common,
    /// The same as --to.
    #[arg(conflicts_with = "to")]
    pool: Option<PoolName>,
    /// Pool that gets the traffic [default: the next healthy one, unless it has already failed over].
    #[arg(long, value_name = "POOL")]
    to: Option<PoolName>,
    /// Time until the failover expires and traffic returns, 1s to 30d [default: 24h].
    #[arg(long = "for", value_parser = parse_duration, value_name = "DURATION")]
    lasting: Option<Duration>,
}

impl FailoverArgs {
    fn destination(&self) -> Option<&PoolName> {
        self.to.as_ref().or(self.pool.as_ref())
    }
}

/// Arguments of `failback`.
#[derive(Debug, clap::Args)]
pub(crate) struct FailbackArgs {
    #[command(flatten)]
    common: Common,
}

/// Arguments of `drain`.
#[derive(Debug, clap::Args)]
pub(crate) struct DrainArgs {
    #[command(flatten)]
    common: Common,
    /// Name or IP address of an endpoint, or name of a pool; endpoint/NAME or pool/NAME if both have that name.
    #[arg(value_name = "ENDPOINT-OR-POOL")]
    target: Option<Target>,
    /// Time until the drain expires, 1s to 30d [default: 24h].
    #[arg(long = "for", value_parser = parse_duration, value_name = "DURATION")]
    lasting: Option<Duration>,
}

/// Arguments of `undrain`.
#[derive(Debug, clap::Args)]
pub(crate) struct UndrainArgs {
    #[command(flatten)]
    common: Common,
    /// Name of an endpoint or a pool [default: everything that is drained].
    #[arg(value_name = "ENDPOINT-OR-POOL")]
    target: Option<Target>,
}

/// Arguments of all four commands.
#[derive(Debug, clap::Args)]
struct Common {
    /// Service, as `name`, `namespace/name` or its DNS name.
    #[arg(value_name = "SERVICE")]
    subject: ServiceOrHost,
    /// Reason, recorded in the audit log.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new(), value_name = "TEXT")]
    reason: Option<String>,
    /// Show the steps and the DNS change, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// First lower the TTL to its minimum, and wait until the old TTL has expired from resolver caches.
    #[arg(long)]
    lower_ttl: bool,
    #[command(flatten)]
    overriding: Overriding,
}

impl Args {
    fn common(&self) -> &Common {
        match self {
            Self::Failover(FailoverArgs { common, .. })
            | Self::Failback(FailbackArgs { common })
            | Self::Drain(DrainArgs { common, .. })
            | Self::Undrain(UndrainArgs { common, .. }) => common,
        }
    }

    /// The endpoint or pool that the command line names, if any.
    fn target(&self) -> Option<Target> {
        match (self, &self.common().subject) {
            (_, ServiceOrHost::Host(host)) => Some(Target::Host(*host)),
            (
                Self::Drain(DrainArgs { target, .. }) | Self::Undrain(UndrainArgs { target, .. }),
                _,
            ) => target.clone(),
            (Self::Failover(_) | Self::Failback(_), _) => None,
        }
    }

    /// Resolves the target in a service. Errors: it has no such endpoint or pool.
    fn scope(&self, service: &Service) -> Result<Option<Scope>, Failure> {
        self.target().map(|target| target.resolve(service)).transpose()
    }
}

/// Runs one of the four commands.
pub(crate) async fn run(args: &Args, session: &Session) -> Outcome {
    let common = args.common();
    let reason = common.reason.as_deref().unwrap_or_default();
    if matches!(args, Args::Drain(_)) && is_failover_reason(reason) {
        let message =
            format!("a reason that starts with {FAILOVER_REASON:?} is reserved for failovers");
        return Err(Failure::usage(message).next("use holdfast failover, or reword --reason"));
    }
    let service = match &common.subject {
        ServiceOrHost::Host(host) => return Box::pin(host::run(args, *host, session)).await,
        ServiceOrHost::Service(service) => service,
    };
    if matches!(args, Args::Drain(DrainArgs { target: None, .. })) {
        return Err(missing_target_error());
    }
    let (id, client) = service.resolve(session).await?;
    if let explain::Target::Name(name) = service {
        Box::pin(refuse_service_alias(&client, &id, name)).await?;
    }
    let Some(planned) = TrafficMove::plan(args, &client, &id).await? else {
        let before = situation::read(&client, &id).await?;
        return Box::pin(fallback::run(args, session, &client, before)).await;
    };
    if common.dry_run {
        return session.finish(&planned.preview(common));
    }
    if planned.has_effect {
        confirm(session, &planned.before, &planned.change, common)?;
    }
    session.finish(&planned.execute(&client, common, session.terminal).await?)
}

/// Refuses an alias, because a wildcard CNAME leads every mistyped name to some service.
async fn refuse_service_alias(
    client: &Client,
    id: &ServiceId,
    name: &DnsName,
) -> Result<(), Failure> {
    let own_name = situation::read(client, id).await?.spec.dns.name;
    if own_name == *name {
        return Ok(());
    }
    Err(Failure::usage(format!("{name} resolves to service {id}, whose DNS name is {own_name}"))
        .next(format!("to change that service, write {id} in place of {name}")))
}

fn missing_target_error() -> Failure {
    Failure::usage("drain needs a service and one of its endpoints or pools, or an IP address")
        .next("holdfast drain SERVICE ENDPOINT; `holdfast get endpoints` lists both")
}

/// A change to one service that has passed its dry run.
struct TrafficMove {
    before: Situation,
    request: Request,
    change: TrafficChangeDescription,
    has_effect: bool,
}

impl TrafficMove {
    /// Returns `None` if the cluster is below version 19. Errors: the cluster would refuse it.
    async fn plan(args: &Args, client: &Client, id: &ServiceId) -> Result<Option<Self>, Failure> {
        let before = situation::read(client, id).await?;
        let has_foreign_ttl = before.spec.dns.external && before.status.deliveries.is_empty();
        if args.common().lower_ttl && has_foreign_ttl {
            let message = format!("{id} is external, so Holdfast does not serve its TTL");
            return Err(Failure::usage(message)
                .next("lower the TTL at your DNS provider, and drop --lower-ttl"));
        }
        let mut request = Request::new(args, &before.spec)?;
        let Some(dry_run) = request.dry_run(client).await? else { return Ok(None) };
        let change = TrafficChangeDescription::of(id, &dry_run)?;
        request.message.goal = dry_run.goal;
        Ok(Some(Self { before, request, change, has_effect: dry_run.changed }))
    }

    fn preview(&self, common: &Common) -> Page {
        if self.has_effect {
            report::preview(&self.before, &self.change, common.lower_ttl)
        } else {
            report::outcome(&self.before, &self.before, &self.change, true)
        }
    }

    /// Makes the change, and returns its report. With `has_waited`, the dry run is repeated first.
    async fn execute(
        self,
        client: &Client,
        common: &Common,
        has_waited: bool,
    ) -> Result<Page, Failure> {
        let Self { mut before, request, mut change, has_effect } = self;
        if has_effect && common.lower_ttl {
            before = Box::pin(after_old_ttl(client, common, &before, &change)).await?;
        }
        let id = &before.spec.id;
        if has_effect && (common.lower_ttl || has_waited) {
            check_unchanged_since_confirmation(client, &request, id, &change).await?;
        }
        if change.must_send_request(&before, request.message.lasting_ms.map(Duration::from_millis))
        {
            let response = request.send(client).await?;
            // The response to a retry has no effects.
            change = TrafficChangeDescription::of(id, &response).unwrap_or(change);
        }
        if let Some(pool) = change.writer_pool_to_await(&before) {
            await_writer(client, id, pool.as_str(), SWITCHOVER_WAIT).await?;
        }
        Ok(match situation::read(client, id).await {
            Ok(after) => report::outcome(&before, &after, &change, false),
            Err(_) => report::accepted(&before, &change),
        })
    }
}

/// Shows the preview, and asks for a confirmation where one is needed.
fn confirm(
    session: &Session,
    now: &Situation,
    change: &TrafficChangeDescription,
    common: &Common,
) -> Result<(), Failure> {
    session.out.aside(&report::preview(now, change, common.lower_ttl));
    confirm_changes(session, &change.action, &[change])
}

/// Asks on a terminal. Scripts need `--yes` to interrupt writes, or to change several services:
/// `drain $SERVICE $ADDRESS` with an empty variable must not drain the host everywhere.
fn confirm_changes(
    session: &Session,
    action: &str,
    changes: &[&TrafficChangeDescription],
) -> Result<(), Failure> {
    if changes.iter().any(|change| change.switchover.is_some()) {
        session.confirm(&format!("{action}, which interrupts writes"))?;
    } else if session.terminal || changes.len() > 1 {
        session.confirm(action)?;
    }
    Ok(())
}

/// Waits out the old TTL, and reads the service again.
async fn after_old_ttl(
    client: &Client,
    common: &Common,
    before: &Situation,
    change: &TrafficChangeDescription,
) -> Result<Situation, Failure> {
    let reason = common.reason.as_deref().unwrap_or(&change.action);
    ttl::lower_for_cutover(client, &before.spec, reason).await?;
    situation::read(client, &before.spec.id).await
}

/// Repeats the dry run after a wait. Errors: the request would now do what nobody has confirmed.
async fn check_unchanged_since_confirmation(
    client: &Client,
    request: &Request,
    id: &ServiceId,
    confirmed: &TrafficChangeDescription,
) -> Result<(), Failure> {
    let dry_run = request.dry_run(client).await?.unwrap_or_default();
    let now = TrafficChangeDescription::of(id, &dry_run)?;
    let is_covered = now.goal == confirmed.goal
        && now.ended.iter().all(|id| confirmed.ended.contains(id))
        && (now.switchover.is_none() || now.switchover == confirmed.switchover);
    if is_covered { Ok(()) } else { Err(concurrent_change_error(id, confirmed)) }
}

fn concurrent_change_error(id: &ServiceId, confirmed: &TrafficChangeDescription) -> Failure {
    Failure::error(format!("did not {}: the service changed during the wait", confirmed.action))
        .next(format!("holdfast status {id}"))
}
