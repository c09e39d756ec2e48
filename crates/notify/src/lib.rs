//! Sends a notification of an alert to one receiver, and returns what came of it.
//!
//! ```text
//!  Notification ─▶ body for this kind of receiver ─▶ Courier::deliver ─▶ Delivery
//!                  (pure, one file for each kind)     HTTP or SMTP
//! ```
//!
//! The caller decides who is notified, in which order, and when a delivery is tried again. Times
//! come with the notification. Except in [`aws`], the clock serves only for timeouts.
//!
//! Invariants:
//!
//! - No debug print and no reason shows a secret of a receiver. The URL of a receiver is a secret.
//! - No connection leads to an address that the caller's policy denies.
//! - Text of users stays text: it never becomes markup, a mention, or a header.

mod alertmanager;
pub mod aws;
mod courier;
mod delivery;
mod dial;
pub mod failure_text;
mod grpc;
mod hook;
pub mod hook_program;
mod http;
mod line_reader;
mod mail;
mod mail_tls;
mod notification;
mod oauth;
mod otlp;
mod outbound;
mod pagerduty;
pub mod program;
mod prometheus;
mod proxy;
mod published_page;
mod rate_limit;
mod receiver;
mod resolver;
mod secret;
mod siem;
mod slack;
mod smtp;
mod teams;
mod template;
mod text;
mod tls;
mod transfer;
mod transfer_error;
mod webhook;

pub use alertmanager::{Alertmanager, RepeatedAlert};
pub use courier::Courier;
pub use delivery::{Delivery, MessageRef};
pub use notification::{FurtherAlert, Notification, NotificationSeverity, NotificationStatus};
pub use oauth::OauthClient;
pub use otlp::{OtlpAttributes, OtlpBatch, OtlpCollector, OtlpTaken, TraceSpan};
pub use outbound::{HeaderSource, Origin, Outbound, OutboundServer};
pub use pagerduty::PagerDuty;
pub use prometheus::{PrometheusLogin, PrometheusServer, QueryFailure, QueryMoments, QuerySeries};
pub use proxy::Proxies;
pub use published_page::PublishedPage;
pub use rate_limit::Pace;
pub use receiver::OpenReceiver;
pub use secret::Secret;
pub use siem::{EventCollector, NotTaken, SyslogServer};
pub use slack::{SlackBot, SlackWebhook};
pub use smtp::Smtp;
pub use teams::Teams;
pub use transfer::{FileAnswer, FileRequest};
pub use transfer_error::{TransferError, TrustFailure, UntrustedServer};
pub use webhook::{Webhook, WebhookOptions};
