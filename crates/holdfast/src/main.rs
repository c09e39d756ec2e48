//! The `holdfast` binary: the client commands of `holdfast-cli`, and on Linux the agent and the demo.

#[cfg(target_os = "linux")]
mod agent;
#[cfg(target_os = "linux")]
mod check_config;
#[cfg(target_os = "linux")]
mod demo;
#[cfg(target_os = "linux")]
mod open_files;

use std::process::ExitCode;

use holdfast_cli::exit::Exit;
use holdfast_cli::{Server, output};

/// The least number of threads for tasks: on a small machine two long ones must not hold up an agent's heartbeats.
const LEAST_THREADS: usize = 4;

fn threads() -> usize {
    std::thread::available_parallelism()
        .map_or(LEAST_THREADS, |cores| cores.get().max(LEAST_THREADS))
}

#[cfg(target_os = "linux")]
const SERVER: Option<Server> = Some(|command, session| {
    use holdfast_cli::command::cluster::setup;
    use holdfast_cli::server_args::ServerCommand;
    Box::pin(async move {
        match command {
            ServerCommand::Init(args) => setup::init::run(&args, session, validate).await,
            ServerCommand::Join(args) => setup::join::run(&args, session, validate).await,
            ServerCommand::Demo(args) => demo::command::run(&args, session).await,
            ServerCommand::Agent(args) => agent::run(args, session).await,
            ServerCommand::CheckConfig(args) => check_config::run(&args, session),
        }
    })
});
#[cfg(not(target_os = "linux"))]
const SERVER: Option<Server> = None;

#[cfg(target_os = "linux")]
fn validate(config: &str, file: &std::path::Path) -> Result<(), String> {
    holdfast_agent::AgentConfig::parse(config, file).map(drop).map_err(|error| error.to_string())
}

#[expect(deprecated, reason = "TLS uses ring; see docs/dependencies.md")]
fn main() -> ExitCode {
    if let Some(commit) = option_env!("HOLDFAST_COMMIT") {
        holdfast_host::build_info::set_commit(commit);
    }
    let invocation = match holdfast_cli::parse() {
        Ok(invocation) => invocation,
        Err(exit) => return exit.into(),
    };
    // Another part of the process may have chosen already; both choose ring.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    #[cfg(target_os = "linux")]
    holdfast_alloc::prepare(&mut runtime);
    match runtime.worker_threads(threads()).enable_all().build() {
        Ok(runtime) => invocation.run(&runtime, SERVER).into(),
        Err(error) => {
            output::note(&format!("error: cannot start threads: {error}"));
            Exit::Error.into()
        }
    }
}
