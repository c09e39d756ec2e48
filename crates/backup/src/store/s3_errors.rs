//! What an S3 server refuses, in words that name the cause and the next step.

use holdfast_notify::{Delivery, FileAnswer, Secret};
use url::{Position, Url};

use super::StoreFailureKind::{Absent, Lasting, Passing};
use super::{StoreFailure, StoreFailureKind};

const RIGHTS: &str = "let the credentials put, get, list and delete under this prefix";
const CREDENTIALS: &str = "check the credentials";
const REGION: &str = "check `region` and `endpoint`";
const CLOCK: &str = "set the clock of this machine";
/// How servers deny a signed URL for its time: they have no code for that.
const UNTIMELY: [&str; 3] = ["Request has expired", "not yet valid", "not valid yet"];
const ROOM: &str = "make room there, or keep fewer files";

/// Returns the error that an answer is, if it is one.
///
/// A server that completes an upload says 200 first, and may name an error later. So the body
/// counts too if `is_xml`.
pub(super) fn refusal(
    answer: &FileAnswer,
    is_xml: bool,
    hidden: &[Secret],
) -> Option<StoreFailure> {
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
    let (kind, next) = match code {
        "AccessDenied" if UNTIMELY.iter().any(|words| message.contains(words)) => (Lasting, CLOCK),
        _ => judged(answer.status, code),
    };
    let said = match code {
        "" => String::new(),
        code => Secret::all_hidden_in(hidden, &format!("{code}: {message}")),
    };
    let said = format!("{} {}", answer.status, said.trim_end_matches([' ', ':', '.']));
    Some(kind.because(format!("it answered {}; {next}", said.trim_end())))
}

fn judged(status: u16, code: &str) -> (StoreFailureKind, &'static str) {
    match (status, code) {
        (_, "NoSuchKey") => (Absent, "it has no such file"),
        (_, "NoSuchBucket") => (Lasting, "make the bucket, or correct its name"),
        (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "ExpiredToken" | "InvalidToken") => {
            (Lasting, CREDENTIALS)
        }
        (_, "RequestTimeTooSkewed") => (Lasting, CLOCK),
        (_, "InvalidObjectState") => (Lasting, "restore the file from its archive class first"),
        (_, "NoSuchUpload" | "OperationAborted" | "ConditionalRequestConflict") => {
            (Passing, "check what else writes or cleans up under this prefix if this lasts")
        }
        (_, "QuotaExceeded" | "XMinioStorageFull" | "XMinioAdminBucketQuotaExceeded")
        | (507, _) => (Lasting, ROOM),
        (_, "AuthorizationQueryParametersError") | (300..=399, _) => (Lasting, REGION),
        (_, "BadDigest" | "IncompleteBody" | "RequestTimeout") => {
            (Passing, "check the network and the proxies on the way")
        }
        (401 | 403, _) => (Lasting, RIGHTS),
        (200..=299 | 408 | 429 | 500..=599, _) => (Passing, "check the server if this lasts"),
        _ => (Lasting, "check `url` and `endpoint`"),
    }
}

fn element<'a>(xml: &'a str, name: &str) -> &'a str {
    let rest = xml.split_once(&format!("<{name}>")).map_or("", |(_, rest)| rest);
    rest.split('<').next().unwrap_or_default()
}

/// Tells whether the server knows the credentials, and denies them this request.
pub(super) fn is_denied(error: &StoreFailure) -> bool {
    error.why.ends_with(RIGHTS)
}

/// Returns the error for a request without an answer.
pub(super) fn unanswered(failed: Delivery, server: &Url, hidden: &[Secret]) -> StoreFailure {
    let (kind, why) = match failed {
        Delivery::Later { reason, .. } | Delivery::Incomplete { reason, .. } => (Passing, reason),
        Delivery::Refused(why) | Delivery::Broken(why) | Delivery::Partly(why) => (Lasting, why),
        Delivery::Done(_) => return not_s3(),
    };
    let server = &server[Position::BeforeHost..Position::AfterPort];
    let why = Secret::all_hidden_in(hidden, &why);
    kind.because(format!("{server}: {why}; check `endpoint` and the network"))
}

/// Returns the error for a success that no S3 server gives.
pub(super) fn not_s3() -> StoreFailure {
    Lasting.because("its answer is not one of S3; check `endpoint`")
}
