//! Chooses where a batch runs: in an agent, or in this process.
//!
//! Both run [`holdfast_apply::apply`] with the same request ids, so this process can finish what an
//! agent has begun. It also runs those for older agents, and those that one call cannot take.

use holdfast_apply::{Options, Phase, Report, apply_in_agent, name_of};
use holdfast_types::logic_version::MANIFEST_API;
use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, rpc};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::manifest::Manifest;
use crate::output::note;
use crate::progress::Progress;

/// The number of documents and zone records from which progress is shown.
const LARGE_APPLY: usize = 100;

/// The result of an apply, which may have taken two attempts.
pub(super) struct Submission {
    pub(super) report: Report,
    /// Whether an interrupted attempt may have written parts that have no result in `report`.
    pub(super) has_unknown_writes: bool,
}

impl From<Report> for Submission {
    fn from(report: Report) -> Self {
        Self { report, has_unknown_writes: false }
    }
}

/// Applies the documents, and sets `options.has_sessions`.
pub(super) async fn submit(
    client: &Client,
    documents: &[Manifest],
    options: &mut Options<'_>,
) -> Result<Submission, Failure> {
    let (kind, name) = documents.first().map(name_of).unwrap_or_default();
    let what = format!("apply {kind} {name}");
    // After a response, `client` would wait for a missing quorum instead of reporting it.
    let probe = client.clone_without_response_history().about(None);
    let seen = match rpc!(probe.call(&what), cluster.get_cluster(pb::GetClusterRequest::default()))
        .await
    {
        Ok(seen) => seen,
        Err(failure) if failure.exit() == Exit::Unavailable => {
            let mut sent = vec![Some(Err(failure.open(false)))];
            sent.resize(documents.len().max(1), None);
            return Ok(Report { documents: sent, ..Report::default() }.into());
        }
        Err(failure) => return Err(failure),
    };
    options.has_sessions = seen.logic_version >= MANIFEST_API;
    let is_large = documents.iter().map(manifest_size).sum::<usize>() >= LARGE_APPLY;
    let progress =
        is_large.then(|| Progress::start(format!("sent 0 of {} resources", documents.len())));
    let show = |phase: Phase, done: usize| {
        let verb = if phase == Phase::Validating { "validated" } else { "sent" };
        if let Some(progress) = &progress {
            progress.set(format!("{verb} {done} of {} resources", documents.len()));
        }
    };
    let mut begun = None;
    if options.has_sessions && seen.quorum {
        match apply_in_agent(client, &what, documents, *options, &show).await {
            Some(report) if is_final_outcome(&report) => return Ok(report.into()),
            other => {
                begun = other.filter(|report| !options.dry_run && may_have_applied_changes(report))
            }
        }
    }
    match holdfast_apply::apply(client, documents, *options, &show).await {
        Ok(report) if !report.is_interrupted() || may_have_applied_changes(&report) => {
            let Some(earlier) = begun else { return Ok(report.into()) };
            let may_omit = options.prune.is_some() || report.failures().next().is_some();
            let submission = merge_previous_attempt(report, earlier);
            if may_omit && submission.has_unknown_writes {
                note(
                    "the apply was resumed, so it may have changed more than it lists; see `holdfast audit tail`",
                );
            }
            Ok(submission)
        }
        unsent => begun.map_or(unsent, Ok).map(Submission::from),
    }
}

fn manifest_size(document: &Manifest) -> usize {
    if let Manifest::Zone(zone) = document { 1 + zone.records.len() } else { 1 }
}

/// Returns `false` if another agent or more time may help.
fn is_final_outcome(report: &Report) -> bool {
    !report.is_interrupted()
        && report.failures().all(|it| it.reason() != Some("QUOTA_RATE_LIMITED"))
}

fn may_have_applied_changes(report: &Report) -> bool {
    report.documents.iter().flatten().any(Result::is_ok) || report.failures().any(Failure::is_open)
}

/// Adds the changes of an interrupted run that its repetition did not reach, or no longer found.
fn merge_previous_attempt(mut report: Report, earlier: Report) -> Submission {
    let has_unknown_writes = earlier.failures().any(Failure::is_open);
    for (result, written) in report.documents.iter_mut().zip(earlier.documents) {
        if result.is_none() {
            *result = written.filter(Result::is_ok);
        }
    }
    let deletions = earlier.surplus.into_iter().zip(earlier.deletions);
    let done = deletions.filter(|(_, deletion)| matches!(deletion, Some(Ok(_))));
    for (place, (key, deletion)) in done.enumerate() {
        report.surplus.insert(place, key);
        report.deletions.insert(place, deletion);
    }
    Submission { report, has_unknown_writes }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use holdfast_apply::{Applied, Sent};

    use super::super::partial_failure::failure;
    use super::*;
    use crate::manifest::sample::SERVICE;
    use crate::manifest::{Format, parse};

    fn pruning(keys: &[&str], deletions: Vec<Sent<Vec<String>>>) -> Report {
        let surplus = keys.iter().map(|key| key.parse().expect("a key")).collect();
        Report { documents: Vec::new(), surplus, deletions }
    }

    #[test]
    fn a_resumed_prune_lists_each_deletion_once_and_in_order() {
        let keys = ["service/a", "service/b", "service/c"];
        let lost = Failure::new(Exit::Unavailable, "no leader");
        let earlier = pruning(&keys, vec![Some(Ok(Vec::new())), Some(Err(lost)), None]);
        let expected = earlier.surplus.clone();
        let report = pruning(&keys[1..], vec![Some(Ok(Vec::new())); 2]);
        let report = merge_previous_attempt(report, earlier).report;
        assert_eq!(report.surplus, expected);
        assert_eq!(report.deletions, vec![Some(Ok(Vec::new())); 3]);
    }

    #[test]
    fn a_refused_repetition_does_not_call_writes_without_a_response_unsent() {
        let texts = ["one", "two", "three"].map(|name| SERVICE.replace("shop", name));
        let documents = parse(&texts.join("---\n"), Format::Yaml, Path::new(".")).expect("valid");
        let lost = Failure::new(Exit::Unavailable, "no leader").open(true);
        let results = vec![Some(Ok(Applied::default())), Some(Err(lost)), None];
        let earlier = Report { documents: results, ..Report::default() };
        let results = vec![None, None, Some(Err(Failure::error("frozen")))];
        let repeated = Report { documents: results, ..Report::default() };
        let submission = merge_previous_attempt(repeated, earlier);
        let text = failure(&submission, &documents, false).expect("it is refused").to_string();
        assert!(text.contains("unknown: service two") && !text.contains("unsent:"), "{text}");
    }

    #[test]
    fn a_refused_repetition_lists_what_the_agent_has_written() {
        let lost = Failure::new(Exit::Unavailable, "no leader");
        let refused = Failure::error("frozen");
        let documents = vec![Some(Ok(Applied::default())), Some(Err(lost)), None];
        let earlier = Report { documents, ..Report::default() };
        let documents = vec![None, None, Some(Err(refused.clone()))];
        let report = Report { documents, ..Report::default() };
        let report = merge_previous_attempt(report, earlier).report;
        assert_eq!(report.applied().len(), 1);
        assert_eq!(Vec::from_iter(report.failures()), [&refused]);
    }
}
