//! `ApplyManifests` over HTTP: the body may be a manifest file, and an error lists every problem.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use prost_reflect::{DynamicMessage, MessageDescriptor, Value};
use serde::de::IgnoredAny;
use serde_json::json;
use tonic::Code;

use crate::error::{ApiError, http_status};
use crate::json::{CONTENT_TYPE_JSON, parse};
use crate::query;

pub(crate) const METHOD: &str = "holdfast.v1.ResourceService.ApplyManifests";

/// Reads the request message, or a manifest file with the other fields in the query.
pub(crate) fn parse_request(
    input: MessageDescriptor,
    head: &Parts,
    body: &[u8],
) -> Result<DynamicMessage, ApiError> {
    let query = head.uri.query().unwrap_or_default();
    let mut message = if is_manifest_file(head, body) {
        let text =
            std::str::from_utf8(body).map_err(|_| ApiError::invalid("body", "it is not UTF-8"))?;
        let mut message = query::message(input, url::form_urlencoded::parse(query.as_bytes()))?;
        message.set_field_by_name("manifests", Value::String(text.to_owned()));
        message
    } else if query.is_empty() {
        parse(input, body)?
    } else {
        return Err(ApiError::invalid(
            "query",
            "query parameters require the body to be a valid manifest file",
        ));
    };
    message.set_field_by_name("errors_in_response", Value::Bool(true));
    Ok(message)
}

fn is_manifest_file(head: &Parts, body: &[u8]) -> bool {
    let content_type = head.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    if content_type.is_some_and(|name| name.contains("yaml"))
        || !body.trim_ascii_start().starts_with(b"{")
    {
        return true;
    }
    let mut objects =
        serde_json::Deserializer::from_slice(body).into_iter::<BTreeMap<String, IgnoredAny>>();
    matches!(objects.next(), Some(Ok(keys)) if keys.contains_key("kind") || keys.contains_key("apiVersion"))
}

/// Turns a response with errors into an HTTP error, which keeps the response's fields.
pub(crate) fn to_error_response(
    response: &DynamicMessage,
    written: &[u8],
) -> Result<Option<Response>, ApiError> {
    if !response.has_field_by_name("errors") {
        return Ok(None);
    }
    let mut body: serde_json::Value =
        serde_json::from_slice(written).map_err(ApiError::internal)?;
    let first = body["errors"][0].clone();
    for key in ["reason", "message", "next_step"] {
        body[key] = first[key].clone();
    }
    body["details"] = json!({});
    let code = first["code"].as_i64().and_then(|code| i32::try_from(code).ok());
    let status = match first["reason"].as_str().unwrap_or_default() {
        "RATE_LIMITED" | "QUOTA_RATE_LIMITED" => StatusCode::TOO_MANY_REQUESTS,
        reason => http_status(code.map_or(Code::Internal, Code::from), reason, false),
    };
    Ok(Some((status, [(CONTENT_TYPE, CONTENT_TYPE_JSON)], body.to_string()).into_response()))
}
