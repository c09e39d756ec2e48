//! Explains what each region sees, its blind spots, and the routes around them, from the view.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::region_health::{RegionSight, Sight};
use holdfast_failover::reroute::{BlindSpot, FEWEST_OBSERVERS, SpotPhase};
use holdfast_failover::status::ServiceStatus;
use holdfast_types::id::{EndpointName, RegionName};
use holdfast_types::time::Timestamp;

use super::{Reason, ago, remaining};
use crate::view::View;

/// Says for each endpoint how each region sees it; `None` unless there are several regions.
pub fn by_region(status: &ServiceStatus) -> Option<Reason> {
    let rows = status.endpoints.iter().map(|one| (&one.endpoint, status.sights(one)));
    let rows: Vec<_> = rows.filter(|(_, sights)| sights.len() > 1).collect();
    let outcome = |is_split: bool| if is_split { "differs" } else { "agrees" };
    let is_split = |sights: &[RegionSight]| {
        [Sight::Up, Sight::Down].iter().all(|sight| sights.iter().any(|one| one.sight == *sight))
    };
    let lines = rows.iter().map(|(endpoint, sights)| {
        let said = sights.iter().map(|one| format!("{} {}", one.region, one.sight.label()));
        let text = format!("{endpoint} is seen from: {}", said.collect::<Vec<_>>().join(", "));
        let line = Reason::new("sights", outcome(is_split(sights)), text);
        sights.iter().fold(line, |line, one| line.fact(one.region.as_str(), one.sight.label()))
    });
    let differs = rows.iter().any(|(_, sights)| is_split(sights));
    let all = Reason::new("by_region", outcome(differs), "health by region".into());
    (!rows.is_empty()).then(|| all.with(lines))
}

/// Explains each route, each brake that holds one back, and each blind spot.
pub(super) fn reasons(view: &View, status: &ServiceStatus, now: Timestamp) -> Vec<Reason> {
    let (id, rerouting) = (&status.spec.id, &status.rerouting);
    let routes = rerouting.rerouted_regions(&status.selection, &status.hosts).map(|region| {
        let answer = rerouting.answer_for(region, &status.selection, &status.hosts);
        let names: Vec<&str> = answer.into_iter().map(EndpointName::as_str).collect();
        let text = format!("clients of region {region} get {} instead", names.join(", "));
        Reason::new("reroute", "in_force", text).fact("region", region)
    });
    let held = rerouting.held.iter().map(|(region, brake)| {
        let text =
            format!("a change for region {region} is blocked, because {}", brake.explanation());
        let next_step = format!("holdfast override set {id} --pin POOL --for 1h --reason …");
        Reason::new("reroute", "blocked", text)
            .fact("region", region)
            .fact("brake", brake.label())
            .fact("next_step", next_step)
    });
    let spots = rerouting.spots.iter().map(|one| spot(status, one, now));
    let regions = status.spec.rerouted_regions().iter();
    let unobserved = regions.filter_map(|one| unobserved(view, &one.region));
    routes.chain(held).chain(spots).chain(unobserved).collect()
}

/// Says that a declared region has too few observers for a route, which may be a mistyped name.
fn unobserved(view: &View, region: &RegionName) -> Option<Reason> {
    let count = view.agents.values().filter(|one| one.observer && one.region == *region).count();
    let text = format!(
        "region {region} cannot be rerouted: it has {count} of {FEWEST_OBSERVERS} required observers"
    );
    let reason = Reason::new("reroute", "impossible", text).fact("region", region);
    (count < FEWEST_OBSERVERS as usize).then(|| reason.fact("next_step", "holdfast cluster status"))
}

fn spot(status: &ServiceStatus, spot: &BlindSpot, now: Timestamp) -> Reason {
    let BlindSpot { region, endpoint, phase, since } = spot;
    let rules = &status.spec.failover;
    let (outcome, text): (&str, String) = match phase {
        SpotPhase::Rising => {
            let after = rules.reroute.as_ref().map(|reroute| reroute.after).unwrap_or_default();
            let left = remaining(now, *since + after);
            (
                "rising",
                format!("only region {region} sees {endpoint} down; this takes effect in {left}"),
            )
        }
        SpotPhase::Blind => {
            ("blind", format!("region {region} cannot reach {endpoint} ({})", ago(now, *since)))
        }
        SpotPhase::Healing => {
            let left = remaining(now, *since + rules.hold_down);
            (
                "healing",
                format!("region {region} reaches {endpoint} again; this takes effect in {left}"),
            )
        }
    };
    Reason::new("blind_spot", outcome, text).fact("region", region).fact("since", since)
}
