//! Checks offline overrides, their keys, and the events that agents have spooled.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_client::{Client, reads};
use holdfast_present::humanize;
use holdfast_present::notices::offline_overrides;
use holdfast_wire::pb::v1 as pb;

use crate::Finding;
use crate::survey::Survey;

const CHECK: &str = "offline";
/// Time in which an agent has to answer.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Reads the offline state of the surveyed agents. Older releases have none.
pub(super) async fn collect(client: &Client, survey: &Survey) -> Vec<pb::GetOfflineStateResponse> {
    let reached = survey.members.iter().filter(|member| member.answer.is_ok());
    let asked = reached.map(|member| async move {
        reads::get_offline_overrides(&client.only(&member.listed.api_address, TIMEOUT).ok()?)
            .await
            .ok()
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Reports active overrides, pending or failing spools, and keys that only some agents trust.
pub(super) fn check(states: &[pb::GetOfflineStateResponse]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for pb::GetOfflineStateResponse { agent, orders, spooled, problem, .. } in states {
        let next = "restore the quorum, or clear the override: holdfast override clear --service NAME \
         --offline-key FILE";
        findings.extend(
            offline_overrides(agent, orders)
                .into_iter()
                .map(|text| Finding::bad(CHECK, text, next)),
        );
        if !problem.is_empty() {
            let text =
                format!("{agent} cannot accept offline overrides or queue audit events: {problem}");
            findings.push(Finding::bad(CHECK, text, "free space on its disk, or repair the disk"));
        }
        if *spooled > 0 {
            let events = humanize::count(*spooled as usize, "audit event");
            let text =
                format!("{agent} holds {events} that are not in the cluster's audit log yet");
            findings.push(Finding::warning(
                CHECK,
                text,
                "keep the agent's data directory until it has a quorum again",
            ));
        }
    }
    let keys: BTreeSet<&String> = states.iter().flat_map(|state| &state.keys).collect();
    for key in &keys {
        let lacking = states.iter().filter(|state| !state.keys.contains(key));
        let lacking: Vec<&str> = lacking.map(|state| state.agent.as_str()).collect();
        if !lacking.is_empty() {
            let text = format!(
                "{} would reject offline overrides signed with key {key}",
                lacking.join(", ")
            );
            findings.push(Finding::warning(
                CHECK,
                text,
                "give every agent the same offline.keys, and replace or restart it",
            ));
        }
    }
    if findings.is_empty() && !keys.is_empty() {
        let text =
            format!("the agents trust the same {}", humanize::count(keys.len(), "offline key"));
        findings.push(Finding::ok(CHECK, text));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Level;

    fn agent(name: &str, keys: &[&str]) -> pb::GetOfflineStateResponse {
        let keys = keys.iter().map(ToString::to_string).collect();
        pb::GetOfflineStateResponse { agent: name.into(), keys, ..Default::default() }
    }

    #[test]
    fn an_agent_that_would_refuse_what_others_take_is_named() {
        assert_eq!(check(&[agent("a1", &[]), agent("a2", &[])]), []);
        let alike = check(&[agent("a1", &["k", "l"]), agent("a2", &["l", "k"])]);
        assert_eq!(alike, [Finding::ok(CHECK, "the agents trust the same 2 offline keys")]);
        let differing = check(&[agent("a1", &["k"]), agent("a2", &[]), agent("a3", &["k"])]);
        let found: Vec<_> = differing.iter().map(|one| (one.level, one.text.as_str())).collect();
        assert_eq!(
            found,
            [(Level::Warning, "a2 would reject offline overrides signed with key k")]
        );
    }
}
