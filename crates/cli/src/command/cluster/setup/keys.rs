//! The keys of a cluster, and their copy in `keep-offline`.

use std::path::Path;

use holdfast_backup::{AgeIdentity, DecryptionKeys};
use holdfast_seal::SealingKeys;
use holdfast_wire::ca::Authority;
use holdfast_wire::offline_key::{OfflineKey, OfflinePublicKey};

use super::failed;
use super::files::{self, Files, OFFLINE};
use crate::clock;
use crate::command::access::ca::{CERT_MODE, KEY_MODE};
use crate::command::backup::Keys;
use crate::failure::Failure;

const BACKUP_KEY: &str = "backup.key";
const OVERRIDE_KEY: &str = "override.key";
const CA_DAYS: u32 = 3650;

/// What the first host needs of a cluster's keys.
pub(super) struct ClusterKeys {
    pub(super) authority: Authority,
    /// PEM of every trusted CA; there are two during a rotation.
    pub(super) trusted: String,
    pub(super) backup: DecryptionKeys,
    pub(super) overrides: Option<OfflinePublicKey>,
}

/// Creates the CA of a new cluster.
pub(super) fn new_authority(cluster: &str) -> Result<Authority, Failure> {
    Authority::create(cluster, clock::now(), CA_DAYS).map_err(failed)
}

/// Writes `keep-offline` for a new cluster.
pub(super) fn generate(files: &Files<'_>, authority: &Authority) -> Result<ClusterKeys, Failure> {
    files::create_dir(&files.path(OFFLINE), 0o700)?;
    for (name, text, mode) in [
        (files::CA, authority.cert_pem().to_owned(), CERT_MODE),
        (files::CA_KEY, authority.key_pem(), KEY_MODE),
        (files::SEALING_KEY, holdfast_seal::new_key().map_err(failed)?, KEY_MODE),
        (BACKUP_KEY, format!("{}\n", AgeIdentity::generate().reveal()), KEY_MODE),
        (OVERRIDE_KEY, OfflineKey::generate().map_err(failed)?, KEY_MODE),
    ] {
        files.write(&format!("{OFFLINE}/{name}"), &text, mode)?;
    }
    load(&files.path(OFFLINE))
}

/// Reads a copy of `keep-offline`. The backup and override keys are optional.
pub(super) fn load(dir: &Path) -> Result<ClusterKeys, Failure> {
    let trusted = read(dir, files::CA)?;
    let authority = Authority::load(&trusted, &read(dir, files::CA_KEY)?)
        .map_err(|why| unusable_key_error(dir, files::CA_KEY, why))?;
    let mut overrides = None;
    if dir.join(OVERRIDE_KEY).exists() {
        let key = OfflineKey::read(read(dir, OVERRIDE_KEY)?.as_bytes());
        overrides = Some(key.map_err(|why| unusable_key_error(dir, OVERRIDE_KEY, why))?.public());
    }
    Ok(ClusterKeys { authority, trusted, backup: read_backup_keys(dir)?, overrides })
}

/// Reads the keys that open backups. File modes are not checked, because offline media may have none.
pub(super) fn read_backup_keys(dir: &Path) -> Result<DecryptionKeys, Failure> {
    let sealing = SealingKeys::of_text(read(dir, files::SEALING_KEY)?.as_bytes());
    let sealing = sealing
        .ok_or_else(|| unusable_key_error(dir, files::SEALING_KEY, "it is not a sealing key"))?;
    let identity = Vec::from_iter(Some(dir.join(BACKUP_KEY)).filter(|file| file.exists()));
    Ok(DecryptionKeys { sealing, ..Keys { identity, ..Keys::default() }.openers()? })
}

fn read(dir: &Path, name: &str) -> Result<String, Failure> {
    holdfast_host::saved::read(&dir.join(name)).map_err(|why| unusable_key_error(dir, name, why))
}

fn unusable_key_error(dir: &Path, name: &str, why: impl std::fmt::Display) -> Failure {
    Failure::error(format!("cannot use {}: {why}", dir.join(name).display())).next(
        "set --keys to your copy of the directory keep-offline, which `holdfast init` created",
    )
}
