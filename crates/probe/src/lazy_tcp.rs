//! A TCP connection that the runtime watches only once a probe has to wait for it.
//!
//! To watch a socket costs two system calls. A probe whose answer is there at its first read needs neither.
//!
//! Invariant: only one read passes the runtime by. So a peer that never stops talking cannot keep a thread.

use std::io::{self, Read as _};
use std::pin::Pin;
use std::task::{Context, Poll};

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// A connection without TLS.
#[derive(Debug)]
pub(crate) struct Plain {
    /// The socket until it is watched. It does not block.
    unwatched: Option<std::net::TcpStream>,
    watched: Option<TcpStream>,
    has_read: bool,
}

impl From<TcpStream> for Plain {
    fn from(stream: TcpStream) -> Self {
        Self { unwatched: None, watched: Some(stream), has_read: false }
    }
}

impl Plain {
    /// Takes an established connection that does not block.
    pub(crate) fn unwatched(stream: std::net::TcpStream) -> Self {
        Self { unwatched: Some(stream), watched: None, has_read: false }
    }

    /// The socket; `None` if the runtime could not watch it, which has closed it.
    pub(crate) fn socket(&self) -> Option<SockRef<'_>> {
        let unwatched = self.unwatched.as_ref().map(SockRef::from);
        unwatched.or_else(|| self.watched.as_ref().map(SockRef::from))
    }

    /// Has the runtime watch the socket from now on.
    pub(crate) fn watched(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        if let Some(stream) = self.unwatched.take() {
            self.watched = Some(TcpStream::from_std(stream)?);
        }
        self.watched.as_mut().map(Pin::new).ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}

impl AsyncRead for Plain {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let is_first = !std::mem::replace(&mut this.has_read, true);
        if let Some(stream) = this.unwatched.as_mut().filter(|_| is_first) {
            match stream.read(buf.initialize_unfilled()) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                read => return Poll::Ready(read.map(|count| buf.advance(count))),
            }
        }
        this.watched()?.poll_read(cx, buf)
    }
}

impl AsyncWrite for Plain {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().watched()?.poll_write(cx, buf)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().watched()?.poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use futures_util::FutureExt as _;
    use tokio::io::AsyncReadExt as _;

    use super::*;

    /// A connection whose peer has said this, and that peer.
    fn hearing(said: &[u8]) -> (Plain, std::net::TcpStream) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let stream = std::net::TcpStream::connect(listener.local_addr().expect("bound"));
        let (stream, (mut peer, _)) =
            (stream.expect("it listens"), listener.accept().expect("one has come"));
        if !said.is_empty() {
            peer.write_all(said).expect("it is open");
            stream.peek(&mut [0]).expect("it arrives");
        }
        stream.set_nonblocking(true).expect("supported");
        (Plain::unwatched(stream), peer)
    }

    #[tokio::test]
    async fn only_the_first_read_passes_the_runtime_by() {
        let (mut plain, _peer) = hearing(b"ab");
        assert_eq!((plain.read_u8().await.ok(), plain.watched.is_some()), (Some(b'a'), false));
        assert_eq!((plain.read_u8().await.ok(), plain.watched.is_some()), (Some(b'b'), true));
    }

    #[tokio::test]
    async fn a_late_answer_is_waited_for() {
        let (mut plain, mut peer) = hearing(b"");
        assert!(plain.read_u8().now_or_never().is_none());
        peer.write_all(b"a").expect("it is open");
        assert_eq!(plain.read_u8().await.ok(), Some(b'a'));
    }
}
