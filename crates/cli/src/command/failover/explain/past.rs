//! Summarizes the decision in force at a past time, by replaying the service's audit records.

use std::collections::BTreeMap;

use holdfast_present::events::sentence;
use holdfast_present::moves::{MoveKind, traffic_change};
use holdfast_types::{ServiceId, Timestamp};
use holdfast_wire::pb::v1 as pb;
use pb::event::Event;
use serde_json::{Value, json};

use super::Summary;
use super::endpoints::{self, Row};
use super::failovers::{self, PAGE_SIZE, event};
use super::summary::{addresses, host};
use crate::client::{Client, rpc};
use crate::command::failover::status::state;
use crate::command::resources::{Kind, history};
use crate::events::line;
use crate::failure::Failure;
use crate::output::{Format, Page, json};
use crate::stale_reads::{report_age, seek_quorum};
use crate::{clock, humanize};

/// The records that were still in force at a time, by what they are about.
#[derive(Debug, Default)]
pub(super) struct Replay {
    records: BTreeMap<Subject, pb::AuditRecord>,
    /// The last failover, with the records that were in force just before it.
    failover: Option<(pb::AuditRecord, Vec<pb::AuditRecord>)>,
    /// The records of the latest log entry.
    entry: Vec<pb::AuditRecord>,
    deleted_at: Option<u64>,
    pub(super) pruned: Vec<pb::PrunedClass>,
}

/// A later record on the same subject replaces an earlier one.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Selection,
    Ttl,
    Lease,
    Writes,
    Block,
    Override(u64),
    Unjudged(String),
    Health(String),
}

/// Explains the answer at a past time.
pub(super) async fn page(
    client: &Client,
    id: &ServiceId,
    at: Timestamp,
    format: Format,
) -> Result<Page, Failure> {
    seek_quorum(client).await;
    let replay = read(client, id, at).await?;
    report_age(client).await;
    replay.check_known(id, at)?;
    // Revisions need a quorum, and old ones are not kept. The records alone still give the answer.
    let revisions = history::revisions(client, Some((Kind::Service, &id.to_string())), at.0).await;
    let spec = revisions.unwrap_or_default().into_iter().find_map(|answer| {
        match answer.revision?.declared?.declaration? {
            pb::declaration::Declaration::Service(spec) => Some(spec),
            _ => None,
        }
    });
    let mut records: Vec<&pb::AuditRecord> = replay.records.values().collect();
    records.sort_by_key(|record| record.sequence);
    let data: Vec<Value> = records.iter().map(|record| json::of(*record)).collect();
    let data = json!({ "at_ms": at.0, "records": data });
    let page = replay.summary(id, spec, at).page(data, &format!("at {at}, "), "was");
    if format != Format::Wide {
        return Ok(page);
    }
    let lines: Vec<String> = records.iter().map(|one| line(one, true, clock::now())).collect();
    Ok(page.text(format!("\n{}", lines.join("\n"))))
}

async fn read(client: &Client, id: &ServiceId, at: Timestamp) -> Result<Replay, Failure> {
    let until_ms = Some(at.0.saturating_add(1));
    let mut message = pb::ListRecordsRequest {
        filter: Some(pb::AuditFilter { service: id.to_string(), until_ms, ..Default::default() }),
        page_size: PAGE_SIZE,
        ..Default::default()
    };
    let mut replay = Replay::default();
    loop {
        client.begin_again();
        let page = rpc!(client.call("read the audit log"), audit.list_records(message)).await?;
        page.records.into_iter().for_each(|record| replay.add(record));
        replay.pruned.extend(page.pruned);
        if page.next_page_token.is_empty() || page.next_page_token == message.page_token {
            return Ok(replay);
        }
        message.page_token = page.next_page_token;
    }
}

impl Replay {
    /// Applies the next record of the service.
    pub(super) fn add(&mut self, record: pb::AuditRecord) {
        self.entry.retain(|earlier| earlier.index == record.index);
        if traffic_change(&record).is_some() {
            let mut before: Vec<_> = self.records.values().cloned().collect();
            before.retain(|earlier| earlier.index != record.index);
            before.extend(self.entry.iter().cloned());
            self.failover = Some((record.clone(), before));
        }
        self.entry.push(record.clone());
        let Some(event) = event(&record) else { return };
        let (ends, begins) = match event {
            Event::ServiceDeleted(_) => {
                let pruned = std::mem::take(&mut self.pruned);
                *self = Self { deleted_at: Some(record.at_ms), pruned, ..Self::default() };
                return;
            }
            Event::SelectionChanged(_) => (Some(Subject::Block), Some(Subject::Selection)),
            Event::TtlChanged(_) => (None, Some(Subject::Ttl)),
            Event::AuthorizationChanged(change) => match change.step() {
                pb::AuthorizationStep::Unwritable | pb::AuthorizationStep::Writable => {
                    (None, Some(Subject::Writes))
                }
                _ => (None, Some(Subject::Lease)),
            },
            Event::MoveBlocked(_) | Event::MoveWithheld(_) => (None, Some(Subject::Block)),
            Event::OverrideSet(one) => (None, Some(Subject::Override(one.id))),
            Event::OverrideEnded(end) => {
                (end.r#override.as_ref().map(|one| Subject::Override(one.id)), None)
            }
            Event::CheckUnjudged(one) => (None, Some(Subject::Unjudged(one.check.clone()))),
            Event::CheckJudged(one) => (Some(Subject::Unjudged(one.check.clone())), None),
            Event::VerdictChanged(one) => (None, Some(Subject::Health(one.endpoint.clone()))),
            Event::EndpointDeregistered(one) => (Some(Subject::Health(one.endpoint.clone())), None),
            _ => return,
        };
        if let Some(subject) = ends {
            self.records.remove(&subject);
        }
        self.records.extend(begins.map(|subject| (subject, record)));
    }

    /// The time up to which records of a class are missing.
    fn pruned_through(&self, class: pb::RetentionClass) -> Option<u64> {
        self.pruned.iter().filter(|one| one.class() == class).map(|one| one.through_ms).max()
    }

    /// Errors: the service had no answer at that time, or its record may have been pruned.
    pub(super) fn check_known(&self, id: &ServiceId, at: Timestamp) -> Result<(), Failure> {
        let decided_at = self.records.get(&Subject::Selection).map(|record| record.at_ms);
        let pruned = self.pruned_through(pb::RetentionClass::Incident);
        if let Some(through) = pruned.filter(|_| pruned > decided_at.or(self.deleted_at)) {
            let through = humanize::moment(through);
            return Err(Failure::error(format!(
                "cannot explain {id} at {at}: the audit log's failover records are pruned through {through}"
            ))
            .next("choose a later time, or read the archive; see holdfast audit retention show"));
        }
        let why = match (decided_at, self.deleted_at) {
            (Some(_), _) => return Ok(()),
            (None, Some(deleted)) => format!("it was deleted at {}", humanize::moment(deleted)),
            (None, None) => "the audit log has no DNS answer for it up to that time".to_owned(),
        };
        Err(Failure::error(format!("service {id} did not exist at {at}: {why}")).next(format!(
            "see when it was created: holdfast history service {id}; if it was in another group then, add --in GROUP"
        )))
    }

    fn events(&self) -> impl Iterator<Item = &Event> {
        self.records.values().filter_map(event)
    }

    /// The status of the service, as far as the records have it.
    fn status(&self) -> pb::ServiceStatus {
        let mut status = pb::ServiceStatus::default();
        for event in self.events() {
            match event {
                Event::SelectionChanged(change) => status.selection.clone_from(&change.after),
                Event::TtlChanged(change) => {
                    status.ttl = Some(pb::Ttl { served_ms: change.after_ms, ..Default::default() });
                }
                Event::VerdictChanged(change) => status.endpoints.push(pb::EndpointStatus {
                    endpoint: change.endpoint.clone(),
                    verdict: change.after,
                    checks: vec![pb::CheckStatus {
                        check: change.check.clone(),
                        verdict: change.after,
                        opinions: change.evidence.clone(),
                        ..Default::default()
                    }],
                    ..Default::default()
                }),
                _ => {}
            }
        }
        status
    }

    /// Whether DNS answered with an endpoint, and whether that accepted writes.
    ///
    /// Both hold for a service without a writer lease.
    fn writer(&self) -> (bool, bool) {
        let step = |subject| {
            let record = self.records.get(&subject)?;
            let Event::AuthorizationChanged(change) = event(record)? else { return None };
            Some((change.step(), record.index))
        };
        let outage = step(Subject::Writes).filter(|it| it.0 == pb::AuthorizationStep::Unwritable);
        let is_answered = step(Subject::Lease).is_none_or(|(step, index)| {
            // A writer that got its lease during an outage enters DNS when it is promoted.
            step == pb::AuthorizationStep::Granted && outage.is_none_or(|(_, since)| index < since)
        });
        (is_answered, is_answered && outage.is_none())
    }

    /// The summary. `spec` is the manifest of that time, if it is still kept.
    pub(super) fn summary(
        &self,
        id: &ServiceId,
        spec: Option<pb::Service>,
        at: Timestamp,
    ) -> Summary {
        let (status, mut notes) = (self.status(), self.notes());
        let selection = status.selection.clone().unwrap_or_default();
        if spec.is_none() {
            notes.push(
                "the manifest of that time is unavailable, so endpoints may be missing".into(),
            );
        }
        let spec = with_recorded_endpoints(spec, &status);
        let (is_answered, has_writer) = self.writer();
        let mut rows = endpoints::rows(&spec, &status);
        rows.iter_mut().for_each(|row| row.in_dns &= is_answered);
        let cause = endpoints::trouble(&rows, ("was", "were"));
        let cause = cause.unwrap_or_else(|| endpoints::all_up(&rows));
        let name = crate::command::failover::external::subject(&spec)
            .or_else(|| spec.dns.as_ref().map(|dns| dns.name.clone()))
            .unwrap_or_else(|| id.to_string());
        let answer = if is_answered { addresses(&selection) } else { "SERVFAIL".to_owned() };
        let ttl = status.ttl.map(|ttl| ttl.served_ms).or(spec.dns.map(|dns| dns.ttl_ms));
        let ttl = ttl.map_or("unknown".to_owned(), humanize::seconds);
        let last = self.failover.as_ref();
        let last =
            last.and_then(|(record, before)| failovers::describe(record, before, None, at.0));
        let (last_change_kind, last_failover) =
            last.unwrap_or_else(|| (MoveKind::Failover, "none in the audit log".to_owned()));
        Summary {
            service: id.to_string(),
            state: match (is_answered, has_writer) {
                (false, _) => "refused",
                (true, false) => "down",
                (true, true) => state_of(&selection, &rows),
            },
            cause: if has_writer { cause } else { format!("no writer; {cause}") },
            dns: format!("{name} answered {answer}, TTL {ttl}"),
            last_failover,
            last_change_kind,
            automatic_failover: None,
            notes,
            next_step: format!("holdfast events --service {id} --until {at}"),
            endpoints: rows,
        }
    }

    fn notes(&self) -> Vec<String> {
        let note = |record: &pb::AuditRecord| {
            let at = humanize::moment(record.at_ms);
            let block = |wanted, reason| {
                format!("{} at {at}", sentence::blocked_change_sentence(wanted, reason))
            };
            match event(record)? {
                Event::MoveBlocked(it) => Some(block(it.wanted.as_ref(), it.reason())),
                Event::MoveWithheld(it) => {
                    Some(block(it.wanted.as_ref(), pb::BlockReason::ObserveMode))
                }
                Event::OverrideSet(one) => Some(failovers::overridden(one)),
                Event::CheckUnjudged(it) => {
                    let why = humanize::abstention(it.why.as_ref());
                    Some(format!("check {} could not run: {why}", it.check))
                }
                _ => None,
            }
        };
        let classes =
            [(pb::RetentionClass::Probe, "health"), (pb::RetentionClass::Audit, "override")];
        let missing = classes.into_iter().filter_map(|(class, what)| {
            let through = humanize::moment(self.pruned_through(class)?);
            Some(format!("{what} records are pruned through {through}, so some may be missing"))
        });
        missing.chain(self.records.values().filter_map(note)).collect()
    }
}

/// Adds the endpoints that only records name: those that registered themselves, or all of them
/// without a manifest.
fn with_recorded_endpoints(spec: Option<pb::Service>, status: &pb::ServiceStatus) -> pb::Service {
    let served = status.selection.iter().flat_map(|selection| &selection.served).map(|one| {
        let address = match one.address {
            Some(pb::served::Address::Ip(_)) => pb::endpoint::Address::Ip(host(one).to_owned()),
            _ => pb::endpoint::Address::HostName(host(one).to_owned()),
        };
        (one.pool.as_str(), &one.endpoint, Some(address), one.port)
    });
    let checked = status.endpoints.iter().map(|one| ("-", &one.endpoint, None, 0));
    let checked: Vec<_> = checked.filter(|_| spec.is_none()).collect();
    let mut spec = spec.unwrap_or_default();
    for (pool, name, address, port) in served.chain(checked) {
        if spec.pools.iter().flat_map(|pool| &pool.endpoints).all(|one| one.name != *name) {
            let endpoint = pb::Endpoint { name: name.clone(), address, port, ..Default::default() };
            let (name, endpoints) = (pool.to_owned(), vec![endpoint]);
            spec.pools.push(pb::Pool { name, endpoints, ..Default::default() });
        }
    }
    spec
}

/// The state that `holdfast status` gives these endpoints.
fn state_of(selection: &pb::Selection, rows: &[Row]) -> &'static str {
    let count = |wanted: fn(&Row) -> bool| {
        u32::try_from(rows.iter().filter(|row| wanted(row)).count()).unwrap_or(u32::MAX)
    };
    let up = count(|row| row.health == "up");
    // A selection is not recorded again when only its basis changes.
    let is_confirmed = selection.basis() == pb::Basis::Unjudged && up > 0;
    state(&pb::ServiceLine {
        refused: selection.refused,
        basis: if is_confirmed { pb::Basis::Healthy as i32 } else { selection.basis },
        served: count(|row| row.in_dns),
        served_down: count(|row| row.in_dns && row.health == "down"),
        up,
        down: count(|row| row.health == "down"),
        ..Default::default()
    })
}
