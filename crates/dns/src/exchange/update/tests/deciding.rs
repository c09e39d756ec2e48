//! Who changes what: keys, rules, times, and a repetition.

use ring::hmac;

use super::*;

/// Signed by `key.test` for clocks that may differ by so many seconds (RFC 8945, 4.2 and 4.3.3).
fn signed_within(fudge: u16, mut wire: Vec<u8>, at: u64) -> Vec<u8> {
    let (key, algorithm) = (spelled("key.test"), spelled("hmac-sha256"));
    let timers = [&at.to_be_bytes()[2..], &fudge.to_be_bytes()].concat();
    let (class_and_ttl, no_error) = ([0, 255, 0, 0, 0, 0], [0; 4]);
    let digested = [&wire[..], &key, &class_and_ttl, &algorithm, &timers, &no_error].concat();
    let mac = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, SECRET), &digested);
    let length = u16::try_from(mac.as_ref().len()).expect("short").to_be_bytes();
    let data = [&algorithm[..], &timers, &length, mac.as_ref(), &wire[..2], &no_error].concat();
    wire.extend(record("key.test", 250, ANY, 0, &data));
    wire[11] += 1;
    wire
}

fn with_opt(mut wire: Vec<u8>) -> Vec<u8> {
    wire.extend([0, 0, 41, 4, 208, 0, 0, 0, 0, 0, 0]);
    wire[11] = 1;
    wire
}

#[test]
fn a_signed_update_is_agreed_on_and_answered_signed_over_every_transport() {
    for transport in [Transport::Udp, Transport::Tcp, Transport::Tls, Transport::Quic] {
        let stage = Stage::new(None);
        assert_eq!(stage.ask(&signed(add(1)), transport), (ResponseCode::NoError, true));
        assert_eq!(stage.texts_at(WWW), ["192.0.2.1"]);
        let unmet = message(&[record(WWW, 255, NONE, 0, &[])], &[]);
        assert_eq!(stage.ask(&signed(unmet), transport), (ResponseCode::YXDomain, true));
    }
    let refused = Stage::new(None).ask(&signed(add(1)), Transport::Https);
    assert_eq!(refused, (ResponseCode::NotImp, true));
}

#[test]
fn nobody_else_changes_anything() {
    let stage = Stage::new(None);
    let elsewhere = {
        let mut wire = message(&[], &[]);
        let end = wire.len();
        wire[end - 9] = b'x';
        signed(wire)
    };
    for (what, wire, expected) in [
        ("no key", add(1), (ResponseCode::Refused, false)),
        (
            "a key without a rule",
            signed_by("other.test", SECRET, add(1), NOW),
            (ResponseCode::Refused, true),
        ),
        (
            "an unknown key",
            signed_by("unknown.test", SECRET, add(1), NOW),
            (ResponseCode::NotAuth, true),
        ),
        (
            "another secret",
            signed_by("key.test", b"another secret of it", add(1), NOW),
            (ResponseCode::NotAuth, true),
        ),
        (
            "an old signature",
            signed_by("key.test", SECRET, add(1), NOW - 301),
            (ResponseCode::NotAuth, true),
        ),
        ("another zone", elsewhere, (ResponseCode::NotAuth, true)),
        (
            "nonsense",
            signed(message(&[], &[vec![0, 0, 1]])[..].to_vec()),
            (ResponseCode::FormErr, false),
        ),
    ] {
        assert_eq!(stage.ask(&wire, Transport::Udp), expected, "{what}");
    }
    assert!(stage.texts_at(WWW).is_empty());
}

#[test]
fn wrong_updates_are_in_the_audit_log_and_a_flood_of_them_is_not() {
    let stage = Stage::new(None);
    let many = vec![record(WWW, 1, ANY, 0, &[]); ZoneUpdate::MAX_CHANGES + 1];
    let outside = [record("x.test", 1, ANY, 0, &[])];
    let wrong = [
        (
            signed(message(&[], &many)),
            ResponseCode::Refused,
            "REFUSED: an update has at most 1000 changes; send several",
        ),
        (
            signed(message(&[], &outside)),
            ResponseCode::NotZone,
            "NOTZONE: x.test lies outside example.test",
        ),
        (
            signed_by("other.test", SECRET, add(1), NOW),
            ResponseCode::Refused,
            "REFUSED: no rule of zone example.test names key other.test",
        ),
    ];
    for _ in 0..3 {
        for (wire, code, _) in &wrong {
            assert_eq!(stage.ask(wire, Transport::Tcp), (*code, true));
        }
        assert_eq!(stage.ask(&add(1), Transport::Tcp), (ResponseCode::Refused, false), "unsigned");
    }
    let told = wrong.map(|(_, _, told)| told);
    assert_eq!(*stage.model.refusals.lock().expect("not poisoned"), told);
}

#[test]
fn a_refusal_has_an_extended_error_whoever_decides_it() {
    let stage = Stage::new(None);
    let wire = signed_by("other.test", SECRET, with_opt(add(1)), NOW);
    // EDE 18, "Prohibited" (RFC 8914, 4.19).
    let prohibited = [0_u8, 15, 0, 2, 0, 18];
    for by in ["the group", "the agent"] {
        let reply = stage.reply(&wire, Transport::Tcp);
        assert!(reply.windows(prohibited.len()).any(|part| part == prohibited), "{by}");
    }
}

#[test]
fn without_a_key_nothing_is_read_of_an_update_but_its_opt() {
    let stage = Stage::new(None);
    let unread = message(&[], &[record(WWW, 1, IN, 9, &A[..3])]);
    assert_eq!(stage.ask(&signed(unread.clone()), Transport::Udp), (ResponseCode::FormErr, true));
    assert_eq!(stage.ask(&unread, Transport::Udp), (ResponseCode::Refused, false));
    let Special::Reply(reply) = stage.special(&with_opt(unread), Transport::Udp) else {
        panic!("it is refused at once")
    };
    let reply = Message::from_vec(&reply).expect("a message");
    assert_eq!(reply.metadata.response_code, ResponseCode::Refused);
    assert!(reply.edns.is_some(), "an OPT is answered with one (RFC 6891, 6.1.1)");
}

#[test]
fn a_signature_that_would_count_for_long_changes_nothing() {
    let stage = Stage::new(None);
    for (fudge, at, code) in [
        (301, NOW, ResponseCode::Refused),
        (u16::MAX, NOW - 60_000, ResponseCode::Refused),
        (300, NOW - 300, ResponseCode::NoError),
        (5, NOW, ResponseCode::NoError),
    ] {
        let wire = signed_within(fudge, add(1), at);
        assert_eq!(stage.ask(&wire, Transport::Udp), (code, true), "{fudge} s");
        let done = code == ResponseCode::NoError;
        assert_eq!(!stage.texts_at(WWW).is_empty(), done, "{fudge} s");
    }
}

#[test]
fn a_retransmission_is_done_once_and_told_the_same() {
    let stage = Stage::new(None);
    let first = signed(add(1));
    let remove = signed(message(&[], &[record(WWW, 255, ANY, 0, &[])]));
    for wire in [&first, &remove, &first] {
        assert_eq!(stage.ask(wire, Transport::Udp).0, ResponseCode::NoError);
    }
    assert!(stage.texts_at(WWW).is_empty(), "the third was the first again");
}

#[test]
fn an_update_goes_to_the_group_that_owns_the_zone_and_is_refused_in_other_regions() {
    let (stage, eu) = (Stage::new(None), GroupId(2));
    let owner = holdfast_failover::answers::ZoneOwner { group: eu, epoch: 1, held: true };
    let mut answers = (**stage.source.current().expect("a view").agreed()).clone();
    (answers.group, answers.owners) = (eu, Arc::new([(name("example.test"), owner)].into()));
    let code_at = |is_foreign: bool| {
        let (global, source) = channel();
        let publisher = global.lane(eu).0;
        if is_foreign {
            publisher.mark_foreign();
        }
        publisher.publish(Arc::new(answers.clone()));
        let streams: Arc<dyn crate::Streams> = stage.transfers.clone();
        let settings = crate::ReplySettings { streams: Some(streams), ..Default::default() };
        let mut responder = crate::Responder::new(source, Arc::new(settings), Arc::default());
        responder.acquire();
        let peer = Peer { address: ([198, 51, 100, 9], 40_000).into(), transport: Transport::Tcp };
        let mut replies = responder.stream(&signed(add(1)), peer).expect("it is an update");
        let reply = replies.next().now_or_never().flatten().expect("a reply at once");
        Message::from_vec(&reply).expect("a message").metadata.response_code
    };
    assert_eq!(code_at(false), ResponseCode::ServFail, "the global group does not get it");
    stage.transfers.lead_updates_of(eu, Some(Box::new(Arc::clone(&stage.model))));
    assert_eq!(code_at(true), ResponseCode::Refused);
    assert!(stage.texts_at(WWW).is_empty());
    assert_eq!(code_at(false), ResponseCode::NoError);
    assert_eq!(stage.texts_at(WWW), ["192.0.2.1"]);
}
