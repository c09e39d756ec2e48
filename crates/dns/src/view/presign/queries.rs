//! Asks the questions that clients may ask later, so that the signatures of the answers exist in
//! time.

use hickory_proto::serialize::binary::BinEncodable as _;
use holdfast_failover::answer::{self, Code, Kind};
use holdfast_failover::answers::Answers;
use holdfast_failover::steer::Client;
use holdfast_types::DnsName;

use crate::base::limits::{AA, HEADER};
use crate::base::query::Query;
use crate::base::record::{encoder_behind, wire_record};
use crate::dnssec::{
    CachingSigner, ResponseSigner, Signers, SigningContext, SigningRequest, SigningStatus, apex,
};
use crate::view::publish::Published;

/// A type for private use that nobody declares. Its answer is the proof of the types that exist.
pub(super) const NOBODYS: Kind = Kind(65_280);

/// Makes the answers to questions, and signs them. No client gets these answers.
#[derive(Debug)]
pub(super) struct PresignQueries {
    completer: ResponseSigner,
    context: SigningContext,
    reply: Vec<u8>,
}

impl PresignQueries {
    pub(super) fn new(completer: ResponseSigner, context: SigningContext) -> Self {
        Self { completer, context, reply: Vec::new() }
    }

    pub(super) fn maker(&mut self) -> &mut CachingSigner {
        self.completer.maker()
    }

    /// Signs the answer for a type at a name, as a client of unknown location gets it.
    pub(super) fn ask(&mut self, signers: &Signers, answers: &Answers, name: &DnsName, kind: Kind) {
        let answer = answer::answer(answers, name, kind, &Client::anybody(0));
        let code = match answer.code {
            Code::NoError => 0,
            Code::NameError => 3,
            Code::Refused | Code::ServerFailure | Code::NameTooLong => return,
        };
        write_question(name, kind, code, &mut self.reply);
        let name_end = self.reply.len() - 4;
        for (records, place) in [(&answer.answers, 6), (&answer.authority, 8)] {
            for record in records {
                let Some(record) = wire_record(record) else { return };
                if record.emit(&mut encoder_behind(&mut self.reply, name_end)).is_err() {
                    return;
                }
            }
            // What is declared of one name and type fits a message, or it is answered to nobody.
            let Ok(count) = u16::try_from(records.len()) else { return };
            self.reply[place..place + 2].copy_from_slice(&count.to_be_bytes());
        }
        self.complete(signers, answers, name_end);
    }

    /// Signs the answers that only an apex has: SOA, NS and the records of its keys.
    pub(super) fn ask_apex(&mut self, signers: &Signers, answers: &Answers, name: &DnsName) {
        self.ask(signers, answers, name, Kind::SOA);
        self.ask(signers, answers, name, Kind::NS);
        for kind in apex::KINDS {
            let mut wire = Vec::new();
            write_question(name, Kind(kind), 0, &mut wire);
            wire[2] = 0;
            let query = Query { name_end: wire.len() - 4, opt: None, special: false };
            if apex::answer(signers, answers, &wire, &query, &mut self.reply).is_some() {
                self.complete(signers, answers, query.name_end);
            }
        }
    }

    fn complete(&mut self, signers: &Signers, answers: &Answers, name_end: usize) {
        let now = self.context.clock.now();
        let asked = SigningRequest {
            name_end,
            limit: u16::MAX,
            compact_ok: true,
            exists: false,
            network: 0,
            now,
        };
        self.completer.complete(signers, answers, asked, &mut self.reply);
    }
}

/// Tells whether a name is in a zone that this agent signs.
pub(super) fn is_signed(newest: &Published, name: &DnsName) -> bool {
    let zone = newest.signers().zone_of(&name.to_wire());
    matches!(zone, Some(SigningStatus::Signed(_)))
}

/// Writes the header and the question of a reply without records.
fn write_question(name: &DnsName, kind: Kind, code: u8, out: &mut Vec<u8>) {
    out.clear();
    out.extend_from_slice(&[0, 0, 0x80 | AA, code, 0, 1, 0, 0, 0, 0, 0, 0]);
    debug_assert_eq!(out.len(), HEADER);
    out.extend_from_slice(&name.to_wire());
    out.extend_from_slice(&kind.0.to_be_bytes());
    out.extend_from_slice(&[0, 1]);
}
