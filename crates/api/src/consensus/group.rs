//! The group of `consensus` as the API's [`Consensus`].

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use holdfast_consensus::{
    Attempts, ChangeError, Group, Member, MemberStatus, ProposeError, QuorumContact, RaftRole,
    ReadError, RecoverError, RecoveryOrder,
};
use holdfast_failover::overrides::Order;
use holdfast_failover::writer_lease::LeaseHolder;
use holdfast_ops::resource::Resource;
use holdfast_state::audit::chain::Hash;
use holdfast_state::failover::traffic::{TrafficPreview, TrafficRequest};
use holdfast_state::recovery::run::{DryRun, RunRequest};
use holdfast_state::{
    Actor, AnswerChange, Command, Declared, OpinionHistory, Outcome, Rejection, View,
};
use holdfast_types::spec::{Service, Zone};
use holdfast_types::{RequestId, ServiceId, Timestamp};
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;

use crate::consensus::{
    AgreementError, AgreementErrorKind, Consensus, GroupMember, GroupOverview, MemberRole,
    NewMember,
};

async fn read_with_timeout(
    group: &Group,
    within: Duration,
    read: impl Future<Output = Result<u64, ReadError>>,
) -> Result<u64, AgreementError> {
    match tokio::time::timeout(within, read).await {
        Ok(read) => read.map_err(not_read),
        Err(_) => {
            let leader = group.status().read(|status| status.leader);
            let attempts = Attempts { leader, tried: Vec::new(), waited: within };
            Err(not_read(ReadError::Unavailable(attempts)))
        }
    }
}

#[async_trait]
impl Consensus for Group {
    async fn propose(
        &self,
        proposal: Proposal,
        within: Duration,
    ) -> Result<Outcome, AgreementError> {
        self.propose_within(proposal, within).await.map_err(not_proposed)
    }

    async fn read_index(&self, within: Duration) -> Result<u64, AgreementError> {
        read_with_timeout(self, within, Self::read_index(self)).await
    }

    async fn read_index_for_writer_lease(
        &self,
        holder: LeaseHolder,
        within: Duration,
    ) -> Result<u64, AgreementError> {
        read_with_timeout(self, within, Self::read_index_for_writer_lease(self, holder)).await
    }

    fn view(&self) -> watch::Receiver<Arc<View>> {
        Self::view(self)
    }

    fn is_empty(&self) -> bool {
        Self::is_empty(self)
    }

    fn needs_join_or_restore(&self) -> bool {
        Self::needs_join_or_restore(self)
    }

    fn can_restore_without_quorum(&self) -> bool {
        Self::can_restore_without_quorum(self)
    }

    fn served(&self) -> Arc<View> {
        let relayed = self.relayed().current();
        let own = Self::view(self).current();
        let place = |view: &View| (view.answers.generation, view.answers.index);
        if place(&relayed) > place(&own) { relayed } else { own }
    }

    fn time(&self) -> Timestamp {
        Self::time(self)
    }

    fn quorum_contact(&self) -> QuorumContact {
        Self::quorum_contact(self)
    }

    fn leeway(&self) -> Duration {
        Self::leeway(self)
    }

    fn known_until(&self) -> Timestamp {
        Self::known_until(self)
    }

    fn overview(&self) -> GroupOverview {
        let (_, audit_head) = self.audit_head();
        let status = self.status().current();
        GroupOverview {
            group: self.id(),
            generation: status.generation,
            role: role(status.role),
            leader: status.leader,
            term: status.term,
            quorum: status.quorum_ok,
            quorum_lost: status.quorum_until.map(|at| at.elapsed()),
            dismissed: self.is_dismissed(),
            log_end: self.log_end(),
            members: status.members.iter().map(member).collect(),
            former: self.former_names(),
            requested: status.requested,
            joint: status.joint,
            committed_index: status.committed,
            applied_index: status.applied,
            snapshot_index: status.snapshot_index,
            audit_head,
        }
    }

    fn changes(&self) -> BoxStream<'static, ()> {
        WatchStream::from_changes(self.status()).map(drop).boxed()
    }

    fn check_zone(&self, zone: &Zone, if_revision: Option<u64>) -> Result<Declared, Rejection> {
        Self::check_zone(self, zone, if_revision)
    }

    fn check_service(
        &self,
        service: &Service,
        if_revision: Option<u64>,
    ) -> Result<Declared, Rejection> {
        Self::check_service(self, service, if_revision)
    }

    fn fork_state(&self) -> Option<holdfast_state::StateFork> {
        Some(Self::fork_state(self))
    }

    fn is_request_acceptance_recorded(&self, actor: &Actor, id: RequestId) -> bool {
        Self::is_request_acceptance_recorded(self, actor, id)
    }

    fn may(&self, actor: &Actor, command: &Command) -> Result<(), Rejection> {
        Self::may(self, actor, command)
    }

    fn check_resource(
        &self,
        resource: &Resource,
        if_revision: Option<u64>,
    ) -> Result<Declared, Rejection> {
        Self::check_resource(self, resource, if_revision)
    }

    fn check_release(
        &self,
        apex: &holdfast_types::DnsName,
        to: holdfast_types::GroupId,
    ) -> Result<u64, Rejection> {
        self.read_newest(|state| state.check_release(apex, to))
    }

    fn preview_order(
        &self,
        service: &ServiceId,
        order: &Order,
        lasting: Duration,
    ) -> Result<Vec<AnswerChange>, Rejection> {
        Self::preview_order(self, service, order, lasting)
    }

    fn preview_traffic(&self, request: &TrafficRequest<'_>) -> Result<TrafficPreview, Rejection> {
        self.read_newest(|state| state.preview_traffic(request))
    }

    fn dry_run(&self, request: &RunRequest) -> Result<DryRun, Rejection> {
        Self::dry_run(self, request)
    }

    fn opinion_history(&self, service: &ServiceId) -> Option<OpinionHistory> {
        Self::opinion_history(self, service)
    }

    fn pace(&self) -> Option<holdfast_consensus::GroupPace> {
        Some(Self::pace(self))
    }

    fn state_hash(&self) -> (u64, Hash) {
        let (index, hash, _) = Self::state_hash(self);
        (index, hash)
    }

    async fn recover_alone(&self, order: RecoveryOrder) -> Result<u64, RecoverError> {
        Self::recover_alone(self, order).await
    }

    async fn directory_of(
        &self,
        joining: &NewMember,
        within: Duration,
    ) -> Result<u128, AgreementError> {
        Self::directory_of(self, &group_member(joining), within).await.map_err(not_known)
    }
}

fn group_member(joining: &NewMember) -> Member {
    Member {
        id: joining.id,
        name: joining.name.clone(),
        region: joining.region.clone(),
        address: joining.peer_address.clone(),
        api_address: joining.api_address.clone(),
    }
}

fn role(role: RaftRole) -> MemberRole {
    match role {
        RaftRole::Leader => MemberRole::Leader,
        RaftRole::Follower => MemberRole::Follower,
        RaftRole::Candidate => MemberRole::Candidate,
        RaftRole::Learner => MemberRole::Learner,
        RaftRole::Stopped => MemberRole::Stopped,
    }
}

fn member(status: &MemberStatus) -> GroupMember {
    GroupMember {
        id: status.id,
        name: status.name.clone(),
        region: status.region.clone(),
        peer_address: status.address.clone(),
        api_address: status.api_address.clone(),
        voter: status.voter,
        matched_index: status.matched,
        last_heard: status.acknowledged_ago,
    }
}

fn not_proposed(error: ProposeError) -> AgreementError {
    let kind = match &error {
        ProposeError::NoLeader(_) => AgreementErrorKind::NoLeader,
        ProposeError::NoQuorum(_) => AgreementErrorKind::NoQuorum,
        ProposeError::Overloaded(_) => AgreementErrorKind::Overloaded,
        ProposeError::AuditRefused(_) => AgreementErrorKind::AuditUnavailable,
        ProposeError::Unknown(_) => AgreementErrorKind::Unknown,
        ProposeError::Gated { .. } => AgreementErrorKind::Gated,
        ProposeError::Invalid(_) => AgreementErrorKind::Invalid,
        ProposeError::Stopped(_) => AgreementErrorKind::Stopped,
    };
    AgreementError { kind, message: error.to_string() }
}

fn not_read(error: ReadError) -> AgreementError {
    let kind = match &error {
        ReadError::Unavailable(attempts) if attempts.leader.is_none() => {
            AgreementErrorKind::NoLeader
        }
        ReadError::Unavailable(_) => AgreementErrorKind::NoQuorum,
        ReadError::Behind { .. } => AgreementErrorKind::Behind,
        ReadError::Stopped(_) => AgreementErrorKind::Stopped,
    };
    AgreementError { kind, message: error.to_string() }
}

fn not_known(error: ChangeError) -> AgreementError {
    let kind = match &error {
        ChangeError::Unreachable { .. } | ChangeError::Refused(_) => {
            AgreementErrorKind::Unreachable
        }
        ChangeError::Older { .. } => AgreementErrorKind::Older,
        ChangeError::Stopped(_) => AgreementErrorKind::Stopped,
    };
    AgreementError { kind, message: error.to_string() }
}

#[cfg(test)]
mod tests {
    use holdfast_types::AgentId;

    use super::*;

    #[test]
    fn an_agent_that_joins_is_asked_where_its_peers_reach_it() {
        let joining = NewMember {
            id: AgentId(4),
            name: "d".into(),
            region: "eu".into(),
            peer_address: "192.0.2.4:7300".into(),
            api_address: "192.0.2.4:7400".into(),
        };
        let member = group_member(&joining);
        assert_eq!(member.peer().address, joining.peer_address);
        assert_eq!(member.api_address, joining.api_address);
    }
}
