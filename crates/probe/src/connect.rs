//! From an endpoint to a connection: addresses, the address policy, and what the operating system's errors mean.
//!
//! The addresses of a name are tried side by side (RFC 8305), so that one that swallows everything does not hide one that
//! serves. An address that this node has no route to counts as absent; where there is no other, the observer abstains.
//!
//! An error that is this node's own (descriptors, local ports, a local firewall) is an abstention, never a failure. What
//! the kernel refuses at once is this node's own as well: no packet has left it. What it reports later came from the network.
//!
//! The policy is asked about each address that is about to be connected to, so that a name cannot be rebound
//! between the question and the connection.

use std::io::{self, Write as _};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use holdfast_failover::sample::{AbstentionKind, FailureKind, Phase};
use holdfast_types::DnsName;
use holdfast_types::spec::Address;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::TcpStream;

use crate::address_family::FamilyChoice;
use crate::attribution::{Step, Stop, abstained, failed};
use crate::batch::give_way;
use crate::happy_eyeballs::first_of;
use crate::lazy_tcp::Plain;
use crate::names::Missing;
use crate::prober::{ProbeContext, ProbeSpec};
use crate::tls::alerts::refuses_client;
use crate::trace::Awaited;

/// How many addresses of a name are tried.
pub(crate) const MAX_ADDRESSES: usize = 4;
/// The next address is tried beside a silent one after an eighth of the probe's time, between these bounds (RFC 8305, 5).
const STAGGER: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(250));

/// A request of so many bytes fits into one segment (RFC 9293, 3.7.1), which the kernel never holds back.
const ONE_SEGMENT: usize = 500;

impl ProbeContext<'_> {
    /// The addresses of a host that may be probed, at least one.
    pub(crate) async fn resolve(&mut self, host: &Address, port: u16) -> Step<Vec<SocketAddr>> {
        self.trace.enter(Phase::Resolve);
        let (host, port) = self.spec.destination(host, port);
        let family = FamilyChoice::new(self.spec.check.address_family);
        let family = family.filter(|_| !self.trace.is_contacting_dependency());
        let mut permitted = match host {
            Address::Ip(ip) => vec![SocketAddr::new(*ip, port)],
            Address::Name(name) => {
                let found = Box::pin(self.look_up(name, family)).await?;
                found.into_iter().map(|ip| SocketAddr::new(ip, port)).collect()
            }
        };
        let mut denied: Option<String> = None;
        permitted.retain(|address| {
            let ip = address.ip();
            let Err(denial) = self.net.policy.check(ip) else { return true };
            let why = format!("{ip} is not probed: {denial}");
            self.trace.note(|| why.clone());
            denied.get_or_insert(why);
            false
        });
        let is_answered = *host == self.spec.endpoint.address;
        if self.spec.needs_ipv4 && is_answered {
            FamilyChoice::PREFER_IPV4.prefer(&mut permitted);
        }
        if let Some(family) = family {
            family.prefer(&mut permitted);
        }
        permitted.truncate(MAX_ADDRESSES);
        match denied {
            Some(why) if permitted.is_empty() => Err(abstained(AbstentionKind::Denied, why)),
            Some(_) | None => Ok(permitted),
        }
    }

    /// Returns the addresses of a name, at least one, and only those of a required family.
    async fn look_up(&mut self, name: &DnsName, family: Option<FamilyChoice>) -> Step<Vec<IpAddr>> {
        let is_endpoint = !self.trace.is_contacting_dependency();
        let found = match self.found.take_if(|(known, _)| is_endpoint && *known == name) {
            Some((_, found)) => found,
            None => self.net.names.addresses_for_family(name, self.spec.timeout, family).await,
        };
        let mut found = found.map_err(|missing| match missing {
            Missing::Nothing => no_address(name),
            Missing::Unclear(why) => abstained(AbstentionKind::Unresolved, why),
        })?;
        if let Some(family) = family.filter(|family| family.is_required) {
            found.retain(|ip| family.includes(*ip));
            if found.is_empty() {
                let detail = format!("{name} has no {} address", family.label());
                return Err(failed(Phase::Resolve, FailureKind::NoAddress, detail));
            }
        }
        Ok(found)
    }

    /// Connects to the address of a host that takes the connection first.
    pub(crate) async fn connect(&mut self, host: &Address, port: u16) -> Step<TcpStream> {
        let addresses = self.resolve(host, port).await?;
        let (address, stream) = self.tcp(&addresses).await?;
        self.prefer(host, address);
        Ok(stream)
    }

    /// Connects to a host for a request that follows at once. Returns how many of its bytes are sent already.
    ///
    /// With one address, the request carries the last acknowledgement of the handshake. That saves both sides a packet.
    /// An empty request only connects.
    pub(crate) async fn connect_for(
        &mut self,
        host: &Address,
        port: u16,
        request: &[u8],
    ) -> Step<(Plain, usize)> {
        let addresses = self.resolve(host, port).await?;
        let (address, stream, sent) = match addresses[..] {
            [address] => {
                self.trace.enter(Phase::Connect);
                self.trace.address = Some(address);
                self.trace.wait_for(Awaited::Connection(address));
                let begun = match request {
                    [] => connect_only(address).await.map(|stream| (stream, 0)),
                    _ => connect_and_send(address, request).await,
                };
                let (stream, sent) =
                    begun.inspect_err(|stop| self.trace.note(|| stop.to_string()))?;
                (address, stream, sent)
            }
            _ => {
                let (address, stream) = Box::pin(self.tcp(&addresses)).await?;
                (address, stream.into(), 0)
            }
        };
        self.prefer(host, address);
        Ok((stream, sent))
    }

    /// Connects to the first of these addresses that takes the connection.
    pub(crate) async fn tcp(&mut self, addresses: &[SocketAddr]) -> Step<(SocketAddr, TcpStream)> {
        self.trace.enter(Phase::Connect);
        self.trace.address = addresses.first().copied();
        self.trace.wait_for(format!("connecting to {}", listed(addresses)));
        let attempt = async |address| Ok((address, connect_to(address).await?));
        let (address, stream) = self.first_of(addresses, attempt).await?;
        self.trace.address = Some(address);
        // Without it an exchange of small messages can wait for a delayed acknowledgement.
        stream.set_nodelay(true).map_err(|error| broken(Phase::Connect, &error))?;
        Ok((address, stream))
    }

    /// What comes of the first address with which an attempt succeeds.
    pub(crate) async fn first_of<T, F>(
        &mut self,
        addresses: &[SocketAddr],
        attempt: impl Fn(SocketAddr) -> F,
    ) -> Step<T>
    where
        F: Future<Output = Step<T>>,
    {
        let stagger = (self.spec.timeout / 8).clamp(STAGGER.0, STAGGER.1);
        first_of(addresses.iter().copied(), stagger, attempt).await.map_err(|stops| {
            stops.iter().for_each(|stop| self.trace.note(|| stop.to_string()));
            gravest(stops)
        })
    }

    /// Notes which address of a host served: it is tried first from then on.
    pub(crate) fn prefer(&self, host: &Address, address: SocketAddr) {
        if let (Address::Name(name), _) = self.spec.destination(host, address.port()) {
            self.net.names.prefer(name, address.ip());
        }
    }
}

impl ProbeSpec {
    /// Returns where a connection to a host goes. A probe address changes only this, as `curl --connect-to` does.
    pub(crate) fn destination<'a>(&'a self, host: &'a Address, port: u16) -> (&'a Address, u16) {
        match &self.endpoint.probe {
            Some(probe) if *host == self.endpoint.address => {
                let is_mapped = port == self.endpoint.port && self.check.kind.port() != Some(port);
                (&probe.address, if is_mapped { probe.port } else { port })
            }
            _ => (host, port),
        }
    }
}

pub(crate) fn no_address(name: &DnsName) -> Stop {
    failed(Phase::Resolve, FailureKind::NoAddress, format!("{name} has no address"))
}

/// The addresses as a text.
pub(crate) fn listed(addresses: &[SocketAddr]) -> String {
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// What the ends of all attempts mean together: trouble of this node that may hide an endpoint that serves, else a
/// failure, else that there is no way to any address.
fn gravest(stops: Vec<Stop>) -> Stop {
    let rank = |stop: &Stop| match stop {
        Stop::Abstain(why) if why.kind == AbstentionKind::NoRoute => 0,
        Stop::Fail(_) => 1,
        Stop::Abstain(_) => 2,
    };
    let gravest = stops.into_iter().max_by_key(rank);
    gravest.unwrap_or_else(|| abstained(AbstentionKind::NoRoute, "there is no address to try"))
}

pub(crate) async fn connect_to(address: SocketAddr) -> Step<TcpStream> {
    let begun = begin(address, |_| Ok(())).map_err(|error| refused_here(&error, address))?;
    established(begun).await.map_err(|error| connect_error(&error, address))
}

/// Connects. The runtime registers the socket only if the handshake has to be waited for.
async fn connect_only(address: SocketAddr) -> Step<Plain> {
    let begun = begin(address, |_| Ok(())).map_err(|error| refused_here(&error, address))?;
    give_way().await;
    let connected = match is_established(&begun) {
        Ok(true) => Ok(Plain::unwatched(begun)),
        Ok(false) => established(begun).await.map(Plain::from),
        Err(error) => Err(error),
    };
    connected.map_err(|error| connect_error(&error, address))
}

/// Returns `true` if a handshake is known to be complete, without waiting. Errors: it has failed.
fn is_established(begun: &std::net::TcpStream) -> io::Result<bool> {
    let mut sockets = [PollFd::new(begun, PollFlags::OUT)];
    if poll(&mut sockets, Some(&Timespec { tv_sec: 0, tv_nsec: 0 })) != Ok(1) {
        return Ok(false);
    }
    // Linux adds `ERR` after a failed handshake. POSIX promises only that the socket is writable.
    if cfg!(target_os = "linux") && sockets[0].revents() == PollFlags::OUT {
        return Ok(true);
    }
    begun.take_error()?.map_or(Ok(false), Err)
}

/// Connects, and sends as much of a request as the kernel takes at once.
async fn connect_and_send(address: SocketAddr, request: &[u8]) -> Step<(Plain, usize)> {
    let prepare = |socket: &Socket| {
        set_quickack(socket, false);
        if request.len() > ONE_SEGMENT { socket.set_tcp_nodelay(true) } else { Ok(()) }
    };
    let mut begun = begin(address, prepare).map_err(|error| refused_here(&error, address))?;
    give_way().await;
    // With a near endpoint the handshake is over by now.
    let connected = match begun.write(request) {
        Ok(sent) => Ok((Plain::unwatched(begun), sent)),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
            established(begun).await.map(|stream| (stream.into(), 0))
        }
        Err(error) => Err(error),
    };
    connected.map_err(|error| connect_error(&error, address))
}

/// Sets `TCP_QUICKACK`. A kernel without the option only sends one packet more, or acknowledges later.
#[cfg(target_os = "linux")]
pub(crate) fn set_quickack(socket: &Socket, enabled: bool) {
    let _ = socket.set_tcp_quickack(enabled);
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn set_quickack(_: &Socket, _: bool) {}

/// Waits for the end of a handshake.
async fn established(begun: std::net::TcpStream) -> io::Result<TcpStream> {
    let stream = TcpStream::from_std(begun)?;
    stream.writable().await?;
    stream.take_error()?.map_or(Ok(stream), Err)
}

/// Begins a connection with a socket that `prepare` has set up. Errors: the kernel does not even try.
fn begin(
    address: SocketAddr,
    prepare: impl FnOnce(&Socket) -> io::Result<()>,
) -> io::Result<std::net::TcpStream> {
    #[cfg(target_os = "linux")]
    let kind = Type::STREAM.nonblocking();
    #[cfg(not(target_os = "linux"))]
    let kind = Type::STREAM;
    let socket = Socket::new(Domain::for_address(address), kind, Some(Protocol::TCP))?;
    #[cfg(not(target_os = "linux"))]
    socket.set_nonblocking(true)?;
    prepare(&socket)?;
    match socket.connect(&address.into()) {
        Err(error) if Errno::from_io_error(&error) != Some(Errno::INPROGRESS) => Err(error),
        Ok(()) | Err(_) => Ok(socket.into()),
    }
}

/// What it means that the kernel refuses to begin with an address.
pub(crate) fn refused_here(error: &io::Error, address: SocketAddr) -> Stop {
    use io::ErrorKind as K;
    // On loopback the other side's refusal can come at once.
    if matches!(error.kind(), K::ConnectionRefused | K::ConnectionReset | K::TimedOut) {
        return connect_error(error, address);
    }
    // An IPv6 address that cannot be assigned is one that this node lacks; for IPv4 it is a port.
    let lacks_port = error.kind() == K::AddrNotAvailable && address.is_ipv4();
    if lacks_port || error.kind() != K::AddrNotAvailable && is_resource(error) {
        return abstained(AbstentionKind::Resources, format!("{address}: {error}"));
    }
    abstained(AbstentionKind::NoRoute, format!("this node has no route to {address}: {error}"))
}

/// What an I/O error on a connection means.
pub(crate) fn broken(phase: Phase, error: &io::Error) -> Stop {
    let known = local(error).or_else(|| refuses_client(error));
    known.unwrap_or_else(|| failed(phase, kind_of(error), error.to_string()))
}

/// Returns `true` if a write failed because the peer has closed. Its last data can still be read.
pub(crate) fn is_closed_by_peer(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset)
}

fn connect_error(error: &io::Error, address: SocketAddr) -> Stop {
    let failure = || failed(Phase::Connect, kind_of(error), format!("{address}: {error}"));
    local(error).unwrap_or_else(failure)
}

fn kind_of(error: &io::Error) -> FailureKind {
    use io::ErrorKind as K;
    /// What a router says where it forbids the way (RFC 4443, 3.1).
    const FORBIDDEN: i32 = 13;
    match error.kind() {
        K::ConnectionRefused => FailureKind::Refused,
        K::ConnectionReset
        | K::ConnectionAborted
        | K::BrokenPipe
        | K::UnexpectedEof
        | K::NotConnected => FailureKind::Reset,
        K::TimedOut => FailureKind::Timeout,
        K::HostUnreachable | K::NetworkUnreachable | K::NetworkDown => FailureKind::Unreachable,
        _ if error.raw_os_error() == Some(FORBIDDEN) => FailureKind::Unreachable,
        _ => FailureKind::Protocol,
    }
}

/// The abstention for an error that is this node's own, whenever it comes.
fn local(error: &io::Error) -> Option<Stop> {
    is_resource(error).then(|| abstained(AbstentionKind::Resources, error.to_string()))
}

/// EPERM (a local firewall), EAGAIN of a connection, ENOMEM, ENFILE, EMFILE, ENOSPC (of epoll), ENOBUFS, no local port.
fn is_resource(error: &io::Error) -> bool {
    use io::ErrorKind as K;
    const OURS: [Errno; 6] =
        [Errno::PERM, Errno::NOMEM, Errno::NFILE, Errno::MFILE, Errno::NOSPC, Errno::NOBUFS];
    matches!(error.kind(), K::AddrNotAvailable | K::AddrInUse | K::OutOfMemory | K::WouldBlock)
        || Errno::from_io_error(error).is_some_and(|code| OURS.contains(&code))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn os(code: i32) -> io::Error {
        io::Error::from_raw_os_error(code)
    }

    fn abstention(stop: &Stop) -> Option<AbstentionKind> {
        match stop {
            Stop::Abstain(why) => Some(why.kind),
            Stop::Fail(_) => None,
        }
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_handshake_passes_only_once_it_is_complete() {
        use std::net::Ipv4Addr;

        use futures_util::FutureExt as _;

        let listener = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
        listener.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).expect("a free port");
        let address = listener.local_addr().expect("bound").as_socket().expect("IPv4");
        let refused = format!("{address}: {}", os(111));
        let refused = failed(Phase::Connect, FailureKind::Refused, refused);
        assert_eq!(connect_only(address).await.err(), Some(refused));

        // The accept queue holds one connection, and the kernel ignores further handshakes.
        listener.listen(0).expect("bound");
        let _queued = connect_only(address).await.expect("the queue has room");
        poll(&mut [PollFd::new(&listener, PollFlags::IN)], None).expect("it is queued");
        assert!(connect_only(address).now_or_never().is_none());
    }

    #[test]
    fn errors_of_this_node_are_abstentions() {
        for code in [24, 23, 28, 105, 12, 99, 98, 1] {
            let stop = broken(Phase::Connect, &os(code));
            assert_eq!(abstention(&stop), Some(AbstentionKind::Resources), "errno {code}");
        }
        for (code, want) in [
            (111, FailureKind::Refused),
            (104, FailureKind::Reset),
            (113, FailureKind::Unreachable),
            (101, FailureKind::Unreachable),
            (13, FailureKind::Unreachable),
            (110, FailureKind::Timeout),
        ] {
            match broken(Phase::Connect, &os(code)) {
                Stop::Fail(failure) => assert_eq!(failure.kind, want, "errno {code}"),
                Stop::Abstain(_) => panic!("errno {code} is the endpoint's"),
            }
        }
    }

    #[test]
    fn what_the_kernel_refuses_at_once_says_nothing_of_the_endpoint() {
        use AbstentionKind::{NoRoute, Resources};
        let (v4, v6) = (([192, 0, 2, 1], 80).into(), SocketAddr::new([0; 16].into(), 80));
        for (code, address, want) in [
            (101, v4, Some(NoRoute)),
            (113, v4, Some(NoRoute)),
            (100, v4, Some(NoRoute)),
            (97, v6, Some(NoRoute)),
            (99, v6, Some(NoRoute)),
            (99, v4, Some(Resources)),
            (13, v4, Some(NoRoute)),
            (22, v4, Some(NoRoute)),
            (11, v4, Some(Resources)),
            (24, v6, Some(Resources)),
            (111, v4, None),
        ] {
            let stop = refused_here(&os(code), address);
            assert_eq!(abstention(&stop), want, "errno {code} for {address}");
        }
    }

    #[test]
    fn an_address_out_of_reach_hides_no_failure_and_a_lack_of_descriptors_does() {
        let away = || abstained(AbstentionKind::NoRoute, "");
        let lack = || abstained(AbstentionKind::Resources, "");
        let refused = || failed(Phase::Connect, FailureKind::Refused, "");
        for (stops, want) in [
            (vec![away(), refused()], refused()),
            (vec![refused(), away()], refused()),
            (vec![refused(), lack()], lack()),
            (vec![away(), away()], away()),
        ] {
            assert_eq!(gravest(stops.clone()), want, "{stops:?}");
        }
    }
}
