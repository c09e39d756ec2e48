//! Probes a DNS server with a query over TCP, or over UDP and again over TCP if the answer is
//! truncated.
//!
//! Only an answer with the id and question of the query counts. All other datagrams are ignored, as
//! a resolver does.

mod data;
mod fields;
mod response;

use std::net::SocketAddr;
use std::str::FromStr as _;

use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::RecordType;
use holdfast_failover::sample::{AbstentionKind, FailureKind, Phase};
use holdfast_types::spec::{DnsCheck, Endpoint, Kind};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use self::response::Response;
use super::udp;
use crate::assertions;
use crate::attribution::{Step, abstained, failed};
use crate::connect::{self, broken};
use crate::lookup::wire_name;
use crate::prober::ProbeContext;
use crate::setting_error::SettingError;
use crate::trace::Trace;

/// The EDNS payload size that passes everywhere without fragments (DNS flag day 2020).
const PAYLOAD: u16 = 1232;
/// Response codes have 12 bits (RFC 6891, 6.1.3).
const MAX_RCODE: u16 = 0xfff;
/// The largest datagram that is taken.
const MAX_DATAGRAM: usize = 4096;

pub(crate) async fn probe(
    course: &mut ProbeContext<'_>,
    endpoint: &Endpoint,
    check: &DnsCheck,
) -> Step {
    let question = ProbeQuery::of(check).map_err(|why| abstained(AbstentionKind::Invalid, why))?;
    let port = check.port.unwrap_or(endpoint.port);
    let addresses = course.resolve(&endpoint.address, port).await?;
    let (server, mut answer) = if check.tcp {
        let (server, stream) = course.tcp(&addresses).await?;
        (server, over_tcp(course.trace, stream, &question).await?)
    } else {
        ask(course, &addresses, &question).await?
    };
    course.prefer(&endpoint.address, server);
    if answer.is_truncated && !check.tcp {
        course.trace.note(|| "the answer is truncated; retrying over TCP".into());
        let (_, stream) = course.tcp(&[server]).await?;
        answer = over_tcp(course.trace, stream, &question).await?;
    }
    course.trace.enter(Phase::Assert);
    judge(course.trace, &question, check, &answer)?;
    check.assertions.iter().try_for_each(|assertion| {
        let lines = answer.lines(assertion.field.part);
        let (patterns, text) = (&course.net.patterns, assertions::ValueType::Text);
        assertions::check_values(course.trace, patterns, assertion, &lines, text)
    })
}

/// Sends the query to all addresses of an endpoint, and returns the first answer with its server.
async fn ask(
    course: &mut ProbeContext<'_>,
    addresses: &[SocketAddr],
    question: &ProbeQuery,
) -> Step<(SocketAddr, Response)> {
    if let [server] = *addresses {
        return Ok((server, over_udp(course.trace, server, question).await?));
    }
    course.trace.enter(Phase::FirstByte);
    course.trace.wait_for(format!("an answer from {}", connect::listed(addresses)));
    let attempt = async |server| {
        let mut own = Trace::new(false);
        Ok((server, over_udp(&mut own, server, question).await?))
    };
    let (server, answer) = course.first_of(addresses, attempt).await?;
    course.trace.address = Some(server);
    Ok((server, answer))
}

/// Checks whether the query of a check can be made. Errors: the invalid field, and the reason.
pub(crate) fn validate_settings(check: &DnsCheck) -> Result<(), SettingError> {
    ProbeQuery::of(check)?;
    assertions::validate(&check.assertions)
}

/// The query of a DNS check, with the response code that it expects.
struct ProbeQuery {
    id: u16,
    query: Query,
    rcode: u16,
}

impl ProbeQuery {
    fn of(check: &DnsCheck) -> Result<Self, SettingError> {
        let name =
            wire_name(&check.name).map_err(|error| SettingError::new("name", error.to_string()))?;
        let kind = check
            .record_type
            .parse()
            .map(|Kind(number)| RecordType::from(number))
            .or_else(|why| {
                RecordType::from_str(&check.record_type.to_ascii_uppercase()).or(Err(why))
            })
            .map_err(|why| SettingError::new("record_type", why))?;
        // They are no records, or come in many messages.
        let meta = [RecordType::AXFR, RecordType::IXFR, RecordType::OPT, RecordType::TSIG];
        if meta.contains(&kind) || kind == RecordType::ZERO {
            return Err(SettingError::new(
                "record_type",
                format!("records of type {kind} cannot be queried"),
            ));
        }
        let rcode = rcode(&check.expect_rcode).filter(|code| *code <= MAX_RCODE);
        let rcode = rcode.ok_or_else(|| {
            SettingError::new(
                "expect_rcode",
                format!(
                    "{} is not a response code, such as NOERROR or NXDOMAIN",
                    check.expect_rcode
                ),
            )
        })?;
        Ok(Self { id: rand::random(), query: Query::query(name, kind), rcode })
    }

    fn encode(&self) -> Step<Vec<u8>> {
        let mut message = Message::new(self.id, MessageType::Query, OpCode::Query);
        message.metadata.recursion_desired = true;
        message.add_query(self.query.clone());
        let mut edns = Edns::new();
        edns.set_max_payload(PAYLOAD);
        message.set_edns(edns);
        message.to_vec().map_err(|error| abstained(AbstentionKind::Invalid, error.to_string()))
    }

    /// Tells whether `message` answers this query.
    fn is_answered_by(&self, message: &Response) -> bool {
        // FORMERR and the like may come without the question.
        message.id == self.id && message.query.as_ref().is_none_or(|query| *query == self.query)
    }
}

/// Reads a response code: its name in RFC 6895, or its number.
fn rcode(text: &str) -> Option<u16> {
    const NAMES: [(&str, ResponseCode); 11] = [
        ("NOERROR", ResponseCode::NoError),
        ("FORMERR", ResponseCode::FormErr),
        ("SERVFAIL", ResponseCode::ServFail),
        ("NXDOMAIN", ResponseCode::NXDomain),
        ("NOTIMP", ResponseCode::NotImp),
        ("REFUSED", ResponseCode::Refused),
        ("YXDOMAIN", ResponseCode::YXDomain),
        ("YXRRSET", ResponseCode::YXRRSet),
        ("NXRRSET", ResponseCode::NXRRSet),
        ("NOTAUTH", ResponseCode::NotAuth),
        ("NOTZONE", ResponseCode::NotZone),
    ];
    if text.is_empty() {
        return Some(0);
    }
    let named = NAMES.iter().find(|(name, _)| name.eq_ignore_ascii_case(text));
    named.map(|(_, code)| u16::from(*code)).or_else(|| text.parse().ok())
}

async fn over_udp(trace: &mut Trace, server: SocketAddr, question: &ProbeQuery) -> Step<Response> {
    trace.enter(Phase::Connect);
    trace.address = Some(server);
    let at = |phase| move |error: std::io::Error| broken(phase, &error);
    let here = |error: std::io::Error| connect::refused_here(&error, server);
    let socket = udp::connected(server).await?;
    trace.enter(Phase::Send);
    socket.send(&question.encode()?).await.map_err(here)?;
    trace.enter(Phase::FirstByte);
    let mut buffer = vec![0; MAX_DATAGRAM];
    loop {
        let length = socket.recv(&mut buffer).await.map_err(at(Phase::FirstByte))?;
        match Response::read(&buffer[..length]) {
            Ok(message) if question.is_answered_by(&message) => return Ok(message),
            Ok(_) => trace.note(|| "ignored a datagram that answers another query".into()),
            Err(_) => {
                trace.note(|| "ignored a datagram that is not a valid DNS response".into());
                trace.wait_for("none of the received datagrams was a DNS response");
            }
        }
    }
}

async fn over_tcp(
    trace: &mut Trace,
    mut stream: TcpStream,
    question: &ProbeQuery,
) -> Step<Response> {
    let at = |phase| move |error: std::io::Error| broken(phase, &error);
    trace.enter(Phase::Send);
    let query = question.encode()?;
    let length = u16::try_from(query.len()).expect("a query is shorter than 512 bytes");
    let framed = [&length.to_be_bytes()[..], &query].concat();
    stream.write_all(&framed).await.map_err(at(Phase::Send))?;
    trace.enter(Phase::FirstByte);
    let length = stream.read_u16().await.map_err(at(Phase::FirstByte))?;
    trace.enter(Phase::Body);
    let mut body = vec![0; usize::from(length)];
    stream.read_exact(&mut body).await.map_err(at(Phase::Body))?;
    let wrong = |why: String| failed(Phase::Body, FailureKind::Protocol, why);
    let message = Response::read(&body)
        .map_err(|_| wrong("the answer is not a valid DNS response".into()))?;
    if question.is_answered_by(&message) {
        Ok(message)
    } else {
        Err(wrong("the answer does not match the query".into()))
    }
}

fn judge(trace: &mut Trace, question: &ProbeQuery, check: &DnsCheck, answer: &Response) -> Step {
    let code = answer.code;
    if u16::from(code) != question.rcode {
        let detail = format!("response code {code:?}, expected {}", check.expect_rcode);
        return Err(failed(Phase::Assert, FailureKind::Status, detail));
    }
    trace.note(|| format!("response code {code:?}"));
    for wanted in &check.expect_data {
        if !answer.records().any(|record| record.matches(wanted)) {
            let found: Vec<String> = answer.records().map(|record| record.to_text()).collect();
            let detail = format!("{wanted} is not among the answers: {}", found.join(", "));
            return Err(failed(Phase::Assert, FailureKind::Content, detail));
        }
        trace.note(|| format!("the answers contain {wanted}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_codes_have_names() {
        for (text, want) in [
            ("NOERROR", Some(0)),
            ("nxdomain", Some(3)),
            ("REFUSED", Some(5)),
            ("", Some(0)),
            ("16", Some(16)),
            ("NOPE", None),
        ] {
            assert_eq!(rcode(text), want, "{text:?}");
        }
    }
}
