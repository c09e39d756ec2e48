//! `holdfast policy replay`: which moves a changed declaration would have made, beside those that happened.
//!
//! ```text
//! audit log, opinions ─┬▶ replay of the changed service ─▶ its moves, beside the recorded ones
//!                      └▶ replay of the stored service  ─▶ whether they explain the recorded moves
//! ```
//!
//! The log is read from its begin, so that the replay knows the state at `--since`. Nothing is changed.

mod caveats;
mod comparison;

use std::collections::BTreeSet;
use std::path::PathBuf;

use holdfast_calendar::{Planning, planning};
use holdfast_ops::resource::ResourceState;
use holdfast_state::OpinionHistory;
use holdfast_state::analysis::policy_replay::PolicyReplay;
use holdfast_state::audit::chain::Record;
use holdfast_state::resources::window_schedule::Plan;
use holdfast_types::spec::Service;
use holdfast_types::{RegionName, ServiceId, Timestamp};
use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, audit};
use crate::command::audit::{events, records};
use crate::command::failover::service;
use crate::command::resources::{apply, export};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::manifest::Manifest;
use crate::output::note;
use crate::session::{Outcome, Session};
use crate::stale_reads::seek_quorum;
use crate::{clock, humanize};
use comparison::Comparison;

/// Most services of one run; each looks at every record.
const MOST_SERVICES: usize = 100;
/// Regions that a refusal names.
const MOST_NAMED: usize = 20;

/// Commands of `policy`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Compare the failovers that a changed service would have made with those that happened.
    ///
    /// The replay uses the audit log and the observers' latest check results, and changes nothing. It evaluates pools,
    /// policy, failover rules, the quorum and removed checks. It cannot evaluate new or changed checks.
    Replay(ReplayArgs),
}

/// Arguments of `policy replay`.
#[derive(Debug, clap::Args)]
pub(crate) struct ReplayArgs {
    /// Manifests with the changed services; repeatable.
    #[arg(long, short, required = true, value_name = "FILE", num_args = 1..)]
    file: Vec<PathBuf>,
    #[command(flatten)]
    values: apply::Values,
    /// Show failovers since this time, such as 30d or 2026-01-31T14:00:00Z [default: all].
    #[arg(long, value_parser = events::moment, value_name = "MOMENT")]
    since: Option<Timestamp>,
    /// Read this file from `holdfast audit export` instead of a cluster; quorum changes cannot be evaluated.
    #[arg(long, value_name = "FILE")]
    audit: Option<PathBuf>,
    /// With --audit: manifests of the services before the change.
    #[arg(long, value_name = "FILE", requires = "audit")]
    before: Vec<PathBuf>,
    /// At the end, also simulate the loss of this region's endpoints and observers.
    #[arg(long, value_name = "REGION")]
    lose: Option<RegionName>,
    /// Exit with code 2 if the failovers differ.
    #[arg(long)]
    exit_code: bool,
}

/// A service as it is, with the opinions on it if an agent told them.
type Stored = (Service, Option<OpinionHistory>);

/// A service as it would be, and as it is where that is known; each with its replay.
struct Candidate {
    changed: (Service, PolicyReplay),
    stored: Option<(Service, PolicyReplay)>,
}

/// How far the records were read.
#[derive(Debug, Default)]
struct Progress {
    sequence: u64,
    at: Timestamp,
    /// Whether records are missing before or between those that were read.
    has_holes: bool,
    /// Whether records were pruned.
    has_stubs: bool,
}

/// Runs a command about policies.
pub(crate) async fn run(Args::Replay(args): Args, session: &Session) -> Outcome {
    let changed = services(&args.file, &args.values)?;
    if changed.is_empty() || changed.len() > MOST_SERVICES {
        let message = format!(
            "a replay supports 1 to {MOST_SERVICES} services, and the files have {}",
            changed.len()
        );
        return Err(
            Failure::usage(message).next("holdfast get service NAME --manifest yaml > FILE")
        );
    }
    let mut progress = Progress::default();
    let (candidates, until) = match &args.audit {
        Some(path) => {
            let before = declared_before(&changed, &args)?;
            let mut all = candidates(changed, &before, &args)?;
            records::from_file(path, |record| progress.take(record, &mut all))?;
            (all, progress.at)
        }
        None => {
            let mut client = session.client()?;
            seek_quorum(&client).await;
            let now = clock::now();
            let before = stored(&mut client, &changed).await?;
            let mut all = candidates(changed, &before, &args)?;
            let take = |record: &Record| progress.take(record, &mut all);
            records::from_member(&mut client, pb::AuditFilter::default(), take).await?;
            (all, now)
        }
    };
    if let Some(since) = args.since.filter(|since| *since > until) {
        let message = format!("--since {since} is after the end of the audit log, {until}");
        return Err(Failure::usage(message).next("use an earlier time, such as --since 30d"));
    }
    let compare = |one: Candidate| one.finish(until, args.lose.as_ref(), progress.has_holes);
    let all = candidates.into_iter().map(compare).collect::<Result<Vec<_>, Failure>>()?;
    args.lose.as_ref().map_or(Ok(()), |region| check_region(region, &all))?;
    session.out.page(&comparison::page(&all))?;
    let differs = args.exit_code && all.iter().any(Comparison::differs);
    Ok(if differs { Exit::Differs } else { Exit::Success })
}

fn services(files: &[PathBuf], values: &apply::Values) -> Result<Vec<Service>, Failure> {
    let services = apply::documents(files, values)?.into_iter().filter_map(|one| match one {
        Manifest::Service(service) => Some(service),
        _ => None,
    });
    Ok(services.collect())
}

/// Errors: no pool and no observer is in the region, so its loss would prove nothing.
fn check_region(region: &RegionName, all: &[Comparison]) -> Result<(), Failure> {
    let known: BTreeSet<&str> =
        all.iter().flat_map(|one| &one.found.regions).map(RegionName::as_str).collect();
    if known.contains(region.as_str()) {
        return Ok(());
    }
    let known: Vec<&str> = known.into_iter().collect();
    let next = match known.is_empty() {
        true => "give the pools a `region` in the manifest".to_owned(),
        false => format!("choose one of these: {}", humanize::first(&known, MOST_NAMED)),
    };
    Err(Failure::usage(format!("no pool and no observer is in region {region}")).next(next))
}

/// The services of `--before`. Errors: the files lack one of the changed services.
fn declared_before(changed: &[Service], args: &ReplayArgs) -> Result<Vec<Stored>, Failure> {
    if args.before.is_empty() {
        return Ok(Vec::new());
    }
    let before = services(&args.before, &args.values)?;
    if let Some(lacking) = changed.iter().find(|one| before.iter().all(|it| it.id != one.id)) {
        let (id, next) =
            (&lacking.id, "pass the manifest of each service as it was before the change");
        return Err(Failure::usage(format!(
            "service {id} is not in the files given with --before"
        ))
        .next(next));
    }
    Ok(before.into_iter().map(|service| (service, None)).collect())
}

/// The latest opinions on a service; `None` from an agent of a release that keeps none.
async fn opinions(client: &Client, id: &ServiceId) -> Result<Option<OpinionHistory>, Failure> {
    let message = pb::GetOpinionHistoryRequest { service: id.to_string() };
    let answer =
        client.call(
            format!("read the check results of service {id}"),
            async |channel| match audit(channel)
                .get_opinion_history(client.request(message.clone()))
                .await
            {
                Err(status) if status.code() == tonic::Code::Unimplemented => {
                    Ok(tonic::Response::new(pb::GetOpinionHistoryResponse::default()))
                }
                answer => answer,
            },
        );
    let history = answer.await?.value.history;
    history.map(|history| export::decode("opinions", Some(history))).transpose()
}

/// The services as the cluster has them. Errors: it lacks one.
async fn stored(client: &mut Client, services: &[Service]) -> Result<Vec<Stored>, Failure> {
    let mut stored = Vec::new();
    for one in services {
        client.renew();
        let entry = service::get(client, &one.id, false).await?.service;
        let service = export::decode("service", entry.and_then(|entry| entry.spec))?;
        stored.push((service, opinions(client, &one.id).await?));
    }
    Ok(stored)
}

fn candidates(
    changed: Vec<Service>,
    stored: &[Stored],
    args: &ReplayArgs,
) -> Result<Vec<Candidate>, Failure> {
    let candidate = |changed: Service| {
        let stored = stored.iter().find(|(stored, _)| stored.id == changed.id);
        let opinions = stored.and_then(|(_, opinions)| opinions.as_ref());
        let begin =
            |service: Service| match PolicyReplay::new(&service, args.since.unwrap_or_default()) {
                Ok(replay) => Ok((
                    service,
                    replay.with_opinions(opinions).with_maintenance_scheduler(schedule),
                )),
                Err(problem) => Err(Failure::error(format!("service {}: {problem}", service.id))),
            };
        let stored = stored.map(|(stored, _)| begin(stored.clone())).transpose()?;
        Ok(Candidate { stored, changed: begin(changed)? })
    };
    changed.into_iter().map(candidate).collect()
}

/// Schedules a window like the leader. Its deletion has an audit record of its own.
fn schedule(window: &ResourceState, current: Option<&Plan>, now: Timestamp) -> Option<Plan> {
    match planning(window, current, now)? {
        Planning::Record(plan) => Some(plan),
        Planning::Delete => None,
    }
}

impl Progress {
    /// Gives a record to all replays. Errors: it is out of order.
    fn take(&mut self, record: &Record, candidates: &mut [Candidate]) -> Result<(), Failure> {
        if record.sequence <= self.sequence {
            let message = format!(
                "audit records are out of sequence: {} follows {}",
                record.sequence, self.sequence
            );
            return Err(Failure::error(message).next("export the log again: holdfast audit export"));
        }
        self.has_holes |= record.sequence != self.sequence + 1;
        if record.is_pruned() && !std::mem::replace(&mut self.has_stubs, true) {
            note(
                "warning: audit records were pruned, so the replay may be missing overrides, \
                 pauses and health changes",
            );
        }
        (self.sequence, self.at) = (record.sequence, record.content.at);
        for Candidate { changed, stored } in candidates {
            stored.iter_mut().chain([changed]).for_each(|(_, it)| it.record(&record.content));
        }
        Ok(())
    }
}

impl Candidate {
    /// Errors: the log says nothing of the service.
    fn finish(
        self,
        until: Timestamp,
        lost: Option<&RegionName>,
        has_holes: bool,
    ) -> Result<Comparison, Failure> {
        let (service, replay) = self.changed;
        let (id, found) = (&service.id, replay.finish(until, lost));
        if found.verdicts == 0 && found.unobserved.len() == service.endpoints().count() {
            let message =
                format!("the audit log has no health status for any endpoint of service {id}");
            let next = format!("holdfast audit search --service {id} --kind verdict.changed");
            return Err(Failure::error(message).next(next));
        }
        let stored = self.stored.map(|(stored, replay)| (stored, replay.finish(until, None)));
        let doubts = caveats::all(&service, &found, stored.as_ref(), has_holes);
        let is_exact = stored.map(|(_, baseline)| caveats::first_difference(&baseline).is_none());
        Ok(Comparison { id: service.id, found, is_exact, lost: lost.cloned(), doubts })
    }
}
