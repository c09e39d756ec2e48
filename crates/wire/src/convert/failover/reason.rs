//! Explanations.

use holdfast_state::analysis::explain::Reason;

use crate::convert::mapping::{List, MapEntries, entry, message};
use crate::pb::v1 as pb;

// Protobuf's recursion limit bounds the depth.
message!(Reason => pb::Reason { rule, outcome, text, facts: MapEntries, children: List });

entry!((String, String) => pb::Fact { name => value });
