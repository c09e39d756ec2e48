//! A TCP connection, optionally with a short exchange or a dialogue, TLS and the PROXY protocol.

use std::io::ErrorKind;
use std::time::Duration;

use holdfast_failover::sample::{FailureKind, Phase};
use holdfast_types::spec::{DialogueAction, Endpoint, TcpCheck};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::attribution::{Step, failed, limit_exceeded_error};
use crate::connect::broken;
use crate::connection_pool::{IdleConnection, Origin};
use crate::dialogue::{Dialogue, READ_LIMIT, Transport};
use crate::expect::{contains, excerpt};
use crate::http1_connection::Line;
use crate::prober::ProbeContext;
use crate::proxy_protocol;
use crate::trace::Trace;

/// Initial size of a read buffer, in bytes.
const BUFFER: usize = 4096;
/// Longest silence after which an unfinished line of a dialogue counts as a prompt.
const PROMPT_PAUSE: Duration = Duration::from_millis(50);

pub(crate) async fn probe(
    course: &mut ProbeContext<'_>,
    endpoint: &Endpoint,
    check: &TcpCheck,
) -> Step {
    let port = check.port.unwrap_or(endpoint.port);
    let mut stream = course.connect(&endpoint.address, port).await?;
    let line = if check.is_plain() {
        exchange(course.trace, &mut stream, check).await?;
        Line::plain(stream.into())
    } else {
        Box::pin(converse(course, stream, check)).await?
    };
    if let Some(address) = course.trace.address.filter(|_| check.watch_connection) {
        let idle = IdleConnection { line, origin: Origin::tcp(address) };
        course.net.spares.keep(&course.spec.target, idle);
    }
    Ok(())
}

/// Sends the PROXY header, and runs the steps before and after the TLS handshake. Returns the connection.
async fn converse(
    course: &mut ProbeContext<'_>,
    mut tcp: TcpStream,
    check: &TcpCheck,
) -> Step<Line> {
    if let Some(version) = check.proxy_protocol {
        proxy_protocol::send(course.trace, &mut tcp, version).await?;
    }
    let sent = check.dialogue.iter().filter(|step| step.action == DialogueAction::Send);
    sent.for_each(|step| redact_credentials(course.trace, &step.data));
    let net = course.net;
    let mut dialogue = Dialogue::new(&net.patterns, PROMPT_PAUSE.min(course.spec.timeout / 16));
    let Some(options) = &check.tls else {
        dialogue.run(course.trace, &mut ByteStream(&mut tcp), &check.dialogue).await?;
        exchange(course.trace, &mut tcp, check).await?;
        return Ok(Line::plain(tcp.into()));
    };
    let upgrade = check.dialogue.iter().position(|step| step.action == DialogueAction::StartTls);
    let (before, after) = check.dialogue.split_at(upgrade.map_or(0, |place| place + 1));
    dialogue.run(course.trace, &mut ByteStream(&mut tcp), before).await?;
    let mut tls = course.start_tls(tcp, options).await?;
    dialogue.run(course.trace, &mut ByteStream(&mut tls), after).await?;
    exchange(course.trace, &mut tls, check).await?;
    Ok(Line::secure(tls))
}

/// Hides the last word of each line unless it is a keyword: a server may quote a rejected login.
fn redact_credentials(trace: &mut Trace, sent: &[u8]) {
    let lines = sent.split(|byte| matches!(byte, b'\r' | b'\n'));
    for word in lines.filter_map(|line| line.rsplit(|byte| *byte == b' ').next()) {
        if !word.iter().all(u8::is_ascii_uppercase) {
            trace.redaction().add(word);
        }
    }
}

/// A connection, with or without TLS, that carries a dialogue.
struct ByteStream<S>(S);

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Transport for ByteStream<S> {
    const HAS_MESSAGES: bool = false;

    async fn send(&mut self, data: &[u8]) -> Step {
        write(&mut self.0, data).await
    }

    async fn receive(&mut self) -> Step<Option<Vec<u8>>> {
        let mut bytes = Vec::with_capacity(BUFFER);
        match self.0.read_buf(&mut bytes).await {
            Ok(count) => Ok((count > 0).then_some(bytes)),
            // Few servers close TLS properly.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(None),
            Err(error) => Err(broken(Phase::Body, &error)),
        }
    }
}

/// Returns `true` if a probe has no use for its connection.
pub(crate) fn only_connects(course: &ProbeContext<'_>, check: &TcpCheck) -> bool {
    let is_silent = check.is_plain() && check.send.is_empty() && check.expect.is_empty();
    is_silent && !course.spec.watches_connection()
}

/// Passes as soon as the handshake is complete.
pub(crate) async fn handshake(
    course: &mut ProbeContext<'_>,
    endpoint: &Endpoint,
    check: &TcpCheck,
) -> Step {
    course.connect_for(&endpoint.address, check.port.unwrap_or(endpoint.port), &[]).await.map(drop)
}

async fn write(stream: &mut (impl AsyncWrite + Unpin), data: &[u8]) -> Step {
    stream.write_all(data).await.map_err(|error| broken(Phase::Send, &error))?;
    stream.flush().await.map_err(|error| broken(Phase::Send, &error))
}

/// Sends `send`, and waits for `expect`.
async fn exchange(
    trace: &mut Trace,
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    check: &TcpCheck,
) -> Step {
    if !check.send.is_empty() {
        trace.enter(Phase::Send);
        write(&mut stream, &check.send).await?;
    }
    if check.expect.is_empty() {
        return Ok(());
    }
    let mut phase = Phase::FirstByte;
    trace.enter(phase);
    let mut received = Vec::with_capacity(BUFFER);
    let mut limited = stream.take(READ_LIMIT as u64);
    loop {
        let count = limited.read_buf(&mut received).await.map_err(|error| broken(phase, &error))?;
        if contains(&received, &check.expect) {
            trace.note(|| format!("received {}", excerpt(&received)));
            return Ok(());
        }
        let wanted =
            || format!("received {} instead of {}", excerpt(&received), excerpt(&check.expect));
        if count == 0 && received.is_empty() {
            return Err(failed(
                phase,
                FailureKind::Reset,
                "the peer closed the connection without sending data",
            ));
        }
        if received.len() == READ_LIMIT {
            let why = format!("the expected text is not in the first {READ_LIMIT} bytes");
            return Err(limit_exceeded_error(why));
        }
        if count == 0 {
            return Err(failed(Phase::Assert, FailureKind::Content, wanted()));
        }
        if phase == Phase::FirstByte {
            phase = Phase::Body;
            trace.enter(phase);
        }
        trace.wait_for(wanted());
    }
}
