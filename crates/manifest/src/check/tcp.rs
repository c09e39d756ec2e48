//! Checks of type `tcp`.

use holdfast_types::spec::{DialogueAction, TcpCheck, TlsOptions};

use super::keys::key_group;
use super::tls::default_options;
use super::{CheckManifestKeys, Problem, dialogue};
use crate::text::Bytes;

key_group! {
    struct TcpManifestKeys {
        /// tcp, udp: the bytes that the probe sends. Write line endings in double quotes: `"PING\r\n"`. Default:
        /// nothing.
        #[key(Tcp, Udp)]
        send: Option<Bytes>,
    }
}

pub(super) fn build(keys: CheckManifestKeys, tls: Option<TlsOptions>) -> Result<TcpCheck, Problem> {
    let dialogue = dialogue::build(keys.http.dialogue)?;
    let upgrades = dialogue.iter().any(|step| step.action == DialogueAction::StartTls);
    Ok(TcpCheck {
        port: keys.common.port,
        proxy_protocol: keys.http.proxy_protocol.map(Into::into),
        send: Bytes::unwrap_or_empty(keys.tcp.send),
        expect: Bytes::unwrap_or_empty(keys.tables.expect.unwrap_or_default().received),
        tls: tls.or_else(|| upgrades.then(default_options)),
        dialogue,
        watch_connection: keys.http.watch_connection.unwrap_or(false),
    })
}

pub(super) fn export(check: &TcpCheck, keys: &mut CheckManifestKeys) {
    keys.tcp.send = Bytes::from_non_empty(&check.send);
    keys.tables.expect.get_or_insert_default().received = Bytes::from_non_empty(&check.expect);
    keys.http.dialogue = check.dialogue.iter().map(Into::into).collect();
    keys.http.proxy_protocol = check.proxy_protocol.map(Into::into);
    keys.http.watch_connection = check.watch_connection.then_some(true);
}
