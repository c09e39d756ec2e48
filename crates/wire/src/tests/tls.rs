//! The certificate authority makes what the checks accept, and the checks name what is wrong.

use std::net::{IpAddr, Ipv4Addr};

use holdfast_state::ActorKind;
use holdfast_types::Timestamp;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;

use crate::ca::{Authority, CaError, CertificateRole, Issued, Subject};
use crate::tls::{
    DocumentSignature, Identity, IdentityError, OpenTls, TlsError, TlsFiles, TlsMaterial,
};

/// 2026-01-01.
pub(super) const NOW: Timestamp = Timestamp(1_767_225_600_000);
const DAY_MS: u64 = 86_400_000;

fn authority() -> Authority {
    Authority::create("demo", NOW, 365).expect("the name is possible")
}

fn issue(authority: &Authority, role: CertificateRole, name: &str) -> Issued {
    issue_for(authority, role, name, 90)
}

pub(super) fn issue_for(
    authority: &Authority,
    role: CertificateRole,
    name: &str,
    days: u32,
) -> Issued {
    let subject = Subject {
        role,
        name: name.to_owned(),
        groups: Vec::new(),
        dns_names: vec!["localhost".to_owned()],
        addresses: vec![IpAddr::V4(Ipv4Addr::LOCALHOST)],
    };
    authority.issue(&subject, NOW, days).expect("the subject is possible")
}

fn material(
    authority: &Authority,
    issued: &Issued,
    now: Timestamp,
) -> Result<TlsMaterial, TlsError> {
    TlsMaterial::from_pem(&issued.cert_pem, &issued.key_pem, authority.cert_pem(), now)
}

#[test]
fn certificates_name_their_holders() {
    let authority = authority();
    for (role, kind) in [
        (CertificateRole::Agent, ActorKind::Agent),
        (CertificateRole::User, ActorKind::Person),
        (CertificateRole::Workload, ActorKind::Workload),
    ] {
        let issued = issue(&authority, role, "eu-1");
        let material = material(&authority, &issued, NOW).expect("it was just issued");
        let groups = Vec::new();
        let expected =
            Identity { kind, name: "eu-1".to_owned(), groups, cluster: Some("demo".to_owned()) };
        assert_eq!(material.identity(), &expected);
        assert_eq!(material.expires(), Timestamp(NOW.0 + 90 * DAY_MS));
    }
}

#[test]
fn a_signature_holds_for_its_document_time_signer_and_authority_alone() {
    let (ours, dir) = (authority(), tempfile::tempdir().expect("a directory"));
    let ca = dir.path().join("ca.pem");
    std::fs::write(&ca, ours.cert_pem()).expect("it can be written");
    let sign = |authority: &Authority, name: &str, at: Timestamp| {
        let by = material(authority, &issue(authority, CertificateRole::User, name), NOW);
        DocumentSignature::of(b"99.5 %", &by.expect("it was just issued"), at).expect("it signs")
    };
    let signer = |signature: &DocumentSignature, document: &[u8]| {
        signature.signer(document, &ca).map(|signer| signer.map(|signer| signer.name))
    };
    let good = sign(&ours, "ann", NOW);
    assert_eq!(signer(&good, b"99.5 %"), Ok(Some("ann".to_owned())));
    assert_eq!(signer(&good, b"99.9 %"), Ok(None));
    for changed in [
        DocumentSignature { signed_at: Timestamp(NOW.0 + 1), ..good.clone() },
        DocumentSignature { chain: sign(&ours, "ben", NOW).chain, ..good.clone() },
        DocumentSignature { chain: Vec::new(), ..good },
    ] {
        assert_eq!(signer(&changed, b"99.5 %"), Ok(None));
    }
    let expired = Timestamp(NOW.0 + 91 * DAY_MS);
    for untrusted in [sign(&authority(), "ann", NOW), sign(&ours, "ann", expired)] {
        let refused = signer(&untrusted, b"99.5 %");
        assert!(matches!(refused, Err(TlsError::WrongAuthority { .. })), "{refused:?}");
    }
}

#[test]
fn an_authority_survives_its_files() {
    let first = authority();
    let again = Authority::load(first.cert_pem(), &first.key_pem()).expect("its own files");
    assert_eq!(again.cluster(), "demo");
    let issued = issue(&again, CertificateRole::User, "ann");
    material(&first, &issued, NOW).expect("one authority, whoever loaded it");
    let other = authority();
    let error = Authority::load(first.cert_pem(), &other.key_pem()).expect_err("mixed files");
    assert!(matches!(error, CaError::Authority(_)), "{error}");
}

#[test]
fn serials_are_random() {
    let authority = authority();
    let serial = |issued: &Issued| {
        let der = CertificateDer::from_pem_slice(issued.cert_pem.as_bytes()).expect("PEM");
        let (_, parsed) = x509_parser::parse_x509_certificate(&der).expect("a certificate");
        parsed.raw_serial().to_vec()
    };
    let (a, b) = (
        issue(&authority, CertificateRole::User, "ann"),
        issue(&authority, CertificateRole::User, "ann"),
    );
    assert_ne!(serial(&a), serial(&b));
}

#[test]
fn what_is_wrong_is_said() {
    let authority = authority();
    let issued = issue(&authority, CertificateRole::Agent, "eu-1");
    let other = issue(&authority, CertificateRole::Agent, "eu-2");
    let foreign = self::authority();
    let pem = |cert: &str, key: &str, ca: &str, now| TlsMaterial::from_pem(cert, key, ca, now);
    let (cert, key, ca) = (&issued.cert_pem, &issued.key_pem, authority.cert_pem());

    let late = pem(cert, key, ca, Timestamp(NOW.0 + 91 * DAY_MS)).expect_err("expired");
    assert!(late.to_string().contains("expired at 2026-04-01"), "{late}");
    let short = Authority::create("demo", NOW, 10).expect("possible");
    let under = issue(&short, CertificateRole::Agent, "eu-1");
    assert_eq!(under.expires, Timestamp(NOW.0 + 10 * DAY_MS), "it ends with its authority");
    let subject = Subject {
        role: CertificateRole::User,
        name: "ann".into(),
        groups: Vec::new(),
        dns_names: vec![],
        addresses: vec![],
    };
    let ended = short.issue(&subject, Timestamp(NOW.0 + 11 * DAY_MS), 5).expect_err("it has ended");
    assert!(ended.to_string().contains("holdfast ca rotate"), "{ended}");
    let early = pem(cert, key, ca, Timestamp(NOW.0 - DAY_MS)).expect_err("not yet valid");
    assert!(matches!(early, TlsError::NotYetValid { .. }), "{early}");
    let mixed = pem(cert, &other.key_pem, ca, NOW).expect_err("another key");
    assert!(matches!(mixed, TlsError::KeyMismatch { .. }), "{mixed}");
    let unsigned = pem(cert, key, foreign.cert_pem(), NOW).expect_err("another authority");
    assert!(matches!(unsigned, TlsError::WrongAuthority { .. }), "{unsigned}");
    let swapped = pem(key, cert, ca, NOW).expect_err("swapped files");
    assert!(matches!(swapped, TlsError::NotPem { wanted: "certificate", .. }), "{swapped}");
    let keyless = pem(cert, cert, ca, NOW).expect_err("no key");
    assert!(matches!(keyless, TlsError::NotPem { wanted: "key", .. }), "{keyless}");
}

#[test]
fn a_key_that_cannot_be_read_is_not_shown() {
    let authority = authority();
    let Issued { cert_pem, key_pem, .. } = issue(&authority, CertificateRole::Agent, "eu-1");
    let encrypted = key_pem.replace("PRIVATE", "ENCRYPTED PRIVATE");
    let on_one_line = "the PEM is on one line; restore its line breaks";
    let dir = tempfile::tempdir().expect("a directory");
    let (cert, key) = (dir.path().join("cert.pem"), dir.path().join("key.pem"));
    std::fs::write(&cert, &cert_pem).expect("written");
    for (text, why) in [
        (key_pem.replace('\n', " "), on_one_line),
        (key_pem.replace('\n', "\\n"), on_one_line),
        (encrypted, "openssl pkey -in KEY -out PLAIN"),
    ] {
        std::fs::write(&key, &text).expect("written");
        let both = format!("{cert_pem}{text}");
        for error in [
            OpenTls::load(&cert, &key, NOW).expect_err("no key"),
            TlsMaterial::from_pem(&cert_pem, &text, authority.cert_pem(), NOW).expect_err("no key"),
            TlsMaterial::from_pem(&both, &both, authority.cert_pem(), NOW).expect_err("no key"),
        ] {
            assert!(error.to_string().ends_with(why), "{error}");
        }
    }
    // The reader of the authority's key takes its first line for a header.
    let spaced = key_pem.replace('\n', "\n\n");
    let body = key_pem.lines().nth(1).expect("it has a body");
    let error = Authority::load(authority.cert_pem(), &spaced).expect_err("no header");
    assert!(!error.to_string().contains(body), "{error}");
}

#[test]
fn files_are_named_in_errors() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let authority = authority();
    let issued = issue(&authority, CertificateRole::Agent, "eu-1");
    let write = |name: &str, text: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).expect("a temporary file");
        path
    };
    let mut files = TlsFiles {
        cert: write("node.pem", &issued.cert_pem),
        key: write("node.key", &issued.key_pem),
        ca: vec![write("ca.pem", authority.cert_pem())],
    };
    TlsMaterial::load(&files, NOW).expect("the files fit");
    files.key = dir.path().join("absent.key");
    let error = TlsMaterial::load(&files, NOW).expect_err("the key is absent");
    assert!(error.to_string().contains("absent.key"), "{error}");
}

#[test]
fn only_our_uris_make_agents() {
    for (uri, expected) in [
        ("spiffe://demo/agent/eu-1", Some(ActorKind::Agent)),
        ("spiffe://demo/user/ann", Some(ActorKind::Person)),
        ("spiffe://demo/workload/ci/deploy", Some(ActorKind::Workload)),
        ("spiffe://demo/admin/ann", None),
        ("spiffe://demo/agent/", None),
        ("spiffe:///agent/eu-1", None),
        ("https://demo/agent/eu-1", None),
    ] {
        assert_eq!(Identity::from_uri(uri).ok().map(|i| i.kind), expected, "{uri}");
    }
    let nobody = Identity::of(&CertificateDer::from(vec![1, 2, 3]));
    assert!(matches!(nobody, Err(IdentityError::Unreadable(_))));
}

#[test]
fn impossible_certificates_are_refused() {
    assert!(matches!(Authority::create("", NOW, 1), Err(CaError::Name { .. })));
    assert!(matches!(Authority::create("a/b", NOW, 1), Err(CaError::Name { .. })));
    assert!(matches!(Authority::create("demo", NOW, 0), Err(CaError::Validity(0))));
}
