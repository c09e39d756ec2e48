//! `holdfast report sign`, and the check of such a signature. Neither asks an agent.
//!
//! The signature is a JSON file of its own, so the report keeps its bytes. Like the comparison of `report verify`, it
//! ignores how lines end: mail and Git change that.

use std::path::{Path, PathBuf};

use data_encoding::BASE64;
use holdfast_client::certificate_reload;
use holdfast_client::store::Store;
use holdfast_report::{ReportError, ReportRecipe};
use holdfast_types::Timestamp;
use holdfast_wire::tls::{DocumentSignature, Identity, TlsError, TlsFiles};
use serde::Deserialize;
use serde_json::json;

use super::{read, refused, save};
use crate::clock;
use crate::context::{ContextTls, resolve_tls_files};
use crate::failure::Failure;
use crate::options::Options;
use crate::output::{Page, shown};
use crate::session::{Outcome, Session};

/// Arguments of `report sign`.
#[derive(Debug, clap::Args)]
pub(super) struct SignArgs {
    /// File written by `holdfast report`, in any format.
    #[arg(value_name = "REPORT")]
    report: PathBuf,
    /// File to create for the signature; it must not exist [default: REPORT.sig].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// The file of a signature; bytes are in Base64.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct SignatureFile {
    signed_at: String,
    certificates: Vec<String>,
    signature: String,
}

pub(super) fn run(args: &SignArgs, session: &Session) -> Outcome {
    let report = read(&args.report)?;
    if ReportRecipe::of(&report) == Err(ReportError::NoRecipe) {
        return Err(refused(ReportError::NoRecipe));
    }
    let ContextTls { ca: Some(ca), cert: Some(cert), key: Some(key) } =
        resolve_tls_files(&session.options)?
    else {
        return Err(Failure::usage("signing requires a certificate, its key and its CA")
            .next("add --cert, --key and --ca, or specify a context file with --context FILE"));
    };
    let (now, unusable) = (clock::now(), |error: TlsError| Failure::error(error.to_string()));
    let store = Store::beside(&cert);
    let by = certificate_reload::load(&TlsFiles { cert, key, ca: vec![ca] }, &store, now)
        .map_err(unusable)?;
    let signature = DocumentSignature::of(&signed(&report), &by, now).map_err(unusable)?;
    let written = json!({
        "signed_at": now.to_string(),
        "certificates": Vec::from_iter(signature.chain.iter().map(|one| BASE64.encode(one))),
        "signature": BASE64.encode(&signature.bytes),
    });
    let mut beside = args.report.clone().into_os_string();
    beside.push(".sig");
    let path = args.out.clone().unwrap_or_else(|| beside.into());
    save(&path, &format!("{written:#}\n"))?;
    let (file, signer) = (path.display().to_string(), by.identity().to_string());
    let text = format!("signature of {signer} written to {file}");
    let data = json!({ "file": file, "signed_by": signer, "signed_at_ms": now.0 });
    session.finish(&Page::line(data, shown(&text)))
}

/// Returns who signed a report, and when. Errors: nobody did for whom the authority vouches.
pub(super) fn signer(
    report: &str,
    path: &Path,
    options: &Options,
) -> Result<(Identity, Timestamp), Failure> {
    let name = path.display();
    let signature = parsed(&read(path)?).ok_or_else(|| {
        Failure::error(format!("{name} is not a signature, or is damaged"))
            .next("specify a file written by `holdfast report sign`")
    })?;
    let ca = resolve_tls_files(options)?.ca.ok_or_else(|| {
        Failure::usage("no CA was given to verify the signer")
            .next("add --ca FILE, with the ca.pem of the cluster")
    })?;
    let signer = signature.signer(&signed(report), &ca);
    let signer = signer.map_err(|error| Failure::error(format!("cannot trust {name}: {error}")))?;
    let signer = signer.ok_or_else(|| {
        Failure::error(format!("{name} is not a signature of this report; one of them was changed"))
            .next("ask the signer for both files")
    })?;
    Ok((signer, signature.signed_at))
}

fn parsed(text: &str) -> Option<DocumentSignature> {
    let file: SignatureFile = serde_json::from_str(text).ok()?;
    let bytes = |text: &String| BASE64.decode(text.as_bytes()).ok();
    Some(DocumentSignature {
        signed_at: file.signed_at.parse().ok()?,
        chain: file.certificates.iter().map(bytes).collect::<Option<_>>()?,
        bytes: bytes(&file.signature)?,
    })
}

/// Returns the signed bytes of a report: its lines, each with a line feed.
fn signed(report: &str) -> Vec<u8> {
    report.trim_end().lines().flat_map(|line| line.bytes().chain(*b"\n")).collect()
}
