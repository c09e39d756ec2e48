//! Checks of membership, quorum and the health of each agent.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_client::Client;
use holdfast_client::failure::Failure;
use holdfast_failover::quorum_margin::QuorumMargin;
use holdfast_present::events::membership;
use holdfast_present::humanize;
use holdfast_present::sanitize::shown;
use holdfast_types::AgentId;
use holdfast_wire::pb::v1 as pb;

use super::connectivity::{self, BrokenLink};
use crate::survey::{Member, Survey, dismissal, needs_join_or_restore, rivals};
use crate::versions::{outdated_agent_findings, pending_upgrade_finding};
use crate::{Finding, margin};

/// Completes the advice for an agent whose Raft group has stopped.
const STOPPED_ADVICE: &str = "; if it panicked, report the bug; meanwhile, shift traffic with \
    `holdfast override set`, adding --offline-key if there is no quorum";
const DAY_MS: u64 = 86_400_000;
/// A replica that is further behind is a warning.
const LAG_WARNING: u64 = 1_000;
/// A clock that is further off is a warning, in milliseconds.
const CLOCK_WARNING_MS: u64 = 1_000;
/// A clock that is further off is bad: times in the audit chain mislead, and certificates may be refused.
const CLOCK_BAD_MS: u64 = 30_000;

fn failure_reason(failure: &Failure) -> &str {
    failure.first_problem().unwrap_or(failure.message())
}

/// Reports members that do not respond, and former members that still run.
pub(super) fn check_members(survey: &Survey) -> Vec<Finding> {
    let silent = survey
        .members
        .iter()
        .filter_map(|member| member.answer.as_ref().err().map(|failure| (member, failure)));
    let mut findings: Vec<Finding> = silent
        .map(|(member, failure)| {
            let text = format!(
                "{} ({}) does not respond: {}",
                member.listed.name,
                member.listed.api_address,
                failure_reason(failure)
            );
            Finding::bad(
                "members",
                text,
                "on that host: systemctl status holdfast; journalctl -u holdfast -n 50",
            )
        })
        .collect();
    findings.extend(survey.removed_agents().map(|(name, text)| {
        let next = format!("stop {name} and rejoin it: holdfast join, or holdfast cluster add");
        Finding::bad("members", text, next)
    }));
    Finding::or_ok(findings, "members", format!("{0} of {0} agents respond", survey.members.len()))
}

/// Reports hosts that run another cluster with the same name.
pub(super) async fn check_conflicting_clusters(client: &Client, survey: &Survey) -> Vec<Finding> {
    let found = rivals::describe_ca_mismatches(client, survey).await.into_iter();
    found.map(|text| Finding::bad("members", text, rivals::OTHER_CA_ADVICE)).collect()
}

/// Checks that there is one leader, and that the quorum survives another failure.
pub(super) fn check_quorum(survey: &Survey, margin: Option<QuorumMargin>) -> Vec<Finding> {
    let cluster = &survey.cluster;
    let stopped = || survey.members.iter().any(|member| member.stopped().is_some());
    if let Some(text) = rivals::describe_cluster_conflict(survey) {
        return vec![Finding::bad("quorum", text, rivals::RIVAL_CLUSTERS_ADVICE)];
    }
    if needs_join_or_restore(cluster) {
        let text = "none of the responding agents has the cluster's data";
        return vec![Finding::bad("quorum", text, "run `holdfast doctor` on another host")];
    }
    if cluster.term == 0 && cluster.committed_index == 0 && !stopped() {
        let text = "the cluster is not formed yet: all agents in cluster.members must be running to bootstrap it";
        let next = "start the missing agents; the log of the first agent lists them";
        return vec![Finding::bad("quorum", text, next)];
    }
    if let Some((text, next)) = dismissal(cluster) {
        return vec![Finding::bad("quorum", text, next)];
    }
    if !cluster.quorum || cluster.leader == 0 {
        let text = "there is no quorum: changes and failovers are blocked, but DNS is still served";
        let missing =
            "start the missing voters; if they are permanently lost: holdfast cluster recover";
        return vec![match survey.stopped_majority() {
            None => Finding::bad("quorum", text, missing),
            Some(names) => Finding::bad(
                "quorum",
                format!("{text}; too many voters have stopped: {names}"),
                "see the cause below; only if their data is permanently lost: holdfast cluster recover",
            ),
        }];
    }
    let leaders: BTreeSet<(u64, u64)> = survey
        .responses()
        .filter(|(_, a)| a.leader != 0)
        .map(|(_, answer)| (answer.term, answer.leader))
        .collect();
    let newest = leaders.iter().map(|(term, _)| *term).max();
    let mut findings = Vec::new();
    if leaders.iter().filter(|(term, _)| Some(*term) == newest).count() > 1 {
        let text = "two members report different leaders for the same term";
        findings.push(Finding::bad("quorum", text, "stop one of them and report this as a bug"));
    }
    findings.push(failure_tolerance_finding(survey, margin));
    findings
}

fn failure_tolerance_finding(survey: &Survey, margin: Option<QuorumMargin>) -> Finding {
    let Some(margin) = margin else {
        let text = "could not ask the leader how many voters are reachable";
        return Finding::warning("quorum", text, "holdfast cluster status");
    };
    let voters = margin.voters;
    let Some(risk) = margin::warning(&margin) else {
        return Finding::ok(
            "quorum",
            format!("{voters} voters, failure tolerance {}", margin.spare()),
        );
    };
    let text = format!("{} of {voters} voters are reachable: {risk}", margin.present());
    let is_down = |member: &Member| member.listed.voter && member.answer.is_err();
    if !survey.members.iter().any(is_down)
        && let Some(link) = connectivity::broken_links(survey).first()
    {
        return Finding::warning("quorum", text, link.next_step());
    }
    let next = "bring back any missing voter, or add members: holdfast cluster token, \
                then holdfast join on each new host (after a manual setup: holdfast cluster add)";
    Finding::warning("quorum", text, next)
}

/// Names the lost voters, for a caller that cannot contact the agents itself.
pub(super) fn lost_voter_findings(
    cluster: &pb::GetClusterResponse,
    margin: &QuorumMargin,
) -> Vec<Finding> {
    let lost = cluster.members.iter().filter(|member| margin.lost.contains(&AgentId(member.id)));
    let finding = |member: &pb::Member| {
        let text = format!("the cluster has lost contact with {}", member.name);
        Finding::bad("members", text, "on that host: systemctl status holdfast")
    };
    lost.map(finding).collect()
}

pub(super) fn check_membership_changes(survey: &Survey) -> Vec<Finding> {
    let pending = Vec::from_iter(membership_change_finding(&survey.cluster));
    Finding::or_ok(pending, "changes", "no membership change is pending")
}

/// Reports an incomplete membership change. One takes only a moment, so it is probably stuck.
pub fn membership_change_finding(cluster: &pb::GetClusterResponse) -> Option<Finding> {
    let change = cluster.requested_change.as_ref().map(membership);
    if cluster.joint {
        let detail = change.map_or_else(String::new, |change| format!(" ({change})"));
        let text = format!(
            "a voter change is half done{detail}: until it completes, the previous voters also count \
             towards the quorum"
        );
        let next = "the leader completes the change once a majority of both the old and the new \
            voters responds";
        return Some(Finding::warning("changes", text, next));
    }
    let text = format!("a membership change was committed but not carried out: {}", change?);
    Some(Finding::warning(
        "changes",
        text,
        "repeat the membership command, or make a different membership change",
    ))
}

/// Checks that all agents run the same release and support the cluster version.
pub(super) fn check_versions(survey: &Survey) -> Vec<Finding> {
    let mut findings = outdated_agent_findings(survey);
    findings.extend(pending_upgrade_finding(survey));
    let mut versions: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (member, answer) in survey.responses() {
        let version = answer.node.as_ref().map_or("unknown", |node| node.version.as_str());
        versions.entry(version.to_owned()).or_default().push(&member.listed.name);
    }
    let described: Vec<String> = versions
        .iter()
        .map(|(version, names)| format!("{version} on {}", names.join(", ")))
        .collect();
    if versions.len() <= 1 {
        if findings.is_empty() {
            findings.push(Finding::ok("versions", described.concat()));
        }
        return findings;
    }
    let next = "finish the upgrade one agent at a time, waiting for each to become ready";
    let text = format!("agents run different releases: {}", described.join("; "));
    findings.push(Finding::warning("versions", text, next));
    findings
}

// Released agents report the operating system's errors only as text.
const EMFILE_TEXT: &str = "Too many open files";
const ENOSPC_TEXT: &str = "No space left";

/// Returns the advice for a component that is not ready.
pub(super) fn next_step(part: &str, detail: &str, member: &str) -> String {
    match part {
        _ if detail.contains(EMFILE_TEXT) => format!(
            "raise the limit of open files on {member}: prlimit --pid PID --nofile=524288, and \
             LimitNOFILE in its unit"
        ),
        "signing" => format!(
            "if a key is missing, copy the sealing keys from a member that can sign to {member}, \
             list them in its [secrets] keys and restart it; if its clock is behind, check time \
             synchronisation: timedatectl, chronyc tracking"
        ),
        "last-known-good" => {
            format!("free disk space on {member} before you restart it: df -h, dmesg")
        }
        "freshness" => "bring a majority of the voters back: holdfast cluster status".to_owned(),
        "cluster" => rivals::RIVAL_CLUSTERS_ADVICE.to_owned(),
        "data" => format!("let {member} rejoin: docs/guides/maintain-a-cluster.md"),
        "audit" => format!("check the disk of {member}: df -h, dmesg"),
        _ => format!("check the log of {member}"),
    }
}

/// Checks that all components are ready and all tasks are running.
pub(super) fn check_readiness(survey: &Survey) -> Vec<Finding> {
    let broken_links = connectivity::broken_links(survey);
    let mut findings: Vec<Finding> = broken_links.iter().map(BrokenLink::finding).collect();
    for (member, answer) in survey.responses() {
        let name = &member.listed.name;
        let Some(node) = &answer.node else { continue };
        let is_cut_off = !answer.quorum && broken_links.iter().any(|one| one.has_receiver(member));
        let is_consequence = |part: &str| is_cut_off && matches!(part, "quorum" | "replica");
        let unready =
            node.readiness.iter().filter(|part| !part.ready && !is_consequence(&part.name));
        for part in unready {
            let text = format!("{name}: {} is not ready: {}", part.name, part.detail);
            let mut next = next_step(&part.name, &part.detail, name);
            if part.name == "quorum" && member.stopped().is_some() {
                next.push_str(STOPPED_ADVICE);
            }
            findings.push(Finding::bad("readiness", text, next));
        }
        if !node.decision_problem.is_empty() {
            let problem = shown(&node.decision_problem);
            let text = format!("{name}: the decision listeners are not open: {problem}");
            let next = format!("check the ports and files under [decision] on {name}");
            findings.push(Finding::bad("readiness", text, next));
        }
        for task in node.tasks.iter().filter(|task| task.state != "running") {
            let text = format!("{name}: task {} is {}: {}", task.name, task.state, task.last_error);
            findings.push(Finding::bad("readiness", text, format!("check the log of {name}")));
        }
    }
    Finding::or_ok(findings, "readiness", "all components of all members are ready")
}

pub(super) fn free_disk_advice(name: &str) -> String {
    format!("free disk space on {name}: df -h")
}

/// Reports disks that are full or nearly full.
pub(super) fn check_disks(survey: &Survey) -> Vec<Finding> {
    let problem = |(member, answer): (&Member, &pb::GetClusterResponse)| {
        let problem = answer.node.as_ref().map_or("", |node| node.disk_problem.as_str());
        let name = &member.listed.name;
        let text = match problem {
            // The audit store may have a disk of its own.
            "" if answer.audit_problem.contains(ENOSPC_TEXT) => {
                format!("the disk of the audit store of {name} is full")
            }
            "" => return None,
            _ => format!("the data disk of {name} is nearly full: {problem}"),
        };
        Some(Finding::warning("disks", text, free_disk_advice(name)))
    };
    let findings: Vec<Finding> = survey.responses().filter_map(problem).collect();
    Finding::or_ok(findings, "disks", "all data disks have free space")
}

/// Reports replicas that lag, or whose hashes differ at the same index.
pub(super) fn check_replicas(survey: &Survey) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut states: BTreeMap<u64, MembersByHash<'_>> = BTreeMap::new();
    let mut heads: BTreeMap<u64, MembersByHash<'_>> = BTreeMap::new();
    let newest = survey.responses().map(|(_, answer)| answer.committed_index).max().unwrap_or(0);
    for (member, answer) in survey.responses() {
        let name = member.listed.name.as_str();
        if !answer.state_hash.is_empty() {
            let at_index = states.entry(answer.state_hash_index).or_default();
            at_index.entry(&answer.state_hash).or_default().push(name);
        }
        if let Some(head) = &answer.audit_head {
            heads.entry(head.length).or_default().entry(&head.hash).or_default().push(name);
        }
        let lag = newest.saturating_sub(answer.applied_index);
        if lag > LAG_WARNING {
            let text = format!("{name} is {lag} entries behind");
            findings.push(Finding::warning(
                "replicas",
                text,
                format!("check the load and network of {name}"),
            ));
        }
    }
    findings.extend(check_hashes_agree("the state at index", &states));
    findings.extend(check_hashes_agree("the audit chain at record", &heads));
    Finding::or_ok(findings, "replicas", "all comparable replicas are consistent")
}

/// The names of the members that report each hash.
type MembersByHash<'a> = BTreeMap<&'a str, Vec<&'a str>>;

fn check_hashes_agree(what: &str, places: &BTreeMap<u64, MembersByHash<'_>>) -> Vec<Finding> {
    let differ = places.iter().filter(|(_, different)| different.len() > 1);
    let described = differ.map(|(place, different)| {
        let sides: Vec<String> = different.values().map(|names| names.join(", ")).collect();
        let text = format!("members disagree on {what} {place}: {}", sides.join(" versus "));
        let next = "stop each agent that differs from the majority, keep its data directory, and \
            add it again under a new ID: holdfast join, or holdfast cluster add";
        Finding::bad("replicas", text, next)
    });
    described.collect()
}

/// Reports clock skew. The group's time never goes back, so it stays ahead after a leader's clock was.
pub(super) fn check_clocks(survey: &Survey, now: u64) -> Vec<Finding> {
    let mut findings = Vec::new();
    let wall = |member: &Member| now.saturating_add_signed(member.clock_offset_ms.unwrap_or(0));
    let latest = survey.responses().map(|(member, _)| wall(member)).max().unwrap_or(now);
    let group_time = survey.responses().map(|(_, answer)| answer.dns_at_ms).max().unwrap_or(0);
    let ahead = group_time.saturating_sub(latest);
    if ahead > CLOCK_WARNING_MS {
        let text = format!(
            "the cluster's time is {} ahead of its members' clocks; hold-downs, overrides and \
             budgets depend on it",
            humanize::duration(ahead)
        );
        let next = "check time synchronisation on all members: timedatectl, chronyc tracking; the \
             cluster's time runs 10% slower until the clocks have caught up";
        findings.push(Finding::warning("clocks", text, next));
    }
    for member in &survey.members {
        let Some(offset) = member.clock_offset_ms else { continue };
        let off = offset.unsigned_abs();
        let side = if offset < 0 { "behind" } else { "ahead of" };
        let text =
            format!("{} is {} {side} this host", member.listed.name, humanize::duration(off));
        let next = "check time synchronisation on both hosts: timedatectl, chronyc tracking";
        match off {
            CLOCK_BAD_MS.. => findings.push(Finding::bad("clocks", text, next)),
            CLOCK_WARNING_MS.. => findings.push(Finding::warning("clocks", text, next)),
            _ => {}
        }
    }
    Finding::or_ok(findings, "clocks", "all members' clocks are within a second of this host's")
}

/// Checks the agents' certificates.
pub(super) fn check_certificates(survey: &Survey, now: u64) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut soonest: Option<u64> = None;
    for (member, answer) in survey.responses() {
        let expires_at = answer.node.as_ref().and_then(|node| node.certificate_expires_at_ms);
        findings.extend(check_certificate_expiry(
            &format!("the certificate of {}", member.listed.name),
            expires_at,
            now,
        ));
        soonest = [soonest, expires_at].into_iter().flatten().min();
        let problem = answer.node.as_ref().map_or("", |node| &node.certificate_problem);
        if !problem.is_empty() {
            let text = format!("{}: {problem}", member.listed.name);
            let step = "fix the files; they are reloaded automatically";
            findings.push(Finding::bad("certificates", text, step));
        }
    }
    let refused = survey
        .members
        .iter()
        .filter(|member| member.answer.as_ref().is_err_and(Failure::is_ended_certificate));
    findings.extend(refused.filter_map(|member| {
        check_certificate_expiry(
            &format!("the certificate of {}", member.listed.name),
            Some(0),
            now,
        )
    }));
    match soonest {
        Some(expires_at) if findings.is_empty() => {
            let days = expires_at.saturating_sub(now) / DAY_MS;
            findings
                .push(Finding::ok("certificates", format!("the earliest expires in {days} days")));
        }
        None if survey.responses().next().is_some() => findings
            .push(Finding::ok("certificates", "not in use: the members communicate in plaintext")),
        _ => {}
    }
    findings
}

/// Reports a certificate that expires soon.
pub(super) fn check_certificate_expiry(
    whose: &str,
    expires_at: Option<u64>,
    now: u64,
) -> Option<Finding> {
    let remedy = "holdfast ca renew, and copy the new files over the old ones";
    super::expiry::expiry_finding(whose, expires_at?.saturating_sub(now), remedy)
}

#[cfg(test)]
mod tests;
