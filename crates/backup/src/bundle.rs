//! A bundle: keys and configuration as a tar archive (ustar) in an age file.
//!
//! It is for the day when nothing else is left, so `age` and `tar` alone open it.

use std::io::{self, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use holdfast_types::Timestamp;

use crate::error::WriteError;
use crate::keys::{EncryptionKeys, Recipient};

const BLOCK: usize = 512;

/// A file of a bundle.
pub struct BundledFile {
    /// Its relative path.
    pub name: String,
    /// Its permissions.
    pub mode: u32,
    /// Its bytes.
    pub content: Vec<u8>,
}

impl std::fmt::Debug for BundledFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BundledFile").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Writes a bundle. Errors: there is no recipient, a name is too long, or the output's.
pub fn bundle(
    out: &mut impl Write,
    recipients: Vec<Recipient>,
    files: &[BundledFile],
    now: Timestamp,
) -> Result<(), WriteError> {
    let headers = headers_of(files, now)?;
    let mut out = EncryptionKeys { recipients, sealer: None }.encrypt(None, out)?;
    write_tar(&mut out, &headers, files)?;
    Ok(out.finish()?.flush()?)
}

/// Returns files without secrets as an unencrypted `.tar.gz`. Errors: a name is too long.
pub fn tar_gz(files: &[BundledFile], now: Timestamp) -> Result<Vec<u8>, WriteError> {
    let mut out = GzEncoder::new(Vec::new(), Compression::default());
    write_tar(&mut out, &headers_of(files, now)?, files)?;
    Ok(out.finish()?)
}

fn headers_of(files: &[BundledFile], now: Timestamp) -> Result<Vec<[u8; BLOCK]>, WriteError> {
    files.iter().map(|file| header(file, now)).collect()
}

fn write_tar(
    out: &mut impl Write,
    headers: &[[u8; BLOCK]],
    files: &[BundledFile],
) -> io::Result<()> {
    for (header, file) in headers.iter().zip(files) {
        out.write_all(header)?;
        out.write_all(&file.content)?;
        let length = file.content.len();
        out.write_all(&[0; BLOCK][..length.next_multiple_of(BLOCK) - length])?;
    }
    out.write_all(&[0; 2 * BLOCK])
}

fn header(file: &BundledFile, now: Timestamp) -> Result<[u8; BLOCK], WriteError> {
    let (folder, name) = file.name.rsplit_once('/').unwrap_or(("", &file.name));
    if name.len() > 100 || folder.len() > 155 {
        return Err(WriteError::LongName(file.name.clone()));
    }
    // Mode, owner, group, size and time in octal, a blank checksum, and the type of a file.
    let (mode, size, time) = (file.mode & 0o777, file.content.len(), now.0 / 1000);
    let numbers = format!("{mode:07o}\0{0:07o}\0{0:07o}\0{size:011o}\0{time:011o}\0        0", 0);
    let mut block = [0; BLOCK];
    for (at, text) in
        [(0, name), (100, numbers.as_str()), (257, "ustar"), (263, "00"), (345, folder)]
    {
        block[at..at + text.len()].copy_from_slice(text.as_bytes());
    }
    let sum: u32 = block.iter().map(|byte| u32::from(*byte)).sum();
    block[148..155].copy_from_slice(format!("{sum:06o}\0").as_bytes());
    Ok(block)
}
