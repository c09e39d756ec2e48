//! The programs around the agents: one that reports alerts, as Prometheus does, and one that takes notifications.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use holdfast_types::Timestamp;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::cluster::TOKEN;
use crate::wall;

/// How long an alert fires without a further report: longer than any run.
const LASTS: Duration = Duration::from_secs(2 * 3600);
/// How many notifications may wait to be looked at.
const WAITING: usize = 1000;
/// What every notification is answered with.
const ANSWER: &[u8] = b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n";

/// A notification that arrived.
#[derive(Debug)]
pub(super) struct Arrival {
    /// What it says of its alert.
    pub data: Value,
    /// From the decision to its arrival, in milliseconds.
    pub delay_ms: f64,
}

/// A program that takes notifications.
#[derive(Debug)]
pub(super) struct Webhook {
    /// Where it listens.
    pub address: SocketAddr,
    arrivals: mpsc::Receiver<Arrival>,
    _running: JoinSet<()>,
}

impl Webhook {
    /// Listens on a free port.
    pub(super) async fn start() -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let (sender, arrivals) = mpsc::channel(WAITING);
        let mut running = JoinSet::new();
        running.spawn(async move {
            // The agents send one notification after the other to a receiver.
            while let Ok((stream, _)) = listener.accept().await {
                match take(stream).await {
                    Ok(arrival) => drop(sender.send(arrival).await),
                    Err(error) => eprintln!("a notification was not read: {error:#}"),
                }
            }
        });
        Ok(Self { address, arrivals, _running: running })
    }

    /// The next notification.
    pub(super) async fn next(&mut self, limit: Duration) -> Result<Arrival> {
        let next = timeout(limit, self.arrivals.recv()).await;
        next.with_context(|| format!("no notification within {limit:?}"))?.context("it has ended")
    }
}

/// Reads a request and answers it; returns its body, and when it was complete.
pub(crate) async fn accept(mut stream: TcpStream) -> Result<(Vec<u8>, Duration)> {
    let mut request = Vec::new();
    while body(&request).is_none() {
        if stream.read_buf(&mut request).await? == 0 {
            bail!("it broke off");
        }
    }
    let arrived = wall::now();
    stream.write_all(ANSWER).await?;
    stream.shutdown().await?;
    Ok((body(&request).unwrap_or_default().to_vec(), arrived))
}

async fn take(stream: TcpStream) -> Result<Arrival> {
    let (body, arrived) = accept(stream).await?;
    let mut event: Value = serde_json::from_slice(&body)?;
    let decided = event["time"].as_str().context("it has no time")?.parse::<Timestamp>();
    let decided = decided.map_err(anyhow::Error::msg)?;
    let delay_ms = arrived.as_secs_f64() * 1000.0 - decided.0 as f64;
    Ok(Arrival { data: event["data"].take(), delay_ms })
}

/// The body of a request, once it is complete.
fn body(request: &[u8]) -> Option<&[u8]> {
    let end = request.windows(4).position(|end| end == b"\r\n\r\n")?;
    let head = std::str::from_utf8(&request[..end]).ok()?;
    let length = head.lines().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        let is_length = name.eq_ignore_ascii_case("content-length");
        if is_length { value.trim().parse::<usize>().ok() } else { None }
    });
    request[end + 4..].get(..length?)
}

/// An alert as Prometheus reports it, with these labels.
pub(crate) fn alert(labels: Value) -> Value {
    let ends = Timestamp(holdfast_types::time::millis(wall::now() + LASTS));
    json!({ "labels": labels, "endsAt": ends.to_string() })
}

/// Reports alerts to an agent; returns when the group has agreed on them.
pub(crate) async fn report(agent: SocketAddr, alerts: Vec<Value>) -> Result<()> {
    let body = Value::from(alerts).to_string();
    let length = body.len();
    let request = format!(
        "POST /api/v2/alerts HTTP/1.1\r\nhost: {agent}\r\nauthorization: Bearer {TOKEN}\r\n\
         content-type: application/json\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n\
         {body}"
    );
    let mut stream = TcpStream::connect(agent).await?;
    stream.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    ensure!(answer.starts_with("HTTP/1.1 200 "), "the agent did not take the alerts: {answer}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_is_read_once_it_is_complete() {
        let request = b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nbody";
        assert_eq!(body(request), Some(&b"body"[..]));
        assert_eq!(body(&request[..request.len() - 1]), None);
        assert_eq!(body(b"POST / HTTP/1.1\r\nHost: a\r\n\r\n"), None);
    }
}
