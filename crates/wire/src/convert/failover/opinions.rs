//! The history of opinions on a service, which an agent keeps for replays.

use holdfast_failover::observation::ObserverState;
use holdfast_state::{ObserverPanel, OpinionHistory, OpinionKey, OpinionStep};
use holdfast_types::{AgentId, RegionName, Timestamp};

use crate::convert::Convert;
use crate::convert::mapping::{List, MapEntries, Raw, Text, entry, message};
use crate::convert::primitive::{enumerated, optional, parse};
use crate::error::DecodeError;
use crate::pb::v1 as pb;

message!(OpinionHistory => pb::OpinionHistory {
    probed as probed_checks: Vec<Text>,
    heartbeats as heartbeat_checks: Vec<Text>,
    steps: List,
    through as through_index,
});

impl Convert for OpinionStep {
    type Proto = pb::OpinionStep;

    fn to_proto(&self) -> pb::OpinionStep {
        let opinion =
            |((endpoint, check, agent), state): (&OpinionKey, &ObserverState)| pb::HeldOpinion {
                endpoint: endpoint.to_string(),
                check: check.to_string(),
                agent_id: agent.map(|agent| agent.0),
                state: state.to_proto(),
            };
        pb::OpinionStep {
            index: self.index,
            at_ms: self.at.0,
            panel: self.panel.as_ref().map(Convert::to_proto),
            opinions: self.opinions.iter().map(opinion).collect(),
        }
    }

    fn from_proto(proto: pb::OpinionStep) -> Result<Self, DecodeError> {
        let opinion = |one: &pb::HeldOpinion| -> Result<(OpinionKey, ObserverState), DecodeError> {
            let agent = one.agent_id.map(AgentId);
            let key = (parse("endpoint", &one.endpoint)?, parse("check", &one.check)?, agent);
            Ok((key, enumerated("state", one.state)?))
        };
        Ok(Self {
            index: proto.index,
            at: Timestamp(proto.at_ms),
            panel: optional("panel", proto.panel)?,
            opinions: proto.opinions.iter().map(opinion).collect::<Result<_, _>>()?,
        })
    }
}

message!(ObserverPanel => pb::ObserverPanel { observers: MapEntries, voters as voter_ids: Vec<Raw> });
entry!((AgentId, RegionName) => pb::PanelObserver { agent_id: Raw => region: Text });

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_history_comes_back_as_it_was() {
        let key = |agent| ("e1".parse().expect("a name"), "web".parse().expect("a name"), agent);
        let panel = ObserverPanel {
            observers: [(AgentId(2), "eu".parse().expect("a name"))].into(),
            voters: [AgentId(3)].into(),
        };
        let opinions =
            [(key(None), ObserverState::Up), (key(Some(AgentId(2))), ObserverState::Down)].into();
        let first = OpinionStep { index: 4, at: Timestamp(5), panel: Some(panel), opinions };
        let history = OpinionHistory {
            probed: vec!["web".parse().expect("a name")],
            heartbeats: vec!["beat".parse().expect("a name")],
            steps: vec![first, OpinionStep::default()],
            through: 6,
        };
        assert_eq!(OpinionHistory::from_proto(history.to_proto()).expect("it is whole"), history);
    }
}
