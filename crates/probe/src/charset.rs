//! Converts a response body to UTF-8, choosing its character encoding as a browser does.
//!
//! In order of precedence: a byte-order mark, the `charset` of `Content-Type`, a declaration in an
//! HTML or XML document, and windows-1252 for a `text/*` body that is not valid UTF-8.

use std::borrow::Cow;
use std::sync::LazyLock;

use encoding_rs::{Encoding, WINDOWS_1252};
use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;
use regex::bytes::Regex;

/// Captures the label in an XML declaration or a `meta` element. Comments match without a label.
static DECLARATION: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"(?isx-u)
        <!--.*?-->
        | (?: \A<\?xml\s [^>]*? encoding
            | <meta\s (?: [^>"'] | "[^"]*" | '[^']*' )*? (?: ["'] \s* \w+/[\w+]+ [;\s]+ )? charset
          ) \s*=\s* ["']? \s* ([\w.:-]+)"#;
    Regex::new(pattern).expect("the pattern is valid")
});

/// Returns the text of a body, or of its beginning, without a byte-order mark.
///
/// `None` if there is nothing to convert. Malformed sequences become U+FFFD.
pub(crate) fn to_utf8<'a>(headers: &HeaderMap, body: &'a [u8]) -> Option<Cow<'a, str>> {
    let marked = Encoding::for_bom(body).map(|(encoding, _)| encoding);
    let (text, ..) = marked.or_else(|| encoding_of(headers, body))?.decode(body);
    (text.as_bytes() != body).then_some(text)
}

fn encoding_of(headers: &HeaderMap, body: &[u8]) -> Option<&'static Encoding> {
    let value = headers.get_all(CONTENT_TYPE).iter().next_back();
    let value = value.map(|value| String::from_utf8_lossy(value.as_bytes()).to_ascii_lowercase());
    let mut parts = value.as_deref().unwrap_or("text/html").split(';').map(str::trim);
    let media = parts.next()?;
    let label = parts.find_map(|part| part.strip_prefix("charset="));
    let is_markup = media == "text/html" || media.ends_with("xml");
    let is_legacy = || media.starts_with("text/") && str::from_utf8(body).is_err();
    label
        .and_then(|label| Encoding::for_label(label.trim_matches(['"', '\'']).as_bytes()))
        .or_else(|| is_markup.then(|| declared_in(body))?)
        .or_else(|| is_legacy().then_some(WINDOWS_1252))
}

fn declared_in(document: &[u8]) -> Option<&'static Encoding> {
    let mut labels = DECLARATION.captures_iter(document).filter_map(|found| found.get(1));
    // A declaration that is readable as ASCII cannot be in UTF-16.
    labels.find_map(|label| Encoding::for_label(label.as_bytes())).map(Encoding::output_encoding)
}
