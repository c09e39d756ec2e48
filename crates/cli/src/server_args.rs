//! The arguments of the commands that contain an agent. The `holdfast` crate implements them.

use std::net::SocketAddr;
use std::path::PathBuf;

use holdfast_host::variables::ConfigVariable;

/// The commands that run an agent or read its configuration.
#[derive(Debug, clap::Subcommand)]
pub enum ServerCommand {
    /// Run three agents on this machine, and show how they handle failures.
    Demo(DemoArgs),
    /// Run an agent.
    Agent(AgentArgs),
    /// Check an agent's configuration file.
    CheckConfig(CheckConfigArgs),
}

/// Arguments of `demo`.
#[derive(Debug, clap::Args)]
pub struct DemoArgs {
    /// End after the last failure, with exit code 0 only if every step was seen from outside.
    #[arg(long)]
    pub once: bool,
    /// Run three agents in each of 3 regions, cut one region off, and check the whole history.
    #[arg(long, value_name = "3", value_parser = regions)]
    pub regions: Option<u8>,
}

fn regions(text: &str) -> Result<u8, String> {
    let problem = "the demo has a story for three regions only; write --regions 3";
    text.parse().ok().filter(|number| *number == 3).ok_or_else(|| problem.to_owned())
}

/// Arguments of `agent`.
#[derive(Debug, clap::Args)]
#[command(subcommand_negates_reqs = true)]
pub struct AgentArgs {
    #[command(subcommand)]
    pub command: Option<AgentSubcommand>,
    /// The agent's configuration file in TOML.
    #[arg(long, short, value_name = "FILE", required = true)]
    pub config: Option<PathBuf>,
    /// Replace the running agent of this data directory without a lost DNS answer; if none runs, start as usual.
    #[arg(long)]
    pub replace: bool,
    #[command(flatten)]
    pub variables: Variables,
}

/// Commands of `agent`.
#[derive(Debug, clap::Subcommand)]
pub enum AgentSubcommand {
    /// Get certificate, keys and configuration of a new agent for a token.
    Join(JoinArgs),
}

/// Arguments of `agent join`.
#[derive(Debug, clap::Args)]
pub struct JoinArgs {
    /// API address of an agent of the cluster; more are asked one after the other.
    #[arg(value_name = "IP:PORT", required = true)]
    pub addresses: Vec<String>,
    /// File with the token from `holdfast cluster token`; - is standard input.
    #[arg(long, value_name = "FILE")]
    pub token_file: PathBuf,
    /// Directory for holdfast.toml, certificates and keys.
    #[arg(long, default_value = "/etc/holdfast", value_name = "DIR")]
    pub dir: PathBuf,
    /// Data directory of the new agent.
    #[arg(long, default_value = "/var/lib/holdfast", value_name = "DIR")]
    pub data_dir: PathBuf,
    /// Address at which it answers DNS; may be given again [default: its own, at the other agent's port].
    #[arg(long, value_name = "IP:PORT")]
    pub dns: Vec<SocketAddr>,
    /// Address for metrics and readiness [default: as the other agent's].
    #[arg(long, value_name = "IP:PORT")]
    pub http: Option<SocketAddr>,
    /// Run the agent at once.
    #[arg(long)]
    pub start: bool,
}

/// Arguments of `check-config`.
#[derive(Debug, clap::Args)]
pub struct CheckConfigArgs {
    /// The agent's configuration file in TOML.
    pub file: PathBuf,
    /// Check the file alone, without the certificates and keys that it names.
    #[arg(long)]
    pub syntax_only: bool,
    #[command(flatten)]
    pub variables: Variables,
}

/// The values of a configuration's variables.
#[derive(Debug, Default, clap::Args)]
pub struct Variables {
    /// Value for `${KEY}` in the configuration; may be given again.
    #[arg(long, value_name = "KEY=VALUE")]
    pub set: Vec<ConfigVariable>,
}
