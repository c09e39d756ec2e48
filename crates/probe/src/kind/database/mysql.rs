//! MySQL and MariaDB: a login and up to three text queries, in version 4.1 of the client/server protocol.
//!
//! Servers block a host that abandons handshakes, but not one whose logins they deny. So a login that cannot succeed is
//! still completed, without the password.

mod variables;

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_failover::sample::Phase;
use holdfast_types::spec::DatabaseCheck;
use sha1::Sha1;
use sha2::{Digest, Sha256};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use self::variables::{SETTINGS, STATUS, Variables};
use super::{
    Connection, READ_LIMIT, Replication, ReplicationReport, awaiting_standby_error, lacks_tls,
    malformed, misconfigured, overloaded_error, printable, take, unhealthy, unwritable_error,
};
use crate::attribution::{Step, Stop};
use crate::connect::broken;
use crate::prober::ProbeContext;

/// `CLIENT_LONG_PASSWORD`, `CLIENT_PROTOCOL_41`, `CLIENT_SECURE_CONNECTION` and `CLIENT_PLUGIN_AUTH`.
const CAPABILITIES: u32 = 0x1 | 0x200 | 0x8000 | 0x8_0000;
const CLIENT_CONNECT_WITH_DB: u32 = 0x8;
const CLIENT_SSL: u32 = 0x800;
const UTF8MB4: u8 = 45;
const COM_QUIT: u8 = 1;
const COM_QUERY: u8 = 3;
const ER_PARSE_ERROR: u16 = 1064;
/// Most rows of a result; each replication channel has one.
const MAX_ROWS: usize = 64;
const NATIVE: &str = "mysql_native_password";
const CACHING_SHA2: &str = "caching_sha2_password";

/// Values by column name; NULL is an empty text.
type Row = BTreeMap<String, String>;

pub(super) async fn probe(
    course: &mut ProbeContext<'_>,
    mut tcp: TcpStream,
    check: &DatabaseCheck,
) -> Step<ReplicationReport> {
    let greeting = Greeting::read(&mut tcp).await?;
    let tls = check.tls.as_ref().filter(|_| greeting.offers_tls);
    if tls.is_some() {
        let request = packet(1, &login_header(check));
        tcp.write_all(&request).await.map_err(|error| broken(Phase::Send, &error))?;
    }
    let connection = Connection::open(course, tcp, tls).await?;
    let mut session = Session { connection, sequence: 1 + u8::from(tls.is_some()) };
    let found = if check.tls.is_some() && !greeting.offers_tls {
        let anonymous =
            DatabaseCheck { user: None, password: None, database: None, tls: None, ..*check };
        session.log_in(&anonymous, &greeting.nonce).await.map_err(|_| lacks_tls())?;
        Err(lacks_tls())
    } else {
        session.log_in(check, &greeting.nonce).await?;
        session.query_channels_and_variables().await
    };
    session.connection.close(&packet(0, &[COM_QUIT])).await;
    let (channels, variables) = found?;
    let replication = judge(&channels, &variables)?;
    if replication == Replication::Primary
        && course.net.are_write_tests_enabled()
        && let Some(commits) = variables.commit_count_if_awaiting_replica()?
        && course.net.progress.has_stalled(course.spec, commits).await
    {
        return Err(awaiting_standby_error(
            "commits hang: a semi-synchronous replica does not acknowledge them",
        ));
    }
    Ok(ReplicationReport { replication, positions: variables.replication_positions() })
}

struct Greeting {
    nonce: Vec<u8>,
    offers_tls: bool,
}

impl Greeting {
    /// Reads without a buffer, so that no plain byte is carried into a TLS session.
    async fn read(tcp: &mut TcpStream) -> Step<Self> {
        // The highest byte is the sequence number, which is 0.
        let length =
            tcp.read_u32_le().await.map_err(|error| broken(Phase::FirstByte, &error))? as usize;
        if length > READ_LIMIT {
            return Err(malformed());
        }
        let mut body = vec![0; length];
        tcp.read_exact(&mut body).await.map_err(|error| broken(Phase::Body, &error))?;
        let Some((10, mut rest)) = body.split_first() else { return Err(server_error(&body)) };
        let _version = terminated(&mut rest)?;
        // Connection id (4), nonce (8), filler (1), capabilities (2), other fields (16), nonce (12).
        let fixed = take(&mut rest, 43)?;
        let capabilities = u32::from(u16::from_le_bytes([fixed[13], fixed[14]]));
        Ok(Self {
            nonce: [&fixed[4..12], &fixed[31..]].concat(),
            offers_tls: capabilities & CLIENT_SSL != 0,
        })
    }
}

struct Session {
    connection: Connection,
    /// Sequence number of the next packet.
    sequence: u8,
}

impl Session {
    async fn receive(&mut self) -> Step<Vec<u8>> {
        let head = self.connection.read(4).await?;
        self.sequence = head[3].wrapping_add(1);
        self.connection.read(u32::from_le_bytes([head[0], head[1], head[2], 0]) as usize).await
    }

    async fn exchange(&mut self, body: &[u8]) -> Step<Vec<u8>> {
        let request = packet(self.sequence, body);
        self.connection.send(&request).await?;
        self.receive().await
    }

    async fn log_in(&mut self, check: &DatabaseCheck, nonce: &[u8]) -> Step {
        let password = check.password.as_deref().unwrap_or_default();
        let mut reply = self.exchange(&login(check, &scramble(NATIVE, password, nonce))).await?;
        let mut obstacle: Option<String> = None;
        loop {
            reply = match reply.as_slice() {
                [0, ..] => return Ok(()),
                // The account has another plugin.
                [0xfe, switch @ ..] => {
                    let mut rest = switch;
                    let plugin = terminated(&mut rest)?;
                    if plugin != NATIVE && plugin != CACHING_SHA2 {
                        obstacle = Some(format!("the login plugin {plugin} is not supported"));
                    }
                    let proof = scramble(&plugin, password, rest.get(..20).unwrap_or(rest));
                    self.exchange(&proof).await?
                }
                // The server's cache has the password.
                [1, 3] => self.receive().await?,
                // The server needs the password itself.
                [1, 4] if check.tls.is_some() => {
                    let plain = format!("{password}\0");
                    self.exchange(plain.as_bytes()).await?
                }
                [1, 4] => {
                    obstacle = Some(format!("{CACHING_SHA2} needs tls in the check"));
                    self.exchange(&[0]).await?
                }
                other => return Err(obstacle.map_or_else(|| server_error(other), misconfigured)),
            };
        }
    }

    /// Returns the rows of a statement; `None` if the server does not know its syntax.
    async fn query(&mut self, statement: &str) -> Step<Option<Vec<Row>>> {
        self.sequence = 0;
        let mut request = vec![COM_QUERY];
        request.extend_from_slice(statement.as_bytes());
        let first = self.exchange(&request).await?;
        match error_code(&first) {
            Some(ER_PARSE_ERROR) => return Ok(None),
            Some(_) => return Err(server_error(&first)),
            None => {}
        }
        let (mut names, mut rows) = (Vec::<String>::new(), Vec::<Row>::new());
        while let Some(column) = self.next_in_list().await? {
            // The name follows the catalog, the schema and two names of the table.
            names.extend(values(&column, 5)?.pop());
        }
        while let Some(row) = self.next_in_list().await? {
            // Each row copies the names, so the rows' own bytes do not bound the memory.
            if rows.len() == MAX_ROWS {
                return Err(malformed());
            }
            rows.push(names.iter().cloned().zip(values(&row, names.len())?).collect());
        }
        Ok(Some(rows))
    }

    /// Returns the next column or row; `None` at the end of their list.
    async fn next_in_list(&mut self) -> Step<Option<Vec<u8>>> {
        let body = self.receive().await?;
        match body.first().copied() {
            Some(0xfe) => Ok(None),
            Some(0xff) => Err(server_error(&body)),
            _ => Ok(Some(body)),
        }
    }

    /// Returns the replication channels and the variables.
    async fn query_channels_and_variables(&mut self) -> Step<(Vec<Row>, Variables)> {
        // A primary is asked too, so that a missing privilege shows before a failover.
        let channels = match self.query("SHOW REPLICA STATUS").await? {
            Some(rows) => rows,
            None => self.query("SHOW SLAVE STATUS").await?.ok_or_else(malformed)?,
        };
        let mut variables = Variables::default();
        variables.extend(self.query(SETTINGS).await?.ok_or_else(malformed)?);
        if variables.needs_status_query() {
            variables.extend(self.query(STATUS).await?.ok_or_else(malformed)?);
        }
        Ok((channels, variables))
    }
}

fn judge(channels: &[Row], variables: &Variables) -> Step<Replication> {
    if variables.is_galera() {
        let role = variables.galera_role()?;
        // A current node with a channel is also a replica of another cluster.
        if role == Replication::Broken || channels.is_empty() {
            return Ok(role);
        }
    }
    if variables.is_writable() {
        return Ok(Replication::Primary);
    }
    let lags: Option<Vec<Duration>> = channels.iter().map(lag).collect();
    Ok(lags.into_iter().flatten().max().map_or(Replication::Broken, Replication::Behind))
}

/// Returns the delay of a replication channel; `None` unless both its threads run.
fn lag(channel: &Row) -> Option<Duration> {
    let receives = channel.get("Replica_IO_Running").or(channel.get("Slave_IO_Running"))?;
    let seconds = channel.get("Seconds_Behind_Source").or(channel.get("Seconds_Behind_Master"))?;
    seconds.parse::<u64>().ok().filter(|_| receives == "Yes").map(Duration::from_secs)
}

fn packet(sequence: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = body.len().to_le_bytes()[..3].to_vec();
    bytes.push(sequence);
    bytes.extend_from_slice(body);
    bytes
}

/// Returns the start of the handshake response. By itself, it is the request for TLS.
fn login_header(check: &DatabaseCheck) -> Vec<u8> {
    let tls = if check.tls.is_some() { CLIENT_SSL } else { 0 };
    let database = if check.database.is_some() { CLIENT_CONNECT_WITH_DB } else { 0 };
    let mut bytes = (CAPABILITIES | tls | database).to_le_bytes().to_vec();
    bytes.extend((READ_LIMIT as u32).to_le_bytes());
    bytes.push(UTF8MB4);
    bytes.resize(32, 0);
    bytes
}

fn login(check: &DatabaseCheck, proof: &[u8]) -> Vec<u8> {
    let mut bytes = login_header(check);
    bytes.extend_from_slice(check.user.as_deref().unwrap_or_default().as_bytes());
    bytes.extend([0, proof.len() as u8]);
    bytes.extend_from_slice(proof);
    for text in check.database.as_deref().into_iter().chain([NATIVE]) {
        bytes.extend_from_slice(text.as_bytes());
        bytes.push(0);
    }
    bytes
}

/// Returns the proof of a password; an empty one without a password, or for an unknown plugin.
fn scramble(plugin: &str, password: &str, nonce: &[u8]) -> Vec<u8> {
    match plugin {
        _ if password.is_empty() => Vec::new(),
        NATIVE => masked::<Sha1>(password, nonce, &[]),
        CACHING_SHA2 => masked::<Sha256>(password, &[], nonce),
        _ => Vec::new(),
    }
}

/// Returns `H(password) XOR H(before, H(H(password)), after)`.
fn masked<H: Digest>(password: &str, before: &[u8], after: &[u8]) -> Vec<u8> {
    let once = H::digest(password);
    let twice = H::digest(once.as_slice());
    let mask = H::digest([before, twice.as_slice(), after].concat());
    once.iter().zip(mask.iter()).map(|(a, b)| a ^ b).collect()
}

/// Removes a text that ends with a zero byte, and returns it.
fn terminated(rest: &mut &[u8]) -> Step<String> {
    let end = rest.iter().position(|byte| *byte == 0).ok_or_else(malformed)?;
    Ok(printable(&take(rest, end + 1)?[..end]))
}

/// Returns the first length-encoded texts of a packet.
fn values(mut rest: &[u8], count: usize) -> Step<Vec<String>> {
    let mut values = Vec::new();
    for _ in 0..count {
        let length = match take(&mut rest, 1)?[0] {
            0xfb => 0,
            0xfc => {
                let bytes = take(&mut rest, 2)?;
                u16::from_le_bytes([bytes[0], bytes[1]])
            }
            0xfd.. => return Err(malformed()),
            short => u16::from(short),
        };
        values.push(printable(take(&mut rest, usize::from(length))?));
    }
    Ok(values)
}

fn error_code(body: &[u8]) -> Option<u16> {
    match body {
        [0xff, low, high, ..] => Some(u16::from_le_bytes([*low, *high])),
        _ => None,
    }
}

fn server_error(body: &[u8]) -> Stop {
    let Some(code) = error_code(body) else { return malformed() };
    // After the greeting, `#` and the SQLSTATE precede the text.
    let start = if body.get(3) == Some(&b'#') { 9 } else { 3 };
    let detail = format!("{} (error {code})", printable(body.get(start..).unwrap_or_default()));
    match code {
        // This host, account or database is denied, locked or expired, or its login plugin or init_connect fails.
        1042 | 1044 | 1045 | 1049 | 1102 | 1129 | 1130 | 1184 | 1251 | 1275 | 1524 | 1698
        | 1820 | 1862 | 3118 | 3159 | 3955 | 4150 | 4151 => misconfigured(detail),
        // The account lacks a privilege, or exceeds its own limit of connections, rows or time.
        1104 | 1142 | 1143 | 1203 | 1226 | 1227 | 1969 | 3024 => misconfigured(detail),
        // The server is out of memory, connections or threads.
        1037 | 1040 | 1041 | 1135 => overloaded_error(detail),
        1021 => unwritable_error("the server cannot write: its disk is full (error 1021)"),
        _ => unhealthy(detail),
    }
}
