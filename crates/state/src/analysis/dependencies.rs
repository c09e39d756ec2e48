//! Impact: which services the failure of one reaches, as far as they declare what they need.
//!
//! A needed service need not be declared itself: it may run outside this group.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use holdfast_types::id::ServiceId;
use holdfast_types::spec::{Dependency, Service, Tier};

/// Least number of important services that make a service in one place a single point of failure.
const MANY: usize = 2;

/// The dependencies of all services.
#[derive(Debug, Clone, Default)]
pub struct Dependencies<'a> {
    services: BTreeMap<&'a ServiceId, &'a Service>,
    /// Services that need each one, with `true` for those that also work without it.
    dependants: BTreeMap<&'a ServiceId, BTreeMap<&'a ServiceId, bool>>,
}

/// A service that the failure of another one reaches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AffectedService<'a> {
    /// The service.
    pub service: &'a Service,
    /// Number of dependencies on the shortest way by which the failure comes.
    pub depth: usize,
    /// Last service before this one on that way.
    pub through: &'a ServiceId,
    /// `true` if the service fails too; `false` if it only gets worse.
    pub fails: bool,
}

/// A service in one place, on which several important ones depend.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SinglePoint<'a> {
    /// The service.
    pub service: &'a ServiceId,
    /// Services of tiers 0 and 1 that fail with it.
    pub dependants: Vec<&'a ServiceId>,
}

/// Services that a failure reaches, each with its depth and the service through which it comes.
type Reached<'a> = BTreeMap<&'a ServiceId, (usize, &'a ServiceId)>;

impl<'a> Dependencies<'a> {
    /// Reads the dependencies of these services.
    pub fn of(services: impl IntoIterator<Item = &'a Service>) -> Self {
        let mut all = Self::default();
        for service in services {
            all.services.insert(&service.id, service);
            for Dependency { service: needed, soft } in &service.context.depends_on {
                all.dependants.entry(needed).or_default().insert(&service.id, *soft);
            }
        }
        all
    }

    /// Returns `true` if a service is declared, or another one needs it.
    pub fn knows(&self, id: &ServiceId) -> bool {
        self.services.contains_key(id) || self.dependants.contains_key(id)
    }

    /// Returns the needed services, each with the number of those that name it.
    pub fn needed(&self) -> impl Iterator<Item = (&'a ServiceId, usize)> {
        self.dependants.iter().map(|(id, dependants)| (*id, dependants.len()))
    }

    /// Returns all dependencies, each with the service that declares it.
    pub fn edges(&self) -> impl Iterator<Item = (&'a ServiceId, &'a Dependency)> {
        let services = self.services.values().copied();
        services.flat_map(|service| {
            service.context.depends_on.iter().map(move |dependency| (&service.id, dependency))
        })
    }

    /// Returns every service that the failure of this one reaches, the nearest first.
    pub fn impact(&self, id: &ServiceId) -> Vec<AffectedService<'a>> {
        let failing = self.reached(id, false);
        let all = self.reached(id, true).into_iter();
        let affected = all.filter_map(|(id, way)| {
            let service = self.services.get(id).copied()?;
            let failing = failing.get(id).copied();
            let (depth, through) = failing.unwrap_or(way);
            Some(AffectedService { service, depth, through, fails: failing.is_some() })
        });
        let mut affected: Vec<AffectedService<'a>> = affected.collect();
        affected.sort_by_key(|one| one.depth);
        affected
    }

    /// Returns circles of dependencies, each as services that need the next one.
    ///
    /// Every service that is part of a circle is part of a returned one.
    pub fn cycles(&self) -> Vec<Vec<&'a ServiceId>> {
        let mut named: BTreeSet<&ServiceId> = BTreeSet::new();
        let mut cycles = Vec::new();
        for service in self.services.values().copied() {
            if named.contains(&service.id) {
                continue;
            }
            if let Some(cycle) = self.cycle_through(&service.id) {
                named.extend(cycle.iter().copied());
                cycles.push(cycle);
            }
        }
        cycles
    }

    /// Returns the single points of failure, by name.
    ///
    /// A service without a tier counts as one in tier 1, as for its alerts.
    pub fn single_points(&self) -> Vec<SinglePoint<'a>> {
        self.services.keys().filter_map(|id| self.single_point(id)).collect()
    }

    /// Returns a service as a single point of failure; `None` if it is none.
    pub fn single_point(&self, id: &ServiceId) -> Option<SinglePoint<'a>> {
        let service = self.services.get(id).copied().filter(|one| is_in_one_place(one))?;
        let failing = self.reached(id, false).into_keys();
        let dependants: Vec<_> = failing.filter(|id| self.is_important(id)).collect();
        (dependants.len() >= MANY).then_some(SinglePoint { service: &service.id, dependants })
    }

    fn is_important(&self, id: &ServiceId) -> bool {
        let tier = self.services.get(id).and_then(|service| service.dns.tier);
        tier.map_or(1, Tier::number) <= 1
    }

    /// Returns what the failure of a service reaches, itself aside; with `soft` also what only gets
    /// worse.
    fn reached(&self, id: &ServiceId, soft: bool) -> Reached<'a> {
        let mut reached = Reached::new();
        let Some((start, _)) = self.dependants.get_key_value(id) else { return reached };
        let mut next = VecDeque::from([(*start, 0)]);
        while let Some((needed, depth)) = next.pop_front() {
            for (dependant, is_soft) in self.dependants.get(needed).into_iter().flatten() {
                let is_known = dependant == start || reached.contains_key(dependant);
                if !is_known && (soft || !is_soft) {
                    reached.insert(*dependant, (depth + 1, needed));
                    next.push_back((*dependant, depth + 1));
                }
            }
        }
        reached
    }

    /// Returns the shortest circle of dependencies that a service is part of.
    pub fn cycle_through(&self, id: &ServiceId) -> Option<Vec<&'a ServiceId>> {
        let service = self.services.get(id).copied()?;
        let needed = service.context.depends_on.iter().map(|dependency| &dependency.service);
        let needed: Vec<&'a ServiceId> = needed.collect();
        if needed.is_empty() {
            return None;
        }
        let reached = self.reached(&service.id, true);
        let back = needed.into_iter().filter_map(|id| Some((reached.get(id)?.0, id)));
        let (_, mut last) = back.min()?;
        let mut cycle = Vec::from([&service.id]);
        while last != &service.id {
            cycle.push(last);
            (_, last) = *reached.get(last)?;
        }
        Some(cycle)
    }
}

/// Returns `true` if all endpoints of a service are in one region, or in one pool.
pub fn is_in_one_place(service: &Service) -> bool {
    let pools = service.pools.iter().filter(|pool| !pool.endpoints.is_empty());
    let places = pools.map(|pool| match &pool.region {
        Some(region) => (true, region.as_str()),
        None => (false, pool.name.as_str()),
    });
    let places: BTreeSet<(bool, &str)> = places.collect();
    places.len() < 2
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::string::{String, ToString};

    use holdfast_types::spec::ServiceContext;
    use holdfast_types::spec::fixtures::service;

    use super::*;

    fn id(name: &str) -> ServiceId {
        name.parse().expect("an id")
    }

    /// Services with what they need; a question mark stands behind what is only useful.
    fn declared(all: &[(&str, &str)]) -> Vec<Service> {
        let need = |word: &str| {
            let name = word.trim_end_matches('?');
            Dependency { service: id(name), soft: name != word }
        };
        let declare = |(name, needed): &(&str, &str)| {
            let depends_on = needed.split_whitespace().map(need).collect();
            let context = ServiceContext { depends_on, ..ServiceContext::default() };
            Service { id: id(name), context: context.into(), ..service() }
        };
        all.iter().map(declare).collect()
    }

    fn names(ids: &[&ServiceId]) -> String {
        ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_impact_is_the_exact_closure_with_its_depth() {
        let services = declared(&[
            ("db", ""),
            ("payments", "db stripe"),
            ("shop", "payments search?"),
            ("search", "db"),
            ("mail", "payments?"),
            ("alone", ""),
            ("report", "mail shop"),
        ]);
        let all = Dependencies::of(&services);
        let impact = |name: &str| {
            let affected = all.impact(&id(name)).into_iter();
            let told = affected.map(|one| {
                let fails = if one.fails { "" } else { "?" };
                format!("{}{fails} {} {}", one.service.id, one.depth, one.through)
            });
            told.collect::<Vec<_>>()
        };
        let of_payments = ["mail? 1 payments", "shop 1 payments", "report 2 shop"];
        assert_eq!(impact("payments"), of_payments);
        let of_db = [
            "payments 1 db",
            "search 1 db",
            "mail? 2 payments",
            "shop 2 payments",
            "report 3 shop",
        ];
        assert_eq!(impact("db"), of_db);
        assert_eq!(impact("stripe").len(), 4, "it runs outside the group");
        assert_eq!(impact("search"), ["shop? 1 search", "report? 2 shop"]);
        assert_eq!(impact("alone"), [""; 0]);
        assert!(all.knows(&id("stripe")) && all.knows(&id("alone")) && !all.knows(&id("other")));
    }

    #[test]
    fn circles_are_named_once_and_have_an_end() {
        let services = declared(&[
            ("a", "b"),
            ("b", "c x"),
            ("c", "a"),
            ("d", "a"),
            ("x", "y"),
            ("y", "x"),
            ("z", "d"),
        ]);
        let all = Dependencies::of(&services);
        let cycles: Vec<String> = all.cycles().iter().map(|cycle| names(cycle)).collect();
        assert_eq!(cycles, ["a b c", "x y"]);
        let through = |name| all.cycle_through(&id(name)).map(|cycle| names(&cycle));
        assert_eq!((through("c").as_deref(), through("d")), (Some("c a b"), None));
        let affected: Vec<usize> = all.impact(&id("a")).iter().map(|one| one.depth).collect();
        assert_eq!(affected, [1, 1, 2, 2], "c and d, then b and z");
    }

    #[test]
    fn a_single_point_is_in_one_place_and_several_important_services_need_it() {
        let mut services = declared(&[
            ("db", ""),
            ("shop", "db"),
            ("web", "shop"),
            ("mail", "db?"),
            ("old", "db"),
        ]);
        services[4].dns.tier = Tier::new(3);
        let points = |services: &[Service]| {
            let all = Dependencies::of(services);
            let points = all.single_points().into_iter();
            let told = points.map(|one| format!("{}: {}", one.service, names(&one.dependants)));
            told.collect::<Vec<_>>()
        };
        assert_eq!(points(&services), [""; 0], "db has two pools");
        services[0].pools.truncate(1);
        assert_eq!(points(&services), ["db: shop web"]);
        services[0].pools = service().pools;
        for pool in &mut services[0].pools {
            pool.region = Some("eu".parse().expect("a region"));
        }
        assert_eq!(points(&services).len(), 1, "both pools are in one region");
        services[2].dns.tier = Tier::new(2);
        assert_eq!(points(&services), [""; 0], "one important service is left");
    }
}
