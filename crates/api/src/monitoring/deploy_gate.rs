//! The gate for pipelines, which answers alike over gRPC and HTTP.
//!
//! The core judges the budgets. This adds the health of the service, and records each security fix
//! that passes where another change would be blocked. A pass that is not recorded is not given.

use std::time::Duration;

use data_encoding::HEXLOWER;
use holdfast_failover::quorum::Verdict;
use holdfast_failover::status::ServiceStatus;
use holdfast_ops::incident::{ChangeDetails, ChangeReport};
use holdfast_ops::resource::Risk;
use holdfast_ops::slo::{GateRequest, GateVerdict, gate};
use holdfast_state::access::persons::OWN_WAIVER_EXPLANATION;
use holdfast_state::{Actor, Command, View};
use holdfast_types::id::ChangeId;
use holdfast_types::{ServiceId, Timestamp};
use holdfast_watch::WatchExt as _;
use holdfast_wire::command::Proposal;
use holdfast_wire::pb::v1 as pb;
use ring::digest::{SHA256, digest};

use crate::consensus::Consensus;
use crate::metrics::GATE_CHECKS;
use crate::server::refusal::Refusal;

/// A change that somebody wants to make.
#[derive(Debug)]
pub(crate) struct GateQuestion {
    pub(crate) service: ServiceId,
    pub(crate) risk: Risk,
    pub(crate) security: bool,
    pub(crate) require_healthy: bool,
    pub(crate) by: Actor,
}

/// Reads a risk; medium if the text is empty. Errors: which risks there are.
pub(crate) fn risk_named(text: &str) -> Result<Risk, String> {
    let name = if text.is_empty() { Risk::Medium.label() } else { text };
    let known = [Risk::Low, Risk::Medium, Risk::High].into_iter().find(|risk| risk.label() == name);
    known.ok_or_else(|| format!("unknown risk {text:.40?}; use low, medium or high"))
}

impl GateQuestion {
    /// Decides. Errors: there is no such service, or the pass of a security fix was not recorded.
    pub(crate) async fn answer(
        &self,
        view: &View,
        now: Timestamp,
        agreement: &dyn Consensus,
        within: Duration,
    ) -> Result<pb::CheckGateResponse, Refusal> {
        let missing = || Refusal::not_found("service", &self.service.to_string());
        let status = view.services.get(&self.service).ok_or_else(missing)?;
        let mut answer = self.by_budgets(view, now);
        if answer.decision() != pb::GateAnswer::Block
            && let Some(reason) = unhealthy(status).filter(|_| self.require_healthy)
        {
            (answer.decision, answer.reason) = (pb::GateAnswer::Block.into(), reason);
        }
        if self.security && answer.decision() == pb::GateAnswer::Block {
            let change = self.record_pass(agreement, now, within).await?;
            answer.decision = pb::GateAnswer::Warn.into();
            answer.reason = format!(
                "allowed as a security fix, recorded as change {change}: {}",
                answer.reason
            );
        }
        metrics::counter!(GATE_CHECKS, "decision" => word(answer.decision())).increment(1);
        Ok(answer)
    }

    /// Returns what the budgets say of a change that is no security fix.
    fn by_budgets(&self, view: &View, now: Timestamp) -> pb::CheckGateResponse {
        let request = GateRequest { risk: self.risk, by: &self.by.name };
        let persons = view.rights.user_identity_matcher();
        let mut objectives: Vec<_> = view
            .objectives_of(&self.service)
            .map(|(name, slo, state)| (name, slo.clone(), state))
            .collect();
        for (_, slo, _) in &mut objectives {
            slo.waivers.retain(|waiver| {
                !persons.may_be_actor_or_token_issuer(&waiver.approved_by, &self.by)
            });
        }
        let objectives = objectives.iter().map(|(name, slo, state)| (*name, slo, *state));
        let mut decision = gate(objectives, &request, now);
        if decision.verdict == GateVerdict::Block
            && gate(view.objectives_of(&self.service), &request, now).verdict != GateVerdict::Block
        {
            decision.reason = format!("{}; {OWN_WAIVER_EXPLANATION}", decision.reason);
        }
        if view.monitoring_stopped.is_some() && !decision.findings.is_empty() {
            let frozen = |verdict: &mut GateVerdict, reason: &mut String| {
                *verdict = GateVerdict::Warn.max(*verdict);
                reason.push_str("; monitoring is stopped, so the error budget is out of date");
            };
            frozen(&mut decision.verdict, &mut decision.reason);
            decision.findings.iter_mut().for_each(|it| frozen(&mut it.verdict, &mut it.reason));
        }
        let objectives = decision.findings.into_iter().map(|finding| pb::GateObjective {
            name: finding.slo.to_string(),
            decision: answer_of(finding.verdict).into(),
            reason: finding.reason,
            remaining: finding.remaining,
        });
        pb::CheckGateResponse {
            decision: answer_of(decision.verdict).into(),
            reason: decision.reason,
            service: self.service.to_string(),
            risk: self.risk.label().to_owned(),
            objectives: objectives.collect(),
            index: view.answers.index,
            group: view.answers.group.0,
        }
    }

    /// Records the pass as a change outside the cluster, and returns its number.
    ///
    /// Clients ask several agents if one is slow. So equal questions of one minute are one change.
    async fn record_pass(
        &self,
        group: &dyn Consensus,
        now: Timestamp,
        within: Duration,
    ) -> Result<u64, Refusal> {
        let (risk, within) = (self.risk.label(), within / 3);
        let question = format!("{:?} {} {} {risk}", self.by.kind, self.by.name, self.service);
        let question = HEXLOWER.encode(digest(&SHA256, question.as_bytes()).as_ref());
        let key = format!("gate {question} {}", now.0 / 60_000);
        let begin = ChangeReport::Begin {
            service: Some(self.service.clone()),
            author: String::new(),
            text: format!(
                "a security fix of {risk} risk was allowed through the closed deploy gate"
            ),
            link: String::new(),
            key: key.clone(),
            details: ChangeDetails::default(),
        };
        let index = self.report(group, begin, within).await?;
        group.read_index(within).await?;
        let view = group.view().current();
        let known = view.changes.iter().rev().find(|(_, change)| change.key == key);
        let change = known.map_or(ChangeId(index), |(id, _)| *id);
        self.report(group, ChangeReport::End { change }, within).await?;
        Ok(change.0)
    }

    async fn report(
        &self,
        group: &dyn Consensus,
        report: ChangeReport,
        within: Duration,
    ) -> Result<u64, Refusal> {
        let command = Command::ReportChange(report);
        let proposal = Proposal { request_id: None, actor: self.by.clone(), command, digest: None };
        let outcome = group.propose(proposal, within).await?;
        outcome.result?;
        Ok(outcome.index)
    }
}

/// Returns the word for an answer of the gate.
pub(crate) fn word(answer: pb::GateAnswer) -> &'static str {
    match answer {
        pb::GateAnswer::Allow => "allow",
        pb::GateAnswer::Warn => "warn",
        pb::GateAnswer::Block | pb::GateAnswer::Unspecified => "block",
    }
}

fn answer_of(verdict: GateVerdict) -> pb::GateAnswer {
    match verdict {
        GateVerdict::Allow => pb::GateAnswer::Allow,
        GateVerdict::Warn => pb::GateAnswer::Warn,
        GateVerdict::Block => pb::GateAnswer::Block,
    }
}

/// Says why a service is not healthy; `None` if all its endpoints are up.
pub(crate) fn unhealthy(status: &ServiceStatus) -> Option<String> {
    let (id, all) = (&status.spec.id, status.endpoints.len());
    let up = status.endpoints.iter().filter(|endpoint| endpoint.verdict == Verdict::Up).count();
    (up < all || all == 0)
        .then(|| format!("service {id} is not healthy: {up} of its {all} endpoints are up"))
}
