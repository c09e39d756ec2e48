//! Writes the OPT record of every reply.
//!
//! ```text
//! room for the answer = limit − needed()          answer ─▶ push(): record, cookie, subnet, keepalive,
//!                                                            then error and NSID where they fit, then padding
//! ```
//!
//! Room for the required options (cookie, scope, time-out) is reserved before the answer is made.
//! Optional ones are left out where the reply is full. Only options that the client asked for are
//! sent. Extended errors are an exception, since every client with EDNS may get them (RFC 8914).
//!
//! Invariant: the reply to a query with OPT has exactly one OPT, as its last record. That includes
//! truncated replies and errors (RFC 6891, 6.1.1 and 7).

use hickory_proto::op::ResponseCode;

use crate::base::limits::{MAX_UDP, OPT};
use crate::base::opt::{Opt, number};

/// Padded replies are a multiple of this many bytes long (RFC 8467, 4.1).
const PADDING_BLOCK: usize = 468;
/// The bytes of an option without data.
const OPTION: usize = 4;
/// The bytes of a cookie of a client and us.
pub(crate) const COOKIE: usize = 24;

/// The extended error of a reply, for people who look for its reason (RFC 8914).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExtendedError {
    /// Nothing of the service is up, and its all-down policy is `fail_closed`.
    Closed,
    /// The name is exclusive, and no quorum has renewed this agent's lease in time.
    NoLease,
    /// The answer comes from disk and may be older than the group's.
    StaleAnswer,
    /// The zone is signed, and this agent does not have its keys.
    Unsignable,
    /// The zone is signed, and this agent's clock is too far behind to sign it.
    ClockBehind,
    /// The zone is signed, and the answer has no signed form.
    Formless,
    /// This agent has no view to answer from yet.
    NotReady,
    /// This client is not allowed to ask this.
    Prohibited,
    /// The name is in none of this server's zones.
    NotAuthoritative,
    /// This server does not support the request.
    NotSupported,
    /// The zone belongs to the group of another region, whose agents take its updates.
    OtherRegion,
}

impl ExtendedError {
    /// The error's info code and text.
    pub(crate) fn code_and_text(self) -> (u16, &'static str) {
        match self {
            Self::Closed => (0, "nothing is up"),
            Self::NoLease => (14, "no lease"),
            Self::StaleAnswer => (3, ""),
            Self::Unsignable => (10, "no sealing key here"),
            Self::ClockBehind => (10, "clock is behind"),
            Self::Formless => (0, "no signed form"),
            Self::NotReady => (14, ""),
            Self::Prohibited => (18, ""),
            Self::NotAuthoritative => (20, ""),
            Self::NotSupported => (21, ""),
            Self::OtherRegion => (18, "ask an agent of the zone's region"),
        }
    }
}

/// The facts about an answer that its reply's OPT reports.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Remarks {
    /// The length of the client prefix for which the answer holds (RFC 7871). 0 for everybody.
    pub(crate) scope: u8,
    pub(crate) error: Option<ExtendedError>,
}

impl From<ExtendedError> for Remarks {
    fn from(error: ExtendedError) -> Self {
        Self { scope: 0, error: Some(error) }
    }
}

/// The content of a reply's OPT that is known before the answer is made.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReplyOpt<'a> {
    /// The OPT of the query.
    pub(crate) opt: Opt,
    pub(crate) cookie: Option<[u8; COOKIE]>,
    /// The idle time-out in units of 100 ms, where the client asked for it.
    pub(crate) keepalive: Option<u16>,
    /// The server's name, where the client asked for it. Otherwise empty.
    pub(crate) nsid: &'a [u8],
    /// True if the client asked for padding and the transport is encrypted.
    pub(crate) padded: bool,
}

impl ReplyOpt<'_> {
    /// The OPT of an error reply: it has no options.
    pub(crate) fn bare(opt: Opt) -> Self {
        let opt = Opt { options: Default::default(), ..opt };
        Self { opt, cookie: None, keepalive: None, nsid: &[], padded: false }
    }

    /// The number of bytes that the answer must leave free.
    pub(crate) fn needed(&self) -> u16 {
        let cookie = self.cookie.map_or(0, |cookie| OPTION + cookie.len());
        let subnet = self.opt.options.subnet;
        let subnet = subnet.map_or(0, |subnet| OPTION + 4 + subnet.prefix_bytes().len());
        let keepalive = self.keepalive.map_or(0, |_| OPTION + 2);
        // At most 11 + 28 + 24 + 6.
        (OPT + cookie + subnet + keepalive) as u16
    }

    /// Appends the record to an answer, and counts it in the header.
    ///
    /// The reply has at most `limit` bytes if the answer left [`needed`](Self::needed) bytes free.
    pub(crate) fn push(&self, code: ResponseCode, remarks: Remarks, limit: u16, out: &mut Vec<u8>) {
        let begin = out.len();
        out.extend_from_slice(&self.opt.record(MAX_UDP, code.high()));
        if let Some(cookie) = self.cookie {
            push_option(number::COOKIE, &[&cookie], out);
        }
        if let Some(subnet) = self.opt.options.subnet {
            let head = [0, subnet.family, subnet.source, remarks.scope];
            push_option(number::SUBNET, &[&head, subnet.prefix_bytes()], out);
        }
        if let Some(time) = self.keepalive {
            push_option(number::KEEPALIVE, &[&time.to_be_bytes()], out);
        }
        let limit = usize::from(limit);
        if let Some((info, words)) = remarks.error.map(ExtendedError::code_and_text) {
            let data = [&info.to_be_bytes(), words.as_bytes()];
            push_fitting(number::EXTENDED_ERROR, &data, limit, out);
        }
        if !self.nsid.is_empty() {
            push_fitting(number::NSID, &[self.nsid], limit, out);
        }
        if self.padded {
            push_padding(limit, out);
        }
        // A message has at most 65,535 bytes.
        let length = (out.len() - begin - OPT) as u16;
        out[begin + OPT - 2..begin + OPT].copy_from_slice(&length.to_be_bytes());
        let additionals = u16::from_be_bytes([out[10], out[11]]) + 1;
        out[10..12].copy_from_slice(&additionals.to_be_bytes());
    }
}

fn push_option(code: u16, data: &[&[u8]], out: &mut Vec<u8>) {
    out.extend_from_slice(&code.to_be_bytes());
    // Less than 300 bytes, by the bound of NSID and of words.
    let length = data.iter().map(|part| part.len()).sum::<usize>() as u16;
    out.extend_from_slice(&length.to_be_bytes());
    for part in data {
        out.extend_from_slice(part);
    }
}

fn push_fitting(code: u16, data: &[&[u8]], limit: usize, out: &mut Vec<u8>) {
    let length = data.iter().map(|part| part.len()).sum::<usize>();
    if out.len() + OPTION + length <= limit {
        push_option(code, data, out);
    }
}

/// Fills up to a whole block, or to the limit if that comes first.
fn push_padding(limit: usize, out: &mut Vec<u8>) {
    let end = (out.len() + OPTION).next_multiple_of(PADDING_BLOCK).min(limit);
    if let Some(zeros) = end.checked_sub(out.len() + OPTION) {
        out.extend_from_slice(&number::PADDING.to_be_bytes());
        // At most a block.
        out.extend_from_slice(&(zeros as u16).to_be_bytes());
        out.resize(end, 0);
    }
}

#[cfg(test)]
mod tests;
