//! Response codes, names and record data of DNS checks.

use hickory_proto::rr::Name;
use hickory_proto::rr::rdata::{MX, NULL, SOA, TXT};
use holdfast_types::spec;

use super::*;

const OTHER_DATA: Want = Want::Fail(P::Assert, K::Content);

async fn serving(data: RData) -> SocketAddr {
    servers::dns(Zone {
        code: ResponseCode::NoError,
        data: vec![data],
        truncate: false,
        spoof: false,
    })
    .await
}

fn check(kind: &str, data: &str) -> DnsCheck {
    DnsCheck {
        name: DnsName::new("z.test").expect("valid"),
        record_type: kind.into(),
        expect_data: vec![data.into()],
        ..DnsCheck::default()
    }
}

#[tokio::test]
async fn data_matches_as_bind_prints_it() {
    let mut wrong = Vec::new();
    for line in include_str!("records.tsv").lines().skip(1) {
        let [kind, generic, text] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let hex: String = generic.split(' ').skip(2).collect();
        let bytes = data_encoding::HEXUPPER.decode(hex.as_bytes()).expect(line);
        let code = kind.parse::<spec::Kind>().expect(line).0.into();
        let at = serving(RData::Unknown { code, rdata: NULL::with(bytes) }).await;
        for (data, want) in [
            (text, Want::Pass),
            (generic, Want::Pass),
            (&format!("1{text}"), OTHER_DATA),
            (&format!("{text} 11"), OTHER_DATA),
        ] {
            let report = probe(at, CheckKind::Dns(check(kind, data)), AMPLE).await;
            if found(&report) != want {
                wrong.push(format!("{kind} {data}: {:?}", report.sample.finding));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
async fn compressed_names_and_loose_spellings_match() {
    let name = |text| Name::from_ascii(text).expect("valid");
    let txt = |parts: &[&str]| {
        RData::TXT(TXT::try_new(parts.iter().map(|part| part.as_bytes())).expect("short"))
    };
    let soa = SOA::new(name("ns.z.test."), name("a\\.b.z.test."), 1, 2, 3, 4, 5);
    for (record, data, want) in [
        (RData::SOA(soa), "ns.z.test. a\\046b.z.test. 1 2 3 4 5", Want::Pass),
        (RData::MX(MX::new(10, name("mail.z.test."))), "10  Mail.Z.TEST", Want::Pass),
        (RData::AAAA("2001:db8::1".parse().expect("valid")), "2001:DB8:0:0::1", Want::Pass),
        (txt(&["abc", "def"]), "ABCdef", Want::Pass),
        (txt(&["abc", "def"]), "\"abc\"", OTHER_DATA),
        (txt(&["v=1; k=a"]), "v=1; k=a", Want::Pass),
        (txt(&["v=1"]), "v=1; k=a", OTHER_DATA),
    ] {
        expect(data, serving(record).await, check("ANY", data), want).await;
    }
}

#[tokio::test]
async fn any_name_can_be_queried() {
    let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
    let at = socket.local_addr().expect("bound");
    for (text, wire) in [
        (".", "\0"),
        ("0/25.test", "\x040/25\x04test\0"),
        ("a\\032b\\.c", "\x05a b.c\0"),
        ("-a", "\x02-a\0"),
    ] {
        let server = async {
            let mut message = [0; 512];
            let (length, client) = socket.recv_from(&mut message).await.expect("a query");
            assert!(message[12..].starts_with(wire.as_bytes()), "{text}");
            message[2] |= 0x80;
            socket.send_to(&message[..length], client).await.expect("sent");
        };
        let name = DnsName::new(text).expect("valid");
        let check = DnsCheck { name, expect_data: vec![], ..check("NS", "") };
        tokio::join!(server, expect(text, at, check, Want::Pass));
    }
}

#[tokio::test]
async fn dns_checks() {
    let ask = |rcode: &str, data: &[&str]| DnsCheck {
        name: DnsName::new("shop.test").expect("valid"),
        record_type: "a".into(),
        expect_rcode: rcode.into(),
        expect_data: data.iter().map(|data| (*data).into()).collect(),
        ..DnsCheck::default()
    };
    let zone = Zone {
        code: ResponseCode::NoError,
        data: vec![RData::A(A::new(192, 0, 2, 1)), RData::A(A::new(192, 0, 2, 2))],
        truncate: false,
        spoof: false,
    };
    let at = servers::dns(zone.clone()).await;
    let truncated = servers::dns(Zone { truncate: true, ..zone.clone() }).await;
    let spoofed = servers::dns(Zone { spoof: true, ..zone.clone() }).await;
    let gone = servers::dns(Zone { code: ResponseCode::NXDomain, data: vec![], ..zone }).await;
    let mute = tokio::net::UdpSocket::bind("127.0.0.1:0").await.expect("free");
    let mute_at = mute.local_addr().expect("bound");
    let odd = DnsCheck { record_type: "NOPE".into(), ..ask("NOERROR", &[]) };
    for (case, at, check, want) in [
        ("answers", at, ask("NOERROR", &[]), Want::Pass),
        ("expected data", at, ask("NOERROR", &["192.0.2.2", "192.0.2.1"]), Want::Pass),
        ("other data", at, ask("NOERROR", &["192.0.2.3"]), Want::Fail(P::Assert, K::Content)),
        ("over TCP", truncated, ask("NOERROR", &["192.0.2.1"]), Want::Pass),
        ("past a forged answer", spoofed, ask("NOERROR", &["192.0.2.1"]), Want::Pass),
        ("NXDOMAIN", gone, ask("NOERROR", &[]), Want::Fail(P::Assert, K::Status)),
        ("NXDOMAIN expected", gone, ask("NXDOMAIN", &[]), Want::Pass),
        ("mute", mute_at, ask("NOERROR", &[]), Want::Fail(P::FirstByte, K::Timeout)),
        (
            "nobody",
            servers::nobody().await,
            ask("NOERROR", &[]),
            Want::Fail(P::FirstByte, K::Refused),
        ),
        ("unknown type", at, odd, Want::Abstain(Why::Invalid)),
    ] {
        expect(case, at, check, want).await;
    }
}
