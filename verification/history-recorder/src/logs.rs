//! Fetches the audit log of every member of every group, after the last call.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_check::{
    GLOBAL, HistoryLine, LoggedChange, LoggedRecord, ReplicaLog, Transcript, WatchedName,
};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::audit_service_client::AuditServiceClient;
use holdfast_wire::pb::v1::cluster_service_client::ClusterServiceClient;
use tokio::time::{Instant, sleep};

use crate::calls::{address_of, get};
use crate::{RecordedAgent, Recorder, to_group};

/// After the faults have ended, a member catches up within this time (L5).
const CATCHING_UP: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_millis(200);
const PAGE: u32 = 500;

/// Services by name.
type Services = BTreeMap<String, pb::ServiceEntry>;

impl Recorder {
    /// Adds each member's log to the history, and returns it. Errors: a member does not catch up with its group.
    pub async fn finish(&self) -> Result<Transcript> {
        let names = self.history().names.clone();
        let groups: BTreeSet<&str> = names.iter().map(|name| name.group.as_str()).collect();
        for group in groups {
            for agent in self.agents.iter().filter(|one| group == GLOBAL || one.region == group) {
                let log = await_replica(agent, group, &names).await;
                let log = log
                    .with_context(|| format!("L5: {} did not catch up with {group}", agent.name))?;
                self.note(HistoryLine::Log(log));
            }
        }
        Ok(self.history().clone())
    }
}

async fn await_replica(
    agent: &RecordedAgent,
    group: &str,
    names: &[WatchedName],
) -> Result<ReplicaLog> {
    let deadline = Instant::now() + CATCHING_UP;
    loop {
        match replica(agent, group, names).await {
            Err(_) if Instant::now() < deadline => sleep(LOOK_EVERY).await,
            ended => return ended,
        }
    }
}

async fn replica(agent: &RecordedAgent, group: &str, names: &[WatchedName]) -> Result<ReplicaLog> {
    let channel = agent.api.connect().await?;
    let mut services = Services::new();
    // After a linearizable read, the member has applied all that was acknowledged.
    for name in names.iter().filter(|name| name.group == group) {
        services.insert(name.service.clone(), get(channel.clone(), group, &name.service).await?.0);
    }
    let request =
        to_group(group, pb::GetClusterRequest { with_state_hash: true, ..Default::default() })?;
    let seen = ClusterServiceClient::new(channel.clone()).get_cluster(request).await?.into_inner();
    let mut audit = AuditServiceClient::new(channel);
    let mut request =
        pb::ListRecordsRequest { page_size: PAGE, ..pb::ListRecordsRequest::default() };
    let mut records = Vec::new();
    loop {
        let page = audit.list_records(to_group(group, request.clone())?).await?.into_inner();
        records.extend(page.records.into_iter().map(|record| logged(record, &services)));
        if page.next_page_token.is_empty() {
            break;
        }
        request.page_token = page.next_page_token;
    }
    let (stored, applied) = (records.len() as u64, seen.audit_head.map_or(0, |head| head.length));
    ensure!(stored >= applied, "its audit store has {stored} of {applied} records");
    let state = (seen.state_hash_index, seen.state_hash);
    Ok(ReplicaLog { agent: agent.name.clone(), group: group.to_owned(), state, records })
}

pub(crate) fn first_address(selection: Option<&pb::Selection>) -> Option<String> {
    match &selection?.served.first()?.address {
        Some(pb::served::Address::Ip(address)) => Some(address.clone()),
        _ => None,
    }
}

fn logged(record: pb::AuditRecord, services: &Services) -> LoggedRecord {
    use pb::event::Event;
    let change = match record.event.and_then(|event| event.event) {
        Some(Event::EndpointRegistered(event)) => {
            // It reads `127.64.0.1 port 9`.
            event.address.split(' ').next().map(|address| LoggedChange::Written(address.into()))
        }
        Some(Event::SelectionChanged(event)) => {
            first_address(event.after.as_ref()).map(LoggedChange::Selected)
        }
        Some(Event::AuthorizationChanged(event)) => match event.step() {
            pb::AuthorizationStep::Granted => {
                let address =
                    services.get(&record.service).and_then(|one| address_of(one, &event.endpoint));
                Some(LoggedChange::Granted(address.unwrap_or(event.endpoint)))
            }
            pb::AuthorizationStep::Withdrawn => Some(LoggedChange::Withdrawn),
            _ => None,
        },
        _ => None,
    };
    LoggedRecord {
        index: record.index,
        hash: record.hash,
        request_id: record.request_id,
        service: record.service,
        change: change.unwrap_or(LoggedChange::Other),
    }
}
