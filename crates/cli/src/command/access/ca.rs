//! `holdfast ca …`: a certificate authority for people without a PKI, kept in a directory ([`store`]).
//!
//! Keys are readable by their owner alone, and only `renew` and `rotate` replace files. What is told as written outlasts a power
//! cut: without its key an authority issues nothing more.

mod client_context;
#[cfg(test)]
mod lifecycle_tests;
mod list;
pub mod renew;
mod revoke;
mod rotate;
mod rotation_blockers;
pub mod store;
pub(crate) mod usage;

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use futures_util::FutureExt as _;
use holdfast_types::pem;
use holdfast_wire::ca::{Authority, CertificateRole, CertificateTerms, Subject};
use serde_json::json;

use crate::failure::Failure;
use crate::output::Page;
use crate::session::{Outcome, Session};
use crate::{clock, durable, text_input};

/// Mode of files with keys: the owner reads and writes.
pub const KEY_MODE: u32 = 0o600;
/// Mode of files with certificates.
pub const CERT_MODE: u32 = 0o644;
/// Days for which a certificate is valid where nobody says.
pub(crate) const DAYS: u32 = 365;

/// Commands of `ca`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Create a CA: the public certificate ca.pem and the private key ca.key, which must be kept secret.
    Init(InitArgs),
    /// Issue a certificate and its private key: NAME.pem and NAME.key.
    Issue(IssueArgs),
    /// Renew certificates for the same holders, including expired ones.
    Renew(renew::Args),
    /// Rotate the CA and every certificate, in four steps.
    Rotate(rotate::Args),
    /// Revoke certificates, so that the cluster rejects them from now on.
    Revoke(revoke::Args),
    /// Show certificates, revocations and open join tokens.
    List(list::Args),
}

/// Arguments of `ca init`.
#[derive(Debug, clap::Args)]
pub(crate) struct InitArgs {
    /// Name of the cluster: `cluster.id` in the agents' configuration.
    #[arg(long, value_name = "NAME")]
    cluster: String,
    /// Directory for the new files.
    #[arg(long, default_value = ".", value_name = "DIR")]
    dir: PathBuf,
    /// Validity of the certificate, in days.
    #[arg(long, default_value_t = 3650, value_name = "DAYS")]
    days: u32,
}

/// Arguments of `ca issue`.
#[derive(Debug, clap::Args)]
pub(crate) struct IssueArgs {
    /// Role of the certificate's holder.
    #[arg(value_enum)]
    role: RoleArg,
    /// Name of the holder; for an agent, its `node.name`.
    name: String,
    /// IP address at which the agent is reached (repeatable).
    #[arg(long, value_name = "IP")]
    address: Vec<IpAddr>,
    /// Additional DNS name by which the agent is reached (repeatable).
    #[arg(long, value_name = "NAME")]
    dns: Vec<String>,
    /// Group that the holder belongs to, for use in role bindings (repeatable).
    #[arg(long, value_name = "NAME")]
    group: Vec<String>,
    /// Directory containing ca.pem and ca.key.
    #[arg(long, default_value = ".", value_name = "DIR")]
    dir: PathBuf,
    /// Directory for the new files [default: the CA directory].
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Validity of the certificate, in days; a workload's access then ends [default: 365, and a workload renews it].
    #[arg(long, value_name = "DAYS")]
    days: Option<u32>,
    /// Let a workload renew its certificate even if --days is given.
    #[arg(long)]
    auto_renew: bool,
}

/// What a certificate entitles to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum RoleArg {
    /// An agent of the cluster.
    Agent,
    /// A user of the API.
    User,
    /// A service account that uses the API.
    Workload,
}

impl From<RoleArg> for CertificateRole {
    fn from(role: RoleArg) -> Self {
        match role {
            RoleArg::Agent => Self::Agent,
            RoleArg::User => Self::User,
            RoleArg::Workload => Self::Workload,
        }
    }
}

/// Runs a command about certificates.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    let page = match args {
        Args::Init(args) => init(&args)?,
        Args::Issue(args) => {
            let endpoints = match args.role {
                RoleArg::Agent => Vec::new(),
                _ => {
                    client_context::known_endpoints(&session.options, load(&args.dir)?.cluster())
                        .await
                }
            };
            issue(args, &endpoints)?
        }
        Args::Renew(args) => renew::run(&args)?,
        Args::Rotate(args) => rotate::run(&args, session).boxed_local().await?,
        Args::Revoke(args) => revoke::run(&args, session).boxed_local().await?,
        Args::List(args) => list::run(&args, session).boxed_local().await?,
    };
    session.finish(&page)
}

fn init(args: &InitArgs) -> Result<Page, Failure> {
    let authority = Authority::create(&args.cluster, clock::now(), args.days)
        .map_err(|error| Failure::error(error.to_string()))?;
    let (cert, key) = (args.dir.join("ca.pem"), args.dir.join("ca.key"));
    write_pair((&cert, authority.cert_pem()), (&key, &authority.key_pem()))?;
    let text = format!(
        "created the CA of cluster {}: distribute {}, and keep {} secret\nnext: holdfast ca issue \
         agent NAME --address IP --dir {}",
        args.cluster,
        cert.display(),
        key.display(),
        args.dir.display()
    );
    let data = json!({
        "cluster": args.cluster,
        "certificate": cert.display().to_string(),
        "key": key.display().to_string(),
    });
    Ok(Page::line(data, text))
}

fn issue(args: IssueArgs, endpoints: &[String]) -> Result<Page, Failure> {
    let authority = load(&args.dir)?;
    let is_agent = args.role == RoleArg::Agent;
    if is_agent && args.address.is_empty() {
        return Err(Failure::usage(
            "agents connect to each other by address, but this certificate would contain none",
        )
        .next("add --address IP for each address that the agent listens on"));
    }
    let is_dialled = !args.address.is_empty() || !args.dns.is_empty();
    if is_dialled && !is_agent {
        return Err(Failure::usage(
            "--address and --dns are only for agents: users and workloads accept no connections",
        ));
    }
    if args.auto_renew && args.role != RoleArg::Workload {
        return Err(Failure::usage("--auto-renew is only for workloads").next("omit it"));
    }
    let subject = Subject {
        role: args.role.into(),
        name: args.name,
        groups: args.group,
        dns_names: args.dns,
        addresses: args.address,
    };
    let temporary = !is_agent && args.days.is_some() && !args.auto_renew;
    let issued = CertificateTerms::valid_for_days(args.days.unwrap_or(DAYS))
        .map(|terms| CertificateTerms { temporary, ..terms })
        .and_then(|terms| authority.issue_with_terms(&subject, clock::now(), terms))
        .map_err(|error| Failure::error(error.to_string()))?;
    let out = args.out.unwrap_or_else(|| args.dir.clone());
    let (cert, key) =
        (out.join(format!("{}.pem", subject.name)), out.join(format!("{}.key", subject.name)));
    write_pair((&cert, &issued.cert_pem), (&key, &issued.key_pem))?;
    let mut text = format!(
        "{} {} of cluster {} until {}: {}, {}",
        subject.role.label(),
        subject.name,
        authority.cluster(),
        issued.expires,
        cert.display(),
        key.display()
    );
    let mut data = json!({
        "cluster": authority.cluster(),
        "role": subject.role.label(),
        "name": subject.name,
        "certificate": cert.display().to_string(),
        "key": key.display().to_string(),
        "expires_at_ms": issued.expires.0,
    });
    if !is_agent {
        let context = client_context::write_beside(&subject.name, &args.dir, &out, endpoints)?;
        text = format!("{text}\n{}", client_context::next_step(&context, endpoints));
        data["context"] = context.display().to_string().into();
    }
    let last = subject.groups.last().filter(|_| subject.groups.len() > 1);
    let lost = last
        .map(|last| format!("the certificate can hold only one group, so only {last} is included"));
    Ok(Page::line(data, text).warnings(lost))
}

/// The authority of a directory that signs. Errors: its files are not usable.
pub(crate) fn load(dir: &Path) -> Result<Authority, Failure> {
    let read = |name: &str, why_not: fn(&[u8]) -> &'static str, next: &str| {
        let path = dir.join(name);
        text_input::pem(&path, why_not).map_err(|error| {
            Failure::error(format!("cannot read {}: {error}", path.display())).next(next)
        })
    };
    let cert = read(
        "ca.pem",
        pem::why_no_certificate,
        "specify the CA directory with --dir, or create a CA: holdfast ca init --cluster NAME",
    )?;
    let key = read(
        "ca.key",
        pem::why_no_key,
        "specify the directory that contains this key with --dir; the cluster would not trust a new CA",
    )?;
    Authority::load(&cert, &key).map_err(|error| Failure::error(error.to_string()))
}

/// Writes a certificate and its key, or neither.
fn write_pair(cert: (&Path, &str), key: (&Path, &str)) -> Result<(), Failure> {
    for path in [cert.0, key.0] {
        if path.exists() {
            return Err(Failure::error(format!(
                "{} exists and is not overwritten",
                path.display()
            ))
            .next("move it aside, or choose another directory; `holdfast ca renew` replaces a certificate"));
        }
    }
    write(key, KEY_MODE)?;
    write(cert, CERT_MODE).inspect_err(|_| {
        // A key without its certificate is of no use; the failure to write is what is told.
        let _ = std::fs::remove_file(key.0);
    })
}

fn write((path, text): (&Path, &str), mode: u32) -> Result<(), Failure> {
    durable::write_new(path, text.as_bytes(), mode).map_err(|error| {
        durable::unwritten(path, &error, "move it aside, or choose another directory")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exit::Exit;
    use holdfast_wire::tls::{TlsFiles, TlsMaterial};
    use std::os::unix::fs::PermissionsExt as _;

    fn init_in(dir: &Path) -> Result<Page, Failure> {
        init(&InitArgs { cluster: "prod".into(), dir: dir.into(), days: 10 })
    }

    fn issue_in(
        dir: &Path,
        role: RoleArg,
        name: &str,
        address: Vec<IpAddr>,
    ) -> Result<Page, Failure> {
        issue(
            IssueArgs {
                group: Vec::new(),
                role,
                name: name.into(),
                address,
                dns: vec![],
                dir: dir.into(),
                out: None,
                days: Some(5),
                auto_renew: false,
            },
            &[],
        )
    }

    #[test]
    fn what_is_issued_makes_a_connection() {
        let dir = tempfile::tempdir().expect("a directory");
        init_in(dir.path()).expect("an authority");
        issue_in(dir.path(), RoleArg::Agent, "a1", vec!["10.0.0.1".parse().expect("valid")])
            .expect("issued");
        let files = TlsFiles {
            cert: dir.path().join("a1.pem"),
            key: dir.path().join("a1.key"),
            ca: vec![dir.path().join("ca.pem")],
        };
        let material = TlsMaterial::load(&files, clock::now()).expect("usable");
        assert_eq!(material.identity().name, "a1");
        for key in ["ca.key", "a1.key"] {
            let mode = std::fs::metadata(dir.path().join(key)).expect("there").permissions().mode();
            assert_eq!(mode & 0o777, KEY_MODE, "{key}");
        }
    }

    #[test]
    fn nothing_is_overwritten() {
        let dir = tempfile::tempdir().expect("a directory");
        init_in(dir.path()).expect("an authority");
        let before = std::fs::read_to_string(dir.path().join("ca.key")).expect("there");
        assert!(init_in(dir.path()).expect_err("exists").message().contains("not overwritten"));
        assert_eq!(std::fs::read_to_string(dir.path().join("ca.key")).expect("there"), before);
    }

    #[test]
    fn mistakes_name_the_next_step() {
        let dir = tempfile::tempdir().expect("a directory");
        let failure = issue_in(dir.path(), RoleArg::User, "ada", vec![]).expect_err("no authority");
        assert!(failure.to_string().contains("holdfast ca init"), "{failure}");
        init_in(dir.path()).expect("an authority");
        let key = std::fs::read(dir.path().join("ca.key")).expect("there");
        std::fs::remove_file(dir.path().join("ca.key")).expect("there");
        let failure = issue_in(dir.path(), RoleArg::User, "ada", vec![]).expect_err("no key");
        assert!(failure.to_string().contains("the cluster would not trust a new CA"), "{failure}");
        std::fs::write(dir.path().join("ca.key"), key).expect("writable");
        let failure = issue_in(dir.path(), RoleArg::Agent, "a1", vec![]).expect_err("no address");
        assert_eq!(failure.exit(), Exit::Usage);
        let failure = issue_in(dir.path(), RoleArg::User, "a/b", vec![]).expect_err("no name");
        assert!(failure.message().contains("is not valid in a certificate"), "{failure}");
    }
}
