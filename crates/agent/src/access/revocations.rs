//! Carries revoked certificates from the state to this agent's connections, and to a file.
//!
//! After a start without a quorum the state may be older than it was, or absent. So the file
//! `revoked` in the data directory holds every revocation that this agent has seen. None is ever
//! taken back, so what counts is the union of file and state.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_state::View;
use holdfast_state::access::credentials::canonical_serial;
use holdfast_state::access::revocation_list::{RevocationList, RevocationRule};
use holdfast_types::Timestamp;
use holdfast_watch::WatchExt as _;
use tokio::time::timeout;

use crate::access::certificate_reload::CertificateReloader;
use crate::context::tasks::Tasks;
use holdfast_host::replace_files;

/// Longest pause between two looks, after which a write that failed is tried again.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Revocation rules, each with the time at which it is forgotten.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Revoked(BTreeMap<RevocationRule, Timestamp>);

fn file_in(data_dir: &Path) -> PathBuf {
    data_dir.join("revoked")
}

fn parse_revocation_line(line: &str) -> Option<(RevocationRule, Timestamp)> {
    let (rule, until) = line.trim_end().rsplit_once(' ')?;
    let rule = match rule.split_once(' ') {
        Some(("key", key)) => RevocationRule::Key(key.to_owned()),
        Some(("holder", rest)) => {
            let (holder, time) = rest.rsplit_once(' ')?;
            RevocationRule::Holder(holder.to_owned(), Timestamp(time.parse().ok()?))
        }
        _ => RevocationRule::Serial(canonical_serial(rule)?),
    };
    Some((rule, Timestamp(until.parse().ok()?)))
}

impl Revoked {
    /// Reads what the file has. The state repairs what is missing or damaged.
    pub(crate) fn read(data_dir: &Path) -> Self {
        let bytes = std::fs::read(file_in(data_dir)).unwrap_or_default();
        Self(String::from_utf8_lossy(&bytes).lines().filter_map(parse_revocation_line).collect())
    }

    pub(crate) fn list(&self) -> RevocationList {
        self.0.keys().cloned().collect()
    }

    /// Older releases read the lines with a serial, and skip the others.
    fn text(&self) -> String {
        let lines = self.0.iter().map(|(rule, Timestamp(until))| match rule {
            RevocationRule::Serial(serial) => format!("{serial} {until}\n"),
            RevocationRule::Key(key) => format!("key {key} {until}\n"),
            RevocationRule::Holder(holder, time) => format!("holder {holder} {} {until}\n", time.0),
        });
        lines.collect()
    }

    /// Adds what a view has, and forgets by the group's time, which no single clock decides.
    fn learn(&mut self, view: &View) {
        for one in view.credentials.revoked.values() {
            for rule in one.rules() {
                let until = self.0.entry(rule).or_insert(Timestamp(0));
                *until = one.forgotten_at().max(*until);
            }
        }
        self.0.retain(|_, until| view.answers.at < *until);
    }
}

/// Begins to follow the revocations of a group.
pub(crate) fn begin(tasks: &Tasks, group: &Group, tls: Arc<CertificateReloader>) {
    tasks.run("revocations", (group.clone(), tls), |(group, tls)| async move {
        follow(&group, &tls).await;
    });
}

async fn follow(group: &Group, tls: &CertificateReloader) {
    let mut stored = Revoked::read(tls.data_dir());
    let (mut known, mut views, mut has_failed) = (stored.clone(), group.steady_view(), false);
    loop {
        let view = views.current();
        let relayed = group.relayed().current();
        known.learn(&view);
        known.learn(&relayed);
        tls.enforce_revocations(known.list());
        if known != stored {
            let (file, text) = (file_in(tls.data_dir()), known.text());
            let write = move || replace_files(&[(&file, &text, 0o600)]);
            let written = tokio::task::spawn_blocking(write).await;
            match written.unwrap_or_else(|error| Err(std::io::Error::other(error))) {
                Ok(()) => (stored, has_failed) = (known.clone(), false),
                Err(_) if has_failed => {}
                Err(error) => {
                    tracing::warn!(%error, "certificate revocations are in effect, but not yet saved to disk");
                    has_failed = true;
                }
            }
        }
        let is_news = |now: &Arc<View>| !Arc::ptr_eq(&now.credentials, &view.credentials);
        let news = async {
            let has_ended = views.wait_for(is_news).await.is_err();
            if has_ended {
                std::future::pending::<()>().await;
            }
        };
        let _ = timeout(LOOK_EVERY, news).await;
    }
}

#[cfg(test)]
mod tests {
    use holdfast_state::access::credentials::Revocation;

    use super::*;

    #[test]
    fn a_revocation_outlasts_an_older_state_and_ends_after_its_certificate() {
        let one = Revocation {
            serial: "a1".into(),
            key: "b2".into(),
            until: Timestamp(5_000),
            ..Revocation::default()
        };
        let by_name = Revocation {
            holder: "user Ada L".into(),
            issued_before: Some(Timestamp(7)),
            ..one.clone()
        };
        let mut view = View::default();
        Arc::make_mut(&mut view.credentials).revoked.insert("a1".into(), one.clone());
        Arc::make_mut(&mut view.credentials).revoked.insert(by_name.id().into(), by_name);
        let mut known = Revoked::default();
        known.learn(&view);

        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(file_in(dir.path()), format!("damaged\n{}", known.text())).expect("written");
        let (mut known, mut older) = (Revoked::read(dir.path()), View::default());
        Arc::make_mut(&mut older.answers).at = one.until;
        known.learn(&older);
        assert_eq!(known.list(), view.credentials.revocation_list());
        Arc::make_mut(&mut older.answers).at = one.forgotten_at();
        known.learn(&older);
        assert_eq!(known, Revoked::default());
    }
}
