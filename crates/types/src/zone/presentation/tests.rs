use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use data_encoding::HEXUPPER;

use super::layouts::text_of;
use super::*;
use crate::spec::{Kind, RecordData};

fn origin() -> DnsName {
    DnsName::new("example.test").expect("a name")
}

fn read(kind: &str, text: &str) -> Result<RecordData, String> {
    parse_data(kind.parse()?, text, Some(&origin()))
}

/// What is read, and how it is told; each is read again as the same.
fn check(kind: &str, text: &str, told: &str) {
    let data = read(kind, text).unwrap_or_else(|problem| panic!("{kind} {text}: {problem}"));
    assert_eq!(data.to_string(), told, "{kind} {text}");
    assert_eq!(read(&data.kind().to_string(), told).as_ref(), Ok(&data), "{kind} {told}");
}

#[test]
fn data_are_told_as_they_are_read_again() {
    for (kind, text, told) in [
        ("A", "192.0.2.1", "192.0.2.1"),
        ("aaaa", "2001:DB8::1", "2001:db8::1"),
        ("CNAME", "www", "www.example.test."),
        ("CNAME", "@", "example.test."),
        ("NS", "NS.Example.NET.", "ns.example.net."),
        ("PTR", "host", "host.example.test."),
        ("MX", "10 mail", "10 mail.example.test."),
        ("MX", "0 .", "0 ."),
        ("SRV", "1 2 443 a.b.", "1 2 443 a.b."),
        ("SRV", "0 0 0 .", "0 0 0 ."),
        ("DNAME", "other.", "other."),
        ("ALIAS", "shop", "shop.example.test."),
        ("TXT", "one \"two words\" \"\"", "\"one\" \"two words\" \"\""),
        ("TXT", "\"a\\\"b\\\\c\\200\" \\; x\\032y", "\"a\\\"b\\\\c\\200\" \";\" \"x y\""),
        // BIND and NSD begin a text at each quote.
        ("TXT", "abc\"def\"ghi \"j\"k", "\"abc\" \"def\" \"ghi\" \"j\" \"k\""),
        ("CAA", "0 issue\"ca.example\"", "0 issue \"ca.example\""),
        ("CAA", "0 issue \"ca.example; policy=ev\"", "0 issue \"ca.example; policy=ev\""),
        ("CAA", "128 iodef mailto:a@b", "128 iodef \"mailto:a@b\""),
        ("DS", "60485 5 1 2BB183AF 5F22", "60485 5 1 2BB183AF5F22"),
        ("TYPE52", "\\# 4 0301 01ff", "\\# 4 030101FF"),
        ("IPSECKEY", "\\# 7 0a0002 01020304", "\\# 7 0A000201020304"),
        ("TYPE65280", "\\# 0", "\\# 0"),
        ("TYPE1", "\\# 4 c0000201", "192.0.2.1"),
        ("SPF", "\"v=spf1 -all\"", "\\# 12 0B763D73706631202D616C6C"),
        ("AFSDB", "1 db", "\\# 19 0001026462076578616D706C65047465737400"),
        ("RP", "admin .", "\\# 21 0561646D696E076578616D706C6504746573740000"),
        ("GPOS", "-32.68 116.86 10.0", "\\# 19 062D33322E3638063131362E38360431302E30"),
        ("URI", "10 1 \"ftp://a.test/\"", "\\# 17 000A00016674703A2F2F612E746573742F"),
    ] {
        check(kind, text, told);
    }
}

/// Each is told in the form of its document, and read again as the same bytes.
#[test]
fn types_without_a_shape_have_their_usual_form() {
    for (kind, text, told) in [
        ("HINFO", "PC-Intel \"Linux 6\"", "\"PC-Intel\" \"Linux 6\""),
        ("RP", "admin .", "admin.example.test. ."),
        ("AFSDB", "1 db", "1 db.example.test."),
        (
            "NAPTR",
            "10 20 S SIP+D2U \"\" _sip._udp",
            "10 20 \"S\" \"SIP+D2U\" \"\" _sip._udp.example.test.",
        ),
        ("SSHFP", "4 2 ab cd", "4 2 ABCD"),
        ("TLSA", "3 1 1 0102", "3 1 1 0102"),
        ("CERT", "PGP 0 0 aGkh", "3 0 0 aGkh"),
        ("CERT", "PKIX 12 RSASHA256 aG kh", "1 12 8 aGkh"),
        ("OPENPGPKEY", "aGkh", "aGkh"),
        ("DHCID", "AAIBY2/AuCcg", "AAIBY2/AuCcg"),
        ("SPF", "\"v=spf1 -all\"", "\"v=spf1 -all\""),
        ("URI", "10 1 \"ftp://a.test/\"", "10 1 \"ftp://a.test/\""),
        ("EUI48", "00-00-5E-00-53-2a", "00-00-5e-00-53-2a"),
        ("EUI64", "00-00-5e-ef-10-00-00-2a", "00-00-5e-ef-10-00-00-2a"),
        ("NID", "10 0014:4fff:ff20:ee64", "10 0014:4fff:ff20:ee64"),
        ("L32", "10 10.1.2.0", "10 10.1.2.0"),
        ("LP", "10 l64", "10 l64.example.test."),
        ("CSYNC", "66 3 A NS AAAA CAA", "66 3 A NS AAAA CAA"),
        (
            "APL",
            "1:192.168.32.0/21 !1:192.168.38.0/28 2:ff00::/8",
            "1:192.168.32.0/21 !1:192.168.38.0/28 2:ff00::/8",
        ),
        (
            "LOC",
            "42 21 54 N 71 06 18 W -24m 30m",
            "42 21 54.000 N 71 6 18.000 W -24.00m 30.00m 10000.00m 10.00m",
        ),
        (
            "LOC",
            "52 14 05 N 00 08 50 E 10m",
            "52 14 5.000 N 0 8 50.000 E 10.00m 1.00m 10000.00m 10.00m",
        ),
        ("LOC", "32 S 116 E 10", "32 0 0.000 S 116 0 0.000 E 10.00m 1.00m 10000.00m 10.00m"),
    ] {
        let data = read(kind, text).unwrap_or_else(|problem| panic!("{kind} {text}: {problem}"));
        assert_eq!(data.to_text(), told, "{kind} {text}");
        assert_eq!(read(kind, told).as_ref(), Ok(&data), "{kind} {told}");
    }
    for (kind, wrong) in [
        ("LOC", "91 N 0 E 0m"),
        ("LOC", "42 60 0 N 0 E 0m"),
        ("LOC", "42 N 0 E"),
        ("APL", "1:192.0.2.0/33"),
        ("APL", "3:192.0.2.0/24"),
        ("EUI48", "00-00-5e-00-53"),
        ("NID", "10 0014:4fff:ff20"),
        ("CERT", "NONE 0 0 aGkh"),
        ("DHCID", "a"),
        ("NAPTR", "10 20 S"),
    ] {
        assert!(read(kind, wrong).is_err(), "{kind} {wrong}");
    }
    // Not of the form that the type has, and held all the same.
    let odd = read("TLSA", "\\# 1 03").expect("bytes");
    assert_eq!(odd.to_text(), "\\# 1 03");
}

/// RFC 9460, appendix D.
#[test]
fn bindings_follow_the_vectors_of_the_rfc() {
    for (text, told) in [
        ("0 foo.example.com.", "0 foo.example.com."),
        ("1 .", "1 ."),
        ("16 foo.example.com. port=53", "16 foo.example.com. port=53"),
        ("1 foo.example.com. key667=hello", "1 foo.example.com. key667=\"hello\""),
        (
            "1 foo.example.com. key667=\"hello\\210qoo\"",
            "1 foo.example.com. key667=\"hello\\210qoo\"",
        ),
        (
            "1 foo.example.com. ipv6hint=\"2001:db8::1,2001:db8::53:1\"",
            "1 foo.example.com. ipv6hint=2001:db8::1,2001:db8::53:1",
        ),
        (
            "16 foo.example.org. alpn=h2,h3-19 mandatory=ipv4hint,alpn ipv4hint=192.0.2.1",
            "16 foo.example.org. mandatory=alpn,ipv4hint alpn=\"h2,h3-19\" ipv4hint=192.0.2.1",
        ),
        (
            r#"16 foo.example.org. alpn="f\\\\oo\\,bar,h2""#,
            r#"16 foo.example.org. alpn="f\\\\oo\\,bar,h2""#,
        ),
        (
            r"16 foo.example.org. alpn=f\\\092oo\092,bar,h2",
            r#"16 foo.example.org. alpn="f\\\\oo\\,bar,h2""#,
        ),
        (
            "1 . key667=\"a b\"dohpath=/dns-query{?dns} ohttp alpn=h2",
            "1 . alpn=\"h2\" key7=\"/dns-query{?dns}\" key8 key667=\"a b\"",
        ),
        ("1 . alpn=h2 no-default-alpn ech=AEX+", "1 . alpn=\"h2\" no-default-alpn ech=\"AEX+\""),
    ] {
        check("SVCB", text, told);
        check("HTTPS", text, told);
    }
    for wrong in [
        "1 foo.example.com. key123=abc key123=def",
        "1 foo.example.com. mandatory",
        "1 foo.example.com. alpn",
        "1 foo.example.com. port",
        "1 foo.example.com. ipv4hint",
        "1 foo.example.com. ipv6hint",
        "1 foo.example.com. no-default-alpn=abc",
        "1 foo.example.com. mandatory=key123",
        "1 foo.example.com. mandatory=mandatory",
        "1 foo.example.com. mandatory=key123,key123 key123=abc",
        "1 foo.example.com. no-default-alpn",
        "0 foo.example.com. port=1",
        "1 . alpn=h2 dohpath",
        "1 . alpn=h2 dohpath=/dns-query",
        "1 . alpn=h2 dohpath=dns-query{?dns}",
        "1 . alpn=h2 ohttp=1",
        "1 . key667=\"a b\"c",
        "1 . key65535=x",
        "1 . key0004=x",
    ] {
        assert!(read("SVCB", wrong).is_err(), "{wrong}");
    }
}

#[test]
fn what_is_wrong_is_named() {
    for (kind, text, part) in [
        ("A", "192.0.2", "IPv4"),
        ("A", "192.0.2.1 192.0.2.2", "unexpected text"),
        ("A", "", "missing"),
        ("MX", "mail", "preference"),
        ("MX", "+10 mail", "preference"),
        ("MX", "10", "missing"),
        ("CNAME", "a\\04.b.test.", "escaped"),
        ("CNAME", "a..b.", "label"),
        ("TXT", "", "one or more"),
        ("TXT", "\"open", "not closed"),
        ("TXT", "\\256", "more than a byte"),
        ("TXT", "\\25", "three digits"),
        ("TXT", "a\nb", "one line"),
        ("CAA", "0 is-sue x", "tag"),
        ("DS", "1 2 3 0", "hexadecimal"),
        ("TYPE52", "\\# 3 00", "specifies 3"),
        ("TYPE65280", "3 1 1 00", "type TYPE65280 as \\# LENGTH HEX (RFC 3597)"),
        ("IPSECKEY", "10 1 2 192.0.2.38 AQNR", "type IPSECKEY as \\# LENGTH HEX (RFC 3597)"),
        ("HIP", "2 200100107B1A74DF365639CC39F1D578 AwEA", "type HIP as \\# LENGTH"),
        ("WKS", "192.0.2.1 TCP smtp", "type WKS as \\# LENGTH"),
        ("PX", "10 a.test. b.test.", "type PX as \\# LENGTH"),
        ("MX", "\\# 1 00", "not valid data of type MX"),
        ("TYPE255", "\\# 0", "query type"),
        ("RRSIG", "\\# 0", "signing"),
        ("SOA", "ns1 h 1 2 3 4 5", "`spec.soa`"),
        ("SOA", "\\# 0", "`spec.soa`"),
        ("ANY", "x", "query type"),
        ("NSEC", "a.test. A RRSIG", "`spec.dnssec`"),
        ("NSEC3", "1 0 0 - 2T7B4G4VSA5SMI47K61MV5BV1A22BOJR A", "`spec.dnssec`"),
        ("NONSENSE", "x", "record type"),
    ] {
        let problem = read(kind, text).expect_err(text);
        assert!(problem.contains(part), "{kind} {text:?}: {problem}");
    }
}

#[test]
fn data_of_every_type_are_read_as_bytes_too() {
    for (kind, text, bytes) in [
        ("A", "192.0.2.1", "\\# 4 C0000201"),
        ("CNAME", "a.test.", "\\# 8 016104 7465737400"),
        ("NS", "a\\046b.test.", "\\# 10 03612e62 047465737400"),
        ("MX", "10 a.test.", "\\# 10 000a 0161047465737400"),
        ("TXT", "\"a b\" \"c\"", "\\# 6 03612062 0163"),
        ("HTTPS", "1 . alpn=h2", "\\# 10 0001 00 0001 0003 026832"),
    ] {
        assert_eq!(read(kind, bytes), read(kind, text), "{kind} {bytes}");
    }
}

#[test]
fn types_are_known_by_name_and_number() {
    for number in 0..=u16::MAX {
        let kind = Kind(number);
        assert_eq!(kind.to_string().parse(), Ok(kind));
        assert_eq!(format!("type{number}").parse(), Ok(kind));
    }
    for wrong in ["", "TYPE", "TYPE65536", "TYPE-1", "TYPE+1", "type1x", "é", "TYPé"] {
        assert!(wrong.parse::<Kind>().is_err(), "{wrong}");
    }
}

/// Refusals in audit chains hold the numbers of these types.
#[test]
fn some_types_are_read_by_name_and_told_by_number() {
    for (name, number) in [("IPSECKEY", 45), ("px", 26), ("NSAP-PTR", 23), ("DLV", 32_769)] {
        assert_eq!(name.parse(), Ok(Kind(number)));
        assert_eq!(Kind(number).to_string(), format!("TYPE{number}"));
    }
}

#[test]
fn any_bytes_stand_in_a_text() {
    let bytes: Vec<u8> = (0..=255).collect();
    assert_eq!(unescaped(escaped(&bytes).as_bytes()), Ok(bytes.clone()));
    let data = RecordData::Txt(bytes.chunks(255).map(<[u8]>::to_vec).collect());
    check("TXT", &data.to_string(), &data.to_string());
    assert!(data.to_string().is_ascii());
}

const FILE: &str = r#"
$ORIGIN example.test.
$TTL 1h
@       IN SOA ns1 hostmaster (
            2026010101 ; serial
            1h 10m     ; refresh and retry
            2w 60 )    ; expire and minimum
        NS   ns2
        NS   ns1
ns1     A    192.0.2.53
ns2     A    192.0.2.54
        AAAA 2001:db8::54
@   300 IN   MX 10 mail
mail IN 300  A 192.0.2.25
dkim TXT ( "v=DKIM1; k=rsa; "
           "p=MIGf" )   ; a comment with ( and "
$ORIGIN sub
@       NS   ns
ns      A    192.0.2.60
host.example.test. 2d CAA 0 issue ";"
"#;

fn file(text: &[u8]) -> Result<ZoneFile, ZoneFileError> {
    parse_zone_file(text, &origin())
}

#[test]
fn a_zone_file_is_read_as_other_servers_read_it() {
    let (zone, notes) = file(FILE.as_bytes()).expect("right").into_zone(&origin()).expect("whole");
    assert_eq!(zone.validate(), Ok(()));
    assert_eq!(notes, ["TTLs of more than a day were reduced to one day"]);
    assert_eq!(
        write_zone_file(&zone, zone.soa.serial),
        r#"example.test. 3600 IN SOA ns1.example.test. hostmaster.example.test. 2026010101 3600 600 1209600 60
example.test. 3600 IN NS ns1.example.test.
example.test. 3600 IN NS ns2.example.test.
ns1.example.test. 3600 IN A 192.0.2.53
ns2.example.test. 3600 IN A 192.0.2.54
ns2.example.test. 3600 IN AAAA 2001:db8::54
example.test. 300 IN MX 10 mail.example.test.
mail.example.test. 300 IN A 192.0.2.25
dkim.example.test. 3600 IN TXT "v=DKIM1; k=rsa; " "p=MIGf"
sub.example.test. 3600 IN NS ns.sub.example.test.
ns.sub.example.test. 3600 IN A 192.0.2.60
host.example.test. 86400 IN CAA 0 issue ";"
"#
    );
    let told = write_zone_file(&zone, zone.soa.serial);
    let (again, _) = file(told.as_bytes()).expect("right").into_zone(&origin()).expect("whole");
    assert_eq!(again, zone);
}

/// BIND notes at the apex, as `TYPE65534`, how far it has signed.
#[test]
fn records_that_a_signer_made_are_left_out() {
    let text = "$TTL 60\n@ SOA ns.other. me 1 2 3 4 5\n@ NS ns.other.\n@ TYPE65534 \\# 5 0D30390001\n\
        @ NSEC www NS SOA\n@ DNSKEY 257 3 13 AAAA\nwww TYPE65534 \\# 1 00\n";
    let (zone, notes) = file(text.as_bytes()).expect("right").into_zone(&origin()).expect("whole");
    let left: Vec<String> = zone.records.iter().map(|one| one.name.to_string()).collect();
    assert_eq!(left, ["www.example.test"]);
    let note =
        |kind: &str| format!("{kind} records are generated by DNSSEC signing and were left out");
    assert_eq!(notes, ["TYPE65534", "NSEC", "DNSKEY"].map(note));
}

/// BIND leaves them out too, and warns.
#[test]
fn records_outside_the_zone_are_left_out_and_their_lines_named() {
    let text = "$TTL 60\n@ SOA ns.other. me 1 2 3 4 5\n@ NS ns.other.\nns.other. A 192.0.2.1\n A 192.0.2.2\n\
        www CLASS1 A 192.0.2.3\n$GENERATE 1-3 h$.other. A 192.0.2.$\n";
    let (zone, notes) = file(text.as_bytes()).expect("right").into_zone(&origin()).expect("whole");
    let left: Vec<String> = zone.records.iter().map(|one| one.name.to_string()).collect();
    assert_eq!(left, ["www.example.test"]);
    assert_eq!(notes, ["records outside the zone example.test were left out: lines 4, 5, 7"]);
}

/// BIND loads them, and never answers with them.
#[test]
fn records_that_no_client_would_get_are_left_out_and_named() {
    let text = "$TTL 60\n@ SOA ns.other. me 1 2 3 4 5\n@ NS ns.other.\nsub NS ns.sub\nns.sub A 192.0.2.1\n\
        www.sub TXT x\nsub MX 10 mail\nold DNAME new\nwww.old CNAME www\n";
    let file = file(text.as_bytes()).expect("each line is right");
    let (zone, notes) = file.into_valid_zone(&origin()).expect("the rest is right");
    let left: Vec<String> = zone.records.iter().map(|one| one.name.to_string()).collect();
    assert_eq!(left, ["sub", "ns.sub", "old"].map(|name| format!("{name}.example.test")));
    let [note] = &notes[..] else { panic!("{notes:?}") };
    for told in [
        "www.sub.example.test TXT (below the delegation at sub.example.test)",
        "sub.example.test MX (beside a delegation)",
        "www.old.example.test CNAME (below the DNAME at old.example.test)",
    ] {
        assert!(note.contains(told), "{note}");
    }
}

#[test]
fn what_bind_loads_and_we_refuse_is_told_with_what_to_write() {
    for (text, told) in [
        ("*.sub NS ns.other.", "write the record without `*.`"),
        ("*.old DNAME new", "write the record without `*.`"),
        ("www CNAME a\nwww TXT x", "write an ALIAS in place of the CNAME"),
    ] {
        let text = format!("$TTL 60\n@ SOA ns.other. me 1 2 3 4 5\n@ NS ns.other.\n{text}\n");
        let file = file(text.as_bytes()).expect("each line is right");
        let problem = file.into_valid_zone(&origin()).expect_err("it is no zone");
        assert!(problem.contains(told), "{problem}");
    }
}

/// Route 53 gives the SOA another TTL than the NS records.
#[test]
fn the_ttl_of_the_name_servers_is_kept_and_others_are_named() {
    let read = |address: &str| {
        let text = format!(
            "@ 900 SOA ns1 me 1 2 3 4 3600\n@ 6h NS ns1\n@ 6h NS ns.other.\nns1 {address} A 192.0.2.53\n\
             www 60 A 192.0.2.80\n"
        );
        file(text.as_bytes()).expect("right").into_zone(&origin()).expect("whole")
    };
    for (address, ttl, negative, others) in [
        ("6h", 21_600, 900, "example.test SOA 900"),
        ("300", 300, 3600, "example.test SOA 900, example.test NS 21600"),
    ] {
        let (zone, notes) = read(address);
        assert_eq!((zone.ttl.as_secs(), zone.soa.negative_ttl.as_secs()), (ttl, negative));
        let note = format!(
            "the SOA, the NS records and the name servers' addresses share one TTL, {ttl} seconds; the file has others: {others}"
        );
        assert_eq!(notes, [note]);
        let told = write_zone_file(&zone, 1);
        let again = file(told.as_bytes()).expect("right").into_zone(&origin());
        assert_eq!(again, Ok((zone, Vec::new())));
    }
}

#[test]
fn a_fault_of_the_whole_zone_names_its_lines() {
    let told = |refresh: u32, text: &str| {
        let start = format!("$TTL 60\n@ SOA ns.other. me 1 {refresh} 3 4 5\n@ NS ns.other.\n");
        let file = file(format!("{start}{text}").as_bytes()).expect("each line is right");
        file.into_valid_zone(&origin()).map(|(zone, _)| zone.records.len())
    };
    assert_eq!(told(2, "a TXT x\nb TXT x"), Ok(2));
    for (refresh, text, begin) in [
        (0, "", "line 2: soa.refresh: "),
        (2, "@ MX 10 a\n@ CNAME a", "line 5: records[example.test]: a CNAME cannot"),
        (2, "a TXT x\nb TXT x\na CNAME b", "lines 4, 6: records[a.example.test]: a CNAME cannot"),
        (2, "sub NS ns.other.\nsub NS ns.sub", "line 5: records[sub.example.test]: the name"),
        (2, "*.sub NS ns.other.", "line 4: records[*.sub.example.test]: a wildcard cannot"),
        (2, "@ NS ns1", "line 4: name_servers[ns1.example.test]: lies in the zone"),
    ] {
        let problem = told(refresh, text).expect_err(text);
        assert!(problem.starts_with(begin), "{text:?}: {problem}");
    }
}

/// The TTLs are those that named-compilezone gives.
#[test]
fn an_entry_without_a_ttl_has_the_one_of_bind() {
    for (text, expected) in [
        ("@ SOA ns me 1 2 3 4 3600\n@ NS ns.other.\n@ 600 A 192.0.2.2\nfs A 192.0.2.3", 3600),
        ("@ 900 SOA ns me 1 2 3 4 3600\n@ NS ns.other.\n@ 600 A 192.0.2.2\nfs A 192.0.2.3", 600),
        ("@ 900 SOA ns me 1 2 3 4 3600\n@ NS ns.other.\nfs A 192.0.2.3", 900),
        ("@ 600 NS ns.other.\n@ SOA ns me 1 2 3 4 3600\nfs A 192.0.2.3", 600),
        ("$TTL 60\n@ SOA ns me 1 2 3 4 3600\n@ 600 NS ns.other.\nfs A 192.0.2.3", 60),
    ] {
        let (zone, _) = file(text.as_bytes()).expect("right").into_zone(&origin()).expect("whole");
        let last = zone.records.last().expect("an address");
        assert_eq!(last.name.as_str(), "fs.example.test");
        assert_eq!(last.ttl.as_secs(), expected, "{text}");
    }
}

/// BIND does the same, and warns.
#[test]
fn records_of_one_set_have_the_ttl_of_the_first() {
    let text = "$TTL 60\n@ SOA ns.other. me 1 2 3 4 5\n@ NS ns.other.\na 90 A 192.0.2.1\n\
        a 60 TXT x\na 60 A 192.0.2.2\nb 60 A 192.0.2.3\na 120 A 192.0.2.4\n";
    let (mut zone, notes) =
        file(text.as_bytes()).expect("right").into_zone(&origin()).expect("whole");
    let ttls: Vec<u64> = zone.records.iter().map(|one| one.ttl.as_secs()).collect();
    assert_eq!(ttls, [90, 60, 90, 60, 90]);
    let note =
        "lines 6, 8: the TTL was changed to that of the first record with this name and type";
    assert_eq!(notes, [note]);

    // A manifest may declare several; the least one is served, and so it is exported.
    zone.records[2].ttl = core::time::Duration::from_secs(30);
    let told = write_zone_file(&zone, 1);
    assert_eq!(told.matches("a.example.test. 30 IN A ").count(), 3, "{told}");
}

/// As `dig +unknownformat` prints a transfer.
#[test]
fn a_transfer_in_the_generic_form_is_read() {
    let soa = "example.test. 3600 CLASS1 TYPE6 \\# 40 \
        026E73056F7468657200 026D65056F7468657200 00000007 00000E10 00000384 00127500 0000012C\n";
    let text = format!(
        "{soa}example.test. 3600 CLASS1 TYPE2 \\# 10 026E73056F7468657200\n\
         www.example.test. 60 CLASS1 TYPE1 \\# 4 C0000201\n\
         vpn.example.test. 60 CLASS1 TYPE45 \\# 7 0A000201020304\n{soa}"
    );
    assert_eq!(apex_of_zone_file(text.as_bytes()), Ok(Some(origin())));
    let (zone, notes) = file(text.as_bytes()).expect("right").into_zone(&origin()).expect("whole");
    assert_eq!((zone.validate(), notes), (Ok(()), Vec::new()));
    assert_eq!(
        write_zone_file(&zone, zone.soa.serial),
        "example.test. 3600 IN SOA ns.other. me.other. 7 3600 900 1209600 300\n\
         example.test. 3600 IN NS ns.other.\n\
         www.example.test. 60 IN A 192.0.2.1\n\
         vpn.example.test. 60 IN TYPE45 \\# 7 0A000201020304\n"
    );
    let fault = file(b"@ 60 SOA \\# 2 0000").expect_err("it is too short");
    assert!(fault.problem.contains("not valid data of type SOA"), "{fault}");
}

/// Without straight quotes, the text would end at its first blank or semicolon.
#[test]
fn a_text_in_typographic_quotes_is_refused() {
    let told = |entry: &[u8]| {
        let text = [&b"$TTL 60\n"[..], entry].concat();
        file(&text).map(|file| file.entries.len())
    };
    for entry in [
        "a TXT \u{201c}v=DMARC1; p=reject\u{201d}".as_bytes(),
        "a TXT ( \u{201e}v=DKIM1; k=rsa;\u{201c}\n \u{201e}p=MIGf\u{201c} )".as_bytes(),
        "a TXT ( \u{201c}v=DKIM1; p=x\u{201d} )\nb TXT ( \"x\" )".as_bytes(),
        "a CAA 0 issue \u{2018}ca.test\u{2019} ; ours".as_bytes(),
        "a HTTPS 1 . alpn=\u{201c}h2,h3\u{201d}".as_bytes(),
        b"a TXT \x93v=DMARC1; p=reject\x94",
        b"a TXT \x84v=DMARC1; p=reject\x93",
    ] {
        let fault = told(entry).expect_err("they are typographic");
        assert!(fault.line == 2 && fault.problem.contains("use straight ones"), "{fault}");
    }
    for entry in [
        "a TXT \"say \u{201c}hi; you\u{201d}\"".as_bytes(),
        "a TXT \"\u{201c}hi\u{201d}\" ; \u{201c}quoted\u{201d}".as_bytes(),
        "a TXT gr\u{f6}\u{df}e \u{f6}l".as_bytes(),
        b"a TXT \"\x93hi\x94\"",
    ] {
        assert_eq!(told(entry), Ok(1), "{}", escaped(entry));
    }
}

#[test]
fn the_serial_of_a_file_is_kept() {
    let text = |serial| format!("$TTL 60\n@ SOA ns me {serial} 2 3 4 5\n@ NS ns.other.\n");
    let (zone, _) =
        file(text("2026121801").as_bytes()).expect("right").into_zone(&origin()).expect("whole");
    assert_eq!(zone.soa.serial, 2_026_121_801);
    let fault = file(text("2026-12").as_bytes()).expect_err("no number");
    assert!(fault.problem.contains("serial"), "{fault}");
}

#[test]
fn entries_that_differ_by_a_number_are_made() {
    let text = "$TTL 60\n@ SOA ns me 1 2 3 4 5\n@ NS ns.other.\n$GENERATE 8-12/2 host-${0,3} A 192.0.2.$\n\
        $GENERATE 1-2 $ CNAME $.sub\\$\n$GENERATE 255-255 x${-5,0,x} 30 IN TXT ${1,4,X}\n$GENERATE 7-7 m$$ MX \"1$ mail-$\"\n";
    let (crate::spec::Zone { records, .. }, _) =
        file(text.as_bytes()).expect("right").into_zone(&origin()).expect("whole");
    let shown: Vec<String> = records
        .iter()
        .map(|one| format!("{} {} {}", one.name, one.ttl.as_secs(), one.data))
        .collect();
    let expected = [
        "host-008.example.test 60 192.0.2.8",
        "host-010.example.test 60 192.0.2.10",
        "host-012.example.test 60 192.0.2.12",
        "1.example.test 60 1.sub\\036.example.test.",
        "2.example.test 60 2.sub\\036.example.test.",
        "xfa.example.test 30 \"0100\"",
        "m\\036.example.test 60 17 mail-7.example.test.",
    ];
    assert_eq!(shown, expected);
}

#[test]
fn an_indented_entry_has_the_owner_before_the_generated_ones() {
    let text = "$TTL 60\n@ SOA ns me 1 2 3 4 5\n@ NS ns.other.\nmail A 192.0.2.9\n\
        $GENERATE 1-2 h$ A 192.0.2.$\n TXT x\n";
    let (zone, _) = file(text.as_bytes()).expect("right").into_zone(&origin()).expect("whole");
    let names: Vec<&str> = zone.records.iter().map(|one| one.name.as_str()).collect();
    let expected = ["mail", "h1", "h2", "mail"].map(|name| format!("{name}.example.test"));
    assert_eq!(names, expected);
}

#[test]
fn a_last_number_without_a_unit_is_seconds_and_its_lines_are_named() {
    let text = "$TTL 1h30\n@ SOA ns me 1 2 3 4 1m5\n@ NS ns.other.\n\
        www 1h30 A 192.0.2.1\nftp A 192.0.2.2\n";
    let (zone, notes) = file(text.as_bytes()).expect("right").into_zone(&origin()).expect("whole");
    assert!(zone.records.iter().all(|record| record.ttl.as_secs() == 3630), "{zone:?}");
    assert_eq!(zone.soa.negative_ttl.as_secs(), 65);
    for told in [
        "lines 1, 4: \"1h30\" was read as 3630 seconds; write 3630, or a unit at the end",
        "line 2: \"1m5\" was read as 65 seconds; write 65, or a unit at the end",
    ] {
        assert!(notes.iter().any(|note| note == told), "{notes:?}");
    }
}

#[test]
fn a_fault_of_a_file_names_its_line() {
    for (text, line, part) in [
        ("\n\n@ A 192.0.2.1", 3, "no TTL"),
        ("$TTL x", 1, "$TTL"),
        ("$TTL 1x30", 1, "such as 1h30m"),
        ("@ 1hh A 192.0.2.1", 1, "such as 1h30m"),
        ("@ 60 SOA a b 1 2 3 4 1y", 1, "such as 1h30m"),
        ("$TTL 60\n$GENERATE 1-2 h$ A 192.0.2.$\n TXT x", 3, "owner"),
        ("$INCLUDE /etc/passwd", 1, "not supported"),
        ("$GENERATE 10-1 a A 192.0.2.$", 1, "takes a range"),
        ("$TTL 1\n$GENERATE 1-2 a A 192.0.2.${1,2,z}", 2, "base d"),
        ("$GENERATE 0-4000000000 a A 192.0.2.$", 1, "at most 100000"),
        ("$ORGIN x.", 1, "not supported"),
        (" A 192.0.2.1", 1, "owner"),
        ("@ 60 CH TXT x", 1, "class IN"),
        ("@ 60 IN", 1, "type"),
        ("@ 60 NONSENSE x", 1, "record type"),
        ("@ 60 CLASS3 TXT x", 1, "record type"),
        ("@ 60 A 192.0.2.1\nother. 60 SOA a b 1 2 3 4 5", 2, "at other"),
        ("@ 60 TXT (\n\n", 1, "not closed"),
        ("@ 60 TXT )", 1, "unmatched"),
        ("@ 60 SOA a b 1 2 3 4", 1, "serial"),
        ("@ 60 SOA a b 1 2 3 4 5\n@ 60 SOA a b 1 2 3 4 6", 2, "one SOA"),
        ("a 60 SOA a b 1 2 3 4 5", 1, "one SOA"),
        ("@ 60 SOA a first\\.last 1 2 3 4", 1, "serial"),
        ("@ 99999999999999999999 A 192.0.2.1", 1, "TTL"),
    ] {
        let fault = file(text.as_bytes()).expect_err(text);
        assert!(fault.line == line && fault.problem.contains(part), "{text:?}: {fault}");
    }
    assert!(file(b"").expect("empty").into_zone(&origin()).is_err(), "there is no SOA");
}

proptest::proptest! {
    #[test]
    fn what_is_told_of_any_bytes_is_read_as_them(kind in 1u16..300, data: Vec<u8>) {
        let kind = Kind(kind);
        let bytes = format!("\\# {} {}", data.len(), HEXUPPER.encode(&data));
        if let (Some(text), Ok(held)) = (text_of(kind, &data), read(&kind.to_string(), &bytes)) {
            proptest::prop_assert_eq!(read(&kind.to_string(), &text), Ok(held), "{}", text);
        }
    }

    #[test]
    fn no_bytes_do_harm(bytes: Vec<u8>, at in 0usize..900, cut in 0usize..900) {
        let _ = file(&bytes);
        let mut damaged = FILE.as_bytes().to_vec();
        let at = at.min(damaged.len());
        damaged.splice(at..(at + bytes.len()).min(damaged.len()), bytes);
        damaged.truncate(cut);
        if let Ok(read) = file(&damaged) {
            let _ = read.into_zone(&origin());
        }
    }
}

/// As `dig example.test AXFR > FILE` writes it.
#[test]
fn a_saved_transfer_is_a_zone_file() {
    let soa = "example.test.\t3600\tIN\tSOA\tns1.example.test. admin.example.test. 7 3600 900 1209600 300\n";
    let saved = format!(
        "\n; <<>> DiG 9.18.47 <<>> example.test AXFR\n;; global options: +cmd\n{soa}\
         example.test.\t3600\tIN\tNS\tns1.example.test.\nns1.example.test.\t3600\tIN\tA\t192.0.2.53\n{soa}\
         ;; Query time: 0 msec\n"
    );
    let file = file(saved.as_bytes()).expect("it is read");
    let (zone, notes) = file.into_zone(&origin()).expect("it is a zone");
    assert_eq!((zone.name_servers.len(), zone.records.len(), notes.len()), (1, 0, 0));
}
