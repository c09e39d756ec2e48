//! Converts checks to and from protobuf.

use holdfast_types::spec::{self, BodyExpectation, CheckKind, DatabaseEngine, HttpVersion};

use crate::convert::Convert;
use crate::convert::mapping::{self, List, Millis, Narrow, Nested, Required, Text, message};
use crate::convert::primitive::enumeration;
use crate::error::DecodeError;
use crate::pb::v1 as pb;

message!(spec::Check => pb::Check {
    name: Text, kind: Required, interval as interval_ms: Millis, timeout as timeout_ms: Millis,
    rise: Narrow, fall: Narrow, confirm as confirm_ms: Millis,
});
message!(spec::HttpCheck => pb::HttpCheck {
    tls: Option<Nested>, version: Nested, method, path, host, headers: Vec<Header>,
    port: Option<Narrow>, expect_status: List, expect_body: Option<Nested>,
    max_latency as max_latency_ms: Option<Millis>, follow_redirects: Narrow, reuse_connection,
    standby_status: List,
});
message!(spec::TcpCheck => pb::TcpCheck { port: Option<Narrow>, send, expect });
message!(spec::GrpcCheck => pb::GrpcCheck { port: Option<Narrow>, service, tls: Option<Nested> });
message!(spec::DnsCheck => pb::DnsCheck {
    port: Option<Narrow>, name: Text, record_type, expect_rcode, expect_data,
});
message!(spec::TlsCheck => pb::TlsCheck { port: Option<Narrow>, options: Required });
message!(spec::HeartbeatCheck => pb::HeartbeatCheck { ttl as ttl_ms: Millis });
message!(spec::DatabaseCheck => pb::DatabaseCheck {
    engine: Nested, port: Option<Narrow>, user, password, database, tls: Option<Nested>,
    max_lag as max_lag_ms: Option<Millis>,
});
message!(spec::TlsOptions => pb::TlsOptions {
    server_name, ca_pem, verify, min_days_left: Option<Narrow>, client_pem,
});
message!(spec::StatusRange => pb::StatusRange { from as lowest: Narrow, to as highest: Narrow });

/// Pairs the variants of `CheckKind` with those of the `oneof`.
macro_rules! check_kinds {
    ($($variant:ident),+) => {
        impl Convert for CheckKind {
            type Proto = pb::check::Kind;

            fn to_proto(&self) -> pb::check::Kind {
                match self {
                    $(Self::$variant(check) => pb::check::Kind::$variant(check.to_proto()),)+
                }
            }

            fn from_proto(proto: pb::check::Kind) -> Result<Self, DecodeError> {
                match proto {
                    $(pb::check::Kind::$variant(check) => Convert::from_proto(check).map(Self::$variant),)+
                }
            }
        }
    };
}

check_kinds!(Http, Tcp, Grpc, Dns, Tls, Heartbeat, Database);
enumeration!(HttpVersion, HttpVersion { Http11, Http2 });
enumeration!(DatabaseEngine, DatabaseEngine { Postgres, Mysql, Redis });

/// An HTTP header, as a pair of name and value.
enum Header {}

impl mapping::Codec<(String, String), pb::Header> for Header {
    fn encode((name, value): &(String, String)) -> pb::Header {
        pb::Header { name: name.clone(), value: value.clone() }
    }

    fn decode(_: &str, header: pb::Header) -> Result<(String, String), DecodeError> {
        Ok((header.name, header.value))
    }
}

impl Convert for BodyExpectation {
    type Proto = pb::BodyExpectation;

    fn to_proto(&self) -> pb::BodyExpectation {
        use pb::body_expectation::Expectation;
        let expectation = match self {
            Self::Contains(text) => Expectation::Contains(text.clone()),
            Self::Matches(pattern) => Expectation::Matches(pattern.clone()),
            Self::Pointer { pointer, equals } => Expectation::Pointer(pb::JsonPointer {
                pointer: pointer.clone(),
                equals: equals.clone(),
            }),
        };
        pb::BodyExpectation { expectation: Some(expectation) }
    }

    fn from_proto(proto: pb::BodyExpectation) -> Result<Self, DecodeError> {
        use pb::body_expectation::Expectation;
        match proto.expectation.ok_or_else(|| DecodeError::missing("expectation"))? {
            Expectation::Contains(text) => Ok(Self::Contains(text)),
            Expectation::Matches(pattern) => Ok(Self::Matches(pattern)),
            Expectation::Pointer(pb::JsonPointer { pointer, equals }) => {
                Ok(Self::Pointer { pointer, equals })
            }
        }
    }
}
