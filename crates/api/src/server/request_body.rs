//! Time and memory limits for incoming request bodies.
//!
//! ```text
//! length of a message is known ─▶ room for it? ──no──▶ refused before it arrives
//!                                   └─yes─▶ held until the next message, or the answer
//! ```
//!
//! The full length is reserved up front, so partial requests cannot deadlock on memory. Once a
//! message has arrived, the size of its lists is added before it is decoded. Heartbeat
//! streams may idle between messages, and are too small to count.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use holdfast_wire::shares::{ClientShare, ClientShares, Full};
use hyper::body::{Body as HttpBody, Bytes, Frame, SizeHint};
use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep_until};
use tonic::body::Body;
use tonic::codegen::http::Uri;
use tonic::{Code, Status};

use crate::server::MAX_REQUEST_BYTES;
use crate::server::caller::Client;
use crate::server::decoded_size;
use crate::server::refusal::Refusal;

/// How long a message may take to arrive, and how long the next one or the end may be awaited.
pub(crate) const ARRIVAL: Duration = Duration::from_secs(30);
/// Bytes of requests that are not answered, of all clients and of one.
pub(crate) const REQUEST_BYTES: (usize, usize) = (256 << 20, 64 << 20);
/// The largest heartbeat.
pub(crate) const MAX_HEARTBEAT_BYTES: usize = 4096;
/// Shorter messages count only with their length.
const MIN_ESTIMATED_BYTES: usize = 1024;

/// The memory that requests hold.
#[derive(Debug, Clone)]
pub(crate) struct Memory(Arc<ClientShares<Client>>);

impl Default for Memory {
    fn default() -> Self {
        Self(ClientShares::new(REQUEST_BYTES.0, REQUEST_BYTES.1))
    }
}

/// What one request holds of it: by its body, and by whoever answers.
pub(crate) type Hold = Arc<Mutex<Option<ClientShare<Client>>>>;

/// The body of a request that is held to its time and its share of memory.
#[derive(Debug)]
pub(crate) struct Arriving {
    body: Body,
    uri: Uri,
    client: Client,
    /// `None` for heartbeats.
    memory: Option<(Memory, Hold)>,
    cut: Cut,
    /// When it is late; `None` while it may rest.
    until: Option<Instant>,
    alarm: Option<Pin<Box<Sleep>>>,
}

impl Arriving {
    /// A request that begins now.
    pub(crate) fn request(
        body: Body,
        uri: Uri,
        client: Client,
        memory: Memory,
        hold: Hold,
    ) -> Self {
        let until = Some(Instant::now() + ARRIVAL);
        let memory = Some((memory, hold));
        Self { body, uri, client, memory, cut: Cut::default(), until, alarm: None }
    }

    /// Heartbeats that begin now.
    pub(crate) fn heartbeats(body: Body, uri: Uri, client: Client) -> Self {
        Self { body, uri, client, memory: None, cut: Cut::default(), until: None, alarm: None }
    }

    /// Takes note of what has arrived. Errors: there is no room for what follows.
    fn take(&mut self, data: &[u8]) -> Result<(), Refusal> {
        let between = self.cut.is_between();
        let begun = self.cut.read(data, &mut |event| match (event, &self.memory) {
            (BodyEvent::Begins(length), None) => check_heartbeat(length),
            (BodyEvent::Arrived(_), None) => Ok(()),
            // The decoder refuses such a message without buffering it.
            (BodyEvent::Begins(length), Some(_)) if length > MAX_REQUEST_BYTES => Ok(()),
            (BodyEvent::Begins(length), Some((memory, hold))) => {
                reserve(memory, hold, &self.client, length)
            }
            (BodyEvent::Arrived(message), Some((memory, hold))) => {
                reserve(memory, hold, &self.client, estimate_decoded_size(&self.uri, &message)?)
            }
        })?;
        let ended = self.cut.is_between();
        if ended && self.memory.is_none() {
            self.until = None;
        } else if ended || begun || between {
            self.until = Some(Instant::now() + ARRIVAL);
        }
        Ok(())
    }

    fn poll_late(&mut self, context: &mut Context<'_>) -> Poll<Refusal> {
        let Some(until) = self.until else {
            self.alarm = None;
            return Poll::Pending;
        };
        let alarm = self.alarm.get_or_insert_with(|| Box::pin(sleep_until(until)));
        if alarm.deadline() != until {
            alarm.as_mut().reset(until);
        }
        ready!(alarm.as_mut().poll(context));
        Poll::Ready(Refusal::new(
            Code::Unavailable,
            "TOO_LATE",
            format!("the request did not arrive within {} s", ARRIVAL.as_secs()),
            "send it again; if this persists, check the network",
        ))
    }
}

fn check_heartbeat(length: usize) -> Result<(), Refusal> {
    if length <= MAX_HEARTBEAT_BYTES {
        return Ok(());
    }
    Err(Refusal::new(
        Code::OutOfRange,
        "REQUEST_TOO_LARGE",
        format!("a heartbeat is limited to {MAX_HEARTBEAT_BYTES} bytes, but this one has {length}"),
        "specify one service, endpoint and check per heartbeat",
    ))
}

/// Returns the memory that a message needs once decoded. Errors: no client may hold that much.
fn estimate_decoded_size(uri: &Uri, message: &[u8]) -> Result<usize, Refusal> {
    let bytes = message.len() + decoded_size::estimate_request_bytes(uri.path(), message);
    if bytes <= REQUEST_BYTES.1 {
        return Ok(bytes);
    }
    Err(Refusal::new(
        Code::OutOfRange,
        "REQUEST_TOO_LARGE",
        format!("the request has too many list entries to fit into {} MiB", REQUEST_BYTES.1 >> 20),
        "split it into several smaller requests",
    ))
}

/// Holds room for a message in the place of the one before it. Errors: there is none.
fn reserve(memory: &Memory, hold: &Hold, client: &Client, length: usize) -> Result<(), Refusal> {
    let mut held = hold.lock();
    *held = None;
    let share = memory.0.take(client.clone(), length).map_err(|full| {
        let message = match full {
            Full::Holder => format!(
                "requests from {client} are using {} MiB on this agent, which is the limit \
                 for one client",
                memory.0.each() >> 20
            ),
            Full::Total => {
                format!(
                    "requests are using {} MiB on this agent, which is the limit",
                    memory.0.total() >> 20
                )
            }
        };
        let refusal = Refusal::new(
            Code::ResourceExhausted,
            "TOO_MUCH_AT_ONCE",
            message,
            "retry when other requests have finished",
        );
        refusal.after(Duration::from_secs(1))
    })?;
    *held = Some(share);
    Ok(())
}

impl HttpBody for Arriving {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        match Pin::new(&mut this.body).poll_frame(context) {
            Poll::Pending => this.poll_late(context).map(|late| Some(Err(late.into()))),
            Poll::Ready(Some(Ok(frame))) => {
                let taken = frame.data_ref().map_or(Ok(()), |data| this.take(data));
                Poll::Ready(Some(taken.map(|()| frame).map_err(Status::from)))
            }
            ended => ended,
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Progress of one message of a body.
enum BodyEvent {
    /// Its length is known.
    Begins(usize),
    /// It is complete, and long enough for its decoded size to count.
    Arrived(Vec<u8>),
}

/// Where a body is among its messages: each begins with a flag and four bytes of length.
#[derive(Debug, Default)]
struct Cut {
    head: [u8; 5],
    /// Bytes of the head that are known; 0 between two messages.
    known: usize,
    /// Bytes of the message that are to come, once its head is known.
    left: usize,
    /// The message so far, if it will be reported as [`BodyEvent::Arrived`].
    copy: Option<Vec<u8>>,
}

impl Cut {
    fn is_between(&self) -> bool {
        self.known == 0
    }

    /// Reads further bytes and reports their events. Returns `true` if a message began.
    fn read(
        &mut self,
        mut data: &[u8],
        report: &mut dyn FnMut(BodyEvent) -> Result<(), Refusal>,
    ) -> Result<bool, Refusal> {
        let mut begun = false;
        while let Some(first) = data.first() {
            if self.known < self.head.len() {
                self.head[self.known] = *first;
                self.known += 1;
                data = &data[1..];
                if self.known < self.head.len() {
                    continue;
                }
                let [_, length @ ..] = self.head;
                self.left = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
                report(BodyEvent::Begins(self.left))?;
                self.copy =
                    (MIN_ESTIMATED_BYTES..=MAX_REQUEST_BYTES).contains(&self.left).then(Vec::new);
                begun = true;
            }
            let taken = self.left.min(data.len());
            self.left -= taken;
            if let Some(copy) = &mut self.copy {
                copy.extend_from_slice(&data[..taken]);
            }
            data = &data[taken..];
            if self.left == 0 {
                self.known = 0;
                self.copy.take().map_or(Ok(()), |message| report(BodyEvent::Arrived(message)))?;
            }
        }
        Ok(begun)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lengths of the messages that begin in pieces of this size.
    fn lengths(data: &[u8], piece: usize) -> (Vec<usize>, bool) {
        let (mut cut, mut found) = (Cut::default(), Vec::new());
        for piece in data.chunks(piece) {
            let mut note = |event| {
                found.push(match event {
                    BodyEvent::Begins(length) => length,
                    BodyEvent::Arrived(message) => message.len(),
                });
                Ok(())
            };
            cut.read(piece, &mut note).expect("nothing is refused");
        }
        (found, cut.is_between())
    }

    #[test]
    fn a_long_message_is_reported_again_when_it_is_complete() {
        let data = [&[0, 0, 0, 4, 0][..], &[7; 1024], &[0; 5]].concat();
        for piece in [1, 100, data.len()] {
            assert_eq!(lengths(&data, piece), (vec![1024, 1024, 0], true), "{piece}");
        }
    }

    #[test]
    fn messages_are_told_apart_however_they_are_cut() {
        let data = [&[0, 0, 0, 0, 3, 7, 7, 7][..], &[0; 5], &[0, 0, 0, 1, 0, 9]].concat();
        for piece in 1..=data.len() {
            assert_eq!(lengths(&data, piece), (vec![3, 0, 256], false), "{piece}");
            assert_eq!(lengths(&data[..13], piece), (vec![3, 0], true), "{piece}");
        }
    }
}
