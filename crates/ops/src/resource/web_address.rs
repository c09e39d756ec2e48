//! Hosts and URLs of HTTP in declarations.
//!
//! Refusals end up in the audit log, and a URL may be a secret. So no refusal quotes it.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Longest name of a host, and longest part of it between two dots, in bytes.
const LONGEST: (usize, usize) = (253, 63);

/// Checks a URL of HTTP. Errors: what is wrong with it, without the URL itself.
pub fn check_url(url: &str) -> Result<(), &'static str> {
    const NONE: &str = "it is no URL of HTTP; write it like https://HOST/PATH";
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://")).ok_or(NONE)?;
    let server = rest.split(['/', '?', '#']).next().unwrap_or_default();
    if server.contains('@') {
        return Err("it has a user or a password, which are not sent; remove them");
    }
    let (host, port) = match server.rsplit_once(':') {
        Some((host, port)) if !server.ends_with(']') => (host, Some(port)),
        _ => (server, None),
    };
    if host.is_empty() || !port.is_none_or(is_port) || url.contains(char::is_whitespace) {
        return Err(NONE);
    }
    let is_host = match host.strip_prefix('[') {
        Some(address) => address.strip_suffix(']').is_some_and(is_ipv6),
        None => is_host_name(host.strip_suffix('.').unwrap_or(host)),
    };
    is_host.then_some(()).ok_or(
        "its host is neither a name nor an address; write it like am.example, 192.0.2.1 or \
         [2001:db8::1]",
    )
}

/// Returns `true` for the name or the address of a host.
pub(super) fn is_host(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok() || is_host_name(host)
}

/// Returns `true` for a name of a host in ASCII, and for an IPv4 address.
pub(super) fn is_host_name(name: &str) -> bool {
    let is_part = |part: &str| {
        let is_sign = |sign: u8| sign.is_ascii_alphanumeric() || b"-_".contains(&sign);
        let ends = [part.as_bytes().first(), part.as_bytes().last()];
        part.len() <= LONGEST.1
            && part.bytes().all(is_sign)
            && ends.iter().all(|end| end.is_some_and(u8::is_ascii_alphanumeric))
    };
    let last = name.rsplit('.').next().unwrap_or_default();
    // Programs read a name that ends with a number as an address.
    let digits = last.strip_prefix("0x").or_else(|| last.strip_prefix("0X"));
    let is_number = match digits {
        Some(digits) => digits.bytes().all(|sign| sign.is_ascii_hexdigit()),
        None => last.bytes().all(|sign| sign.is_ascii_digit()),
    };
    match is_number {
        true => name.parse::<Ipv4Addr>().is_ok(),
        false => name.len() <= LONGEST.0 && name.split('.').all(is_part),
    }
}

fn is_ipv6(address: &str) -> bool {
    address.parse::<Ipv6Addr>().is_ok()
}

fn is_port(port: &str) -> bool {
    port.bytes().all(|sign| sign.is_ascii_digit()) && port.parse::<u16>().is_ok_and(|port| port > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_a_host_that_can_exist() {
        for right in [
            "https://hooks.example/T0AB12CD?x=%zz#y",
            "http://[::1]:9093",
            "http://192.0.2.1:9093/path",
            "https://am_1.example./",
            "http://4f2a:80",
            "https://xn--bcher-kva.example",
        ] {
            assert_eq!(check_url(right), Ok(()), "{right}");
        }
        for wrong in [
            "https://[::1/x",
            "https://[::1]x/",
            "https://[am]/",
            "https://a%zzb/",
            "https://a..b/",
            "https://-a/",
            "https://1.2.3.999/",
            "https://a.0x7/",
            "https://a:+80/",
            "https://a:0/",
            "https://a:/",
            "https://b\u{fc}cher.example/",
            "https://a\\b/",
        ] {
            assert!(check_url(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_host_stands_without_its_protocol_and_port() {
        for (host, expected) in [
            ("mail.example", true),
            ("2001:db8::1", true),
            ("192.0.2.1", true),
            ("mail.example:587", false),
            ("smtp://mail.example", false),
            ("mail example", false),
        ] {
            assert_eq!(is_host(host), expected, "{host}");
        }
    }
}
