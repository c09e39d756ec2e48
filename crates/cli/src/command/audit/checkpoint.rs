//! `holdfast audit checkpoint`, and checkpoints as files: reading them, and judging their signatures.

use std::path::{Path, PathBuf};

use holdfast_audit::AuditCheckpoint;
use holdfast_state::ActorKind;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::tls::DocumentSignature;
use serde_json::{Value, json};

use super::unwritable;
use crate::client::{Client, rpc};
use crate::context::resolve_tls_files;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::options::Options;
use crate::output::{Page, shown};
use crate::session::{Outcome, Session};
use crate::stale_reads::{report_age, seek_quorum};
use crate::{durable, text_input};

/// Most bytes of a checkpoint or a proof; the largest record has 16 MiB as a line.
const MOST_BYTES: u64 = 40 << 20;

/// Arguments of `audit checkpoint`.
#[derive(Debug, clap::Args)]
pub(crate) struct CheckpointArgs {
    /// File to create for the checkpoint; it must not exist [default: standard output].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

pub(super) async fn run(args: &CheckpointArgs, session: &Session) -> Outcome {
    let checkpoint = fresh(&session.client()?).await?;
    let what = format!("checkpoint of {} records", checkpoint.size());
    hand_out(&checkpoint.to_json(), args.out.as_deref(), &what, facts(&checkpoint), session)
}

/// Asks a member for a checkpoint of its log as it is now.
pub(super) async fn fresh(client: &Client) -> Result<AuditCheckpoint, Failure> {
    seek_quorum(client).await;
    client.begin_again();
    let message = pb::GetCheckpointRequest {};
    let what = "get a checkpoint";
    let document = rpc!(client.call(what), audit.get_checkpoint(message)).await?.document;
    report_age(client).await;
    AuditCheckpoint::from_json(&document).map_err(|why| {
        Failure::error(format!("cannot read the checkpoint of {}: {why}", client.last_asked()))
            .next("compare the versions: holdfast version, holdfast cluster status")
    })
}

/// Writes a document to a new file and says so, or else prints it.
pub(super) fn hand_out(
    document: &str,
    out: Option<&Path>,
    what: &str,
    mut data: Value,
    session: &Session,
) -> Outcome {
    let Some(path) = out else {
        session.out.raw(document)?;
        return Ok(Exit::Success);
    };
    durable::write_new(path, document.as_bytes(), 0o644).map_err(|why| unwritable(path, &why))?;
    data["file"] = json!(path.display().to_string());
    session.finish(&Page::line(data, format!("{what} written to {}", path.display())))
}

/// Returns what a checkpoint says, for programs.
pub(super) fn facts(checkpoint: &AuditCheckpoint) -> Value {
    json!({
        "cluster": checkpoint.cluster,
        "size": checkpoint.size(),
        "root": checkpoint.tree.root.to_string(),
        "head": checkpoint.tree.head.hash.to_string(),
        "at_ms": checkpoint.at.0,
    })
}

/// Reads a small file as people save it.
pub(super) fn text_of(path: &Path) -> Result<String, Failure> {
    let text = match path.metadata() {
        Ok(found) if found.len() > MOST_BYTES => Err("it is too large".to_owned()),
        _ => text_input::read(path).map_err(|error| error.to_string()),
    };
    let text = text.map_err(|why| {
        Failure::error(format!("cannot read {}: {why}", path.display())).next("check the path")
    });
    Ok(text?.trim_start_matches('\u{feff}').to_owned())
}

/// Reads one checkpoint, and does not judge its signature.
pub(super) fn read(path: &Path) -> Result<AuditCheckpoint, Failure> {
    AuditCheckpoint::from_json(&text_of(path)?).map_err(|why| {
        Failure::error(shown(&format!("{} is not a checkpoint: {why}", path.display()))).next(
            "specify a file from `holdfast audit checkpoint`, or from a store in audit.export",
        )
    })
}

/// Returns a file itself, and of a directory its checkpoints. Errors: it has none.
pub(super) fn files_at(path: &Path) -> Result<Vec<PathBuf>, Failure> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let next = "specify a directory from audit.export, or a copy of it";
    let entries = path.read_dir().and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let entries = entries.map_err(|why| {
        Failure::error(format!("cannot read {}: {why}", path.display())).next(next)
    })?;
    let is_ours = |entry: &std::fs::DirEntry| {
        let name = entry.file_name();
        let rest = name.to_str().and_then(|name| name.strip_prefix(AuditCheckpoint::PREFIX));
        rest.and_then(|rest| rest.strip_suffix(".json")).is_some()
    };
    let mut files: Vec<PathBuf> = entries.into_iter().filter(is_ours).map(|it| it.path()).collect();
    if files.is_empty() {
        let problem = format!("{} has no file checkpoint-*.json", path.display());
        return Err(Failure::error(problem).next(next));
    }
    files.sort();
    Ok(files)
}

/// Whose checkpoints count.
#[derive(Debug)]
pub(super) struct Trust {
    /// File of the authorities; `None` if none is given.
    pub(super) ca: Option<PathBuf>,
    allow_unsigned: bool,
}

impl Trust {
    /// Trusts the authorities of `--ca`, or else those of the context.
    pub(super) fn new(options: &Options, allow_unsigned: bool) -> Result<Self, Failure> {
        let ca = match options.ca.clone().filter(|file| !file.as_os_str().is_empty()) {
            Some(given) => Some(given),
            None => resolve_tls_files(options)?.ca,
        };
        Ok(Self { ca, allow_unsigned })
    }

    /// Returns who signed a checkpoint in this file. Errors: it was no agent of its cluster.
    pub(super) fn signer(&self, one: &AuditCheckpoint, file: &Path) -> Result<String, Failure> {
        let distrusted = |why: &str, next: &str| {
            Failure::error(shown(&format!("cannot trust {}: {why}", file.display()))).next(next)
        };
        if one.certificates.is_empty() && one.signature.is_empty() {
            let next = "only if its cluster runs without TLS, add --allow-unsigned";
            let nobody = self.allow_unsigned.then(|| "nobody".to_owned());
            return nobody.ok_or_else(|| distrusted("it has no signature", next));
        }
        let ca = self.ca.as_ref().ok_or_else(|| {
            Failure::usage("no CA was given to verify the signers of checkpoints")
                .next("add --ca FILE, with the ca.pem of the cluster")
        })?;
        let (chain, bytes) = (one.certificates.clone(), one.signature.clone());
        let signature = DocumentSignature { signed_at: one.at, chain, bytes };
        let signer = signature.signer(&one.statement(), ca).map_err(|error| {
            distrusted(
                &error.to_string(),
                "pass --ca a file with every CA that the cluster has had",
            )
        })?;
        let next = "download the checkpoint again from the export destination";
        let signer =
            signer.ok_or_else(|| distrusted("it was changed after it was signed", next))?;
        if signer.kind != ActorKind::Agent || signer.cluster.as_ref() != Some(&one.cluster) {
            let why = format!(
                "it was signed by {signer}, which is not an agent of cluster {}",
                one.cluster
            );
            return Err(distrusted(&why, next));
        }
        Ok(shown(&signer.to_string()).into_owned())
    }

    /// Returns the warning that goes with `--allow-unsigned`.
    pub(super) fn warning(&self) -> Option<String> {
        let text = "unsigned checkpoints were accepted; anyone can forge those";
        self.allow_unsigned.then(|| text.to_owned())
    }
}
