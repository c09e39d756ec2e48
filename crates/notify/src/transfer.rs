//! One HTTP request that carries a file, or a part of one, in either direction.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use holdfast_types::Timestamp;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::header::{CONTENT_LENGTH, ETAG, HeaderValue};
use hyper::{HeaderMap, Method, Response};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::courier::Courier;
use crate::delivery::{Delivery, cleaned};
use crate::http::{MOST_OF_BODY, Post, broken_off, pause_in};
use crate::secret::Secret;
use crate::tls::authorities_in;
use crate::transfer_error::TransferError;

/// Bytes of an answer that earn it the time limit once more.
const STRIDE: usize = 8 << 20;

/// A request to a server that keeps files.
pub struct FileRequest<'a> {
    /// The method, such as `PUT`.
    pub method: Method,
    /// The URL, which may have a token.
    pub url: Secret,
    /// Further headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
    /// PEM of the authorities that are trusted, if not those of the machine.
    pub ca_pem: Option<&'a str>,
    /// Time for the request and the first 8 MiB of the answer, and again for each further 8 MiB.
    pub limit: Duration,
    /// The most bytes of a successful answer.
    pub most: usize,
    /// The time of the attempt.
    pub at: Timestamp,
}

impl fmt::Debug for FileRequest<'_> {
    /// Leaves out the headers, which carry credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileRequest").field("method", &self.method).finish_non_exhaustive()
    }
}

/// A whole answer to a [`FileRequest`].
#[derive(Debug)]
pub struct FileAnswer {
    /// The status.
    pub status: u16,
    /// The header `ETag`.
    pub etag: Option<HeaderValue>,
    /// The pause that `Retry-After` asks for; zero without one.
    pub pause: Duration,
    /// The body; only its beginning if the status is no success.
    pub body: Vec<u8>,
}

impl Courier {
    /// Opens a TCP connection for another protocol, without a proxy, if the address policy permits.
    pub async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, Delivery> {
        self.http.dialer.connect(host, port).await
    }

    /// Sends a request once, and reads the whole answer. Errors: why there is none.
    pub async fn transfer(&self, request: FileRequest<'_>) -> Result<FileAnswer, Delivery> {
        self.transfer_with_cause(request).await.map_err(|error| error.delivery)
    }

    /// As [`Self::transfer`], for callers that give their own advice about an untrusted server.
    pub async fn transfer_with_cause(
        &self,
        request: FileRequest<'_>,
    ) -> Result<FileAnswer, TransferError> {
        let FileRequest { method, url, headers, body, ca_pem, limit, most, at } = request;
        let post = Post {
            method,
            authorities: authorities_in(ca_pem).map_err(Delivery::Broken)?,
            limit,
            ..Post::bare(url.reveal(), at).map_err(Delivery::Broken)?
        };
        let length = body.len();
        let mut request = post.request().map_err(Delivery::Broken)?.map(|_| Full::new(body));
        request.headers_mut().extend(headers);
        if matches!(post.method, Method::PUT | Method::POST) {
            request.headers_mut().insert(CONTENT_LENGTH, length.into());
        }
        let deadline = Instant::now() + limit;
        let late = |what: &str| Delivery::later(format!("it {what} within {limit:?}"));
        // The connection ends with its task, which ends when the set is dropped.
        let mut connection = JoinSet::new();
        let connected = timeout_at(deadline, self.http.connect(&post, &mut connection)).await;
        let mut sender = connected.map_err(|_| late("did not accept the request"))??;
        let answered = timeout_at(deadline, sender.send_request(request)).await;
        let answered = answered.map_err(|_| late("did not respond"))?;
        let response = answered.map_err(|error| Delivery::unanswered(broken_off(&error)))?;
        if response.status().as_u16() == 407 {
            return Err(crate::proxy::refusal(407).into());
        }
        let mut answer = read(response, deadline, limit, most, at).await?;
        if answer.status >= 300 {
            sender.redact(answer.status, &mut answer.body);
        }
        Ok(answer)
    }
}

async fn read(
    response: Response<Incoming>,
    deadline: Instant,
    limit: Duration,
    most: usize,
    at: Timestamp,
) -> Result<FileAnswer, Delivery> {
    let (head, mut incoming) = response.into_parts();
    let etag = head.headers.get(ETAG).cloned();
    let mut body = Vec::new();
    while head.status.is_success() || body.len() < MOST_OF_BODY {
        let strides = u32::try_from(body.len() / STRIDE).unwrap_or(u32::MAX);
        let frame = timeout_at(deadline + limit.saturating_mul(strides), incoming.frame()).await;
        let slow = |_| Delivery::unanswered(format!("its response did not end within {limit:?}"));
        let Some(frame) = frame.map_err(slow)? else { break };
        let frame = frame.map_err(|error| Delivery::unanswered(broken_off(&error)))?;
        body.extend_from_slice(&frame.into_data().unwrap_or_default());
        if head.status.is_success() && body.len() > most {
            return Err(Delivery::Refused(format!("its response has more than {most} bytes")));
        }
    }
    Ok(FileAnswer { status: head.status.as_u16(), etag, pause: pause_in(&head.headers, at), body })
}

impl Secret {
    /// Hides these secrets in what a server or a program said, and makes it one short line.
    pub fn all_hidden_in(secrets: &[Self], said: &str) -> String {
        cleaned(said.to_owned(), &Vec::from_iter(secrets))
    }
}
