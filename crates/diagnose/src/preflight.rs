//! The checks before an upgrade. Each returns one finding, and a bad one blocks the upgrade.

mod state;

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_client::exit::Exit;
use holdfast_present::humanize;
use holdfast_types::logic_version::BACKUP_RESTORE;
use holdfast_types::stored::LOGIC_VERSION;
use holdfast_types::time::millis;

pub use self::state::{Backup, ClusterState, GroupState};
use crate::survey::{Member, Survey};
use crate::versions::outdated_agent_findings;
use crate::{Finding, Level, margin};

/// A member lags if it has not applied more committed entries than this.
const MAX_LAG: u64 = 100;

// The names of the checks, as in the output and in `--waive`.
pub const QUORUM: &str = "quorum";
pub const MARGIN: &str = "margin";
pub const AGENTS: &str = "agents";
pub const VERSIONS: &str = "versions";
pub const BACKUP: &str = "backup";
pub const FREEZES: &str = "freezes";
pub const RUNS: &str = "runs";

/// What the operator requires of the cluster.
#[derive(Debug, Clone)]
pub struct PreflightPolicy {
    pub max_backup_age: Duration,
    /// The checks that do not block the upgrade.
    pub waived: Vec<&'static str>,
}

/// A finding with its group, after waivers.
#[derive(Debug, Clone)]
pub struct CheckResult {
    pub finding: Finding,
    /// Whether it would block the upgrade without its waiver.
    pub is_waived: bool,
    /// The region group that it concerns.
    pub region: Option<String>,
}

impl CheckResult {
    /// Returns `true` if the upgrade must not proceed.
    pub fn is_blocking(&self) -> bool {
        self.finding.level == Level::Bad && !self.is_waived
    }
}

/// Runs the checks of every group.
pub fn check(cluster: &ClusterState, policy: &PreflightPolicy) -> Vec<CheckResult> {
    let result = |finding: Finding, region: Option<String>| {
        let is_waived = finding.level == Level::Bad && policy.waived.contains(&finding.check);
        CheckResult { finding, is_waived, region }
    };
    let findings = check_raft_group(&cluster.main, policy).into_iter();
    let mut results: Vec<_> = findings.map(|finding| result(finding, None)).collect();
    for (name, group) in &cluster.regions {
        let findings = match group {
            Ok(group) => check_raft_group(group, policy),
            Err(failure) => {
                vec![Finding::bad(QUORUM, failure.message(), "find the cause: holdfast doctor")]
            }
        };
        // The global group runs on the same binaries.
        for mut finding in findings.into_iter().filter(|finding| finding.check != VERSIONS) {
            finding.text = format!("group {name}: {}", finding.text);
            results.push(result(finding, Some(name.clone())));
        }
    }
    results
}

/// Returns the exit code for the first result that blocks the upgrade.
pub fn exit_code(results: &[CheckResult]) -> Exit {
    match results.iter().find(|result| result.is_blocking()) {
        Some(result) if result.finding.check == QUORUM => Exit::Unavailable,
        Some(_) => Exit::Blocked,
        None => Exit::Success,
    }
}

/// The members in the order of their replacement: learners, followers, the leader.
pub fn upgrade_order(survey: &Survey) -> Vec<&Member> {
    let mut members: Vec<&Member> = survey.members.iter().collect();
    members
        .sort_by_key(|member| (is_leader(survey, member), member.listed.voter, member.listed.id));
    members
}

pub fn is_leader(survey: &Survey, member: &Member) -> bool {
    member.listed.id == survey.cluster.leader
}

/// Returns the release that a member runs, if it responded.
pub fn version(member: &Member) -> Option<&str> {
    Some(member.node()?.version.as_str())
}

fn check_raft_group(group: &GroupState, policy: &PreflightPolicy) -> Vec<Finding> {
    let survey = &group.survey;
    let mut findings = vec![check_quorum(survey), check_agents(survey)];
    if survey.cluster.quorum {
        findings.extend([
            check_failure_tolerance(survey),
            check_versions(survey),
            check_backup(group, millis(policy.max_backup_age)),
            check_no_blockers(FREEZES, &group.freezes, "wait until it ends, or ask whoever set it"),
            check_no_blockers(RUNS, &group.active_runs, "wait until it ends: holdfast plan status"),
        ]);
    }
    findings
}

fn check_no_blockers(check: &'static str, active: &[String], next: &str) -> Finding {
    if active.is_empty() {
        Finding::ok(check, "none")
    } else {
        Finding::bad(check, humanize::first(active, 5), next)
    }
}

fn check_failure_tolerance(survey: &Survey) -> Finding {
    let Some(margin) = margin::from_survey(survey) else {
        let text = "the leader does not report which voters it can reach";
        return Finding::bad(MARGIN, text, "make the leader's API reachable from here");
    };
    let spare = margin.spare();
    let text = format!(
        "{} of {} voters are reachable, failure tolerance {spare}",
        margin.present(),
        margin.voters
    );
    match spare {
        1.. => Finding::ok(MARGIN, text),
        _ if margin.lost.is_empty() => {
            Finding::warning(MARGIN, text, "changes and failovers wait while a voter is replaced")
        }
        _ => Finding::bad(
            MARGIN,
            text,
            "bring the missing voters back first: holdfast cluster status",
        ),
    }
}

fn check_quorum(survey: &Survey) -> Finding {
    let cluster = &survey.cluster;
    let leader = cluster.members.iter().find(|member| member.id == cluster.leader);
    match leader.filter(|_| cluster.quorum) {
        None => Finding::bad(QUORUM, "there is no quorum", "find the cause: holdfast doctor"),
        Some(_) if cluster.joint || cluster.requested_change.is_some() => Finding::bad(
            QUORUM,
            "a membership change is in progress",
            "wait until it ends: holdfast cluster members",
        ),
        Some(leader) => Finding::ok(QUORUM, format!("{} is the leader", leader.name)),
    }
}

/// Returns why an agent is not ready and caught up.
pub fn agent_problem(survey: &Survey, member: &Member) -> Option<String> {
    let name = &member.listed.name;
    let Ok(response) = &member.answer else { return Some(format!("{name} does not respond")) };
    let mut parts = response.node.iter().flat_map(|node| &node.readiness);
    if let Some(part) = parts.find(|part| !part.ready) {
        return Some(format!("{name} is not ready ({}: {})", part.name, part.detail));
    }
    let behind = survey.cluster.committed_index.saturating_sub(response.applied_index);
    if behind > MAX_LAG {
        return Some(format!("{name} is {behind} entries behind"));
    }
    (!response.quorum).then(|| format!("{name} has no contact with a quorum"))
}

fn check_agents(survey: &Survey) -> Finding {
    let problems: Vec<String> =
        survey.members.iter().filter_map(|member| agent_problem(survey, member)).collect();
    if problems.is_empty() {
        return Finding::ok(
            AGENTS,
            format!("{} ready and caught up", humanize::count(survey.members.len(), "agent")),
        );
    }
    Finding::bad(AGENTS, problems.join(", "), "find the cause: holdfast doctor")
}

fn check_versions(survey: &Survey) -> Finding {
    if let Some(Finding { text, .. }) = outdated_agent_findings(survey).pop() {
        return Finding::bad(VERSIONS, text, "upgrade that agent first");
    }
    let mut binaries: BTreeMap<(u32, &str), Vec<&str>> = BTreeMap::new();
    for member in &survey.members {
        let node = member.answer.as_ref().ok().and_then(|response| response.node.as_ref());
        if let Some((node, version)) = node.zip(version(member)) {
            let names = binaries.entry((node.logic_version.max(1), version)).or_default();
            names.push(&member.listed.name);
        }
    }
    let described = binaries.iter().map(|((logic, version), names)| {
        format!("{version} (cluster version {logic}) on {}", names.join(", "))
    });
    let described = described.collect::<Vec<_>>().join("; ");
    let active = survey.cluster.logic_version;
    let text = format!("{described}; cluster version {active} is active");
    match binaries.len() {
        _ if active > LOGIC_VERSION => {
            Finding::bad(VERSIONS, text, "run this command with the newer binary")
        }
        0 | 1 => Finding::ok(VERSIONS, text),
        2 => Finding::warning(VERSIONS, text, "finish this upgrade before you start another one"),
        _ => Finding::bad(
            VERSIONS,
            text,
            "upgrade the agents on the oldest binary to one of the other versions",
        ),
    }
}

fn check_backup(state: &GroupState, within_ms: u64) -> Finding {
    const CREATE_ADVICE: &str =
        "take one with `holdfast backup create FILE`, and add --backup FILE with its key";
    let cluster = &state.survey.cluster;
    let Some(newest_backup) = &state.newest_backup else {
        if cluster.logic_version < BACKUP_RESTORE {
            let text = format!("cluster version {} does not record backups", cluster.logic_version);
            return Finding::warning(BACKUP, text, "export the resources: holdfast export");
        }
        return Finding::bad(BACKUP, "no scheduled backup exists", CREATE_ADVICE);
    };
    if let Some(other) = newest_backup.cluster.as_ref().filter(|name| **name != cluster.cluster) {
        return Finding::bad(
            BACKUP,
            format!("{} is from cluster {other}", newest_backup.name),
            CREATE_ADVICE,
        );
    }
    let age = state.now.0.saturating_sub(newest_backup.as_of.0);
    let text = format!("{} is {} old", newest_backup.name, humanize::duration(age));
    match &newest_backup.rehearsal {
        _ if age > within_ms => Finding::bad(BACKUP, text, CREATE_ADVICE),
        Some(Err(why)) => Finding::bad(
            BACKUP,
            format!("{text}, and the last restore test failed: {why}"),
            CREATE_ADVICE,
        ),
        Some(Ok(at)) => {
            let ago = humanize::duration(state.now.0.saturating_sub(at.0));
            Finding::ok(BACKUP, format!("{text}; last restore test {ago} ago"))
        }
        None => {
            let next = "fetch it and verify it: holdfast backup verify FILE";
            Finding::warning(BACKUP, format!("{text}, and no restore was ever tested"), next)
        }
    }
}

#[cfg(test)]
mod tests {

    use holdfast_client::failure::Failure;
    use holdfast_types::Timestamp;
    use holdfast_wire::pb::v1 as pb;

    use super::*;

    const HOUR: u64 = 3_600_000;

    /// Three voters with a backup of an hour ago; a1 leads.
    fn healthy() -> GroupState {
        let listed = |id: u64| pb::Member {
            id,
            name: format!("a{id}"),
            voter: true,
            leader: id == 1,
            last_heard_ms: Some(1),
            ..pb::Member::default()
        };
        let response = |id: u64| pb::GetClusterResponse {
            node: Some(pb::Node { id, logic_version: LOGIC_VERSION, ..pb::Node::default() }),
            members: (1..=3).map(listed).collect(),
            leader: 1,
            quorum: true,
            committed_index: 500,
            applied_index: 500,
            logic_version: LOGIC_VERSION,
            ..pb::GetClusterResponse::default()
        };
        let member =
            |id| Member { listed: listed(id), answer: Ok(response(id)), clock_offset_ms: None };
        let members = (1..=3).map(member).collect();
        let survey = Survey { cluster: response(1), members, strangers: Vec::new() };
        let as_of = Timestamp(99 * HOUR);
        let now = Timestamp(100 * HOUR);
        let newest_backup =
            Backup { name: "b".into(), cluster: None, as_of, rehearsal: Some(Ok(as_of)) };
        GroupState {
            survey,
            now,
            newest_backup: Some(newest_backup),
            freezes: Vec::new(),
            active_runs: Vec::new(),
        }
    }

    fn response(state: &mut GroupState, place: usize) -> &mut pb::GetClusterResponse {
        state.survey.members[place].answer.as_mut().expect("it answers")
    }

    fn newest_backup(state: &mut GroupState) -> &mut Backup {
        state.newest_backup.as_mut().expect("there is one")
    }

    fn three_programs(state: &mut GroupState) {
        for place in 0..3 {
            response(state, place).node.as_mut().expect("a node").version = format!("0.{place}.0");
        }
    }

    fn without_regions(main: GroupState) -> ClusterState {
        ClusterState { main, regions: Vec::new() }
    }

    fn blockers(cluster: &ClusterState, waived: &[&'static str]) -> (Vec<&'static str>, Exit) {
        let max_backup_age = Duration::from_millis(24 * HOUR);
        let results = check(cluster, &PreflightPolicy { max_backup_age, waived: waived.to_vec() });
        let blocking = results.iter().filter(|result| result.is_blocking());
        (blocking.map(|result| result.finding.check).collect(), exit_code(&results))
    }

    type Fault = (fn(&mut GroupState), &'static [&'static str]);

    #[test]
    fn each_fault_stops_the_upgrade_until_its_check_is_waived() {
        assert_eq!(blockers(&without_regions(healthy()), &[]), (vec![], Exit::Success));
        let faults: [Fault; 9] = [
            (|state| response(state, 2).applied_index = 399, &[AGENTS]),
            (
                |state| state.survey.members[2].answer = Err(Failure::error("silent")),
                &[AGENTS, MARGIN],
            ),
            (three_programs, &[VERSIONS]),
            (|state| state.newest_backup = None, &[BACKUP]),
            (|state| newest_backup(state).as_of = Timestamp(75 * HOUR), &[BACKUP]),
            (|state| newest_backup(state).rehearsal = Some(Err("altered".into())), &[BACKUP]),
            (|state| newest_backup(state).cluster = Some("other".into()), &[BACKUP]),
            (|state| state.freezes.push("freeze/peak".into()), &[FREEZES]),
            (|state| state.active_runs.push("drill eu".into()), &[RUNS]),
        ];
        for (fault, stops) in faults {
            let mut state = healthy();
            fault(&mut state);
            let state = without_regions(state);
            assert_eq!(blockers(&state, &[]), (stops.to_vec(), Exit::Blocked));
            assert_eq!(blockers(&state, stops), (vec![], Exit::Success));
            if stops != [VERSIONS] {
                let state =
                    ClusterState { main: healthy(), regions: vec![("eu".into(), Ok(state.main))] };
                assert_eq!(blockers(&state, &[]), (stops.to_vec(), Exit::Blocked));
            }
        }
        let mut state = healthy();
        state.survey.cluster.quorum = false;
        let state = without_regions(state);
        assert_eq!(blockers(&state, &[]), (vec![QUORUM], Exit::Unavailable));
        let regions = vec![("eu".into(), Err(Failure::error("silent")))];
        assert_eq!(blockers(&ClusterState { main: healthy(), regions }, &[]).1, Exit::Unavailable);
    }

    #[test]
    fn learners_go_first_and_the_leader_last() {
        let mut state = healthy();
        state.survey.members[2].listed.voter = false;
        let ids: Vec<u64> =
            upgrade_order(&state.survey).iter().map(|member| member.listed.id).collect();
        assert_eq!(ids, [3, 2, 1]);
    }
}
