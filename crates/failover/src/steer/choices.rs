//! Lists every choice that `choose` can make from a set, so that answers can be signed in advance.

use alloc::vec::Vec;

use crate::answers::{Pick, RecordSet};

/// Returns the record places of every answer that some client can get, each with at least one
/// place.
///
/// The same places may occur more than once. There are at most as many answers as the set has
/// records, for each group of a steered set.
pub fn choices(set: &RecordSet) -> Vec<Vec<usize>> {
    let count = set.records.len();
    let Pick::Rerouted(routes) = &set.pick else { return of_policy(&set.pick, count) };
    let mut all = Vec::new();
    for route in routes.all() {
        let within = |place: &usize| usize::from(route.places[*place]).min(count - 1);
        let of_route = of_policy(&route.pick, route.places.len());
        all.extend(of_route.iter().map(|places| places.iter().map(within).collect::<Vec<_>>()));
    }
    all
}

fn of_policy(pick: &Pick, count: usize) -> Vec<Vec<usize>> {
    let Pick::Steered(steering) = pick else { return of_pick(pick, count) };
    if count == 1 {
        return of_pick(&Pick::All, count);
    }
    let mut all = Vec::new();
    for group in steering.groups() {
        let within = |place: &usize| usize::from(group.records[*place]).min(count - 1);
        let of_group = of_pick(&group.pick, group.records.len());
        all.extend(of_group.iter().map(|places| places.iter().map(within).collect::<Vec<_>>()));
    }
    all
}

fn of_pick(pick: &Pick, count: usize) -> Vec<Vec<usize>> {
    match pick {
        Pick::Rotate(most) if usize::from((*most).max(1)) < count => {
            let most = usize::from((*most).max(1));
            (0..count).map(|first| (0..most).map(|at| (first + at) % count).collect()).collect()
        }
        Pick::All | Pick::Rotate(_) | Pick::Steered(_) | Pick::Rerouted(_) => {
            Vec::from([(0..count).collect()])
        }
        Pick::Weighted(_) | Pick::Sticky(_) => (0..count).map(|place| Vec::from([place])).collect(),
    }
}
