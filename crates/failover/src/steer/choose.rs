//! Chooses the records of a published set that a client gets.

use super::rerouted::RoutedRecords;
use crate::answers::{Pick, RecordSet};
use crate::steer::Client;

/// Passes each place of a client's records to `take`, in the order of the answer, and returns the
/// scope.
///
/// Each place comes once, and there is at least one. The scope is the length of the prefix around
/// the client for which the choice is the same, chance aside. It is 0 if the choice is the same for
/// everybody. The set has at least one record.
pub fn choose(set: &RecordSet, client: &Client, mut take: impl FnMut(usize)) -> u8 {
    let count = set.records.len();
    let routes = match &set.pick {
        Pick::Rerouted(routes) if count > 1 => routes,
        pick => return steer(pick, count, client, take),
    };
    let (region, route) = routes.find(client);
    let RoutedRecords { places, pick } = route.unwrap_or(routes.usual());
    let within = steer(pick, places.len(), client, |place| {
        take(usize::from(places[place]).min(count - 1));
    });
    within.max(region.scope)
}

/// Chooses among `count` places, by the service's policy.
fn steer(pick: &Pick, count: usize, client: &Client, mut take: impl FnMut(usize)) -> u8 {
    if count == 1 {
        take(0);
        return 0;
    }
    let Pick::Steered(steering) = pick else { return spread(pick, count, client, take) };
    let route = steering.route(client);
    let records = &route.group.records;
    let within = spread(&route.group.pick, records.len(), client, |place| {
        take(usize::from(records[place]).min(count - 1));
    });
    within.max(route.geo.scope).max(route.region.scope)
}

/// Chooses among `count` places.
fn spread(pick: &Pick, count: usize, client: &Client, mut take: impl FnMut(usize)) -> u8 {
    match pick {
        Pick::All | Pick::Steered(_) | Pick::Rerouted(_) => (0..count).for_each(take),
        Pick::Rotate(most) => {
            let first = client.turn as usize % count;
            let places = (first..count).chain(0..first);
            places.take(usize::from((*most).max(1))).for_each(take);
        }
        Pick::Weighted(shares) => take(shares.at(client.turn, count)),
        Pick::Sticky(ring) => {
            let (place, scope) = ring.at(client, count);
            take(place);
            return scope;
        }
    }
    0
}

/// Returns `true` if another client or another turn might get other records.
pub fn varies(set: &RecordSet) -> bool {
    set.records.len() > 1 && set.pick != Pick::All
}

/// Returns `true` if the choice depends on the client's place, not only on its network.
pub fn asks_for_place(set: &RecordSet) -> bool {
    match &set.pick {
        Pick::Steered(steering) => steering.by_place,
        Pick::Rerouted(routes) => routes.by_place(),
        _ => false,
    }
}
