//! Released names of public items that have since been moved or renamed.

pub use crate::VoteVerifier as Voucher;
