//! A query of one question that was looked at: where its parts are, and what hickory is given of it.

use crate::base::limits::{HEADER, OPT};
use crate::base::opt::{Opt, Subnet};

/// A well-formed query of one question.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Query {
    /// Where the question's name ends, its root included.
    pub(crate) name_end: usize,
    pub(crate) opt: Option<Opt>,
    /// It is signed, or asks for an increment of a zone.
    pub(crate) special: bool,
}

impl Query {
    /// Where the question ends.
    pub(crate) fn question_end(&self) -> usize {
        self.name_end + 4
    }

    /// The network that the client asks for (RFC 7871).
    pub(crate) fn subnet(&self) -> Option<Subnet> {
        self.opt.and_then(|opt| opt.options.subnet)
    }

    /// The message for hickory: id, opcode and RD, the question as it is, and a plain OPT.
    pub(crate) fn normalized(&self, wire: &[u8]) -> Vec<u8> {
        let mut message = Vec::with_capacity(self.question_end() + OPT);
        message.extend_from_slice(&[wire[0], wire[1], wire[2] & 0x79, 0]);
        message.extend_from_slice(&[0, 1, 0, 0, 0, 0, 0, u8::from(self.opt.is_some())]);
        message.extend_from_slice(&wire[HEADER..self.question_end()]);
        if let Some(opt) = self.opt {
            message.extend_from_slice(&opt.record(Opt::limit(Some(opt)), 0));
        }
        message
    }
}
