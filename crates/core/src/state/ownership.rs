//! `ChangeRegion` and `MoveZone`: the register of region groups, and the owners of zones.
//!
//! [`crate::regions`] has the protocol.

mod register;

use alloc::string::String;
use alloc::sync::Arc;

use super::State;
use crate::command::Rejection;
use crate::regions::Ownership;

fn refused<T>(problem: String, next_step: impl Into<String>) -> Result<T, Rejection> {
    Err(Rejection::Ownership { problem, next_step: next_step.into() })
}

impl State {
    fn ownership(&mut self) -> &mut Ownership {
        Arc::make_mut(self.data.unindexed().ownership)
    }
}
