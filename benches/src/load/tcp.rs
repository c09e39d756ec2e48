//! Closed loop over TCP or TLS: some connections that stay open, one question under way on each.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustls::{ClientConfig, ClientConnection};
use tokio::time::Instant;

use super::{DnsQuery, Outcome, REPLY};
use crate::encrypted::NAME;

/// Connections; every server takes so many from one address.
pub(super) const CONNECTIONS: usize = 32;
/// How long a look for replies waits.
const LOOK: Timespec = Timespec { tv_sec: 0, tv_nsec: 50_000_000 };
/// How long a connection may take.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

struct Connection {
    stream: TcpStream,
    tls: Option<ClientConnection>,
    question: usize,
    id: u16,
    /// What has been read of a reply with its length.
    read: Vec<u8>,
}

/// Asks these questions, over and over, for this long. Errors: a server that closes a connection.
pub(crate) fn run(
    server: SocketAddr,
    tls: Option<Arc<ClientConfig>>,
    questions: &[DnsQuery],
    span: Duration,
) -> Result<Outcome> {
    let mut outcome = Outcome::default();
    let mut next = 0;
    let mut connections = Vec::new();
    for number in 0..CONNECTIONS {
        let mut stream = TcpStream::connect_timeout(&server, CONNECT_TIMEOUT)?;
        stream.set_nodelay(true)?;
        let tls = tls.clone().map(|config| shake_hands(config, &mut stream)).transpose()?;
        stream.set_nonblocking(true)?;
        let mut one = Connection { stream, tls, question: 0, id: number as u16, read: Vec::new() };
        // At once: after a handshake, Knot waits for the first question and serves nobody else.
        one.ask(questions, &mut next)?;
        connections.push(one);
    }
    let began = Instant::now();
    while began.elapsed() < span {
        let mut waited: Vec<PollFd<'_>> = connections
            .iter()
            .map(|one| PollFd::from_borrowed_fd(one.stream.as_fd(), PollFlags::IN))
            .collect();
        // An interrupted wait ends in another look.
        let _ = poll(&mut waited, Some(&LOOK));
        let ready: Vec<bool> = waited.iter().map(|one| !one.revents().is_empty()).collect();
        for (one, _) in connections.iter_mut().zip(ready).filter(|(_, ready)| *ready) {
            if one.take(questions, &mut outcome)? {
                one.ask(questions, &mut next)?;
            }
        }
    }
    outcome.span = began.elapsed();
    Ok(outcome)
}

fn shake_hands(config: Arc<ClientConfig>, stream: &mut TcpStream) -> Result<ClientConnection> {
    let mut tls = ClientConnection::new(config, NAME.try_into()?)?;
    stream.set_read_timeout(Some(CONNECT_TIMEOUT))?;
    while tls.is_handshaking() || tls.wants_write() {
        tls.complete_io(stream).context("no handshake")?;
    }
    Ok(tls)
}

impl Connection {
    /// Sends the next question; a message is far smaller than the room of an idle connection.
    fn ask(&mut self, questions: &[DnsQuery], next: &mut usize) -> Result<()> {
        self.question = *next;
        *next = (*next + 1) % questions.len();
        self.id = self.id.wrapping_add(0x100);
        let framed = questions[self.question].framed(self.id)?;
        match &mut self.tls {
            Some(tls) => rustls::Stream::new(tls, &mut self.stream).write_all(&framed)?,
            None => self.stream.write_all(&framed)?,
        }
        Ok(())
    }

    /// Reads what is there, and tells whether that completed the reply.
    fn take(&mut self, questions: &[DnsQuery], outcome: &mut Outcome) -> Result<bool> {
        let mut buffer = [0; REPLY];
        let read = match &mut self.tls {
            Some(tls) => rustls::Stream::new(tls, &mut self.stream).read(&mut buffer),
            None => self.stream.read(&mut buffer),
        };
        match read {
            Ok(0) => bail!("the server closed a connection after {} answers", outcome.answered),
            Ok(count) => self.read.extend_from_slice(&buffer[..count]),
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
            Err(error) => return Err(error.into()),
        }
        let Some((length, reply)) = self.read.split_first_chunk() else { return Ok(false) };
        if reply.len() < usize::from(u16::from_be_bytes(*length)) {
            return Ok(false);
        }
        if questions[self.question].is_answered_by(self.id, reply) {
            outcome.answered += 1;
        } else {
            outcome.wrong += 1;
        }
        self.read.clear();
        Ok(true)
    }
}
