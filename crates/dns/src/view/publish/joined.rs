//! Joins the views of all lanes into one, in which every zone has the data of its owner.
//!
//! A joined view is made from the one before and the changes of the lanes. So a failover costs
//! as much as it does in one lane, and the table is compiled from the same few changes.
//!
//! Invariant: a name has the data of the view that the [`Directory`] gives for its closest apex.
//! Only the DS records of an apex, and the delegation of a missing zone, come from its parent's view.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_failover::answer::{Kind, zone_of};
use holdfast_failover::answers::{Answers, NameAnswers, RecordSets};
use holdfast_types::{DnsName, GroupId, ServiceId, SharedMap};

use super::directory::{Directory, Route};
use super::{Published, Services};
use crate::base::names::names_within;

/// The newest view of each lane that has one.
pub(super) type Views = BTreeMap<GroupId, Arc<Published>>;

/// The views from which a joined view was made.
#[derive(Debug, Default)]
pub(super) struct Joined {
    pub(super) views: Views,
    pub(super) directory: Arc<Directory>,
    /// The zones for which resolvers are referred to another region.
    delegated: Directory,
    /// True if some names have no view, or one from disk. Otherwise queries need not look.
    pub(super) is_partial: bool,
}

impl Joined {
    fn new(views: Views, directory: Arc<Directory>) -> Self {
        let is_live = |view: &Arc<Published>| view.position.live;
        let is_whole = views.contains_key(&GroupId::GLOBAL)
            && views.values().all(is_live)
            && directory.routes.values().all(|route| matches!(route, Route::Lane(_)));
        let delegated = directory.delegated_zones(&views);
        Self { views, directory, delegated, is_partial: !is_whole }
    }

    /// Joins views. `before` is the view that queries got so far.
    pub(super) fn after(
        before: Option<&Arc<Published>>,
        views: Views,
    ) -> (Self, Answers, Services) {
        let alone;
        let old = match before.map(|before| (before, &before.joined)) {
            Some((_, Some(joined))) => joined,
            Some((global, None)) => {
                let directory = Arc::new(Directory::of_one(&global.answers));
                alone = Self::new([(GroupId::GLOBAL, Arc::clone(global))].into(), directory);
                &alone
            }
            None => &Self::default(),
        };
        let changes = Changes::between(&old.views, &views);
        let directory = match changes.moves_zones {
            true => Arc::new(old.directory.next(&old.views, &views)),
            false => Arc::clone(&old.directory),
        };
        let new = Self::new(views, directory);
        let mut services = before.map(|before| before.services.clone()).unwrap_or_default();
        for id in &changes.services {
            let mut lanes = new.views.values().rev();
            put(&mut services, id, lanes.find_map(|view| view.services.get(id)).cloned());
        }
        let answers = before.map(|before| Answers::clone(&before.answers)).unwrap_or_default();
        let answers = new.answers(answers, old, changes);
        (new, answers, services)
    }

    /// Brings the joined answers of `old` up to date.
    fn answers(&self, mut answers: Answers, old: &Self, changes: Changes) -> Answers {
        let Changes { mut zones, mut names, .. } = changes;
        if !Arc::ptr_eq(&old.directory, &self.directory) {
            let (was, now) = (&old.directory.routes, &self.directory.routes);
            for apex in was.keys().chain(now.keys()).filter(|at| was.get(*at) != now.get(*at)) {
                let view = self.view_of(&apex.to_wire()).or_else(|| self.delegating_view(apex));
                names.extend(view.into_iter().flat_map(|view| names_within(&view.answers, apex)));
                names.extend(names_within(&answers, apex));
                zones.insert(apex.clone());
            }
        }
        for apex in &zones {
            let view = self.directory.routes.get(apex).and_then(|route| self.view(route));
            put(&mut answers.zones, apex, view.and_then(|it| it.answers.zones.get(apex)).cloned());
        }
        for name in &names {
            put(&mut answers.names, name, self.data_of(name));
        }
        if let Some(global) = self.views.get(&GroupId::GLOBAL) {
            answers.external = global.answers.external.clone();
        }
        // Signing compares this agent's clock with it. No foreign clock may end that for all zones.
        if let Some(first) = self.views.values().next() {
            answers.at = first.answers.at;
        }
        answers
    }

    /// The data that a name has in the joined view.
    fn data_of(&self, name: &DnsName) -> Option<Arc<NameAnswers>> {
        let in_zone = |name: &DnsName| self.view(self.directory.find(&name.to_wire())?);
        let Some(view) = in_zone(name) else {
            return self.delegating_view(name)?.answers.names.get(name).cloned();
        };
        let own = view.answers.names.get(name).cloned();
        let parent = name.parent().filter(|_| self.directory.routes.contains_key(name));
        let parent = parent.and_then(|parent| in_zone(&parent));
        let above =
            parent.filter(|it| !Arc::ptr_eq(it, view)).and_then(|it| it.answers.names.get(name));
        let Some((above, ds)) = above.and_then(|it| Some((it, it.sets.listed_of(Kind::DS)?)))
        else {
            return own;
        };
        let empty = || above.with_sets(RecordSets::default());
        let mut both = own.map_or_else(empty, Arc::unwrap_or_clone);
        both.sets.change(|sets| sets.push(ds.clone()));
        Some(Arc::new(both))
    }

    /// The global view, if it delegates a name whose zone this agent lacks.
    ///
    /// Without that delegation, a CNAME into the zone would end in the parent's NXDOMAIN.
    fn delegating_view(&self, name: &DnsName) -> Option<&Arc<Published>> {
        let global = self.views.get(&GroupId::GLOBAL)?;
        let parent = zone_of(&global.answers, name)?;
        let route = self.directory.routes.get(&parent.zone.name)?;
        (*route == Route::Lane(GroupId::GLOBAL)).then_some(global)
    }

    fn view<'a>(&'a self, route: &'a Route) -> Option<&'a Arc<Published>> {
        match route {
            Route::Lane(group) => self.views.get(group),
            Route::Left(view) => Some(view),
            Route::Dark => None,
        }
    }

    /// The view that answers a name in wire form. That of the global lane answers names in no zone.
    pub(super) fn view_of(&self, name: &[u8]) -> Option<&Arc<Published>> {
        match self.directory.find(name) {
            Some(route) => self.view(route),
            None => self.views.get(&GroupId::GLOBAL),
        }
    }

    pub(super) fn is_name_delegated(&self, name: &[u8]) -> bool {
        !self.delegated.routes.is_empty() && self.delegated.find(name).is_some()
    }

    /// Tells whether the views of some lane are no longer fresh.
    pub(super) fn has_overdue(&self) -> bool {
        self.views.values().any(|view| view.freshness.is_over())
    }

    /// The group whose newest view answers a name in wire form, if one does.
    pub(super) fn group_of(&self, name: &[u8]) -> Option<GroupId> {
        match self.directory.find(name) {
            Some(Route::Lane(group)) => Some(*group),
            Some(Route::Left(_) | Route::Dark) => None,
            None => Some(GroupId::GLOBAL),
        }
    }
}

/// What differs between two views of the lanes.
#[derive(Default)]
struct Changes {
    zones: BTreeSet<DnsName>,
    names: BTreeSet<DnsName>,
    services: BTreeSet<ServiceId>,
    /// True if an apex may have another route.
    moves_zones: bool,
}

impl Changes {
    fn between(before: &Views, views: &Views) -> Self {
        let (mut changes, nothing) = (Self::default(), (Answers::default(), Services::default()));
        for group in before.keys().chain(views.keys()).collect::<BTreeSet<_>>() {
            let [was, now] = [before, views].map(|views| match views.get(group) {
                Some(view) => (&*view.answers, &view.services),
                None => (&nothing.0, &nothing.1),
            });
            changes.moves_zones |= was.0.owners != now.0.owners;
            for (apex, old, new) in was.0.zones.differences(&now.0.zones) {
                changes.moves_zones |= old.is_none() || new.is_none();
                changes.zones.insert(apex.clone());
            }
            changes.names.extend(was.0.names.differences(&now.0.names).map(|it| it.0.clone()));
            changes.services.extend(was.1.differences(now.1).map(|it| it.0.clone()));
        }
        changes
    }
}

/// Sets or removes a value, and leaves the map shared if that changes nothing.
fn put<K: Ord + Clone, V: Clone + PartialEq>(map: &mut SharedMap<K, V>, key: &K, value: Option<V>) {
    if map.get(key) != value.as_ref() {
        match value {
            Some(value) => map.insert(key.clone(), value),
            None => map.remove(key),
        };
    }
}
