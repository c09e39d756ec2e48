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

/// Applies the documents, and sets `options.has_sessions`.
pub(super) async fn submit(
    client: &Client,
    documents: &[Manifest],
    options: &mut Options<'_>,
) -> Result<Report, Failure> {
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
            return Ok(Report { documents: sent, ..Report::default() });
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
            Some(report) if is_final_outcome(&report) => return Ok(report),
            other => {
                begun = other.filter(|report| !options.dry_run && may_have_applied_changes(report))
            }
        }
    }
    match holdfast_apply::apply(client, documents, *options, &show).await {
        Ok(mut report) if !report.is_interrupted() || may_have_applied_changes(&report) => {
            if let Some(earlier) = begun {
                let may_omit = options.prune.is_some() || report.failures().next().is_some();
                if may_omit && earlier.failures().any(Failure::is_open) {
                    note(
                        "the apply was resumed, so it may have changed more than it lists; see `holdfast audit tail`",
                    );
                }
                merge_previous_attempt(&mut report, earlier);
            }
            Ok(report)
        }
        unsent => begun.map_or(unsent, Ok),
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
fn merge_previous_attempt(report: &mut Report, earlier: Report) {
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
}

#[cfg(test)]
mod tests {
    use holdfast_apply::{Applied, Sent};

    use super::*;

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
        let mut report = pruning(&keys[1..], vec![Some(Ok(Vec::new())); 2]);
        merge_previous_attempt(&mut report, earlier);
        assert_eq!(report.surplus, expected);
        assert_eq!(report.deletions, vec![Some(Ok(Vec::new())); 3]);
    }

    #[test]
    fn a_refused_repetition_lists_what_the_agent_has_written() {
        let lost = Failure::new(Exit::Unavailable, "no leader");
        let refused = Failure::error("frozen");
        let documents = vec![Some(Ok(Applied::default())), Some(Err(lost)), None];
        let earlier = Report { documents, ..Report::default() };
        let documents = vec![None, None, Some(Err(refused.clone()))];
        let mut report = Report { documents, ..Report::default() };
        merge_previous_attempt(&mut report, earlier);
        assert_eq!(report.applied().len(), 1);
        assert_eq!(Vec::from_iter(report.failures()), [&refused]);
    }
}
