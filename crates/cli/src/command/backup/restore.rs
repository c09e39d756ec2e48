//! `holdfast cluster restore`: continues a lost cluster from its backup, on empty agents.
//!
//! ```text
//! read every file to its end ─▶ the first member checks it ─▶ confirm ─▶ every member stages it ─▶ commit ─▶ wait
//! ```
//!
//! Nothing changes before the commit, and the members need no client after it. So the command may
//! end at any point. A repetition begins anew, or finds that the backup is restored.

mod one;
mod report;
mod stage;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use holdfast_backup::Series;
use holdfast_state::{Snapshot, State};
use holdfast_types::logic_version::BACKUP_RESTORE;
use holdfast_wire::pb::v1 as pb;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use self::report::Ending;
use self::stage::Offer;
use crate::client::{Client, rpc};
use crate::command::access::ca::usage::certificate_id;
use crate::command::backup::Keys;
use crate::command::backup::newest::Backup;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize;
use crate::output::Page;
use crate::progress::Progress;
use crate::server_args::RestoreArgs;
use crate::session::{Outcome, Session};
use crate::survey::{MEMBER_TIMEOUT, Survey, fetch_cluster, needs_join_or_restore, survey};

/// The time in which the members have to start again and to elect a leader.
const RESTART: Duration = Duration::from_secs(60);
/// The pause between two looks at them.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Arguments of `cluster restore`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// A backup, or the files of a series in any order.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    keys: Keys,
    /// Restore only this resource, such as service/shop; the cluster does not have to be empty.
    #[arg(long, value_name = "KIND/NAME")]
    only: Option<one::Wanted>,
    /// Show what would happen without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Reason for the restore, recorded in the audit log.
    #[arg(long, default_value = "", value_name = "TEXT", hide_default_value = true)]
    reason: String,
    /// Pause automatic failover for this long after the restore.
    #[arg(long, value_name = "DURATION", value_parser = humanize::parse_duration, conflicts_with = "only")]
    pause: Option<Duration>,
    /// Restore even if the files lack the earliest audit records; the audit log then starts later.
    #[arg(long, conflicts_with = "only")]
    without_older_audit: bool,
}

impl From<&RestoreArgs> for Args {
    fn from(args: &RestoreArgs) -> Self {
        Self {
            files: args.backups.clone(),
            keys: Keys::default(),
            only: None,
            dry_run: false,
            reason: args.reason.clone().unwrap_or_default(),
            pause: args.pause,
            without_older_audit: args.without_older_audit,
        }
    }
}

/// Restores a whole cluster, or one declaration.
pub(crate) async fn run(args: &Args, session: &Session) -> Outcome {
    let progress = Progress::start("reading the backup");
    let backup = Backup::read(&args.files, &args.keys.openers()?, None)?;
    drop(progress);
    match &args.only {
        Some(wanted) => {
            one::run(args, wanted, backup.series.newest(), &backup.state, session).await
        }
        None => {
            check_audit_log_complete(args, &backup.series)?;
            session.finish(&whole(args, &backup, session.client()?, Some(session)).await?)
        }
    }
}

/// Errors: the first audit records are missing, and the operator has not accepted that.
pub(crate) fn check_audit_log_complete(args: &Args, series: &Series) -> Result<(), Failure> {
    if let Some(lacked) = series.lacks().filter(|_| !args.without_older_audit) {
        let (first, last) = lacked.into_inner();
        let message = format!("audit records {first} to {last} are in none of these files");
        let next = "specify the earlier backups too; if they are lost, add --without-older-audit";
        return Err(Failure::error(message).next(next));
    }
    Ok(())
}

/// Restores the client's group. `asking` is the session that confirms it; `init` and `join` have none.
pub(crate) async fn whole(
    args: &Args,
    backup: &Backup,
    client: Client,
    asking: Option<&Session>,
) -> Result<Page, Failure> {
    let state = &backup.state;
    let offer = Offer::new(Arc::clone(&backup.series), state, args);
    let mut members = await_members(&client, 0, client.timeout()).await?;
    members.sort_by_key(|member| member.id);
    let checked = offer.check(&client, &members[0]).await?;
    let page = |ending, answer: &pb::StageRestoreResponse| {
        report::page(&offer, state.snapshot(), ending, answer, &members, asking.is_none())
    };
    if checked.restored_already {
        return Ok(page(Ending::Already, &checked));
    }
    try_join_all(members[1..].iter().map(|member| offer.check(&client, member))).await?;
    check_certificates(&client, state).await?;
    check_regions(&client, state, &members).await?;
    if needs_join_or_restore(
        &fetch_cluster(&client.only(&members[0].api_address, MEMBER_TIMEOUT)?, false).await?.value,
    ) {
        check_cluster_is_lost(&client, state).await?;
    }
    if args.dry_run {
        return Ok(page(Ending::Checked, &checked));
    }
    if let Some(session) = asking.filter(|session| !session.options.yes) {
        session.out.aside(&page(Ending::Checked, &checked));
        session.confirm(&format!("restore cluster {} from this backup", offer.header().cluster))?;
    }
    let progress = Progress::start("sending the backup to the agents");
    let staged = stage_all(&offer, &client, &members).await?;
    let generation = staged.place.unwrap_or_default().generation;
    progress.set("waiting for the agents to restart with the restored state");
    commit(&client, &members[0], generation).await?;
    await_members(&client, generation, RESTART).await.map_err(|failure| {
        failure.instead(
            "the restore was requested, and each agent completes it once it is running; check \
             their logs",
        )
    })?;
    drop(progress);
    Ok(page(Ending::Restored, &staged))
}

/// Repeats the report of a finished restore; `None` if the agent does not continue from this backup.
pub(crate) async fn finished_restore_report(
    args: &Args,
    backup: &Backup,
    client: &Client,
    agent: &pb::Member,
) -> Option<Page> {
    let offer = Offer::new(Arc::clone(&backup.series), &backup.state, args);
    let answer = offer.check(client, agent).await.ok().filter(|it| it.restored_already)?;
    Some(report::page(&offer, backup.state.snapshot(), Ending::Already, &answer, &[], true))
}

/// Errors: the backup has revoked a certificate that a member or this command shows.
///
/// The empty cluster knows no revocation, so it would shut them out only after the restore.
async fn check_certificates(client: &Client, state: &State) -> Result<(), Failure> {
    let survey = survey(client, false).await?;
    let nodes = survey.members.into_iter().filter_map(|member| member.answer.ok()?.node);
    let own = client.connection().security.material().map(|own| own.certificate().info(None));
    let shown = nodes.filter_map(|node| node.certificate).chain(own);
    let revoked = state.snapshot().credentials.revocation_list();
    let holders: Vec<String> =
        shown.filter(|one| revoked.covers(certificate_id(one))).map(|one| one.holder).collect();
    if holders.is_empty() {
        return Ok(());
    }
    let message = format!(
        "the certificate of {} is revoked in the backup, so the restored cluster would reject it",
        holders.join(", ")
    );
    let next =
        "issue new ones with `holdfast ca renew NAME --new-key`, distribute them, and try again";
    Err(Failure::error(message).next(next))
}

/// Errors: a member of the backup still has the cluster's data, and the restore would shut it out.
pub(crate) async fn check_cluster_is_lost(client: &Client, state: &State) -> Result<(), Failure> {
    let asked = state.snapshot().membership.members.values().map(|old| async move {
        let there = client.apart().only(&old.api_address, MEMBER_TIMEOUT).ok()?;
        let may_have_data = match fetch_cluster(&there, false).await {
            Ok(seen) => !seen.value.members.is_empty(),
            // It may only have refused this client's certificate.
            Err(_) => {
                matches!(
                    timeout(MEMBER_TIMEOUT, TcpStream::connect(&old.api_address)).await,
                    Ok(Ok(_))
                )
            }
        };
        may_have_data.then_some(old)
    });
    let Some(living) = join_all(asked).await.into_iter().flatten().next() else { return Ok(()) };
    let message = format!(
        "{} ({}) still runs, and a restore would discard its data",
        living.name, living.api_address
    );
    Err(Failure::new(Exit::Blocked, message).next(
        "recover from that agent (docs/runbooks/lost-quorum.md), or stop every old agent and \
         repeat this command",
    ))
}

/// Errors: a member of the backup still runs its region's group, and the restored cluster would shut it out.
async fn check_regions(client: &Client, state: &State, new: &[pb::Member]) -> Result<(), Failure> {
    let Snapshot { membership, ownership, .. } = state.snapshot();
    let old = membership.members.values().filter(|old| {
        ownership.groups.keys().any(|region| region.as_str() == old.region)
            && new.iter().all(|new| new.api_address != old.api_address)
    });
    let asked = old.map(|old| async move {
        let there = client.only(&old.api_address, MEMBER_TIMEOUT).ok()?.in_group(&old.region);
        let seen = fetch_cluster(&there, false).await.ok()?.value;
        seen.members.iter().any(|one| one.name == old.name).then_some(old)
    });
    let Some(living) = join_all(asked).await.into_iter().flatten().next() else { return Ok(()) };
    let (name, region, address) = (&living.name, &living.region, &living.api_address);
    let message =
        format!("{name} still runs the group of region {region}, which a restore would destroy");
    Err(Failure::new(Exit::Blocked, message).next(format!(
        "recover from its newer data: holdfast cluster recover --endpoint {address}; or back up \
         that group and stop its agents"
    )))
}

/// Stages the backup on the first member, and at its place on all others. Errors: one differs.
async fn stage_all(
    offer: &Offer,
    client: &Client,
    members: &[pb::Member],
) -> Result<pb::StageRestoreResponse, Failure> {
    let first = offer.stage(client, &members[0], None).await?;
    if first.restored_already {
        return Ok(first);
    }
    let others = members[1..].iter().map(|member| offer.stage(client, member, first.place));
    let others = try_join_all(others).await?;
    let mut others = members[1..].iter().zip(&others);
    if let Some((other, _)) = others.find(|(_, other)| other.state_hash != first.state_hash) {
        let message = format!(
            "{} and {} would restore different data; nothing was restored",
            members[0].name, other.name
        );
        return Err(
            Failure::error(message).next("run the same version on all agents, and try again")
        );
    }
    Ok(first)
}

/// Gives the order. An answer that is lost as the member starts again is no failure.
async fn commit(client: &Client, first: &pb::Member, generation: u64) -> Result<(), Failure> {
    let member = client.only(&first.api_address, client.timeout())?;
    let what = format!("start the restore on {}", first.name);
    let message = pb::CommitRestoreRequest { generation };
    match rpc!(member.call(what), restores.commit_restore(message)).await {
        Err(failure) if failure.is_open() => {
            let next = "repeat the command: it completes the restore and never applies it twice";
            let done = await_members(client, generation, RESTART).await;
            done.map(drop).map_err(|_| failure.instead(next))
        }
        answer => answer.map(drop),
    }
}

/// Waits until all members have a quorum in one generation, at least this one, and returns them.
async fn await_members(
    client: &Client,
    generation: u64,
    patience: Duration,
) -> Result<Vec<pb::Member>, Failure> {
    let until = Instant::now() + patience;
    loop {
        client.begin_again();
        let ready = survey(client, false).await.and_then(|survey| members(survey, generation));
        if ready.is_ok() || Instant::now() >= until {
            return ready;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// The members of a survey. Errors: the first that cannot take part in a restore yet.
fn members(survey: Survey, least: u64) -> Result<Vec<pb::Member>, Failure> {
    let generation = survey.cluster.generation.max(least);
    let waits = |problem: String| {
        let next = "start every agent of the cluster, and check holdfast cluster status";
        Err(Failure::new(Exit::Unavailable, format!("cannot restore: {problem}")).next(next))
    };
    if survey.members.is_empty() {
        return waits("the agents have not formed a cluster".to_owned());
    }
    // Without a cluster, the host of `init` restores alone. It has the lowest id.
    if least == 0
        && survey.members.iter().all(|one| one.answer.as_ref().is_ok_and(needs_join_or_restore))
    {
        return Ok(vec![survey.members[0].listed.clone()]);
    }
    for member in &survey.members {
        let name = &member.listed.name;
        match &member.answer {
            Err(_) => return waits(format!("{name} does not respond")),
            Ok(seen) if seen.generation != generation => {
                return waits(format!(
                    "{name} has not caught up with the cluster's last restore or recovery"
                ));
            }
            Ok(seen) if !seen.quorum || seen.leader == 0 => {
                return waits(format!("{name} has no quorum"));
            }
            Ok(seen) if seen.logic_version < BACKUP_RESTORE => {
                return waits(format!(
                    "{name} is on a cluster version that does not support restores"
                ));
            }
            Ok(_) => {}
        }
    }
    Ok(survey.members.into_iter().map(|member| member.listed).collect())
}
