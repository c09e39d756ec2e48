//! Answers repeated questions from the cache instead of the handler.

use hickory_proto::op::ResponseCode;

use super::{Counted, PendingQuery, Responder, UnsignedAnswer};
use crate::base::limits::{MAX_NAME, TC};
use crate::reply::answer_cache::MemoryKey;
use crate::reply::fast_path::CLASS_IN;
use crate::reply::reply_opt::Remarks;
use crate::view::table::lowered;

impl Responder {
    /// Writes the cached answer to a query, or the handler's, which is cached if it may be.
    pub(super) fn write_learnt(
        &mut self,
        asked: &PendingQuery<'_>,
        out: &mut Vec<u8>,
    ) -> UnsignedAnswer {
        let PendingQuery { wire, query, context, .. } = *asked;
        let field = |at: usize| u16::from_be_bytes([wire[at], wire[at + 1]]);
        let learns = self.compiled && self.handler.published().is_some();
        // A query for signatures gets another answer than the same question without them.
        let learns = learns && !self.is_signature_asked(asked);
        if !learns || field(query.name_end + 2) != CLASS_IN {
            return self.write_handled(asked, out);
        }
        let mut scratch = [0; MAX_NAME];
        let name = lowered(asked.name(), &mut scratch);
        let question = MemoryKey { name, kind: field(query.name_end), limit: context.limit };
        let recalled = self.memory.recall(question, &wire[..query.question_end()], out);
        if let Some((code, place)) = recalled {
            self.handler.next_turn();
            let counted = Counted::Recalled(place);
            return UnsignedAnswer { code, remarks: Remarks::default(), counted };
        }
        let found = self.write_handled(asked, out);
        let (code, remarks) = (found.code, found.remarks);
        let is_answer = matches!(code, ResponseCode::NoError | ResponseCode::NXDomain);
        let whole = is_answer && remarks == Remarks::default() && out[2] & TC == 0;
        if let Some(answered) = self.handler.lasting().filter(|_| whole) {
            self.memory.keep(question, out, query.question_end(), answered);
        }
        found
    }
}
