//! `holdfast init` and `holdfast join`: from an installed binary to a running member.
//!
//! ```text
//! checks ─▶ `unfinished` ─▶ keys ─▶ holdfast.toml ─▶ systemd ─▶ changes in the cluster ─▶ remove `unfinished`
//! ```
//!
//! The configuration is the commit point. Before it exists, a repeated command starts over; after
//! that, it changes no key and continues with the service. See `docs/development/adr/0018-init-and-join.md`.

mod files;
mod host;
pub mod init;
pub mod join;
mod keys;
mod removal;
mod restore;
mod systemd;
mod trial;
mod zone;

use std::path::Path;
use std::time::Duration;

use holdfast_wire::pb::v1 as pb;
use tokio::time::{Instant, sleep};

use self::files::Files;
use crate::client::Client;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::options::Options;
use crate::output::note;
use crate::session::Session;
use crate::survey::{fetch_cluster, needs_join_or_restore};

/// Validates the text of an agent's configuration. The parser is in the agent, which this crate lacks.
pub type CheckConfig = fn(&str, &Path) -> Result<(), String>;

/// Time for the agent to start and take its place, unless `--timeout` is given.
const STARTING: Duration = Duration::from_secs(60);
const POLL_EVERY: Duration = Duration::from_millis(200);

fn progress(text: &str) {
    note(&format!("==> {text}"));
}

/// A client with the context that was just written, whatever the environment names.
fn client(files: &Files<'_>, session: &Session) -> Result<Client, Failure> {
    Session::new(options(files, session)).client()
}

fn options(files: &Files<'_>, session: &Session) -> Options {
    Options {
        context: Some(files.path(files::CONTEXT)),
        endpoint: Vec::new(),
        in_group: None,
        ca: None,
        cert: None,
        key: None,
        plaintext: false,
        request_id: None,
        ..session.options.clone()
    }
}

/// Starts the agent, and waits until its view of the cluster passes `is_ready`.
async fn start(
    files: &Files<'_>,
    api: &str,
    session: &Session,
    is_ready: impl Fn(&pb::GetClusterResponse) -> bool,
) -> Result<pb::GetClusterResponse, Failure> {
    let manual = systemd::start(files)?;
    let client = client(files, session)?;
    let until = Instant::now() + session.options.timeout.unwrap_or(STARTING);
    let mut announced = false;
    loop {
        let own = client.only(api, Duration::from_secs(2))?;
        let problem = match (fetch_cluster(&own, false).await, &manual) {
            (Ok(seen), _) if is_ready(&seen.value) => return Ok(seen.value),
            (Ok(seen), _) if needs_join_or_restore(&seen.value) && !files.is_unfinished() => {
                return Err(lost_data_error(files));
            }
            (Ok(_), _) => "it is running, but has not finished joining the cluster".to_owned(),
            (Err(_), Some(why)) => {
                let config = files.path(files::CONFIG);
                let message = format!("the agent is configured but not running, because {why}");
                return Err(Failure::new(Exit::Blocked, message).next(format!(
                    "start `holdfast agent --config {}`, give it a few seconds, then repeat this command to finish",
                    config.display()
                )));
            }
            (Err(failure), None) => failure.message().to_owned(),
        };
        if Instant::now() >= until {
            let message = format!("the agent is not ready: {problem}");
            return Err(Failure::new(Exit::Unavailable, message).next(
                "check `journalctl -u holdfast`, `holdfast cluster status` on another host, and that \
                 the hosts reach each other's peer and API ports; then repeat this command",
            ));
        }
        if !std::mem::replace(&mut announced, true) {
            progress("waiting for the agent");
        }
        sleep(POLL_EVERY).await;
    }
}

fn lost_data_error(files: &Files<'_>) -> Failure {
    Failure::error("this host was set up before, and has lost its data").next(format!(
        "run `holdfast cluster remove NAME` on another host; then stop the agent here, move {} and \
         {} away, and run `holdfast join`, or `holdfast init --restore` if no host has data",
        files.args.dir.display(),
        files.args.data_dir.display()
    ))
}

/// A request id for one change; a command makes several.
fn request_id() -> String {
    uuid::Uuid::new_v4().to_string()
}

fn failed(error: impl std::fmt::Display) -> Failure {
    Failure::error(error.to_string())
}
