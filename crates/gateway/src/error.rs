//! Errors as JSON, with the HTTP status that corresponds to their gRPC code.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use holdfast_proto::error_message::without_next_step;
use serde_json::json;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use crate::headers;
use crate::json::CONTENT_TYPE_JSON;

/// The delay after a 503 that names none.
const DEFAULT_RETRY: Duration = Duration::from_secs(1);

/// An error response.
#[derive(Debug)]
pub(crate) struct ApiError(Box<Parts>);

#[derive(Debug)]
struct Parts {
    status: StatusCode,
    reason: String,
    message: String,
    next_step: String,
    details: BTreeMap<String, String>,
    headers: HeaderMap,
}

impl ApiError {
    pub(crate) fn new(
        status: StatusCode,
        reason: &str,
        message: impl Into<String>,
        next_step: impl Into<String>,
    ) -> Self {
        Self(Box::new(Parts {
            status,
            reason: reason.to_owned(),
            message: message.into(),
            next_step: next_step.into(),
            details: BTreeMap::new(),
            headers: HeaderMap::new(),
        }))
    }

    /// Creates the error for an invalid field, query parameter or header.
    pub(crate) fn invalid(field: &str, problem: impl std::fmt::Display) -> Self {
        // Both may quote the request.
        let (field, problem) = (format!("{field:.200}"), problem.to_string());
        let mut error = Self::new(
            StatusCode::BAD_REQUEST,
            "INVALID_ARGUMENT",
            format!("{field}: {problem:.500}"),
            "correct the request; /v1/openapi.json describes it",
        );
        error.0.details.insert("field".to_owned(), field);
        error
    }

    /// Creates the error for a response that cannot be translated.
    pub(crate) fn internal(problem: impl std::fmt::Display) -> Self {
        Status::internal(format!("the response cannot be written as JSON: {problem}")).into()
    }

    pub(crate) fn to_json(&self) -> String {
        let Parts { reason, message, next_step, details, .. } = &*self.0;
        json!({ "reason": reason, "message": message, "next_step": next_step, "details": details })
            .to_string()
    }
}

impl From<Status> for ApiError {
    fn from(status: Status) -> Self {
        let found = status.get_error_details();
        let info = found.error_info();
        let mut details: BTreeMap<_, _> = info.iter().flat_map(|it| it.metadata.clone()).collect();
        let (default_reason, default_step) = defaults(status.code());
        let reason = info.map_or(default_reason, |info| &info.reason).to_owned();
        let next_step = details.remove("next_step").unwrap_or_else(|| default_step.to_owned());
        let message = without_next_step(status.message(), &next_step).to_owned();
        if let Some(violation) = found.bad_request().and_then(|it| it.field_violations.first()) {
            details.insert("field".to_owned(), violation.field.clone());
        }
        let delay = found.retry_info().and_then(|info| info.retry_delay);
        let code = http_status(status.code(), &reason, delay.is_some());
        let mut headers = headers::of_response(status.metadata());
        if let Some(delay) = delay.or((status.code() == Code::Unavailable).then_some(DEFAULT_RETRY))
        {
            let seconds = delay.as_secs() + u64::from(delay.subsec_nanos() > 0);
            headers.insert(RETRY_AFTER, seconds.into());
        }
        if code == StatusCode::UNAUTHORIZED {
            headers.entry(WWW_AUTHENTICATE).or_insert(HeaderValue::from_static("Bearer"));
        }
        Self(Box::new(Parts { status: code, reason, message, next_step, details, headers }))
    }
}

/// Returns the reason and next step of an error that the transport raised.
fn defaults(code: Code) -> (&'static str, &'static str) {
    const RETRY: &str = "retry with the same Idempotency-Key, which applies a change only once";
    match code {
        Code::Cancelled | Code::DeadlineExceeded => ("DEADLINE_EXCEEDED", RETRY),
        Code::Unavailable | Code::Unknown => ("OUTCOME_UNKNOWN", RETRY),
        Code::OutOfRange => ("RESPONSE_TOO_LARGE", "ask for a smaller page, or use gRPC"),
        _ => ("INTERNAL", "report it with the version that `holdfast --version` prints"),
    }
}

pub(crate) fn http_status(code: Code, reason: &str, has_delay: bool) -> StatusCode {
    match code {
        _ if reason == "REQUEST_TOO_LARGE" => StatusCode::PAYLOAD_TOO_LARGE,
        Code::InvalidArgument | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::ResourceExhausted if has_delay => StatusCode::TOO_MANY_REQUESTS,
        // Waiting does not make room under a quota, and clients retry after a 429.
        Code::ResourceExhausted
        | Code::AlreadyExists
        | Code::Aborted
        | Code::FailedPrecondition => StatusCode::CONFLICT,
        Code::Unavailable | Code::Unknown => StatusCode::SERVICE_UNAVAILABLE,
        Code::Cancelled | Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::Ok | Code::Internal | Code::DataLoss | Code::Unimplemented => {
            StatusCode::INTERNAL_SERVER_ERROR
        }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let body = self.to_json();
        (self.0.status, self.0.headers, [(CONTENT_TYPE, CONTENT_TYPE_JSON)], body).into_response()
    }
}

/// Returns the HTTP response for a gRPC error.
pub fn error_response(status: Status) -> Response {
    ApiError::from(status).into_response()
}

#[cfg(test)]
mod tests {
    use tonic_types::ErrorDetails;

    use super::*;

    fn refused(code: Code, delay: Option<Duration>) -> ApiError {
        let facts = [("next_step", "wait"), ("leader", "eu-1")];
        let facts = facts.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let mut details = ErrorDetails::with_error_info("BUSY", "holdfast", facts);
        if delay.is_some() {
            details.set_retry_info(delay);
        }
        Status::with_error_details(code, "it is busy; wait", details).into()
    }

    #[test]
    fn the_next_step_is_separate_from_the_message() {
        assert_eq!(
            refused(Code::Aborted, None).to_json(),
            r#"{"reason":"BUSY","message":"it is busy","next_step":"wait","details":{"leader":"eu-1"}}"#
        );
    }

    #[test]
    fn only_errors_that_pass_invite_a_retry() {
        for (code, delay, status, retry_after) in [
            (Code::ResourceExhausted, Some(Duration::from_millis(1200)), 429, Some("2")),
            (Code::ResourceExhausted, None, 409, None),
            (Code::Unavailable, None, 503, Some("1")),
            (Code::FailedPrecondition, None, 409, None),
        ] {
            let response = refused(code, delay).into_response();
            let header = response.headers().get(RETRY_AFTER).and_then(|it| it.to_str().ok());
            assert_eq!((response.status().as_u16(), header), (status, retry_after), "{code:?}");
        }
    }
}
