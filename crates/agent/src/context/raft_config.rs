//! Derives the Raft configuration and the advertised addresses from the agent's configuration.

use std::net::SocketAddr;

use holdfast_consensus::{BootstrapMode, GroupConfig, ListenAddresses, Member, Storage, Timings};

use crate::config::{AgentConfig, InitialMember};

pub(crate) fn member_of(member: &InitialMember) -> Member {
    Member {
        id: member.id,
        name: member.name.to_string(),
        region: member.region.to_string(),
        address: member.peer.to_string(),
        api_address: member.api.to_string(),
    }
}

/// Where others reach this agent, by where it listens. One that listens at all addresses is where its own line among the
/// members says, and else does not know.
pub(crate) fn listens(config: &AgentConfig) -> Option<ListenAddresses> {
    let line = config.cluster.members.iter().find(|member| member.id == config.node.id);
    let is_known = |address: &SocketAddr| !address.ip().is_unspecified();
    let peer = Some(config.listen.peer).filter(is_known).or(line.map(|line| line.peer))?;
    let beside = SocketAddr::new(peer.ip(), config.listen.api.port());
    let api = Some(config.listen.api).filter(is_known).unwrap_or(beside);
    Some(ListenAddresses { peer: peer.to_string(), api: api.to_string() })
}

/// How the agent gets its first state.
pub(crate) fn bootstrap_mode(config: &AgentConfig) -> BootstrapMode {
    if config.founding.is_some() {
        BootstrapMode::Static
    } else if config.from_init && config.cluster.members.len() <= 1 {
        BootstrapMode::OnRequest
    } else if config.cluster.begins_with(config.node.id) {
        BootstrapMode::Static
    } else {
        BootstrapMode::Join
    }
}

pub(crate) fn group_config(config: &AgentConfig, storage: Storage) -> GroupConfig {
    let me = config.cluster.members.iter().find(|member| member.id == config.node.id);
    let api = me.map_or(config.listen.api, |member| member.api);
    let peer = me.map_or(config.listen.peer, |member| member.peer);
    let me = Member {
        id: config.node.id,
        name: config.node.name.to_string(),
        region: config.node.region.to_string(),
        address: peer.to_string(),
        api_address: api.to_string(),
    };
    let mut group = GroupConfig::new(&config.cluster.id, config.cluster.group, me, storage);
    group.listens = listens(config);
    group.timings = Timings {
        heartbeat: config.raft.heartbeat,
        election_min: config.raft.election_min,
        election_max: config.raft.election_max,
    };
    group.shortest_heartbeat = (!config.raft.is_set).then_some(config.raft.heartbeat);
    group.may_vote = config.node.roles.voter;
    group.snapshot_every = config.raft.snapshot_every;
    group.opens_when_told = true;
    group.bootstrap = bootstrap_mode(config);
    // Members that lag by less than a fifth of the way to the next snapshot catch up from the log.
    group.keep_entries = config.raft.snapshot_every / 5;
    group.peers = config
        .cluster
        .members
        .iter()
        .filter(|member| member.id != config.node.id)
        .map(member_of)
        .collect();
    if let Some(founding) = &config.founding {
        group.peers.extend(founding.peers().filter(|peer| peer.id != config.node.id));
        group.founding = Some(founding.clone());
    }
    group
}
