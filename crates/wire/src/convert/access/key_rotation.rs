//! Rotation of sealing keys: its commands and its state.

use holdfast_state::access::sealing::{Resealed, SealingChange, SealingState};
use holdfast_types::AgentId;
use holdfast_types::sealed::SealingKeyId;

use crate::convert::mapping::{List, MapEntries, Raw, Text, entry, message, oneof, oneof_message};
use crate::pb::internal::v1 as pb;
use crate::pb::internal::v1::sealing_change::Change;

oneof_message!(SealingChange => pb::SealingChange { change }, "change");
oneof!(SealingChange => Change {
    Hold { agent: Raw, keys: Vec<Text> } in pb::HeldKeys,
    Use(use_key: Text) as UseKey,
    Reseal(objects: List) in pb::ResealedObjects,
});

message!(Resealed => pb::ResealedObject { name, texts: MapEntries });
entry!((String, String) => pb::ResealedText { before => after });

message!(SealingState => pb::SealingState { held: MapEntries, key: Option<Text> });
entry!((AgentId, Vec<SealingKeyId>) => pb::HeldKeys { agent: Raw => keys: Vec<Text> });
