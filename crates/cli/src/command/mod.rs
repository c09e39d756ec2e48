//! The commands, one per file: each takes its arguments and a session, asks the cluster, shows what came of it.
//!
//! A command decides nothing that belongs to the cluster, keeps no state, and can be repeated: what it changes carries
//! a request number.

pub(crate) mod access;
pub(crate) mod alert;
pub(crate) mod apply;
pub(crate) mod audit;
pub(crate) mod backup;
pub mod ca;
pub(crate) mod change;
pub(crate) mod check;
pub mod cluster;
pub(crate) mod cluster_recover;
pub(crate) mod cluster_upgrade;
pub(crate) mod completion;
pub(crate) mod coverage;
pub(crate) mod diff;
pub(crate) mod dns;
pub(crate) mod dns_propagation;
pub(crate) mod dns_ttl;
pub(crate) mod doctor;
pub(crate) mod drill;
pub(crate) mod endpoint;
pub(crate) mod events;
pub(crate) mod exclusion;
pub(crate) mod export;
pub(crate) mod freeze;
pub(crate) mod gate;
#[cfg(target_os = "linux")]
pub(crate) mod guard;
pub(crate) mod history;
pub(crate) mod hook;
pub(crate) mod incident;
mod label_values;
pub(crate) mod maintenance;
pub(crate) mod man;
pub(crate) mod overrides;
pub(crate) mod page;
pub(crate) mod pause;
pub(crate) mod plan;
mod planned;
pub(crate) mod policy;
mod quotas;
mod records;
pub(crate) mod region;
pub(crate) mod report;
pub(crate) mod resources;
pub(crate) mod restore;
pub(crate) mod safety;
pub(crate) mod schema;
pub mod secret;
pub(crate) mod service;
pub(crate) mod settings;
pub(crate) mod silence;
pub(crate) mod slo;
pub(crate) mod status;
pub(crate) mod switchover;
pub(crate) mod tsig;
pub mod ui;
pub(crate) mod upgrade;
pub(crate) mod version;
pub(crate) mod wait_applied;
pub(crate) mod zone;
pub(crate) mod zone_dnssec;
mod zone_file;
mod zone_move;

use crate::cli::Command;
use crate::failure::Failure;
use crate::session::{Outcome, Session};

/// Runs the command.
#[expect(clippy::cognitive_complexity, reason = "one arm for each command")]
pub(crate) async fn run(command: Command, session: &Session) -> Outcome {
    match command {
        Command::Server(_) => {
            Err(Failure::error("this command needs the agent, which runs only on Linux")
                .next("run it on a Linux host; this build has the client commands"))
        }
        Command::Ca(args) => ca::run(args, session).await,
        Command::Secret(args) => secret::run(args, session).await,
        Command::Status(args) => status::run(&args, session).await,
        Command::Ui(args) => ui::run(&args, session).await,
        Command::Explain(args) => service::explain(args, session).await,
        Command::Apply(args) => apply::run(&args, session).await,
        Command::Export(args) => export::run(&args, session).await,
        Command::Resources(args) => resources::run(args, session).await,
        Command::Service(args) => service::run(args, session).await,
        Command::Zone(args) => zone::run(args, session).await,
        Command::Tsig(args) => tsig::run(args, session).await,
        Command::Endpoint(args) => endpoint::run(args, session).await,
        #[cfg(target_os = "linux")]
        Command::Guard(args) => guard::run(&args, session).await,
        #[cfg(target_os = "linux")]
        Command::GuardKeeper(args) => guard::keeper::run(&args).await,
        Command::Check(args) => check::run(args, session).await,
        Command::Override(args) => overrides::run(args, session).await,
        Command::Plan(args) => plan::run(args, session).await,
        Command::Region(args) => region::run(args, session).await,
        Command::Switch(args) => safety::switch(args, session).await,
        Command::Alert(args) => alert::run(args, session).await,
        Command::Silence(args) => silence::run(args, session).await,
        Command::Maintenance(args) => maintenance::run(args, session).await,
        Command::Freeze(args) => freeze::run(args, session).await,
        Command::Hook(args) => hook::run(args, session).await,
        Command::Slo(args) => slo::run(args, session).await,
        Command::Exclusion(args) => exclusion::run(args, session).await,
        Command::Gate(args) => gate::run(args, session).await,
        Command::Drill(args) => drill::run(args, session).await,
        Command::Incident(args) => incident::run(args, session).await,
        Command::Change(args) => change::run(args, session).await,
        Command::Page(args) => page::run(args, session).await,
        Command::Pause(args) => pause::pause(args, session).await,
        Command::Switchover(args) => switchover::run(args, session).await,
        Command::Resume(args) => pause::resume(args, session).await,
        Command::Cluster(args) => cluster::run(args, session).await,
        Command::Backup(args) => backup::run(args, session).await,
        Command::Restore(args) => Box::pin(restore::run(&args, session)).await,
        Command::Upgrade(args) => upgrade::run(args, session).await,
        Command::Settings(args) => settings::run(args, session).await,
        Command::Audit(args) => audit::run(args, session).await,
        Command::Report(args) => report::run(args, session).await,
        Command::Dns(args) => dns::run(args, session).await,
        Command::WaitApplied(args) => wait_applied::run(&args, session).await,
        Command::Events(args) => events::run(args, session).await,
        Command::Doctor(args) => doctor::run(&args, session).await,
        Command::Coverage(args) => coverage::run(&args, session).await,
        Command::Policy(args) => policy::run(args, session).await,
        Command::Completion(args) => completion::run(&args, session),
        Command::Man(args) => man::run(&args),
        Command::Version => version::run(session),
    }
}
