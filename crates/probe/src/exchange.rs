//! What hyper does for http and gRPC checks: exchanges in HTTP/2, and the answers in HTTP/1 that are not tidy.
//!
//! The tasks that drive a connection live in a set that the exchange owns: they end with it, so that a probe that
//! is cut off at its deadline leaves nothing behind.

use std::error::Error as _;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use holdfast_failover::sample::{FailureKind, Phase};
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body as _, Incoming};
use hyper::client::conn::{http1, http2};
use hyper::header::TRANSFER_ENCODING;
use hyper::{HeaderMap, Method, Request, Response, StatusCode, Version};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::JoinSet;

use crate::attribution::{Step, Stop, failed, limit_exceeded_error};
use crate::connect::broken;
use crate::tls::alert_recorder::AlertRecorder;
use crate::trace::{Awaited, Trace};

/// Flow-control window of an HTTP/2 stream, in bytes.
const HTTP2_WINDOW: u32 = 2 * 1024 * 1024;
/// How much of a body is read before it is first examined.
pub(crate) const BODY_LIMIT: usize = 64 * 1024;
/// The largest head that is taken.
pub(crate) const HEAD_LIMIT: usize = 64 * 1024;
/// The most headers that are taken.
pub(crate) const MAX_HEADERS: usize = 512;
pub(crate) const HEAD_TOO_LARGE: &str = "the response headers are too large or too many";

/// How much of an answer is waited for.
#[derive(Clone, Copy)]
pub(crate) enum ReadExtent<'a> {
    /// Its head: the status decides, however the body ends.
    Head,
    /// Its body, until this says that it is enough.
    Body(&'a (dyn Fn(&HeaderMap, &[u8]) -> bool + Sync)),
    /// The same, with every header: the fast path otherwise keeps only those that a plain check reads.
    AllHeaders(&'a (dyn Fn(&HeaderMap, &[u8]) -> bool + Sync)),
    /// All of it, with trailers.
    End,
}

impl ReadExtent<'_> {
    /// Whether this much of an answer is enough, although its body goes on.
    pub(crate) fn is_reached(self, answer: &Answer) -> bool {
        match self {
            Self::Head => true,
            Self::Body(enough) | Self::AllHeaders(enough) => enough(&answer.headers, &answer.body),
            Self::End => false,
        }
    }
}

/// An answer, with as much of its body as is judged.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) is_http10: bool,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
    /// Whether the body is longer than what was read.
    pub(crate) cut: bool,
    /// The rest of such a body.
    pub(crate) rest: Option<Box<BodyReader>>,
    pub(crate) trailers: HeaderMap,
}

impl Answer {
    pub(crate) fn new(status: StatusCode, headers: HeaderMap, body: Vec<u8>) -> Self {
        Self {
            status,
            is_http10: false,
            headers,
            body,
            cut: false,
            rest: None,
            trailers: HeaderMap::new(),
        }
    }
}

/// A connection that can be spoken HTTP over.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Stream for T {}

/// A connection in HTTP/1 whose request has been sent.
pub(crate) struct Heard {
    /// What has been read of the answer.
    pub(crate) bytes: Vec<u8>,
    /// The error that followed these bytes.
    pub(crate) error: Option<io::Error>,
    pub(crate) rest: Box<dyn Stream>,
}

/// Sends a request in HTTP/2 and reads the answer.
pub(crate) async fn exchange(
    trace: &mut Trace,
    stream: Box<dyn Stream>,
    request: Request<Full<Bytes>>,
    upto: ReadExtent<'_>,
) -> Step<Answer> {
    trace.enter(Phase::Send);
    let rejection = Arc::new(OnceLock::new());
    let stream = AlertRecorder { stream, rejection: Arc::clone(&rejection) };
    let tasks = Tasks::default();
    let (mut sender, connection) = http2::Builder::new(tasks.executor())
        .initial_stream_window_size(HTTP2_WINDOW)
        .max_header_list_size(HEAD_LIMIT as u32)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(|error| spoken(Phase::Send, &error))?;
    tasks.spawn(async { drop(connection.await) });
    trace.enter(Phase::FirstByte);
    let response = sender.send_request(request).await;
    let response = response.map_err(|error| {
        rejection.get().cloned().unwrap_or_else(|| spoken(Phase::FirstByte, &error))
    })?;
    read(trace, tasks, response, upto).await
}

/// Reads an answer in HTTP/1 from its beginning, for a request of this method.
pub(crate) async fn read_again(
    trace: &mut Trace,
    heard: Heard,
    method: &Method,
    upto: ReadExtent<'_>,
) -> Step<Answer> {
    let tasks = Tasks::default();
    let is_http10 = heard.bytes.trim_ascii_start().starts_with(OLD);
    let (mut sender, connection) = http1::Builder::new()
        .max_buf_size(HEAD_LIMIT)
        .max_headers(MAX_HEADERS)
        // As curl and browsers read them.
        .allow_spaces_after_header_name_in_responses(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .handshake(TokioIo::new(AfterRequest::of(heard)))
        .await
        .map_err(|error| spoken(Phase::Send, &error))?;
    tasks.spawn(async { drop(connection.await) });
    let mut request = Request::new(Full::new(Bytes::new()));
    *request.method_mut() = method.clone();
    let response = sender.send_request(request).await;
    let response = response.map_err(|error| spoken(Phase::FirstByte, &error))?;
    Ok(Answer { is_http10, ..read(trace, tasks, response, upto).await? })
}

async fn read(
    trace: &mut Trace,
    tasks: Tasks,
    response: Response<Incoming>,
    upto: ReadExtent<'_>,
) -> Step<Answer> {
    let (head, incoming) = response.into_parts();
    trace.enter(Phase::Body);
    trace.wait_for(Awaited::Body(head.status.as_u16()));
    let mut answer = Answer::new(head.status, head.headers, Vec::new());
    // Such a body has no other end, and few servers say goodbye in TLS.
    let ends_by_close = !incoming.is_end_stream()
        && incoming.size_hint().exact().is_none()
        && !answer.headers.contains_key(TRANSFER_ENCODING);
    let is_http2 = head.version == Version::HTTP_2;
    let mut reader = BodyReader { incoming, pending: None, ends_by_close, is_http2, _tasks: tasks };
    while !upto.is_reached(&answer) {
        let Some(data) = reader.next_data(&mut answer.trailers).await? else { break };
        let room = trace.body_limit() - answer.body.len();
        answer.body.extend_from_slice(&data[..room.min(data.len())]);
        if data.len() > room {
            reader.pending = Some(data.slice(room..));
            answer.cut = true;
            answer.rest = Some(Box::new(reader));
            break;
        }
    }
    Ok(answer)
}

/// The unread part of a body. Dropping it closes the connection.
#[derive(Debug)]
pub(crate) struct BodyReader {
    incoming: Incoming,
    /// Data that was received, but not consumed.
    pending: Option<Bytes>,
    ends_by_close: bool,
    is_http2: bool,
    _tasks: Tasks,
}

impl BodyReader {
    /// Returns the next bytes; `None` at the end of the body.
    pub(crate) async fn next_data(&mut self, trailers: &mut HeaderMap) -> Step<Option<Bytes>> {
        if let Some(data) = self.pending.take() {
            return Ok(Some(data));
        }
        while let Some(frame) = self.incoming.frame().await {
            let frame = match frame {
                Ok(frame) => frame,
                Err(error) if self.ends_by_close && is_end(&error) => break,
                Err(error) => return Err(spoken(Phase::Body, &error)),
            };
            match frame.into_data() {
                Ok(data) => return Ok(Some(data)),
                Err(frame) => *trailers = frame.into_trailers().unwrap_or_default(),
            }
        }
        Ok(None)
    }

    /// Returns the bytes that the connection may buffer while the body is not being read.
    pub(crate) fn read_ahead_bytes(&self) -> usize {
        let most = if self.is_http2 { u64::from(HTTP2_WINDOW) } else { HEAD_LIMIT as u64 };
        self.incoming.size_hint().upper().map_or(most, |left| left.min(most)) as usize
    }
}

/// Whether the connection was closed without a word.
fn is_end(error: &hyper::Error) -> bool {
    io_of(error).is_some_and(|error| error.kind() == io::ErrorKind::UnexpectedEof)
}

fn io_of(error: &hyper::Error) -> Option<&io::Error> {
    let mut cause = error.source();
    while let Some(inner) = cause {
        if let Some(io) = inner.downcast_ref() {
            return Some(io);
        }
        cause = inner.source();
    }
    None
}

/// What an error of the HTTP layer means.
fn spoken(phase: Phase, error: &hyper::Error) -> Stop {
    if let Some(io) = io_of(error) {
        return broken(phase, io);
    }
    if error.is_parse_too_large() {
        return limit_exceeded_error(HEAD_TOO_LARGE);
    }
    if error.is_incomplete_message() || error.is_closed() || error.is_canceled() {
        return failed(
            phase,
            FailureKind::Reset,
            "the connection was closed before the response was complete",
        );
    }
    let detail = match error.source() {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    };
    failed(phase, FailureKind::Protocol, detail)
}

/// How servers begin that speak HTTP/1.0.
const OLD: &[u8] = b"HTTP/1.0";

/// A connection that drops hyper's request, because one has been sent. Then it tells what was heard, and goes on.
///
/// An answer in HTTP/1.0 is read as one in HTTP/1.1: hyper refuses its chunks, which curl reads.
struct AfterRequest {
    heard: Heard,
    written: bool,
    reader: Option<Waker>,
    /// The rest of [`OLD`] with which the answer would go on; empty once its version was read.
    old: &'static [u8],
}

impl AfterRequest {
    fn of(heard: Heard) -> Self {
        Self { heard, written: false, reader: None, old: OLD }
    }

    /// Turns the version of an answer that begins with [`OLD`] into 1.1.
    fn renew(&mut self, read: &mut [u8]) {
        for byte in read {
            match self.old.split_first() {
                Some((expected, rest)) if expected == byte => self.old = rest,
                _ => {
                    self.old = &[];
                    return;
                }
            }
            if self.old.is_empty() {
                *byte = b'1';
                return;
            }
        }
    }
}

impl AsyncRead for AfterRequest {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.written {
            self.reader = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let before = buf.filled().len();
        let Heard { bytes, error, rest } = &mut self.heard;
        if !bytes.is_empty() {
            let count = bytes.len().min(buf.remaining());
            buf.put_slice(bytes.drain(..count).as_slice());
        } else if let Some(error) = error.take() {
            return Poll::Ready(Err(error));
        } else {
            std::task::ready!(Pin::new(rest).poll_read(cx, buf))?;
        }
        self.renew(&mut buf.filled_mut()[before..]);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for AfterRequest {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.written = true;
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
        Poll::Ready(Ok(buf.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// The tasks of one exchange; dropping it ends them.
#[derive(Debug, Default)]
struct Tasks(Arc<Mutex<JoinSet<()>>>);

impl Tasks {
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.0.lock().spawn(task);
    }

    fn executor(&self) -> Executor {
        Executor(Arc::downgrade(&self.0))
    }
}

/// Lets hyper start tasks in the set. Weak, because those tasks hold it themselves.
#[derive(Debug, Clone)]
struct Executor(Weak<Mutex<JoinSet<()>>>);

impl<F> hyper::rt::Executor<F> for Executor
where
    F: Future + Send + 'static,
    F::Output: Send,
{
    fn execute(&self, future: F) {
        if let Some(tasks) = self.0.upgrade() {
            Tasks(tasks).spawn(async move { drop(future.await) });
        }
    }
}
