//! Counts the work of matchers on this thread, so that tests can bound it without a clock.
//! Release builds do not contain it.

extern crate std;

use core::cell::RefCell;

/// Work that matchers have done.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Effort {
    /// Patterns that were compiled.
    pub compiled: usize,
    /// Comparisons of a matcher with labels.
    pub compared: usize,
}

std::thread_local! {
    static EFFORT: RefCell<Effort> = RefCell::default();
}

pub(super) fn record(change: impl FnOnce(&mut Effort)) {
    EFFORT.with_borrow_mut(change);
}

/// Runs an action, and returns the work that it caused.
pub fn effort_of(action: impl FnOnce()) -> Effort {
    EFFORT.take();
    action();
    EFFORT.take()
}
