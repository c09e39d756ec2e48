//! Whether each agent answers through XDP where its configuration asks for that.

use super::Finding;
use super::checks::answered;
use crate::output::shown;
use crate::survey::Survey;

/// Finds the interfaces at which sockets answer instead.
pub(super) fn judge(survey: &Survey) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (member, answer) in answered(survey) {
        for problem in answer.node.iter().flat_map(|node| &node.xdp_problems) {
            let (why, next) = problem.rsplit_once("; ").unwrap_or((problem, "see the agent's log"));
            let name = &member.listed.name;
            let text = format!("{name} answers through sockets, not XDP, at {}", shown(why));
            findings.push(Finding::warning("dns", text, shown(next).to_string()));
        }
    }
    findings
}
