//! The detection of a drill's fault by the observers, from cluster version 18.
//!
//! ```text
//! start ─▶ probes of the endpoints fail ─▶ observers report it ─▶ quorum, for every endpoint
//!                                        the endpoints count as down, and the plan starts ◀─┘
//! ```
//!
//! The reports are counted by the rules for real failures, on a copy of the endpoint's state. So no
//! health status changes, and SLOs and alerts see nothing. Clients move only once the fault is
//! detected in all services, so that the plan finds them where the drill's preconditions did.
//!
//! A heartbeat check has no probes. It counts as down once its TTL has passed since the start, as
//! if the last heartbeat had arrived just then.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;

use holdfast_failover::observation::ObserverState;
use holdfast_failover::placement::ProbeFault;
use holdfast_failover::quorum::Verdict;
use holdfast_types::id::{CheckName, EndpointName, ServiceId};
use holdfast_types::spec::{CheckKind, Service};
use holdfast_types::time::Timestamp;

use crate::failover::observers::Observers;
use crate::failover::verdicts::recount;
use crate::log::command::Actor;
use crate::pipeline::{ApplyContext, Touch};
use crate::recovery::drill::DrillRun;
use crate::{EndpointState, ServiceState, State};

/// Returns each required heartbeat check, with the time at which the fault makes it fail.
fn heartbeat_expiries<'a>(
    spec: &'a Service,
    fault: &'a ProbeFault,
) -> impl Iterator<Item = (&'a CheckName, Timestamp)> {
    spec.required_checks().filter_map(|check| match &check.kind {
        CheckKind::Heartbeat(heartbeat) => Some((&check.name, fault.since + heartbeat.ttl)),
        _ => None,
    })
}

impl State {
    /// Makes the observers' probes of the drill's endpoints fail.
    pub(super) fn fail_probes(&mut self, work: &mut ApplyContext<'_>, run: &DrillRun, by: &Actor) {
        for (id, service) in run.services.iter().filter(|(_, service)| !service.left.is_empty()) {
            let fault = ProbeFault {
                drill: run.drill.clone(),
                endpoints: service.left.clone(),
                since: run.times.started_at,
                until: run.deadline(),
                refuse: run.spec.fault.refuse,
            };
            self.set_probe_fault(id, Some(fault));
            work.touch(id, Touch::Observed);
        }
        self.drills_mut().starter = Some(by.clone());
    }

    /// Ends the failure of probes in all services of a drill.
    pub(super) fn restore_probes(&mut self, run: &DrillRun) {
        if self.drills_mut().starter.take().is_some() {
            run.services.keys().for_each(|id| self.set_probe_fault(id, None));
        }
    }

    /// Returns `true` if the running drill has a fault that the observers have yet to detect.
    pub(super) fn awaits_detection(&self) -> bool {
        self.data.drills.starter.is_some()
    }

    /// Ends the probe faults that are detected. After the last one, starts the recovery.
    ///
    /// It runs before the entry's decisions, so clients move in the entry of the deciding report.
    pub(crate) fn detect_drill_fault(&mut self, work: &mut ApplyContext<'_>) {
        let (drills, at) = (&self.data.drills, self.data.at);
        let Some(by) = drills.starter.clone() else { return };
        let Some(run) = drills.running().filter(|run| at < run.deadline()).cloned() else { return };
        let mut is_detected = true;
        for id in run.services.keys() {
            let Some((service, fault)) = self.probe_fault_of(id) else { continue };
            let has_news = work.touched.contains_key(id)
                || heartbeat_expiries(&service.spec, fault).any(|(_, expiry)| expiry <= at);
            if has_news && self.undetected(service, fault).is_none() {
                self.set_probe_fault(id, None);
            } else {
                is_detected = false;
            }
        }
        if is_detected {
            let mut run = DrillRun::clone(&run);
            self.drills_mut().starter = None;
            self.note_detection(&mut run);
            if let Err(ending) = self.start_recovery(work, &mut run, &by) {
                self.break_off_drill(work, &mut run, ending);
            }
            self.put_drill_run(run);
        }
    }

    /// Returns the next time at which the fault makes a heartbeat check fail.
    pub(super) fn next_heartbeat_expiry(&self, run: &DrillRun) -> Option<Timestamp> {
        let faults = run.services.keys().filter_map(|id| self.probe_fault_of(id));
        let all = faults.flat_map(|(service, fault)| heartbeat_expiries(&service.spec, fault));
        all.map(|(_, expiry)| expiry).filter(|expiry| *expiry > self.data.at).min()
    }

    /// Names the first endpoint whose failure is not detected, and says why.
    pub(super) fn why_undetected(&self, run: &DrillRun) -> String {
        let first = run.services.keys().find_map(|id| {
            let (service, fault) = self.probe_fault_of(id)?;
            let (name, endpoint) = self.undetected(service, fault)?;
            let why = self.missing_results(fault, &service.spec, (name, endpoint));
            Some(format!("the failure of {name} of {id} was not detected: {why}"))
        });
        first.unwrap_or_else(|| "the fault was not detected in time".into())
    }

    fn missing_results(
        &self,
        fault: &ProbeFault,
        spec: &Service,
        (name, state): (&EndpointName, &EndpointState),
    ) -> String {
        let mut beats = heartbeat_expiries(spec, fault);
        if let Some((check, _)) = beats.find(|(_, expiry)| *expiry > self.data.at) {
            return format!("the ttl of heartbeat check {check} is longer than the drill");
        }
        let results = || state.required_checks(spec).flat_map(|(_, check)| &check.opinions);
        let selection = Observers::of(&self.data, spec, name);
        let agents = || self.data.agents.values().map(|it| &it.agent);
        let observers = || agents().filter(|it| it.observer && !selection.leaves_out(it.id));
        let reporting = observers().filter(|agent| {
            results().any(|(id, it)| *id == agent.id && it.drill_fault == Some(fault.since))
        });
        let abstention = results().find_map(|(id, result)| {
            let (name, why) = (&self.data.agents.get(id)?.agent.name, result.abstention.as_ref()?);
            Some(format!("; {name} abstains ({why})"))
        });
        match (reporting.count(), observers().count(), abstention.unwrap_or_default()) {
            _ if results().next().is_none() => "no observer probes it".into(),
            (some, all, abstention) => format!("{some} of {all} observers reported it{abstention}"),
        }
    }

    /// Returns the first endpoint of a fault that the observers have not found down.
    fn undetected<'a>(
        &self,
        service: &'a ServiceState,
        fault: &ProbeFault,
    ) -> Option<(&'a EndpointName, &'a EndpointState)> {
        let mut hit = service.endpoints.iter().filter(|(name, _)| fault.endpoints.contains(*name));
        hit.find(|(name, state)| {
            state.verdict != Verdict::Down && !self.is_down_by(fault, &service.spec, (name, state))
        })
    }

    /// Returns `true` if an endpoint is down with the fault, and not without it.
    fn is_down_by(
        &self,
        fault: &ProbeFault,
        spec: &Service,
        (name, state): (&EndpointName, &EndpointState),
    ) -> bool {
        let (observers, mut copy) = (Observers::of(&self.data, spec, name), state.clone());
        // A real failure interrupts the drill, later in this entry.
        if recount(spec, &mut copy, observers, self.data.at) == Verdict::Down {
            return false;
        }
        let results = copy.checks.values_mut().flat_map(|check| check.opinions.values_mut());
        for result in results.filter(|result| result.drill_fault == Some(fault.since)) {
            result.state = ObserverState::Down;
        }
        for (name, expiry) in heartbeat_expiries(spec, fault) {
            if let Some(check) = copy.checks.get_mut(name).filter(|_| expiry <= self.data.at) {
                check.verdict = Verdict::Down;
            }
        }
        recount(spec, &mut copy, observers, self.data.at) == Verdict::Down
    }

    fn probe_fault_of(&self, id: &ServiceId) -> Option<(&ServiceState, &ProbeFault)> {
        let service = &**self.data.services.get(id)?;
        Some((service, service.guidance.probe_fault.as_deref()?))
    }

    fn set_probe_fault(&mut self, id: &ServiceId, fault: Option<ProbeFault>) {
        if fault.is_some() || self.probe_fault_of(id).is_some() {
            self.change_service(id, |service, _| {
                service.guidance.probe_fault = fault.map(Box::new)
            });
            self.published.mark(id);
        }
    }
}
