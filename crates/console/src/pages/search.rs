//! Searches the services of all groups, and merges the results.

use std::collections::BTreeMap;

use holdfast_present::humanize;
use holdfast_present::search::{Entry, MOST_IDS, Search};
use holdfast_wire::pb::v1 as pb;
use tonic::Code;

use crate::api::{Api, Problem, STALE, rpc};
use crate::view::Part;
use crate::visit::Visit;

/// Most results that an agent returns at once. With several groups, pages reach no further.
pub(super) const DEEPEST: usize = MOST_IDS;

#[derive(Debug, Default)]
pub(super) struct Found {
    /// The requested page of services, each with its group.
    pub services: Vec<(String, pb::FoundService)>,
    pub counts: pb::StateCounts,
    pub owners: BTreeMap<String, pb::StateCounts>,
    /// The status of each group, if it was requested.
    pub statuses: Vec<(String, pb::GetStatusResponse)>,
    pub problems: Vec<Problem>,
}

pub(super) fn total(counts: pb::StateCounts) -> usize {
    (counts.up + counts.degraded + counts.down + counts.unknown) as usize
}

/// Searches one group. An agent of an earlier release sends all services, which are searched here.
pub(super) async fn in_group(
    api: Api,
    request: pb::SearchServicesRequest,
) -> Result<pb::SearchServicesResponse, Problem> {
    match rpc!(api, dashboard.search_services(request.clone())).await {
        Err(problem) if problem.code == Code::Unimplemented => {}
        response => return response,
    }
    let all =
        pb::GetStatusRequest { consistency: request.consistency, details: true, ..<_>::default() };
    let mut status = rpc!(api, status.get_status(all)).await?;
    let entries: Vec<Entry> = status.services.iter().map(Entry::of).collect();
    let lines = std::mem::take(&mut status.services).into_iter();
    let mut lines: BTreeMap<String, _> = lines.map(|line| (line.id.clone(), line)).collect();
    let describe =
        |entry: &Entry| pb::FoundService { line: lines.remove(&entry.id), ..<_>::default() };
    let entries: Vec<&Entry> = entries.iter().collect();
    let found = valid(&request)?.run(&entries, request.page_size.max(1) as usize, describe);
    Ok(pb::SearchServicesResponse { status: Some(status), ..found })
}

fn valid(request: &pb::SearchServicesRequest) -> Result<Search<'_>, Problem> {
    Search::new(request).map_err(|(field, why)| Problem::invalid(format!("{field}: {why}")))
}

/// Returns `size` results after the first `offset`.
pub(super) async fn find(
    visit: &Visit<'_>,
    request: pb::SearchServicesRequest,
    (offset, size): (usize, usize),
) -> Found {
    // Any group may have the next result, so each returns all up to the end of the page.
    let (skipped, rest) = if visit.groups().len() == 1 { (offset, 0) } else { (0, offset) };
    let number = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    let (offset, page_size) = (number(skipped), number(rest + size));
    let request = pb::SearchServicesRequest { consistency: STALE, offset, page_size, ..request };
    let search = match valid(&request) {
        Ok(search) => search,
        Err(problem) => return Found { problems: vec![problem], ..Found::default() },
    };
    let all = visit.each(|api| in_group(api, request.clone())).await;
    let (mut found, mut rows) = (Found { problems: all.problems, ..Found::default() }, Vec::new());
    for (group, part) in all.parts {
        add(&mut found.counts, part.counts);
        for one in part.owners {
            add(found.owners.entry(one.owner).or_default(), one.counts);
        }
        found.statuses.extend(part.status.map(|status| (group.clone(), status)));
        let row = |one: pb::FoundService| Some((Entry::of(one.line.as_ref()?), group.clone(), one));
        rows.extend(part.services.into_iter().filter_map(row));
    }
    rows.sort_by(|one, other| search.key(&one.0).cmp(&search.key(&other.0)));
    let page = rows.into_iter().skip(rest).take(size);
    Found { services: page.map(|(_, group, one)| (group, one)).collect(), ..found }
}

/// Returns the number of all services, or of those that fulfil a matcher.
pub(crate) async fn count_services(visit: &Visit<'_>, matcher: Option<String>) -> usize {
    let request = pb::SearchServicesRequest { matchers: Vec::from_iter(matcher), ..<_>::default() };
    total(find(visit, request, (0, 1)).await.counts)
}

/// Returns the services whose traffic a pause keeps from moving: one, those of a region, or all.
pub(crate) async fn held_by_pause(visit: &Visit<'_>, service: &str, region: &str) -> Vec<Part> {
    let request = pb::SearchServicesRequest {
        // The text matches the notes of a service, which name what blocks it.
        text: humanize::block(pb::BlockReason::Paused as i32),
        ids: Vec::from_iter((!service.is_empty()).then(|| service.to_owned())),
        matchers: Vec::from_iter((!region.is_empty()).then(|| format!("region={region}"))),
        ..<_>::default()
    };
    let found = find(visit, request, (0, DEEPEST)).await;
    let lines = found.services.iter().filter_map(|(_, one)| one.line.as_ref());
    let held = lines.filter(|line| line.blocked() == pb::BlockReason::Paused);
    let held: Vec<&str> = held.map(|line| line.id.as_str()).collect();
    let mut parts: Vec<Part> = found.problems.iter().cloned().map(Part::Problem).collect();
    if !held.is_empty() {
        let names = humanize::first(&held, 10);
        parts.push(Part::warning(format!("Traffic may move at once for {names}.")));
    } else if parts.is_empty() {
        parts.push(Part::text("No failover is waiting for the pause to end."));
    }
    parts
}

fn add(sum: &mut pb::StateCounts, more: Option<pb::StateCounts>) {
    let more = more.unwrap_or_default();
    sum.up += more.up;
    sum.degraded += more.degraded;
    sum.down += more.down;
    sum.unknown += more.unknown;
}
