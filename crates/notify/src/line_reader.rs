//! A connection whose reads end at the end of a line.
//!
//! lettre reads a line without end, so the connection fails after [`MOST_BYTES`].

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use lettre::transport::smtp::client::AsyncTokioStream;
use tokio::io::{AsyncBufRead as _, AsyncRead, AsyncWrite, BufReader, ReadBuf};

/// The most bytes that a server sends over one connection; below lettre's limit for one response.
const MOST_BYTES: usize = 96 * 1024;

/// A connection that gives its reader one line at a time.
#[derive(Debug)]
pub(crate) struct LineWise<S> {
    stream: BufReader<S>,
    /// Address of the server, if the system still knows it.
    peer: Option<SocketAddr>,
    /// The number of bytes that the server may still send.
    room: usize,
    /// Bytes that the reader gets before those of the server.
    first: &'static [u8],
}

impl<S: AsyncRead> LineWise<S> {
    pub(crate) fn new(stream: S, peer: Option<SocketAddr>) -> Self {
        Self { stream: BufReader::new(stream), peer, room: MOST_BYTES, first: b"" }
    }

    /// Puts a line before those of the server.
    pub(crate) fn behind(self, first: &'static [u8]) -> Self {
        Self { first, ..self }
    }
}

impl<S> AsyncTokioStream for LineWise<S>
where
    S: AsyncRead + AsyncWrite + Send + Sync + Unpin + Debug,
{
    fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.peer.ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for LineWise<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { stream, room, first, .. } = self.get_mut();
        if !first.is_empty() {
            return Pin::new(first).poll_read(context, into);
        }
        let mut stream = Pin::new(stream);
        let read = ready!(stream.as_mut().poll_fill_buf(context))?;
        let line = read.iter().position(|byte| *byte == b'\n').map_or(read.len(), |end| end + 1);
        let taken = line.min(into.remaining());
        let Some(left) = room.checked_sub(taken) else {
            return Poll::Ready(Err(io::Error::other("the server's response is too long")));
        };
        *room = left;
        into.put_slice(&read[..taken]);
        stream.consume(taken);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for LineWise<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[tokio::test]
    async fn a_line_without_end_is_not_read_for_ever() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("it connects");
            while stream.write_all(&[b'x'; 1024]).await.is_ok() {}
        });
        let stream = TcpStream::connect(address).await.expect("it listens");
        let mut server = LineWise::new(stream, None);
        let mut heard = Vec::new();
        server.read_to_end(&mut heard).await.expect_err("it has a bound");
        assert!(heard.len() <= MOST_BYTES, "{}", heard.len());
    }
}
