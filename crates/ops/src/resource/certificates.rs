//! Certificates in declarations, in PEM.

use alloc::string::String;

use data_encoding::BASE64;
use holdfast_types::spec::{SpecError, spec_error};

const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";
/// Tags of DER.
const BIT_STRING: u8 = 0x03;
const SEQUENCE: u8 = 0x30;
/// Longest text with certificates, in bytes.
const LONGEST_PEM: usize = 64 * 1024;

/// Checks the certificates of trusted authorities. Errors: the text has something else.
pub(super) fn check_authorities(field: &str, pem: &str) -> Result<(), SpecError> {
    if pem.len() <= LONGEST_PEM && !pem.contains("PRIVATE KEY") && has_certificates(pem) {
        return Ok(());
    }
    let problem = "write whole certificates in PEM, each from BEGIN to END, without private keys, \
                   in at most 64 KiB";
    Err(spec_error(field, problem))
}

/// Returns `true` if a text has a certificate, and each one is whole.
fn has_certificates(pem: &str) -> bool {
    // Programs look for the marks at the beginning of a line.
    let is_indented = |line: &str| line.starts_with([' ', '\t']) && line.contains("-----");
    let mut blocks = pem.split(BEGIN).skip(1).peekable();
    blocks.peek().is_some()
        && !pem.lines().any(is_indented)
        && blocks.all(|block| {
            let body = block.split_once(END).map(|(body, _)| body.split_whitespace());
            let body = body.map(Iterator::collect::<String>);
            let der = body.and_then(|body| BASE64.decode(body.as_bytes()).ok());
            der.is_some_and(|der| is_certificate(&der))
        })
}

/// Returns `true` for the outer form of a certificate: its content, an algorithm and a signature.
fn is_certificate(der: &[u8]) -> bool {
    let whole = element(der, SEQUENCE).filter(|(_, rest)| rest.is_empty());
    let signature = whole.and_then(|(whole, _)| {
        let (_, rest) = element(whole, SEQUENCE)?;
        let (_, rest) = element(rest, SEQUENCE)?;
        element(rest, BIT_STRING)
    });
    signature.is_some_and(|(_, rest)| rest.is_empty())
}

/// Returns the content of the first element of DER, if it has this tag, and what follows it.
fn element(bytes: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    let (&[found, first], rest) = bytes.split_first_chunk()?;
    let (length, rest) = match first {
        0..=0x7f => (usize::from(first), rest),
        // Three digits are enough for all that a declaration can hold.
        0x81..=0x83 => {
            let (digits, rest) = rest.split_at_checked(usize::from(first - 0x80))?;
            (digits.iter().fold(0, |length, digit| (length << 8) | usize::from(*digit)), rest)
        }
        _ => return None,
    };
    rest.split_at_checked(length).filter(|_| found == tag)
}

#[cfg(test)]
pub(super) mod tests {
    use alloc::format;

    use super::*;

    /// A certificate that `openssl req -x509` made.
    pub(in crate::resource) const CERTIFICATE: &str = "\
-----BEGIN CERTIFICATE-----
MIIBMDCB46ADAgECAhQa9F6RTsRPhIoxOoyiT/8iRfe3DjAFBgMrZXAwDTELMAkG
A1UEAwwCY2EwIBcNMjYxMjI0MTcxNDQzWhgPMjEyNjExMzAxNzE0NDNaMA0xCzAJ
BgNVBAMMAmNhMCowBQYDK2VwAyEA/rinUpBmM2xI4YI7GqIaS8jNgi88AngDPqZv
mxRcHw+jUzBRMB0GA1UdDgQWBBSkhTAZecLWhI0RTli4deaHOc70KzAfBgNVHSME
GDAWgBSkhTAZecLWhI0RTli4deaHOc70KzAPBgNVHRMBAf8EBTADAQH/MAUGAytl
cANBAGHYeNTIlBHgXbUOHVYjI0Zndh0dac2hWqpp2ce/nmVeqlIoA+OvIJ5p3+jk
vTw5XLLWtuj82c/z+QuAUFCouw4=
-----END CERTIFICATE-----
";

    #[test]
    fn each_certificate_is_whole() {
        let two = format!("Issuer: ca\n    Validity\n{CERTIFICATE}\r\n{CERTIFICATE}");
        for right in [CERTIFICATE, &two] {
            assert!(has_certificates(right), "{right}");
        }
        let (begun, _) = CERTIFICATE.split_at(CERTIFICATE.len() / 2);
        for wrong in [
            "",
            "ca.pem",
            BEGIN,
            begun,
            &format!("{begun}\n{END}"),
            &format!("{BEGIN}\n{END}"),
            &format!("{BEGIN}\nT0AB12CD\n{END}"),
            &format!("{BEGIN}\nwhat is this?\n{END}"),
            &format!("{CERTIFICATE}{BEGIN}\nT0AB12CD\n{END}"),
            &format!("  {CERTIFICATE}"),
        ] {
            assert!(!has_certificates(wrong), "{wrong}");
        }
    }
}
