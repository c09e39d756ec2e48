//! Released names of public items that have since been moved or renamed.

pub(crate) mod command {
    pub use crate::command::access::{ca, secret};
}
