//! Checks of type `dns`.

use holdfast_types::DnsName;
use holdfast_types::spec::DnsCheck;
use serde::{Deserialize, Serialize};

use super::expect::AssertionForm;
use super::keys::key_group;
use super::{CheckManifestKeys, Problem};

key_group! {
    struct DnsManifestKeys {
        /// dns: the name to query; `"."` is the root. Default: required.
        #[key(Dns)]
        query: Option<DnsName>,
        /// dns: the record type to query. Value: type, such as `AAAA`. Default: `A`.
        #[key(Dns)]
        record_type: Option<String>,
        /// dns: the transport; a truncated UDP response is repeated over TCP. Default: `udp`. Example check: `type:
        /// dns, query: example.com, transport: tcp`.
        #[key(Dns)]
        transport: Option<Transport>,
    }
}

pub(super) fn build(keys: CheckManifestKeys) -> Result<DnsCheck, Problem> {
    let expect = keys.tables.expect.unwrap_or_default();
    Ok(DnsCheck {
        port: keys.common.port,
        name: keys.dns.query.ok_or(("query", "the name to query is missing".to_owned()))?,
        record_type: keys.dns.record_type.unwrap_or_else(|| "A".into()),
        tcp: keys.dns.transport == Some(Transport::Tcp),
        assertions: expect.assertions.into_iter().map(|form| form.0).collect(),
        expect_rcode: expect.rcode.unwrap_or_else(|| "NOERROR".into()),
        expect_data: expect.data,
    })
}

pub(super) fn export(check: &DnsCheck, keys: &mut CheckManifestKeys) {
    keys.dns.query = Some(check.name.clone());
    keys.dns.record_type = Some(check.record_type.clone());
    keys.dns.transport = check.tcp.then_some(Transport::Tcp);
    let expect = keys.tables.expect.get_or_insert_default();
    expect.rcode = Some(check.expect_rcode.clone());
    expect.data.clone_from(&check.expect_data);
    expect.assertions = check.assertions.iter().cloned().map(AssertionForm).collect();
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Transport {
    Udp,
    Tcp,
}
