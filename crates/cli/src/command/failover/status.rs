//! `holdfast status`: how everything stands, in one page.
//!
//! It answers without a quorum as well: then it shows what the member asked knows, and says so.

mod by_region;
pub(crate) mod detail;
mod journeys;
mod labels;
pub(crate) mod watch;

use std::time::Duration;

use holdfast_diagnose::{margin, switches};
use holdfast_failover::overrides::with_ticket;
use holdfast_present::notices::{abstentions, overdue, refused, unled, waiting};
use holdfast_present::service::{counted, notes};
use holdfast_present::summary;
use holdfast_types::ServiceId;
use holdfast_wire::pb::v1 as pb;

use self::detail::Detail;
use super::explain::Target;
use super::overrides::offline_status;
use crate::client::{Client, rpc};
use crate::command::monitoring::alert::unheard;
use crate::command::monitoring::incident;
use crate::command::recovery::plan;
use crate::command::resources::history;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::{Cell, Page, Table, json, shown};
use crate::session::{Outcome, Session};
use crate::stale_reads::{
    last_contact, last_used_member_view, note_age, report_age, report_unknown_age,
};
use crate::survey::{MEMBER_TIMEOUT, dismissal, leader_view};
use crate::{clock, humanize};

pub(crate) use self::labels::{Selector, details};
pub(crate) use holdfast_present::service::{state, strain};

/// Most pauses of regions and services that are told.
const MAX_PAUSES: usize = 5;
/// Most alerts that reach nobody and are named.
const MAX_UNHEARD: usize = 3;

/// Arguments of `status`.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct Args {
    /// Show only this service, with its endpoints and overrides.
    #[arg(value_name = "SERVICE|DNS-NAME", conflicts_with_all = ["namespace", "service"])]
    target: Option<Target>,
    /// The service that `target` resolves to.
    #[arg(skip)]
    only: Option<ServiceId>,
    /// Refresh the status until interrupted.
    #[arg(long, short, conflicts_with = "exit_code")]
    watch: bool,
    /// Time between refreshes with `--watch`.
    #[arg(long, requires = "watch", default_value = "2s", value_parser = watch::parse_interval, value_name = "DURATION")]
    every: Duration,
    /// Show only the services of this namespace.
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    #[command(flatten)]
    selector: Selector,
    /// Show how each region of agents sees each endpoint: up, down, abstains or silent.
    #[arg(long, conflicts_with = "exit_code")]
    by_region: bool,
    /// Show only this service with `--by-region`.
    #[arg(long, value_name = "SERVICE", requires = "by_region", conflicts_with_all = ["namespace", "matchers"])]
    service: Option<ServiceId>,
    /// Read the agent's local state, which may be stale; works without a quorum.
    #[arg(long)]
    stale: bool,
    /// Exit with code 2 if there is no quorum, or a service is not up.
    #[arg(long)]
    exit_code: bool,
}

/// Shows the status.
pub(crate) async fn run(mut args: Args, session: &Session) -> Outcome {
    let mut client = match &args.target {
        Some(target) => {
            let (id, client) = target.resolve(session).await?;
            args.only = Some(id);
            client
        }
        None => session.client()?,
    };
    if args.by_region {
        return by_region::run(&args, client, session).await;
    }
    let (answer, stale) = fetch(&client, &args, false).await?;
    let detail = match &args.only {
        Some(id) => Some(Detail::read(&client, id, stale).await?),
        None => None,
    };
    client.renew();
    // A member that is cut off must not be described by a leader that this command can reach.
    let cluster = match answer.quorum {
        true => leader_view(&client).await.ok(),
        false => last_used_member_view(&client).await,
    };
    match &cluster {
        _ if answer.quorum => {}
        Some(cluster) => note_age(&client, cluster),
        None => report_unknown_age(&client),
    }
    let now = clock::now().0;
    // Older agents know of none.
    let pending = history::pending(&client, pb::Consistency::Stale).await;
    let pending = pending.map(|answer| answer.value).unwrap_or_default();
    if answer.services.is_empty() && !args.selector.is_empty() {
        return Err(
            Failure::unmatched_filter("no service matches").next("holdfast get services -o wide")
        );
    }
    let seen = Seen { now, stale, waited: client.within(MEMBER_TIMEOUT) };
    let mut page = page(&answer, cluster.as_ref(), seen);
    if let Some(detail) = &detail {
        for summary in answer.services.iter().filter_map(|line| line.summary.as_ref()) {
            let sentences = summary::summary_sentences(summary, now);
            let lines: Vec<_> = sentences.iter().map(|sentence| shown(sentence)).collect();
            page = page.text(format!("\n{}", lines.join("\n")));
        }
        page = detail.show(page);
    }
    let off = switches::check(&client).await.into_iter();
    let page =
        page.warnings(off.map(|finding| format!("{}: {}", finding.text, finding.next_step())));
    session.out.page(&page.warnings(pending.iter().map(|one| waiting(one, now))))?;
    Ok(if args.exit_code && !is_healthy(&answer) { Exit::Differs } else { Exit::Success })
}

/// Asks for a fresh answer, and for a stale one where there is no quorum for that; says whether it is stale.
async fn fetch(
    client: &Client,
    args: &Args,
    details: bool,
) -> Result<(pb::GetStatusResponse, bool), Failure> {
    let own = args.only.as_ref().map(|id| id.namespace().to_owned());
    let namespace = own.or_else(|| args.namespace.clone()).unwrap_or_default();
    let details = details || !args.selector.is_empty();
    let service = args.only.as_ref().map(ToString::to_string).unwrap_or_default();
    let message = pb::GetStatusRequest { namespace, details, service, ..Default::default() };
    let asked = rpc!(
        read_without_stale_warning(client, "show the status", args.stale),
        status.get_status(message)
    );
    let (mut answer, stale) = asked.await?;
    if let Some(id) = args.only.as_ref().map(ToString::to_string) {
        answer.services.retain(|line| line.id == id);
        answer.journeys.clear();
    }
    labels::keep(&mut answer.services, &args.selector)?;
    Ok((answer, stale))
}

/// Returns the ids of the services that a selector matches; `None` if it is empty.
pub(crate) async fn selected(
    client: &Client,
    selector: &Selector,
    stale: bool,
) -> Result<Option<std::collections::BTreeSet<String>>, Failure> {
    if selector.is_empty() {
        return Ok(None);
    }
    let args = Args { selector: selector.clone(), stale, ..Args::default() };
    let (answer, _) = fetch(client, &args, true).await?;
    Ok(Some(answer.services.into_iter().map(|line| line.id).collect()))
}

/// Reads the lines of all services, with their details.
pub(crate) async fn detailed(
    client: &Client,
    stale: bool,
) -> Result<Vec<pb::ServiceLine>, Failure> {
    let (answer, stale) = fetch(client, &Args { stale, ..Args::default() }, true).await?;
    if stale {
        report_age(client).await;
    }
    Ok(answer.services)
}

/// When and how the answer was got.
#[derive(Debug, Clone, Copy)]
struct Seen {
    /// The time here: the group's own stands still while nothing happens.
    now: u64,
    /// Without asking the leader.
    stale: bool,
    /// How long the leader had for its view of the voters.
    waited: Duration,
}

fn page(
    answer: &pb::GetStatusResponse,
    cluster: Option<&pb::GetClusterResponse>,
    seen: Seen,
) -> Page {
    let now = answer.at_ms.max(seen.now);
    let mut table = Table::new(["SERVICE", "STATE", "ACTIVE", "UP", "SERVED", "FOR"])
        .wide(["EPOCH", "POLICY", "NAME"])
        .columns(["NOTES"]);
    for line in &answer.services {
        let counted = counted(line);
        table.row([
            line.id.as_str().into(),
            Cell::state(state(line)),
            line.active.as_deref().unwrap_or("-").into(),
            format!("{}/{}", counted.up, counted.up + counted.down + counted.unknown).into(),
            Cell::new(line.served),
            humanize::since(now, line.selected_at_ms).into(),
            Cell::new(line.epoch),
            line.policy.as_str().into(),
            line.dns_name.as_str().into(),
            notes(line, now).into(),
        ]);
    }
    let page = Page::new(json::of(answer)).text(headline(answer, cluster, seen.waited));
    let page = page.warnings(warnings(answer, cluster, Seen { now, ..seen }));
    let page = page.table_or_placeholder(
        table,
        "no services; create one with `holdfast service create` or `holdfast apply -f FILE`",
    );
    match journeys::table(&answer.journeys, now) {
        Some(journeys) => page.table(journeys),
        None => page,
    }
}

fn headline(
    answer: &pb::GetStatusResponse,
    cluster: Option<&pb::GetClusterResponse>,
    waited: Duration,
) -> String {
    let leader = match answer.leader.as_str() {
        "" => "none".to_owned(),
        last if !answer.quorum => format!("none, last {last}"),
        leader => leader.to_owned(),
    };
    let mut parts = vec![
        format!("cluster {}", answer.cluster),
        format!("leader {leader} (term {})", answer.term),
    ];
    if let Some(cluster) = cluster {
        let margin = margin::from_leader(cluster);
        // The quorum is lost within an election timeout, but voters count as lost only later.
        let has_quorum = answer.quorum && cluster.quorum;
        let settled = margin.as_ref().filter(|it| has_quorum || it.present() < it.majority());
        parts.push(match settled {
            Some(margin) => format!("voters {}/{}", margin.present(), margin.voters),
            None => format!("voters {}", margin::from_response(cluster).voters),
        });
        parts.push(format!(
            "commit lag {}",
            cluster.committed_index.saturating_sub(cluster.applied_index)
        ));
        if let Some(spare) = margin.map(|margin| margin.spare()) {
            parts.push(if !has_quorum {
                "no quorum".to_owned()
            } else {
                format!("quorum margin {spare}")
            });
        } else if answer.quorum {
            parts.push(format!(
                "quorum margin unknown (no response from the leader within {waited:?})"
            ));
        }
        let members = &cluster.members;
        let witnesses = members.iter().filter(|one| crate::placement::is_witness(one, members));
        parts.extend(witnesses.map(|one| format!("witness {}", one.name)));
    }
    let automation = match (&answer.pause, answer.pauses.is_empty()) {
        (Some(_), _) => "PAUSED",
        _ if !answer.quorum => "NO QUORUM",
        (None, false) => "PARTLY PAUSED",
        (None, true) => "on",
    };
    parts.push(format!("AUTOMATION: {automation}"));
    parts.extend(answer.lockdown.iter().map(|_| "LOCKDOWN".to_owned()));
    parts.join("  ")
}

fn warnings(
    answer: &pb::GetStatusResponse,
    cluster: Option<&pb::GetClusterResponse>,
    seen: Seen,
) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some((text, next)) = cluster.and_then(dismissal) {
        warnings.push(format!("{text}; {next}"));
    } else if !answer.quorum {
        warnings.push(format!(
            "no quorum: this is the local state of {} at index {}{}; DNS continues, changes wait \
             (holdfast doctor)",
            answer.node,
            answer.index,
            cluster.map_or_else(String::new, |cluster| format!(", {}", last_contact(cluster)))
        ));
    } else if seen.stale {
        warnings.push(format!(
            "stale: this is the local state of {} at index {}",
            answer.node, answer.index
        ));
    }
    warnings.extend(cluster.and_then(overdue));
    warnings.extend(answer.lockdown.iter().map(crate::command::access::elevation::warning));
    warnings.extend(offline_status::warnings(&answer.node, &answer.offline_orders));
    warnings.extend(cluster.and_then(crate::placement::weakness));
    warnings.extend(refused(answer));
    warnings.extend(answer.evacuations.iter().map(summary::describe_evacuation));
    warnings.extend(plan::open_lines(&answer.runs));
    if let Some(pause) = &answer.pause {
        warnings.push(format!(
            "paused by {} for another {}: {} (holdfast resume)",
            pause.actor,
            humanize::duration(pause.expires_at_ms.saturating_sub(seen.now)),
            with_ticket(&pause.reason, &pause.ticket)
        ));
    }
    warnings.extend(answer.pauses.iter().take(MAX_PAUSES).map(|one| {
        let (text, resume) = humanize::part_pause(one);
        format!("{text} ({resume})")
    }));
    if answer.pauses.len() > MAX_PAUSES {
        let more = answer.pauses.len() - MAX_PAUSES;
        warnings.push(format!("{more} more pauses (holdfast override list)"));
    }
    if answer.alerts > 0 {
        let alerts = humanize::count(answer.alerts as usize, "alert");
        warnings.push(format!("{alerts} not acknowledged (holdfast alert list)"));
    }
    warnings.extend(answer.monitoring_stopped.map(holdfast_present::notices::monitoring_stopped));
    let unheard = unheard(&answer.unheard_alerts, MAX_UNHEARD);
    warnings.extend(unheard.map(|(text, next)| format!("{text}; {next}")));
    warnings.extend(unled(&answer.unled_incidents));
    warnings.extend(incident::too_many(answer.open_incidents as usize));
    warnings.extend(holdfast_present::notices::warming_up(answer, seen.now));
    warnings.extend(abstentions(answer));
    let margin = cluster.filter(|cluster| cluster.quorum).and_then(margin::from_leader);
    if let Some(danger) = margin.as_ref().and_then(margin::warning) {
        warnings.push(format!("{danger} (holdfast cluster status)"));
    }
    warnings
}

fn is_healthy(answer: &pb::GetStatusResponse) -> bool {
    answer.quorum && answer.services.iter().all(|line| state(line) == "up")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    const SEEN: Seen = Seen { now: 0, stale: false, waited: MEMBER_TIMEOUT };

    fn line(id: &str, basis: pb::Basis, up: u32, down: u32) -> pb::ServiceLine {
        pb::ServiceLine {
            id: id.into(),
            dns_name: format!("{id}.example.test"),
            policy: "failover".into(),
            active: Some("eu".into()),
            basis: basis as i32,
            served: 1,
            up,
            down,
            epoch: 88,
            selected_at_ms: 500_000,
            ..pb::ServiceLine::default()
        }
    }

    fn answer() -> pb::GetStatusResponse {
        let mut pinned = line("shop", pb::Basis::Healthy, 1, 1);
        pinned.overrides = 1;
        pinned.blocked = pb::BlockReason::HoldDown as i32;
        pb::GetStatusResponse {
            cluster: "prod".into(),
            node: "a1".into(),
            leader: "a2".into(),
            term: 41,
            index: 900,
            at_ms: 992_000,
            quorum: true,
            services: vec![pinned, line("search", pb::Basis::Healthy, 2, 0)],
            ..pb::GetStatusResponse::default()
        }
    }

    #[test]
    fn the_table_is_aligned_and_tells_what_holds() {
        let text = page(&answer(), None, SEEN).render(Format::Table, false).expect("printable");
        let expected = "cluster prod  leader a2 (term 41)  AUTOMATION: on\n\
            SERVICE  STATE     ACTIVE  UP   SERVED  FOR    NOTES\n\
            shop     DEGRADED  eu      1/2  1       8m12s  failback pending, 1 override\n\
            search   UP        eu      2/2  1       8m12s  -\n";
        assert_eq!(text, expected);
        assert!(!is_healthy(&answer()));
    }

    #[test]
    fn what_people_must_not_miss_comes_first() {
        let mut answer = answer();
        answer.quorum = false;
        answer.alerts = 2;
        answer.unheard_alerts = vec!["ServiceDown/shop".into()];
        answer.unled_incidents = vec![812, 900];
        answer.open_incidents = 100;
        answer.changes_refused = "the audit store is halted: the disk is full".into();
        answer.pause = Some(pb::Pause {
            actor: "ada".into(),
            reason: "storm".into(),
            set_at_ms: 0,
            expires_at_ms: 992_000 + 90_000,
            ticket: String::new(),
        });
        let text = page(&answer, None, Seen { stale: true, ..SEEN })
            .render(Format::Table, false)
            .expect("printable");
        assert!(
            text.contains("\n! no quorum: this is the local state of a1 at index 900; "),
            "{text}"
        );
        assert!(
            text.contains("\n! paused by ada for another 1m30s: storm (holdfast resume)\n"),
            "{text}"
        );
        let refused = "\n! changes are refused: the audit store is halted: the disk is full \
            (holdfast doctor)\n";
        assert!(text.contains(refused), "{text}");
        let alerts = "\n! 2 alerts not acknowledged (holdfast alert list)\n";
        assert!(text.contains(alerts), "{text}");
        let unheard = "\n! no one is notified of ServiceDown/shop, because no route matches it; ";
        assert!(text.contains(unheard), "{text}");
        let unled = "\n! no commander is assigned to the critical incidents 812, 900 \
                     (holdfast incident role 812 commander NAME)\n";
        assert!(text.contains(unled), "{text}");
        let full = "\n! 100 incidents are open, so incident rules cannot open more \
            (holdfast incident close NUMBER TEXT)\n";
        assert!(text.contains(full), "{text}");
        assert!(text.contains("AUTOMATION: PAUSED"), "{text}");
    }

    #[test]
    fn automation_is_not_on_without_a_quorum() {
        let answer = pb::GetStatusResponse { quorum: false, ..answer() };
        assert!(headline(&answer, None, MEMBER_TIMEOUT).ends_with("AUTOMATION: NO QUORUM"));
    }

    #[test]
    fn a_paused_region_is_told_with_who_paused_it_and_until_when() {
        let part = pb::PausedPart { part: Some(pb::paused_part::Part::Region("eu".into())) };
        let pause = pb::Pause {
            actor: "ada".into(),
            reason: "new switch".into(),
            ticket: "OPS-7".into(),
            set_at_ms: 0,
            expires_at_ms: 1_800_000,
        };
        let pauses = vec![pb::PartPause { part: Some(part), pause: Some(pause) }];
        let answer = pb::GetStatusResponse { pauses, ..answer() };
        let text = page(&answer, None, SEEN).render(Format::Table, false).expect("printable");
        assert!(text.contains("AUTOMATION: PARTLY PAUSED"), "{text}");
        let told = "\n! region eu is PAUSED by ada until 1970-01-01T00:30:00.000Z: \
            new switch (ticket OPS-7) (holdfast resume --region eu)\n";
        assert!(text.contains(told), "{text}");
    }

    #[test]
    fn an_agent_that_the_group_goes_on_without_says_so() {
        let dismissed = pb::GetClusterResponse {
            dismissed: true,
            node: Some(pb::Node { name: "a2".into(), ..pb::Node::default() }),
            ..pb::GetClusterResponse::default()
        };
        let answer = pb::GetStatusResponse { quorum: false, ..answer() };
        let page = page(&answer, Some(&dismissed), SEEN);
        let text = page.render(Format::Table, false).expect("printable");
        assert!(text.contains("a2 is no longer a member") && !text.contains("no quorum"), "{text}");
    }

    #[test]
    fn states_are_told_apart() {
        let mut refused = line("a", pb::Basis::AllDown, 0, 2);
        refused.refused = true;
        let pinned = |served| pb::ServiceLine {
            served,
            served_down: 1,
            ..line("pinned to what is dead", pb::Basis::Ordered, 2, 1)
        };
        for (line, expected) in [
            (refused, "refused"),
            (line("b", pb::Basis::AllDown, 0, 2), "down"),
            (line("c", pb::Basis::Unjudged, 0, 0), "unknown"),
            (line("d", pb::Basis::Ordered, 1, 1), "degraded"),
            (line("e", pb::Basis::Ordered, 2, 0), "up"),
            (line("f", pb::Basis::AllDown, 2, 0), "up"),
            (line("g", pb::Basis::AllDown, 1, 1), "degraded"),
            (pinned(1), "down"),
            (pinned(2), "degraded"),
        ] {
            assert_eq!(state(&line), expected, "{}", line.id);
        }
    }

    #[test]
    fn the_notes_of_a_service_name_who_takes_care_of_its_alerts() {
        let taken = |key: &str| pb::Alert {
            key: key.into(),
            acknowledged: Some(pb::AlertAcknowledgement {
                by: "ann".into(),
                at_ms: 932_000,
                ..Default::default()
            }),
            ..Default::default()
        };
        let acknowledged = ["AllDown/shop", "EndpointDown/shop:e1", "EndpointDown/shop:e2"];
        let line = pb::ServiceLine {
            acknowledged: acknowledged.map(taken).into(),
            ..line("shop", pb::Basis::AllDown, 0, 2)
        };
        let expected = "AllDown/shop acknowledged by ann 1m00s ago, \
            EndpointDown/shop:e1 acknowledged by ann 1m00s ago, 1 more acknowledged";
        assert_eq!(notes(&line, 992_000), expected);
    }

    #[test]
    fn the_notes_of_a_service_name_the_maintenance_that_drains_it() {
        let windows = ["dd", "racks", "switch"].map(str::to_owned).into();
        let line = pb::ServiceLine { windows, ..line("duo", pb::Basis::Healthy, 2, 0) };
        let expected =
            "maintenance dd, maintenance racks, 1 more window (holdfast maintenance list)";
        assert_eq!(notes(&line, 992_000), expected);
    }

    #[test]
    fn forced_health_counts_but_a_failing_endpoint_in_dns_is_not_green() {
        let counts = |up, down, served_down| {
            Some(pb::EndpointCounts { up, down, forced: 1, served_down, unknown: 0 })
        };
        let forced_up = pb::ServiceLine {
            served_down: 1,
            counted: counts(2, 0, 0),
            ..line("shop", pb::Basis::Ordered, 1, 1)
        };
        let forced_down = pb::ServiceLine {
            counted: counts(1, 1, 0),
            ..line("search", pb::Basis::Healthy, 2, 0)
        };
        let answer = pb::GetStatusResponse { services: vec![forced_up, forced_down], ..answer() };
        let text = page(&answer, None, SEEN).render(Format::Table, false).expect("printable");
        let rows: Vec<String> = text.lines().skip(2).map(in_words).collect();
        let up = "shop DOWN eu 2/2 1 8m12s 1 endpoint forced, all endpoints in DNS are failing their checks";
        assert_eq!(rows, [up, "search DEGRADED eu 1/2 1 8m12s 1 endpoint forced"]);
    }

    /// A line with one space between its words.
    fn in_words(line: &str) -> String {
        line.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn json_is_the_answer_itself() {
        let text = page(&answer(), None, SEEN).render(Format::Json, false).expect("printable");
        let data: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        assert_eq!(data["services"][0]["blocked"], "hold_down");
        assert_eq!(data["services"][1]["blocked"], serde_json::Value::Null);
        assert_eq!(data["term"], 41);
    }

    #[test]
    fn no_majority_of_voters_is_claimed_without_a_quorum() {
        for (quorum, lost_voters, expected) in [
            (true, vec![3], "voters 2/3 "),
            (false, vec![], "voters 3 "),
            (false, vec![3], "voters 3 "),
            (false, vec![2, 3], "voters 1/3 "),
        ] {
            let voter = |id| pb::Member { id, voter: true, ..Default::default() };
            let cluster = pb::GetClusterResponse {
                leader: 1,
                quorum,
                node: Some(pb::Node { id: 1, ..Default::default() }),
                members: (1..=3).map(voter).collect(),
                quorum_margin: Some(pb::QuorumMargin { lost_voters, ..Default::default() }),
                ..Default::default()
            };
            let answer = pb::GetStatusResponse { quorum, ..answer() };
            let text = headline(&answer, Some(&cluster), MEMBER_TIMEOUT);
            assert!(text.contains(expected), "{text}");
            assert_eq!(text.contains("no quorum"), !quorum, "{text}");
        }
    }
}
