//! An ICMP echo request, over a ping socket or else a raw socket.
//!
//! A raw socket receives every ICMP message of its peer, so a reply is recognized by the random
//! payload that it echoes. An agent that may open neither socket abstains.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use holdfast_failover::sample::{AbstentionKind, FailureKind, Phase};
use holdfast_types::spec::{Endpoint, IcmpCheck};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::UdpSocket;
use tokio::time::Instant;

use crate::attribution::{Step, abstained, failed};
use crate::connect::{broken, refused_here};
use crate::prober::ProbeContext;

/// Bytes of an echo message before its payload.
const HEADER: usize = 8;
/// The types of an echo request and its reply in IPv4 (RFC 792).
const ECHO_V4: (u8, u8) = (8, 0);
/// The same in IPv6 (RFC 4443).
const ECHO_V6: (u8, u8) = (128, 129);

const NOT_PERMITTED: &str = "the agent may not send ICMP; add its group to the sysctl \
                             net.ipv4.ping_group_range, or give it CAP_NET_RAW";

type Token = [u8; 16];

pub(crate) async fn probe(
    course: &mut ProbeContext<'_>,
    endpoint: &Endpoint,
    check: &IcmpCheck,
) -> Step {
    let net = course.net;
    let addresses = course.resolve(&endpoint.address, endpoint.port).await?;
    let host = |address: &SocketAddr| SocketAddr::new(address.ip().to_canonical(), 0);
    let attempt = async |address| {
        let socket = open(host(&address), check, &net.icmp_sources)?;
        Ok((address, echo(&socket, host(&address)).await?))
    };
    course.trace.enter(Phase::FirstByte);
    course.trace.address = addresses.first().map(host);
    course.trace.wait_for("an echo reply");
    let (address, took) = course.first_of(&addresses, attempt).await?;
    course.trace.address = Some(host(&address));
    course.prefer(&endpoint.address, address);
    let reply = || format!("the echo reply took {:.1} ms", took.as_secs_f64() * 1000.0);
    if let Some(limit) = check.max_latency.filter(|limit| took > *limit) {
        let detail = format!("{}, more than {} ms", reply(), limit.as_millis());
        return Err(failed(Phase::Assert, FailureKind::Slow, detail));
    }
    course.trace.note(reply);
    Ok(())
}

/// Opens an ICMP socket to a host. Tokio's UDP type serves for any datagram socket.
fn open(host: SocketAddr, check: &IcmpCheck, sources: &[IpAddr]) -> Step<UdpSocket> {
    let here = |error| refused_here(&error, host);
    let protocol = if host.is_ipv4() { Protocol::ICMPV4 } else { Protocol::ICMPV6 };
    let new = |kind| Socket::new(Domain::for_address(host), kind, Some(protocol));
    let socket = new(Type::DGRAM).or_else(|_| new(Type::RAW)).map_err(|error| {
        if error.kind() == io::ErrorKind::PermissionDenied {
            abstained(AbstentionKind::NotEnabled, NOT_PERMITTED)
        } else {
            here(error)
        }
    })?;
    if let Some(source) = sources.iter().find(|source| source.is_ipv4() == host.is_ipv4()) {
        socket.bind(&SocketAddr::new(*source, 0).into()).map_err(|error| {
            let why = format!("probe.icmp_source: cannot send from {source}: {error}");
            abstained(AbstentionKind::NotEnabled, why)
        })?;
    }
    match check.hop_limit.map(u32::from) {
        Some(hops) if host.is_ipv4() => socket.set_ttl_v4(hops).map_err(here)?,
        Some(hops) => socket.set_unicast_hops_v6(hops).map_err(here)?,
        None => {}
    }
    socket.set_nonblocking(true).map_err(here)?;
    socket.connect(&host.into()).map_err(here)?;
    UdpSocket::from_std(socket.into()).map_err(here)
}

/// Sends one request, and returns the time until its reply.
async fn echo(socket: &UdpSocket, host: SocketAddr) -> Step<Duration> {
    let (request_type, reply_type) = if host.is_ipv4() { ECHO_V4 } else { ECHO_V6 };
    let (token, sent): (Token, _) = (rand::random(), Instant::now());
    let request = request(request_type, &token);
    socket.send(&request).await.map_err(|error| refused_here(&error, host))?;
    let mut packet = [0; 128];
    loop {
        let received = socket.recv(&mut packet).await;
        let length = received.map_err(|error| broken(Phase::FirstByte, &error))?;
        if is_reply(&packet[..length], reply_type, &token) {
            return Ok(sent.elapsed());
        }
    }
}

/// Returns an echo request. The kernel replaces the checksum, except on a raw IPv4 socket.
fn request(kind: u8, token: &Token) -> Vec<u8> {
    // Firewalls track echoes by their identifier, so each probe has its own.
    let mut message = [&[kind, 0, 0, 0, token[0], token[1], 0, 1][..], token].concat();
    let words = message.as_chunks().0.iter().copied().map(u16::from_be_bytes);
    let sum = words.fold(0_u16, |sum, word| {
        let (sum, carry) = sum.overflowing_add(word);
        sum + u16::from(carry)
    });
    message[2..4].copy_from_slice(&(!sum).to_be_bytes());
    message
}

/// Returns `true` for the reply with this token. On a raw IPv4 socket, the IP header comes first.
fn is_reply(packet: &[u8], kind: u8, token: &Token) -> bool {
    let ip_header = match packet.first() {
        Some(first) if first >> 4 == 4 => usize::from(first & 0xf) * 4,
        _ => 0,
    };
    packet.get(ip_header) == Some(&kind) && packet.get(ip_header + HEADER..) == Some(&token[..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_reply_with_the_token_counts() {
        let (token, (asks, replies)) = ([0xfe; 16], ECHO_V4);
        let behind_header = |message: Vec<u8>| [&[0x45; 20][..], &message].concat();
        assert!(is_reply(&request(replies, &token), replies, &token));
        assert!(is_reply(&behind_header(request(replies, &token)), replies, &token));
        for other in [request(asks, &token), request(replies, &[1; 16]), vec![0x4f], Vec::new()] {
            assert!(!is_reply(&other, replies, &token), "{other:?}");
            assert!(!is_reply(&behind_header(other), replies, &token));
        }
    }
}
