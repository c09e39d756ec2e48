//! The messages that are answered even while a drill has stopped DNS.
//!
//! A secondary may have no other primary, and after a failed refresh it waits for the SOA's retry
//! time. Ignoring it would delay a real failover.

use hickory_proto::op::Message;
use hickory_proto::rr::{LowerName, RecordType};
use holdfast_types::DnsName;

use super::{Responder, special};
use crate::base::peer::Peer;
use crate::base::record::core_name;
use crate::reply::precheck::{Screened, screen};

impl Responder {
    /// Returns `true` for NOTIFY, UPDATE, IXFR, signed messages and a secondary's SOA query.
    #[cold]
    pub(super) fn is_zone_sync_request(&self, wire: &[u8], peer: Peer) -> bool {
        match screen(wire, peer) {
            Screened::Query(query) => query.special || self.is_secondary_refresh(wire, peer),
            Screened::Fault(_) => special::is_notify_or_update(wire),
            Screened::Silence(_) | Screened::Ping(_) => false,
        }
    }

    fn is_secondary_refresh(&self, wire: &[u8], peer: Peer) -> bool {
        let Some(apex) = soa_query_name(wire) else { return false };
        let served = self.handler.published().and_then(|view| view.answers().zones.get(&apex));
        let Some(served) = served else { return false };
        let transfer = &served.zone.transfer;
        let from = peer.address.ip().to_canonical();
        transfer.allow.iter().any(|prefix| prefix.contains(from))
            || transfer.notify.iter().any(|target| target.address.ip() == from)
    }
}

fn soa_query_name(wire: &[u8]) -> Option<DnsName> {
    let message = Message::from_vec(wire).ok()?;
    let query = message.queries.first()?;
    (query.query_type() == RecordType::SOA).then(|| core_name(&LowerName::from(query.name())))
}
