//! Hands audit records to a SIEM: events of CloudEvents over HTTP, or messages of syslog over TCP.
//!
//! Syslog has no acknowledgement. So each batch has a connection of its own, which this side ends.
//! The batch counts once the receiver has ended the connection too, after it has read everything.
//! A receiver that dies with unread bytes resets the connection instead.

use std::time::Duration;

use holdfast_core::Timestamp;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy, sink};
use tokio::time::timeout;

use crate::courier::Courier;
use crate::delivery::{Delivery, cleaned};
use crate::http::{MOST_OF_BODY, Post, Stream};
use crate::secret::Secret;
use crate::text::hash_of;
use crate::tls::authorities_in;
use crate::webhook::Webhook;

/// The time limit of one batch.
const LIMIT: Duration = Duration::from_secs(15);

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
            Delivery::Done(_) => ("it took only a part".into(), Duration::ZERO),
        };
        Self { reason: cleaned(reason, secrets), pause }
    }
}

impl EventCollector {
    /// Checks that a request can be made. Errors: the field that is wrong, and why.
    pub fn check(&self) -> Result<(), String> {
        self.post(&Value::Null, Timestamp(0))?.request().map(drop)
    }

    fn post(&self, body: &Value, at: Timestamp) -> Result<Post, String> {
        let mut post = match &self.secret {
            Some(secret) => {
                let (url, ca_pem) = (self.url.clone(), self.ca_pem.clone());
                let signer = Webhook { url, secrets: vec![secret.clone()], ca_pem };
                signer.signed(hash_of(&body.to_string()), at, body)?
            }
            None => Post {
                authorities: authorities_in(self.ca_pem.as_deref())?,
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
        authorities_in(self.ca_pem.as_deref()).map(drop)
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
        let sent = timeout(LIMIT, self.hand_over(messages, to, at)).await.unwrap_or_else(|_| {
            let limit = LIMIT.as_secs();
            Err(Delivery::unanswered(format!("it did not read and close within {limit} s")))
        });
        sent.map_err(|failed| NotTaken::of(failed, &[]))
    }

    async fn hand_over(
        &self,
        messages: &[String],
        to: &SyslogServer,
        at: Timestamp,
    ) -> Result<(), Delivery> {
        let tcp = self.http.dialer.connect(&to.host, to.port).await?;
        let mut stream: Box<dyn Stream> = if to.tls {
            let trusted = authorities_in(to.ca_pem.as_deref()).map_err(Delivery::Broken)?;
            Box::new(self.http.tls.handshake(tcp, (&to.host, None), &trusted, at).await?)
        } else {
            Box::new(tcp)
        };
        let frames: Vec<String> =
            messages.iter().map(|one| format!("{} {one}", one.len())).collect();
        let broken = |error| Delivery::unanswered(format!("the connection broke off: {error}"));
        stream.write_all(frames.concat().as_bytes()).await.map_err(broken)?;
        stream.shutdown().await.map_err(broken)?;
        match copy(&mut stream.take(MOST_OF_BODY as u64), &mut sink()).await {
            Ok(0) => Ok(()),
            // Many servers end TLS without its last message.
            Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => Ok(()),
            Ok(_) => {
                Err(Delivery::later("it answered, and no server of syslog does; check the url"))
            }
            Err(error) => Err(broken(error)),
        }
    }
}
