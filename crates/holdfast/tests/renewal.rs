//! Clients renew their certificates at a real agent, unless they must not.

use std::time::Duration;

use holdfast_cli::clock;
use holdfast_wire::ca::{Authority, CertificateRole, CertificateTerms, Subject};
use holdfast_wire::pb::v1::RenewCertificateRequest;
use holdfast_wire::tls::{CertificateFacts, TlsMaterial};
use tonic::transport::Endpoint;

use crate::guard::until;
use crate::sandbox::Sandbox;

fn read(sandbox: &Sandbox, file: &str) -> String {
    std::fs::read_to_string(sandbox.dir.path().join(file)).expect("it exists")
}

fn write(sandbox: &Sandbox, file: &str, text: &str) {
    std::fs::write(sandbox.dir.path().join(file), text).expect("it can be written");
}

fn api_address(sandbox: &Sandbox) -> String {
    let context: toml::Table = read(sandbox, "context.toml").parse().expect("TOML");
    context["endpoints"][0].as_str().expect("an address").to_owned()
}

fn certificate(sandbox: &Sandbox, name: &str) -> CertificateFacts {
    CertificateFacts::read(&sandbox.dir.path().join(format!("{name}.pem"))).expect("PEM").remove(0)
}

/// Writes a certificate for 30 days, of which 25 have passed.
fn issue_aged(sandbox: &Sandbox, role: CertificateRole, name: &str, temporary: bool) {
    let authority =
        Authority::load(&read(sandbox, "ca.pem"), &read(sandbox, "ca.key")).expect("a CA");
    let subject =
        Subject { role, name: name.into(), groups: vec![], dns_names: vec![], addresses: vec![] };
    let then = clock::now().before(Duration::from_secs(25 * 86_400));
    let terms =
        CertificateTerms { temporary, ..CertificateTerms::valid_for_days(30).expect("possible") };
    let issued = authority.issue_with_terms(&subject, then, terms).expect("issued");
    write(sandbox, &format!("{name}.pem"), &issued.cert_pem);
    write(sandbox, &format!("{name}.key"), &issued.key_pem);
}

/// Asks the agent directly, since the CLI does not ask for what it cannot get.
async fn refusal(sandbox: &Sandbox, name: &str) -> String {
    let [cert, key] = ["pem", "key"].map(|ending| read(sandbox, &format!("{name}.{ending}")));
    let material =
        TlsMaterial::from_pem(&cert, &key, &read(sandbox, "ca.pem"), clock::now()).expect("usable");
    let address = api_address(sandbox);
    let endpoint = Endpoint::from_shared(format!("https://{address}")).expect("a URL");
    let channel = endpoint.tls_config(material.client(None)).expect("usable").connect_lazy();
    let mut client = holdfast_cli::client::credentials(channel);
    let response = client.renew_certificate(RenewCertificateRequest::default()).await;
    response.expect_err(name).message().to_owned()
}

#[tokio::test]
async fn workloads_and_the_operators_of_members_renew_and_nobody_else() {
    use CertificateRole::{User, Workload};

    let sandbox = &Sandbox::prepared();
    write(
        sandbox,
        "a1.toml",
        &read(sandbox, "a1.toml").replace("[tls]", "[tls]\nca_key = \"ca.key\""),
    );
    let _agent = sandbox.start();
    for (role, name) in [(Workload, "db"), (User, "operator@a1")] {
        issue_aged(sandbox, role, name, false);
        let old = certificate(sandbox, name);
        let new = until("the renewal", || {
            sandbox.printed(&format!("status --cert {name}.pem --key {name}.key"), "table");
            Some(certificate(sandbox, name)).filter(|new| new.ends > old.ends)
        });
        assert_eq!(CertificateTerms::of(&new), CertificateTerms::of(&old));
        write(sandbox, &format!("{name}.old"), &old.pem());
    }

    let unconfirmed = sandbox.run("ca revoke --name user:db --reason leaked");
    assert!(!unconfirmed.status.success());
    assert!(String::from_utf8_lossy(&unconfirmed.stderr).contains("check the role and the name"));
    sandbox.printed("ca revoke ./db.old --reason leaked --yes", "table");
    until("the revocation of the successor", || {
        (sandbox.run("status --cert db.pem --key db.key").status.code() == Some(5)).then_some(())
    });
    issue_aged(sandbox, Workload, "migration", true);
    issue_aged(sandbox, User, "bob", false);
    issue_aged(sandbox, User, "operator@gone", false);
    for (name, why) in [
        ("db", "revoked"),
        ("migration", "--days"),
        ("bob", "personal"),
        ("operator@gone", "not a member"),
    ] {
        let message = refusal(sandbox, name).await;
        assert!(message.contains(why), "{name}: {message}");
    }
}

#[test]
fn access_for_some_days_ends_unless_renewal_is_asked_for() {
    let sandbox = &Sandbox::prepared();
    for (line, name, renews) in [
        ("ca issue workload job --days 365", "job", false),
        ("ca renew job", "job", false),
        ("ca renew job --keep-key", "job", false),
        ("ca renew job --days 400 --auto-renew", "job", true),
        ("ca issue workload db", "db", true),
        ("ca renew db --days 7", "db", false),
        ("ca issue workload web --days 7 --auto-renew", "web", true),
        ("ca renew web", "web", true),
    ] {
        sandbox.printed(line, "table");
        assert_eq!(certificate(sandbox, name).is_renewable_by_client(), renews, "{line}");
    }
    assert!(sandbox.printed("ca renew web --days 7", "json").contains("add --auto-renew"));
}

#[test]
fn a_client_trusts_a_new_ca_only_when_the_other_agents_do() {
    let rotated = &Sandbox::prepared();
    let other = &Sandbox::new();
    let client = &Sandbox::new();
    let copy = |file: &str, to: &Sandbox| {
        std::fs::copy(rotated.dir.path().join(file), to.dir.path().join(file)).expect("it exists");
    };
    rotated.printed("ca issue workload db", "table");
    for file in ["ca.pem", "a1.pem", "a1.key", "ada.pem", "ada.key", "seal.key"] {
        copy(file, other);
    }
    for file in ["ca.pem", "db.pem", "db.key"] {
        copy(file, client);
    }
    rotated.printed("ca rotate begin", "table");
    let _agents = [rotated.start(), other.start()];
    let has_learned = |endpoints: &str| {
        client
            .printed(&format!("status --cert db.pem --key db.key --endpoint {endpoints}"), "table");
        let mut files = std::fs::read_dir(client.dir.path()).expect("it exists").flatten();
        files.any(|file| file.file_name().to_string_lossy().contains("renewed"))
    };
    let both = [rotated, other].map(api_address).join(",");
    assert!(!has_learned(&api_address(rotated)));
    assert!(!has_learned(&both));
    copy("ca.pem", other);
    until("the new CA", || has_learned(&both).then_some(()));
}
