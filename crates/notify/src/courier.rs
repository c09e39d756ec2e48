//! Delivers notifications: the order of requests to one receiver, and the second, shorter attempt.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast_types::Timestamp;
use url::Url;

use crate::alertmanager::{self, Alertmanager, MOST_AT_ONCE, RepeatedAlert};
use crate::delivery::{Delivery, MessageRef};
use crate::dial::Dialer;
use crate::http::{Http, Post};
use crate::notification::Notification;
use crate::otlp::{self, OtlpAttributes, OtlpBatch, OtlpCollector, OtlpTaken};
use crate::outbound::{Files, Origin, Outbound};
use crate::prometheus::{PrometheusServer, QueryFailure, QueryMoments, QuerySeries};
use crate::published_page::PublishedPage;
use crate::receiver::{Instance, OpenReceiver};
use crate::resolver::LOOKUP;
use crate::secret::Secret;
use crate::slack::{Act, Call, SlackBot};
use crate::smtp::Accounts;
use crate::webhook::Webhook;

/// The status of an answer to a body that is too long.
const TOO_LONG: u16 = 413;
/// The most names that are looked up ahead at once.
const LOOKUPS_AT_ONCE: usize = 16;
/// The time that a service gets to open an alert before it is closed. JSM opens it asynchronously.
const BEFORE_CLOSING: Duration = Duration::from_secs(2);

/// Delivers notifications to receivers.
#[derive(Debug)]
pub struct Courier {
    pub(crate) http: Http,
    pub(crate) accounts: Arc<Accounts>,
}

impl Courier {
    /// Makes a courier that connects to an address only if `may_dial` permits it. Errors of
    /// `may_dial`: the reason why agents may not connect to the address.
    pub fn new(may_dial: impl Fn(IpAddr) -> Result<(), String> + Send + Sync + 'static) -> Self {
        Self { http: Http::new(Dialer::new(Arc::new(may_dial))), accounts: Arc::default() }
    }

    /// Sets proxies, certificate authorities and credentials.
    pub fn with_outbound(mut self, outbound: Outbound) -> Self {
        self.http.tls.files = Files::new(outbound);
        self
    }

    /// Returns a courier for the requests of one declaration, which has only the credentials whose
    /// `used_by` covers `KIND/NAME`. Caches and connection limits stay shared.
    pub fn on_behalf_of(&self, kind: &str, name: &str) -> Self {
        let mut http = self.http.clone();
        http.tls.files.declaration = Some(format!("{kind}/{name}"));
        Self { http, accounts: self.accounts.clone() }
    }

    /// Replaces the system's resolver. The function may block.
    pub fn with_resolver(
        mut self,
        resolver: impl Fn(&str) -> io::Result<Vec<IpAddr>> + Send + Sync + 'static,
    ) -> Self {
        self.http.dialer.names.resolver = Arc::new(resolver);
        self
    }

    /// Looks up the servers of these receivers and URLs, and their proxies, so that they can be
    /// reached when the resolver fails later.
    pub async fn resolve_ahead(&self, receivers: &[OpenReceiver], urls: &[Secret]) {
        let hosts = self.hosts_of(receivers, urls);
        for hosts in hosts.chunks(LOOKUPS_AT_ONCE) {
            join_all(hosts.iter().map(|host| self.http.dialer.names.resolve(host, LOOKUP))).await;
        }
    }

    fn hosts_of(&self, receivers: &[OpenReceiver], urls: &[Secret]) -> Vec<String> {
        let urls = urls.iter().filter_map(|url| Some(Origin::of(&Url::parse(url.reveal()).ok()?)));
        let mut hosts = BTreeSet::new();
        for server in receivers.iter().flat_map(OpenReceiver::servers).chain(urls) {
            hosts.extend(self.http.tls.files.outbound.proxies.of(&server).map(|it| it.origin.host));
            hosts.insert(server.host);
        }
        hosts.into_iter().collect()
    }

    /// Returns the last known addresses of names as a text, which shows no name.
    pub fn known_addresses(&self) -> String {
        self.http.dialer.names.save()
    }

    /// Takes a text of [`Courier::known_addresses`], as after a restart.
    pub fn restore_addresses(&self, saved: &str) {
        self.http.dialer.names.restore(saved);
    }

    /// Delivers a notification once, and returns what came of it.
    ///
    /// `earlier` is the reference that the last notification of the alert returned, if any.
    pub async fn deliver(
        &self,
        notification: &Notification,
        receiver: &OpenReceiver,
        earlier: Option<&MessageRef>,
    ) -> Delivery {
        let delivery = match (receiver, earlier) {
            (OpenReceiver::Smtp(smtp), _) => smtp.deliver(self, notification).await,
            (OpenReceiver::SlackBot(bot), Some(earlier)) => {
                self.revise(bot, earlier, notification).await
            }
            (OpenReceiver::Webhook(to), _) => self.send_to_webhook(to, notification).await,
            (receiver, _) => {
                let instances = receiver.instances();
                let sent = instances.iter().map(|one| self.send(&**one, notification));
                Delivery::of_all(join_all(sent).await)
            }
        };
        delivery.without(&receiver.secrets())
    }

    /// Calls the URL of an outside service once, without a notification.
    pub async fn call(&self, url: &Secret, at: Timestamp) -> Delivery {
        let answered = match Post::bare(url.reveal(), at) {
            Ok(request) => self.http.send(&request).await,
            Err(why) => Err(Delivery::Broken(why)),
        };
        let delivery = match answered {
            Ok(answer) if answer.is_success() => Delivery::Done(None),
            Ok(answer) => answer.later(),
            Err(failed) => failed,
        };
        delivery.without(&[url])
    }

    /// Asks a server for the values of a query. Errors: why it gives no single series.
    pub async fn query(
        &self,
        server: &PrometheusServer,
        query: &str,
        moments: QueryMoments,
        at: Timestamp,
    ) -> Result<QuerySeries, QueryFailure> {
        server.query(&self.http, query, moments, at).await
    }

    /// Sends alerts to every instance of an Alertmanager, and returns what came of it.
    pub async fn repeat(
        &self,
        alerts: &[RepeatedAlert],
        to: &Alertmanager,
        at: Timestamp,
    ) -> Delivery {
        if alerts.is_empty() {
            return Delivery::Done(None);
        }
        let sent = to.urls.iter().map(|url| self.repeat_at(url, alerts, to, at));
        Delivery::of_all(join_all(sent).await).without(&to.secrets())
    }

    /// Sends alerts to one instance, up to the first request without an answer.
    ///
    /// The others reach it with the next repetition.
    async fn repeat_at(
        &self,
        url: &Secret,
        alerts: &[RepeatedAlert],
        to: &Alertmanager,
        at: Timestamp,
    ) -> Delivery {
        let mut deliveries = Vec::new();
        for part in alerts.chunks(MOST_AT_ONCE) {
            let sent = self.repeat_part(url, part, to, at).await;
            let delivery = sent.unwrap_or_else(|failed| failed);
            let goes_on = matches!(delivery, Delivery::Done(_) | Delivery::Refused(_));
            deliveries.push(delivery);
            if !goes_on {
                break;
            }
        }
        Delivery::of_all(deliveries)
    }

    async fn repeat_part(
        &self,
        url: &Secret,
        part: &[RepeatedAlert],
        to: &Alertmanager,
        at: Timestamp,
    ) -> Result<Delivery, Delivery> {
        let body = alertmanager::body_of(part, at);
        let post = to.request(url, &body, at).map_err(Delivery::Broken)?;
        Ok(alertmanager::judge(&self.http.send(&post).await?))
    }

    /// Sends the files of a status page once, and returns what came of it.
    pub async fn publish(&self, page: &PublishedPage<'_>, to: &Webhook) -> Delivery {
        let delivery = self.send_page(page, to).await;
        delivery.unwrap_or_else(|failed| failed).without(&to.all_secrets())
    }

    async fn send_page(
        &self,
        page: &PublishedPage<'_>,
        to: &Webhook,
    ) -> Result<Delivery, Delivery> {
        let post = page.post(to).map_err(Delivery::Broken)?;
        let answer = self.http.send_with(&post, &to.options.headers).await?;
        Ok(Instance::judge(&to, &answer))
    }

    /// Sends spans or metrics of one process once. Errors: why the collector did not take them.
    pub async fn export(
        &self,
        resource: &OtlpAttributes,
        batch: OtlpBatch<'_>,
        to: &OtlpCollector,
        at: Timestamp,
    ) -> Result<OtlpTaken, Delivery> {
        let post = to.post(resource, batch, at).map_err(Delivery::Broken)?;
        let secrets = Vec::from_iter(&to.authorization);
        let judged = self.http.send(&post).await.and_then(|answer| otlp::judge(&answer, &secrets));
        judged.map_err(|failed| failed.without(&secrets))
    }

    /// Edits the alert's message, and answers in its thread, which calls the people who follow it.
    async fn revise(
        &self,
        bot: &SlackBot,
        earlier: &MessageRef,
        notification: &Notification,
    ) -> Delivery {
        match self.send(&Call { bot, act: Act::Edit(earlier) }, notification).await {
            Delivery::Done(Some(_)) => {
                let reply = Call { bot, act: Act::Reply(earlier) };
                self.send(&reply, notification).await.after_a_part()
            }
            Delivery::Done(None) => self.send(&Call { bot, act: Act::Post }, notification).await,
            failed => failed,
        }
    }

    /// Sends a notification, and closes the alert that a failover event has opened.
    async fn send_to_webhook(&self, to: &Webhook, notification: &Notification) -> Delivery {
        let sent = self.send(&to, notification).await;
        let closing = to.options.closing(notification).filter(|_| sent == Delivery::Done(None));
        let Some(closing) = closing else { return sent };
        tokio::time::sleep(BEFORE_CLOSING).await;
        self.send(&to, &closing).await.after_a_part()
    }

    async fn send(&self, to: &dyn Instance, notification: &Notification) -> Delivery {
        self.exchange(to, notification).await.unwrap_or_else(|failed| failed)
    }

    async fn exchange(
        &self,
        to: &dyn Instance,
        notification: &Notification,
    ) -> Result<Delivery, Delivery> {
        let post = to.post(notification).map_err(Delivery::Broken)?;
        let mut answer = self.http.send_with(&post, to.headers()).await?;
        if answer.status == TOO_LONG {
            let short = to.post(&notification.shortened()).map_err(Delivery::Broken)?;
            if short.body.len() < post.body.len() {
                answer = self.http.send_with(&short, to.headers()).await?;
            }
        }
        Ok(to.judge(&answer))
    }
}
