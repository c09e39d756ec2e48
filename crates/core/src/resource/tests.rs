//! Helpers for the tests of each kind.

use alloc::string::{String, ToString};

use serde_json::Value;

use super::{Resource, ResourceKind, ResourceSpec};
use crate::command::{Actor, Command, Entry};
use crate::id::{GroupId, ResourceName};
use crate::state::State;
use crate::time::Timestamp;

/// Kind, name and content of a declaration.
pub(super) type Written = (ResourceKind, &'static str, Value);

/// Reads what people write under `spec`.
pub(super) fn spec(kind: ResourceKind, written: Value) -> Result<ResourceSpec, serde_json::Error> {
    ResourceSpec::read(kind, written)
}

/// Makes a declaration at the start of 2027, after others. Errors: the refusal.
pub(super) fn declare(before: &[Written], last: Written) -> Result<(), String> {
    let at: Timestamp = "2027-01-01T00:00:00Z".parse().expect("valid");
    let mut state = State::new(GroupId(1));
    let mut apply = |command| {
        let index = state.index() + 1;
        let entry = Entry { at, actor: Actor::system(), request_id: None, command, digest: None };
        state.apply(index, &entry).outcome.result
    };
    apply(Command::RaiseLogicVersion { version: State::LOGIC_VERSION }).expect("possible");
    let mut declare = |(kind, name, written): Written| {
        let spec = spec(kind, written).expect("it can be read");
        let resource = Resource { name: ResourceName::new(name).expect("valid"), spec };
        apply(Command::ApplyResource { resource, if_revision: None })
    };
    for one in before {
        declare(one.clone()).expect("it is right");
    }
    declare(last).map(drop).map_err(|refused| refused.to_string())
}
