//! Resolved addresses of host-name endpoints.

use holdfast_failover::host_names::{HostLookup, Hosts, ResolvedHost};
use holdfast_types::AgentId;

use crate::convert::Convert;
use crate::convert::mapping::{Text, message};
use crate::convert::primitive::{parse, parse_each, texts};
use crate::error::DecodeError;
use crate::pb::internal::v1 as internal;
use crate::pb::v1 as pb;

impl Convert for Hosts {
    type Proto = Vec<pb::ResolvedHost>;

    fn to_proto(&self) -> Self::Proto {
        let hosts = self.0.iter().map(|(name, host)| pb::ResolvedHost {
            name: name.to_string(),
            addresses: texts(&host.addresses),
            agent: host.agent.map(|agent| agent.0),
        });
        hosts.collect()
    }

    fn from_proto(proto: Self::Proto) -> Result<Self, DecodeError> {
        let mut hosts = Self::default();
        for host in proto {
            let addresses = parse_each("hosts.addresses", &host.addresses)?;
            let resolved = ResolvedHost { addresses, agent: host.agent.map(AgentId) };
            hosts.0.insert(parse("hosts.name", &host.name)?, resolved);
        }
        Ok(hosts)
    }
}

message!(HostLookup => internal::HostLookup { service: Text, name: Text, addresses: Vec<Text> });
