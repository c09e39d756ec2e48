//! Builds the request message from a query or a body, with its request id and its place in a stream.

use std::time::Duration;

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method as Verb, StatusCode};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use prost_reflect::{DynamicMessage, Value};
use sha2::{Digest as _, Sha256};
use tokio::time::timeout;
use uuid::Uuid;

use crate::error::ApiError;
use crate::methods::Method;
use crate::{json, manifests, query, weights};

/// The largest request body.
pub const MAX_BODY_BYTES: usize = 2 * 1024 * 1024;
/// The time for a body to arrive.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// How much more of an oversized body is read, and for how long.
const MAX_DISCARDED_BYTES: usize = 32 * 1024 * 1024;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);
/// Windows tools put it before UTF-8.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
pub(crate) const IDEMPOTENCY_KEY: &str = "idempotency-key";
pub(crate) const LAST_EVENT_ID: &str = "last-event-id";

/// Reads the message of a GET from its query, and that of a POST from its body.
///
/// The content type is ignored, so that `curl -d` needs no further option.
pub(crate) async fn message(
    method: &Method,
    head: &Parts,
    body: Body,
) -> Result<DynamicMessage, ApiError> {
    let (input, query) = (method.rpc.input(), head.uri.query().unwrap_or_default());
    let body = collect(body).await?;
    let body = body.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&body[..]);
    let mut message = match head.method == Verb::GET {
        true if body.is_empty() => {
            query::message(input, url::form_urlencoded::parse(query.as_bytes()))?
        }
        true => return Err(ApiError::invalid("body", "GET takes query parameters; use POST")),
        false if method.rpc.full_name() == manifests::METHOD => {
            return manifests::parse_request(input, head, body);
        }
        false if query.is_empty() => json::parse(input, body)?,
        false => return Err(ApiError::invalid("query", "POST takes its fields in the body")),
    };
    weights::fill(&mut message, body);
    if let (Some(cursor), Some(last)) = (method.cursor(), head.headers.get(LAST_EVENT_ID)) {
        let last = last.to_str().ok().and_then(|text| text.parse().ok());
        let last =
            last.ok_or_else(|| ApiError::invalid(LAST_EVENT_ID, "it is not a valid event ID"))?;
        message.set_field_by_name(cursor.request, Value::U64(last));
    }
    Ok(message)
}

async fn collect(mut body: Body) -> Result<bytes::Bytes, ApiError> {
    let collected = timeout(BODY_TIMEOUT, Limited::new(&mut body, MAX_BODY_BYTES).collect()).await;
    match collected {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => {
            discard(body).await;
            Err(ApiError::new(
                StatusCode::PAYLOAD_TOO_LARGE,
                "REQUEST_TOO_LARGE",
                format!("the body has more than {MAX_BODY_BYTES} bytes"),
                "split the request; apply a large zone with `holdfast apply` or gRPC",
            ))
        }
        Ok(Err(error)) => Err(ApiError::invalid("body", error)),
        Err(_) => Err(ApiError::new(
            StatusCode::REQUEST_TIMEOUT,
            "REQUEST_TIMEOUT",
            format!("the body did not arrive within {} s", BODY_TIMEOUT.as_secs()),
            "send the request again",
        )),
    }
}

/// Reads the rest of a refused body. Closing a socket with unread data resets the connection, and
/// the client would lose the response.
async fn discard(body: Body) {
    let mut rest = Limited::new(body, MAX_DISCARDED_BYTES);
    let reading = async { while rest.frame().await.is_some_and(|frame| frame.is_ok()) {} };
    // A slow client gets its response anyway.
    let _ = timeout(DISCARD_TIMEOUT, reading).await;
}

/// Gives a change its request id, and returns it: the message's own, that of the idempotency key,
/// or a random one. Errors: the message and the key name different ones.
pub(crate) fn assign_id(
    method: &Method,
    message: &mut DynamicMessage,
    headers: &HeaderMap,
    caller: &str,
) -> Result<Option<String>, ApiError> {
    let Some(id) = method.request_id_path().and_then(|path| text_at(message, path)) else {
        return Ok(None);
    };
    let key = headers.get(IDEMPOTENCY_KEY).filter(|key| !key.is_empty());
    let key = key.map(|key| id_of_key(key.as_bytes(), caller));
    if id.is_empty() {
        *id = key.unwrap_or_else(Uuid::new_v4).to_string();
    } else if key.is_some_and(|key| Uuid::try_parse(id) != Ok(key)) {
        return Err(ApiError::invalid(
            IDEMPOTENCY_KEY,
            "it differs from request_id; send only one",
        ));
    }
    Ok(Some(id.clone()))
}

fn text_at<'a>(message: &'a mut DynamicMessage, path: &[&str]) -> Option<&'a mut String> {
    let (first, rest) = path.split_first()?;
    match message.get_field_by_name_mut(first)? {
        Value::Message(inner) => text_at(inner, rest),
        value => value.as_string_mut(),
    }
}

/// Request ids are shared by all callers, so a key that is not a UUID is hashed with its caller.
fn id_of_key(key: &[u8], caller: &str) -> Uuid {
    Uuid::try_parse_ascii(key).unwrap_or_else(|_| {
        let hash =
            Sha256::new().chain_update(caller).chain_update([0]).chain_update(key).finalize();
        uuid::Builder::from_custom_bytes(std::array::from_fn(|place| hash[place])).into_uuid()
    })
}

#[cfg(test)]
mod tests {
    use axum::http::Request;
    use holdfast_proto::v1 as pb;

    use super::*;
    use crate::methods::METHODS;

    async fn read(request: Request<impl Into<Body>>) -> Result<DynamicMessage, String> {
        let (head, body) = request.into_parts();
        message(&METHODS[head.uri.path()], &head, body.into()).await.map_err(|it| it.to_json())
    }

    fn request(verb: &str, uri: &str, body: impl Into<Body>) -> Request<Body> {
        let request = Request::builder().method(verb).uri(format!("/v1/{uri}"));
        request.body(body.into()).expect("a request")
    }

    #[tokio::test]
    async fn a_query_sets_nested_fields_and_the_last_event_id_overrides_it() {
        let uri = "AuditService/TailRecords?filter.kind=token.*&filter.fromMs=5&after_sequence=1";
        let mut get = request("GET", uri, "");
        get.headers_mut().insert(LAST_EVENT_ID, 9.into());
        let message: pb::TailRecordsRequest =
            read(get).await.expect("valid").transcode_to().expect("its type");
        let filter = message.filter.expect("a filter");
        assert_eq!((&*filter.kind, filter.from_ms), ("token.*", Some(5)));
        assert_eq!(message.after_sequence, Some(9));
    }

    #[tokio::test]
    async fn a_registration_without_a_weight_has_weight_one() {
        let body = concat!("\u{feff}", r#"{"endpoint":{"name":"a"}}"#);
        let one = read(request("POST", "RegistryService/RegisterEndpoint", body)).await;
        let one: pb::RegisterEndpointRequest =
            one.expect("valid").transcode_to().expect("its type");
        assert_eq!(one.endpoint.map(|it| it.weight), Some(1));

        let body = r#"{"endpoints":[
            {"endpoint":{"weight":0}}, {"endpoint":{}}, {"endpoint":{"weight":7}}, {}
        ]}"#;
        let all = read(request("POST", "RegistryService/RegisterLeased", body)).await;
        let all: pb::RegisterLeasedRequest = all.expect("valid").transcode_to().expect("its type");
        let weights = all.endpoints.into_iter().map(|one| one.endpoint.map(|it| it.weight));
        assert_eq!(Vec::from_iter(weights), [Some(0), Some(1), Some(7), None]);
    }

    #[tokio::test]
    async fn an_error_names_the_field() {
        let register = "RegistryService/RegisterEndpoint";
        let deep = format!(r#"{{"resource":{{"spec":{{"a":{}"#, "[".repeat(100_000));
        let large = " ".repeat(MAX_BODY_BYTES + 1);
        for (verb, uri, body, expected) in [
            ("POST", register, r#"{"endpoint":{"port":"x"}}"#, "endpoint.port: "),
            ("POST", register, r#"{"servce":"shop"}"#, "servce"),
            ("POST", register, "{} {}", "body: trailing characters"),
            ("POST", register, "service=shop", "body: it is a form"),
            ("POST", register, "'{}'", "single quote"),
            ("POST", register, "{\0}\0", "UTF-16"),
            ("POST", register, r#"{"endpoint":{"name":"a","name":"b"}}"#, "more than once"),
            ("POST", register, &large, "REQUEST_TOO_LARGE"),
            ("POST", "ResourceService/ApplyResource", &deep, "recursion limit exceeded"),
            ("POST", "RegistryService/ApplyService?validate_only=true", "{}", "query: "),
            ("GET", "StatusService/GetStatus", "{}", "GET takes query parameters"),
            ("GET", "RegistryService/ListServices?consistency=x", "", "CONSISTENCY_STALE"),
            ("GET", "RegistryService/ListServices?page_size=-1", "", "page_size: "),
            ("GET", "RegistryService/ListServices?page_size=1&pageSize=2", "", "more than once"),
            ("GET", "RegistryService/ListServices?page_size.x=1", "", "has no fields"),
            ("GET", "AuditService/ListRecords?filter=x", "", "it is an object"),
        ] {
            let error = read(request(verb, uri, body.to_owned())).await.expect_err("invalid");
            assert!(error.contains(expected), "{uri}: {error}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_that_never_ends_is_refused() {
        let endless = Body::from_stream(futures_util::stream::pending::<std::io::Result<String>>());
        let error = read(request("POST", "StatusService/GetStatus", endless)).await;
        assert!(error.expect_err("it is late").contains("REQUEST_TIMEOUT"));
    }

    #[tokio::test(start_paused = true)]
    async fn an_oversized_body_is_read_to_its_end_within_a_limit() {
        for (megabytes, expected) in [(8, 8), (1000, 36)] {
            let (sender, taken) = std::sync::mpsc::channel();
            let chunks = (0..megabytes).map(move |_| sender.send(()).map(|()| vec![b' '; 1 << 20]));
            let refusal = collect(Body::from_stream(futures_util::stream::iter(chunks))).await;
            assert!(refusal.expect_err("too large").to_json().contains("REQUEST_TOO_LARGE"));
            assert_eq!(taken.try_iter().count(), expected);
        }
    }

    #[test]
    fn an_idempotency_key_gives_each_caller_its_own_stable_id() {
        let id = |name: &str, body: &str, key: &str, caller: &str| {
            let method = &METHODS[&format!("/v1/RegistryService/{name}")];
            let mut message = json::parse(method.rpc.input(), body.as_bytes()).expect("valid");
            let mut headers = HeaderMap::new();
            headers.insert(IDEMPOTENCY_KEY, key.parse().expect("a header"));
            assign_id(method, &mut message, &headers, caller).ok()
        };
        let of = |key, caller| id("DeleteZone", "", key, caller).flatten().expect("an id");
        assert_eq!(of("build-7", "ci"), of("build-7", "ci"));
        assert_ne!(of("build-7", "ci"), of("build-7", "cd"));
        assert_ne!(of("", "ci"), of("", "ci"));
        let uuid = Uuid::new_v4().to_string();
        assert_eq!(id("ApplyLargeZone", "", &uuid, "ci"), Some(Some(uuid.clone())));
        assert_eq!(id("DeleteZone", &format!(r#"{{"request_id":"{uuid}"}}"#), "other", "ci"), None);
        assert_eq!(id("GetZone", "", "build-7", "ci"), Some(None));
    }
}
