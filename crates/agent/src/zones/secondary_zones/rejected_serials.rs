//! Remembers rejected zone serials, so that they are not transferred again on every refresh.
//!
//! One serial per primary is kept, only for [`KEPT_FOR`], since the conflict (such as a service)
//! may disappear without a new serial. Redeclaring the zone clears them all.
//!
//! The state machine, not this module, decides whether a copy is accepted.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

/// How long a serial is not fetched again.
const KEPT_FOR: Duration = Duration::from_secs(600);

/// The serials of one zone's primaries that are not fetched again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct RejectedSerials {
    /// The revision of the declaration that names the primaries.
    declared: u64,
    servers: BTreeMap<SocketAddr, RejectedSerial>,
}

/// A primary's serial that the group did not take.
#[derive(Debug, Clone, PartialEq, Eq)]
struct RejectedSerial {
    serial: u32,
    problem: String,
    until: Instant,
}

impl RejectedSerials {
    /// Those that count for a declaration.
    pub(super) fn of(self, declared: u64) -> Self {
        match self.declared == declared {
            true => self,
            false => Self { declared, servers: BTreeMap::new() },
        }
    }

    /// The serial that a primary is not asked for again, and why it was not taken.
    pub(super) fn at(&self, server: SocketAddr, now: Instant) -> Option<(u32, &str)> {
        let refusal = self.servers.get(&server).filter(|refusal| now < refusal.until)?;
        Some((refusal.serial, &refusal.problem))
    }

    /// Remembers why a serial was not taken.
    pub(super) fn note(&mut self, server: SocketAddr, serial: u32, problem: String, now: Instant) {
        self.servers.insert(server, RejectedSerial { serial, problem, until: now + KEPT_FOR });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_serial_is_remembered_for_a_while_and_for_one_declaration() {
        let (now, server) = (Instant::now(), "192.0.2.1:53".parse().expect("an address"));
        let mut refusals = RejectedSerials::default().of(5);
        refusals.note(server, 7, "no NS records".to_owned(), now);
        let told = Some((7, "no NS records"));
        assert_eq!(refusals.at(server, now + KEPT_FOR / 2), told);
        assert_eq!(refusals.at("192.0.2.2:53".parse().expect("an address"), now), None);
        assert_eq!(refusals.at(server, now + KEPT_FOR), None);
        assert_eq!(refusals.clone().of(5).at(server, now), told);
        assert_eq!(refusals.of(6).at(server, now), None);
    }
}
