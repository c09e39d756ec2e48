//! Estimates the memory that the lists of a request will occupy, without decoding it.
//!
//! An empty list entry takes two bytes on the wire and a whole struct in memory, so the length of
//! a message does not bound its decoded size.

mod descriptors;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use holdfast_wire::pb::DESCRIPTORS;
use prost::Message as _;
use prost::encoding::{DecodeContext, WireType, decode_key, skip_field};

use self::descriptors::{Field, FileSet, MessageType};

/// The nesting beyond which prost refuses a message.
const MAX_DEPTH: usize = 100;
const LIST_BYTES: usize = size_of::<Vec<u8>>();
const NUMBER_BYTES: usize = size_of::<u64>();

static SCHEMA: LazyLock<Schema> = LazyLock::new(Schema::load);

/// Returns the bytes of the list entries in a request to the gRPC method at `path`.
///
/// A malformed message is counted up to its error, which the decoder reports.
pub(super) fn estimate_request_bytes(path: &str, message: &[u8]) -> usize {
    let input = SCHEMA.inputs.get(path).and_then(|name| SCHEMA.messages.get(name));
    let Some(fields) = input else { return 0 };
    let mut scan = SizeEstimator { rest: message, bytes: 0, sizes: BTreeMap::new() };
    scan.add_message_size(fields, 0, 0);
    scan.bytes
}

#[derive(Default)]
struct Schema {
    /// The request type of each gRPC path.
    inputs: BTreeMap<String, String>,
    messages: BTreeMap<String, Vec<Field>>,
}

impl Schema {
    fn load() -> Self {
        let set = FileSet::decode(DESCRIPTORS).expect("the build wrote valid descriptors");
        let mut schema = Self::default();
        for file in set.files {
            schema.add(&format!(".{}", file.package), file.messages);
            for service in file.services {
                let prefix = format!("/{}.{}", file.package, service.name);
                let methods = service.methods.into_iter();
                let inputs = methods.map(|it| (format!("{prefix}/{}", it.name), it.input_type));
                schema.inputs.extend(inputs);
            }
        }
        schema
    }

    fn add(&mut self, scope: &str, messages: Vec<MessageType>) {
        for message in messages {
            let name = format!("{scope}.{}", message.name);
            self.add(&name, message.nested);
            self.messages.insert(name, message.fields);
        }
    }
}

struct SizeEstimator<'a> {
    rest: &'a [u8],
    bytes: usize,
    /// The struct sizes that are already known, by type name.
    sizes: BTreeMap<&'static str, usize>,
}

impl SizeEstimator<'_> {
    /// Reads fields until `end` bytes remain; `None` if the message is malformed.
    ///
    /// Like prost, this follows a field that overruns its parent.
    fn add_message_size(
        &mut self,
        fields: &'static [Field],
        end: usize,
        depth: usize,
    ) -> Option<()> {
        if depth > MAX_DEPTH {
            return None;
        }
        while self.rest.len() > end {
            let (number, wire_type) = decode_key(&mut self.rest).ok()?;
            let field = fields.iter().find(|field| field.number == number);
            if let Some(list) = field.filter(|field| field.is_list()) {
                let size = self.value_size(list);
                self.bytes += size;
            }
            match field.and_then(|field| SCHEMA.messages.get(&field.type_name)) {
                Some(nested) if wire_type == WireType::LengthDelimited => {
                    let length = prost::decode_length_delimiter(&mut self.rest).ok()?;
                    let nested_end = self.rest.len().checked_sub(length)?;
                    self.add_message_size(nested, nested_end, depth + 1)?;
                }
                _ => {
                    skip_field(wire_type, number, &mut self.rest, DecodeContext::default()).ok()?
                }
            }
        }
        Some(())
    }

    /// Returns the size of one value of a field, without what it has on the heap.
    fn value_size(&mut self, field: &'static Field) -> usize {
        let name = field.type_name.as_str();
        if let Some(size) = self.sizes.get(name) {
            return *size;
        }
        let Some(members) = SCHEMA.messages.get(name) else {
            return if field.is_string_or_bytes() { LIST_BYTES } else { NUMBER_BYTES };
        };
        // A type that contains itself does so through a pointer.
        self.sizes.insert(name, NUMBER_BYTES);
        let mut by_oneof: BTreeMap<Option<i32>, usize> = BTreeMap::new();
        for member in members {
            let size = if member.is_list() { LIST_BYTES } else { self.value_size(member) };
            let total = by_oneof.entry(member.oneof).or_default();
            *total = if member.oneof.is_some() { size.max(*total) } else { size + *total };
        }
        let size: usize = by_oneof.values().sum();
        self.sizes.insert(name, size);
        size
    }
}

#[cfg(test)]
mod tests {
    use holdfast_wire::pb::v1 as pb;

    use super::*;

    const APPLY: &str = "/holdfast.v1.ResourceService/ApplyManifests";

    fn encoded(declarations: Vec<pb::Declaration>) -> Vec<u8> {
        pb::ApplyManifestsRequest { declarations, ..Default::default() }.encode_to_vec()
    }

    #[test]
    fn the_estimate_is_near_the_size_of_the_entries_at_any_depth() {
        let service = pb::Service { checks: vec![pb::Check::default(); 100], ..Default::default() };
        let declaration = Some(pb::declaration::Declaration::Service(service));
        for (declarations, actual) in [
            (vec![pb::Declaration::default(); 100], 100 * size_of::<pb::Declaration>()),
            (vec![pb::Declaration { declaration }], 100 * size_of::<pb::Check>()),
        ] {
            let estimated = estimate_request_bytes(APPLY, &encoded(declarations));
            assert!((actual / 2..actual * 2).contains(&estimated), "{estimated} for {actual}");
        }
    }

    #[test]
    fn entries_count_after_an_unknown_field_and_before_an_error() {
        let message = encoded(vec![pb::Declaration::default(); 100]);
        let unknown_field = [0xf8, 0x07, 0x01];
        let damaged = [&unknown_field[..], &message[..], &[0xff][..]].concat();
        assert_eq!(
            estimate_request_bytes(APPLY, &damaged),
            estimate_request_bytes(APPLY, &message)
        );
    }
}
