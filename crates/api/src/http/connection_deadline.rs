//! The deadline of a connection without a client certificate, which protects against slow clients.
//!
//! ```text
//! begins ─▶ a call with a token within 15 s? ──no──▶ closed
//!              ▲       └─yes─▶ 2 min for the next one ──none──▶ closed
//!              └───────────────────┘
//! ```
//!
//! Incoming bytes do not extend it, so an unauthenticated client cannot hold a slot for long.

use std::io::{self, ErrorKind, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until, timeout};

use super::listener::Wire;

/// The time from the begin of a connection to the end of its first call with a token.
const FIRST_CALL: Duration = Duration::from_secs(15);
/// The time from one call with a token to the next.
const NEXT_CALL: Duration = Duration::from_secs(120);

/// The time at which a connection is closed.
#[derive(Debug, Clone)]
pub(crate) struct ConnectionDeadline(Arc<Mutex<Instant>>);

impl ConnectionDeadline {
    fn begin() -> Self {
        Self(Arc::new(Mutex::new(Instant::now() + FIRST_CALL)))
    }

    /// Lets the connection stay for the next call, because a known program made this one.
    pub(crate) fn prolong(&self) {
        *self.0.lock() = Instant::now() + NEXT_CALL;
    }

    /// Keeps the connection open while an authenticated request waits for its response.
    pub(crate) async fn prolong_during<T>(&self, responding: impl Future<Output = T>) -> T {
        let mut responding = pin!(responding);
        loop {
            self.prolong();
            if let Ok(response) = timeout(NEXT_CALL / 2, &mut responding).await {
                return response;
            }
        }
    }

    fn until(&self) -> Instant {
        *self.0.lock()
    }
}

/// A connection that fails when its stay is over.
pub(crate) struct DeadlineStream {
    wire: Box<dyn Wire>,
    stay: ConnectionDeadline,
    /// The time of the next look at the stay. Calls do not move it, so they cost nothing.
    look: Pin<Box<Sleep>>,
}

impl DeadlineStream {
    pub(crate) fn new(wire: Box<dyn Wire>) -> Self {
        let stay = ConnectionDeadline::begin();
        let look = Box::pin(sleep_until(stay.until()));
        Self { wire, stay, look }
    }

    pub(crate) fn stay(&self) -> ConnectionDeadline {
        self.stay.clone()
    }

    /// Returns what was done, or an error if the connection waits although its stay is over.
    fn in_time<T>(
        &mut self,
        done: Poll<io::Result<T>>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<T>> {
        if done.is_ready() {
            return done;
        }
        loop {
            ready!(self.look.as_mut().poll(context));
            let until = self.stay.until();
            if until <= Instant::now() {
                let why = "the connection timed out without an authenticated request";
                return Poll::Ready(Err(io::Error::new(ErrorKind::TimedOut, why)));
            }
            self.look.as_mut().reset(until);
        }
    }
}

impl AsyncRead for DeadlineStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let read = Pin::new(&mut this.wire).poll_read(context, buffer);
        this.in_time(read, context)
    }
}

impl AsyncWrite for DeadlineStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = Pin::new(&mut this.wire).poll_write(context, bytes);
        this.in_time(written, context)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let flushed = Pin::new(&mut this.wire).poll_flush(context);
        this.in_time(flushed, context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let shut = Pin::new(&mut this.wire).poll_shutdown(context);
        this.in_time(shut, context)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = Pin::new(&mut this.wire).poll_write_vectored(context, slices);
        this.in_time(written, context)
    }

    fn is_write_vectored(&self) -> bool {
        self.wire.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
    use tokio::time::sleep;

    use super::*;

    /// Returns how long a caller that sends one byte each second keeps its connection.
    ///
    /// The caller proves after this many seconds who it is.
    async fn kept(known_after: Option<u64>) -> Duration {
        let (mut caller, ours) = duplex(64);
        let mut guest = DeadlineStream::new(Box::new(ours));
        let (stay, begun) = (guest.stay(), Instant::now());
        let dripping = async {
            for second in 0..=u64::MAX {
                if known_after == Some(second) {
                    stay.prolong();
                }
                caller.write_all(b"G").await.expect("it is open");
                sleep(Duration::from_secs(1)).await;
            }
        };
        let reading = async { while guest.read_u8().await.is_ok() {} };
        tokio::select! {
            () = dripping => {}
            () = reading => {}
        }
        begun.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn bytes_alone_do_not_keep_a_connection() {
        let second = Duration::from_secs(1);
        let stranger = kept(None).await;
        assert!((FIRST_CALL..=FIRST_CALL + second).contains(&stranger), "{stranger:?}");
        let (known, limit) = (kept(Some(10)).await, 10 * second + NEXT_CALL);
        assert!((limit..=limit + second).contains(&known), "{known:?}");
    }
}
