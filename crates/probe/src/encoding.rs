//! Bodies as their servers encode them. No encoding is asked for, and some servers choose one all the same.

use std::borrow::Cow;
use std::io::{self, Read};

use flate2::read::{DeflateDecoder, GzDecoder, MultiGzDecoder, ZlibDecoder};
use holdfast_failover::sample::{FailureKind, Phase};
use hyper::header::CONTENT_ENCODING;

use crate::attribution::{Step, failed, limit_exceeded_error};
use crate::exchange::Answer;

const IDENTITY_ENCODING_ADVICE: &str = "send the header Accept-Encoding: identity";

/// A body without its content encodings.
pub(crate) struct DecodedBody<'a> {
    pub(crate) bytes: Cow<'a, [u8]>,
    /// `true` if the bytes are only the beginning of the body.
    pub(crate) is_truncated: bool,
}

/// Removes the encodings of a body, the last one first, and returns at most `limit` bytes.
pub(crate) fn decoded(answer: &Answer, limit: usize) -> Step<DecodedBody<'_>> {
    let values = answer.headers.get_all(CONTENT_ENCODING).iter();
    let names = values.filter_map(|value| value.to_str().ok()).flat_map(|value| value.split(','));
    let mut body = DecodedBody {
        bytes: Cow::Borrowed(&answer.body[..limit.min(answer.body.len())]),
        is_truncated: answer.cut || answer.body.len() > limit,
    };
    for name in names.rev() {
        let name = name.trim().to_ascii_lowercase();
        let bytes: &[u8] = &body.bytes;
        let plain = match name.as_str() {
            _ if bytes.is_empty() => break,
            // Further members can follow the first one, and so can padding.
            "gzip" | "x-gzip" => read(&mut MultiGzDecoder::new(bytes), body.is_truncated, limit)
                .or_else(|_| read(&mut GzDecoder::new(bytes), body.is_truncated, limit)),
            // RFC 9110 means zlib's format, and some servers leave its frame out.
            "deflate" => read(&mut ZlibDecoder::new(bytes), body.is_truncated, limit)
                .or_else(|_| read(&mut DeflateDecoder::new(bytes), body.is_truncated, limit)),
            "br" | "zstd" | "compress" | "x-compress" | "dcb" | "dcz" | "aes128gcm" | "exi" => {
                return Err(limit_exceeded_error(format!(
                    "a check cannot decode {name}; {IDENTITY_ENCODING_ADVICE}"
                )));
            }
            // Servers also send labels that are no encoding, such as `none` and `UTF-8`.
            _ => continue,
        };
        body = plain.map_err(|error| {
            let detail =
                format!("the body is encoded as {name}: {error}; {IDENTITY_ENCODING_ADVICE}");
            failed(Phase::Assert, FailureKind::Content, detail)
        })?;
    }
    Ok(body)
}

/// Reads at most `limit` bytes. The early end of a truncated input is no error.
fn read(from: &mut dyn Read, is_truncated: bool, limit: usize) -> io::Result<DecodedBody<'static>> {
    let mut plain = Vec::new();
    let ended = Read::take(from, limit as u64 + 1).read_to_end(&mut plain);
    if !is_truncated || plain.is_empty() {
        ended?;
    }
    let is_truncated = is_truncated || plain.len() > limit;
    plain.truncate(limit);
    Ok(DecodedBody { bytes: Cow::Owned(plain), is_truncated })
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::{DeflateEncoder, GzEncoder, ZlibEncoder};
    use hyper::{HeaderMap, StatusCode};

    use super::*;
    use crate::exchange::BODY_LIMIT;

    fn written(mut to: impl Write, text: &[u8]) {
        to.write_all(text).expect("a vector takes all");
    }

    fn gzip(text: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        written(&mut encoder, text);
        encoder.finish().expect("a vector takes all")
    }

    fn seen(encoding: &str, body: Vec<u8>, cut: bool) -> Result<Vec<u8>, String> {
        let value = encoding.parse().expect("a value");
        let headers = HeaderMap::from_iter([(CONTENT_ENCODING, value)]);
        let answer = Answer { cut, ..Answer::new(StatusCode::OK, headers, body) };
        let body = decoded(&answer, BODY_LIMIT).map_err(|stop| stop.to_string())?;
        Ok(body.bytes.into_owned())
    }

    #[test]
    fn bodies_are_read_as_they_were_meant() {
        let text = b"ready";
        let mut zlib = ZlibEncoder::new(Vec::new(), Compression::default());
        written(&mut zlib, text);
        let mut bare = DeflateEncoder::new(Vec::new(), Compression::default());
        written(&mut bare, text);
        for (encoding, body) in [
            ("gzip", gzip(text)),
            ("X-GZIP", gzip(text)),
            ("gzip", [gzip(b"rea"), gzip(b"dy")].concat()),
            ("gzip", [gzip(text), b"\r\n".to_vec()].concat()),
            ("none", text.to_vec()),
            ("UTF-8", text.to_vec()),
            ("identity", text.to_vec()),
            ("deflate", zlib.finish().expect("it ends")),
            ("deflate", bare.finish().expect("it ends")),
            ("gzip, gzip", gzip(&gzip(text))),
        ] {
            assert_eq!(seen(encoding, body, false).as_deref(), Ok(&text[..]), "{encoding}");
        }
        assert_eq!(seen("gzip", Vec::new(), false), Ok(Vec::new()));
        for (encoding, body) in [("br", text.to_vec()), ("gzip", text.to_vec())] {
            let why = seen(encoding, body, false).expect_err(encoding);
            assert!(why.contains(encoding) && why.contains("Accept-Encoding"), "{why}");
        }
    }

    #[test]
    fn a_body_that_swells_or_is_cut_is_read_as_far_as_it_is_judged() {
        let large = gzip(&vec![b'x'; 4 * BODY_LIMIT]);
        assert_eq!(seen("gzip", large.clone(), false).expect("it decodes").len(), BODY_LIMIT);
        let noise: Vec<u8> =
            (0..20_000_u32).flat_map(|n| n.wrapping_mul(2_654_435_761).to_le_bytes()).collect();
        let half = gzip(&noise)[..40_000].to_vec();
        assert!(noise.starts_with(&seen("gzip", half.clone(), true).expect("as far as it goes")));
        assert!(seen("gzip", half, false).is_err());
    }
}
