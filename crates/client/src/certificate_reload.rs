//! Reloads the client's certificate files while a command runs.
//!
//! `guard`, `endpoint heartbeat` and `ui` outlast certificates and authorities. A thread of its own
//! reads the files, so that no request waits for a disk. Files that cannot be used change nothing.
//!
//! A renewal replaces one file at a time, and each step leaves a usable set. The replacement of a
//! read-only file or a CA file goes to the [`Store`], and applies while that file is unchanged.

use std::fs::{self, File, TryLockError};
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use holdfast_types::{Timestamp, pem};
use holdfast_wire::tls::{TlsError, TlsFiles, TlsMaterial};
use parking_lot::Mutex;

use crate::client::member::Line;
use crate::failure::Failure;
use crate::store::{Store, document_name};

/// Pause between two looks at the files.
const FILE_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time in which `ca renew` replaces the second half of a pair.
const KEY_PAIR_WRITE_GRACE: Duration = Duration::from_millis(200);

/// A file that the cluster can update.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Certificate,
    Authorities,
}

/// The newest usable certificate of some files.
#[derive(Debug)]
pub struct ReloadingCertificate {
    files: TlsFiles,
    store: Store,
    material: Mutex<Arc<TlsMaterial>>,
    /// Held during a reload, so that a slow one cannot undo a later one.
    reloading: Mutex<()>,
    lines: Mutex<Vec<Weak<Mutex<Line>>>>,
}

impl ReloadingCertificate {
    /// Reads the files now, and again until the result is dropped. Errors: what is wrong with them now.
    pub fn begin(files: TlsFiles, store: Store, now: Timestamp) -> Result<Arc<Self>, TlsError> {
        let first = load(&files, &store, now).or_else(|error| match error {
            TlsError::KeyMismatch { .. } => {
                std::thread::park_timeout(KEY_PAIR_WRITE_GRACE);
                load(&files, &store, now)
            }
            other => Err(other),
        })?;
        let material = Mutex::new(Arc::new(first));
        let following = Arc::new(Self {
            files,
            store,
            material,
            reloading: Mutex::default(),
            lines: Mutex::default(),
        });
        let weak = Arc::downgrade(&following);
        // Without a thread the command goes on with what it has.
        let _ = std::thread::Builder::new().spawn(move || follow(&weak));
        Ok(following)
    }

    /// What new connections are made with.
    pub fn material(&self) -> Arc<TlsMaterial> {
        self.material.lock().clone()
    }

    /// Has a connection closed when the files change. Agents count even an idle one as a use of the
    /// old certificate, which keeps its alert firing and blocks a CA rotation.
    pub(crate) fn close_connection_on_change(&self, line: &Arc<Mutex<Line>>) {
        let mut lines = self.lines.lock();
        lines.retain(|line| line.strong_count() > 0);
        lines.push(Arc::downgrade(line));
    }

    /// Switches to changed files. Errors: they are unusable, and the former ones stay in use.
    pub(crate) fn reload(&self) -> Result<(), TlsError> {
        let _reloading = self.reloading.lock();
        let new = load(&self.files, &self.store, crate::now())?;
        if !new.is_same(&self.material()) {
            *self.material.lock() = Arc::new(new);
            let lines = self.lines.lock().clone();
            for line in lines.iter().filter_map(Weak::upgrade) {
                line.lock().close();
            }
        }
        Ok(())
    }

    /// Whether the CA file is that of the CA's own directory, where it records a rotation's step.
    pub(crate) fn is_in_ca_directory(&self) -> bool {
        let mut files = self.files.ca.iter().filter_map(|file| fs::canonicalize(file).ok());
        files.any(|file| file.with_file_name("ca.key").exists())
    }

    /// Replaces one part of `before`. Errors: the result is unusable, or the files have changed since.
    pub(crate) fn replace(
        &self,
        before: &TlsMaterial,
        part: Part,
        text: &str,
    ) -> Result<(), Failure> {
        let file = match (part, self.files.ca.as_slice()) {
            (Part::Certificate, _) => &self.files.cert,
            (Part::Authorities, [file]) => file,
            (Part::Authorities, _) => {
                return Err(Failure::error("the CA certificates are split across several files"));
            }
        };
        let unusable = |error: TlsError| Failure::error(error.to_string());
        let _lock = lock_directory(file)?;
        self.reload().map_err(unusable)?;
        if !self.material().is_same(before) {
            return Err(Failure::error("the certificate files have just changed"));
        }
        let mut texts = PemContents::read(&self.files, &self.store);
        match part {
            Part::Certificate => texts.cert = text.to_owned(),
            Part::Authorities => texts.ca = text.to_owned(),
        }
        texts.check(crate::now()).map_err(unusable)?;
        let configured = read(file);
        let name = renewed_certificate_name(&configured);
        // An agent or another program may share the CA file, and must not inherit this trust.
        let is_protected =
            part == Part::Authorities || pem::holds_key(&configured) || !has_write_permission(file);
        if is_protected || holdfast_host::replace_files(&[(file, text, 0o644)]).is_err() {
            self.store.write(&name, text);
        }
        self.reload().map_err(unusable)
    }
}

/// The contents of the files, or their replacements from the store.
struct PemContents {
    cert: String,
    key: String,
    ca: String,
}

impl PemContents {
    fn read(files: &TlsFiles, store: &Store) -> Self {
        let current = |file: &Path| {
            let configured = read(file);
            store.read(&renewed_certificate_name(&configured)).unwrap_or(configured)
        };
        let ca = files.ca.iter().map(|file| current(file) + "\n").collect();
        Self { cert: current(&files.cert), key: read(&files.key), ca }
    }

    fn check(&self, now: Timestamp) -> Result<TlsMaterial, TlsError> {
        TlsMaterial::from_pem(&self.cert, &self.key, &self.ca, now)
    }
}

/// Loads the files with their replacements, or else without. Errors: what is wrong with the files.
pub fn load(files: &TlsFiles, store: &Store, now: Timestamp) -> Result<TlsMaterial, TlsError> {
    // A pipe can be read only once.
    let are_regular = files.ca.iter().chain([&files.cert, &files.key]).all(|file| file.is_file());
    if are_regular && let Ok(material) = PemContents::read(files, store).check(now) {
        return Ok(material);
    }
    TlsMaterial::load(files, now)
}

fn renewed_certificate_name(configured: &str) -> String {
    document_name("renewed", configured)
}

/// Returns the text of a file; empty if it cannot be read, which [`TlsMaterial::load`] explains.
fn read(file: &Path) -> String {
    let bytes = fs::read(file).unwrap_or_default();
    String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').to_owned()
}

fn has_write_permission(file: &Path) -> bool {
    fs::metadata(file).is_ok_and(|metadata| !metadata.permissions().readonly())
}

/// Takes the lock that the `ca` commands use too, where the file system has locks.
fn lock_directory(file: &Path) -> Result<Option<File>, Failure> {
    let directory = fs::canonicalize(file).ok().and_then(|file| File::open(file.parent()?).ok());
    match directory.as_ref().map(File::try_lock) {
        Some(Err(TryLockError::WouldBlock)) => {
            Err(Failure::error(format!("another process is changing {}", file.display())))
        }
        _ => Ok(directory),
    }
}

fn follow(following: &Weak<ReloadingCertificate>) {
    loop {
        std::thread::park_timeout(FILE_POLL_INTERVAL);
        let Some(following) = following.upgrade() else { return };
        // The refresher reports files that stay unusable.
        let _ = following.reload();
    }
}

#[cfg(test)]
mod tests {
    use holdfast_wire::ca::{Authority, CertificateRole, Subject};

    use super::*;

    #[test]
    fn the_renewal_of_a_read_only_file_outlives_it_until_the_file_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let now = crate::now();
        let authority = Authority::create("c", now, 100).unwrap();
        let role = CertificateRole::Workload;
        let subject = Subject {
            role,
            name: "db".into(),
            groups: vec![],
            dns_names: vec![],
            addresses: vec![],
        };
        let first = authority.issue(&subject, now, 1).unwrap();
        let put = |name: &str, text: &str| {
            let path = dir.path().join(name);
            holdfast_host::replace_files(&[(&path, text, 0o400)]).unwrap();
            path
        };
        let files = TlsFiles {
            cert: put("db.pem", &first.cert_pem),
            key: put("db.key", &first.key_pem),
            ca: vec![put("ca.pem", authority.cert_pem())],
        };
        let store = Store::default();
        let following = ReloadingCertificate::begin(files.clone(), store.clone(), now).unwrap();
        let before = following.material();
        let certify = |days| {
            authority.certify(&subject, &before.certificate().public_key, now, days).unwrap()
        };
        following.replace(&before, Part::Certificate, "damaged").expect_err("it is unusable");
        let renewed = certify(30);
        following.replace(&before, Part::Certificate, &renewed).unwrap();
        following.replace(&before, Part::Certificate, &certify(2)).expect_err("it is outdated");
        assert_eq!(read(&files.cert), first.cert_pem);

        let later = first.expires + Duration::from_secs(60);
        assert_eq!(load(&files, &store, later).unwrap().certificate().pem(), renewed);
        let by_hand = certify(10);
        put("db.pem", &by_hand);
        assert_eq!(load(&files, &store, later).unwrap().certificate().pem(), by_hand);
    }
}
