//! Reloads the agent's peer and API certificate and its trusted CAs when their files change.
//!
//! Files are compared by content, so replaced symlinks are detected. Unusable files (half-written
//! pair, another agent's certificate, wrong CA) leave the current ones in use, are retried on every
//! poll, and are reported if the error persists. Open connections continue while their CA is
//! trusted.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use holdfast_consensus::Group;
use holdfast_state::access::revocation_list::RevocationList;
use holdfast_types::Timestamp;
use holdfast_types::seam::Clock;
use holdfast_wire::tls::{ClientTls, LiveTls, ServerTls, TlsMaterial};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::access::certificate::certificate;
use crate::access::revocations::{self, Revoked};
use crate::config::{AgentConfig, Tls};
use crate::context::raft_config::listens;
use crate::context::tasks::Tasks;

/// New files are seen after this time at most.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// What the files hold, or why one cannot be read; and whether that is in use.
type CertificateFiles = (Result<Vec<Vec<u8>>, String>, bool);

/// The certificate in use, and what is wrong with newer files.
pub(crate) struct CertificateReloader {
    config: AgentConfig,
    clock: Arc<dyn Clock>,
    live: LiveTls,
    problem: Mutex<Option<String>>,
}

impl std::fmt::Debug for CertificateReloader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Renewal").field("live", &self.live).finish_non_exhaustive()
    }
}

impl CertificateReloader {
    /// Begins with what was loaded at the start.
    pub(crate) fn new(
        config: &AgentConfig,
        clock: Arc<dyn Clock>,
        material: TlsMaterial,
    ) -> Arc<Self> {
        let problem = nameless(config, &material);
        let (config, live) = (config.clone(), LiveTls::new(material));
        live.enforce_revocations(Revoked::read(&config.node.data_dir).list());
        Arc::new(Self { config, clock, live, problem: Mutex::new(problem) })
    }

    /// Begins to follow the files and a group's revocations, and to report the certificates in use.
    pub(crate) fn begin(self: Arc<Self>, tasks: &Tasks, group: &Group) {
        revocations::begin(tasks, group, self.clone());
        super::inventory::begin(tasks, group, self.server());
        let token = tasks.cancel_token();
        tasks.supervise("certificate", move || self.clone().follow(token.clone()));
    }

    /// Refuses the certificates that this list covers, and no others.
    pub(crate) fn enforce_revocations(&self, list: RevocationList) {
        self.live.enforce_revocations(list);
    }

    pub(crate) fn data_dir(&self) -> &Path {
        &self.config.node.data_dir
    }

    /// Whether the certificate in use is revoked, as far as this agent has heard.
    pub(crate) fn is_revoked(&self) -> bool {
        self.server().is_certificate_revoked(self.live.material().certificate())
    }

    /// Sets the gauges of the authorities and of revocations.
    pub(crate) fn measure(&self) {
        let material = self.live.material();
        let ends = material.authorities().iter().map(|one| (one.ends.0 / 1000) as f64);
        // Places do not come and go as names would: an authority that has left keeps no series.
        for (place, ends) in [
            ("own", (material.signer().ends.0 / 1000) as f64),
            ("first", ends.clone().fold(f64::MAX, f64::min)),
            ("last", ends.fold(0.0, f64::max)),
        ] {
            metrics::gauge!("holdfast_authority_expiry_timestamp_seconds", "authority" => place)
                .set(ends);
        }
        metrics::gauge!("holdfast_certificates_revoked").set(self.live.revoked().len() as f64);
    }

    pub(crate) fn server(&self) -> ServerTls {
        self.live.server()
    }

    pub(crate) fn client(&self) -> ClientTls {
        self.live.client()
    }

    /// The certificate in use, with its key.
    pub(crate) fn material(&self) -> TlsMaterial {
        self.live.material()
    }

    /// When the certificate in use ends.
    pub(crate) fn expires(&self) -> Timestamp {
        self.live.material().expires()
    }

    /// Whether it has ended.
    pub(crate) fn has_ended(&self) -> bool {
        self.expires() <= self.clock.now()
    }

    /// What is wrong with the certificate in use, or with newer files.
    pub(crate) fn problem(&self) -> Option<String> {
        let problem = self.problem.lock().clone();
        let revoked =
            "the agent's certificate is revoked: issue a new one with `holdfast ca renew`";
        problem.or_else(|| self.is_revoked().then(|| revoked.to_owned()))
    }

    /// Looks at the files until cancelled.
    async fn follow(self: Arc<Self>, cancel: CancellationToken) {
        let mut seen = None;
        while cancel.run_until_cancelled(tokio::time::sleep(LOOK_EVERY)).await.is_some() {
            let (itself, before) = (self.clone(), seen.clone());
            let looked = tokio::task::spawn_blocking(move || itself.look(before)).await;
            seen = looked.unwrap_or(seen);
        }
    }

    /// Takes over what the files hold if that is new and right; returns what was seen.
    fn look(&self, before: Option<CertificateFiles>) -> Option<CertificateFiles> {
        let Tls::Mutual { cert, key, ca, .. } = &self.config.tls else { return before };
        let seen: Result<Vec<_>, _> = [cert, key, ca].into_iter().map(|file| read(file)).collect();
        let (now, lasts) =
            (self.clock.now(), before.as_ref().is_some_and(|(files, _)| *files == seen));
        let has_ended = self.live.material().authorities().iter().any(|one| one.ends < now);
        if lasts && !has_ended && before.as_ref().is_some_and(|(_, is_used)| *is_used) {
            return before;
        }
        let loaded = certificate(&self.config, now);
        let is_used = loaded.is_ok();
        let problem = match loaded {
            Ok(Some(material)) => {
                if !material.is_same(&self.live.material()) {
                    tracing::info!(expires = %material.expires(), "certificate reloaded");
                    self.live.renew(material.clone());
                }
                nameless(&self.config, &material)
            }
            Ok(None) => None,
            // The other half of a pair may be on its way.
            Err(_) if !lasts => return Some((seen, false)),
            Err(error) => {
                let problem = Some(format!("the agent keeps using its old certificate: {error}"));
                if self.problem() != problem {
                    tracing::warn!(%error, "the new certificate files cannot be used; the old certificate stays in use");
                }
                problem
            }
        };
        *self.problem.lock() = problem;
        Some((seen, is_used))
    }
}

/// That others cannot connect to this agent, as its certificate does not name its address.
fn nameless(config: &AgentConfig, material: &TlsMaterial) -> Option<String> {
    let ip = listens(config)?.peer.parse::<SocketAddr>().ok()?.ip();
    let name = &config.node.name;
    let why = (!material.names(ip)).then(|| {
        format!(
            "its certificate does not name {ip}, so no agent can connect to it there: issue a new \
             one with `holdfast ca issue agent {name} --address {ip}`"
        )
    });
    why.inspect(|why| tracing::error!("{why}"))
}

fn read(file: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(file).map_err(|error| format!("{}: {error}", file.display()))
}

#[cfg(test)]
mod tests {
    use holdfast_wire::ca::{Authority, CertificateRole, Subject};

    use super::*;
    use crate::context::clock::SystemClock;

    struct Files {
        dir: tempfile::TempDir,
        authority: Authority,
    }

    impl Files {
        fn new() -> Self {
            let authority = Authority::create("c", SystemClock.now(), 9).expect("possible");
            let dir = tempfile::tempdir().expect("a directory");
            std::fs::write(dir.path().join("ca.pem"), authority.cert_pem()).expect("written");
            Self { dir, authority }
        }

        /// Writes a certificate for `name` at 127.0.0.1 that is valid for so many days.
        fn issue(&self, name: &str, days: u32) {
            self.issue_at([127, 0, 0, 1], name, days);
        }

        fn issue_at(&self, address: [u8; 4], name: &str, days: u32) {
            let (name, dns_names) = (name.to_owned(), Vec::new());
            let addresses = vec![address.into()];
            let subject = Subject {
                role: CertificateRole::Agent,
                name,
                groups: Vec::new(),
                dns_names,
                addresses,
            };
            let issued = self.authority.issue(&subject, SystemClock.now(), days).expect("possible");
            let write = |file, text: &str| std::fs::write(self.dir.path().join(file), text);
            write("cert.pem", &issued.cert_pem).expect("written");
            write("key.pem", &issued.key_pem).expect("written");
        }

        fn config(&self) -> AgentConfig {
            let text = "[node]\nname = \"a1\"\ndata_dir = \"data\"\n\
                 [listen]\npeer = \"127.0.0.1:1\"\napi = \"127.0.0.1:2\"\n[cluster]\nid = \"c\"\n\
                 members = [{ name = \"a1\", region = \"r\", peer = \"127.0.0.1:1\", api = \"127.0.0.1:2\" }]\n\
                 [tls]\ncert = \"cert.pem\"\nkey = \"key.pem\"\nca = \"ca.pem\"\n";
            AgentConfig::parse(text, &self.dir.path().join("a1.toml")).expect("it is right")
        }
    }

    #[test]
    fn new_files_are_taken_over_and_broken_ones_told() {
        let files = Files::new();
        files.issue("a1", 1);
        let config = files.config();
        let now = SystemClock.now();
        let material = certificate(&config, now).expect("its own").expect("not plaintext");
        let renewal = CertificateReloader::new(&config, Arc::new(SystemClock), material);
        let first = renewal.expires();
        let seen = renewal.look(None);
        assert_eq!((renewal.expires(), renewal.problem()), (first, None));

        files.issue("a1", 5);
        let seen = renewal.look(seen);
        let second = renewal.expires();
        assert!(second > first && renewal.problem().is_none());

        files.issue("a2", 7);
        let seen = renewal.look(seen);
        assert_eq!(renewal.problem(), None, "more may be written");
        let seen = renewal.look(seen);
        assert_eq!(renewal.expires(), second, "the old one stays in use");
        assert!(renewal.problem().is_some_and(|why| why.contains("identifies agent a2")));
        std::fs::remove_file(files.dir.path().join("key.pem")).expect("it is there");
        let seen = renewal.look(renewal.look(seen));
        assert!(renewal.problem().is_some_and(|why| why.contains("key.pem")));

        files.issue_at([127, 0, 0, 9], "a1", 8);
        let seen = renewal.look(seen);
        assert!(renewal.expires() > second, "another address is no reason to refuse it");
        let why = renewal.problem().expect("nobody can connect");
        assert!(why.contains("127.0.0.1") && why.contains("ca issue agent a1"), "{why}");
        files.issue("a1", 8);
        renewal.look(seen);
        assert_eq!(renewal.problem(), None);
    }
}
