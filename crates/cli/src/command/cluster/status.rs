//! `holdfast cluster status`: how each member sees itself, and what is wrong with the cluster.

use std::time::Duration;

use holdfast_diagnose::{doctor, margin, versions};
use holdfast_types::time::spelled;
use holdfast_types::{Generation, GroupId};
use holdfast_wire::pb::v1 as pb;
use serde_json::{Value, json};

use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::{Cell, Page, Table, Tone, json as told};
use crate::placement::{duties, has_roles, weakness};
use crate::session::{Outcome, Session};
use crate::survey::{Member, Survey, dismissal, rivals, survey};
use crate::{clock, humanize};

/// A certificate that ends this soon is marked.
const CERTIFICATE_WARNING_MS: u64 = 30 * 86_400_000;

/// Arguments of `cluster status`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Exit with code 2 if a member is missing or not ready.
    #[arg(long)]
    exit_code: bool,
}

/// Asks every member.
pub(super) async fn run(args: &Args, session: &Session) -> Outcome {
    let client = session.client()?;
    let survey = survey(&client, false).await?;
    let others = rivals::describe_ca_mismatches(&client, &survey).await.into_iter();
    let others = others.map(|text| format!("{text}; {}", rivals::OTHER_CA_ADVICE));
    session.out.page(&page(&survey, clock::now().0).warnings(others))?;
    let well = survey.cluster.quorum
        && rivals::describe_cluster_conflict(&survey).is_none()
        && survey.members.iter().all(|member| {
            member
                .answer
                .as_ref()
                .is_ok_and(|answer| answer.node.as_ref().is_some_and(|node| node.ready))
        });
    Ok(if args.exit_code && !well { Exit::Differs } else { Exit::Success })
}

fn page(survey: &Survey, now: u64) -> Page {
    let listed = &survey.cluster.members;
    let mut table = Table::new([
        "MEMBER",
        "ROLE",
        "STATE",
        "API",
        "RAFT(TERM/COMMIT/APPLIED)",
        "LAG",
        "CLOCK",
        "VERSION",
        "CERT",
    ])
    .wide(["AUDIT", "DNS AT", "TASKS", "REGION"])
    .wide_unless(has_roles(listed), ["ROLES"]);
    let newest = committed(survey);
    for member in &survey.members {
        let roles = Cell::new(duties(&member.listed, listed));
        table.row(row(member, newest, now).into_iter().chain([roles]));
    }
    let data = json!({
        "cluster": told::of(&survey.cluster),
        "members": survey.members.iter().map(member_data).collect::<Vec<Value>>(),
    });
    let cluster = &survey.cluster;
    // All members of a region's group are of that region.
    let group = match listed.first().filter(|_| GroupId(cluster.group).is_regional()) {
        Some(member) => format!("{} ({})", member.region, cluster.group),
        None => cluster.group.to_string(),
    };
    let head = format!(
        "cluster {}  group {group}  generation {}  term {}  cluster version {}",
        cluster.cluster,
        Generation(cluster.generation),
        cluster.term,
        cluster.logic_version
    );
    let page = Page::new(data).text(head).warnings(warnings(survey)).table(table);
    super::region_groups::lines(survey).into_iter().chain(pace(cluster)).fold(page, Page::text)
}

/// The timers of the agent that told of the cluster, and its round trips to the others.
fn pace(cluster: &pb::GetClusterResponse) -> Vec<String> {
    let (Some(timers), Some(node)) = (&cluster.timers, &cluster.node) else { return Vec::new() };
    let spell = |ms| spelled(Duration::from_millis(ms));
    let mut lines = vec![format!(
        "timers of {}: heartbeat {}, election {} to {}, {}",
        node.name,
        spell(timers.heartbeat_ms),
        spell(timers.election_min_ms),
        spell(timers.election_max_ms),
        if timers.measured { "derived from round-trip times" } else { "as configured in [raft]" }
    )];
    let trip = |one: &pb::Member| {
        Some(format!("{} {}", one.name, spell(one.round_trip_us?.div_ceil(1000))))
    };
    let trips: Vec<String> = cluster.members.iter().filter_map(trip).collect();
    if !trips.is_empty() {
        lines.push(format!("round trips: {}", trips.join(", ")));
    }
    lines
}

/// The highest index that any member knows to be committed.
fn committed(survey: &Survey) -> u64 {
    let known = survey.members.iter().filter_map(|member| member.answer.as_ref().ok());
    known
        .map(|answer| answer.committed_index)
        .chain([survey.cluster.committed_index])
        .max()
        .unwrap_or(0)
}

fn row(member: &Member, newest: u64, now: u64) -> Vec<Cell> {
    let listed = &member.listed;
    let Ok(answer) = &member.answer else {
        let role = if listed.voter { "voter" } else { "learner" };
        let mut row = vec![
            listed.name.as_str().into(),
            role.into(),
            Cell::state("unreachable"),
            listed.api_address.as_str().into(),
        ];
        row.extend((0..8).map(|_| Cell::new("-")));
        row.push(listed.region.as_str().into());
        return row;
    };
    let node = answer.node.clone().unwrap_or_default();
    let running = node.tasks.iter().filter(|task| task.state == "running").count();
    vec![
        listed.name.as_str().into(),
        humanize::role(node.role).into(),
        Cell::state(if node.ready { "ready" } else { "not_ready" }),
        listed.api_address.as_str().into(),
        format!("{}/{}/{}", answer.term, answer.committed_index, answer.applied_index).into(),
        Cell::new(newest.saturating_sub(answer.applied_index)),
        clock_cell(member.clock_offset_ms),
        node.version.as_str().into(),
        certificate_cell(node.certificate_expires_at_ms, now),
        format!("{}/{}", length(answer.audit_stored.as_ref()), length(answer.audit_head.as_ref()))
            .into(),
        Cell::new(answer.dns_index),
        format!("{running}/{}", node.tasks.len()).into(),
        listed.region.as_str().into(),
    ]
}

fn length(head: Option<&pb::AuditHead>) -> u64 {
    head.map_or(0, |head| head.length)
}

fn clock_cell(offset_ms: Option<i64>) -> Cell {
    match offset_ms {
        None => Cell::new("-"),
        Some(0) => Cell::new("ok"),
        Some(ms) => {
            let sign = if ms < 0 { '-' } else { '+' };
            Cell::toned(format!("{sign}{}!", humanize::duration(ms.unsigned_abs())), Tone::Warn)
        }
    }
}

fn certificate_cell(expires_at_ms: Option<u64>, now: u64) -> Cell {
    match expires_at_ms {
        None => Cell::new("none"),
        Some(at) if at <= now => Cell::toned("expired!", Tone::Bad),
        Some(at) if at - now < CERTIFICATE_WARNING_MS => {
            Cell::toned(format!("{}d!", (at - now) / 86_400_000), Tone::Warn)
        }
        Some(at) => Cell::new(format!("{}d", (at - now) / 86_400_000)),
    }
}

fn warnings(survey: &Survey) -> Vec<String> {
    let mut warnings = Vec::new();
    warnings.extend(
        rivals::describe_cluster_conflict(survey)
            .map(|text| format!("{text}; {}", rivals::RIVAL_CLUSTERS_ADVICE)),
    );
    if let Some((text, next)) = dismissal(&survey.cluster) {
        warnings.push(format!("{text}; {next}"));
    } else if !survey.cluster.quorum {
        warnings.push("no quorum: changes are blocked, but DNS is still served".to_owned());
        warnings.extend(survey.stopped_majority().map(|names| {
            format!(
                "too many voters have stopped: {names}; only if their data is permanently lost: \
             holdfast cluster recover"
            )
        }));
    } else {
        warnings.extend(
            margin::from_survey(survey).as_ref().and_then(margin::warning).map(str::to_owned),
        );
    }
    warnings.extend(weakness(&survey.cluster));
    warnings.extend(
        doctor::membership_change_finding(&survey.cluster).map(|finding| finding.to_string()),
    );
    let findings = versions::outdated_agent_findings(survey)
        .into_iter()
        .chain(versions::pending_upgrade_finding(survey));
    warnings.extend(findings.map(|finding| finding.to_string()));
    warnings.extend(survey.removed_agents().map(|(_, text)| text));
    for member in &survey.members {
        let name = &member.listed.name;
        let Ok(answer) = &member.answer else {
            let problem = member.answer.as_ref().err().map_or(String::new(), unreachable_because);
            warnings.push(format!("{name} does not respond{problem}"));
            continue;
        };
        let Some(node) = &answer.node else { continue };
        let unready = node.readiness.iter().filter(|part| !part.ready);
        warnings.extend(
            unready.map(|part| format!("{name} is not ready: {}: {}", part.name, part.detail)),
        );
        let failing = node.tasks.iter().filter(|task| task.state != "running");
        warnings.extend(failing.map(|task| {
            let restarts = humanize::count(task.restarts as usize, "restart");
            format!(
                "{name}: task {} is {} after {restarts}: {}",
                task.name, task.state, task.last_error
            )
        }));
        if !node.disk_problem.is_empty() {
            warnings.push(format!("{name}: its data disk is nearly full: {}", node.disk_problem));
        }
        if !node.anchor_problem.is_empty() {
            warnings.push(format!(
                "{name}: an anchor is unreachable (probe.anchors): {}",
                node.anchor_problem
            ));
        }
        if !node.certificate_problem.is_empty() {
            warnings.push(format!("{name}: {}", node.certificate_problem));
        }
    }
    warnings
}

fn unreachable_because(failure: &Failure) -> String {
    failure
        .first_problem()
        .map_or_else(|| format!(": {}", failure.message()), |problem| format!(": {problem}"))
}

fn member_data(member: &Member) -> Value {
    json!({
        "id": member.listed.id,
        "name": member.listed.name,
        "api_address": member.listed.api_address,
        "reachable": member.answer.is_ok(),
        "problem": member.answer.as_ref().err().map(|failure| {
            failure.first_problem().unwrap_or(failure.message()).to_owned()
        }),
        "clock_offset_ms": member.clock_offset_ms,
        "answer": member.answer.as_ref().ok().map(told::of),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    const DAY: u64 = 86_400_000;

    fn listed(id: u64, leader: bool) -> pb::Member {
        pb::Member {
            id,
            name: format!("a{id}"),
            region: "eu".into(),
            api_address: format!("10.0.0.{id}:7444"),
            voter: true,
            leader,
            last_heard_ms: (id == 2).then_some(10),
            ..pb::Member::default()
        }
    }

    fn answer(id: u64, applied: u64) -> pb::GetClusterResponse {
        pb::GetClusterResponse {
            cluster: "prod".into(),
            group: 1,
            term: 41,
            leader: 1,
            quorum: true,
            committed_index: 900,
            applied_index: applied,
            members: vec![listed(1, true), listed(2, false), listed(3, false)],
            node: Some(pb::Node {
                id,
                version: "1.4.2".into(),
                role: if id == 1 { pb::Role::Leader } else { pb::Role::Follower } as i32,
                ready: id == 1,
                readiness: vec![pb::ReadinessPart {
                    name: "dns".into(),
                    ready: id == 1,
                    detail: "no view yet".into(),
                }],
                certificate_expires_at_ms: Some(if id == 1 { 81 * DAY } else { 12 * DAY }),
                ..pb::Node::default()
            }),
            ..pb::GetClusterResponse::default()
        }
    }

    fn survey() -> Survey {
        let said = |id, applied| Member {
            listed: listed(id, id == 1),
            answer: Ok(answer(id, applied)),
            clock_offset_ms: Some(0),
        };
        let gone = Failure::error("cannot look at the cluster: no member answered");
        let gone = Member { listed: listed(3, false), answer: Err(gone), clock_offset_ms: None };
        let members = vec![said(1, 900), said(2, 850), gone];
        Survey { cluster: answer(1, 900), members, strangers: Vec::new() }
    }

    #[test]
    fn every_member_has_a_row_and_problems_stand_above() {
        let text = page(&survey(), 0).render(Format::Table, false).expect("printable");
        let expected = "cluster prod  group 1  generation 0  term 41  cluster version 0\n! losing one more member \
         stops changes\n! a2 is not ready: dns: no view yet\n! a3 does not respond: cannot look at \
         the cluster: no member answered\nMEMBER  ROLE      STATE        API            \
         RAFT(TERM/COMMIT/APPLIED)  LAG  CLOCK  VERSION  CERT\na1      leader    READY        \
         10.0.0.1:7444  41/900/900                 0    ok     1.4.2    81d\na2      follower  \
         NOT_READY    10.0.0.2:7444  41/900/850                 50   ok     1.4.2    12d!\na3      \
         voter     UNREACHABLE  10.0.0.3:7444  -                          -    -      -        -\n";
        assert_eq!(text, expected);
        let data = page(&survey(), 0).render(Format::Json, false).expect("printable");
        let data: Value = serde_json::from_str(&data).expect("JSON");
        assert_eq!(data["members"][2]["reachable"], false);
        assert_eq!(data["members"][1]["answer"]["node"]["role"], "follower");
    }

    #[test]
    fn an_agent_that_a_recovery_left_behind_says_how_it_comes_back() {
        let quorum = pb::ReadinessPart {
            name: "quorum".into(),
            ready: false,
            detail: "stopped here: holdfast cluster add".into(),
        };
        let node = pb::Node {
            name: "a2".into(),
            api_address: "10.0.0.2:7444".into(),
            readiness: vec![quorum],
            ..pb::Node::default()
        };
        let stranger = |generation| {
            let seen = pb::GetClusterResponse {
                generation,
                node: Some(node.clone()),
                ..pb::GetClusterResponse::default()
            };
            let mut survey = Survey { strangers: vec![seen], ..survey() };
            survey.cluster.generation = 1;
            warnings(&survey).join("\n")
        };
        assert!(
            stranger(0).contains("a2 (10.0.0.2:7444) is still at generation 0 and was left behind")
        );
        assert!(stranger(0).contains("holdfast cluster add"));
        assert!(!stranger(1).contains("left behind"), "it only has not joined yet");
    }

    #[test]
    fn a_change_that_is_not_carried_out_is_told() {
        let removal = pb::membership_change::Change::Remove(3);
        let asked = Some(pb::MembershipChange { change: Some(removal) });
        let told = |requested_change, joint| {
            let mut survey = survey();
            survey.cluster = pb::GetClusterResponse { requested_change, joint, ..survey.cluster };
            let page = page(&survey, 0).render(Format::Table, false).expect("printable");
            let mut warnings = page
                .lines()
                .filter(|line| line.contains("voter change") || line.contains("was committed"));
            warnings.next().map(str::to_owned)
        };
        assert_eq!(told(None, false), None);
        let open = told(asked.clone(), false).expect("a warning");
        assert!(
            open.contains("committed but not carried out: remove agent 3; repeat the"),
            "{open}"
        );
        let half = told(asked, true).expect("a warning");
        assert!(half.contains("half done (remove agent 3): until"), "{half}");
        assert!(told(None, true).expect("a warning").contains("half done: until"));
    }

    #[test]
    fn clocks_and_certificates_are_marked() {
        let text = |cell: Cell| {
            let mut table = Table::new(["X"]);
            table.row([cell]);
            table.csv().lines().last().unwrap_or_default().to_owned()
        };
        assert_eq!(text(clock_cell(Some(-2500))), "-2.5s!");
        assert_eq!(text(certificate_cell(Some(5), 10)), "expired!");
        assert_eq!(text(certificate_cell(None, 10)), "none");
    }
}
