//! `holdfast ca renew`: new certificates that say what the old ones said. It asks no agent.
//!
//! A certificate whose key lies beside it gets a new key. Any other keeps its public key, so that
//! the private one stays with its holder. A revoked certificate never keeps its key.

use std::path::{Path, PathBuf};

use holdfast_types::{Timestamp, pem};
use holdfast_wire::ca::{Authority, CaError, CertificateRole, CertificateTerms, Subject};
use holdfast_wire::tls::CertificateFacts;
use serde_json::{Value, json};

use super::store::{Filed, Store, put, read};
use super::{CERT_MODE, DAYS, KEY_MODE, load};
use crate::failure::Failure;
use crate::output::{Page, Table};
use crate::{clock, humanize};

const DAY_MS: u64 = 86_400_000;

/// Arguments of `ca renew`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of a certificate in the directory, or path to a certificate file.
    #[arg(value_name = "NAME", required_unless_present = "all", conflicts_with = "all")]
    pub(super) names: Vec<String>,
    /// Renew every certificate in the directory that is not revoked.
    #[arg(long)]
    pub(super) all: bool,
    /// Directory containing ca.pem and ca.key.
    #[arg(long, default_value = ".", value_name = "DIR")]
    pub(super) dir: PathBuf,
    /// Validity of the certificates, in days; a workload's access then ends [default: same as before].
    #[arg(long, value_name = "DAYS")]
    pub(super) days: Option<u32>,
    /// Let workloads renew the new certificates themselves, whatever their validity.
    #[arg(long)]
    pub(super) auto_renew: bool,
    /// Keep the private keys, so that only certificates have to be copied.
    #[arg(long, conflicts_with = "new_key")]
    pub(super) keep_key: bool,
    /// Generate new private keys, even where the directory has none.
    #[arg(long)]
    pub(super) new_key: bool,
}

/// Makes the successors of certificates.
#[derive(Debug)]
pub(super) struct Renewer<'a> {
    pub(super) store: Store<'a>,
    pub(super) authority: Authority,
    /// The authority that signs, and the one that it replaces.
    pub(super) signers: Vec<CertificateFacts>,
    pub(super) days: Option<u32>,
    auto_renew: bool,
    /// Whether keys are new; by the directory's files if `None`.
    pub(super) new_key: Option<bool>,
}

/// A new certificate that is not written yet.
pub(super) struct Successor {
    old: Filed,
    new: CertificateFacts,
    key_pem: Option<String>,
}

impl<'a> Renewer<'a> {
    pub(super) fn of(store: Store<'a>) -> Result<Self, Failure> {
        let authority = load(store.0)?;
        let mut signers = vec![authority.facts().map_err(failed)?];
        if store.is_rotating() {
            signers.extend(read(&store.rotation("old.pem"))?);
        } else if store.is_of_agent() {
            // Another voter runs the rotation, which appends the new CA to those that it replaces.
            let bundle = read(&store.0.join("ca.pem"))?;
            let own = bundle.iter().position(|one| signers.contains(one)).unwrap_or(0);
            signers.extend(bundle.into_iter().take(own));
        }
        Ok(Self { store, authority, signers, days: None, auto_renew: false, new_key: None })
    }

    /// The authority of ours that signed a certificate.
    pub(super) fn signer_of(&self, old: &Filed) -> Option<&CertificateFacts> {
        self.signers.iter().find(|signer| old.facts.is_signed_by(signer))
    }

    /// Errors: this authority cannot vouch for the same holder.
    pub(super) fn successor(&self, old: Filed, now: Timestamp) -> Result<Successor, Failure> {
        let refused = |why: &str| {
            Failure::error(format!("cannot renew {}: {why}", old.file.display()))
                .next("move it aside and issue a new one with `holdfast ca issue`")
        };
        let signer = self.signer_of(&old).ok_or_else(|| refused("it was signed by another CA"))?;
        let subject = Subject::of(&old.facts)
            .ok_or_else(|| refused("it has no Holdfast identity URI, or more than one group"))?;
        if std::fs::read_to_string(&old.file).is_ok_and(|text| pem::holds_key(&text)) {
            return Err(refused("it also contains a private key, which would be lost")
                .instead("move the key into a file of its own, NAME.key"));
        }
        let is_revoked = self.store.is_revoked(&old.facts);
        if is_revoked && self.new_key == Some(false) {
            return Err(
                refused("it is revoked, so its key cannot be reused").instead("omit --keep-key")
            );
        }
        // One that its authority's end cut short does not say how long it was meant to last.
        let before = (old.facts.ends.0.saturating_sub(old.facts.begins.0) / DAY_MS).max(1);
        let before = u32::try_from(before).ok().filter(|_| old.facts.ends < signer.ends);
        let days = self.days.or(before).unwrap_or(DAYS);
        let temporary = match subject.role {
            CertificateRole::Workload if self.auto_renew => false,
            CertificateRole::Workload if self.days.is_some() => true,
            _ => CertificateTerms::of(&old.facts).temporary,
        };
        let terms = CertificateTerms {
            temporary,
            ..CertificateTerms::valid_for_days(days).map_err(failed)?
        };
        let has_key = old.file.with_extension("key").exists();
        let (cert_pem, key_pem) = if self.new_key.unwrap_or(has_key || is_revoked) {
            let issued = self.authority.issue_with_terms(&subject, now, terms).map_err(failed)?;
            (issued.cert_pem, Some(issued.key_pem))
        } else {
            let certified =
                self.authority.certify_with_terms(&subject, &old.facts.public_key, now, terms);
            (certified.map_err(failed)?, None)
        };
        Ok(Successor { old, new: facts_of(&cert_pem)?, key_pem })
    }

    /// Puts successors in the place of the old files, and tells of them.
    pub(super) fn replace(&self, successors: &[Successor]) -> Result<(Table, Value), Failure> {
        let mut table = Table::new(["HOLDER", "UNTIL", "COPY", "OLD SERIAL"]);
        let mut data = Vec::new();
        for Successor { old, new, key_pem } in successors {
            let name = old.file.file_stem().unwrap_or_default().to_string_lossy();
            let former = self.store.keep(&name, &old.facts)?;
            let (key, cert_pem) = (old.file.with_extension("key"), new.pem());
            // The certificate comes last: as long as it is the old one, a repetition renews it.
            let mut files: Vec<(&Path, &str, u32)> = Vec::new();
            files.extend(key_pem.as_deref().map(|text| (key.as_path(), text, KEY_MODE)));
            files.push((&old.file, &cert_pem, CERT_MODE));
            put(&files)?;
            let copy: Vec<String> = files.iter().map(|file| file.0.display().to_string()).collect();
            let cells = [
                new.holder.clone(),
                humanize::moment(new.ends.0),
                copy.join(" "),
                old.facts.serial.clone(),
            ];
            table.row(cells.map(Into::into));
            data.push(json!({
                "holder": new.holder,
                "serial": new.serial,
                "expires_at_ms": new.ends.0,
                "certificate": old.file.display().to_string(),
                "key": key_pem.as_ref().map(|_| key.display().to_string()),
                "old_serial": old.facts.serial,
                "old_certificate": former.display().to_string(),
            }));
        }
        Ok((table, data.into()))
    }
}

pub(crate) fn failed(error: CaError) -> Failure {
    Failure::error(error.to_string())
}

/// What a certificate that was just made says.
pub fn facts_of(text: &str) -> Result<CertificateFacts, Failure> {
    let all = CertificateFacts::all_in(text.as_bytes(), "the new certificate");
    Ok(all.map_err(|error| Failure::error(error.to_string()))?.remove(0))
}

pub(super) fn run(args: &Args) -> Result<Page, Failure> {
    let store = Store(&args.dir);
    let _lock = store.lock()?;
    let new_key = (args.new_key || args.keep_key).then_some(args.new_key);
    let renewer =
        Renewer { days: args.days, auto_renew: args.auto_renew, new_key, ..Renewer::of(store)? };
    let (mut successors, mut passed) = (Vec::new(), Vec::new());
    let mut files: Vec<PathBuf> = args.names.iter().map(|name| file_of(name, &args.dir)).collect();
    files.sort();
    files.dedup();
    for file in files {
        let old = Filed::read(&file)
            .map_err(|failure| failure.next("list the names: holdfast ca list"))?;
        successors.push(renewer.successor(old, clock::now())?);
    }
    for old in if args.all { store.current() } else { Vec::new() } {
        let file = old.file.display();
        if store.is_revoked(&old.facts) {
            passed
                .push(format!("{file} is revoked, and is renewed only if you name it explicitly"));
        } else if renewer.signer_of(&old).is_none() || Subject::of(&old.facts).is_none() {
            passed.push(format!(
                "{file} is not renewed: it was not issued by `holdfast ca` from this directory"
            ));
        } else {
            successors.push(renewer.successor(old, clock::now())?);
        }
    }
    for Successor { old, new, .. } in &successors {
        if old.facts.is_renewable_by_client() && !new.is_renewable_by_client() {
            passed.push(format!(
                "{} cannot renew this certificate itself; to allow that, add --auto-renew",
                new.holder
            ));
        }
    }
    let (table, renewed) = renewer.replace(&successors)?;
    let text = match successors.len() {
        0 => format!("{} has no certificate to renew", args.dir.display()),
        _ if args.all && store.is_of_agent() => {
            "this host's agent reloads its certificate within seconds; copy any other files to the hosts that use them"
                .to_owned()
        }
        _ => "next: copy these files over the old ones on each host that uses them; agents reload them within seconds"
            .to_owned(),
    };
    let page = Page::new(json!({ "renewed": renewed, "warnings": passed }));
    Ok(page.table(table).warnings(passed).text(text))
}

fn file_of(name: &str, dir: &Path) -> PathBuf {
    let is_file = name.contains('/') || name.ends_with(".pem") && Path::new(name).exists();
    match is_file {
        true => name.into(),
        false => dir.join(format!("{}.pem", name.trim_end_matches(".pem"))),
    }
}
