//! Renewals and rotations in a directory, and the judgements that need no agent.

use std::time::Duration;

use holdfast_wire::pb::v1 as pb;
use holdfast_wire::tls::{CertificateFacts, TlsFiles, TlsMaterial};

use super::rotate::{Step, take};
use super::rotation_blockers::{Authorities, clients_lacking_new_ca, obstacles};
use super::store::{Filed, Store};
use super::usage::{AgentUse, Usage};
use super::*;

const DAY: Duration = Duration::from_secs(86_400);

/// A directory whose authority began 20 days ago and lasts `days`, with `a1`, which lasted 12.
fn directory(days: u32) -> tempfile::TempDir {
    let (dir, then) = (tempfile::tempdir().expect("a directory"), clock::now().before(DAY * 20));
    let authority = Authority::create("prod", then, days).expect("possible");
    let issued = authority.issue(&subject(), then, 12).expect("possible");
    let key = authority.key_pem();
    let texts = [authority.cert_pem(), &key, &issued.cert_pem, &issued.key_pem];
    for (name, text) in ["ca.pem", "ca.key", "a1.pem", "a1.key"].into_iter().zip(texts) {
        std::fs::write(dir.path().join(name), format!("\u{feff}{}", text.replace('\n', "\r\n")))
            .expect("written");
    }
    dir
}

fn subject() -> Subject {
    Subject {
        role: CertificateRole::Agent,
        name: "a1".into(),
        groups: vec!["dns".into()],
        dns_names: vec!["ns1.example.test".into()],
        addresses: vec![[192, 0, 2, 1].into(), "2001:db8::1".parse().expect("valid")],
    }
}

fn renew_in(dir: &Path, names: &[&str], keep_key: bool) -> Result<Page, Failure> {
    let (all, names) = (names.is_empty(), names.iter().map(ToString::to_string).collect());
    renew::run(&renew::Args {
        names,
        all,
        dir: dir.into(),
        days: None,
        auto_renew: false,
        keep_key,
        new_key: false,
    })
}

fn filed(dir: &Path) -> CertificateFacts {
    Filed::read(&dir.join("a1.pem")).expect("a certificate").facts
}

fn usable(dir: &Path) -> TlsMaterial {
    let files = TlsFiles {
        cert: dir.join("a1.pem"),
        key: dir.join("a1.key"),
        ca: vec![dir.join("ca.pem")],
    };
    TlsMaterial::load(&files, clock::now()).expect("usable")
}

#[test]
fn an_expired_certificate_is_renewed_with_all_that_it_said() {
    let dir = directory(100);
    let (dir, old) = (dir.path(), filed(dir.path()));
    renew_in(dir, &[], false).expect("renewed");
    let new = usable(dir).certificate().clone();
    assert_eq!(Subject::of(&new), Some(subject()));
    assert_eq!(new.ends.since(new.begins), old.ends.since(old.begins));
    assert_ne!(new.public_key, old.public_key);

    std::fs::remove_file(dir.join("a1.key")).expect("there");
    renew_in(dir, &["a1"], false).expect("renewed");
    assert!(filed(dir).serial != new.serial && filed(dir).public_key == new.public_key);
    assert!(Store(dir).all().iter().any(|one| one.facts == new), "it can still be revoked");
}

#[test]
fn a_revoked_certificate_is_renewed_only_by_name_and_with_a_new_key() {
    let dir = directory(100);
    let (dir, old) = (dir.path(), filed(dir.path()));
    std::fs::remove_file(dir.join("a1.key")).expect("there");
    Store(dir).mark_revoked(&old.serial).expect("marked");
    assert_eq!(renew_in(dir, &[], false).expect("nothing to do").warned(), 1);
    renew_in(dir, &["a1"], true).expect_err("the key is lost");
    assert_eq!(filed(dir), old);
    renew_in(dir, &["a1"], false).expect("renewed");
    assert_ne!(usable(dir).certificate().public_key, old.public_key);
}

#[test]
fn nothing_is_renewed_if_one_certificate_is_foreign_or_absent() {
    let (ours, theirs) = (directory(100), directory(100));
    let (old, foreign) = (filed(ours.path()), theirs.path().join("a1.pem").display().to_string());
    for (name, said) in
        [(foreign.as_str(), "another CA"), ("b", "b.pem"), ("ca", "not a leaf certificate")]
    {
        let failure = renew_in(ours.path(), &["a1", name], false).expect_err("refused");
        assert!(failure.message().contains(said), "{failure}");
        assert_eq!(filed(ours.path()), old);
    }
}

#[test]
fn a_file_that_also_has_the_key_is_left_as_it_is() {
    let dir = directory(100);
    let [cert, key] = ["a1.pem", "a1.key"].map(|name| dir.path().join(name));
    let both = [&cert, &key].map(|file| std::fs::read(file).expect("there")).concat();
    std::fs::write(&cert, &both).expect("written");
    renew_in(dir.path(), &["a1"], true).expect_err("the key would be lost");
    assert_eq!(std::fs::read(&cert).expect("there"), both);
}

#[test]
fn an_authority_that_has_ended_is_replaced_and_each_step_can_be_repeated() {
    let (dir, other) = (directory(10), directory(100));
    let (dir, ca) = (dir.path(), dir.path().join("ca.pem"));
    let [old, foreign] =
        [dir, other.path()].map(|dir| store::read(&dir.join("ca.pem")).expect("there").remove(0));
    std::fs::write(&ca, foreign.pem() + &old.pem()).expect("written");
    for step in [Step::Begin, Step::Reissue, Step::Drop] {
        take(Store(dir), step, 500).expect("taken");
        let files = (store::read(&ca), filed(dir));
        take(Store(dir), step, 500).expect("repeated");
        assert_eq!((store::read(&ca), filed(dir)), files, "{step:?}");
    }
    take(Store(dir), Step::Finish, 500).expect("taken");
    let material = usable(dir);
    assert_eq!(material.authorities(), [foreign, material.signer().clone()]);
    assert!(material.expires() > clock::now() + DAY * 300 && !Store(dir).is_rotating());
}

fn agent(name: &str, signer: &CertificateFacts, trusts: &[&CertificateFacts]) -> AgentUse {
    let (serial, signer) = (name.to_owned(), signer.fingerprint.to_string());
    AgentUse {
        name: name.into(),
        voter: true,
        certificate: Some(pb::CertificateInfo { serial, signer, ..Default::default() }),
        trusts: trusts.iter().map(|one| one.fingerprint.to_string()).collect(),
        ..AgentUse::default()
    }
}

fn silent(name: &str) -> AgentUse {
    AgentUse { name: name.into(), voter: true, silence: "is silent".into(), ..AgentUse::default() }
}

fn two_authorities() -> Authorities {
    let make = || {
        Authority::create("prod", clock::now(), 1).and_then(|one| one.facts()).expect("possible")
    };
    Authorities { old: make(), new: make() }
}

#[test]
fn no_step_is_safe_that_would_lock_somebody_out() {
    let both = two_authorities();
    let (old, new) = (&both.old, &both.new);
    let found = |step, agent| {
        obstacles(step, &both, &Usage { agents: vec![agent], ..Usage::default() }, None).len()
    };
    for (agent, expected) in [
        (agent("a1", old, &[old]), [1, 1, 1]),
        (agent("a1", old, &[old, new]), [0, 1, 1]),
        (agent("a1", new, &[old, new]), [0, 0, 1]),
        (agent("a1", new, &[new]), [0, 0, 0]),
        (silent("a1"), [1, 1, 1]),
    ] {
        let steps = [Step::Reissue, Step::Drop, Step::Finish];
        assert_eq!(steps.map(|step| found(step, agent.clone())), expected, "{agent:?}");
    }
    let mut usage = Usage { agents: vec![agent("a1", new, &[old, new])], ..Usage::default() };
    let certificate = agent("ada", old, &[]).certificate;
    usage.known.clients.push(pb::SeenClient { certificate, ..Default::default() });
    assert_eq!(obstacles(Step::Drop, &both, &usage, None).len(), 1);
}

#[test]
fn agents_keep_the_old_ca_until_connected_guards_trust_the_new_one() {
    let Authorities { old, new } = &two_authorities();
    for (trusts, connected, expected) in [
        (vec![old, new], true, [0, 0]),
        (vec![old], true, [1, 1]),
        (vec![old], false, [0, 1]),
        (vec![], true, [0, 1]),
    ] {
        let AgentUse { certificate, trusts, .. } = agent("guard", old, &trusts);
        let certificate =
            certificate.map(|one| pb::CertificateInfo { holder: "workload db".into(), ..one });
        let mut usage = Usage::default();
        usage.known.clients.push(pb::SeenClient {
            certificate,
            connected_at_ms: 0,
            connected,
            trusts,
        });
        let found =
            [false, true].map(|strict| clients_lacking_new_ca(new, &usage, None, strict).len());
        assert_eq!(found, expected, "{usage:?}");
    }
}

#[test]
fn no_revocation_ends_the_quorum() {
    let by = two_authorities().old;
    let chosen = |serial: &str, holder: &str| {
        let info = pb::CertificateInfo { holder: holder.into(), ..Default::default() };
        revoke::Chosen::from([(serial.to_owned(), info)])
    };
    let mut usage = Usage {
        agents: ["a1", "a2", "a3"].map(|name| agent(name, &by, &[])).into(),
        ..Usage::default()
    };
    assert_eq!(
        revoke::check_quorum(&usage, &[], &chosen("a1", "agent a1")).map(|said| said.len()),
        Ok(1)
    );
    usage.known.revoked.push(pb::Revocation { serial: "a2".into(), ..Default::default() });
    revoke::check_quorum(&usage, &[], &chosen("a1", "agent a1")).expect_err("the second of three");
    usage.agents[2] = silent("a3");
    revoke::check_quorum(&usage, &[], &chosen("ff", "")).expect_err("it may be that of a3");
    assert_eq!(revoke::check_quorum(&usage, &[], &chosen("ff", "user ada")), Ok(Vec::new()));
}

#[test]
fn no_revocation_ends_the_quorum_of_a_region() {
    let by = two_authorities().old;
    let agents =
        ["a1", "a2", "a3"].map(|name| AgentUse { voter: name == "a1", ..agent(name, &by, &[]) });
    let mut usage = Usage { agents: agents.into(), ..Usage::default() };
    let member = |id| pb::RegionGroupMember { id, name: format!("a{id}"), ..Default::default() };
    let (members, voters) = ((1..=3).map(member).collect(), vec![1, 2, 3]);
    let eu = [pb::RegionGroup { region: "eu".into(), members, voters, ..Default::default() }];
    let chosen = revoke::Chosen::from([("a3".to_owned(), pb::CertificateInfo::default())]);
    revoke::check_quorum(&usage, &eu, &chosen).expect("the first of three");
    usage.known.revoked.push(pb::Revocation { serial: "a2".into(), ..Default::default() });
    revoke::check_quorum(&usage, &[], &chosen).expect("both are global learners");
    let refused = revoke::check_quorum(&usage, &eu, &chosen).expect_err("the second of three");
    assert!(refused.message().contains("1 of 3 voters: group eu"), "{refused}");
}

#[test]
fn the_ca_of_an_unfinished_rotation_is_reported() {
    let dir = directory(100);
    let store = Store(dir.path());
    let abandoned = || rotate::abandoned_ca_warnings(store).expect("readable");
    take(store, Step::Begin, 100).expect("possible");
    assert!(abandoned().is_empty());

    std::fs::remove_dir_all(store.rotation("")).expect("removed");
    for step in [Step::Begin, Step::Reissue, Step::Drop] {
        take(store, step, 100).expect("possible");
    }
    assert!(matches!(&abandoned()[..], [warning] if warning.contains("delete certificate 1 ")));
}

#[test]
fn a_rotation_renews_the_agent_of_every_voter_and_keeps_its_key() {
    let (first, second) = (directory(100), tempfile::tempdir().expect("a directory"));
    let (first, second) = (first.path(), second.path());
    renew_in(first, &[], false).expect("renewed");
    let old = filed(first);
    for dir in [first, second] {
        std::fs::create_dir(dir.join("tls")).expect("created");
        std::fs::write(dir.join("tls/agent.pem"), old.pem()).expect("written");
    }
    for step in [Step::Begin, Step::Reissue] {
        take(Store(first), step, 100).expect("possible");
    }
    assert!(Step::Drop.needs(Store(first)).contains("copy ca.key to every other voter"));
    for name in ["ca.pem", "ca.key"] {
        std::fs::copy(first.join(name), second.join(name)).expect("copied");
    }
    renew_in(second, &[], false).expect("renewed");
    let ca = load(first).expect("usable").facts().expect("valid");
    for dir in [first, second] {
        let new = Filed::read(&dir.join("tls/agent.pem")).expect("a certificate").facts;
        assert!(new.is_signed_by(&ca) && !old.is_signed_by(&ca));
        assert_eq!(new.public_key, old.public_key);
    }
}
