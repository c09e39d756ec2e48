//! Publishes a zone's new keys to the parent once every cache knows them.
//!
//! From then on, CDS and CDNSKEY show the newest key, and the zone's serial grows.
//!
//! [`holdfast_types::zone::signing`] derives these times from the TTLs.

use alloc::string::ToString;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_failover::ttl::calm_ttl;
use holdfast_types::name::DnsName;
use holdfast_types::time::{Timestamp, for_certain};
use holdfast_types::zone::signing::{ZoneKey, cached_until};

use crate::State;
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::view::publish::zone_of;

/// Description of the change in the audit record.
const READY: &str = "key ready for the parent";

impl State {
    /// Returns the time until which caches may hold unsigned data, if a key signs the zone from now
    /// on.
    ///
    /// Name servers that lag are not included.
    pub(crate) fn unsigned_until(&self, apex: &DnsName) -> Timestamp {
        let services = self.data.services.values().map(|service| &service.spec.dns);
        let services = services.filter(|dns| dns.name.is_within(apex));
        let of_services = services.map(|dns| calm_ttl(dns, self.data.settings.ttl_floor)).max();
        let zone = self.data.zones.get(apex);
        let of_zone = zone.map(|state| state.longest_ttl());
        let longest = of_services.max(of_zone).unwrap_or_default();
        let former_until = zone.map_or(Timestamp(0), |state| state.former_ttls_until);
        cached_until(self.data.at, longest, former_until)
    }

    /// Records until when caches may hold data of this name's zone that is about to change.
    pub(crate) fn keep_former_ttl(&mut self, name: &DnsName, ttl: Duration) {
        let until = self.data.at + for_certain(ttl);
        if let Some(apex) = zone_of(&self.data, name) {
            self.change_zone(&apex, |zone| {
                zone.former_ttls_until = zone.former_ttls_until.max(until);
            });
        }
    }

    /// Publishes the keys that every cache knows in CDS and CDNSKEY.
    pub(crate) fn emit_ready_keys(&mut self, work: &mut ApplyContext<'_>) {
        let now = self.data.at;
        let ready = self.index.key_dues.iter().take_while(|(due, _)| *due <= now);
        let ready = ready.filter(|(_, apex)| !self.is_frozen_name(apex));
        for apex in ready.map(|(_, apex)| apex.clone()).collect::<Vec<_>>() {
            let tags = self.change_zone(&apex, |zone| {
                zone.signing.tell_newest();
                zone.signing.for_parent().iter().map(ZoneKey::tag).collect::<Vec<u16>>()
            });
            let Some(tags) = tags else { continue };
            self.touch_zone(&apex, work.index);
            let (change, reason) = (READY.to_string(), Default::default());
            work.emit_as_group(
                None,
                Event::ZoneSigningChanged { zone: apex, change, tags, reason },
            );
        }
    }
}
