//! `holdfast cluster recover`: compares the survivors of a quorum loss and recovers from one.
//!
//! Logs are compared as in Raft elections: by last term, then by length. Nothing changes without
//! `--force-new-cluster`.

use std::time::Duration;

use holdfast_diagnose::versions::outdated_agent_findings;
use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_types::Generation;
use holdfast_types::logic_version::RECOVERY_KEEPS_MEMBERS;
use holdfast_wire::pb::v1 as pb;
use serde_json::json;

use crate::client::{Answer, Client, rpc};
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Cell, Page, Table, json as told, note};
use crate::polling::Polling;
use crate::session::{Outcome, Session};
use crate::stale_reads::is_cut_off;
use crate::survey::{MAX_ACK_AGE_MS, Member, Survey, dismissal, fetch_cluster, survey};

/// How long the survivor may take to start anew and to lead.
const PATIENCE: Duration = Duration::from_secs(60);

/// How long the other survivors may take to rejoin.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Why nobody goes on alone beside voters that can form a quorum again, and what to do.
const MAJORITY_IS_RUNNING: &str = "most voters are running but cannot reach each other; a forced recovery could cause a split brain";
const STOP_OTHERS: &str =
    "fix the network between them (holdfast doctor), or first stop all agents but one";

/// What to do while a member's word is the only sign of a quorum. That word outlasts a loss by some seconds.
const ASK_AGAIN: &str = "try again in a few seconds; if this persists, the voters are alive and only this command cannot \
 reach them";

const ADD_HOSTS: &str = "add new agents: holdfast cluster token, then holdfast join on each host \
                         (after a manual setup: holdfast cluster add)";

/// Arguments of `cluster recover`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// ID or name of the survivor to recover from [default: the working member with the newest log].
    member: Option<String>,
    /// Make the survivor the only voter and permanently exclude the lost members.
    #[arg(long)]
    force_new_cluster: bool,
    /// Full name of the cluster, to confirm the recovery without a terminal.
    #[arg(long, value_name = "NAME", requires = "force_new_cluster")]
    confirm: Option<String>,
    /// Reason for the recovery, recorded in the audit log.
    #[arg(long, default_value = "", value_name = "TEXT")]
    reason: String,
    /// Proceed even if another survivor has a newer log; its additional changes are lost.
    #[arg(long)]
    although_another_has_more: bool,
}

/// Shows the survivors, and has one of them go on where that is asked for.
pub(crate) async fn run(args: &Args, session: &Session) -> Outcome {
    let client = session.client()?;
    let survey = survey(&client, false).await?;
    let chosen = chosen(&survey, args.member.as_deref())?;
    let region = client.group().filter(|group| *group != GLOBAL_NAME);
    let page = page(&survey, chosen, region).warnings(at_stake(&survey, chosen, region));
    if !args.force_new_cluster {
        return session.finish(&page);
    }
    let cluster_name = &survey.cluster.cluster;
    let whole = match region {
        Some(region) => format!("group {region} of cluster {cluster_name}"),
        None => format!("cluster {cluster_name}"),
    };
    if let Some(doubt) = hearsay(&survey) {
        return Err(Failure::error(doubt).next(ASK_AGAIN));
    }
    if survey.has_quorum() {
        let message = format!("{whole} has a quorum and needs no recovery");
        return Err(Failure::error(message).next(aimed("holdfast cluster status", region)));
    }
    session.out.aside(&page);
    if running_majority(&survey).is_some() && outdated_agent_findings(&survey).is_empty() {
        return Err(Failure::error(MAJORITY_IS_RUNNING).next(STOP_OTHERS));
    }
    let name = &chosen.listed.name;
    let action =
        format!("make {name} the only voter of {whole} and permanently exclude the lost members");
    session.confirm_in_full(&action, cluster_name, args.confirm.as_deref())?;
    let answer = order(
        &client,
        &chosen.listed,
        cluster_name,
        args.reason.as_str(),
        args.although_another_has_more,
    )
    .await?;
    let answer = await_rejoins(&client, &survey, &chosen.listed, answer).await?;
    let learners = answer.members.iter().filter(|member| !member.voter);
    let learners: Vec<&str> = learners.map(|member| member.name.as_str()).collect();
    let next = match region {
        Some(region) => format!(
            "next: remove the lost agents: holdfast region rebuild {region}; new agents in {region} \
             join its group automatically"
        ),
        None if learners.is_empty() => format!("next: {ADD_HOSTS}"),
        None => format!(
            "members without a vote: {}\nnext: promote two more: holdfast cluster promote; {ADD_HOSTS}",
            learners.join(", ")
        ),
    };
    let generation = Generation(answer.generation);
    let text = format!("{name} continues alone as {whole}, generation {generation}\n{next}");
    session.finish(&Page::line(told::of(&answer), text))
}

/// A command that reaches the group of this region, or else the global one.
fn aimed(command: &str, region: Option<&str>) -> String {
    region.map_or_else(|| command.to_owned(), |region| format!("{command} --in {region}"))
}

/// Lets the survivor with the newest log go on alone, and returns its name. Errors: a quorum may form without that.
pub(crate) async fn by_force(client: &Client, reason: &str) -> Result<String, Failure> {
    let survey = survey(client, false).await?;
    if survey.has_quorum() || running_majority(&survey).is_some() {
        return Err(Failure::error(MAJORITY_IS_RUNNING).next(STOP_OTHERS));
    }
    let chosen = &chosen(&survey, None)?.listed;
    let recovered = order(client, chosen, &survey.cluster.cluster, reason, false).await?;
    await_rejoins(client, &survey, chosen, recovered).await?;
    Ok(chosen.name.clone())
}

/// Orders the recovery, and waits until the survivor leads in its new generation.
async fn order(
    client: &Client,
    survivor: &pb::Member,
    cluster_name: &str,
    reason: &str,
    lose_more: bool,
) -> Result<pb::GetClusterResponse, Failure> {
    let (name, ask) = (&survivor.name, || client.only(&survivor.api_address, client.timeout()));
    let asked = ask()?;
    let message = pb::RecoverClusterRequest {
        request_id: asked.request_id(),
        confirm: cluster_name.to_owned(),
        reason: reason.to_owned(),
        lose_more,
    };
    let what = format!("make {name} the only voter");
    let generation = rpc!(asked.call(what), cluster.recover_cluster(message)).await?.generation;
    let mut polling = Polling::within(PATIENCE);
    while !polling.is_over() {
        if let Ok(Answer { value: seen, .. }) = fetch_cluster(&ask()?, false).await
            && seen.generation >= generation
            && seen.quorum
            && seen.leader == survivor.id
        {
            return Ok(seen);
        }
        polling.pause().await;
    }
    let waited = humanize::duration(PATIENCE.as_secs() * 1000);
    let message =
        format!("{name} was made the only voter, but has not become leader after {waited}");
    Err(Failure::error(message).next("check its log and holdfast cluster status"))
}

/// Waits for the other survivors, which the operator's next command would find cut off otherwise.
async fn await_rejoins(
    client: &Client,
    before: &Survey,
    leader: &pb::Member,
    mut recovered: pb::GetClusterResponse,
) -> Result<pb::GetClusterResponse, Failure> {
    if !members_not_rejoined(before, &recovered).is_empty() {
        note(&format!("{} is the leader; waiting for the other survivors to rejoin", leader.name));
    }
    let leader = client.only(&leader.api_address, client.timeout())?;
    let mut polling = Polling::within(REJOIN_TIMEOUT);
    while !members_not_rejoined(before, &recovered).is_empty() && !polling.is_over() {
        polling.pause().await;
        if let Ok(answer) = fetch_cluster(&leader.apart(), false).await {
            recovered = answer.value;
        }
    }
    for name in members_not_rejoined(before, &recovered) {
        note(&format!(
            "warning: {name} has not rejoined yet; check its log and `holdfast cluster status`"
        ));
    }
    client.begin_again();
    Ok(recovered)
}

/// The kept members that were running before the recovery, and do not replicate the new log yet.
fn members_not_rejoined<'a>(
    before: &Survey,
    recovered: &'a pb::GetClusterResponse,
) -> Vec<&'a str> {
    let was_running = |id| {
        let member = before.members.iter().find(|member| member.listed.id == id);
        member.is_some_and(is_running)
    };
    let replicates = |member: &pb::Member| {
        member.matched_index.is_some()
            && member.last_heard_ms.is_some_and(|ago| ago <= MAX_ACK_AGE_MS)
    };
    let followers = recovered.members.iter().filter(|member| member.id != recovered.leader);
    let absent = followers.filter(|member| was_running(member.id) && !replicates(member));
    absent.map(|member| member.name.as_str()).collect()
}

/// Where a member's log ends, as logs compare; nothing of one that does not answer.
fn log_end(member: &Member) -> Option<(u64, u64)> {
    member.answer.as_ref().ok().map(|answer| (answer.last_log_term, answer.last_log_index))
}

/// What a survivor can go on with: one that has stopped comes last, whatever it has.
fn prospects(member: &Member) -> (bool, Option<(u64, u64)>) {
    (member.stopped().is_none(), log_end(member))
}

/// The survivor of this number or name, or the first of those that have most. Errors: it does not answer, or none does.
fn chosen<'a>(survey: &'a Survey, wanted: Option<&str>) -> Result<&'a Member, Failure> {
    let survivors = survey.members.iter().filter(|member| member.answer.is_ok());
    let Some(wanted) = wanted else {
        let most = survivors.rev().max_by_key(|member| prospects(member));
        return most.ok_or_else(|| {
            Failure::error("no member responds")
                .next("start a member that still has its data directory")
        });
    };
    let number: Option<u64> = wanted.parse().ok();
    let fits = |member: &&Member| member.listed.name == wanted || Some(member.listed.id) == number;
    let found = survey.members.iter().find(fits);
    let found = found.ok_or_else(|| {
        Failure::error(format!("there is no member {wanted}")).next("holdfast cluster recover")
    })?;
    if found.answer.is_err() {
        let message = format!(
            "{} does not respond, so the cluster cannot be recovered from it",
            found.listed.name
        );
        return Err(Failure::error(message).next("start it, or choose a member that responds"));
    }
    Ok(found)
}

fn page(survey: &Survey, chosen: &Member, region: Option<&str>) -> Page {
    let mut table = Table::new([
        "MEMBER",
        "VOTES",
        "STATE",
        "LOG ENDS AT(TERM/INDEX)",
        "APPLIED",
        "QUORUM LAST SEEN",
    ]);
    let survivors = survey.members.iter().filter(|member| member.answer.is_ok());
    let most = survivors.map(prospects).max();
    let mut data = Vec::new();
    for member in &survey.members {
        let votes = if member.listed.voter { "yes" } else { "-" };
        let mut row: Vec<Cell> = vec![member.listed.name.as_str().into(), votes.into()];
        let Ok(answer) = &member.answer else {
            row.push(Cell::state("unreachable"));
            row.extend((0..3).map(|_| Cell::new("-")));
            table.row(row);
            data.push(json!({ "member": member.listed.name, "reachable": false }));
            continue;
        };
        let stopped = member.stopped();
        row.push(Cell::state(if stopped.is_some() { "stopped" } else { "answers" }));
        row.push(format!("{}/{}", answer.last_log_term, answer.last_log_index).into());
        row.push(Cell::new(answer.applied_index));
        row.push(last_seen(answer).into());
        table.row(row);
        data.push(json!({
            "member": member.listed.name,
            "reachable": true,
            "last_log_term": answer.last_log_term,
            "last_log_index": answer.last_log_index,
            "applied_index": answer.applied_index,
            "quorum_lost_ms": answer.quorum_lost_ms,
            "has_most": Some(prospects(member)) == most,
            "stopped": stopped,
        }));
    }
    let (text, recommended) = advice(survey, chosen, Some(prospects(chosen)) == most, region);
    let data = json!({
        "cluster": survey.cluster.cluster,
        "quorum": survey.has_quorum(),
        "recommended": recommended.then_some(&chosen.listed.name),
        "members": data,
    });
    Page::new(data).table(table).text(text)
}

/// Warns of what a recovery by force takes from the other members.
fn at_stake(survey: &Survey, chosen: &Member, region: Option<&str>) -> Vec<String> {
    let out = match region {
        Some(region) => format!("permanently excluded from group {region}"),
        None => "permanently excluded, including from its region's group".to_owned(),
    };
    let warning = |member: &Member| {
        let pb::Member { name, voter, .. } = &member.listed;
        if survey.cluster.logic_version < RECOVERY_KEEPS_MEMBERS {
            Some(format!(
                "{name} would be permanently excluded: cluster version {RECOVERY_KEEPS_MEMBERS} is \
                 not active"
            ))
        } else if member.answer.is_err() && *voter {
            Some(format!("{name} would be {out}; start it if it still exists"))
        } else if member.stopped().is_none() && log_end(member) > log_end(chosen) {
            Some(format!(
                "{name} would lose changes that were not replicated to {}",
                chosen.listed.name
            ))
        } else {
            None
        }
    };
    let is_due = !survey.has_quorum() && running_majority(survey).is_none();
    let others = survey.members.iter().filter(|one| is_due && one.listed.id != chosen.listed.id);
    others.filter_map(warning).collect()
}

/// What to do, and whether that is to let the chosen survivor go on alone.
fn advice(
    survey: &Survey,
    chosen: &Member,
    has_most: bool,
    region: Option<&str>,
) -> (String, bool) {
    let name = &chosen.listed.name;
    let behind = outdated_agent_findings(survey);
    let text = if let Some((text, next)) = chosen.answer.as_ref().ok().and_then(dismissal) {
        format!("{text}: no recovery is needed; {next}")
    } else if let Some(doubt) = hearsay(survey) {
        format!("{doubt}\n{ASK_AGAIN}")
    } else if survey.has_quorum() {
        "there is a quorum: no recovery is needed".to_owned()
    } else if may_elect(survey) {
        "most voters are running and may elect a leader: try again in a few seconds".to_owned()
    } else if !behind.is_empty() {
        let told = behind.iter().map(|finding| format!("{finding}\n"));
        format!("{}do that before you attempt a recovery", told.collect::<String>())
    } else if running_majority(survey).is_some() {
        format!("{MAJORITY_IS_RUNNING}\n{STOP_OTHERS}")
    } else if let Some(why) = chosen.stopped() {
        format!(
            "{name} has stopped and cannot continue alone: {why}\nbring back another agent with its \
             data directory, or restore all of them from backups taken at the same time \
             (docs/runbooks/lost-quorum.md)"
        )
    } else if has_most {
        let order = aimed(&format!("holdfast cluster recover {name} --force-new-cluster"), region);
        return (format!("{}{name} has the newest log: {order}", lost(survey)), true);
    } else {
        format!("{name} is behind another survivor, whose changes would be lost")
    };
    (text, false)
}

/// Says so if a member tells of a quorum, although too few voters answer for one. No recovery is allowed then either.
fn hearsay(survey: &Survey) -> Option<&'static str> {
    (survey.has_quorum() && running_majority(survey).is_none()).then_some(
        "too few voters respond for a quorum, but a member saw a quorum in the last few seconds",
    )
}

/// Whether a member responds, and the group has not stopped on it.
fn is_running(member: &Member) -> bool {
    member.answer.is_ok() && member.stopped().is_none()
}

/// The voters that run, if they are a majority.
fn running_majority(survey: &Survey) -> Option<Vec<&Member>> {
    let voters = survey.members.iter().filter(|member| member.listed.voter);
    let running: Vec<&Member> = voters.clone().filter(|voter| is_running(voter)).collect();
    (running.len() > voters.count() / 2).then_some(running)
}

/// Whether most voters run, and one of them heard a quorum so lately that an election may be under way.
fn may_elect(survey: &Survey) -> bool {
    let heard_lately = |member: &Member| member.answer.as_ref().is_ok_and(|seen| !is_cut_off(seen));
    running_majority(survey).is_some_and(|running| running.into_iter().any(heard_lately))
}

/// Which survivors have stopped, and why: nobody goes on with what they have.
fn lost(survey: &Survey) -> String {
    let stopped = survey.members.iter().filter_map(|member| Some((member, member.stopped()?)));
    let told = stopped.map(|(member, why)| format!("{}: {why}\n", member.listed.name));
    let told: String = told.collect();
    if told.is_empty() {
        told
    } else {
        format!("{told}changes stored only on these members will be lost\n")
    }
}

fn last_seen(answer: &pb::GetClusterResponse) -> String {
    match answer.quorum_lost_ms {
        _ if answer.quorum => "now".to_owned(),
        Some(ago) => format!("{} ago", humanize::duration(ago)),
        None => "before it started".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    fn member(id: u64, end: Option<(u64, u64)>) -> Member {
        let name = format!("a{id}");
        // Term 0 is that of an agent whose directory is an older copy.
        let role = if end.is_some_and(|(term, _)| term == 0) {
            pb::Role::Stopped
        } else {
            pb::Role::Follower
        };
        let quorum = pb::ReadinessPart {
            name: "quorum".into(),
            detail: "older copy".into(),
            ..Default::default()
        };
        let node = pb::Node {
            role: role.into(),
            readiness: vec![quorum],
            logic_version: 2,
            ..Default::default()
        };
        let answer = end.map(|(term, index)| pb::GetClusterResponse {
            node: Some(node),
            cluster: "prod".into(),
            last_log_term: term,
            last_log_index: index,
            applied_index: 7,
            quorum_lost_ms: (id != 3).then_some(90_000),
            ..pb::GetClusterResponse::default()
        });
        Member {
            listed: pb::Member { id, name, voter: true, ..pb::Member::default() },
            answer: answer.ok_or_else(|| Failure::error("connection refused")),
            clock_offset_ms: None,
        }
    }

    fn survey(ends: &[Option<(u64, u64)>]) -> Survey {
        let members: Vec<Member> = (1..).zip(ends).map(|(id, end)| member(id, *end)).collect();
        let cluster = pb::GetClusterResponse { cluster: "prod".into(), ..Default::default() };
        Survey { cluster, members, strangers: Vec::new() }
    }

    #[test]
    fn the_survivor_whose_log_has_most_is_recommended() {
        for (ends, expected) in [
            (vec![Some((4, 90)), Some((5, 80)), None], "a2"),
            (vec![Some((5, 80)), Some((5, 81)), Some((5, 9))], "a2"),
            (vec![None, Some((5, 80)), Some((5, 80))], "a2"),
            (vec![Some((0, 0)), None, Some((0, 0))], "a1"),
            (vec![Some((0, 9)), Some((0, 9)), Some((1, 2))], "a3"),
        ] {
            assert_eq!(chosen(&survey(&ends), None).expect("one answers").listed.name, expected);
        }
        assert!(chosen(&survey(&[None, None]), None).is_err());
        let survey = survey(&[Some((4, 90)), None]);
        assert_eq!(chosen(&survey, Some("1")).expect("it answers").listed.name, "a1");
        let failure = chosen(&survey, Some("a2")).expect_err("it does not answer");
        assert!(failure.to_string().contains("a2 does not respond"), "{failure}");
        assert!(chosen(&survey, Some("a9")).is_err());
    }

    #[test]
    fn a_recovery_waits_only_for_kept_members_that_were_running() {
        let before = survey(&[Some((5, 80)), Some((5, 80)), None, Some((5, 80))]);
        let members = before.members[..3].iter().map(|member| member.listed.clone()).collect();
        let mut recovered = pb::GetClusterResponse { leader: 1, members, ..Default::default() };
        assert_eq!(members_not_rejoined(&before, &recovered), ["a2"]);
        recovered.members[1].last_heard_ms = Some(20);
        assert_eq!(
            members_not_rejoined(&before, &recovered),
            ["a2"],
            "its log has not matched yet"
        );
        recovered.members[1].matched_index = Some(82);
        assert!(members_not_rejoined(&before, &recovered).is_empty());
    }

    #[test]
    fn everybody_is_shown_with_what_they_have() {
        let survey = survey(&[None, Some((5, 80)), Some((5, 79)), None]);
        let shown = |wanted| {
            let chosen = chosen(&survey, wanted).expect("it answers");
            page(&survey, chosen, None).render(Format::Table, false).expect("printable")
        };
        let expected = "MEMBER  VOTES  STATE        LOG ENDS AT(TERM/INDEX)  APPLIED  QUORUM LAST SEEN\na1      \
         yes    UNREACHABLE  -                        -        -\na2      yes    ANSWERS      \
         5/80                     7        1m30s ago\na3      yes    ANSWERS      \
         5/79                     7        before it started\na4      yes    UNREACHABLE  \
         -                        -        -\na2 has the newest log: holdfast cluster recover a2 \
         --force-new-cluster\n";
        assert_eq!(shown(None), expected);
        assert!(shown(Some("a3")).contains("a3 is behind another survivor"));
    }

    #[test]
    fn nobody_is_told_to_recover_by_force_what_goes_on_or_may_at_once() {
        let shown = |change: fn(&mut pb::GetClusterResponse)| {
            let mut survey = survey(&[Some((5, 80)), Some((5, 79)), None]);
            change(survey.members[1].answer.as_mut().expect("it answers"));
            let chosen = chosen(&survey, None).expect("one answers");
            page(&survey, chosen, None).render(Format::Table, false).expect("printable")
        };
        let apart = shown(|_| {});
        assert!(apart.ends_with(&format!("{MAJORITY_IS_RUNNING}\n{STOP_OTHERS}\n")), "{apart}");
        let heard = shown(|seen| seen.quorum = true);
        assert!(heard.ends_with("there is a quorum: no recovery is needed\n"), "{heard}");
        let elects = shown(|seen| seen.quorum_lost_ms = Some(900));
        assert!(elects.ends_with("try again in a few seconds\n"), "{elects}");
    }

    #[test]
    fn the_word_of_a_learner_is_no_quorum_and_allows_no_recovery() {
        let mut survey = survey(&[Some((5, 80)), None, None, Some((5, 80))]);
        survey.members[3].listed.voter = false;
        survey.members[3].answer.as_mut().expect("it answers").quorum = true;
        let (text, recommended) = advice(&survey, &survey.members[0], true, None);
        assert!(text.starts_with("too few voters respond") && !recommended, "{text}");
    }

    #[test]
    fn an_agent_that_its_region_left_out_is_not_said_to_send_servfail() {
        for (group, servfail) in [(1, true), (2, false)] {
            let seen = pb::GetClusterResponse { group, dismissed: true, ..Default::default() };
            let (text, _) = dismissal(&seen).expect("it is left out");
            assert_eq!(text.contains("SERVFAIL"), servfail, "{text}");
        }
    }

    #[test]
    fn only_silent_voters_and_members_with_more_are_warned_of() {
        let mut survey = survey(&[Some((5, 80)), None, None, Some((5, 81)), Some((5, 80))]);
        survey.members[2..].iter_mut().for_each(|member| member.listed.voter = false);
        assert_eq!(at_stake(&survey, &survey.members[0], None).len(), 4, "under older rules");
        survey.cluster.logic_version = RECOVERY_KEEPS_MEMBERS;
        let warnings = at_stake(&survey, &survey.members[0], None);
        let [silent, ahead] = &warnings[..] else { panic!("{warnings:?}") };
        assert!(silent.starts_with("a2 would be permanently excluded"), "{silent}");
        assert_eq!(ahead, "a4 would lose changes that were not replicated to a1");
    }

    #[test]
    fn advice_for_a_region_does_not_recover_the_global_group() {
        let mut survey = survey(&[Some((5, 80)), None, None]);
        survey.cluster.logic_version = RECOVERY_KEEPS_MEMBERS;
        let answer = survey.members[0].answer.as_mut().expect("it answers");
        answer.node.as_mut().expect("it has one").logic_version = RECOVERY_KEEPS_MEMBERS;
        let (survivor, region) = (&survey.members[0], Some("eu"));
        let text = page(&survey, survivor, region).render(Format::Table, false).expect("printable");
        assert!(text.ends_with("recover a1 --force-new-cluster --in eu\n"), "{text}");
        let warned = "a2 would be permanently excluded from group eu; start it if it still exists";
        assert_eq!(at_stake(&survey, survivor, region)[0], warned);
    }

    #[test]
    fn who_has_stopped_is_told_with_the_reason_and_not_recommended() {
        let survey = survey(&[Some((4, 80)), Some((0, 0)), Some((0, 0))]);
        let shown = |wanted| {
            let chosen = chosen(&survey, wanted).expect("it answers");
            page(&survey, chosen, None).render(Format::Table, false).expect("printable")
        };
        let text = shown(None);
        let told = "a2: older copy\na3: older copy\nchanges stored only on these members will be \
            lost\na1 has the newest log: holdfast cluster recover a1 --force-new-cluster\n";
        assert!(text.ends_with(told) && text.contains("STOPPED"), "{text}");
        assert!(
            shown(Some("a2")).contains("a2 has stopped and cannot continue alone: older copy\n")
        );
    }
}
