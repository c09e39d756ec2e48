//! The inventory, its alerts, and revocation by name.

use holdfast_ops::resource::Verb;

use super::*;
use crate::access::api_tokens::{NewApiToken, TokenScope};
use crate::access::inventory::KnownCertificate;

const DAY: Duration = Duration::from_secs(86_400);
const GUARD: &str = "certificate/workload:db";

impl World {
    fn issue(&self, serial: &str, holder: &str, days: u32) -> KnownCertificate {
        KnownCertificate {
            serial: serial.into(),
            key: Hash::of(serial.as_bytes()).to_string(),
            holder: holder.into(),
            issued_at: self.at,
            expires_at: self.at + DAY * days,
            root: "root".into(),
            ca: "root".into(),
            ca_expires_at: self.at + DAY * 3650,
            ..KnownCertificate::default()
        }
    }

    fn report(&mut self, certificates: Vec<KnownCertificate>, untrusted: Vec<String>) {
        let command =
            Command::ChangeCredentials(CredentialChange::Observe { certificates, untrusted });
        self.apply(Actor::new(ActorKind::Agent, "a1"), command).expect("recorded");
    }

    fn connect(&mut self, certificate: &KnownCertificate) {
        self.report(vec![KnownCertificate { last_used: self.at, ..certificate.clone() }], vec![]);
    }

    fn create_token(&mut self, lasting: Duration) {
        let token = NewApiToken {
            name: "ci".into(),
            workload: String::new(),
            scope: TokenScope { allow: vec![Verb::Read], on: Vec::new() },
            lasting,
            digest: Hash::of(b"secret"),
            certificate: "ff".into(),
        };
        self.change(CredentialChange::CreateApiToken(token)).expect("created");
    }

    fn revoke_with(&mut self, one: Revocation) -> Result<Reply, Rejection> {
        self.change(CredentialChange::Revoke { certificates: vec![one], if_revision: None })
    }

    fn alert(&self, subject: &str) -> Option<Severity> {
        let key = holdfast_ops::alert::AlertKey::new("CredentialExpires", subject);
        let alert = self.state.snapshot().alerts.get(&key)?;
        alert.is_firing().then_some(alert.severity)
    }
}

#[test]
fn an_alert_escalates_on_schedule_and_ends_with_the_replacement() {
    let mut world = World::new();
    world.connect(&world.issue("1", "workload db", 365));
    world.connect(&world.issue("2", "user ada", 365));
    assert_eq!(world.alert(GUARD), None);
    for (days, severity) in [335, 16, 7, 6].into_iter().zip(Severity::ALL) {
        assert_eq!(world.known().due, Some(world.at + DAY * days));
        world.wait(DAY * days);
        assert_eq!(world.alert(GUARD), Some(severity));
    }
    assert_eq!(world.alert("certificate/user:ada"), Some(Severity::Warning));
    world.connect(&world.issue("3", "workload db", 365));
    assert_eq!(world.alert(GUARD), None);
    world.wait(DAY * 2);
    assert_eq!(world.known().certificates.keys().collect::<Vec<_>>(), ["3"]);
}

#[test]
fn a_replaced_certificate_alerts_while_another_host_still_uses_it() {
    let mut world = World::new();
    let old = world.issue("1", "workload db", 365);
    let must_record = |world: &World| {
        let newest = world.known().newest_certificates()["workload db"];
        world.known().certificates["1"].must_record_use(world.at, newest)
    };
    world.connect(&old);
    world.wait(DAY * 300);
    world.connect(&world.issue("2", "workload db", 365));
    world.wait(DAY);
    assert!(!must_record(&world), "its expiry is far away");
    world.wait(DAY * 40);
    assert!(must_record(&world));
    world.connect(&old);
    assert_eq!(world.alert(GUARD), Some(Severity::Info));
    assert!(!must_record(&world));
    world.wait(HOUR / 4);
    assert_eq!(world.alert(GUARD), None);
}

#[test]
fn a_ca_alerts_until_its_certificates_are_replaced_or_it_is_dropped() {
    for is_dropped in [false, true] {
        let mut world = World::new();
        let ca_expires_at = world.at + DAY * 200;
        world.connect(&KnownCertificate { ca_expires_at, ..world.issue("1", "agent a1", 200) });
        assert_eq!(world.alert("ca/root"), None);
        world.wait(DAY * 20);
        assert_eq!(world.alert("ca/root"), Some(Severity::Info));
        match is_dropped {
            true => world.report(vec![], vec!["root".into()]),
            false => world.connect(&world.issue("2", "agent a1", 365)),
        }
        assert_eq!(world.alert("ca/root"), None);
    }
}

#[test]
fn a_token_alerts_until_one_of_its_name_outlasts_it() {
    let mut world = World::new();
    world.create_token(HOUR);
    assert_eq!(world.alert("token/user:ada/ci"), None, "it is meant to be short-lived");
    world.create_token(DAY * 90);
    world.wait(DAY * 60);
    assert_eq!(world.alert("token/user:ada/ci"), Some(Severity::Info));
    world.create_token(DAY * 90);
    assert_eq!(world.alert("token/user:ada/ci"), None);
}

#[test]
fn a_revocation_by_name_covers_unseen_certificates_and_spares_later_ones() {
    let mut world = World::new();
    let unseen = world.issue("1", "user ada", 365);
    let other = world.issue("2", "workload ada", 365);
    world.connect(&world.issue("3", "user ada", 5));
    world.create_token(DAY);
    // The sender's clock is wrong.
    let by_name = Revocation {
        holder: "user ada".into(),
        issued_before: Some(world.at + DAY),
        until: world.at + DAY * 3650,
        ..world.lost("")
    };
    world.revoke_with(Revocation { holder: "ada".into(), ..by_name.clone() }).expect_err("no role");
    world.revoke_with(by_name).expect("revoked");
    world.wait(HOUR);
    let later = world.issue("4", "user ada", 365);
    let list = world.known().revocation_list();
    assert_eq!([&unseen, &other, &later].map(|one| list.covers(one.id())), [true, false, false]);
    assert!(!world.known().blocks_renewal("user ada", later.expires_at));
    assert!(world.known().api_tokens.is_empty());
    assert_eq!(world.alert("certificate/user:ada"), None);
}

#[test]
fn a_revoked_key_covers_renewed_copies_and_stays_revoked() {
    let mut world = World::new();
    let copy = world.issue("2", "workload db", 365);
    world.revoke("1", None).expect("revoked");
    world.revoke_with(Revocation { key: copy.key.clone(), ..world.lost("1") }).expect("widened");
    world.wait(HOUR / 2);
    world.revoke("1", None).expect("extended");
    assert!(world.known().revocation_list().covers(copy.id()));
    world.connect(&copy);
    assert!(world.known().certificates.is_empty());
}

#[test]
fn a_full_inventory_keeps_what_expires_first() {
    let mut world = World::new();
    let renewals = (1..=100).map(|days| world.issue(&format!("a{days}"), "workload db", days));
    world.report(renewals.collect(), vec![]);
    assert_eq!(world.known().certificates.len(), KnownCertificate::MOST_OF_HOLDER);
    assert!(world.known().certificates.contains_key("a100"));

    let user = |number| world.issue(&format!("b{number}"), &format!("user u{number}"), 365);
    let users: Vec<_> = (0..KnownCertificate::MOST).map(user).collect();
    let mut known = world.known().clone();
    known.observe(&users, &[], world.at);
    assert_eq!(known.certificates.len(), KnownCertificate::MOST);
    assert!(known.certificates.contains_key("a100") && !known.certificates.contains_key("a1"));
}

#[test]
fn a_serial_alone_revokes_the_copies_of_a_client_and_their_tokens() {
    let mut world = World::new();
    let first = world.issue("1", "user ada", 365);
    let copy = KnownCertificate { serial: "2".into(), ..first.clone() };
    world.connect(&first);
    world.create_token(DAY * 366);
    world.revoke("1", None).expect("revoked");
    world.wait(DAY * 364);
    assert!(world.known().revocation_list().covers(copy.id()));
    assert!(world.known().api_tokens.is_empty());
}
