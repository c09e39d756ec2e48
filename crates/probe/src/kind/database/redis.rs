//! Redis: `AUTH`, `PING` and `INFO replication` in RESP2.

use std::time::Duration;

use holdfast_types::spec::DatabaseCheck;
use tokio::net::TcpStream;

use super::{Connection, Replication, malformed, misconfigured, number, printable, unhealthy};
use crate::prober::ProbeContext;
use crate::trace::{Step, Stop};

/// Seconds for which an idle master is silent, by the default of `repl-ping-replica-period`.
const PING_PERIOD: u64 = 10;

/// The last value of a reply, or the server's error.
type Reply = Result<String, String>;

pub(super) async fn probe(
    course: &mut ProbeContext<'_>,
    tcp: TcpStream,
    check: &DatabaseCheck,
) -> Step<Replication> {
    let mut connection = Connection::open(course, tcp, check.tls.as_ref()).await?;
    log_in(&mut connection, check).await?;
    let found = replication(&mut connection).await;
    // Redis prefers a plain close to QUIT.
    connection.close(&[]).await;
    found
}

async fn log_in(connection: &mut Connection, check: &DatabaseCheck) -> Step {
    let words = match (check.user.as_deref(), check.password.as_deref()) {
        (None, None) => return Ok(()),
        (None, Some(password)) => vec!["AUTH", password],
        (Some(user), password) => vec!["AUTH", user, password.unwrap_or_default()],
    };
    match call(connection, &words).await? {
        Ok(_) => Ok(()),
        Err(error) if error.starts_with("ERR max number of clients") => Err(unhealthy(error)),
        // The server's text may quote the password.
        Err(_) => Err(misconfigured("the server rejects the user or password")),
    }
}

async fn replication(connection: &mut Connection) -> Step<Replication> {
    // Unlike INFO, PING fails while the server loads its data or cannot save it.
    if let Err(error) = call(connection, &["PING"]).await?
        && !error.starts_with("MASTERDOWN")
    {
        return Err(server_error(error));
    }
    let info = call(connection, &["INFO", "replication"]).await?.map_err(server_error)?;
    match (field(&info, "role"), field(&info, "master_link_status")) {
        (Some("master"), _) => {}
        (Some("slave"), Some("up")) => {
            let silence = number(field(&info, "master_last_io_seconds_ago").unwrap_or_default())?;
            return Ok(Replication::Behind(Duration::from_secs(
                silence.saturating_sub(PING_PERIOD),
            )));
        }
        (Some("slave"), _) => return Ok(Replication::Broken),
        _ => return Err(malformed()),
    }
    // The field exists only if the master requires at least one replica.
    if let Some(good) = field(&info, "min_slaves_good_slaves") {
        let setting = call(connection, &["CONFIG", "GET", "min-replicas-to-write"]).await?;
        let required: u64 = setting.ok().and_then(|text| text.parse().ok()).unwrap_or(1);
        if number(good)? < required {
            return Err(unhealthy(format!(
                "writes are refused: {good} of {required} required replicas are in sync"
            )));
        }
    }
    Ok(Replication::Primary)
}

fn field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.split_whitespace().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}

fn server_error(error: String) -> Stop {
    let denials = ["NOAUTH", "NOPERM", "ERR unknown command"];
    if denials.iter().any(|start| error.starts_with(*start)) {
        misconfigured(error)
    } else {
        unhealthy(error)
    }
}

async fn call(connection: &mut Connection, words: &[&str]) -> Step<Reply> {
    let mut request = format!("*{}\r\n", words.len());
    for word in words {
        request += &format!("${}\r\n{word}\r\n", word.len());
    }
    connection.send(request.as_bytes()).await?;
    let (mut pending, mut last) = (1_u64, String::new());
    while pending > 0 {
        pending -= 1;
        let mut line = connection.read(3).await?;
        while !line.ends_with(b"\r\n") {
            let next = connection.read(1).await?;
            line.extend(next);
        }
        let text = printable(&line[1..line.len() - 2]);
        match line[0] {
            b'+' => last = text,
            b'-' => return Ok(Err(text)),
            b'*' => pending = pending.saturating_add(number(&text)?),
            b'$' => {
                let length: usize = text.parse().map_err(|_| malformed())?;
                last = printable(&connection.read(length).await?);
                connection.read(2).await?;
            }
            _ => return Err(malformed()),
        }
    }
    Ok(Ok(last))
}
