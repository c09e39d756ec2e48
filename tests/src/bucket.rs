//! An S3 server: moto's, behind a proxy that checks signatures and plays faults.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result};

use crate::binary::workspace;
use crate::lab::{Host, Lab};
use crate::poll;
use crate::process::Process;

const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 45);
/// Time for the start of Python with moto, on a busy machine as well.
const START: Duration = Duration::from_secs(90);
/// The secret of the key `holdfast`.
pub const BUCKET_SECRET: &str = "hunter2hunter2";

/// A server with the bucket `kept`.
#[derive(Debug)]
pub struct BucketServer {
    /// Its machine.
    pub host: Host,
    /// Where it listens.
    pub address: SocketAddr,
    /// A file with credentials that it accepts.
    pub credentials: PathBuf,
    dir: PathBuf,
    _process: Process,
}

impl BucketServer {
    /// Starts it, and waits until it listens.
    pub fn start(lab: &mut Lab, dir: &Path) -> Result<Self> {
        let (host, dir) = (lab.host("bucket", ADDRESS)?, dir.join("bucket"));
        fs::create_dir(&dir)?;
        let credentials = dir.join("credentials");
        let keys = format!("aws_access_key_id = holdfast\naws_secret_access_key = {BUCKET_SECRET}");
        fs::write(&credentials, format!("[default]\n{keys}\n"))?;
        let mut python = host.command(workspace().join("target/venv/bin/python"));
        // The folder of the fixtures has a `site.py`, which is not Python's.
        python.arg("-I").arg(workspace().join("tests/fixtures/bucket.py"));
        python.arg(ADDRESS.to_string()).arg(&dir);
        let process = Process::start("bucket.py", &mut python, &dir.join("log"))?;
        let port = poll::until("the port of the bucket", START, || {
            Ok(fs::read_to_string(dir.join("port")).with_context(|| process.said())?.parse()?)
        })?;
        Ok(Self { host, address: (ADDRESS, port).into(), credentials, dir, _process: process })
    }

    /// Plays a fault of `bucket.py` from now on; none if it is empty.
    pub fn play(&self, fault: &str) -> Result<()> {
        fs::write(self.dir.join("next"), fault)?;
        if self.holds_a_request() {
            fs::remove_file(self.dir.join("waits"))?;
        }
        Ok(fs::rename(self.dir.join("next"), self.dir.join("fault"))?)
    }

    /// Whether the present fault has left a request without an answer.
    pub fn holds_a_request(&self) -> bool {
        self.dir.join("waits").exists()
    }

    /// The number of uploads in parts that are neither complete nor aborted.
    pub fn open_uploads(&self) -> Result<usize> {
        Ok(self.host.http(self.address, "/uploads")?.1.matches("<UploadId>").count())
    }
}
