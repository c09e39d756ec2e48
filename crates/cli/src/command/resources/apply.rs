//! `holdfast apply -f FILE`: reads manifests, submits them and prints the results.

mod files;
mod partial_failure;
mod report;
mod submit;
#[cfg(test)]
mod target_tests;

use std::path::PathBuf;

use holdfast_apply::{Condition, Options, apply_one, apply_zone};
pub(crate) use holdfast_apply::{client_for, name_of, region_with, sorted, would_change};
pub(crate) use holdfast_manifest::lints::missed_rto_warning;
use holdfast_types::logic_version::RESILIENCE_TARGETS;
use holdfast_types::spec::Zone;
use holdfast_wire::pb::v1 as pb;

pub(crate) use self::files::{Values, documents};
use crate::client::Client;
use crate::command::resources::history;
use crate::command::resources::history::unconfirmed::Trial;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize;
use crate::manifest::{Manifest, validate_probe};
use crate::session::{Outcome, Session};
use crate::survey::client_supporting_version;

/// Arguments of `apply`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Manifest files or directories (YAML, JSON or TOML), or - for standard input (YAML or JSON); repeatable.
    ///
    /// A YAML file may contain 101,000 documents and 256 MiB, enough for all services that `holdfast export` prints.
    #[arg(long, short, required = true, value_name = "FILE", num_args = 1..)]
    file: Vec<PathBuf>,
    #[command(flatten)]
    values: Values,
    /// Validate the manifests locally (client) or on the cluster (server, the default), without changing anything.
    #[arg(long, value_enum, value_name = "WHERE", num_args = 0..=1, default_missing_value = "server")]
    dry_run: Option<DryRun>,
    /// Fail if the dry run has warnings, such as a service of tier 0 without an owner.
    #[arg(long, requires = "dry_run")]
    strict: bool,
    /// Apply only if this is the current revision; 0 only creates; for a single document.
    #[arg(long, value_name = "REVISION")]
    if_revision: Option<u64>,
    /// Exit with code 2 if the command changes something, or would without `--dry-run`.
    #[arg(long)]
    exit_code: bool,
    #[command(flatten)]
    note: history::Note,
    /// Name of the set that the documents belong to, such as a team or a repository.
    #[arg(long, default_value = "", value_name = "NAME", hide_default_value = true)]
    owner: String,
    /// Move resources that belong to another set into this one.
    #[arg(long, requires = "owner")]
    take_over: bool,
    /// Delete the resources of the set that are not in these documents.
    #[arg(long, requires = "owner")]
    prune: bool,
    /// Prune even if that deletes more than a fifth of the set.
    #[arg(long, requires = "prune")]
    prune_any: bool,
}

/// Where a dry run ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum DryRun {
    /// Validate the manifests locally, and show what would be sent.
    Client,
    /// Ask the cluster whether it would accept the manifests.
    Server,
}

/// Applies the manifests.
pub(crate) async fn run(args: &Args, session: &Session) -> Outcome {
    let documents = documents(&args.file, &args.values)?;
    if args.if_revision.is_some() && documents.len() != 1 {
        let message =
            format!("--if-revision applies to one document, and {} are given", documents.len());
        return Err(Failure::usage(message).next("apply the document in a file of its own"));
    }
    if args.dry_run == Some(DryRun::Client) {
        for document in &documents {
            let Manifest::Service(service) = document else { continue };
            service.checks.iter().try_for_each(|check| validate_probe(service, check))?;
        }
        let page = report::intended(&documents);
        session.out.page(&page)?;
        return check_warned(args, page.warned()).map(|()| Exit::Success);
    }
    let validate_only = args.dry_run == Some(DryRun::Server);
    let client = able(session.client()?, &documents).await?;
    let note = note_of(args, &client);
    let client = history::noting(client, note).await?;
    if args.prune {
        files::check_folders(&args.file)?;
    }
    let mut options = Options {
        if_revision: args.if_revision,
        dry_run: validate_only,
        prune: args.prune.then_some(args.owner.as_str()),
        prune_any: args.prune_any,
        ..Options::default()
    };
    let submission = Box::pin(submit::submit(&client, &documents, &mut options)).await?;
    let results = &submission.report;
    let applied = results.applied();
    let deleted = report::pruned_objects(results);
    let stopped = partial_failure::failure(&submission, &documents, validate_only);
    let changed = !deleted.is_empty() || applied.iter().any(|one| one.changed);
    let may_wait = changed || stopped.as_ref().is_some_and(Failure::is_open);
    let trial = match may_wait && !validate_only {
        true => Trial::of(&client, &args.note).await,
        false => None,
    };
    let (mut printed, mut warned) = (Ok(()), 0);
    if stopped.is_none() || !applied.is_empty() {
        let trial = trial.as_ref().filter(|_| changed);
        let page = report::page(&applied, &deleted, validate_only, trial);
        (printed, warned) = (session.out.page(&page), page.warned());
    }
    // The refusal is told, whatever became of the page.
    if let Some(failure) = stopped {
        return Err(match &trial {
            _ if validate_only && !options.has_sessions => report::beside(failure, &applied),
            Some(trial) => trial.beside(failure),
            None => failure,
        });
    }
    printed?;
    check_warned(args, warned)?;
    Ok(if args.exit_code && changed { Exit::Differs } else { Exit::Success })
}

/// A client of the members that know every key of these documents; an older one would drop it.
async fn able(client: Client, documents: &[Manifest]) -> Result<Client, Failure> {
    let versions = documents.iter().filter_map(|document| match document {
        Manifest::Service(service) => Some(holdfast_types::stored::needed_for(service)),
        _ => None,
    });
    let needed = versions.max().unwrap_or(1);
    if needed >= RESILIENCE_TARGETS {
        client_supporting_version(&client, needed).await
    } else {
        Ok(client)
    }
}

/// Counts warnings as errors where `--strict` says so.
fn check_warned(args: &Args, warned: usize) -> Result<(), Failure> {
    if !args.strict || warned == 0 {
        return Ok(());
    }
    let message = format!("--strict treats {} as an error", humanize::count(warned, "warning"));
    Err(Failure::error(message).next("fix the warnings, or omit --strict"))
}

/// What is said of the changes of this run.
fn note_of(args: &Args, client: &Client) -> pb::ChangeNote {
    let (owner, take_over) = (args.owner.clone(), args.take_over);
    pb::ChangeNote { owner, take_over, ..args.note.to_proto(client) }
}

/// Declares what one manifest says, and says what came of it. `client` sends `note` with the change.
pub(crate) async fn declare(
    client: &Client,
    document: &Manifest,
    note: &history::Note,
    session: &Session,
) -> Outcome {
    declare_if(client, document, None, note, session).await
}

/// Like [`declare`], but only if this revision is stored; 0 only creates.
pub(crate) async fn declare_if(
    client: &Client,
    document: &Manifest,
    revision: Option<u64>,
    note: &history::Note,
    session: &Session,
) -> Outcome {
    let client = &client_for(client, document, &[]);
    let applied = [apply_one(client, document, revision).await?];
    let trial = if applied[0].changed { Trial::of(client, note).await } else { None };
    session.finish(&report::page(&applied, &[], false, trial.as_ref()))
}

/// Declares one zone and says what came of it. `client` sends `note` with the change.
///
/// Each `request_part` has its own request id.
pub(crate) async fn declare_zone(
    client: &Client,
    zone: &Zone,
    request_part: usize,
    condition: Condition,
    note: &history::Note,
    session: &Session,
) -> Outcome {
    let (_, validate_only) = condition;
    let client = &client.apart().about(Some(format!("name/{}", zone.name)));
    let applied = [apply_zone(client, zone, request_part, condition).await?];
    let waits = applied[0].changed && !validate_only;
    let trial = if waits { Trial::of(client, note).await } else { None };
    session.finish(&report::page(&applied, &[], validate_only, trial.as_ref()))
}
