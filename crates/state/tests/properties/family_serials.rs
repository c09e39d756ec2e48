//! Secondaries receive records that change while the served endpoints stay the same.

use holdfast_state::State;
use holdfast_types::logic_version::FAMILY_RECORDS;
use holdfast_types::{Epoch, GroupId, Timestamp};

use crate::properties::intent::{Declared, Intent, Passing, Said, What, beginning};
use crate::properties::lower::lower;
use crate::properties::secondary::Given;
use crate::properties::template::declared;

const UP: u8 = 2;
const DOWN: u8 = 3;

struct Cluster {
    state: State,
    clock: Timestamp,
}

impl Cluster {
    /// Returns a cluster that serves the last IPv4 endpoint of a service although it is down.
    fn with_ipv4_down(logic_version: u32) -> Self {
        let mut cluster =
            Self { state: State::new(GroupId(1)), clock: Timestamp(1_767_225_600_000) };
        let pools = vec![(10, 1, vec![0, 1]), (20, 1, vec![2])];
        for intent in beginning(Declared { pools, ..declared(0) }) {
            cluster.apply(intent.what);
        }
        // The preferred pool gets a host name that never resolves, and an IPv6 address.
        for (endpoint, address) in [(0, 3), (1, 2)] {
            cluster.apply(What::Register { service: 0, pool: 0, endpoint, address });
        }
        cluster.report(&[UP, UP, UP]);
        cluster.apply(What::Logic(logic_version));
        cluster.report(&[UP, UP, DOWN]);
        cluster
    }

    fn apply(&mut self, what: What) {
        let intent = Intent { passing: Passing::By(1000), request: None, what };
        let entry = lower(&intent, &self.state, &mut self.clock);
        self.state.apply(self.state.index() + 1, &entry).outcome.result.expect("accepted");
    }

    fn report(&mut self, opinions: &[u8]) {
        for agent in 0..3 {
            let opinions = opinions.to_vec();
            self.apply(What::Say(Said { agent, boot: 1, step: 1, extent: 0, opinions, since: 10 }));
        }
    }

    fn recover_ipv4(&mut self) {
        self.report(&[UP, UP, UP]);
    }

    fn epochs(&mut self) -> Vec<Epoch> {
        self.state.view().services.values().map(|service| service.epoch).collect()
    }

    /// Returns the records of the zone, and its serial.
    fn zone(&mut self) -> (Given, u32) {
        let apex = "example.test".parse().expect("a name");
        Given::of(&self.state.view().answers, &apex).expect("the zone is served")
    }
}

#[test]
fn the_serial_grows_when_the_last_endpoint_of_a_family_recovers() {
    let mut cluster = Cluster::with_ipv4_down(FAMILY_RECORDS);
    let (old_records, old_serial) = cluster.zone();
    let old_epochs = cluster.epochs();
    cluster.recover_ipv4();
    let (records, serial) = cluster.zone();
    assert!(cluster.epochs() > old_epochs);
    assert_ne!(records, old_records);
    assert!(serial > old_serial, "{serial} after {old_serial}");
}

#[test]
fn an_upgrade_raises_the_serial_that_the_released_logic_kept() {
    let mut cluster = Cluster::with_ipv4_down(FAMILY_RECORDS - 1);
    let (old_records, old_serial) = cluster.zone();
    let old_epochs = cluster.epochs();
    cluster.recover_ipv4();
    assert_eq!(cluster.epochs(), old_epochs);
    let (records, serial) = cluster.zone();
    assert_ne!(records, old_records);
    assert_eq!(serial, old_serial, "the released logic is unchanged");
    cluster.apply(What::Logic(FAMILY_RECORDS));
    assert!(cluster.zone().1 > old_serial);
}
