//! PostgreSQL: a login and one simple query, in version 3 of the frontend/backend protocol.

mod errors;

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use holdfast_failover::sample::{AbstentionKind, FailureKind, Phase};
use holdfast_types::spec::DatabaseCheck;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use self::errors::server_error;
use super::{
    Connection, Replication, ReplicationPosition, ReplicationReport, awaiting_standby_error,
    lacks_tls, malformed, misconfigured, number, overloaded_error, printable, unhealthy,
    unwritable_error,
};
use crate::attribution::{Step, Stop, abstained};
use crate::connect::broken;
use crate::prober::ProbeContext;

const ROLE_QUERY: &str = include_str!("postgres.sql");
const DISK_TEST: &str = include_str!("postgres/disk_test.sql");
const WAL_QUERY: &str = include_str!("postgres/wal.sql");

const AUTH_OK: u32 = 0;
const AUTH_CLEARTEXT: u32 = 3;
const AUTH_MD5: u32 = 5;
const AUTH_SASL: u32 = 10;

pub(super) async fn probe(
    course: &mut ProbeContext<'_>,
    mut tcp: TcpStream,
    check: &DatabaseCheck,
) -> Step<ReplicationReport> {
    if check.tls.is_some() {
        let mut request = BytesMut::new();
        frontend::ssl_request(&mut request);
        tcp.write_all(&request).await.map_err(|error| broken(Phase::Send, &error))?;
        match tcp.read_u8().await.map_err(|error| broken(Phase::FirstByte, &error))? {
            b'S' => {}
            b'E' => return Err(cannot_fork_error()),
            _ => return Err(lacks_tls()),
        }
    }
    let mut connection = Connection::open(course, tcp, check.tls.as_ref()).await?;
    log_in(&mut connection, check).await?;
    let tests_writes = course.net.are_write_tests_enabled();
    let rows = query(&mut connection, tests_writes).await;
    let mut terminate = BytesMut::new();
    frontend::terminate(&mut terminate);
    connection.close(&terminate).await;
    let (role, wal) = rows?;
    if let Some(WalState { end, is_awaited: true }) = wal
        && tests_writes
        && course.net.progress.has_stalled(course.spec, end.offset).await
    {
        return Err(unwritable_error(
            "the server cannot write: its disk does not complete a WAL write",
        ));
    }
    Ok(ReplicationReport {
        replication: judge(&role)?,
        positions: wal.iter().map(|wal| wal.end).collect(),
    })
}

/// The state of a server's write-ahead log.
#[derive(Debug, Clone, Copy)]
struct WalState {
    end: ReplicationPosition,
    /// Whether a process waits to write or flush it.
    is_awaited: bool,
}

impl WalState {
    fn parse(row: &str) -> Option<Self> {
        let values: Vec<&str> = row.split('|').collect();
        let [system, timeline, offset, waits] = values[..] else { return None };
        let end = ReplicationPosition {
            log: u64::from_str_radix(system, 16).ok()?,
            timeline: u64::from_str_radix(timeline, 16).ok()?,
            offset: offset.parse().ok()?,
        };
        Some(Self { end, is_awaited: waits == "t" })
    }
}

fn cannot_fork_error() -> Stop {
    overloaded_error("the server cannot start a process for the connection")
}

fn encode(write: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> Step<BytesMut> {
    let mut message = BytesMut::new();
    write(&mut message).map_err(|error| misconfigured(error.to_string()))?;
    Ok(message)
}

/// Returns the body of the next message of these types, and skips others. Errors: the server sends one.
async fn receive(connection: &mut Connection, wanted: &[u8]) -> Step<Vec<u8>> {
    loop {
        let head = connection.read(5).await?;
        // "could not fork" is sent without a length.
        if head == b"Ecoul" {
            return Err(cannot_fork_error());
        }
        let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]) as usize;
        let body = connection.read(length.checked_sub(4).ok_or_else(malformed)?).await?;
        if head[0] == b'E' {
            return Err(server_error(&body));
        }
        if wanted.contains(&head[0]) {
            return Ok(body);
        }
    }
}

/// Returns the code and the data of the next authentication message.
async fn challenge(connection: &mut Connection) -> Step<(u32, Vec<u8>)> {
    let body = receive(connection, b"R").await?;
    let (code, data) = body.split_first_chunk::<4>().ok_or_else(malformed)?;
    Ok((u32::from_be_bytes(*code), data.to_vec()))
}

async fn log_in(connection: &mut Connection, check: &DatabaseCheck) -> Step {
    let user = check.user.as_deref().unwrap_or_default();
    let database = check.database.as_deref().unwrap_or("postgres");
    let parameters =
        [("user", user), ("database", database), ("application_name", "holdfast-probe")];
    let startup = encode(|out| frontend::startup_message(parameters, out))?;
    connection.send(&startup).await?;
    let (method, data) = challenge(connection).await?;
    let response = match (method, check.password.as_deref()) {
        (AUTH_OK, _) => return Ok(()),
        (_, None) => return Err(misconfigured("the server requires a password")),
        (AUTH_SASL, Some(password)) => return scram(connection, password).await,
        (AUTH_MD5, Some(password)) => {
            let salt = data.first_chunk::<4>().ok_or_else(malformed)?;
            md5_hash(user.as_bytes(), password.as_bytes(), *salt)
        }
        (AUTH_CLEARTEXT, Some(password)) if check.tls.is_some() => password.to_owned(),
        _ => {
            return Err(misconfigured(
                "the login method must be scram-sha-256, md5, or password with tls",
            ));
        }
    };
    let message = encode(|out| frontend::password_message(response.as_bytes(), out))?;
    connection.send(&message).await
}

async fn scram(connection: &mut Connection, password: &str) -> Step {
    let mut scram = ScramSha256::new(password.as_bytes(), ChannelBinding::unsupported());
    let first = encode(|out| frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), out))?;
    connection.send(&first).await?;
    let (_, data) = challenge(connection).await?;
    // Key derivation takes milliseconds, which would count against other probes.
    let derived = tokio::task::spawn_blocking(move || scram.update(&data).map(|()| scram)).await;
    let derived =
        derived.map_err(|error| abstained(AbstentionKind::Resources, error.to_string()))?;
    let mut scram = derived.map_err(|error| misconfigured(error.to_string()))?;
    let proof = encode(|out| frontend::sasl_response(scram.message(), out))?;
    connection.send(&proof).await?;
    let (_, data) = challenge(connection).await?;
    scram.finish(&data).map_err(|_| unhealthy("the server's SCRAM signature is wrong"))
}

/// Returns the row about the role, and the state of the WAL if the user may read it.
async fn query(
    connection: &mut Connection,
    tests_writes: bool,
) -> Step<(String, Option<WalState>)> {
    receive(connection, b"Z").await?;
    let disk_test = if tests_writes { DISK_TEST } else { "" };
    let statements = [ROLE_QUERY, disk_test, WAL_QUERY].concat();
    let message = encode(|out| frontend::query(&statements, out))?;
    connection.send(&message).await?;
    let role = read_next_row_value(connection).await?.ok_or_else(malformed)?;
    let mut wal = None;
    loop {
        match read_next_row_value(connection).await {
            Ok(Some(row)) => wal = WalState::parse(&row),
            Err(Stop::Fail(failure)) if failure.kind != FailureKind::Status => {
                // Commits that wait for a standby come first, because a detach may release them.
                return Err(match judge(&role) {
                    Err(waiting @ Stop::Fail(_)) => waiting,
                    _ => Stop::Fail(failure),
                });
            }
            // The role is known, even if the server does not allow the later statements.
            Ok(None) | Err(_) => return Ok((role, wal)),
        }
    }
}

/// Returns the only value of the next row; `None` after the last statement.
async fn read_next_row_value(connection: &mut Connection) -> Step<Option<String>> {
    let body = receive(connection, b"DZ").await?;
    // In a row, the number of columns and the value's length come first. `ReadyForQuery` has one byte.
    Ok(body.get(6..).map(printable))
}

fn judge(row: &str) -> Step<Replication> {
    let values: Vec<&str> = row.splitn(6, '|').collect();
    let [privileged, in_recovery, lag, waits, connected, names] = values[..] else {
        return Err(malformed());
    };
    if privileged != "t" {
        return Err(misconfigured("the user cannot see replication; grant it pg_monitor"));
    }
    match (in_recovery, lag) {
        ("t", "") => return Ok(Replication::Broken),
        ("t", _) => return Ok(Replication::Behind(Duration::from_millis(number(lag)?))),
        _ => {}
    }
    let required = required_standbys(names);
    if number(connected)? < required {
        return Err(awaiting_standby_error(format!(
            "commits hang: {connected} of {required} synchronous standbys are connected"
        )));
    }
    if waits == "t" {
        return Err(awaiting_standby_error(
            "commits hang: a synchronous standby does not acknowledge them",
        ));
    }
    Ok(Replication::Primary)
}

/// Returns how many standbys a value of `synchronous_standby_names` makes a commit wait for.
fn required_standbys(names: &str) -> u64 {
    let count = names.split_once('(').and_then(|(head, _)| head.split_whitespace().next_back());
    count.and_then(|count| count.parse().ok()).unwrap_or(u64::from(!names.trim().is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_primary_needs_all_its_synchronous_standbys() {
        for (names, required) in
            [("", 0), ("*", 1), ("a, b", 1), ("\"a(b|\"", 1), ("2(a,b)", 2), ("ANY 3 (*)", 3)]
        {
            for connected in 0..4 {
                let found = judge(&format!("t|f||f|{connected}|{names}"));
                assert_eq!(found.is_ok(), connected >= required, "{connected} of {names}");
            }
        }
        assert!(judge("t|f||t|1|*").is_err(), "a connected standby may hang");
    }
}
