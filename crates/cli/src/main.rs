//! Operates: the one binary, which is the agent, the demo and every operator command.
//!
//! Here a command line becomes a command, and what came of it an exit code; everything else is in its module.
//! Nothing is decided here that the cluster has to decide: commands send and show.

mod cli;
mod client;
mod clock;
mod command;
mod context;
mod demo;
mod dns_client;
mod durable;
mod events;
mod exit;
mod failure;
mod following;
mod groups;
mod manifest;
mod number;
mod open_files;
mod options;
mod output;
mod placement;
mod polling;
mod reading;
#[cfg(test)]
#[path = "../../../tests/released/list.rs"]
mod released;
#[cfg(test)]
#[path = "../../../tests/released/keys.rs"]
mod released_keys;
mod saved;
mod session;
mod survey;
#[cfg(test)]
mod testing;
mod words;

use std::path::Path;
use std::process::ExitCode;

use clap::error::ContextKind;
use clap::{CommandFactory as _, FromArgMatches as _};
use holdfast_core::pem;

use crate::cli::Cli;
use crate::exit::Exit;
use crate::options::Options;
use crate::session::Session;

/// The least number of threads for tasks: on a small machine two long ones must not hold up an agent's heartbeats.
const LEAST_THREADS: usize = 4;

fn threads() -> usize {
    std::thread::available_parallelism()
        .map_or(LEAST_THREADS, |cores| cores.get().max(LEAST_THREADS))
}

fn main() -> ExitCode {
    let parsed = Cli::command().try_get_matches();
    let parsed = parsed.and_then(|line| Ok((Options::from_arg_matches(&line)?, line)));
    let (options, line) = match parsed {
        Ok(parsed) => parsed,
        // The parser's error would quote the key.
        Err(error) if pem::holds_key(&error.to_string()) => {
            output::note(&format!("error: {}", pem::NO_FILE));
            return Exit::Usage.into();
        }
        Err(error) => {
            let mut error = cli::as_written(error, Cli::command(), std::env::args_os());
            let meant = cli::meant(&error, &Cli::command(), std::env::args_os());
            if meant.is_some() {
                // The parser proposes commands that only look alike.
                error.remove(ContextKind::SuggestedSubcommand);
            }
            // Nothing can be told where the output is closed.
            let _ = error.print();
            if !error.use_stderr() {
                return Exit::Success.into();
            }
            let next = cli::taken_for_an_option(std::env::args_os(), Path::new(""))
                .map(|file| format!("if the file {file} is meant, write ./{file}"))
                .or_else(|| cli::without_its_flag(&error, std::env::args_os()))
                .or(meant);
            if let Some(next) = next {
                output::note(&format!("  next:    {next}"));
            }
            return Exit::Usage.into();
        }
    };
    if line.subcommand_name() != Some("agent") {
        holdfast_alloc::restore_huge_pages();
    }
    // Another part of the process may have chosen already; both choose ring.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    holdfast_alloc::prepare(&mut runtime);
    let runtime = match runtime.worker_threads(threads()).enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            output::note(&format!("error: cannot start threads: {error}"));
            return Exit::Error.into();
        }
    };
    match runtime.block_on(groups::run(&line, Session::new(options), command::run)) {
        Ok(exit) => exit.into(),
        Err(failure) => {
            if !failure.is_quiet() {
                output::note(&failure.to_string());
            }
            failure.exit().into()
        }
    }
}
