//! Derives the region tier's configuration from the agent's configuration and the region registry.

use holdfast_backup::store::{REGION_FOLDER, StoreConfig};
use holdfast_consensus::{Founding, Timings};
use holdfast_state::regions::registry::RegionGroup;

use crate::config::AgentConfig;

/// The region tier's folder in the data directory.
pub(crate) const FOLDER: &str = "region";

impl AgentConfig {
    /// Returns the configuration of the tier that runs this region's group.
    pub(crate) fn of_region(&self, entry: &RegionGroup) -> Self {
        let (mut config, region) = (self.clone(), entry.region.as_str());
        config.founding = Some(Founding {
            number: entry.founding,
            generation: if entry.founding > 1 { entry.since.0 } else { 0 },
            voters: entry.first_voters.clone(),
        });
        config.cluster.group = entry.id;
        // Its own line says where others reach it.
        config.cluster.members.retain(|member| member.id == self.node.id);
        config.node.region = entry.region.clone();
        config.node.data_dir.push(FOLDER);
        if let Some(pages) = &mut config.node.pages_dir {
            pages.push(format!("{REGION_FOLDER}{region}"));
        }
        if !config.raft.is_set {
            let Timings { heartbeat, election_min, election_max } = Timings::REGION;
            let raft = &mut config.raft;
            (raft.heartbeat, raft.election_min, raft.election_max) =
                (heartbeat, election_min, election_max);
        }
        let audit = &mut config.audit;
        let stores = config.backup.iter_mut().map(|backup| &mut backup.to);
        for store in stores.chain(&mut audit.export).chain(&mut audit.archive_to) {
            *store = StoreConfig::of_region(store, region);
        }
        config
    }

    /// The name under which other systems hear of this tier: `CLUSTER`, or `CLUSTER/REGION`.
    ///
    /// Keys and ids are made of it, so those of two groups never meet.
    pub(crate) fn group_label(&self) -> String {
        match self.founding {
            Some(_) => format!("{}/{}", self.cluster.id, self.node.region),
            None => self.cluster.id.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use holdfast_types::{GroupId, Timestamp};

    use super::*;

    const FILE: &str = r#"
[node]
name = "eu-1"
data_dir = "data"
pages_dir = "pages"
[listen]
peer = "127.0.0.1:7443"
api = "127.0.0.1:7444"
dns = ["127.0.0.1:5353"]
[cluster]
id = "prod"
members = [
  { name = "eu-1", region = "eu", peer = "127.0.0.1:7443", api = "127.0.0.1:7444" },
  { name = "us-1", region = "us", peer = "127.0.0.2:7443", api = "127.0.0.2:7444" },
]
[tls]
insecure_plaintext = true
[backup]
to = "backups"
[audit]
export = ["proofs"]
archive_to = "archive"
"#;

    fn region_of(more: &str) -> AgentConfig {
        let config = AgentConfig::parse(&format!("{FILE}{more}"), Path::new("/srv/holdfast.toml"));
        config.expect("valid").of_region(&RegionGroup {
            id: GroupId(2),
            region: "eu".parse().expect("a name"),
            founders: [].into(),
            founding: 1,
            since: Timestamp(5),
            first_voters: [].into(),
        })
    }

    #[test]
    fn a_region_tier_shares_no_folder_and_no_name_with_the_global_one() {
        let config = region_of("");
        assert_eq!(config.node.data_dir, Path::new("/srv/data/region"));
        assert_eq!(config.node.pages_dir.as_deref(), Some(Path::new("/srv/pages/region.eu")));
        let stores = config.backup.iter().map(|backup| &backup.to);
        let stores = stores.chain(&config.audit.export).chain(&config.audit.archive_to);
        assert_eq!(
            stores.map(ToString::to_string).collect::<Vec<_>>(),
            ["/srv/backups/region.eu", "/srv/proofs/region.eu", "/srv/archive/region.eu"]
        );
        assert_eq!(config.group_label(), "prod/eu");
    }

    #[test]
    fn its_timers_are_those_of_one_region_unless_the_file_has_some() {
        assert_eq!(region_of("").raft.heartbeat.as_millis(), 50);
        assert_eq!(region_of("[raft]\nheartbeat = \"400ms\"\n").raft.heartbeat.as_millis(), 400);
    }
}
