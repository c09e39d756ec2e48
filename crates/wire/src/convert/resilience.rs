//! Recovery objectives and redundancy of a service.

use std::collections::BTreeMap;

use holdfast_core::EndpointName;
use holdfast_core::spec::{RecoveryObjectives, Redundancy, RedundancyPolicy};

use super::Convert;
use super::primitive::{enumerated, enumeration, from_ms, ms, narrow_option, parse};
use crate::error::DecodeError;
use crate::pb::v1 as pb;

enumeration!(RedundancyPolicy, RedundancyPolicy { OneSpare, Double });

impl Convert for RecoveryObjectives {
    type Proto = pb::RecoveryObjectives;

    fn to_proto(&self) -> pb::RecoveryObjectives {
        let Self { rto, rpo, mtd } = *self;
        pb::RecoveryObjectives { rto_ms: rto.map(ms), rpo_ms: rpo.map(ms), mtd_ms: mtd.map(ms) }
    }

    fn from_proto(proto: pb::RecoveryObjectives) -> Result<Self, DecodeError> {
        let pb::RecoveryObjectives { rto_ms, rpo_ms, mtd_ms } = proto;
        Ok(Self { rto: rto_ms.map(from_ms), rpo: rpo_ms.map(from_ms), mtd: mtd_ms.map(from_ms) })
    }
}

impl Convert for Redundancy {
    type Proto = pb::Redundancy;

    fn to_proto(&self) -> pb::Redundancy {
        let labels = self.anti_affinity.iter().flat_map(|(label, values)| {
            values.iter().map(|(endpoint, value)| pb::EndpointLabel {
                label: label.clone(),
                endpoint: endpoint.to_string(),
                value: value.clone(),
            })
        });
        pb::Redundancy {
            policy: self.policy.as_ref().map(Convert::to_proto),
            needs: self.needs.map(u32::from),
            anti_affinity: labels.collect(),
        }
    }

    fn from_proto(proto: pb::Redundancy) -> Result<Self, DecodeError> {
        let mut anti_affinity: BTreeMap<String, BTreeMap<EndpointName, String>> = BTreeMap::new();
        for pb::EndpointLabel { label, endpoint, value } in proto.anti_affinity {
            let name = parse("anti_affinity.endpoint", &endpoint)?;
            if anti_affinity.entry(label).or_default().insert(name, value).is_some() {
                let problem = format!("endpoint {endpoint} has a label twice");
                return Err(DecodeError::invalid("anti_affinity", problem));
            }
        }
        Ok(Self {
            policy: proto.policy.map(|number| enumerated("policy", number)).transpose()?,
            needs: narrow_option("needs", proto.needs)?,
            anti_affinity,
        })
    }
}
