//! One unary call of gRPC, over a connection that the address policy permits.

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper::header::{CONTENT_TYPE, TE, USER_AGENT};
use hyper::{HeaderMap, Request};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::task::JoinSet;
use url::form_urlencoded;

use crate::delivery::Delivery;
use crate::failure_text::RESPONDED;
use crate::http::{Answer, Http, MOST_OF_BODY, Post, add_missing, broken_off, secrets_in};
use crate::outbound::Origin;

/// Bytes before a message: whether it is compressed, and its length.
const PREFIX: usize = 5;
/// Header or trailer with the number of the status.
const STATUS: &str = "grpc-status";
/// Names of the statuses by their number, each with whether another attempt may succeed.
const STATUSES: [(&str, bool); 17] = [
    ("OK", false),
    ("CANCELLED", true),
    ("UNKNOWN", true),
    ("INVALID_ARGUMENT", false),
    ("DEADLINE_EXCEEDED", true),
    ("NOT_FOUND", false),
    ("ALREADY_EXISTS", false),
    ("PERMISSION_DENIED", false),
    ("RESOURCE_EXHAUSTED", true),
    ("FAILED_PRECONDITION", false),
    ("ABORTED", true),
    ("OUT_OF_RANGE", false),
    ("UNIMPLEMENTED", false),
    ("INTERNAL", true),
    ("UNAVAILABLE", true),
    ("DATA_LOSS", false),
    ("UNAUTHENTICATED", false),
];

/// Sends a message to the URL of `post`, with its headers, and returns the message of the answer.
///
/// The server is told `post.limit`, and the caller keeps it. A message that is too long comes back
/// empty, because the call has succeeded. Errors: the outcome if the status is not OK.
pub(crate) async fn unary(http: &Http, post: &Post, message: &[u8]) -> Result<Vec<u8>, Delivery> {
    let headers = http.tls.files.credentials(&Origin::of(&post.url)).await?.headers;
    let called = call(http, post, &headers, message).await;
    called.map_err(|failed| failed.redacted(&secrets_in(&headers)))
}

async fn call(
    http: &Http,
    post: &Post,
    headers: &HeaderMap,
    message: &[u8],
) -> Result<Vec<u8>, Delivery> {
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX).to_be_bytes();
    let framed = Full::new(Bytes::from([&[0_u8][..], &length[..], message].concat()));
    let mut request = Request::post(post.url.as_str())
        .header(CONTENT_TYPE, "application/grpc")
        .header(TE, "trailers")
        .header("grpc-timeout", format!("{}m", post.limit.as_millis()))
        .header(USER_AGENT, "holdfast");
    for (name, value) in &post.headers {
        request = request.header(*name, value.as_bytes());
    }
    // The error could quote the value.
    let odd = |_| {
        Delivery::Broken(
            "the token contains characters that are not valid in an HTTP header".into(),
        )
    };
    let mut request = request.body(framed).map_err(odd)?;
    add_missing(request.headers_mut(), headers);
    let stream = TokioIo::new(http.stream(post, Some(b"h2".as_slice())).await?);
    let shaken = http2::handshake(TokioExecutor::new(), stream).await;
    let (mut sender, driver) = shaken.map_err(|error| Delivery::later(broken_off(&error)))?;
    // The connection ends with its task, which ends when the set is dropped.
    let mut connection = JoinSet::new();
    connection.spawn(async { drop(driver.await) });
    let response = sender.send_request(request).await;
    let (head, body) = response.map_err(|error| Delivery::later(broken_off(&error)))?.into_parts();
    let answer = Answer { status: head.status.as_u16(), ..Answer::default() };
    if !answer.is_success() {
        // That of HTTP counts only without a status of gRPC, as in the answer of a proxy.
        if head.headers.contains_key(STATUS) {
            check_status(&head.headers)?;
        }
        return Err(if answer.is_passing() { answer.later() } else { answer.refused() });
    }
    let (bytes, trailers) = read(body).await?;
    check_status(trailers.as_ref().unwrap_or(&head.headers))?;
    let is_whole = |length: [u8; 4], message: &[u8]| {
        u32::try_from(message.len()) == Ok(u32::from_be_bytes(length))
    };
    match bytes.split_first_chunk::<PREFIX>() {
        Some(_) if bytes.len() > MOST_OF_BODY => Ok(Vec::new()),
        Some((&[0, length @ ..], message)) if is_whole(length, message) => Ok(message.to_vec()),
        _ => Err(Delivery::Refused(
            "its gRPC response must contain exactly one uncompressed message".into(),
        )),
    }
}

/// Reads a body up to its trailers, and keeps one byte more than [`MOST_OF_BODY`] at most.
async fn read(mut body: Incoming) -> Result<(Vec<u8>, Option<HeaderMap>), Delivery> {
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        match frame.map_err(|error| Delivery::later(broken_off(&error)))?.into_data() {
            Ok(data) => {
                let room = MOST_OF_BODY + 1 - bytes.len();
                bytes.extend_from_slice(&data[..room.min(data.len())]);
            }
            Err(frame) => return Ok((bytes, frame.into_trailers().ok())),
        }
    }
    Ok((bytes, None))
}

/// Checks the status of a call. Errors: the outcome if it is not OK.
fn check_status(headers: &HeaderMap) -> Result<(), Delivery> {
    let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let number = header(STATUS).and_then(|number| number.parse::<usize>().ok());
    let Some((name, is_passing)) = number.and_then(|number| STATUSES.get(number)) else {
        return Err(Delivery::later("its response has no gRPC status; check the url"));
    };
    if number == Some(0) {
        return Ok(());
    }
    // The message has percent encoding, in which these signs stand for themselves.
    let said = header("grpc-message").unwrap_or_default();
    let said = said.replace('+', "%2B").replace('&', "%26").replace('=', "%3D");
    let said = form_urlencoded::parse(said.as_bytes()).next();
    let reason = match said {
        Some((said, _)) => format!("it {RESPONDED} {name}: {said}"),
        None => format!("it {RESPONDED} {name}"),
    };
    Err(if *is_passing { Delivery::later(reason) } else { Delivery::Refused(reason) })
}
