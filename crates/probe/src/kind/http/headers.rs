//! The headers of a request, in their declared order and spelling.

use std::borrow::Cow;

use hyper::header::{HeaderName, HeaderValue};

use crate::setting_error::SettingError;

/// Sent first, unless the request has a header of the same name.
const DEFAULTS: [(&str, &str); 2] = [("User-Agent", "holdfast-probe"), ("Accept", "*/*")];

/// The headers that follow a redirect to another origin. Any other may hold a credential.
const CROSS_ORIGIN_HEADERS: [&str; 11] = [
    "Accept",
    "Accept-Charset",
    "Accept-Encoding",
    "Accept-Language",
    "Cache-Control",
    "Origin",
    "Pragma",
    "Range",
    "User-Agent",
    "X-Forwarded-Proto",
    "X-Requested-With",
];

/// Valid headers. The defaults are implied, so a check without headers allocates nothing.
#[derive(Debug, Clone, Default)]
pub(super) struct Headers(Vec<(Cow<'static, str>, HeaderValue)>);

impl Headers {
    /// Parses declared headers. Errors: `headers[NAME]: reason`.
    pub(super) fn parse(declared: &[(String, String)]) -> Result<Self, SettingError> {
        let mut headers = Vec::with_capacity(declared.len());
        for (name, value) in declared {
            name.parse::<HeaderName>().map_err(|error| {
                SettingError::new(format!("headers[{name}]"), error.to_string())
            })?;
            // The value may be a secret, so it is never shown.
            let mut value = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| {
                SettingError::new(
                    format!("headers[{name}]"),
                    "the value contains characters that are not valid in a header",
                )
            })?;
            value.set_sensitive(true);
            headers.push((Cow::Owned(name.clone()), value));
        }
        Ok(Self(headers))
    }

    pub(super) fn values(&self, name: &str) -> impl Iterator<Item = &HeaderValue> {
        let named = self.0.iter().filter(move |(known, _)| known.eq_ignore_ascii_case(name));
        named.map(|(_, value)| value)
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.values(name).next().is_some()
    }

    pub(super) fn remove(&mut self, name: &str) {
        self.0.retain(|(known, _)| !known.eq_ignore_ascii_case(name));
    }

    /// Appends a header, and removes others of its name.
    pub(super) fn insert(&mut self, name: &'static str, value: HeaderValue) {
        self.remove(name);
        self.0.push((Cow::Borrowed(name), value));
    }

    /// Appends headers, and removes others of their names.
    pub(super) fn extend(&mut self, other: Self) {
        self.0.retain(|(name, _)| !other.contains(name));
        self.0.extend(other.0);
    }

    /// Returns the headers that another origin may see.
    pub(super) fn for_other_origin(&self) -> Self {
        let is_harmless =
            |name: &str| CROSS_ORIGIN_HEADERS.iter().any(|it| it.eq_ignore_ascii_case(name));
        Self(self.0.iter().filter(|(name, _)| is_harmless(name)).cloned().collect())
    }

    /// Returns the default headers that have not been replaced.
    pub(super) fn missing_default_headers(
        &self,
    ) -> impl Iterator<Item = (&'static str, &'static str)> {
        DEFAULTS.into_iter().filter(move |(name, _)| !self.contains(name))
    }

    /// Returns the headers other than the defaults.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &HeaderValue)> {
        self.0.iter().map(|(name, value)| (&**name, value))
    }
}
