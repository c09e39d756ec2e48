//! The overrides and pauses in force, each with the button that ends it.

use holdfast_failover::overrides::with_ticket;
use holdfast_present::humanize;
use holdfast_wire::pb::v1 as pb;
use pb::paused_part::Part as Paused;

use super::{service_link, shortened};
use crate::api::{STALE, rpc};
use crate::command::CommandLine;
use crate::view::{Cell, Grid, Link, Panel, time};
use crate::visit::{Gathered, Visit};

pub(super) async fn list(visit: &Visit<'_>) -> Gathered<pb::ListOverridesResponse> {
    let request = || pb::ListOverridesRequest { consistency: STALE, service: String::new() };
    visit.each(|api| rpc!(api, overrides.list_overrides(request()))).await
}

/// Returns the panel of all services, or of one.
pub(super) fn panel(
    visit: &Visit<'_>,
    all: &Gathered<pb::ListOverridesResponse>,
    only: Option<&pb::Service>,
) -> Panel {
    let mut grid = Grid::new(&["Override", "Service", "Expires in", "By", "Reason", "~Group"]);
    let left = |until: u64| Cell::new(time::length(until.saturating_sub(visit.now_ms)));
    for (group, one) in all.items(|all| &all.overrides) {
        let what = humanize::describe_stored_override(one);
        let id = one.id.to_string();
        let service = if only.is_some() { "" } else { &one.service };
        let fields = [("id", id.as_str()), ("service", &one.service), ("in", group)];
        let cells = [
            Cell::new(&what).detail(format!("override {id}")),
            Cell::new(service).link(service_link(service)),
            left(one.expires_at_ms),
            Cell::new(&one.actor),
            Cell::new(with_ticket(&one.reason, &one.ticket)),
            Cell::new(group),
        ];
        grid.push(cells).push(Link::change("Clear", "clear", &fields).about(&what));
    }
    for (group, response) in &all.parts {
        for PauseInForce { field, what, pause } in pauses(response) {
            if only.is_some_and(|spec| !covers(field, spec)) {
                continue;
            }
            let cells = [
                Cell::new(format!("pause of {what}")),
                Cell::default(),
                left(pause.expires_at_ms),
                Cell::new(&pause.actor),
                Cell::new(with_ticket(&pause.reason, &pause.ticket)),
                Cell::new(group),
            ];
            grid.push(cells).push(Link::change("Resume", "resume", &[field]).about(&what));
        }
    }
    let command = CommandLine::of("override list").option("service", only.map_or("", |it| &it.id));
    shortened(Panel::new("Overrides and pauses").command(&command).problems(&all.problems), grid)
}

/// A pause of the cluster, a region or a service.
#[derive(Debug)]
pub(crate) struct PauseInForce<'a> {
    /// The field that names it in a link.
    pub field: (&'static str, &'a str),
    pub what: String,
    pub pause: &'a pb::Pause,
}

pub(crate) fn pauses(response: &pb::ListOverridesResponse) -> Vec<PauseInForce<'_>> {
    let parts = response.pauses.iter().map(|one| (one.part.as_ref(), one.pause.as_ref()));
    let mut all = Vec::new();
    for (part, pause) in [(None, response.pause.as_ref())].into_iter().chain(parts) {
        let field = match part.and_then(|part| part.part.as_ref()) {
            Some(Paused::Region(name)) => ("region", name.as_str()),
            Some(Paused::Service(id)) => ("service", id.as_str()),
            None => ("region", ""),
        };
        let what = humanize::paused_part(part);
        all.extend(pause.map(|pause| PauseInForce { field, what, pause }));
    }
    all
}

/// Returns a button for each pause that covers a service.
pub(super) fn resume_links(response: &pb::ListOverridesResponse, spec: &pb::Service) -> Vec<Link> {
    let own = pauses(response).into_iter().filter(|one| covers(one.field, spec));
    own.map(|one| Link::change(format!("Resume {}", one.what), "resume", &[one.field])).collect()
}

fn covers(paused: (&str, &str), spec: &pb::Service) -> bool {
    match paused {
        (_, "") => true,
        ("service", id) => id == spec.id,
        (_, region) => spec.pools.iter().any(|pool| pool.region.as_deref() == Some(region)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_offers_to_resume_only_the_pauses_that_cover_it() {
        let of = |id: &str| pb::PartPause {
            part: Some(pb::PausedPart { part: Some(Paused::Service(id.to_owned())) }),
            pause: Some(pb::Pause::default()),
        };
        let (pause, pauses) = (Some(pb::Pause::default()), vec![of("shop"), of("blog")]);
        let response = pb::ListOverridesResponse { pause, pauses, ..<_>::default() };
        let spec = pb::Service { id: "shop".to_owned(), ..<_>::default() };
        let links: Vec<_> = resume_links(&response, &spec).into_iter().map(|it| it.href).collect();
        assert_eq!(links, ["change?do=resume", "change?do=resume&service=shop"]);
    }
}
