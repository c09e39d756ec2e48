//! Trust that changes while connections are open, and machines that redeem tokens.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use holdfast_types::Timestamp;
use holdfast_types::hash::Hash;

use super::*;
use crate::pb::internal::v1::{JoinGrant, JoinRefusal};
use crate::tls::{JoinDesk, LiveTls, ServerTls, TlsError, redeem_token};
use crate::token::JoinSecret;

fn agent(authority: &Authority, name: &str, bundle: &[&Authority]) -> TlsMaterial {
    let issued = issue_for(authority, CertificateRole::Agent, name, MAX_VALIDITY_DAYS);
    let bundle: String = bundle.iter().map(|one| one.cert_pem()).collect();
    TlsMaterial::from_pem(&issued.cert_pem, &issued.key_pem, &bundle, NOW)
        .expect("it was just issued")
}

async fn listening(tls: ServerTls) -> PeerAddress {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound").to_string();
    tokio::spawn(serve(listener, Arc::new(Echo::default()), Some(tls), std::future::pending()));
    PeerAddress { id: AgentId(2), address }
}

fn serial_of(tls: &LiveTls) -> BTreeSet<String> {
    [tls.material().certificate().serial.clone()].into()
}

#[tokio::test]
async fn a_revoked_agent_is_neither_heard_nor_told_on_open_connections() {
    let authority = lasting();
    let [one, two] = ["a1", "a2"].map(|name| LiveTls::new(agent(&authority, name, &[&authority])));
    let (to, wire) =
        (listening(two.server()).await, GrpcWire::new(GrpcWireConfig { tls: Some(one.client()) }));
    let ask = |kind| wire.call(&to, message(kind, "ask"), PATIENCE);
    for kind in BOTH_WAYS {
        ask(kind).await.expect("it is trusted");
    }
    let dialler = one.client().current();
    one.revoke(["ada".to_owned()].into());
    assert!(Arc::ptr_eq(&dialler, &one.client().current()), "no agent has to connect again");
    two.revoke(serial_of(&one));
    for kind in BOTH_WAYS {
        let refused = ask(kind).await.expect_err("the sender is revoked");
        assert!(refused.to_string().contains("is revoked"), "{refused}");
    }
    two.revoke(BTreeSet::new());
    one.revoke(serial_of(&two));
    let unsent = ask(MessageKind::Vote).await;
    assert!(
        matches!(&unsent, Err(WireError::NotConnected(why)) if why.contains("revoked")),
        "{unsent:?}"
    );
}

#[tokio::test]
async fn a_connection_ends_when_its_authority_leaves_the_bundle() {
    let old = lasting();
    let new = old.successor(NOW, MAX_VALIDITY_DAYS).expect("possible");
    let server = LiveTls::new(agent(&new, "a2", &[&old, &new]));
    let to = listening(server.server()).await;
    let [stale, fresh] = [&old, &new].map(|by| wire(Some(&agent(by, "a1", &[&old, &new]))));
    for client in [&stale, &fresh] {
        client.call(&to, message(MessageKind::Vote, "ask"), PATIENCE).await.expect("both count");
    }
    server.renew(agent(&new, "a2", &[&new]));
    let (wait, limit) = (message(MessageKind::Vote, "wait"), Duration::from_secs(2));
    let (stale, fresh) =
        tokio::join!(stale.call(&to, wait.clone(), PATIENCE), fresh.call(&to, wait, limit));
    assert!(!matches!(stale, Ok(_) | Err(WireError::Timeout(_))), "{stale:?}");
    assert_eq!(fresh, Err(WireError::Timeout(limit)));
}

#[test]
fn an_authority_that_has_ended_is_left_out_of_a_bundle() {
    let short = Authority::create("demo", NOW, 1).expect("possible");
    let long = short.successor(NOW, 9).expect("possible");
    let (bundle, later) =
        ([short.cert_pem(), long.cert_pem()].concat(), Timestamp(NOW.0 + 2 * 86_400_000));
    let load = |by: &Authority, now| {
        let issued = issue_for(by, CertificateRole::User, "ann", 5);
        TlsMaterial::from_pem(&issued.cert_pem, &issued.key_pem, &bundle, now)
    };
    let material = load(&long, later).expect("its own authority lasts");
    assert_eq!(material.authorities(), [long.facts().expect("readable")]);
    assert!(matches!(load(&short, later), Err(TlsError::Expired { .. })));
    assert_eq!(Ok(load(&short, NOW).expect("both last").signer().clone()), short.facts());
    load(&long, Timestamp(NOW.0 - 3_000_000)).expect("a clock may be 50 minutes behind");
}

/// Grants everything, and remembers what it was shown.
#[derive(Debug, Default)]
struct OpenDesk(Mutex<Vec<Hash>>);

#[async_trait::async_trait]
impl JoinDesk for OpenDesk {
    async fn redeem(&self, digest: Hash, _: Hash) -> Result<JoinGrant, JoinRefusal> {
        self.0.lock().expect("not poisoned").push(digest);
        Ok(JoinGrant { id: 4, ..JoinGrant::default() })
    }
}

#[tokio::test]
async fn a_token_is_told_only_to_an_agent_of_its_authority() {
    let (ours, other, desk) = (lasting(), lasting(), Arc::new(OpenDesk::default()));
    let token = JoinSecret::new(ours.facts().expect("readable").fingerprint).expect("randomness");
    for (shown, id) in [
        (agent(&other, "a1", &[&other, &ours]), None),
        (material(&ours, CertificateRole::User, "ann"), None),
        (agent(&ours, "a1", &[&other, &ours]), Some(4)),
    ] {
        let live = LiveTls::new(shown);
        let at = listening(live.server().with_desk(desk.clone())).await;
        let at: SocketAddr = at.address.parse().expect("an address");
        assert_eq!(redeem_token(at, &token, &[1; 32]).await.ok().map(|grant| grant.id), id);
    }
    assert_eq!(*desk.0.lock().expect("not poisoned"), [token.digest()]);
}
