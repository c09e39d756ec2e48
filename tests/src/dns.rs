//! Asks DNS servers, once per question, as any client does: who is not answered in time was not answered.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use hickory_proto::op::{Edns, Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};

use crate::lab::Host;

/// How long one answer may take.
const PATIENCE: Duration = Duration::from_millis(500);

/// What a server said to a question for IPv4 addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// Such as NOERROR.
    pub code: ResponseCode,
    /// The addresses, sorted.
    pub addresses: Vec<Ipv4Addr>,
}

impl Answer {
    /// NOERROR with these addresses.
    pub fn of(addresses: &[Ipv4Addr]) -> Self {
        let mut addresses = addresses.to_vec();
        addresses.sort_unstable();
        Self { code: ResponseCode::NoError, addresses }
    }

    /// SERVFAIL.
    pub fn refused() -> Self {
        Self { code: ResponseCode::ServFail, addresses: Vec::new() }
    }
}

/// Asks `server`, from `host`, for the IPv4 addresses of `name`. Errors: no answer in time.
pub fn ask(host: &Host, server: Ipv4Addr, name: &str) -> Result<Answer> {
    let name = Name::from_ascii(format!("{name}."))?;
    host.inside(|| exchange((server, 53).into(), name))
}

/// Asks `server`, from `host`, for the serial of a zone. Errors: no answer in time, or none with an SOA.
pub fn serial(host: &Host, server: Ipv4Addr, zone: &str) -> Result<u32> {
    let name = Name::from_ascii(format!("{zone}."))?;
    let query = query(Query::query(name, RecordType::SOA));
    let answer = host.inside(|| over_udp((server, 53).into(), query, PATIENCE))?;
    let soa = answer.answers.iter().find_map(|record| match &record.data {
        RData::SOA(soa) => Some(soa.serial),
        _ => None,
    });
    soa.ok_or_else(|| anyhow!("no SOA in {answer:?}"))
}

fn exchange(server: SocketAddr, name: Name) -> Result<Answer> {
    let answer = over_udp(server, query(Query::query(name, RecordType::A)), PATIENCE)?;
    if answer.metadata.truncation {
        bail!("the response is truncated: it is too large, or the client exceeds the rate limit");
    }
    let mut addresses: Vec<Ipv4Addr> = answer
        .answers
        .iter()
        .filter_map(|record| match record.data {
            RData::A(address) => Some(address.0),
            _ => None,
        })
        .collect();
    addresses.sort_unstable();
    Ok(Answer { code: answer.metadata.response_code, addresses })
}

/// A message with a question.
pub fn query(question: Query) -> Message {
    let mut query = Message::query();
    query.add_query(question);
    query
}

/// A message with a question that asks for signatures.
pub fn query_signed(question: Query) -> Message {
    let mut query = query(question);
    let mut edns = Edns::new();
    edns.set_max_payload(1232).set_dnssec_ok(true);
    query.set_edns(edns);
    query
}

/// Sends a query in one datagram. Errors: no reply in time, or one to something else.
pub fn over_udp(server: SocketAddr, mut query: Message, patience: Duration) -> Result<Message> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.set_read_timeout(Some(patience))?;
    socket.connect(server)?;
    query.metadata.id = socket.local_addr()?.port();
    socket.send(&query.to_vec()?)?;
    let mut buffer = [0_u8; 4096];
    let size = socket.recv(&mut buffer)?;
    reply_to(&query, &buffer[..size])
}

/// Sends a query on a connection of its own. Errors: as those of [`over_udp`].
pub fn over_tcp(server: SocketAddr, mut query: Message, patience: Duration) -> Result<Message> {
    let mut stream = TcpStream::connect_timeout(&server, patience)?;
    stream.set_read_timeout(Some(patience))?;
    query.metadata.id = stream.local_addr()?.port();
    let wire = query.to_vec()?;
    stream.write_all(&[&u16::try_from(wire.len())?.to_be_bytes()[..], &wire].concat())?;
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut reply = vec![0; usize::from(u16::from_be_bytes(length))];
    stream.read_exact(&mut reply)?;
    reply_to(&query, &reply)
}

fn reply_to(query: &Message, wire: &[u8]) -> Result<Message> {
    let reply = Message::from_vec(wire)?;
    if reply.metadata.id != query.metadata.id || reply.queries != query.queries {
        bail!("an answer to another question");
    }
    Ok(reply)
}
