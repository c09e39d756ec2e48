//! Every order of the steps of three moves, with every step also late and repeated.
//!
//! A courier may pair any two views that the groups have had. Whatever it proposes stays on its
//! way for ever. Before each step, its group restarts from a snapshot.

use holdfast_failover::answers::RecordSet;
use holdfast_types::id::Epoch;
use holdfast_types::zone::copied::is_newer;

use super::*;
use crate::view::View;

/// Number of releases on each path.
const RELEASES: usize = 3;

#[derive(Clone)]
struct World {
    two: Two,
    /// Views that the global group, and the region's, have had.
    views: [Vec<Arc<View>>; 2],
    on_the_way: Vec<(GroupId, Command)>,
    releases: usize,
    /// The answer that the last deciding owner chose, and the last epoch and serial that DNS gave.
    served: (Vec<RecordSet>, Epoch, u32),
}

impl World {
    fn new(mut two: Two) -> Self {
        let served = served(&mut two);
        Self { two, views: Default::default(), on_the_way: Vec::new(), releases: 0, served }
    }

    /// Returns the groups that take an order for the shop's zone.
    fn deciders(&self) -> Vec<GroupId> {
        let decides = |id: &GroupId| {
            let mut state = if *id == EU { &self.two.region } else { &self.two.global }.clone();
            let zone = Zone { client_subnet: true, ..zone() };
            attempt(&mut state, declare_zone(zone)).is_ok()
        };
        [GroupId::GLOBAL, EU].into_iter().filter(decides).collect()
    }

    fn check(&mut self) {
        assert!(self.deciders().len() <= 1, "two groups decide");
        let [ours, theirs] = [&self.two.global, &self.two.region]
            .map(|state| state.data.ownership.owners.get(&apex()).copied());
        if let (Some(ours), Some(theirs)) = (ours, theirs) {
            assert!(
                ours.epoch != theirs.epoch || ours.group == theirs.group,
                "{ours:?} {theirs:?}"
            );
        }
        let (sets, epoch, serial) = served(&mut self.two);
        assert_eq!(sets, self.served.0, "a move changed the answer");
        assert!(epoch >= self.served.1, "the service's epoch went back");
        assert!(!is_newer(self.served.2, serial), "the serial went back");
        self.served = (sets, epoch, serial);
    }

    fn send_couriers(&mut self) {
        self.views[0].push(self.two.global.view());
        self.views[1].push(self.two.region.view());
        for global in &self.views[0] {
            for errand in self.views[1].iter().flat_map(|region| errands(global, region)) {
                if !self.on_the_way.contains(&errand) {
                    self.on_the_way.push(errand);
                }
            }
        }
    }

    /// Returns the world after a step; `None` if the step changes nothing.
    fn after(&self, (to, command): &(GroupId, Command)) -> Option<Self> {
        let mut next = self.clone();
        let state = next.two.of(*to);
        let before = state.snapshot().clone();
        let mut running = core::mem::replace(state, State::restore(before.clone()));
        let reply = attempt(state, command.clone()).expect("a courier's step is never refused");
        apply(&mut running, command.clone());
        assert!(state.snapshot() == running.snapshot(), "a restart changed {command:?}");
        assert!(*state.index == *running.index, "the index is wrong after {command:?}");
        assert!(state.view().answers == running.view().answers);
        if matches!(reply, Reply::Stored { changed: true, .. }) {
            return Some(next);
        }
        let after = state.snapshot();
        assert!(after.ownership == before.ownership && after.services == before.services);
        assert!(after.zones == before.zones && after.overrides == before.overrides);
        None
    }

    /// Lets the owner change the answer, and then release the zone.
    fn released_by(&self, owner: GroupId) -> Self {
        let mut next = self.clone();
        let state = next.two.of(owner);
        apply(state, pin(if serves(state) == "e1" { "us" } else { "eu" }));
        let (sets, epoch, serial) = served(&mut next.two);
        assert!(sets != self.served.0, "DNS follows the deciding owner");
        assert!(epoch > self.served.1 && is_newer(serial, self.served.2));
        next.served = (sets, epoch, serial);
        apply(next.two.of(owner), release(&apex(), if owner == EU { GroupId::GLOBAL } else { EU }));
        next.releases += 1;
        next
    }

    /// Explores all paths, and returns the owner at the end of each.
    fn explore(mut self) -> Vec<(GroupId, u64)> {
        self.check();
        self.send_couriers();
        let mut next: Vec<Self> =
            self.on_the_way.iter().filter_map(|one| self.after(one)).collect();
        let deciders = self.deciders();
        if next.is_empty() {
            assert_eq!(deciders.len(), 1, "the zone is stuck");
        }
        if self.releases < RELEASES {
            next.extend(deciders.iter().map(|owner| self.released_by(*owner)));
        }
        if next.is_empty() {
            return [self.two.owner()].into();
        }
        next.into_iter().flat_map(Self::explore).collect()
    }
}

/// Returns what DNS gives: the data of the group that holds the zone at the higher epoch.
fn served(two: &mut Two) -> (Vec<RecordSet>, Epoch, u32) {
    let lanes = [two.global.view(), two.region.view()].map(|view| view.answers.clone());
    let holders = lanes.iter().filter(|lane| lane.zones.contains_key(&apex()));
    let lane = holders.max_by_key(|lane| lane.owners.get(&apex()).map_or(0, |owner| owner.epoch));
    let lane = lane.expect("some group answers");
    assert!(lane.owners.get(&apex()).is_none_or(|owner| owner.held));
    let name = lane.names.get(&service().dns.name).expect("the shop has an answer");
    (name.sets.all().into_owned(), name.epoch, lane.zones.get(&apex()).expect("held").serial)
}

#[test]
fn there_and_back_and_there_again_one_group_decides_and_the_answer_stays() {
    let ends = World::new(Two::new()).explore();
    assert!(ends.len() > 3, "a zone may move on before its old owner has forgotten it");
    assert!(ends.iter().all(|end| *end == (EU, 3)), "{ends:?}");
}

#[test]
fn a_zone_that_is_declined_every_time_always_returns() {
    let mut two = Two::new();
    two.clash();
    let ends = World::new(two).explore();
    assert!(!ends.is_empty());
    assert!(ends.iter().all(|end| *end == (GroupId::GLOBAL, 6)), "{ends:?}");
}
