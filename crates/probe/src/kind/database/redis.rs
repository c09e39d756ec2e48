//! Redis, Redis Cluster and Sentinel: `AUTH`, `PING` and `INFO` in RESP2.

use std::time::Duration;

use holdfast_types::spec::DatabaseCheck;
use tokio::net::TcpStream;

use super::{
    Connection, Replication, ReplicationReport, awaiting_standby_error, malformed, misconfigured,
    number, overloaded_error, printable, unhealthy, unwritable_error,
};
use crate::attribution::{Step, Stop};
use crate::prober::ProbeContext;

/// Seconds for which an idle master is silent, by the default of `repl-ping-replica-period`.
const PING_PERIOD: u64 = 10;
/// Milliseconds above `maxmemory` after which eviction has evidently found no keys.
const EVICTION_TIME: u64 = 5000;
/// Sections of `INFO` that not every server has. Redis 6 takes only one in each command.
const OPTIONAL_SECTIONS: [&str; 4] = ["cluster", "memory", "stats", "sentinel"];
/// Most masters for which a Sentinel's quorum is tested.
const MAX_MASTERS: usize = 4;
const TOO_MANY_CLIENTS: &str = "ERR max number of clients";

/// The last value of a reply, or the server's error.
type Reply = Result<String, String>;

pub(super) async fn probe(
    course: &mut ProbeContext<'_>,
    tcp: TcpStream,
    check: &DatabaseCheck,
) -> Step<ReplicationReport> {
    let mut connection = Connection::open(course, tcp, check.tls.as_ref()).await?;
    log_in(&mut connection, check).await?;
    let is_own_port = check.port.is_none_or(|port| port == course.spec.endpoint.port);
    let found =
        replication(&mut connection, is_own_port, course.net.are_write_tests_enabled()).await;
    // Redis prefers a plain close to QUIT.
    connection.close(&[]).await;
    // Pings pass down a chain of replicas, so their lag needs no positions.
    Ok(ReplicationReport { replication: found?, positions: Vec::new() })
}

async fn log_in(connection: &mut Connection, check: &DatabaseCheck) -> Step {
    let words = match (check.user.as_deref(), check.password.as_deref()) {
        (None, None) => return Ok(()),
        (None, Some(password)) => vec!["AUTH", password],
        (Some(user), password) => vec!["AUTH", user, password.unwrap_or_default()],
    };
    match call(connection, &words).await? {
        Ok(_) => Ok(()),
        Err(error) if error.starts_with(TOO_MANY_CLIENTS) || error.starts_with("DENIED") => {
            Err(server_error(error))
        }
        // The server's text may quote the password.
        Err(_) => Err(misconfigured("the server rejects the user or password")),
    }
}

/// Sends `PING` and `INFO` in one round trip, and returns the fields of all sections.
async fn fetch_info(connection: &mut Connection) -> Step<String> {
    let mut requests = encode(&["PING"]) + &encode(&["INFO", "replication"]);
    requests.extend(OPTIONAL_SECTIONS.map(|section| encode(&["INFO", section])));
    connection.send(requests.as_bytes()).await?;
    // Unlike INFO, PING fails while the server loads its data or cannot save it.
    if let Err(error) = receive(connection).await?
        && !error.starts_with("MASTERDOWN")
    {
        return Err(server_error(error));
    }
    let mut info = receive(connection).await?.map_err(server_error)?;
    for _ in OPTIONAL_SECTIONS {
        info.push(' ');
        info.extend(receive(connection).await?);
    }
    Ok(info)
}

async fn replication(
    connection: &mut Connection,
    is_own_port: bool,
    tests_writes: bool,
) -> Step<Replication> {
    let info = fetch_info(connection).await?;
    if field(&info, "sentinel_masters").is_some() {
        if !is_own_port {
            return Err(misconfigured(
                "the check's port belongs to a Sentinel, which cannot report the endpoint's \
                 role; remove port",
            ));
        }
        return check_sentinel(connection, &info).await.map(|()| Replication::Primary);
    }
    if field(&info, "cluster_enabled") == Some("1") {
        check_cluster(connection).await?;
    }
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
            return Err(awaiting_standby_error(format!(
                "writes are refused: {good} of {required} required replicas are in sync"
            )));
        }
    }
    // A replica holds the same data, so a failover would not help.
    if tests_writes && is_out_of_memory(&info) {
        return Err(overloaded_error("writes are refused: the server has reached maxmemory"));
    }
    Ok(Replication::Primary)
}

/// Fails a node whose cluster is down, if the user may run `CLUSTER INFO`.
async fn check_cluster(connection: &mut Connection) -> Step {
    match call(connection, &["CLUSTER", "INFO"]).await?.map_err(server_error) {
        Ok(cluster) if field(&cluster, "cluster_state") != Some("ok") => {
            Err(unhealthy("the node refuses queries: its cluster is down (CLUSTERDOWN)"))
        }
        Ok(_) | Err(Stop::Abstain(_)) => Ok(()),
        Err(failure) => Err(failure),
    }
}

/// Fails a Sentinel that is cut off from its peers, because it may name a former master.
async fn check_sentinel(connection: &mut Connection, info: &str) -> Step {
    let mut stop = unhealthy("the Sentinel monitors no master");
    for index in 0..MAX_MASTERS {
        let Some(master) = field(info, &format!("master{index}")) else { break };
        let name = master.split(',').find_map(|pair| pair.strip_prefix("name="));
        match call(connection, &["SENTINEL", "CKQUORUM", name.ok_or_else(malformed)?]).await? {
            Ok(_) => return Ok(()),
            Err(error) => stop = server_error(error),
        }
    }
    Err(stop)
}

fn is_out_of_memory(info: &str) -> bool {
    let value = |name| field(info, name).and_then(|text| text.parse::<u64>().ok()).unwrap_or(0);
    let used = value("used_memory").saturating_sub(value("mem_not_counted_for_evict"));
    let cannot_evict = field(info, "maxmemory_policy") == Some("noeviction")
        || value("current_eviction_exceeded_time") > EVICTION_TIME;
    let limit = value("maxmemory");
    limit > 0 && used > limit && cannot_evict
}

fn field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.split_whitespace().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}

fn server_error(error: String) -> Stop {
    match error.split(' ').next().unwrap_or_default() {
        "NOAUTH" | "NOPERM" | "DENIED" => misconfigured(error),
        "MISCONF" => unwritable_error(error),
        "BUSY" => overloaded_error(error),
        _ if error.starts_with("ERR unknown command") => misconfigured(error),
        _ if error.starts_with(TOO_MANY_CLIENTS) => overloaded_error(error),
        _ => unhealthy(error),
    }
}

fn encode(words: &[&str]) -> String {
    let mut request = format!("*{}\r\n", words.len());
    for word in words {
        request += &format!("${}\r\n{word}\r\n", word.len());
    }
    request
}

async fn call(connection: &mut Connection, words: &[&str]) -> Step<Reply> {
    connection.send(encode(words).as_bytes()).await?;
    receive(connection).await
}

async fn receive(connection: &mut Connection) -> Step<Reply> {
    let mut pending = 1_u64;
    let mut last = String::new();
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
