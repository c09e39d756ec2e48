//! Monitors free space in the data directory and warns before it runs out.

use std::io;
use std::path::Path;

use rustix::fs::statvfs;

/// With a smaller part free than one in so many, people are told.
const LEAST_PART: u64 = 10;
/// No disk with more free than this counts as nearly full, however large it is.
const ENOUGH: u64 = 1 << 30;
/// Nor one that takes so many more files.
const ENOUGH_INODES: u64 = 10_000;

/// The room of a disk, in bytes and in inodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Disk {
    free: u64,
    size: u64,
    free_inodes: u64,
    /// 0 where the file system counts none.
    inodes: u64,
}

impl Disk {
    /// The disk that this directory is on. Errors: it cannot be read.
    pub(crate) fn of(directory: &Path) -> io::Result<Self> {
        let disk = statvfs(directory)?;
        Ok(Self {
            free: disk.f_bavail * disk.f_frsize,
            size: disk.f_blocks * disk.f_frsize,
            free_inodes: disk.f_favail,
            inodes: disk.f_files,
        })
    }

    /// What is wrong where it is nearly full.
    pub(crate) fn problem(self) -> Option<String> {
        let Self { free, size, free_inodes, inodes } = self;
        if free < ENOUGH.min(size / LEAST_PART) {
            let (free, size) = (free >> 20, size >> 20);
            return Some(format!("{free} of {size} MiB are free; a full disk refuses changes"));
        }
        (free_inodes < ENOUGH_INODES.min(inodes / LEAST_PART)).then(|| {
            format!("{free_inodes} of {inodes} inodes are free (df -i); without one, an agent cannot restart")
        })
    }

    /// Shows it to whoever reads the metrics next.
    pub(crate) fn measure(self) {
        metrics::gauge!("holdfast_data_disk_free_bytes").set(self.free as f64);
        metrics::gauge!("holdfast_data_disk_size_bytes").set(self.size as f64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_is_nearly_full_is_told_of_and_a_large_one_later() {
        for (free, size, told) in [
            (1, 12, true),
            (2, 12, false),
            (0, 12, true),
            (1023, 90_000, true),
            (1024, 90_000, false),
        ] {
            let disk = Disk { free: free << 20, size: size << 20, free_inodes: 0, inodes: 0 };
            assert_eq!(disk.problem().is_some(), told, "{free} of {size}");
        }
    }

    #[test]
    fn so_is_one_that_takes_few_more_files() {
        for (free_inodes, inodes, told) in [
            (0, 12, true),
            (1, 12, false),
            (9_999, 900_000, true),
            (10_000, 900_000, false),
            (0, 0, false),
        ] {
            let disk = Disk { free: 1 << 40, size: 1 << 40, free_inodes, inodes };
            assert_eq!(disk.problem().is_some(), told, "{free_inodes} of {inodes}");
        }
    }
}
