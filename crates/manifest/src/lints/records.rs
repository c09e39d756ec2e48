//! Records that are taken and hardly mean what they say, as far as the zone's own text shows it.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use holdfast_types::DnsName;
use holdfast_types::spec::{Kind, Record, RecordData, Zone};

use super::{MAX_NAMED, NO_BREAK, is_pasted};

/// What a zone's own text gives rise to.
pub fn zone_warnings(zone: &Zone) -> Vec<String> {
    let alias = |record: &Record| match &record.data {
        RecordData::Cname(target) => Some((record.name.clone(), target.clone())),
        _ => None,
    };
    let aliases: BTreeMap<DnsName, DnsName> = zone.records.iter().filter_map(alias).collect();
    let told = zone.records.iter().filter_map(|record| {
        let doubt = doubt(record, &zone.name, &aliases)?;
        let (name, kind) = (&record.name, record.data.kind());
        Some(format!("zone {}: the {kind} record of {name} {doubt}", zone.name))
    });
    told.take(MAX_NAMED).collect()
}

/// The name to which a record leads its clients.
pub(super) fn target_of(data: &RecordData) -> Option<&DnsName> {
    match data {
        RecordData::Cname(target) | RecordData::Alias(target) => Some(target),
        other => other.target(),
    }
}

fn doubt(record: &Record, zone: &DnsName, aliases: &BTreeMap<DnsName, DnsName>) -> Option<String> {
    if let RecordData::Txt(texts) = &record.data
        && texts.iter().any(|text| is_pasted(text))
    {
        return Some(NO_BREAK.to_owned());
    }
    let target = target_of(&record.data);
    let of_target = target.and_then(|target| {
        let needs_addresses = [Kind::MX, Kind::NS, Kind::SRV].contains(&record.data.kind());
        let alias = aliases.get(target).filter(|_| needs_addresses);
        of_target(target, zone, alias)
    });
    of_target.or_else(|| of_owner(&record.name, zone))
}

/// What is odd about the name to which a record leads; `alias` is where the CNAME of that name leads.
fn of_target(target: &DnsName, zone: &DnsName, alias: Option<&DnsName>) -> Option<String> {
    if let Some(address) = written_as_address(target, zone) {
        return Some(format!(
            "points to {address}, which is an address where DNS requires a name; give the server a \
             name with an A or AAAA record, and write that"
        ));
    }
    if let Some(alias) = alias {
        return Some(format!(
            "points to {target}, which has a CNAME where DNS requires addresses; write {alias} instead"
        ));
    }
    let ending = target.as_str().rsplit('.').next()?;
    ending.starts_with('_').then(|| {
        format!(
            "points to the absolute name {target}., because it contains a dot; write \
             {target}.{zone}"
        )
    })
}

/// The IPv4 address that somebody wrote for a name, with or without the zone's name after it.
fn written_as_address(name: &DnsName, zone: &DnsName) -> Option<Ipv4Addr> {
    own_part(name, zone).unwrap_or(name.as_str()).parse().ok()
}

/// What stands before the zone's name.
fn own_part<'a>(name: &'a DnsName, zone: &DnsName) -> Option<&'a str> {
    name.as_str().strip_suffix(zone.as_str())?.strip_suffix('.')
}

/// Says that an owner repeats the zone's name, as it comes of a whole name without its final dot.
fn of_owner(owner: &DnsName, zone: &DnsName) -> Option<String> {
    let whole = own_part(owner, zone)?;
    let short = match whole.strip_suffix(zone.as_str())? {
        "" => "@",
        before => before.strip_suffix('.')?,
    };
    Some(format!("repeats the zone's name; write {short} for {whole}"))
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::{Format, Manifest, NoFiles, parse, sample};

    /// What is told of a zone with these records, each with name, type and data.
    fn told(records: &[(&str, &str, &str)]) -> Vec<String> {
        let record = |(name, kind, data): &(&str, &str, &str)| {
            format!("{{ name: \"{name}\", type: {kind}, data: \"{data}\" }}")
        };
        let records: Vec<String> = records.iter().map(record).collect();
        let spec = format!("spec: {{ records: [{}],", records.join(", "));
        let text = sample::ZONE.replace("spec: {", &spec);
        match &parse(&text, Format::Yaml, &NoFiles).expect("right")[..] {
            [Manifest::Zone(zone)] => zone_warnings(zone),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn an_address_where_a_name_belongs_and_a_pasted_text_are_told() {
        for (kind, data) in [
            ("MX", "10 192.0.2.7"),
            ("MX", "10 192.0.2.7."),
            ("CNAME", "192.0.2.7"),
            ("SRV", "1 1 25 192.0.2.7"),
        ] {
            let told = told(&[("www", kind, data)]);
            assert_eq!(told.len(), 1, "{kind} {data}");
            let start = format!(
                "zone example.test: the {kind} record of www.example.test points to 192.0.2.7, "
            );
            assert!(told[0].starts_with(&start), "{told:?}");
        }
        let pasted = told(&[("www", "TXT", "v=spf1\u{a0}-all")]);
        assert!(pasted[0].contains("www.example.test contains a no-break space"), "{pasted:?}");
        for (kind, data) in
            [("TXT", "v=spf1 -all"), ("MX", "10 mail"), ("MX", "0 ."), ("A", "192.0.2.7")]
        {
            assert_eq!(told(&[("www", kind, data)]), [""; 0], "{kind} {data}");
        }
    }

    #[test]
    fn a_mail_server_by_its_cname_is_told_with_the_name_to_write() {
        let alias = ("mail", "CNAME", "host.example.org");
        let expected = "zone example.test: the MX record of example.test points to mail.example.test, which has a \
         CNAME where DNS requires addresses; write host.example.org instead";
        assert_eq!(told(&[("@", "MX", "10 mail"), alias]), [expected]);
        assert_eq!(
            told(&[("www", "CNAME", "mail"), alias]),
            [""; 0],
            "a CNAME may lead to another"
        );
    }

    #[test]
    fn names_that_are_read_otherwise_than_meant_are_told_with_what_to_write() {
        let target = "zone example.test: the CNAME record of s1._domainkey.example.test points to the absolute \
         name s2._domainkey., because it contains a dot; write s2._domainkey.example.test";
        assert_eq!(told(&[("s1._domainkey", "CNAME", "s2._domainkey")]), [target]);
        for (whole, short) in [("www.example.test", "www"), ("example.test", "@")] {
            let owner = format!("{whole}.example.test");
            let expected = format!(
                "zone example.test: the A record of {owner} repeats the zone's name; write {short} for {whole}"
            );
            assert_eq!(told(&[(owner.as_str(), "A", "192.0.2.7")]), [expected]);
        }
        for record in [
            ("s1._domainkey", "CNAME", "s2._domainkey.example.test"),
            ("s1._domainkey", "CNAME", "s1.domainkey.mail.example"),
            ("example.com._report._dmarc", "TXT", "v=DMARC1"),
            ("com", "A", "192.0.2.7"),
            ("bad.example.com", "CNAME", "."),
            ("shop.example.com", "CNAME", "cdn.example.org"),
            ("my-example.test.example.test", "A", "192.0.2.7"),
            ("db.eu", "A", "192.0.2.7"),
        ] {
            assert_eq!(told(&[record]), [""; 0], "{record:?}");
        }
    }
}
