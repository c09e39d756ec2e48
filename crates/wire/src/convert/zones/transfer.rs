//! Who may copy a zone, and who is told of changes.

use holdfast_types::spec::{NotifyTarget, Transfer};

use crate::convert::mapping::{List, Text, message};
use crate::pb::v1 as pb;

message!(Transfer => pb::Transfer { allow: Vec<Text>, keys: Vec<Text>, notify: List });

message!(NotifyTarget => pb::NotifyTarget { address: Text, key: Option<Text> });
