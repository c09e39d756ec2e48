//! The checks of `holdfast doctor`. They read local state, so they work without a quorum.

mod abstentions;
mod access;
mod agents;
mod alerts;
mod audit;
mod connectivity;
mod coverage;
mod dns;
mod expiry;
mod guardrails;
mod indicators;
mod name_servers;
mod new_endpoints;
mod offline;
mod placement;
mod plans;
mod providers;
mod records;
mod region_answers;
mod retention;
mod secrets;
mod services;
mod signing;
mod single_sign_on;
mod xdp;
mod xds;
mod zone_data;
mod zones;

use holdfast_client::{Client, reads};
use holdfast_present::humanize;

pub use self::agents::membership_change_finding;
use crate::survey::Survey;
use crate::{Facts, Finding, Level, backups, lints, margin, switches};

/// How thorough [`check_cluster`] is.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// Skips the checks that read the whole audit log or all records.
    pub quick: bool,
    /// The number of names to query over DNS on each agent.
    pub dns_names: usize,
}

/// Runs all checks, including those that contact each agent and query DNS.
pub async fn check_cluster(client: &Client, survey: &Survey, options: Options) -> Vec<Finding> {
    let facts = &Facts::from_survey(client, survey, true);
    let mut findings = agents::check_members(survey);
    findings.extend(agents::check_conflicting_clusters(client, survey).await);
    findings.extend(agents::check_quorum(survey, margin::from_survey(survey)));
    findings.extend(placement::check(facts, survey).await);
    findings.extend(agents::check_membership_changes(survey));
    findings.extend(check_agent_reports(survey));
    findings.extend(offline::check(&offline::collect(client, survey).await));
    findings.extend(Box::pin(check_replicated_state(facts, survey)).await);
    let zones = facts.zones().await.unwrap_or_default();
    findings.extend(name_servers::check(survey, zones).await);
    findings.extend(agents::check_clocks(survey, facts.now.0));
    findings.extend(expiry::check(facts, survey).await);
    if !options.quick {
        findings.extend(audit::verify_chains(client, survey).await);
        findings.extend(secrets::check(facts).await);
        findings.extend(Box::pin(coverage::check(facts)).await);
        findings.extend(lints::summarize(&lints::check(facts, &survey.cluster).await));
        findings.extend(indicators::check(facts, &survey.cluster).await);
        findings.extend(records::check(&mut facts.client(), zones).await);
    }
    findings.extend(signing::check(facts).await);
    findings.extend(dns::check(client, survey, options.dns_names).await);
    findings
}

/// Runs the checks that need only the API of the agent in a [`Survey::from_single_response`].
///
/// It opens no connection and reads no audit records, so it can run inside an agent.
pub async fn check_from_one_agent(facts: &Facts, survey: &Survey) -> Vec<Finding> {
    let margin = margin::from_response(&survey.cluster);
    let mut findings = agents::lost_voter_findings(&survey.cluster, &margin);
    findings.extend(agents::check_quorum(survey, Some(margin)));
    findings.extend(placement::check(facts, survey).await);
    findings.extend(agents::check_membership_changes(survey));

    let mut local = check_agent_reports(survey);
    let offline_state = reads::get_offline_overrides(&facts.client()).await.ok();
    local.extend(offline::check(offline_state.as_slice()));
    local.extend(expiry::check(facts, survey).await);
    // A pass would claim that the other agents are healthy too.
    findings.extend(local.into_iter().filter(Finding::is_problem));

    findings.extend(Box::pin(check_replicated_state(facts, survey)).await);
    findings.extend(secrets::check(facts).await);
    findings.extend(signing::check(facts).await);
    findings
}

/// Counts the problems and the skipped checks.
pub fn summary(findings: &[Finding]) -> String {
    let problems = match findings.iter().filter(|finding| finding.is_problem()).count() {
        0 => "no problems".to_owned(),
        count => humanize::count(count, "problem"),
    };
    match findings.iter().filter(|finding| finding.level == Level::Unchecked).count() {
        0 => format!("{problems} found"),
        count => format!("{problems} found, {} skipped", humanize::count(count, "check")),
    }
}

/// Checks what each agent reports about itself.
fn check_agent_reports(survey: &Survey) -> Vec<Finding> {
    let checks: [fn(&Survey) -> Vec<Finding>; 10] = [
        agents::check_versions,
        agents::check_readiness,
        agents::check_disks,
        agents::check_replicas,
        audit::check,
        single_sign_on::check,
        region_answers::check,
        xdp::check,
        providers::check,
        xds::check,
    ];
    checks.iter().flat_map(|check| check(survey)).collect()
}

/// Checks the group's replicated state.
async fn check_replicated_state(facts: &Facts, survey: &Survey) -> Vec<Finding> {
    let mut findings = check_services(facts).await;
    findings.extend(switches::check(&facts.client()).await);
    findings.extend(guardrails::check(facts, &survey.cluster).await);
    // The checks of services and zones already report that the state cannot be read.
    findings.extend(plans::check(facts.plan_checks().await.unwrap_or_default().to_vec()));
    findings.extend(backups::check(facts, survey).await);
    findings.extend(retention::check(&facts.retention().await.unwrap_or_default()));
    findings.extend(zones::check(facts.zones().await));
    findings.extend(zone_data::check(&facts.client()).await);
    findings.extend(access::check(facts).await);
    findings.extend(access::check_open_registration(facts, &survey.cluster).await);
    findings
}

async fn check_services(facts: &Facts) -> Vec<Finding> {
    let overview = match facts.overview().await {
        Ok(overview) => overview,
        Err(failure) if failure.is_denied() => {
            return vec![Finding::from_read_failure("services", &failure)];
        }
        Err(failure) => {
            let text = format!("the services could not be listed: {}", failure.message());
            return vec![Finding::bad("services", text, "holdfast status --stale")];
        }
    };
    let causes = services::causes(facts, &overview.services).await;
    let mut findings = services::check_automation_pauses(overview);
    let (new, established) =
        new_endpoints::partition_services_by_new_endpoints(facts, overview).await;
    findings.extend(new_endpoints::finding(&new));
    if new.is_empty() || !established.is_empty() {
        findings.extend(services::check(&established, &causes));
    }
    findings.extend(abstentions::check(overview));
    findings.extend(alerts::check_alert_delivery(overview));
    let zones = facts.zones().await.unwrap_or_default();
    let has_records =
        zones.iter().any(|zone| zone.records > 0 || zone.dynamic > 0 || zone.copy.is_some());
    findings.extend(alerts::check(facts, has_records || !overview.services.is_empty()).await);
    findings
}
