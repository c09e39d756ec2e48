//! `expect` of a check.

use holdfast_types::spec::Assertion;
use serde::{Deserialize, Serialize};

use super::keys::PresentManifestKey;
use super::{HTTP_TYPES, Type};
use crate::guards;
use crate::text::{Bytes, Codes};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Expect {
    /// http, https: the accepted status codes. Value: list of codes and ranges, such as `[200, 300-399]`.
    /// Default: `200-299`.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "guards::status")]
    pub(super) status: Vec<Codes>,
    /// http, https: text that the body must contain. Like the next two, it is evaluated up to `max_body_bytes`, in the
    /// body's [character encoding](#character-encodings).
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "guards::body_contains"
    )]
    pub(super) body_contains: Option<String>,
    /// http, https: a pattern that the body must match. Value: regular expression.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "guards::body_matches"
    )]
    pub(super) body_matches: Option<String>,
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "guards::body_pointer"
    )]
    pub(super) body_pointer: Option<Pointer>,
    /// tcp, udp: bytes that the response must contain.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "guards::received"
    )]
    pub(super) received: Option<Bytes>,
    /// dns: the expected response code. Value: code, such as `NXDOMAIN`. Default: `NOERROR`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "guards::rcode")]
    pub(super) rcode: Option<String>,
    /// dns: records that must be in the answer, [as `dig +short` prints them](#dns-record-data). Default: `[]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "guards::data")]
    pub(super) data: Vec<String>,
    /// http, https: the statuses of a healthy [standby](guides/databases.md#patroni); `expect.status` then identifies a
    /// primary. Value: list of codes and ranges, such as `[503]`.
    #[serde(
        default,
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "guards::standby_status"
    )]
    pub(super) standby_status: Vec<Codes>,
    /// http, https, dns, promql: [statements about the response](guides/http-checks.md#assertions) that must all be true,
    /// such as `json /queue/depth < 100`. Default: `[]`.
    #[serde(
        default,
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "guards::assertions"
    )]
    pub(super) assertions: Vec<AssertionForm>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Pointer {
    /// http, https: a value in a JSON body. Value: JSON pointer, such as `/ready`. Default: none.
    pub(super) pointer: String,
    /// The expected value at that pointer. Default: required with `pointer`.
    pub(super) equals: String,
}

impl Expect {
    pub(super) fn present(&self) -> Vec<PresentManifestKey> {
        use Type::{Dns, Http, Https, Promql, Tcp, Udp};
        let keys: [(&str, bool, &[Type]); 9] = [
            ("expect.status", !self.status.is_empty(), HTTP_TYPES),
            ("expect.body_contains", self.body_contains.is_some(), HTTP_TYPES),
            ("expect.body_matches", self.body_matches.is_some(), HTTP_TYPES),
            ("expect.body_pointer", self.body_pointer.is_some(), HTTP_TYPES),
            ("expect.received", self.received.is_some(), &[Tcp, Udp]),
            ("expect.rcode", self.rcode.is_some(), &[Dns]),
            ("expect.data", !self.data.is_empty(), &[Dns]),
            ("expect.standby_status", !self.standby_status.is_empty(), HTTP_TYPES),
            ("expect.assertions", !self.assertions.is_empty(), &[Http, Https, Dns, Promql]),
        ];
        keys.into_iter()
            .filter_map(|(key, is_present, types)| is_present.then_some((key, types)))
            .collect()
    }

    pub(super) fn has_several_body_fields(&self) -> bool {
        let keys = [
            self.body_contains.is_some(),
            self.body_matches.is_some(),
            self.body_pointer.is_some(),
        ];
        keys.into_iter().filter(|is_present| *is_present).count() > 1
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(super) struct AssertionForm(pub(super) Assertion);

impl TryFrom<String> for AssertionForm {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse().map(Self)
    }
}

impl From<AssertionForm> for String {
    fn from(form: AssertionForm) -> Self {
        form.0.to_string()
    }
}
