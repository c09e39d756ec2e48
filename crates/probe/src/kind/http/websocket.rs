//! The client side of a WebSocket (RFC 6455), without extensions, as the transport of a dialogue.

use std::io;

use data_encoding::BASE64;
use holdfast_failover::sample::{FailureKind, Phase};
use holdfast_types::spec::{DialogueStep, StatusRange};
use hyper::header::{HeaderValue, SEC_WEBSOCKET_ACCEPT, UPGRADE};
use sha1::{Digest as _, Sha1};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

use super::hop::Hop;
use super::route::{Connection, Route, read_head};
use crate::attribution::{Step, Stop, failed, limit_exceeded_error, misconfigured};
use crate::connect::broken;
use crate::dialogue::{self, READ_LIMIT, Transport};
use crate::exchange::Answer;
use crate::expect::{self, Patterns};
use crate::prober::ProbeContext;
use crate::tls::Alpn;
use crate::trace::Trace;

/// What a server appends to the key before it hashes it.
const GUID: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const CONTINUATION: u8 = 0;
const TEXT: u8 = 1;
const BINARY: u8 = 2;
const CLOSE: u8 = 8;
const PING: u8 = 9;
const PONG: u8 = 10;
/// The bit of a frame's first byte that ends a message, and that of its second byte for a mask.
const HIGH_BIT: u8 = 0x80;
const NORMAL_CLOSURE: u16 = 1000;

/// A connection whose handshake has been answered, but not yet verified.
pub(super) struct Handshake {
    socket: WebSocket,
    accept: String,
}

/// An open WebSocket.
pub(super) struct WebSocket(BufReader<Connection>);

fn violation(what: impl Into<String>) -> Stop {
    failed(Phase::Body, FailureKind::Protocol, what)
}

impl Handshake {
    /// Sends the opening handshake, and reads the head of the response.
    pub(super) async fn start(
        course: &mut ProbeContext<'_>,
        route: Route<'_>,
        mut hop: Hop,
    ) -> Step<(Answer, Self)> {
        let key = BASE64.encode(&rand::random::<[u8; 16]>());
        for (name, value) in [
            ("Connection", "Upgrade"),
            ("Upgrade", "websocket"),
            ("Sec-WebSocket-Version", "13"),
            ("Sec-WebSocket-Key", &key),
        ] {
            hop.headers.insert(name, HeaderValue::from_str(value).expect("it is printable ASCII"));
        }
        let request = hop.written().map_err(misconfigured)?;
        let mut socket = WebSocket(BufReader::new(route.open(course, &hop, Alpn::Http11).await?));
        course.trace.enter(Phase::Send);
        socket.write(&request).await?;
        course.trace.enter(Phase::FirstByte);
        let answer = read_head(&mut socket.0).await?;
        Ok((answer, Self { socket, accept: BASE64.encode(&Sha1::digest(key + GUID)) }))
    }

    /// Checks that the server has accepted this very handshake.
    pub(super) fn verify(self, trace: &mut Trace, answer: &Answer) -> Step<WebSocket> {
        expect::status(trace, answer.status.as_u16(), &[StatusRange { from: 101, to: 101 }])?;
        let header = |name| answer.headers.get(name).map_or(&[][..], HeaderValue::as_bytes);
        let detail = if !header(UPGRADE).eq_ignore_ascii_case(b"websocket") {
            "the response lacks the header Upgrade: websocket"
        } else if header(SEC_WEBSOCKET_ACCEPT) != self.accept.as_bytes() {
            "Sec-WebSocket-Accept does not match the request's Sec-WebSocket-Key"
        } else {
            return Ok(self.socket);
        };
        Err(failed(Phase::Assert, FailureKind::Protocol, detail))
    }
}

impl WebSocket {
    /// Runs the dialogue, and closes the WebSocket without waiting for the server to agree.
    pub(super) async fn run(
        mut self,
        trace: &mut Trace,
        patterns: &Patterns,
        steps: &[DialogueStep],
    ) -> Step {
        dialogue::run(trace, patterns, &mut self, steps).await?;
        // The check has passed, even if the server has closed first.
        let _ = self.write_frame(CLOSE, &NORMAL_CLOSURE.to_be_bytes()).await;
        Ok(())
    }

    async fn write(&mut self, bytes: &[u8]) -> Step {
        let lost = |error| broken(Phase::Send, &error);
        self.0.write_all(bytes).await.map_err(lost)?;
        self.0.flush().await.map_err(lost)
    }

    async fn write_frame(&mut self, opcode: u8, payload: &[u8]) -> Step {
        let mut frame = vec![HIGH_BIT | opcode];
        let length = (payload.len() as u64).to_be_bytes();
        let (code, extended) = match payload.len() {
            0..126 => (length[7], &length[8..]),
            126..65_536 => (126, &length[6..]),
            _ => (127, &length[..]),
        };
        let mask: [u8; 4] = rand::random();
        frame.push(HIGH_BIT | code);
        frame.extend(extended.iter().chain(&mask));
        frame.extend(payload.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask));
        self.write(&frame).await
    }

    /// Returns the first byte and the payload of a frame, which may have `room` bytes if it is data.
    async fn read_frame(&mut self, room: usize) -> Step<(u8, Vec<u8>)> {
        let lost = |error: io::Error| broken(Phase::Body, &error);
        let [first, second] = self.0.read_u16().await.map_err(lost)?.to_be_bytes();
        if first & 0x70 != 0 || second & HIGH_BIT != 0 {
            return Err(violation("a WebSocket frame is masked or uses an extension"));
        }
        let length: u64 = match second {
            126 => self.0.read_u16().await.map_err(lost)?.into(),
            127 => self.0.read_u64().await.map_err(lost)?,
            short => short.into(),
        };
        let is_control = first & CLOSE != 0;
        if is_control && length > 125 || length >> 63 != 0 {
            return Err(violation("a WebSocket frame is too long for the protocol"));
        }
        let room = if is_control { 125 } else { room };
        let length = usize::try_from(length).ok().filter(|length| *length <= room);
        let too_long = || {
            limit_exceeded_error(format!(
                "a WebSocket message is too long; at most {READ_LIMIT} bytes are read"
            ))
        };
        let mut payload = vec![0; length.ok_or_else(too_long)?];
        self.0.read_exact(&mut payload).await.map_err(lost)?;
        Ok((first, payload))
    }
}

impl Transport for WebSocket {
    const HAS_MESSAGES: bool = true;

    async fn send(&mut self, data: &[u8]) -> Step {
        self.write_frame(if str::from_utf8(data).is_ok() { TEXT } else { BINARY }, data).await
    }

    async fn receive(&mut self) -> Step<Option<Vec<u8>>> {
        let mut message: Option<Vec<u8>> = None;
        loop {
            if self.0.fill_buf().await.map_err(|error| broken(Phase::Body, &error))?.is_empty() {
                return Ok(None);
            }
            let room = READ_LIMIT - message.as_ref().map_or(0, Vec::len);
            let (first, payload) = self.read_frame(room).await?;
            match (first & !HIGH_BIT, &mut message) {
                (CLOSE, _) => return Ok(None),
                (PING, _) => self.write_frame(PONG, &payload).await?,
                (PONG, _) => {}
                (TEXT | BINARY, None) => message = Some(payload),
                (CONTINUATION, Some(begun)) => begun.extend(payload),
                (opcode, _) => {
                    return Err(violation(format!("unexpected WebSocket frame of type {opcode}")));
                }
            }
            if first & (HIGH_BIT | CLOSE) == HIGH_BIT {
                return Ok(message);
            }
        }
    }
}
