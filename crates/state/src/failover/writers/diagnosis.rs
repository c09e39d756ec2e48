//! Gathers the evidence for [`diagnose`], and keeps its result on the writer.
//!
//! A writer that is to be kept stays down for alerts and reports. Only the selection and the
//! switchover procedure treat it as up.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use holdfast_failover::diagnosis::{
    DETACH_WITHIN, Diagnosis, Evidence, LastFailover, Symptom, TEST_PERIOD, TestCommit, diagnose,
};
use holdfast_failover::observation::ObserverState;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::writer::{Writer, WriterAction, WriterState};
use holdfast_ops::resource::{Hook, HookType};
use holdfast_types::id::{EndpointName, ServiceId};
use holdfast_types::logic_version::WRITER_DIAGNOSIS;
use holdfast_types::spec::Mode;

use super::{Promoter, WriterReconciler};
use crate::failover::verdicts::{counted_region, is_heartbeat};
use crate::pipeline::ApplyContext;
use crate::recovery::hook_call::CallStatus;
use crate::{CheckState, ServiceState, State};

impl State {
    /// Updates the diagnosis, and returns the endpoints that count as up although they are down.
    pub(crate) fn diagnose_writer(
        &mut self,
        work: &mut ApplyContext<'_>,
        id: &ServiceId,
    ) -> Vec<EndpointName> {
        let excused = self.with_writer(work, id, |pass| {
            pass.update_writer_diagnosis();
            pass.service
                .endpoints
                .keys()
                .filter(|name| pass.is_selectable_while_down(name))
                .cloned()
                .collect()
        });
        excused.unwrap_or_default()
    }

    /// Returns an endpoint's fresh verdict, but `Up` if it is down and still fit for its role.
    pub(super) fn verdict_adjusted_for_role(
        &self,
        service: &ServiceState,
        writer: &Writer,
        name: &EndpointName,
    ) -> Verdict {
        match self.fresh_verdict(service, name) {
            Verdict::Down if self.is_fit_for_role(service, writer, name) => Verdict::Up,
            fresh => fresh,
        }
    }

    /// Returns `true` if an endpoint is up.
    ///
    /// While the writer has to be replaced, the hook's proof also suffices for one that is
    /// overloaded, or that was up when its checks last had a result.
    pub(super) fn can_take_over(
        &self,
        service: &ServiceState,
        writer: &Writer,
        name: &EndpointName,
    ) -> bool {
        if self.verdict_adjusted_for_role(service, writer, &writer.endpoint.endpoint)
            != Verdict::Down
        {
            return self.fresh_verdict(service, name) == Verdict::Up;
        }
        let needs_proof =
            self.data.logic_version >= WRITER_DIAGNOSIS && service.spec.switchover().is_some();
        let was_up = service.endpoints.get(name).is_some_and(|it| it.verdict == Verdict::Up);
        self.verdict_adjusted_for_role(service, writer, name) == Verdict::Up
            || needs_proof && was_up
    }

    /// Returns `true` for a writer that is kept, and for an overloaded standby, which still replicates.
    fn is_fit_for_role(
        &self,
        service: &ServiceState,
        writer: &Writer,
        name: &EndpointName,
    ) -> bool {
        if *name == writer.endpoint.endpoint {
            return writer.is_down_without_failover();
        }
        writer.standbys.contains_key(name)
            && self.endpoint_symptom(service, name) == Some(Symptom::Overloaded)
    }

    /// Returns how an endpoint fails its checks; `None` unless it is down.
    fn endpoint_symptom(&self, service: &ServiceState, name: &EndpointName) -> Option<Symptom> {
        let endpoint = service.endpoints.get(name).filter(|it| it.verdict == Verdict::Down)?;
        let checks = endpoint.required_checks(&service.spec);
        let failed = checks.filter(|(_, check)| check.verdict == Verdict::Down);
        Symptom::combine_failed_checks(failed.filter_map(|(name, check)| {
            match is_heartbeat(&service.spec, name) {
                true => Some(Symptom::Dead),
                false => self.observed_symptom(check),
            }
        }))
    }

    fn observed_symptom(&self, check: &CheckState) -> Option<Symptom> {
        let seen = check.opinions.iter().filter_map(|(agent, opinion)| {
            counted_region(&self.data.agents, *agent, opinion)?;
            let symptom = opinion.failure.as_ref().map_or(Symptom::Dead, |it| it.kind.into());
            (opinion.state == ObserverState::Down).then_some(symptom)
        });
        Symptom::majority_symptom(seen.collect())
    }

    /// Adds to a message about an endpoint that its heartbeat is missing, if it is.
    pub(super) fn append_missing_heartbeat_note(
        &self,
        message: String,
        service: &ServiceState,
        name: &EndpointName,
    ) -> String {
        let endpoint = service.endpoints.get(name).filter(|it| it.verdict != Verdict::Up);
        let mut checks = endpoint.into_iter().flat_map(|it| it.required_checks(&service.spec));
        let missing = checks
            .find(|(check, it)| it.verdict != Verdict::Up && is_heartbeat(&service.spec, check));
        match missing.filter(|_| self.data.logic_version >= WRITER_DIAGNOSIS) {
            Some((check, _)) => format!(
                "{message}; {name} sends no heartbeat for check {check}, so check that its guard \
                 runs and reaches the cluster"
            ),
            None => message,
        }
    }
}

impl WriterReconciler<'_, '_> {
    /// Updates the writer's diagnosis. It stays as it is while too few opinions are fresh.
    pub(super) fn update_writer_diagnosis(&mut self) {
        if self.state.data.logic_version < WRITER_DIAGNOSIS {
            return;
        }
        self.expire_last_failover_record();
        let name = &self.writer.endpoint.endpoint;
        let is_down =
            self.service.endpoints.get(name).is_some_and(|it| it.verdict == Verdict::Down);
        if is_down && self.state.fresh_verdict(&self.service, name) == Verdict::Unknown {
            return;
        }
        let symptom = self.state.endpoint_symptom(&self.service, name);
        let symptom = symptom.filter(|symptom| self.has_hook() || symptom.has_explicit_cause());
        self.writer.diagnosis = symptom.map(|symptom| self.diagnose_symptom(symptom));
    }

    fn diagnose_symptom(&mut self, symptom: Symptom) -> Diagnosis {
        let known = self.writer.diagnosis.map(|known| known.with_symptom(symptom, self.at));
        let known = known.unwrap_or(Diagnosis::new(symptom, self.at));
        let held_until = self
            .writer
            .last_failover_for_symptom(symptom)
            .map(|last| last.backoff_end_time(&known));
        let held_until = held_until.filter(|_| self.writer.state == WriterState::Writable);
        if symptom == Symptom::AwaitsStandby {
            self.waits_until(known.detach_start_time() + DETACH_WITHIN);
        }
        let evidence = Evidence {
            symptom,
            lasted: self.at.since(known.detach_start_time()),
            test_commit: known.test_commit,
            can_detach: self.has_hook() && !self.writer.standbys.is_empty(),
            has_faulty_standby: self.has_faulty_standby(),
            is_held: held_until.is_some_and(|until| self.waits_until(until)),
        };
        Diagnosis { fault: diagnose(&evidence), ..known }
    }

    /// Returns the diagnosis, if it rests on enough fresh opinions to act on it.
    pub(super) fn fresh_diagnosis(&self) -> Option<Diagnosis> {
        let verdict = self.state.fresh_verdict(&self.service, &self.writer.endpoint.endpoint);
        self.writer.diagnosis.filter(|_| verdict == Verdict::Down)
    }

    /// Returns `true` if an endpoint is down, but may be selected.
    fn is_selectable_while_down(&self, name: &EndpointName) -> bool {
        let is_chosen = *name == self.writer.endpoint.endpoint || name == self.writer.selected();
        self.state.is_fit_for_role(&self.service, &self.writer, name)
            && (is_chosen || self.can_take_over(name))
    }

    pub(super) fn can_take_over(&self, name: &EndpointName) -> bool {
        self.state.can_take_over(&self.service, &self.writer, name)
    }

    /// Returns `true` if the hook's test commit would say something about a symptom.
    fn is_test_commit_useful(&self, symptom: Symptom) -> bool {
        let Promoter::Hook(rules) = &self.promoter else { return false };
        let hook = Hook::named(&self.state.data.resources, &rules.hook);
        // A guard commits locally, even on a server that no client can reach.
        symptom.has_explicit_cause() || hook.is_some_and(|hook| hook.r#type != HookType::Guard)
    }

    /// Asks the hook for a test commit, if the diagnosis needs one.
    pub(super) fn request_test_commit(&mut self) {
        let may_call = self.service.spec.failover.mode != Mode::Observe;
        let diagnosis = self.fresh_diagnosis().filter(|it| may_call && it.needs_test_commit());
        match diagnosis.filter(|it| self.is_test_commit_useful(it.symptom)) {
            None => self.cancel_if(|action| action == WriterAction::TestCommit),
            Some(diagnosis) => {
                if !self.waits_until(diagnosis.next_test_at) {
                    let writer = self.writer.endpoint.endpoint.clone();
                    self.call(WriterAction::TestCommit, &writer);
                }
            }
        }
    }

    pub(super) fn record_test_commit(&mut self, status: CallStatus) {
        let Some(diagnosis) = &mut self.writer.diagnosis else { return };
        diagnosis.test_commit = match (status, diagnosis.test_commit) {
            (CallStatus::Succeeded, _) => TestCommit::Passed,
            (CallStatus::TimedOut, TestCommit::Hung | TestCommit::HungTwice) => {
                TestCommit::HungTwice
            }
            (CallStatus::TimedOut, _) => TestCommit::Hung,
            _ => TestCommit::Failed,
        };
        if status == CallStatus::Succeeded {
            diagnosis.waiting_since = None;
        }
        let next_test_at = self.at + TEST_PERIOD;
        diagnosis.next_test_at = next_test_at;
        self.waits_until(next_test_at);
    }

    /// Remembers the symptom for which the writer is about to lose its lease.
    pub(super) fn record_failover(&mut self) {
        let writer = &mut self.writer;
        let symptom = writer.diagnosis.map(|diagnosis| diagnosis.symptom);
        let symptom = symptom
            .filter(|symptom| *symptom != Symptom::Dead && !writer.is_down_without_failover());
        let before = writer.last_failover.take().filter(|last| Some(last.symptom) == symptom);
        // A failover from the same endpoint was given up, and does not count.
        let repeats = before.map_or(0, |last| {
            last.repeats.saturating_add((last.from != writer.endpoint.endpoint).into())
        });
        writer.last_failover = symptom.map(|symptom| LastFailover {
            from: writer.endpoint.endpoint.clone(),
            symptom,
            at: self.at,
            seen_at: self.at,
            repeats,
        });
    }

    /// Ends the diagnosis of a writer whose lease has gone to another endpoint.
    pub(super) fn close_former_writer_diagnosis(&mut self) {
        // A lost host times out as a busy server does, but its guard does not release the lease.
        let was_lost = self.is_guarded() && !self.writer.stopped;
        let last = self.writer.last_failover.take();
        let last = last.filter(|last| !was_lost || last.symptom.has_explicit_cause());
        self.writer.last_failover =
            last.map(|last| LastFailover { at: self.at, seen_at: self.at, ..last });
        self.writer.diagnosis = None;
    }

    /// Forgets the last failover once it has helped.
    fn expire_last_failover_record(&mut self) {
        let Writer { diagnosis, last_failover, .. } = &mut self.writer;
        let Some(last) = last_failover else { return };
        if diagnosis.is_some_and(|it| it.symptom == last.symptom) {
            last.seen_at = self.at;
        } else if last.has_resolved_symptom(self.at) {
            *last_failover = None;
        }
    }
}
