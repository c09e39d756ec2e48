//! What an S3 server refuses, in words that name the cause and the next step.

use std::error::Error;

use url::{Position, Url};

use super::StoreFailureKind::{Absent, Lasting, Passing};
use super::{StoreFailure, StoreFailureKind};
use crate::failure_text::RESPONDED;
use crate::{Delivery, FileAnswer, Secret};

const PERMISSIONS_ADVICE: &str =
    "allow the credentials to put, get, list and delete under this prefix";
const CREDENTIALS: &str = "check the credentials";
const REGION: &str = "check `region` and `endpoint`";
const CLOCK_ADVICE: &str = "correct the clock of this host";
/// How some servers deny a request for its time, without a code for that.
const UNTIMELY: [&str; 3] = ["Request has expired", "not yet valid", "not valid yet"];
const FREE_SPACE_ADVICE: &str = "free up space there, or keep fewer files";
const ROLE: &str = "check the role, its trust policy and `credentials`";

/// The server that a request goes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Peer {
    Bucket,
    /// The service that issues the credentials of a role.
    Issuer,
}

/// A failed request, as the transport passes it through the library.
#[derive(Debug, thiserror::Error)]
#[error("{failure}")]
pub(super) struct RequestError {
    #[source]
    pub(super) failure: StoreFailure,
    /// The bucket accepts the credentials, but they lack the permission for this request.
    is_denied: bool,
}

impl From<StoreFailure> for RequestError {
    fn from(failure: StoreFailure) -> Self {
        Self { failure, is_denied: false }
    }
}

/// Returns the transport's failure behind an error of the library, if there is one.
pub fn cause(error: &(dyn Error + 'static)) -> Option<StoreFailure> {
    error.downcast_ref::<StoreFailure>().cloned().or_else(|| cause(error.source()?))
}

/// Converts an error of a request to the bucket.
pub fn failure(error: object_store::Error) -> StoreFailure {
    match error {
        object_store::Error::InvalidPath { .. } => Lasting.because(
            "an object key has a control character or an empty segment; remove it from this prefix",
        ),
        error => cause(&error).unwrap_or_else(not_s3),
    }
}

/// Converts an error of a credential provider, whose own text could quote the credentials.
pub fn no_credentials(error: object_store::Error) -> StoreFailure {
    let invalid = || Lasting.because(format!("its URL, token or response is invalid; {ROLE}"));
    let StoreFailure { kind, why } = cause(&error).unwrap_or_else(invalid);
    kind.because(format!("the credential service failed: {why}"))
}

/// Returns the error that an answer is, if it is one.
///
/// A server that completes an upload says 200 first, and may name an error later. So the body
/// counts too if `is_xml`.
pub(super) fn refusal(
    peer: Peer,
    answer: &FileAnswer,
    is_xml: bool,
    hidden: &[Secret],
) -> Option<RequestError> {
    let is_success = matches!(answer.status, 200..=299);
    if is_success && !is_xml {
        return None;
    }
    let text = String::from_utf8_lossy(&answer.body);
    if is_success && !text.contains("<Error>") {
        return None;
    }
    // The other elements quote the signed request.
    let (code, message) = (element(&text, "Code"), element(&text, "Message"));
    let specific = match code {
        "AccessDenied" if UNTIMELY.iter().any(|words| message.contains(words)) => {
            Some((Lasting, CLOCK_ADVICE))
        }
        _ => classify_known_error(answer.status, code),
    };
    let is_denied =
        peer == Peer::Bucket && specific.is_none() && matches!(answer.status, 401 | 403);
    let (kind, next) = specific.unwrap_or_else(|| classify_status(answer.status));
    let (kind, next) = match peer {
        Peer::Bucket => (kind, next),
        Peer::Issuer
            if kind == Passing || matches!(code, "Throttling" | "IDPCommunicationError") =>
        {
            (Passing, ROLE)
        }
        Peer::Issuer => (Lasting, ROLE),
    };
    let said = match code {
        "" => String::new(),
        code => Secret::all_hidden_in(hidden, &format!("{code}: {message}")),
    };
    let said = format!("{} {}", answer.status, said.trim_end_matches([' ', ':', '.']));
    let failure = kind.because(format!("it {RESPONDED} {}; {next}", said.trim_end()));
    Some(RequestError { failure, is_denied })
}

/// Returns the kind and the next step of a response that identifies its cause.
fn classify_known_error(status: u16, code: &str) -> Option<(StoreFailureKind, &'static str)> {
    Some(match (status, code) {
        (_, "NoSuchKey") => (Absent, "the file does not exist"),
        (_, "NoSuchBucket") => (Lasting, "create the bucket, or correct its name"),
        (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "ExpiredToken" | "InvalidToken") => {
            (Lasting, CREDENTIALS)
        }
        (_, "RequestTimeTooSkewed") => (Lasting, CLOCK_ADVICE),
        (_, "InvalidObjectState") => {
            (Lasting, "restore the file from its archival storage class first")
        }
        (_, "NoSuchUpload" | "OperationAborted" | "ConditionalRequestConflict") => (
            Passing,
            "if this persists, check whether something else writes or deletes objects under \
                 this prefix",
        ),
        (_, "QuotaExceeded" | "XMinioStorageFull" | "XMinioAdminBucketQuotaExceeded")
        | (507, _) => (Lasting, FREE_SPACE_ADVICE),
        (_, "AuthorizationHeaderMalformed") | (300..=399, _) => (Lasting, REGION),
        (_, "BadDigest" | "IncompleteBody" | "RequestTimeout") => {
            (Passing, "check the network and any proxies")
        }
        _ => return None,
    })
}

/// Returns the kind and the next step of any other error response.
fn classify_status(status: u16) -> (StoreFailureKind, &'static str) {
    match status {
        401 | 403 => (Lasting, PERMISSIONS_ADVICE),
        200..=299 | 408 | 429 | 500..=599 => (Passing, "check the server if this persists"),
        _ => (Lasting, "check `url` and `endpoint`"),
    }
}

fn element<'a>(xml: &'a str, name: &str) -> &'a str {
    let rest = xml.split_once(&format!("<{name}>")).map_or("", |(_, rest)| rest);
    rest.split('<').next().unwrap_or_default()
}

/// Returns `true` for an error of the library that a missing permission on the bucket caused.
pub fn is_denied(error: &(dyn Error + 'static)) -> bool {
    match error.downcast_ref::<RequestError>() {
        Some(request) => request.is_denied,
        None => error.source().is_some_and(is_denied),
    }
}

/// Returns the error for a request without an answer.
pub(super) fn unanswered(
    peer: Peer,
    failed: Delivery,
    server: &Url,
    hidden: &[Secret],
) -> StoreFailure {
    let (kind, why) = match failed {
        Delivery::Later { reason, .. } | Delivery::Incomplete { reason, .. } => (Passing, reason),
        Delivery::Refused(why) | Delivery::Broken(why) | Delivery::Partly(why) => (Lasting, why),
        Delivery::Done(_) => return not_s3(),
    };
    let server = &server[Position::BeforeHost..Position::AfterPort];
    let why = Secret::all_hidden_in(hidden, &why);
    let key = if peer == Peer::Bucket { "endpoint" } else { "credentials" };
    kind.because(format!("{server}: {why}; check `{key}` and the network"))
}

/// Returns the error for a success that no S3 server gives.
pub(super) fn not_s3() -> StoreFailure {
    Lasting.because("its response is not an S3 response; check `endpoint`")
}
