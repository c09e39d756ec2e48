//! `holdfast policy replay`: which moves a changed declaration would have made, beside those that happened.
//!
//! ```text
//! audit log ─┬▶ replay of the changed service ─▶ its moves, beside the recorded ones
//!            └▶ replay of the stored service  ─▶ whether the log explains the recorded moves
//! ```
//!
//! The log is read from its begin, so that the replay knows the state at `--since`. Nothing is changed.

mod comparison;
mod doubts;

use std::path::PathBuf;

use holdfast_core::audit::Record;
use holdfast_core::policy_replay::PolicyReplay;
use holdfast_core::spec::Service;
use holdfast_core::{RegionName, Timestamp};
use holdfast_wire::pb::v1 as pb;

use crate::client::Client;
use crate::clock;
use crate::command::{apply, events, export, records, service};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::manifest::Manifest;
use crate::reading::seek_quorum;
use crate::session::{Outcome, Session};
use comparison::Comparison;

/// Most services of one run; each looks at every record.
const MOST_SERVICES: usize = 100;

/// Commands of `policy`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Show which moves a changed service would have made, beside those that happened.
    ///
    /// The replay takes the verdicts from the audit log, and changes nothing. It judges pools, policy and failover
    /// rules. It cannot judge changes of checks or of the quorum.
    Replay(ReplayArgs),
}

/// Arguments of `policy replay`.
#[derive(Debug, clap::Args)]
pub(crate) struct ReplayArgs {
    /// Manifests with the changed services; may be given again.
    #[arg(long, short, required = true, value_name = "FILE", num_args = 1..)]
    file: Vec<PathBuf>,
    #[command(flatten)]
    values: apply::Values,
    /// Show the moves from this moment on, such as 30d, or 2026-01-31T14:00:00Z [default: all].
    #[arg(long, value_parser = events::moment, value_name = "MOMENT")]
    since: Option<Timestamp>,
    /// Read this file of `holdfast audit export`, and ask no cluster.
    #[arg(long, value_name = "FILE")]
    audit: Option<PathBuf>,
    /// With --audit: manifests of the services as they were declared.
    #[arg(long, value_name = "FILE", requires = "audit")]
    before: Vec<PathBuf>,
    /// At the end, also lose this region's endpoints and observers.
    #[arg(long, value_name = "REGION")]
    lose: Option<RegionName>,
    /// Exit with code 2 if the moves differ.
    #[arg(long)]
    exit_code: bool,
}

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
}

/// Runs a command about policies.
pub(crate) async fn run(Args::Replay(args): Args, session: &Session) -> Outcome {
    let changed = services(&args.file, &args.values)?;
    if changed.is_empty() || changed.len() > MOST_SERVICES {
        let message = format!(
            "a replay takes 1 to {MOST_SERVICES} services, and the files have {}",
            changed.len()
        );
        return Err(
            Failure::usage(message).next("holdfast get service NAME --manifest yaml > FILE")
        );
    }
    let mut progress = Progress::default();
    let (candidates, until) = match &args.audit {
        Some(path) => {
            let before = match args.before.is_empty() {
                true => Vec::new(),
                false => services(&args.before, &args.values)?,
            };
            let mut all = candidates(changed, &before, &args)?;
            records::from_file(path, |record| progress.take(record, &mut all))?;
            (all, progress.at)
        }
        None => {
            let mut client = session.client()?;
            let before = stored(&mut client, &changed).await?;
            let (mut all, now) = (candidates(changed, &before, &args)?, clock::now());
            seek_quorum(&client).await;
            let take = |record: &Record| progress.take(record, &mut all);
            records::from_member(&mut client, pb::AuditFilter::default(), take).await?;
            (all, now)
        }
    };
    let compare = |one: Candidate| one.finish(until, args.lose.as_ref(), progress.has_holes);
    let all = candidates.into_iter().map(compare).collect::<Result<Vec<_>, Failure>>()?;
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

/// The services as the cluster has them. Errors: it lacks one.
async fn stored(client: &mut Client, services: &[Service]) -> Result<Vec<Service>, Failure> {
    let mut stored = Vec::new();
    for one in services {
        client.renew();
        let entry = service::get(client, &one.id, false).await?.service;
        stored.push(export::decode("service", entry.and_then(|entry| entry.spec))?);
    }
    Ok(stored)
}

fn candidates(
    changed: Vec<Service>,
    stored: &[Service],
    args: &ReplayArgs,
) -> Result<Vec<Candidate>, Failure> {
    let begin = |service: Service| match PolicyReplay::new(&service, args.since.unwrap_or_default())
    {
        Ok(replay) => Ok((service, replay)),
        Err(problem) => Err(Failure::error(format!("service {}: {problem}", service.id))),
    };
    let candidate = |changed: Service| {
        let stored = stored.iter().find(|stored| stored.id == changed.id).cloned();
        Ok(Candidate { stored: stored.map(begin).transpose()?, changed: begin(changed)? })
    };
    changed.into_iter().map(candidate).collect()
}

impl Progress {
    /// Gives a record to all replays. Errors: it is out of order.
    fn take(&mut self, record: &Record, candidates: &mut [Candidate]) -> Result<(), Failure> {
        if record.sequence <= self.sequence {
            let message = format!("record {} follows record {}", record.sequence, self.sequence);
            return Err(Failure::error(message).next("export the log again: holdfast audit export"));
        }
        self.has_holes |= record.sequence != self.sequence + 1;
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
        if found.verdicts == 0 {
            let message = format!("the audit log has no verdict on an endpoint of service {id}");
            let next = format!("holdfast audit search --service {id} --kind verdict.changed");
            return Err(Failure::error(message).next(next));
        }
        let stored = self.stored.map(|(stored, replay)| (stored, replay.finish(until, None)));
        let doubts = doubts::all((&service, &found), stored.as_ref(), has_holes);
        let is_exact = stored.map(|(_, baseline)| doubts::first_difference(&baseline).is_none());
        Ok(Comparison { id: service.id, found, is_exact, lost: lost.cloned(), doubts })
    }
}
