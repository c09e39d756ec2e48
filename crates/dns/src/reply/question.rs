//! Reads the parts of a message that every reply repeats.
//!
//! Invariant: total on any bytes behind a header.

use hickory_proto::op::ResponseCode;

use crate::base::cursor::Cursor;
use crate::base::limits::HEADER;
use crate::base::opt::Opt;

/// The DNS question of a message, with the header fields that its reply repeats.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Question {
    pub(crate) id: u16,
    pub(crate) recursion_desired: bool,
    pub(crate) opcode: u8,
    /// Name, type and class in wire form. Empty unless the message has exactly one question.
    pub(crate) wire: Vec<u8>,
    pub(crate) opt: Option<Opt>,
}

impl Question {
    /// Reads the question of a message, which must have a header.
    pub(crate) fn of(message: &[u8]) -> Self {
        Self {
            id: u16::from_be_bytes([message[0], message[1]]),
            recursion_desired: message[2] & 1 != 0,
            opcode: (message[2] >> 3) & 0x0f,
            wire: question_end(message)
                .map(|end| message[HEADER..end].to_vec())
                .unwrap_or_default(),
            opt: None,
        }
    }

    /// Encodes a reply without records and without an OPT.
    pub(crate) fn bare(&self, code: ResponseCode) -> Vec<u8> {
        let flags = 0x80 | self.opcode << 3 | u8::from(self.recursion_desired);
        let mut reply = Vec::with_capacity(HEADER + self.wire.len() + 64);
        reply.extend_from_slice(&self.id.to_be_bytes());
        reply.extend_from_slice(&[flags, code.low(), 0, u8::from(!self.wire.is_empty())]);
        reply.extend_from_slice(&[0; 6]);
        reply.extend_from_slice(&self.wire);
        reply
    }
}

/// The offset behind the question. `None` unless the message has exactly one question.
pub(crate) fn question_end(message: &[u8]) -> Option<usize> {
    if *message.get(4..6)? != [0, 1] {
        return None;
    }
    let mut cursor = Cursor::new(message, HEADER);
    cursor.plain_name()?;
    cursor.take(4)?;
    Some(cursor.at())
}
