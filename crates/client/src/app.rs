//! The API for applications: register an endpoint, and watch a service.
//!
//! All requests run on one background thread, so they work under any executor, and a busy
//! application does not delay its keep-alives.

mod config;
mod registration;
mod watch;

use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use holdfast_types::{RequestId, ServiceId};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::{LocalSet, spawn_local};

pub use self::config::Config;
pub use self::registration::{Endpoint, Registration};
pub use self::watch::{ServiceState, Watch};
use crate::Client;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::refresher::{Refresher, Settings};

/// The time that all agents together have for one request.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The time that one agent has for it.
const AGENT_TIMEOUT: Duration = Duration::from_secs(3);
/// The mean pause after a request that no agent could handle.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The mean pause after a refusal, such as that of an expired token.
const REFUSAL_PAUSE: Duration = Duration::from_secs(5);

type BackgroundTask = Box<dyn FnOnce(Client) -> LocalBoxFuture<'static, ()> + Send>;

/// A connection to a cluster. Clones share it.
///
/// It retries requests at other agents, follows changes of the membership, and renews its client
/// certificate. Problems in the background are logged with `tracing`.
#[derive(Debug, Clone)]
pub struct Holdfast {
    tasks: UnboundedSender<BackgroundTask>,
}

impl Holdfast {
    /// Connects with [`Config::from_env`].
    pub fn from_env() -> Result<Self, Failure> {
        Self::connect(Config::from_env()?)
    }

    /// Checks the configuration. The first request opens the connection.
    pub fn connect(config: Config) -> Result<Self, Failure> {
        let (tasks, queue) = unbounded_channel();
        let (started, outcome) = sync_channel(1);
        let work = move || {
            if let Err(failure) = run_tasks(&config, queue, &started) {
                let _ = started.send(Err(failure));
            }
        };
        std::thread::Builder::new()
            .name("holdfast".to_owned())
            .spawn(work)
            .map_err(startup_error)?;
        outcome.recv().map_err(stopped)??;
        Ok(Self { tasks })
    }

    /// Runs a task in the background, with a client for the group that has this service.
    fn spawn(
        &self,
        service: &str,
        task: impl AsyncFnOnce(Client) + Send + 'static,
    ) -> Result<(), Failure> {
        let service = ServiceId::new(service).map_err(|error| Failure::usage(error.to_string()))?;
        let about = Some(format!("service/{service}"));
        let task: BackgroundTask =
            Box::new(|client| async move { task(client.about(about)).await }.boxed_local());
        self.tasks.send(task).map_err(stopped)
    }
}

/// Serves the queue until the last handle is dropped.
fn run_tasks(
    config: &Config,
    mut queue: UnboundedReceiver<BackgroundTask>,
    started: &SyncSender<Result<(), Failure>>,
) -> Result<(), Failure> {
    let connection = config.connection()?;
    let settings = Settings {
        discovers: true,
        local_members: Vec::new(),
        store: config.state_store(),
        report: |message| tracing::info!("{message}"),
    };
    let refresher = Refresher::start(&connection, settings);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    LocalSet::new().block_on(&runtime.map_err(startup_error)?, async {
        let mut client = Client::new(connection, RequestId(0), TIMEOUT)?.following(&refresher);
        client.hurry(AGENT_TIMEOUT);
        started.send(Ok(())).map_err(stopped)?;
        while let Some(task) = queue.recv().await {
            spawn_local(task(client.apart()));
        }
        Ok(())
    })
}

/// Returns a client with a new deadline and request id.
fn next_request(client: &Client) -> Client {
    client.apart().numbered(RequestId(uuid::Uuid::new_v4().as_u128()))
}

/// The pause before a failed request is repeated in the background.
fn retry_delay(failure: &Failure) -> Duration {
    add_jitter(if failure.exit() == Exit::Unavailable { RETRY_PAUSE } else { REFUSAL_PAUSE })
}

/// A random pause, so that the clients of a lost agent do not all retry together.
pub(crate) fn add_jitter(mean: Duration) -> Duration {
    let random = uuid::Uuid::new_v4().as_bytes()[0];
    mean / 2 + mean * u32::from(random) / 256
}

fn startup_error(error: std::io::Error) -> Failure {
    Failure::error(format!("cannot start the Holdfast client's thread: {error}"))
}

fn stopped<E>(_closed: E) -> Failure {
    Failure::error("the Holdfast client's thread has stopped")
}

/// Completes at the next SIGTERM or SIGINT. It needs a Tokio runtime.
pub async fn shutdown_signal() -> std::io::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        interrupted = tokio::signal::ctrl_c() => interrupted,
        _ = terminate.recv() => Ok(()),
    }
}
