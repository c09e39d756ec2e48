//! A login to a database server, and a query for its replication role.
//!
//! A rejected login or a missing privilege is an abstention. It says nothing about the server's health, and a changed
//! password must not cause a failover.

mod mysql;
mod postgres;
mod progress;
mod redis;

use std::time::Duration;

use holdfast_failover::sample::{EndpointRole, FailureKind, Phase};
use holdfast_types::spec::{DatabaseCheck, DatabaseEngine, Endpoint, TlsOptions};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::Instant;

use self::progress::ReplicationPosition;
pub(crate) use self::progress::ReplicationTracker;
use crate::attribution::{Step, Stop, failed, misconfigured};
use crate::connect::broken;
use crate::exchange::Stream;
use crate::prober::{ProbeContext, ProbeSpec};

/// Most bytes that one probe accepts from a server.
const READ_LIMIT: usize = 64 * 1024;

/// What a server reports about its replication.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Replication {
    Primary,
    /// A standby that replicates with this delay.
    Behind(Duration),
    /// A standby that does not replicate.
    Broken,
}

/// What a healthy server reports.
struct ReplicationReport {
    replication: Replication,
    /// Its position in each replication log that can be compared between servers.
    positions: Vec<ReplicationPosition>,
}

pub(crate) async fn probe(
    course: &mut ProbeContext<'_>,
    endpoint: &Endpoint,
    check: &DatabaseCheck,
) -> Step {
    let tcp = course.connect(&endpoint.address, check.port.unwrap_or(endpoint.port)).await?;
    course.trace.enter(Phase::FirstByte);
    let asked = Instant::now();
    let report = match check.engine {
        DatabaseEngine::Postgres => postgres::probe(course, tcp, check).await,
        DatabaseEngine::Mysql => mysql::probe(course, tcp, check).await,
        DatabaseEngine::Redis => redis::probe(course, tcp, check).await,
    }?;
    let replication = match check.max_lag {
        Some(max_lag) => {
            track_replication_lag(&course.net.progress, course.spec, report, asked, max_lag).await
        }
        None => report.replication,
    };
    let role = match replication {
        Replication::Primary => EndpointRole::Primary,
        Replication::Behind(lag) => {
            course.trace.note(|| format!("replication is {} ms behind", lag.as_millis()));
            if check.max_lag.is_some_and(|most| lag > most) {
                EndpointRole::Lagging
            } else {
                EndpointRole::Standby
            }
        }
        Replication::Broken => {
            course.trace.note(|| "replication is not running".to_owned());
            EndpointRole::Lagging
        }
    };
    course.trace.role = Some(role);
    Ok(())
}

/// Records a primary's positions, or raises a standby's lag to the time by which it trails them.
async fn track_replication_lag(
    progress: &ReplicationTracker,
    spec: &ProbeSpec,
    report: ReplicationReport,
    asked: Instant,
    max_lag: Duration,
) -> Replication {
    let mut replication = report.replication;
    for position in report.positions {
        match &mut replication {
            Replication::Primary => progress.record(spec, position, max_lag).await,
            Replication::Behind(lag) => *lag = progress.lag(spec, position, asked).await.max(*lag),
            Replication::Broken => {}
        }
    }
    replication
}

/// A connection that yields at most [`READ_LIMIT`] bytes.
struct Connection {
    stream: BufReader<Box<dyn Stream>>,
    left: usize,
}

impl Connection {
    async fn open(
        course: &mut ProbeContext<'_>,
        tcp: TcpStream,
        tls: Option<&TlsOptions>,
    ) -> Step<Self> {
        let stream: Box<dyn Stream> = match tls {
            Some(options) => Box::new(course.start_tls(tcp, options).await?),
            None => Box::new(tcp),
        };
        course.trace.enter(Phase::Body);
        course.trace.wait_for("the login and the replication role query");
        Ok(Self { stream: BufReader::new(stream), left: READ_LIMIT })
    }

    async fn read(&mut self, count: usize) -> Step<Vec<u8>> {
        self.left = self.left.checked_sub(count).ok_or_else(malformed)?;
        let mut bytes = vec![0; count];
        self.stream.read_exact(&mut bytes).await.map_err(|error| broken(Phase::Body, &error))?;
        Ok(bytes)
    }

    /// Sends a request. If the server has closed the connection, the next read reports that, with its reason.
    async fn send(&mut self, bytes: &[u8]) -> Step {
        let sent = async {
            self.stream.write_all(bytes).await?;
            self.stream.flush().await
        };
        match sent.await.map_err(|error| broken(Phase::Send, &error)) {
            Err(Stop::Fail(failure)) if failure.kind == FailureKind::Reset => Ok(()),
            other => other,
        }
    }

    /// Sends the protocol's last message and closes. Errors no longer change the result.
    async fn close(mut self, last: &[u8]) {
        if self.send(last).await.is_ok() {
            drop(self.stream.shutdown().await);
        }
    }
}

/// Removes the first bytes of a message, and returns them.
fn take<'a>(rest: &mut &'a [u8], count: usize) -> Step<&'a [u8]> {
    rest.split_off(..count).ok_or_else(malformed)
}

/// Returns a server's text as one printable line.
fn printable(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).replace(char::is_control, " ")
}

fn number(text: &str) -> Step<u64> {
    text.parse().map_err(|_| malformed())
}

fn malformed() -> Stop {
    failed(Phase::Body, FailureKind::Protocol, "the response is too long or uses another protocol")
}

fn lacks_tls() -> Stop {
    failed(Phase::Tls, FailureKind::Protocol, "the server does not offer TLS")
}

fn unhealthy(detail: impl Into<String>) -> Stop {
    failed(Phase::Assert, FailureKind::Status, detail)
}

fn unwritable_error(detail: impl Into<String>) -> Stop {
    failed(Phase::Assert, FailureKind::Unwritable, detail)
}

fn awaiting_standby_error(detail: impl Into<String>) -> Stop {
    failed(Phase::Assert, FailureKind::AwaitsStandby, detail)
}

fn overloaded_error(detail: impl Into<String>) -> Stop {
    failed(Phase::Assert, FailureKind::Overloaded, detail)
}
