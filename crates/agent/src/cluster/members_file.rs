//! Lists the members' API addresses in a file, so that the CLI on this host outlives its agent.
//!
//! The file is beside the certificate, in the directory that `tls.renew` makes writable.

use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_watch::WatchExt as _;

use crate::config::{AgentConfig, Tls};
use crate::context::tasks::Tasks;

const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Starts the task if the agent can write beside its certificate.
pub(crate) fn begin(tasks: &Tasks, group: &Group, config: &AgentConfig) {
    let Tls::Mutual { cert, .. } = &config.tls else { return };
    if !config.renewal.enabled {
        return;
    }
    let parts = (group.clone(), cert.with_file_name("members"));
    tasks.run("members-file", parts, |(group, file)| async move {
        let mut written = String::new();
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            let members = group.status().read(|status| status.members.clone());
            let text: String =
                members.iter().flat_map(|member| [member.api_address.as_str(), "\n"]).collect();
            // An agent that has lost its data knows no members, and the CLI needs them to repair it.
            if text.is_empty() || text == written {
                continue;
            }
            let file = file.clone();
            let write =
                move || holdfast_host::replace_files(&[(&file, &text, 0o644)]).map(|()| text);
            match tokio::task::spawn_blocking(write).await {
                Ok(Ok(text)) => written = text,
                failure => tracing::debug!(?failure, "cannot write the list of members"),
            }
        }
    });
}
