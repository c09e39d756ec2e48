//! Recovery objectives and redundancy of a service.

use std::collections::BTreeMap;

use holdfast_types::EndpointName;
use holdfast_types::spec::{RecoveryObjectives, Redundancy, RedundancyPolicy};

use crate::convert::Convert;
use crate::convert::mapping::{Millis, message};
use crate::convert::primitive::{enumerated, enumeration, narrow_option, parse};
use crate::error::DecodeError;
use crate::pb::v1 as pb;

enumeration!(RedundancyPolicy, RedundancyPolicy { OneSpare, Double });

message!(RecoveryObjectives => pb::RecoveryObjectives {
    rto as rto_ms: Option<Millis>,
    rpo as rpo_ms: Option<Millis>,
    mtd as mtd_ms: Option<Millis>,
});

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
