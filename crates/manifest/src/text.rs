//! Small forms of text in manifests: an address with its port, a status range, bytes, headers.
//!
//! Each reads one way and prints one way. Errors come out of serde, so that they carry the line and the column.

use std::fmt;
use std::net::SocketAddr;

use holdfast_types::spec::{Address, HostPortError, StatusRange};
use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::ser::{Serialize, SerializeMap as _, Serializer};

/// Where an endpoint is reached: `203.0.113.7:443`, `[2001:db8::1]:443` or `host.example:443`.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct EndpointAddress {
    pub(crate) address: Address,
    /// Absent if the service implies it.
    pub(crate) port: Option<u16>,
}

impl TryFrom<String> for EndpointAddress {
    type Error = String;
    fn try_from(text: String) -> Result<Self, String> {
        if let Ok(address) = text.parse::<Address>() {
            return Ok(Self { address, port: None });
        }
        match Address::parse_with_port(&text) {
            Ok((address, port)) => Ok(Self { address, port: Some(port) }),
            Err(HostPortError::Name(error)) => Err(error.to_string()),
            Err(error) => Err(format!("{text:?}: {error}")),
        }
    }
}

impl From<EndpointAddress> for String {
    fn from(place: EndpointAddress) -> Self {
        let Some(port) = place.port else { return place.address.to_string() };
        match place.address {
            Address::Ip(ip) => SocketAddr::new(ip, port).to_string(),
            Address::Name(name) => format!("{name}:{port}"),
        }
    }
}

/// Accepted status codes: `301` or `"200-299"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Codes(pub(crate) StatusRange);

impl<'de> Deserialize<'de> for Codes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(CodesReader)
    }
}

struct CodesReader;

impl Visitor<'_> for CodesReader {
    type Value = Codes;
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a status code such as 301, or a range such as \"200-299\"")
    }
    fn visit_u64<E: de::Error>(self, code: u64) -> Result<Codes, E> {
        let code =
            u16::try_from(code).map_err(|_| E::custom(format!("{code} is not a status code")))?;
        Ok(Codes(StatusRange { from: code, to: code }))
    }
    fn visit_i64<E: de::Error>(self, code: i64) -> Result<Codes, E> {
        let code =
            u64::try_from(code).map_err(|_| E::custom(format!("{code} is not a status code")))?;
        self.visit_u64(code)
    }
    fn visit_str<E: de::Error>(self, text: &str) -> Result<Codes, E> {
        let (from, to) = text.split_once('-').unwrap_or((text, text));
        match (from.trim().parse(), to.trim().parse()) {
            (Ok(from), Ok(to)) => Ok(Codes(StatusRange { from, to })),
            _ => {
                Err(E::custom(format!("{text:?} is not a status code or a range such as 200-299")))
            }
        }
    }
}

impl Serialize for Codes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let StatusRange { from, to } = self.0;
        if from == to {
            serializer.serialize_u16(from)
        } else {
            serializer.collect_str(&format_args!("{from}-{to}"))
        }
    }
}

/// Bytes: a text, or `{hex: "00ff"}` for what is none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Bytes(pub(crate) Vec<u8>);

impl Bytes {
    pub(crate) fn unwrap_or_empty(bytes: Option<Self>) -> Vec<u8> {
        bytes.map_or_else(Vec::new, |bytes| bytes.0)
    }

    pub(crate) fn from_non_empty(data: &[u8]) -> Option<Self> {
        (!data.is_empty()).then(|| Self(data.to_vec()))
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(BytesReader)
    }
}

struct BytesReader;

impl<'de> Visitor<'de> for BytesReader {
    type Value = Bytes;
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string, or {hex: \"…\"}")
    }
    fn visit_str<E: de::Error>(self, text: &str) -> Result<Bytes, E> {
        Ok(Bytes(text.as_bytes().to_vec()))
    }
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Bytes, A::Error> {
        let mut bytes = None;
        while let Some(key) = map.next_key::<String>()? {
            if key != "hex" {
                return Err(de::Error::custom(
                    "expected a string, not a map; write JSON as a quoted string, such as \
                     '{\"query\": \"socks\"}', or binary data as {hex: \"00ff\"}",
                ));
            }
            let text: String = map.next_value()?;
            let parsed = data_encoding::HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok();
            bytes = Some(
                parsed.ok_or_else(|| de::Error::custom(format!("{text:?} is not hexadecimal")))?,
            );
        }
        bytes.map(Bytes).ok_or_else(|| de::Error::missing_field("hex"))
    }
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match std::str::from_utf8(&self.0) {
            Ok(text) => serializer.serialize_str(text),
            Err(_) => {
                let hex = data_encoding::HEXLOWER.encode(&self.0);
                let mut map = serializer.serialize_map(Some(1))?;
                map.serialize_entry("hex", &hex)?;
                map.end()
            }
        }
    }
}

/// Headers: a map, or, where the order counts or a name comes twice, a list of `Name: value`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Headers(pub(crate) Vec<(String, String)>);

impl Headers {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<'de> Deserialize<'de> for Headers {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(HeadersReader)
    }
}

struct HeadersReader;

impl<'de> Visitor<'de> for HeadersReader {
    type Value = Headers;
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map of headers, or a list of \"Name: value\"")
    }
    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Headers, A::Error> {
        let mut headers = Vec::new();
        while let Some(header) = map.next_entry()? {
            headers.push(header);
        }
        Ok(Headers(headers))
    }
    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Headers, A::Error> {
        let mut headers = Vec::new();
        while let Some(line) = list.next_element::<String>()? {
            let parts =
                line.split_once(": ").map(|(name, value)| (name.to_owned(), value.to_owned()));
            // It may hold a secret, so only its place is told.
            let wrong = || de::Error::custom("this is not a header such as \"Accept: text/html\"");
            headers.push(parts.ok_or_else(wrong)?);
        }
        Ok(Headers(headers))
    }
}

impl Serialize for Headers {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Ascending without repetition is what a map of either format keeps.
        if self.0.windows(2).all(|pair| pair[0].0 < pair[1].0) {
            serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
        } else {
            serializer.collect_seq(self.0.iter().map(|(name, value)| format!("{name}: {value}")))
        }
    }
}

#[cfg(test)]
mod tests {

    use crate::sample::SERVICE;
    use crate::{Format, NoFiles, parse};

    #[test]
    fn a_map_as_body_is_refused_with_the_advice_to_quote_it() {
        let text = SERVICE.replace("type: tcp", "type: http, method: POST, body: {query: socks}");
        let error = parse(&text, Format::Yaml, &NoFiles).expect_err("it is a map").to_string();
        assert!(error.contains("write JSON as a quoted string"), "{error}");
    }
}
