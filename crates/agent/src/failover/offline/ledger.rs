//! Active offline overrides and spooled events. Uses neither the clock nor the disk.
//!
//! An override ends by two measures, whichever is first: the wall clock reaches its end, or its
//! time has passed on the monotonic clock. The rest of that time is stored, so a wall clock that is
//! set back lengthens no override over a restart.
//!
//! The spool is bounded by class. Refusals get a part of it and are counted beyond that, so they
//! crowd nothing out. Other events are refused when it is full. The end of an override always fits.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_api::failover::offline_backend::OfflineRefusal;
use holdfast_failover::answers::NameAnswers;
use holdfast_state::Actor;
use holdfast_state::audit::spool::{Deed, SpooledEvent};
use holdfast_state::failover::offline_override::{
    OfflineMarks, OfflineOrder, SIGNED_AHEAD, StandingOrder,
};
use holdfast_types::{DnsName, ServiceId, Timestamp};
use serde::{Deserialize, Serialize};

use super::serials::{SERIAL_STEP, SerialsByZone};

/// Most events that wait, beside the ends of orders.
pub(super) const MOST_EVENTS: usize = 2_000;
/// Most refusals among them.
pub(super) const MOST_REFUSALS: usize = 500;
/// Most orders in force.
const MOST_ORDERS: usize = 500;
/// Longest text in an event, in bytes.
const LONGEST_TEXT: usize = 1_000;
/// The rest of each order's time is stored this often.
pub(super) const COUNT_EVERY: Duration = Duration::from_secs(10);

/// The data of a service's names.
pub(super) type Names = Vec<(DnsName, NameAnswers)>;

/// What decides whether an order is still in force.
pub(super) struct ValidityInputs<'a> {
    pub(super) now: Timestamp,
    /// Monotonic time since the book was counted.
    pub(super) passed: Duration,
    pub(super) trusted: &'a [String],
    pub(super) marks: &'a OfflineMarks,
}

/// An order, with the answers that it gives.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OfflineHold {
    pub(super) standing: StandingOrder,
    /// The wall clock when the rest of its time was counted.
    pub(super) counted_at: Timestamp,
    /// Generation and index of the state from which the names follow.
    pub(super) computed_at: (u64, u64),
    pub(super) names: Names,
}

impl OfflineHold {
    /// Returns the order with the rest of its time. Errors: why it has ended.
    pub(super) fn in_force(&self, bearings: &ValidityInputs<'_>) -> Result<StandingOrder, String> {
        let StandingOrder { order, key, taken_at, left, .. } = &self.standing;
        let mark = bearings.marks.services.get(&order.service).cloned().unwrap_or_default();
        if let Some(id) = mark.adopted.filter(|_| mark.signed_at == order.signed_at) {
            return Err(format!("the group adopted it as override {id}"));
        }
        let left = left.saturating_sub(bearings.passed).min(order.ends_at().since(bearings.now));
        if left.is_zero() {
            return Err("expired".into());
        }
        if mark.settles(order.signed_at) || mark.ordered_at > order.signed_at.min(*taken_at) {
            return Err("the cluster did not adopt it: it conflicts with a newer override or \
                 configuration change"
                .into());
        }
        if !bearings.trusted.contains(key) {
            return Err("its key is no longer in offline.keys".into());
        }
        Ok(StandingOrder { left, ..self.standing.clone() })
    }
}

/// All that the file holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OfflineBook {
    pub(super) cluster: String,
    /// Random number under which the group knows this spool.
    pub(super) origin: u64,
    /// Number of the last event.
    pub(super) sequence: u64,
    pub(super) events: Vec<SpooledEvent>,
    /// Refusals that had no room, and that no event counts yet.
    pub(super) dropped: u64,
    pub(super) held: BTreeMap<ServiceId, OfflineHold>,
    /// Signature time of the newest order or clearing of each service; no older one is taken.
    pub(super) newest: BTreeMap<ServiceId, Timestamp>,
    /// Serials that this agent has given zones, until the group has recorded them.
    pub(super) serials: SerialsByZone,
}

impl OfflineBook {
    pub(super) fn new(cluster: &str, origin: u64) -> Self {
        let (events, held, newest) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
        Self {
            cluster: cluster.into(),
            origin,
            sequence: 0,
            events,
            dropped: 0,
            held,
            newest,
            serials: SerialsByZone::new(),
        }
    }

    /// Goes on in a new process: takes the time since the last one off each order.
    ///
    /// An empty spool gets a new origin. A disk that was put back from a copy would otherwise
    /// repeat numbers that the group has seen, and lose these events.
    pub(super) fn resume(&mut self, now: Timestamp, origin: u64) {
        if self.events.is_empty() {
            self.origin = origin;
        }
        for hold in self.held.values_mut() {
            // A clock that went back tells nothing, but the last process ran on after it counted.
            let absent =
                if now > hold.counted_at { now.since(hold.counted_at) } else { COUNT_EVERY };
            let passed = absent.min(hold.standing.left);
            hold.standing.left -= passed;
            hold.counted_at =
                if hold.standing.left.is_zero() { now.min(hold.counted_at + passed) } else { now };
        }
    }

    /// Brings the book up to now: ends the orders that are over, and counts these further refusals.
    pub(super) fn count(&mut self, bearings: &ValidityInputs<'_>, dropped: u64) {
        let seen = bearings.marks.spools.get(&self.origin).map_or(0, |mark| mark.sequence);
        self.sequence = self.sequence.max(seen);
        self.events.retain(|event| event.sequence > seen);
        for (id, hold) in self.held.clone() {
            match hold.in_force(bearings) {
                Ok(standing) => {
                    self.held
                        .insert(id, OfflineHold { standing, counted_at: bearings.now, ..hold });
                }
                Err(why) => {
                    let at = bearings.now.min(hold.counted_at + hold.standing.left);
                    self.end(&id, at, Actor::system(), why);
                }
            }
        }
        if self.held.is_empty() && !self.events.iter().any(|event| event.deed.ends_override()) {
            self.serials.clear();
        }
        self.dropped += dropped;
        if self.dropped > 0 && self.has_room_for_refusals() {
            let count = std::mem::take(&mut self.dropped);
            self.push(bearings.now, Actor::system(), Deed::Dropped { count });
        }
    }

    /// Returns the rest of an order's time if this very one was taken before. Errors: it is for
    /// another cluster or time, or a newer one is known.
    pub(super) fn admit(
        &self,
        order: &OfflineOrder,
        now: Timestamp,
        marks: &OfflineMarks,
    ) -> Result<Option<Duration>, OfflineRefusal> {
        let void = |why| Err(OfflineRefusal::Void(why));
        let (id, signed_at) = (&order.service, order.signed_at);
        if order.cluster != self.cluster {
            return void(format!(
                "the override is for cluster {}, but this is {}",
                order.cluster, self.cluster
            ));
        }
        if order.ends_at() <= now {
            return void(format!(
                "the override expired at {}, and this agent's time is {now}",
                order.ends_at()
            ));
        }
        if signed_at > now + SIGNED_AHEAD {
            return void(format!(
                "the override is dated in the future: it was signed at {signed_at}, and this \
                 agent's time is {now}"
            ));
        }
        if let Some(hold) = self.held.get(id).filter(|hold| hold.standing.order == *order) {
            return Ok(Some(hold.standing.left));
        }
        let own = self.newest.get(id).copied().unwrap_or_default();
        if order.order.is_none() && own == signed_at && !self.held.contains_key(id) {
            return Ok(Some(Duration::ZERO));
        }
        let mark = marks.services.get(id).cloned().unwrap_or_default();
        let ordered_at = if order.order.is_some() { mark.ordered_at } else { Timestamp(0) };
        if signed_at <= own || mark.settles(signed_at) || signed_at < ordered_at {
            let newest = own.max(mark.signed_at).max(ordered_at);
            return void(format!(
                "the override of {signed_at} was cleared or replaced: the latest one for service \
                 {id} is dated {newest}"
            ));
        }
        Ok(None)
    }

    /// Takes an order or a clearing that was admitted. Errors: there is no room for it.
    pub(super) fn take(&mut self, hold: OfflineHold, by: &Actor) -> Result<(), OfflineRefusal> {
        let StandingOrder { order, key, taken_at, .. } = hold.standing.clone();
        let (id, clears, is_held) =
            (order.service.clone(), order.order.is_none(), self.held.contains_key(&order.service));
        let is_full =
            self.events.len() >= MOST_EVENTS || !is_held && self.held.len() >= MOST_ORDERS;
        if is_full && !(clears && is_held) {
            return Err(OfflineRefusal::Full);
        }
        self.newest.insert(id.clone(), order.signed_at);
        self.push(taken_at, by.clone(), Deed::OrderTaken { order, key });
        let why = if clears { "cleared" } else { "replaced by a newer offline override" };
        self.end(&id, taken_at, by.clone(), why.into());
        if !clears {
            self.held.insert(id, hold);
        }
        Ok(())
    }

    /// Ends the order on a service, if it has one.
    pub(super) fn end(&mut self, id: &ServiceId, at: Timestamp, actor: Actor, why: String) {
        if let Some(hold) = self.held.remove(id) {
            self.serials.values_mut().for_each(|serial| *serial = serial.wrapping_add(SERIAL_STEP));
            self.push(at, actor, Deed::OrderEnded { order: hold.standing.order, why });
        }
    }

    /// Adds an event. Errors: its class has no room.
    pub(super) fn record(
        &mut self,
        at: Timestamp,
        actor: Actor,
        mut deed: Deed,
    ) -> Result<(), OfflineRefusal> {
        let is_refusal = matches!(deed, Deed::Refused { .. });
        if self.events.len() >= MOST_EVENTS || is_refusal && !self.has_room_for_refusals() {
            return Err(OfflineRefusal::Full);
        }
        if let Deed::Refused { message: text, .. }
        | Deed::BackupTaken { what: text }
        | Deed::SecretRead { what: text } = &mut deed
        {
            text.truncate(text.floor_char_boundary(LONGEST_TEXT));
        }
        self.push(at, actor, deed);
        Ok(())
    }

    fn has_room_for_refusals(&self) -> bool {
        let is_refusal = |event: &&SpooledEvent| {
            matches!(event.deed, Deed::Refused { .. } | Deed::Dropped { .. })
        };
        self.events.len() < MOST_EVENTS
            && self.events.iter().filter(is_refusal).count() < MOST_REFUSALS
    }

    fn push(&mut self, at: Timestamp, actor: Actor, deed: Deed) {
        self.sequence += 1;
        self.events.push(SpooledEvent { sequence: self.sequence, at, actor, deed });
    }
}
