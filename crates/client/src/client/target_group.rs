//! The group that a client targets, and the groups that agents have advertised.
//!
//! The agent finds the owner of an object, and names the region groups with every answer. So a
//! cluster without any costs no further request, and an older agent ignores all of it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::time::Duration;

use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_types::ServiceId;
use holdfast_watch::WatchExt as _;
use holdfast_wire::pb::metadata::{
    ABOUT_METADATA, DECLARES_METADATA, DRIFT_METADATA, EMERGENCY_METADATA, GROUP_METADATA,
    GROUPS_METADATA, LEEWAY_METADATA, STOPPED_METADATA,
};
use holdfast_wire::pb::v1 as pb;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::watch;
use tonic::Status;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;

use super::Client;
use crate::GroupHints;
use crate::failure::Failure;
use crate::stubs::cluster;

/// What a client's requests are about, and what it has heard.
#[derive(Debug, Clone, Default)]
pub(super) struct GroupTarget {
    /// Such as `service/shop`. It counts where no group is named.
    about: Option<String>,
    declares: Option<String>,
    /// Whether the other groups are asked the same.
    is_one_of_all: bool,
    /// The region groups, as the last answer that named any has them.
    heard: Arc<watch::Sender<Vec<String>>>,
    /// The agent that responded last, for any group and even with a refusal.
    responder: Arc<Mutex<Option<String>>>,
    told: Arc<GroupHints>,
    /// Whether the user was warned that monitoring is stopped.
    warned_of_stop: Arc<AtomicBool>,
    /// The largest leeway that an answer has named, in milliseconds.
    leeway_ms: Arc<AtomicU16>,
    /// Further metadata of each request.
    pub(super) metadata: MetadataMap,
    /// Collects the notices of an in-process client.
    pub(super) notices: Option<Arc<Mutex<Vec<String>>>>,
}

impl Client {
    /// A client of the group of this name, with time of its own.
    pub fn in_group(&self, name: &str) -> Self {
        let mut client = self.apart();
        client.connection.group = Some(name.to_owned());
        client.aim.told = Arc::default();
        // Each group has its own members that answer well.
        let first = [&self.preferred, &self.aim.responder]
            .into_iter()
            .find_map(|known| known.lock().clone());
        client.preferred = Arc::new(Mutex::new(first));
        client.answered = Arc::new(AtomicBool::new(self.answered.load(Ordering::Relaxed)));
        client
    }

    /// Forgets the group that is named, for what is only right if all groups take part.
    #[must_use]
    pub fn of_all_groups(mut self) -> Self {
        self.connection.group = None;
        self
    }

    /// Knows that the other groups are asked the same.
    #[must_use]
    pub fn one_of_all(mut self) -> Self {
        self.aim.is_one_of_all = true;
        self
    }

    /// Returns `true` if it asks a region group, and the global group is asked the same.
    pub fn is_beside_global(&self) -> bool {
        self.aim.is_one_of_all && self.group().is_some_and(|group| group != GLOBAL_NAME)
    }

    /// Asks the owner of an object, such as `service/shop`, unless a group is named.
    #[must_use]
    pub fn about(mut self, object: Option<String>) -> Self {
        self.aim.about = object;
        self.aim.told = Arc::default();
        self
    }

    /// Notes there what its answers say of the groups.
    #[must_use]
    pub fn telling(mut self, told: Arc<GroupHints>) -> Self {
        self.aim.told = told;
        self
    }

    /// What its answers have said of the groups, since it was last aimed.
    pub fn told(&self) -> &GroupHints {
        &self.aim.told
    }

    /// Is refused where another group than the asked one has this service.
    #[must_use]
    pub fn declaring(mut self, service: &ServiceId) -> Self {
        self.aim.declares = Some(service.to_string());
        self
    }

    /// The group that is named, if one is.
    pub fn group(&self) -> Option<&str> {
        self.connection.group.as_deref()
    }

    /// The region groups that its answers so far have named; none where a group is named.
    pub fn other_groups(&self) -> Vec<String> {
        if self.group().is_some() { Vec::new() } else { self.aim.heard.current() }
    }

    /// The group that has answered, if its answers say that the cluster has several.
    pub fn sole_group(&self) -> Option<String> {
        let answered = self.aim.told.group.get().map(String::as_str).or(self.group());
        let has_several = !self.aim.heard.read(|heard| heard.is_empty());
        has_several.then(|| answered.unwrap_or(GLOBAL_NAME).to_owned())
    }

    /// What short time limits get on top, because the agents are far apart.
    pub fn leeway(&self) -> Duration {
        Duration::from_millis(self.aim.leeway_ms.load(Ordering::Relaxed).into())
    }

    /// Waits until an answer names region groups.
    pub async fn await_region_groups(&self) {
        // The sender is a part of `self`, so this cannot fail.
        let _ = self.aim.heard.subscribe().wait_for(|groups| !groups.is_empty()).await;
    }

    /// Says where else to look for what only the global group was asked for.
    pub(super) fn with_other_groups(&self, failure: Failure) -> Failure {
        let others = self.other_groups();
        let has_looked = self.aim.about.is_some() || self.aim.is_one_of_all;
        if !failure.is_about_absence() || others.is_empty() || has_looked {
            return failure;
        }
        failure.with_region_group_hint(&others.join(", "))
    }

    pub(super) fn address(&self, metadata: &mut MetadataMap) {
        let GroupTarget { about, declares, .. } = &self.aim;
        let group = &self.connection.group;
        for (header, value) in
            [(GROUP_METADATA, group), (ABOUT_METADATA, about), (DECLARES_METADATA, declares)]
        {
            if let Some(value) = value.as_deref().and_then(|value| value.parse().ok()) {
                metadata.insert(header, value);
            }
        }
    }

    /// Remembers an agent that names region groups, so that their clients skip the dead ones before it.
    pub(super) fn remember_responding_agent(&self, address: &str, metadata: &MetadataMap) {
        if metadata.contains_key(GROUPS_METADATA) {
            *self.aim.responder.lock() = Some(address.to_owned());
        }
        self.hear(metadata);
    }

    pub(super) fn hear(&self, metadata: &MetadataMap) {
        let text = |header: &str| metadata.get(header).and_then(|value| value.to_str().ok());
        if let Some(leeway) = text(LEEWAY_METADATA).and_then(|text| text.parse().ok()) {
            self.aim.leeway_ms.fetch_max(leeway, Ordering::Relaxed);
        }
        if self.is_background {
            return;
        }
        if let Some(groups) = text(GROUPS_METADATA) {
            let groups: Vec<String> = groups.split(',').map(str::to_owned).collect();
            if self.group().is_none() {
                self.aim.told.others.get_or_init(|| groups.clone());
            }
            self.aim.told.several.get_or_init(|| ());
            self.aim.heard.send_replace(groups);
        }
        if let Some(group) = text(GROUP_METADATA) {
            self.aim.told.group.get_or_init(|| group.to_owned());
        }
        if let Some(bytes) =
            metadata.get_bin(DRIFT_METADATA).and_then(|value| value.to_bytes().ok())
            && let Ok(drift) = pb::Drift::decode(bytes)
        {
            self.aim.told.drift.get_or_init(|| drift);
        }
        if let Some(index) = text(STOPPED_METADATA)
            && !self.aim.warned_of_stop.swap(true, Ordering::Relaxed)
        {
            let group =
                text(GROUP_METADATA).map(|it| format!(" in group {it}")).unwrap_or_default();
            self.emit_notice(&format!(
                "warning: monitoring stopped{group} at log index {index}, so alerts, SLOs and \
                 incidents are frozen (holdfast doctor)"
            ));
        }
        if let Some(id) = text(EMERGENCY_METADATA) {
            let group = text(GROUP_METADATA).map(|it| format!(" --in {it}")).unwrap_or_default();
            self.emit_notice(&format!(
                "emergency change recorded as request {id}; another person must run `holdfast \
                 approval review {id}{group}`"
            ));
        }
        if let Some(warning) = self.aim.told.left_out() {
            self.emit_notice(&warning);
        }
    }

    /// Makes sure that a member knows of groups: an older one would act in the global group instead.
    pub(super) async fn check_group(&self, channel: Channel) -> Result<(), Status> {
        let Some(group) = self.group().filter(|group| *group != GLOBAL_NAME) else { return Ok(()) };
        if !self.aim.heard.read(|heard| heard.is_empty()) {
            return Ok(());
        }
        let request = self.request(pb::GetClusterRequest::default());
        let answer = cluster(channel).get_cluster(request).await?;
        self.hear(answer.metadata());
        if answer.metadata().contains_key(GROUP_METADATA) {
            return Ok(());
        }
        Err(Status::unimplemented(format!(
            "there is no group {group}: the agent runs an older version, which has only the global group"
        )))
    }
}
