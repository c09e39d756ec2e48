//! The arguments of the commands that contain an agent. The `holdfast` crate implements them.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use holdfast_failover::overrides::LONGEST_REASON;
use holdfast_host::variables::ConfigVariable;
use holdfast_state::backup::restoration::check_pause_duration;
use holdfast_state::cluster::agent_roles::AgentRoles;
use holdfast_types::{AgentName, DnsName, RegionName};

use crate::command::cluster::token::roles;

/// The commands that run an agent or read its configuration.
#[derive(Debug, clap::Subcommand)]
pub enum ServerCommand {
    /// Create a cluster on this host, and print its join token.
    Init(InitArgs),
    /// Add this host to a cluster, with the token from `holdfast init`.
    Join(JoinClusterArgs),
    /// Watch three agents on this host handle a series of failures.
    Demo(DemoArgs),
    /// Run an agent.
    Agent(AgentArgs),
    /// Validate an agent's configuration file.
    CheckConfig(CheckConfigArgs),
}

/// Arguments of `init`.
#[derive(Debug, clap::Args)]
pub struct InitArgs {
    /// Create this DNS zone, with each agent as one of its name servers.
    #[arg(long, value_name = "NAME", conflicts_with = "backups")]
    pub zone: Option<DnsName>,
    /// Number of hosts that the cluster will have; the token admits all but this one.
    #[arg(long, default_value_t = 3, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(2..=33))]
    pub hosts: u32,
    /// Name of the cluster [default: holdfast].
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
    #[command(flatten)]
    pub restore: RestoreArgs,
    #[command(flatten)]
    pub host: HostArgs,
}

/// Arguments of `join`.
#[derive(Debug, clap::Args)]
pub struct JoinClusterArgs {
    /// Token from `holdfast init` or `holdfast cluster token`; - reads it from standard input.
    #[arg(required_unless_present = "token_file", conflicts_with = "token_file")]
    pub token: Option<String>,
    /// Read the token from this file, which keeps it out of the process list.
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Roles of the agent; without voter it gets neither a vote nor the CA key.
    #[arg(long, value_name = "ROLE,..", value_parser = roles, default_value = "voter,prober,dns")]
    pub roles: AgentRoles,
    #[command(flatten)]
    pub restore: RestoreArgs,
    #[command(flatten)]
    pub host: HostArgs,
}

/// The options with which `init` and `join` restore a lost cluster.
#[derive(Debug, clap::Args)]
pub struct RestoreArgs {
    /// Restore from this backup or directory of backups; repeatable. `join` restores its region's group.
    #[arg(long = "restore", value_name = "PATH")]
    pub backups: Vec<PathBuf>,
    /// The lost cluster's keep-offline directory; `init --restore` requires it.
    #[arg(long, value_name = "DIR", requires = "backups")]
    pub keys: Option<PathBuf>,
    /// Reason for the restore, recorded in the audit log.
    #[arg(long, value_name = "TEXT", value_parser = parse_restore_reason, requires = "backups")]
    pub reason: Option<String>,
    /// Pause automatic failover for this long after the restore.
    #[arg(long, value_name = "DURATION", value_parser = parse_restore_pause, requires = "backups")]
    pub pause: Option<Duration>,
    /// Restore even if the files lack the earliest audit records; the audit log then starts later.
    #[arg(long, requires = "backups")]
    pub without_older_audit: bool,
}

/// The agent checks this and the reason too, but only after the host has been set up.
fn parse_restore_pause(text: &str) -> Result<Duration, String> {
    let pause = crate::humanize::parse_duration(text)?;
    check_pause_duration(pause)?;
    Ok(pause)
}

fn parse_restore_reason(text: &str) -> Result<String, String> {
    if text.len() > LONGEST_REASON {
        return Err(format!("at most {LONGEST_REASON} bytes are allowed"));
    }
    Ok(text.to_owned())
}

/// The options that `init` and `join` share.
#[derive(Debug, clap::Args)]
pub struct HostArgs {
    /// Name of this agent [default: the host name].
    #[arg(long)]
    pub name: Option<AgentName>,
    /// Region of this agent; each region has one vote on what is down [default: default].
    #[arg(long)]
    pub region: Option<RegionName>,
    /// Address at which other agents reach this host [default: that of the default route].
    #[arg(long, value_name = "IP")]
    pub address: Option<IpAddr>,
    /// Address for the glue record of a host behind NAT; repeatable [default: the DNS address].
    #[arg(long, value_name = "IP")]
    pub public_address: Vec<IpAddr>,
    /// Port for other agents.
    #[arg(long, default_value_t = 7443, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub peer_port: u16,
    /// Port of the API.
    #[arg(long, default_value_t = 7444, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub api_port: u16,
    /// Address on which to serve DNS; repeatable [default: port 53 of --address, or the first host's port].
    #[arg(long, value_name = "IP:PORT")]
    pub dns: Vec<SocketAddr>,
    /// Address for metrics and readiness [default: 127.0.0.1:7480, or as on the first host].
    #[arg(long, value_name = "IP:PORT")]
    pub http: Option<SocketAddr>,
    /// Directory for holdfast.toml, certificates and keys.
    #[arg(long, default_value = "/etc/holdfast", value_name = "DIR")]
    pub dir: PathBuf,
    /// Data directory of the agent.
    #[arg(long, default_value = "/var/lib/holdfast", value_name = "DIR")]
    pub data_dir: PathBuf,
    /// Directory for scheduled backups.
    #[arg(long, default_value = "/var/backups/holdfast", value_name = "DIR")]
    pub backup_dir: PathBuf,
    /// Do not install or start the systemd unit.
    #[arg(long)]
    pub no_systemd: bool,
}

/// Arguments of `demo`.
#[derive(Debug, clap::Args)]
pub struct DemoArgs {
    /// Exit after the last failure scenario, with code 0 only if every step was verified externally.
    #[arg(long)]
    pub once: bool,
    /// Run three agents in each of 3 regions, partition one region, and verify the whole history.
    #[arg(long, value_name = "3", value_parser = regions)]
    pub regions: Option<u8>,
}

fn regions(text: &str) -> Result<u8, String> {
    let problem = "the demo has a scenario for three regions only; use --regions 3";
    text.parse().ok().filter(|number| *number == 3).ok_or_else(|| problem.to_owned())
}

/// Arguments of `agent`.
#[derive(Debug, clap::Args)]
#[command(subcommand_negates_reqs = true)]
pub struct AgentArgs {
    #[command(subcommand)]
    pub command: Option<AgentSubcommand>,
    /// The agent's configuration file in TOML.
    #[arg(long, short, value_name = "FILE", required_unless_present = "dev")]
    pub config: Option<PathBuf>,
    /// Run one throwaway agent on loopback, without a configuration file.
    #[arg(long, conflicts_with_all = ["config", "replace", "set"])]
    pub dev: bool,
    /// Replace the agent running on this data directory without dropping a DNS query; if none is running, start
    /// normally.
    #[arg(long)]
    pub replace: bool,
    #[command(flatten)]
    pub variables: Variables,
}

/// Commands of `agent`.
#[derive(Debug, clap::Subcommand)]
pub enum AgentSubcommand {
    /// Use a join token to get the certificate, keys and configuration for a new agent.
    Join(JoinArgs),
}

/// Arguments of `agent join`.
#[derive(Debug, clap::Args)]
pub struct JoinArgs {
    /// API address of an agent in the cluster; several are tried in order.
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
    /// Address on which to serve DNS; repeatable [default: the new agent's address, with the other agent's port].
    #[arg(long, value_name = "IP:PORT")]
    pub dns: Vec<SocketAddr>,
    /// Address for metrics and readiness [default: same as the other agent].
    #[arg(long, value_name = "IP:PORT")]
    pub http: Option<SocketAddr>,
    /// Start the agent immediately.
    #[arg(long)]
    pub start: bool,
}

/// Arguments of `check-config`.
#[derive(Debug, clap::Args)]
pub struct CheckConfigArgs {
    /// The agent's configuration file in TOML.
    pub file: PathBuf,
    /// Validate only the file, not the certificates and keys that it refers to.
    #[arg(long)]
    pub syntax_only: bool,
    #[command(flatten)]
    pub variables: Variables,
}

/// The values of a configuration's variables.
#[derive(Debug, Default, clap::Args)]
pub struct Variables {
    /// Value for `${KEY}` in the configuration; repeatable.
    #[arg(long, value_name = "KEY=VALUE")]
    pub set: Vec<ConfigVariable>,
}
