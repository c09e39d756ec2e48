//! Keeps a client's members and certificate current.
//!
//! The refresher has its own thread, runtime and connections, so no request waits for it or for its
//! disk. A short command gets one round; a program that keeps running gets one every few seconds.

mod confirmation;
mod discovery;
mod renewal;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::Duration;

use holdfast_state::ActorKind;
use holdfast_types::RequestId;

use self::discovery::MemberDiscovery;
use self::renewal::CertificateRenewer;
use crate::Client;
use crate::connection::{Connection, Security};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::roster::SharedRoster;
use crate::store::Store;

/// The pause between two rounds.
const INTERVAL: Duration = Duration::from_secs(5);
/// The pause after the agents have refused the credentials.
const DENIED_INTERVAL: Duration = Duration::from_secs(60);
/// The number of failed rounds in a row after which discovery is reported as stuck.
const STUCK_AFTER: u64 = 12;
/// The time limit of one call.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long a finished command waits to hear whether anything has changed.
const EXIT_WAIT: Duration = Duration::from_millis(250);
/// How long it then waits for the change to be stored.
const EXIT_WAIT_FOR_CHANGE: Duration = Duration::from_secs(5);

/// What a refresher does.
#[derive(Debug)]
pub struct Settings {
    /// Whether it discovers members.
    pub discovers: bool,
    /// Members that an agent on this host has listed.
    pub local_members: Vec<String>,
    /// Where it remembers the members.
    pub store: Store,
    /// Logs a message.
    pub report: fn(&str),
}

#[derive(Debug, PartialEq, Eq)]
enum RefreshProgress {
    FoundChange,
    FinishedRound,
}

/// The handle of the thread, which ends after the handle is dropped.
#[derive(Debug)]
pub struct Refresher {
    pub(crate) roster: Arc<SharedRoster>,
    progress: Receiver<RefreshProgress>,
}

impl Refresher {
    /// Loads the remembered members, and starts the thread.
    pub fn start(connection: &Connection, settings: Settings) -> Self {
        let roster = Arc::<SharedRoster>::default();
        // A round sends at most three messages, and only the first round's are read.
        let (sender, progress) = sync_channel(3);
        // An agent renews its own certificate, and other agents refuse changes made with it.
        let material = connection.security.material();
        if material.is_some_and(|material| material.identity().kind == ActorKind::Agent) {
            return Self { roster, progress };
        }
        let is_off = std::env::var_os("HOLDFAST_DISCOVERY").is_some_and(|value| value == "off");
        let discovery = (settings.discovers && !is_off)
            .then(|| MemberDiscovery::load(connection, &settings, Arc::clone(&roster)));
        let renewal = match &connection.security {
            Security::Mutual(files) => Some(CertificateRenewer::new(Arc::clone(files), &settings)),
            Security::Bearer(_) | Security::Plaintext => None,
        };
        if discovery.is_some() || renewal.is_some() {
            let worker =
                RefreshWorker { discovery, renewal, settings, roster: Arc::clone(&roster) };
            worker.spawn(connection.clone(), sender);
        }
        Self { roster, progress }
    }

    /// Waits briefly for the first round, before the process exits.
    pub fn finish(self) {
        if !self.roster.was_answered.load(Ordering::Relaxed) {
            return;
        }
        let mut limit = EXIT_WAIT;
        while self.progress.recv_timeout(limit) == Ok(RefreshProgress::FoundChange) {
            limit = EXIT_WAIT_FOR_CHANGE;
        }
    }
}

impl Drop for Refresher {
    /// Wakes a thread that waits for the program's next request, so that it ends.
    fn drop(&mut self) {
        self.roster.answers.notify_one();
    }
}

/// One round of a refresher.
struct RefreshRound {
    client: Client,
    /// Whether the process may be a short command, which must stay fast and quiet.
    is_first: bool,
    progress: SyncSender<RefreshProgress>,
}

impl RefreshRound {
    /// Asks a command that has finished to wait for the rest of the round.
    fn report_change_found(&self) {
        // A full channel means that the first round is over.
        let _ = self.progress.try_send(RefreshProgress::FoundChange);
    }
}

struct RefreshWorker {
    discovery: Option<MemberDiscovery>,
    renewal: Option<CertificateRenewer>,
    settings: Settings,
    roster: Arc<SharedRoster>,
}

impl RefreshWorker {
    fn spawn(self, connection: Connection, progress: SyncSender<RefreshProgress>) {
        let report = self.settings.report;
        let warn = move |error: std::io::Error| {
            report(&format!("warning: cannot discover members or renew the certificate: {error}"));
        };
        let work = move || match tokio::runtime::Builder::new_current_thread().enable_all().build()
        {
            Ok(runtime) => runtime.block_on(self.run(connection, progress)),
            Err(error) => warn(error),
        };
        if let Err(error) = std::thread::Builder::new().name("refresher".to_owned()).spawn(work) {
            warn(error);
        }
    }

    async fn run(mut self, connection: Connection, progress: SyncSender<RefreshProgress>) {
        let has_token = matches!(connection.security, Security::Bearer(_));
        // The program's own client reports an unusable address.
        let Ok(client) = Client::new(connection, RequestId(0), TIMEOUT) else { return };
        let client = client.clone_for_background_refresh(Arc::clone(&self.roster));
        let mut round = RefreshRound { client, is_first: true, progress };
        let mut was_stored = true;
        let mut failures = 0;
        loop {
            if has_token {
                // Only the program's own requests refresh a login.
                self.roster.answers.notified().await;
            }
            let outcome = self.refresh(&round).await;
            failures = if outcome.is_ok() { 0 } else { failures + 1 };
            if let Err(failure) = &outcome
                && failures == STUCK_AFTER
            {
                (self.settings.report)(&format!("warning: {}", failure.message()));
            }
            let is_denied = outcome.is_err_and(|it| it.exit() == Exit::Denied);
            if let Err(TrySendError::Disconnected(_)) =
                round.progress.try_send(RefreshProgress::FinishedRound)
            {
                return;
            }
            tokio::time::sleep(if is_denied { DENIED_INTERVAL } else { INTERVAL }).await;
            round.is_first = false;
            let is_stored = self.settings.store.flush();
            if was_stored && !is_stored {
                (self.settings.report)(
                    "warning: a restart would lose the discovered members and any renewed \
                     certificate; set HOLDFAST_STATE_DIR to a writable directory",
                );
            }
            was_stored = is_stored;
        }
    }

    async fn refresh(&mut self, round: &RefreshRound) -> Result<(), Failure> {
        let discovery = async {
            match &mut self.discovery {
                Some(discovery) => discovery.refresh(round).await,
                None => Ok(()),
            }
        };
        let renewal = async {
            if let Some(renewal) = &mut self.renewal {
                renewal.refresh(round).await;
            }
        };
        tokio::join!(discovery, renewal).0
    }
}
