//! The servers that are probed, and the exporter.

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use holdfast_tests::binary::workspace;
use holdfast_tests::cluster::LIMIT;
use holdfast_tests::lab::{Host, Lab};
use holdfast_tests::poll;
use holdfast_tests::process::{Process, run};

pub(super) const SERVERS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 21);
const OBSERVER: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 22);
/// A host that responds to ARP and receives nothing else.
const BLACK_HOLE: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 23);
/// Where the exporter listens, in the observer's namespace.
pub(super) const EXPORTER: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::LOCALHOST, 9115);

/// Each program, with a port on which it listens once it is ready.
const PROGRAMS: [(u16, &str); 5] = [
    (8451, "nginx -e stderr -p . -c nginx.conf"),
    (53, "named -g -n 1 -c named.conf"),
    (25, "/usr/bin/python3 -m aiosmtpd -n -l 0.0.0.0:25 --tlscert good.pem --tlskey good.key"),
    (
        26,
        "/usr/bin/python3 -m aiosmtpd -n -l 0.0.0.0:26 --tlscert expired.pem --tlskey expired.key",
    ),
    (27, "/usr/bin/python3 -m aiosmtpd -n -l 0.0.0.0:27"),
];

/// What a server does with each connection, where nginx cannot be configured to do it.
#[derive(Debug, Clone, Copy)]
enum Script {
    /// Reads a request, waits this many seconds, sends this and closes.
    Respond(u64, &'static str),
    /// Sends this, and waits until the client closes.
    Greet(&'static str),
}

const SCRIPTS: [(u16, Script); 7] = [
    (9001, Script::Respond(0, "HTTP/1.0 200 OK\r\n\r\nok")),
    (9002, Script::Respond(0, "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n")),
    (9003, Script::Respond(0, "HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n{\"status\":\"ok\"")),
    (9004, Script::Greet("SSH-2.0-Example banner\r\n")),
    (9005, Script::Greet("")),
    (9006, Script::Greet("login: ")),
    (9007, Script::Respond(6, "HTTP/1.1 204 No Content\r\n\r\n")),
];

/// Starts everything with its files in `dir`. Returns the observer's host, and the processes.
pub(super) fn start(lab: &mut Lab, dir: &Path) -> Result<(Host, Vec<Process>)> {
    let (servers, observer) = (lab.host("servers", SERVERS)?, lab.host("observer", OBSERVER)?);
    lab.host("hole", BLACK_HOLE)?;
    lab.cut_one_way(OBSERVER, BLACK_HOLE)?;
    for entry in fs::read_dir(workspace().join("tests/tests/netns/blackbox"))? {
        let entry = entry?;
        fs::copy(entry.path(), dir.join(entry.file_name()))?;
    }
    run(Command::new("sh").arg("setup.sh").current_dir(dir))?.ok()?;
    for (port, script) in SCRIPTS {
        let listener = servers.inside(|| Ok(TcpListener::bind((SERVERS, port))?))?;
        std::thread::spawn(move || accept(&listener, script));
    }
    let exporter = format!(
        "prometheus-blackbox-exporter --config.file=modules.yml --web.listen-address={EXPORTER}"
    );
    let mut running = vec![launch(&observer, dir, &exporter, EXPORTER.into())?];
    for (port, line) in PROGRAMS {
        running.push(launch(&servers, dir, line, (SERVERS, port).into())?);
    }
    Ok((observer, running))
}

/// Returns a command that runs its arguments in `dir`, and resolves names through the DNS server.
pub(super) fn command(host: &Host, dir: &Path) -> Command {
    // `ip netns exec` gives each command its own mount namespace.
    let script = r#"mount --bind resolv.conf /etc/resolv.conf && exec "$@""#;
    let mut command = host.command("sh");
    command.args(["-c", script, "sh"]).current_dir(dir);
    command
}

/// Starts a command line, and waits until it accepts connections.
fn launch(host: &Host, dir: &Path, line: &str, address: SocketAddr) -> Result<Process> {
    let mut command = command(host, dir);
    command.args(line.split(' '));
    let process = Process::start(line, &mut command, &dir.join(format!("{}.log", address.port())))?;
    let connect = || host.inside(|| Ok(TcpStream::connect(address).map(drop)?));
    poll::until(line, LIMIT, connect).map_err(|error| error.context(process.said()))?;
    Ok(process)
}

fn accept(listener: &TcpListener, script: Script) {
    for stream in listener.incoming().flatten() {
        std::thread::spawn(move || serve(stream, script));
    }
}

fn serve(mut stream: TcpStream, script: Script) -> io::Result<()> {
    match script {
        Script::Respond(seconds, response) => {
            // Unread bytes would turn the close into a reset.
            let (mut request, mut byte) = (Vec::new(), [0]);
            while !request.ends_with(b"\r\n\r\n") {
                stream.read_exact(&mut byte)?;
                request.extend(byte);
            }
            poll::pause(Duration::from_secs(seconds));
            stream.write_all(response.as_bytes())
        }
        Script::Greet(greeting) => {
            stream.write_all(greeting.as_bytes())?;
            io::copy(&mut stream, &mut io::sink()).map(drop)
        }
    }
}
