//! `holdfast failover`, `failback`, `drain` and `undrain`: move traffic by hand.
//!
//! ```text
//! situation (read) ─▶ change (decide) ─▶ preview ─▶ confirm ─▶ lower the TTL ─▶ execute ─▶ report
//! ```
//!
//! A failover drains pools instead of pinning one. A pinned pool is served even when it is down,
//! whereas a drained pool is served again as soon as nothing else is healthy. An exclusive service
//! moves by a switchover.

mod execute;
mod preview;
mod report;
mod situation;
mod target;

use std::time::Duration;

use holdfast_present::traffic::{self, Change, Situation, Step};
use holdfast_types::{PoolName, ServiceId};

use self::target::Target;
use crate::client::Client;
use crate::command::recovery::safety::Overriding;
use crate::command::zones::dns::ttl;
use crate::failure::Failure;
use crate::humanize::parse_duration;
use crate::session::{Outcome, Session};

pub(crate) use holdfast_present::traffic::FAILOVER_REASON;

/// Commands that move traffic.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Move a service's traffic to another healthy pool.
    ///
    /// This drains the current pool for a limited time, so automatic failover keeps working: if the
    /// new pool fails, the old one serves again. An exclusive service, such as a database, gets a
    /// switchover, which does not expire.
    Failover(FailoverArgs),
    /// Move a service's traffic back to its preferred pool now.
    ///
    /// This undoes `holdfast failover`, clears pins, and skips a hold-down or a manual failback
    /// after an automatic failover. An exclusive service gets a switchover.
    Failback(FailbackArgs),
    /// Take an endpoint or a pool out of DNS, such as for maintenance.
    ///
    /// It is served again if nothing else is healthy. Draining the writer of an exclusive service
    /// starts with a switchover.
    Drain(DrainArgs),
    /// Put a drained endpoint or pool back into service.
    Undrain(UndrainArgs),
}

/// Arguments of `failover`.
#[derive(Debug, clap::Args)]
pub(crate) struct FailoverArgs {
    #[command(flatten)]
    common: Common,
    /// Pool that gets the traffic [default: the next healthy one, unless it has already failed over].
    #[arg(long, value_name = "POOL")]
    to: Option<PoolName>,
    /// Time until the failover expires and traffic returns, 1s to 30d [default: 24h].
    #[arg(long = "for", value_parser = parse_duration, value_name = "DURATION")]
    lasting: Option<Duration>,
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
    target: Target,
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
    /// Service, as `name` or `namespace/name`.
    service: ServiceId,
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

    fn change(&self, now: &Situation) -> Result<Change, Failure> {
        let change = match self {
            Self::Failover(args) => traffic::failover(now, args.to.as_ref(), args.lasting),
            Self::Failback(_) => traffic::failback(now),
            Self::Drain(args) => traffic::drain(now, args.target.resolve(&now.spec)?, args.lasting),
            Self::Undrain(args) => {
                let target = args.target.as_ref().map(|target| target.resolve(&now.spec));
                traffic::undrain(now, target.transpose()?)
            }
        };
        Ok(change?)
    }
}

/// Runs one of the four commands.
pub(crate) async fn run(args: &Args, session: &Session) -> Outcome {
    let (client, common) = (session.client()?, args.common());
    let reason = common.reason.as_deref().unwrap_or_default();
    if matches!(args, Args::Drain(_)) && reason.starts_with(FAILOVER_REASON) {
        let message = format!("a reason that starts with {FAILOVER_REASON:?} marks a failover");
        return Err(Failure::usage(message).next("use holdfast failover, or reword --reason"));
    }
    let before = situation::read(&client, &common.service).await?;
    if common.lower_ttl && before.spec.dns.external {
        let message = format!("{} is external, so Holdfast does not serve its TTL", common.service);
        return Err(Failure::usage(message).next("lower it at your provider, and drop --lower-ttl"));
    }
    let change = args.change(&before)?;
    if change.steps.is_empty() {
        traffic::verify(&before, &change)?;
        return session.finish(&report::outcome(&before, &before, &change, &[], common.dry_run));
    }
    let dns = preview::dns_changes(&client, &before, &change, common).await?;
    let preview = report::preview(&before, &change, &dns, common.lower_ttl);
    if common.dry_run {
        let printed = session.finish(&preview);
        traffic::predict(&before, &change)?;
        return printed;
    }
    session.out.aside(&preview);
    // As with `override set` and `switchover`, scripts need --yes only to interrupt writes.
    if change.steps.iter().any(|step| matches!(step, Step::Switchover(_))) {
        session.confirm(&format!("{}, which interrupts writes", change.action))?;
    } else if session.terminal {
        session.confirm(&change.action)?;
    }
    let (before, change) = match common.lower_ttl {
        true => Box::pin(after_old_ttl(&client, args, &before, &change)).await?,
        false => (before, change),
    };
    let after = execute::run(&client, &before, &change, common).await?;
    session.finish(&report::outcome(&before, &after, &change, &dns, false))
}

/// Waits out the old TTL, and decides the change again. Errors: it is no longer the confirmed one.
async fn after_old_ttl(
    client: &Client,
    args: &Args,
    before: &Situation,
    confirmed: &Change,
) -> Result<(Situation, Change), Failure> {
    let common = args.common();
    let reason = common.reason.as_deref().unwrap_or(&confirmed.action);
    ttl::lower_for_cutover(client, &before.spec, reason).await?;
    client.begin_again();
    let now = situation::read(client, &common.service).await?;
    let change = args.change(&now)?;
    if change.goal != confirmed.goal {
        let (id, action) = (&common.service, &confirmed.action);
        let message = format!("did not {action}: the service changed during the wait");
        return Err(Failure::error(message).next(format!("holdfast status {id}")));
    }
    client.begin_again();
    Ok((now, change))
}
