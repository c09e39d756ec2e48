//! `holdfast switchover`: makes another endpoint the writer of an exclusive service.

use std::time::Duration;

use holdfast_present::traffic::has_switched;
use holdfast_types::logic_version::DURABLE_WRITERS;
use holdfast_types::{PoolName, ServiceId};
use holdfast_wire::pb::v1 as pb;
use tokio::time::Instant;

use crate::client::{Client, rpc};
use crate::command::failover::service;
use crate::command::recovery::safety::Overriding;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize::parse_duration;
use crate::output::{Page, json};
use crate::progress::Progress;
use crate::session::{Outcome, Session};
use crate::survey::client_supporting_version;

/// Pause between two reads of the switchover's progress.
const POLL_EVERY: Duration = Duration::from_millis(100);
/// The state of a switchover while the old writer still accepts writes.
const CHECKING: &str = "the standby is being checked";

/// Arguments of `switchover`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Exclusive service, as `name` or `namespace/name`.
    service: ServiceId,
    /// Pool of the next writer [default: the only standby].
    #[arg(long, value_name = "POOL")]
    to: Option<PoolName>,
    /// Reason for the switchover, recorded in the audit log.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new(), value_name = "TEXT")]
    reason: String,
    /// Skip the lag check and the demotion, or name a writer that is unknown. This can lose data.
    #[arg(long, requires = "to")]
    force: bool,
    /// How long to wait for the new writer; the switchover continues after the timeout.
    #[arg(long, value_parser = parse_duration, default_value = "5m", value_name = "DURATION")]
    within: Duration,
    #[command(flatten)]
    overriding: Overriding,
}

/// Requests the switchover, and waits for its end. Errors: it is refused, or it fails.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    let id = &args.service;
    let client = client_supporting_version(&session.client()?, DURABLE_WRITERS).await?;
    let client = client.requiring_quorum();
    let pool = match &args.to {
        Some(pool) => pool.to_string(),
        None => only_standby(&client, id).await?,
    };
    let what = format!("switch {id} over to pool {pool}");
    let effect = if args.force {
        "loses any data not yet replicated to that pool"
    } else {
        "interrupts writes"
    };
    session.confirm(&format!("{what}, which {effect}"))?;
    client.begin_again();
    let message = pb::SwitchoverRequest {
        request_id: client.request_id(),
        service: id.to_string(),
        pool: pool.clone(),
        reason: args.reason.clone(),
        force: args.force,
        override_rules: args.overriding.names(),
        ..Default::default()
    };
    let answer = rpc!(client.call(&what), overrides.switchover(message)).await?;
    let endpoint = await_writer(&client, id, &pool, args.within).await?;
    session.finish(&Page::line(json::of(&answer), format!("{endpoint} is the writer of {id}")))
}

/// Waits until the pool's endpoint accepts writes, and returns its name. Errors: the switchover
/// was rejected or replaced, or is still running after `within`.
pub(super) async fn await_writer(
    client: &Client,
    id: &ServiceId,
    pool: &str,
    within: Duration,
) -> Result<String, Failure> {
    let (began, mut waits_for) = (Instant::now(), String::new());
    let progress = Progress::start(format!("switching {id} over to pool {pool}"));
    while began.elapsed() <= within {
        client.begin_again();
        match writer(client, id).await {
            Ok(writer) if has_switched(id, pool, &writer)? => return Ok(writer.endpoint),
            Ok(writer) => waits_for = writer.outage,
            Err(failure) if failure.exit() == Exit::Unavailable => {
                failure.message().clone_into(&mut waits_for)
            }
            Err(failure) => return Err(failure),
        }
        if waits_for.is_empty() {
            CHECKING.clone_into(&mut waits_for);
        }
        progress.set(format!("switching {id} over to pool {pool}: {waits_for}"));
        tokio::time::sleep(POLL_EVERY).await;
    }
    let message = format!(
        "the switchover of {id} to pool {pool} has not finished, and continues: {waits_for}"
    );
    Err(Failure::new(Exit::Blocked, message).next(format!("holdfast explain {id}")))
}

async fn writer(client: &Client, id: &ServiceId) -> Result<pb::WriterStatus, Failure> {
    let status = service::get(client, id, false).await?.service.and_then(|it| it.status);
    status.and_then(|status| status.writer).ok_or_else(|| {
        Failure::new(Exit::Blocked, format!("service {id} is not exclusive, so it has no writer"))
            .next("switch over with the database's own tools, or configure failover.exclusive")
    })
}

/// Returns the pool of the only standby. Errors: there are several, or none.
async fn only_standby(client: &Client, id: &ServiceId) -> Result<String, Failure> {
    let present = writer(client, id).await?.pool;
    let spec =
        service::get(client, id, false).await?.service.and_then(|it| it.spec).unwrap_or_default();
    let pools =
        spec.pools.into_iter().filter(|pool| pool.name != present && !pool.endpoints.is_empty());
    match pools.map(|pool| pool.name).collect::<Vec<_>>().as_slice() {
        [only] => Ok(only.clone()),
        [] => Err(Failure::new(Exit::Blocked, format!("service {id} has no standby"))
            .next("add a pool to its manifest")),
        all => {
            Err(Failure::error(format!("service {id} has several standbys: {}", all.join(", ")))
                .next("choose one with --to"))
        }
    }
}
