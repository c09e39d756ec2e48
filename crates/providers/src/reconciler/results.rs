//! Processes the result of each request.
//!
//! A write without a clear result may still succeed as long as the fence is unchanged. So the fence
//! is advanced after each such write, even if every name is in sync.
//!
//! No error code shows reliably whether a name or the provider is at fault. A write of the fence
//! alone tells the two apart. If that succeeds, the failed batch is halved.

use std::collections::BTreeSet;

use holdfast_types::DnsName;
use tokio::time::Instant;

use super::backlog::{DeliveryProgress, name_and_ownership_marker};
use super::mirror::ZoneMirror;
use super::schedule::{ATTEMPTS, Batch, FenceRecordState, Schedule};
use crate::api::{Failure, FailureKind, Found, Page};
use crate::ownership::Owner;
use crate::records::{Change, Record};

/// Who has advanced the fence since it was last read or written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FenceWriter {
    Nobody,
    UnconfirmedWrite,
    AnotherWriter,
}

impl Schedule<'_> {
    pub(super) fn written(&mut self, batch: Batch, result: Result<(), Failure>) {
        let may_be_applied = !result.as_ref().is_err_and(Failure::is_rejection);
        if may_be_applied
            && self.limits.pages_by_offset
            && self.mirror.last_scan.is_none_or(|scan| scan.pages > 1)
            && batch.changes.iter().any(Change::shrinks)
        {
            // A record that has moved to an earlier page would be taken for absent.
            self.restart_scan();
        }
        let Err(failure) = result else { return self.accepted(batch) };
        self.note_failure("write to", &failure);
        if may_be_applied {
            self.record_unconfirmed_batch(&batch, &failure);
        } else if self.fence.may_have_advanced {
            return self.mirror.invalidate(&self.owner.fence);
        }
        let first = batch.names.first().and_then(|name| self.entries.get(name));
        let is_known_culprit = first.is_some_and(|entry| entry.rejection().is_some());
        match failure.kind {
            FailureKind::Throttled(_) => self.writes.fail(failure),
            _ if batch.names.is_empty() => self.handle_fence_failure(failure),
            _ if is_known_culprit => self.isolate_failing_names(&batch.names, &failure),
            FailureKind::Unavailable => {
                self.writes.fail(failure.clone());
                if self.writes.count().is_multiple_of(ATTEMPTS) {
                    self.suspects = Some((batch.names, failure));
                }
            }
            FailureKind::Failed | FailureKind::TimedOut => {
                self.suspects = Some((batch.names, failure));
            }
        }
    }

    fn accepted(&mut self, batch: Batch) {
        let former_ttl = self.fence.record.as_ref().map(|fence| fence.ttl);
        let is_first_fence = former_ttl.is_none();
        for change in batch.changes.into_iter().filter(|change| !change.is_condition()) {
            if change.name != self.owner.fence {
                tracing::info!(%change, "a DNS provider accepted a change");
            }
            self.mirror.apply(change);
        }
        self.reset_fence(!is_first_fence);
        if self.fence.record.as_ref().map(|fence| fence.ttl) != former_ttl {
            // The fence's TTL shows the lowest one that the provider accepts.
            self.plan_all_names();
        }
        if is_first_fence {
            // Another leader may have created a fence too. The pause grows if it never shows up.
            let why = "the provider does not list Holdfast's new ownership TXT record yet; check \
                `zone` and `zone_id`";
            return self.handle_fence_failure(Failure::failed(why));
        }
        self.overtakes += 1;
        for name in &batch.names {
            self.plan(name);
            if self.is_behind(name) {
                self.back_off_name(
                    name,
                    &Failure::failed(
                        "the records that the provider stored differ from those that were sent",
                    ),
                );
            }
        }
        if let Some((names, failure)) = self.suspects.take() {
            self.isolate_failing_names(&names, &failure);
        }
    }

    fn record_unconfirmed_batch(&mut self, batch: &Batch, failure: &Failure) {
        let record = batch.changes.first().and_then(|fence| fence.after.as_ref());
        let values = record.into_iter().flat_map(|set| set.values.keys().cloned());
        self.fence.unconfirmed_values.extend(values);
        let names = batch.names.iter().map(|name| (name.clone(), failure.clone()));
        self.fence.unconfirmed_names.extend(names);
        self.fence.is_held = false;
        self.fence.may_have_advanced = true;
    }

    /// Handles a failure that no name can have caused.
    pub(super) fn handle_fence_failure(&mut self, failure: Failure) {
        self.suspects = None;
        self.fence.needs_test = true;
        if failure.is_rejection() {
            self.mirror.invalidate(&self.owner.fence);
        }
        self.writes.fail(failure);
    }

    /// Narrows down which of these names has made their batch fail.
    fn isolate_failing_names(&mut self, names: &[DnsName], failure: &Failure) {
        for name in names {
            let Some(entry) = self.entries.get_mut(name) else { continue };
            let is_first_failure = entry.failures.count() == 0
                && (entry.batch_limit == usize::MAX || names.len() == 1);
            entry.batch_limit = names.len().div_ceil(2);
            if names.len() == 1 {
                self.back_off_name(name, failure);
            }
            if is_first_failure && failure.is_rejection() {
                // Its records may have been changed outside Holdfast.
                self.invalidate(name);
            }
        }
    }

    /// Delays the next write of a name.
    fn back_off_name(&mut self, name: &DnsName, failure: &Failure) {
        let Some(entry) = self.entries.get_mut(name) else { return };
        let was_rejected = entry.rejection().is_some();
        entry.failures.fail(Failure::failed(failure.why.as_str()));
        if !was_rejected && entry.rejection().is_some() {
            // A scan may show a cause that a lookup cannot, such as a delegation.
            self.scan_at = Instant::now();
        }
        self.plan(name);
    }

    pub(super) fn record_lookup_result(
        &mut self,
        names: &[DnsName],
        result: Result<Found, Failure>,
    ) {
        let Some(first) = names.first() else { return };
        let name = Owner::name_from_ownership_marker(first).unwrap_or_else(|| first.clone());
        let found = match result {
            Ok(found) => found,
            Err(failure) => {
                self.note_failure("look up a name at", &failure);
                if failure.is_rejection() && self.lookups.count() > 0 {
                    self.mirror.defer_to_next_scan(&name);
                }
                return self.lookups.fail(failure);
            }
        };
        self.lookups.reset();
        self.overtakes += 1;
        if name == self.owner.fence {
            let knew_names = self.fence.record.is_some() || self.mirror.last_scan.is_some();
            self.mirror.replace(&name, &found.records);
            if self.detect_fence_writer() == FenceWriter::AnotherWriter {
                self.mirror = ZoneMirror::default();
                self.mirror.replace(&name, &found.records);
                if knew_names {
                    self.infer_delivery_progress();
                    self.plan_all_names();
                }
            }
            return;
        }
        self.store_looked_up_records(&name, names, found.names, &found.records);
        if self.limits.reads_ahead {
            self.resolve_pending_lookups_from_page(&found.records);
        }
    }

    /// Stores the first `complete` of the `names` that were looked up for a service's name.
    fn store_looked_up_records(
        &mut self,
        name: &DnsName,
        names: &[DnsName],
        complete: usize,
        records: &[Record],
    ) {
        for one in names.iter().take(complete) {
            self.mirror.replace(one, records);
        }
        if complete >= names.len() && !self.owner.owns(&self.mirror.zone, name) {
            // Only a scan shows delegations, and tells a name's own records from a wildcard's.
            self.mirror.defer_to_next_scan(name);
            names.iter().for_each(|one| self.mirror.defer_to_next_scan(one));
        }
        self.plan(name);
    }

    /// Stores the other waiting names that are on a page together with their markers.
    fn resolve_pending_lookups_from_page(&mut self, page: &[Record]) {
        // The records of the last name may continue on the next page.
        let Some(last) = page.last() else { return };
        let complete: BTreeSet<_> =
            page.iter().map(|record| &record.name).filter(|name| **name != last.name).collect();
        for &name in &complete {
            let is_waiting = self.entries.get(name).is_some_and(|it| self.awaits_lookup(name, it));
            if is_waiting && name_and_ownership_marker(name).all(|one| complete.contains(&one)) {
                let names: Vec<_> = name_and_ownership_marker(name).collect();
                self.store_looked_up_records(name, &names, names.len(), page);
            }
        }
    }

    /// Compares the fence that was just read with the expected one.
    fn detect_fence_writer(&mut self) -> FenceWriter {
        self.fence.may_have_advanced = false;
        let found = self.owner.fence_in(&self.mirror.zone);
        let values: Vec<_> = found.into_iter().flat_map(|set| set.values.keys()).collect();
        let expected = self.fence.record.iter().flat_map(|set| set.values.keys());
        if expected.eq(values.iter().copied()) {
            return FenceWriter::Nobody;
        }
        let is_own = matches!(values[..], [value] if self.fence.unconfirmed_values.contains(value));
        let names = std::mem::take(&mut self.fence.unconfirmed_names);
        self.suspects = None;
        self.reset_fence(is_own);
        if !is_own {
            return FenceWriter::AnotherWriter;
        }
        for (name, failure) in &names {
            self.progress.insert(name.clone(), DeliveryProgress::Moved);
            self.invalidate(name);
            // This ends once the name is found in sync. Otherwise it prevents a write loop.
            self.back_off_name(name, failure);
        }
        FenceWriter::UnconfirmedWrite
    }

    /// Continues from the fence in the mirror, whose value has changed.
    fn reset_fence(&mut self, is_held: bool) {
        let record = self.owner.fence_in(&self.mirror.zone).cloned();
        self.fence = FenceRecordState { record, is_held, ..FenceRecordState::default() };
        if is_held {
            self.writes.reset();
            if std::mem::take(&mut self.may_scan_be_inconsistent) {
                self.scan_at = Instant::now();
            }
        }
    }

    pub(super) fn listed(&mut self, result: Result<Page, Failure>) {
        let page = match result {
            Ok(page) => page,
            Err(failure) => return self.handle_page_failure(failure),
        };
        match self.mirror.add_page(page, &self.spec.zone) {
            Ok(true) => self.scanned(),
            Ok(false) => {
                self.mirror.cancel_lookup_deferral(&self.owner.fence);
                // A rejection counts until the scan is complete, because a later page may cause it.
                if !self.pages.failure_series().is_some_and(|series| series.last.is_rejection()) {
                    self.pages.reset();
                }
            }
            Err(failure) => self.handle_page_failure(failure),
        }
    }

    /// The scan resumes at the failed page, unless the provider keeps rejecting its cursor.
    fn handle_page_failure(&mut self, failure: Failure) {
        self.note_failure("read from", &failure);
        if failure.is_rejection() && self.mirror.page_attempts() >= ATTEMPTS {
            self.restart_scan();
        }
        self.pages.fail(failure);
    }

    fn restart_scan(&mut self) {
        if self.mirror.last_page_request_time().is_some() {
            self.mirror.abandon_scan();
            self.scan_at = Instant::now();
        }
    }

    fn scanned(&mut self) {
        self.scan_at = Instant::now() + self.spec.scan_interval();
        self.pages.reset();
        self.lookups.reset();
        let advanced_by =
            self.mirror.is_current(&self.owner.fence).then(|| self.detect_fence_writer());
        self.may_scan_be_inconsistent = advanced_by == Some(FenceWriter::AnotherWriter);
        if self.may_scan_be_inconsistent {
            self.infer_delivery_progress();
        }
        self.fence.needs_test = true;
        self.permissions.start_check_round();
        for name in self.plan_all_names() {
            if advanced_by == Some(FenceWriter::Nobody) {
                self.drift += 1;
                tracing::warn!(%name, "records at a DNS provider were changed outside Holdfast");
            }
        }
    }

    pub(super) fn checked(&mut self, result: Result<(), Failure>) {
        let denial = match result {
            Ok(()) => None,
            Err(failure) if failure.is_rejection() => Some(failure.why),
            Err(failure) => {
                self.note_failure("check permissions at", &failure);
                return self.checks.fail(failure);
            }
        };
        self.checks.reset();
        for name in self.permissions.record(denial) {
            self.plan(&name);
        }
    }

    fn note_failure(&mut self, action: &str, failure: &Failure) {
        tracing::warn!(zone = %self.spec.zone, why = failure.why, "cannot {action} a DNS provider");
        self.pace.honor_retry_after(failure);
    }
}
