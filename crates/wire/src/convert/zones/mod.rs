//! Protobuf conversions for zones, records, DNSSEC and zone transfers.

mod dnssec;
mod parent;
mod record;
mod secondary;
mod transfer;
pub(crate) mod tsig;
mod update;
mod zone;
