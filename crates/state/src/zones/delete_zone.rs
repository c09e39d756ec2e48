//! `DeleteZone`: deletes a zone; refused while a service has a name in it, while a resource refers
//! to it, or while it has keys.
//!
//! Its keys would be lost, and resolvers with the parent's DS records would reject a new zone in
//! its place.
//!
//! The state remembers how long caches may hold data of the deleted zone. A signed zone in its
//! place must not publish its key to the parent before. At most [`MAX_DELETED`] such times are
//! kept; then no zone can be deleted until some are over.
//!
//! The state also keeps the last serial until the log index has passed it, so secondaries follow a
//! zone that is declared again.

use alloc::string::ToString;

use holdfast_types::logic_version::DELETED_ZONE_SERIALS;
use holdfast_types::name::DnsName;
use holdfast_types::time::Timestamp;
use holdfast_types::zone::copied::is_newer;

use crate::State;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::resources::revision::{Declaration, DeclarationKey};
use crate::validate::not_found;

/// Most deleted zones whose data caches may still hold.
const MAX_DELETED: usize = 10_000;

impl State {
    pub(crate) fn delete_zone(
        &mut self,
        work: &mut ApplyContext<'_>,
        apex: &DnsName,
    ) -> Result<Reply, Rejection> {
        let Some(stored) = self.data.zones.get(apex) else { return Err(not_found("zone", apex)) };
        let before = Some((stored.revision, Declaration::Zone(stored.zone.clone())));
        if let Some(service) = self.service_in(apex) {
            return Err(Rejection::InUse {
                name: alloc::format!("zone {apex}"),
                user: alloc::format!("service {service}").to_string(),
                next_step: alloc::format!(
                    "delete what answers in it first: `holdfast service delete {service}`"
                ),
            });
        }
        if self.can_delegate(&stored.zone)
            && let Some(subzone) = self.subzones(&stored.zone).next()
        {
            return Err(Rejection::InUse {
                name: alloc::format!("zone {apex}"),
                user: alloc::format!("the delegation of zone {subzone}"),
                next_step: alloc::format!(
                    "take it back first: holdfast zone move {subzone} --to global"
                ),
            });
        }
        let key = DeclarationKey::Zone(apex.clone());
        self.check_unused(&key)?;
        if !stored.signing.keys.is_empty() {
            return Err(Rejection::Signing {
                problem: alloc::format!(
                    "zone {apex} is signed, and its keys would be lost with it"
                ),
                next_step: alloc::format!(
                    "remove the DS records from the parent, then `holdfast zone dnssec disable {apex}`"
                ),
            });
        }
        let now = self.data.at;
        let (kept_until, serial) = (stored.kept_until(now), stored.serial());
        let kept = self.data.deleted_zones.values().filter(|until| **until > now).count();
        if kept >= MAX_DELETED {
            let what = "deleted zones whose records caches may hold for up to a day".into();
            return Err(Rejection::LimitReached { what, limit: MAX_DELETED as u64 });
        }
        let deleted = self.data.unindexed().deleted_zones;
        deleted.retain(|_, until| *until > now);
        deleted.insert(apex.clone(), kept_until);
        self.remove_zone(apex);
        if self.data.logic_version >= DELETED_ZONE_SERIALS {
            self.keep_serial(apex, serial);
        }
        work.emit(None, Event::ZoneDeleted { zone: apex.clone() });
        self.record_revision(work, &key, before);
        Ok(Reply::Done)
    }

    /// Keeps the last serial of a zone, unless the log index has passed it.
    ///
    /// Above the limit, the lowest serial is dropped.
    pub(crate) fn keep_serial(&mut self, apex: &DnsName, serial: u32) {
        // Serials have 32 bits.
        let reached = (self.data.index & 0xffff_ffff) as u32;
        let serials = self.data.unindexed().deleted_serials;
        serials.insert(apex.clone(), serial);
        serials.retain(|_, known| !is_newer(reached, *known));
        if serials.len() > MAX_DELETED {
            let next = serials.iter().min_by_key(|(_, known)| known.wrapping_sub(reached));
            if let Some(next) = next.map(|(name, _)| name.clone()) {
                serials.remove(&next);
            }
        }
    }

    /// Returns the time until which caches may hold data of deleted zones at names of a new one.
    pub(crate) fn deleted_kept_until(&self, apex: &DnsName) -> Timestamp {
        let deleted = self.data.deleted_zones.iter();
        let same = deleted.filter(|(name, _)| name.is_within(apex) || apex.is_within(name));
        same.map(|(_, until)| *until).max().unwrap_or(Timestamp(0))
    }
}
