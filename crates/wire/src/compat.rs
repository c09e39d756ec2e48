//! Released names of public items that have since been moved or renamed.

pub use crate::listener as door;

pub(crate) mod listener {
    pub use crate::listener::LimitedListener as Door;
}
