//! Decides which lane answers each apex.
//!
//! Every lane knows something about owners, and some know more than others. The highest owner
//! epoch that any lane knows decides:
//!
//! | the owner's lane | the apex is answered from |
//! |---|---|
//! | has the zone at that epoch | that lane |
//! | has that epoch, and no such zone | nowhere: it is no zone of this server |
//! | lacks that epoch, or has lost the data | the view that answered it last, or one from a file; SERVFAIL without one |
//!
//! Invariant: no apex goes back to a lower owner epoch. A region's lane never answers a zone that
//! the region has not acquired.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use holdfast_failover::answer::zone_of;
use holdfast_failover::answers::{Answers, ZoneOwner};
use holdfast_types::{DnsName, GroupId};

use super::Published;
use super::joined::Views;
use crate::base::limits::MAX_NAME;
use crate::base::names::labels;
use crate::view::table::lowered;

/// Where the names of an apex are answered from.
#[derive(Debug, Clone)]
pub(super) enum Route {
    /// The newest view of this group's lane.
    Lane(GroupId),
    /// The view that answered them last, until the owner's data arrives.
    Left(Arc<Published>),
    /// This agent lacks the owner's data, and answers SERVFAIL.
    Dark,
}

impl PartialEq for Route {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Lane(one), Self::Lane(other)) => one == other,
            (Self::Left(one), Self::Left(other)) => Arc::ptr_eq(one, other),
            (Self::Dark, Self::Dark) => true,
            _ => false,
        }
    }
}

/// The routes of all apexes.
#[derive(Debug, Default)]
pub(super) struct Directory {
    pub(super) routes: BTreeMap<DnsName, Route>,
    /// The same by names in wire form, for queries.
    by_wire: HashMap<Box<[u8]>, Route, foldhash::fast::RandomState>,
}

impl Directory {
    fn new(routes: BTreeMap<DnsName, Route>) -> Self {
        let wire = |(apex, route): (&DnsName, &Route)| (apex.to_wire().into(), route.clone());
        Self { by_wire: routes.iter().map(wire).collect(), routes }
    }

    /// The directory of the global lane alone.
    pub(super) fn of_one(answers: &Answers) -> Self {
        let route = |apex: &DnsName| (apex.clone(), Route::Lane(GroupId::GLOBAL));
        Self::new(answers.zones.keys().map(route).collect())
    }

    /// The directory of new views, after this one of the views `before`.
    pub(super) fn next(&self, before: &Views, views: &Views) -> Self {
        let mut apexes: BTreeSet<&DnsName> = self.routes.keys().collect();
        for view in views.values() {
            apexes.extend(view.answers.zones.keys().chain(view.answers.owners.keys()));
        }
        let route = |apex: &DnsName| match decide(apex, views)? {
            Route::Dark => Some(self.left(apex, before, views).map_or(Route::Dark, Route::Left)),
            route => Some(route),
        };
        Self::new(apexes.into_iter().filter_map(|at| Some((at.clone(), route(at)?))).collect())
    }

    /// The zones of other regions that lie below a global zone, and share no name server with it.
    ///
    /// A shared name server must answer: resolvers stop asking one that refers them to itself.
    pub(super) fn delegated_zones(&self, views: &Views) -> Self {
        let Some(global) = views.get(&GroupId::GLOBAL) else { return Self::default() };
        let mut routes = BTreeMap::new();
        for view in views.values().filter(|view| view.is_foreign()) {
            for child in view.answers.zones.values().map(|answers| &answers.zone) {
                let Some(parent) = zone_of(&global.answers, &child.name) else { continue };
                let mut above = parent.zone.name_servers.iter();
                let shares_server =
                    above.any(|one| child.name_servers.iter().any(|own| own.name == one.name));
                let route = Route::Lane(view.group);
                if !shares_server && self.routes.get(&child.name) == Some(&route) {
                    routes.insert(child.name.clone(), route);
                }
            }
        }
        Self::new(routes)
    }

    /// The view with the latest data of an apex whose owner's lane lacks it.
    fn left(&self, apex: &DnsName, before: &Views, views: &Views) -> Option<Arc<Published>> {
        let last = match self.routes.get(apex) {
            Some(Route::Lane(group)) => before.get(group),
            Some(Route::Left(view)) => Some(view),
            Some(Route::Dark) | None => None,
        };
        let rank = |view: &&Arc<Published>| held_at(&view.answers, apex);
        let filed = views.values().filter(|view| !view.position.live && rank(view).is_some());
        // Of equals the last one is taken.
        filed.chain(last).max_by_key(rank).cloned()
    }

    /// The route of the closest apex at or above a name in wire form. It allocates nothing.
    pub(super) fn find(&self, name: &[u8]) -> Option<&Route> {
        let mut scratch = [0; MAX_NAME];
        let name = &*lowered(name, &mut scratch);
        let begins = labels(name).map(|(begin, _)| begin).chain(name.len().checked_sub(1));
        begins.into_iter().find_map(|begin| self.by_wire.get(&name[begin..]))
    }
}

/// What a lane knows of the owner of an apex, with the rank of that knowledge.
fn knowledge(answers: &Answers, apex: &DnsName) -> Option<((usize, u64), ZoneOwner)> {
    let mut above = std::iter::successors(Some(apex.clone()), DnsName::parent);
    above.find_map(|at| answers.owners.get(&at).map(|owner| ((at.wire_len(), owner.epoch), *owner)))
}

/// The rank of a group's data of a zone. `None` unless it has the zone as its owner.
pub(super) fn held_at(answers: &Answers, apex: &DnsName) -> Option<(usize, u64)> {
    let (rank, owner) = knowledge(answers, apex)
        .map_or(((0, 0), GroupId::GLOBAL), |(rank, owner)| (rank, owner.group));
    (owner == answers.group && answers.zones.contains_key(apex)).then_some(rank)
}

/// Tells whether a group lacks a zone, and knows that another owns it.
pub(super) fn has_moved(answers: &Answers, apex: &DnsName) -> bool {
    !answers.zones.contains_key(apex)
        && knowledge(answers, apex).is_some_and(|(_, owner)| owner.group != answers.group)
}

/// The route of an apex by these views alone; `None` if it is no zone of this server.
fn decide(apex: &DnsName, views: &Views) -> Option<Route> {
    let known = |view: &Published| knowledge(&view.answers, apex);
    let has_zone = |view: &Published| view.answers.zones.contains_key(apex);
    let newest = views.values().filter_map(|view| known(view)).max_by_key(|(rank, _)| *rank);
    let Some((rank, ZoneOwner { group, .. })) = newest else {
        let global = views.get(&GroupId::GLOBAL).filter(|view| has_zone(view));
        return global.map(|_| Route::Lane(GroupId::GLOBAL));
    };
    let Some(view) = views.get(&group) else { return Some(Route::Dark) };
    match known(view).filter(|(own, owner)| *own == rank && owner.group == group) {
        Some(_) if has_zone(view) => Some(Route::Lane(group)),
        Some((_, owner)) if owner.held => None,
        _ => Some(Route::Dark),
    }
}
