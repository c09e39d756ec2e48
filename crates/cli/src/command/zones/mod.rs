//! Commands for zones, DNS answers and TSIG keys.

pub(crate) mod dns;
pub(crate) mod tsig;
pub(crate) mod wait_applied;
pub(crate) mod zone;
