//! One nginx, on one port of all addresses of a site. Its responses contain the site's region.

use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result};
use holdfast_tests::lab::Host;
use holdfast_tests::poll;
use holdfast_tests::process::{Process, run, tail};
use rustix::process::{Pid, Signal, kill_process_group};

use super::services::README_ZONE;
use super::site::Site;

/// The CA of the web servers, in the deployment's directory.
pub(crate) const CA_FILE: &str = "web-ca.pem";
pub(crate) const HTTPS: u16 = 443;
const START_LIMIT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Nginx {
    pub port: u16,
    host: Host,
    dir: PathBuf,
    master: Option<Process>,
}

impl Nginx {
    /// Starts a server with enough connections for this many services.
    pub(super) fn create(site: &Site, parent: &Path, port: u16, services: usize) -> Result<Self> {
        let dir = parent.join(format!("nginx-{}-{port}", site.location.region));
        std::fs::create_dir_all(dir.join("errors"))?;
        let mut listen = port.to_string();
        let mut certificate = "";
        if port == HTTPS {
            listen.push_str(" ssl");
            certificate = "ssl_certificate ../web.pem; ssl_certificate_key ../web.key;";
        }
        let config = include_str!("nginx.conf")
            .replace("@CONNECTIONS@", &(128 + 8 * services).to_string())
            .replace("@CERTIFICATE@", certificate)
            .replace("@LISTEN@", &listen)
            .replace("@DIR@", &dir.to_string_lossy())
            .replace("@REGION@", site.location.region);
        std::fs::write(dir.join("nginx.conf"), config)?;
        let mut nginx = Self { port, host: site.host.clone(), dir, master: None };
        nginx.start()?;
        Ok(nginx)
    }

    /// Starts the server, and waits until it listens.
    pub(crate) fn start(&mut self) -> Result<()> {
        let log = self.dir.join("log");
        // Linux divides processor time among sessions. In this program's session, all servers
        // together would get one agent's share, and miss the probes' timeout on a busy machine.
        // The new session is also the process group that `signal_all` signals.
        let mut command = self.host.command("setsid");
        command.args(["nginx", "-e", "stderr", "-c", "nginx.conf", "-p"]).arg(&self.dir);
        self.master = Some(Process::start("nginx", &mut command, &log)?);
        let connect = || Ok(TcpStream::connect((Ipv4Addr::LOCALHOST, self.port))?);
        let listening = self.host.inside(|| poll::until("starting nginx", START_LIMIT, connect));
        listening.map(drop).with_context(|| tail(&log))
    }

    pub(crate) fn kill(&mut self) -> Result<()> {
        self.signal_all(Signal::KILL)?;
        self.master = None;
        Ok(())
    }

    /// Stops the processes. The kernel still accepts connections.
    pub(crate) fn freeze(&self) -> Result<()> {
        self.signal_all(Signal::STOP)
    }

    pub(crate) fn reload(&self) -> Result<()> {
        self.master()?.signal(Signal::HUP)
    }

    /// Answers this share of requests with 503, in steps of 10%.
    pub(crate) fn fail_requests(&self, percent: u8) -> Result<()> {
        for tenth in 0..percent / 10 {
            std::fs::write(self.dir.join(format!("errors/{tenth}")), "")?;
        }
        Ok(())
    }

    fn master(&self) -> Result<&Process> {
        self.master.as_ref().context("nginx is not running")
    }

    fn signal_all(&self, signal: Signal) -> Result<()> {
        let group = Pid::from_raw(self.master()?.id().try_into()?).context("nginx has no PID")?;
        Ok(kill_process_group(group, signal)?)
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        // A fault may have killed it already.
        drop(self.kill());
    }
}

/// Creates a CA, and a certificate for the names in the README's zone.
pub(super) fn create_certificates(dir: &Path) -> Result<()> {
    let request = "openssl req -x509 -days 365 -noenc -newkey ec -pkeyopt ec_paramgen_curve:P-256";
    let script = format!(
        "{request} -subj /CN=gameday -keyout web-ca.key -out {CA_FILE}
         {request} -subj /CN=web -keyout web.key -out web.pem -CA {CA_FILE} -CAkey web-ca.key \
           -addext basicConstraints=CA:FALSE -addext 'subjectAltName=DNS:*.{README_ZONE}'"
    );
    run(Command::new("sh").args(["-ec", &script]).current_dir(dir))?.ok().map(drop)
}
