//! Released names of public items that have since been moved or renamed.

pub use crate::{GroupDeps as Seams, ListenAddresses as Listens};
