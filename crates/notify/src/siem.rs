//! Hands audit records to a SIEM: events of CloudEvents over HTTP, or messages of syslog over TCP.
//!
//! Syslog has no acknowledgement. So each batch has a connection of its own, which this side ends.
//! The batch counts once the receiver has ended the connection too, after it has read everything.
//! A receiver that dies with unread bytes resets the connection instead. One that rejects the
//! sender, or a load balancer without a backend, closes first. A balancer that is still trying
//! its backend closes late, as a slow receiver does. A longer second connection distinguishes them.

use std::io::{self, ErrorKind};
use std::time::Duration;

use holdfast_types::Timestamp;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout};

use crate::courier::Courier;
use crate::delivery::{Delivery, cleaned};
use crate::http::{Post, Stream};
use crate::secret::Secret;
use crate::text::hash_of;
use crate::tls::parse_ca_certificates;
use crate::webhook::{SECRET_FORMAT, Webhook, signing_key};

/// The time limit of one batch.
const LIMIT: Duration = Duration::from_secs(15);
/// How long a syslog server must keep the connection open after a batch.
const HOLD: Duration = Duration::from_millis(2250);
/// A close within this time after ours is a response to it. Timeouts of load balancers are usually
/// whole seconds, so none of these lies between `HOLD` and `HOLD + PROMPT`.
const PROMPT: Duration = Duration::from_millis(500);

/// A receiver of events over HTTP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventCollector {
    /// URL that gets the requests.
    pub url: Secret,
    /// Value of the header `Authorization`.
    pub authorization: Option<Secret>,
    /// Secret that signs each request as a webhook.
    pub secret: Option<Secret>,
    /// Certificate authorities in PEM, if not those of the agent's machine.
    pub ca_pem: Option<String>,
}

/// A receiver of syslog over TCP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyslogServer {
    /// Its name or address.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// `true` if it speaks TLS.
    pub tls: bool,
    /// Certificate authorities in PEM, if not those of the agent's machine.
    pub ca_pem: Option<String>,
}

/// Why a SIEM did not take a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NotTaken {
    /// What happened, without a secret.
    pub reason: String,
    /// The shortest pause that the receiver asks for; zero if it names none.
    pub pause: Duration,
}

impl NotTaken {
    fn of(failed: Delivery, secrets: &[&Secret]) -> Self {
        let (reason, pause) = match failed {
            Delivery::Later { reason, pause, .. } => (reason, pause),
            Delivery::Partly(reason)
            | Delivery::Refused(reason)
            | Delivery::Broken(reason)
            | Delivery::Incomplete { reason, .. } => (reason, Duration::ZERO),
            Delivery::Done(_) => {
                ("the server accepted only part of the batch".into(), Duration::ZERO)
            }
        };
        Self { reason: cleaned(reason, secrets), pause }
    }
}

impl EventCollector {
    /// Checks that a request can be made. Errors: the field that is wrong, and why.
    pub fn check(&self) -> Result<(), String> {
        parse_ca_certificates("ca", self.ca_pem.as_deref())?;
        if self.secret.as_ref().is_some_and(|secret| signing_key(secret).is_none()) {
            return Err(format!("secret: it must be {SECRET_FORMAT}"));
        }
        let post = self.post(&Value::Null, Timestamp(0))?;
        post.request().map(drop).map_err(|why| format!("authorization: {why}"))
    }

    fn post(&self, body: &Value, at: Timestamp) -> Result<Post, String> {
        let mut post = match &self.secret {
            Some(secret) => {
                let (url, ca_pem) = (self.url.clone(), self.ca_pem.clone());
                let signer = Webhook::new(url, vec![secret.clone()], ca_pem);
                signer.signed(hash_of(&body.to_string()), at, body)?
            }
            None => Post {
                authorities: parse_ca_certificates("ca", self.ca_pem.as_deref())?,
                ..Post::json(self.url.reveal(), "", body, at)?
            },
        };
        post.limit = LIMIT;
        post.content_type = match body {
            Value::Array(_) => "application/cloudevents-batch+json",
            _ => "application/cloudevents+json",
        };
        let authorization = self.authorization.iter();
        post.headers.extend(authorization.map(|value| ("authorization", value.reveal().into())));
        Ok(post)
    }
}

impl SyslogServer {
    /// Checks that a connection can be tried. Errors: the field that is wrong, and why.
    pub fn check(&self) -> Result<(), String> {
        parse_ca_certificates("ca", self.ca_pem.as_deref()).map(drop)
    }
}

impl Courier {
    /// Sends one event, or an array of them as a batch. Errors: why they were not taken.
    pub async fn send_events(
        &self,
        events: &Value,
        to: &EventCollector,
        at: Timestamp,
    ) -> Result<(), NotTaken> {
        let secrets: Vec<&Secret> =
            to.authorization.iter().chain(&to.secret).chain([&to.url]).collect();
        let failed = |failed| NotTaken::of(failed, &secrets);
        let post = to.post(events, at).map_err(|why| failed(Delivery::Broken(why)))?;
        let answer = self.http.send(&post).await.map_err(failed)?;
        if answer.is_success() { Ok(()) } else { Err(failed(answer.later())) }
    }

    /// Sends messages, each behind its length (RFC 6587). Errors: why they may not have been read.
    pub async fn send_syslog(
        &self,
        messages: &[String],
        to: &SyslogServer,
        at: Timestamp,
    ) -> Result<(), NotTaken> {
        let frames: Vec<String> =
            messages.iter().map(|one| format!("{} {one}", one.len())).collect();
        let connections = [self.connect_syslog(to, at), self.connect_syslog(to, at)];
        deliver(&frames.concat(), connections).await.map_err(|failed| NotTaken::of(failed, &[]))
    }

    async fn connect_syslog(&self, to: &SyslogServer, at: Timestamp) -> Connected {
        let tcp = self.http.dialer.connect(&to.host, to.port).await?;
        if !to.tls {
            return Ok(Box::new(tcp));
        }
        let trusted =
            parse_ca_certificates("ca", to.ca_pem.as_deref()).map_err(Delivery::Broken)?;
        self.http.tls.handshake(tcp, &to.host, None, &trusted, at).await
    }
}

type Connected = Result<Box<dyn Stream>, Delivery>;

/// Sends the frames. After a late close, repeats them on a connection that outlasts the first.
async fn deliver(
    frames: &str,
    connections: [impl Future<Output = Connected>; 2],
) -> Result<(), Delivery> {
    let mut longer = Duration::ZERO;
    for connection in connections {
        let limit = LIMIT + longer;
        let sent = timeout(limit, async move {
            let stream = connection.await?;
            hand_over(stream, frames, HOLD + longer).await
        });
        let delay = sent.await.map_err(|_| {
            Delivery::unanswered(format!(
                "the server did not read the records and close the connection within {} s",
                limit.as_secs()
            ))
        })??;
        if delay <= PROMPT {
            break;
        }
        longer = delay + HOLD;
    }
    Ok(())
}

/// Writes the frames, and closes after `hold`. Returns how much later the server closed.
async fn hand_over(
    mut stream: Box<dyn Stream>,
    frames: &str,
    hold: Duration,
) -> Result<Duration, Delivery> {
    stream.write_all(frames.as_bytes()).await.map_err(broken)?;
    stream.flush().await.map_err(broken)?;
    if let Ok(early) = timeout(hold, closed(&mut stream)).await {
        early?;
        // Dropping the stream would reset the connection.
        stream.shutdown().await.map_err(broken)?;
        return Err(Delivery::unanswered(
            "the server closed the connection first, and may have discarded the records; check \
             its allowed senders and the backends of its load balancer",
        ));
    }
    stream.shutdown().await.map_err(broken)?;
    let since = Instant::now();
    closed(&mut stream).await.map(|()| since.elapsed())
}

/// Waits until a syslog server closes the connection. Errors: it answered, or reset it.
async fn closed(stream: &mut Box<dyn Stream>) -> Result<(), Delivery> {
    match stream.read_u8().await {
        Ok(_) => Err(Delivery::later(
            "the server sent a response, which a syslog server never does; check the url",
        )),
        // This includes the many servers that end TLS without `close_notify`.
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(()),
        Err(error) => Err(broken(error)),
    }
}

fn broken(error: io::Error) -> Delivery {
    Delivery::unanswered(format!("the connection was interrupted: {error}"))
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// Connects to a server that closes so many seconds after the start, or after it has read all.
    async fn server(reads: bool, seconds: u64) -> Connected {
        let (near, mut far) = tokio::io::duplex(64);
        tokio::spawn(async move {
            if reads {
                far.read_to_end(&mut Vec::new()).await.expect("it is in memory");
            }
            sleep(Duration::from_secs(seconds)).await;
            drop(far);
        });
        Ok(Box::new(near))
    }

    #[tokio::test(start_paused = true)]
    async fn a_balancer_that_gives_up_late_has_not_taken_the_messages() {
        for seconds in 1..=20 {
            let sent = deliver("1 a", [server(false, seconds), server(false, seconds)]).await;
            assert!(sent.is_err(), "{seconds}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_server_takes_the_messages_and_a_prompt_one_gets_them_once() {
        assert_eq!(deliver("1 a", [server(true, 12), server(true, 12)]).await, Ok(()));
        assert_eq!(deliver("1 a", [server(true, 0), server(false, 1)]).await, Ok(()));
    }
}
