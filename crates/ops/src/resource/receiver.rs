//! Receivers (`kind: Receiver`): programs that take notifications, with their secrets.
//!
//! Refusals end up in the audit log, so none of them quotes a secret. The URL of a webhook is one.

mod options;
mod template;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use data_encoding::BASE64;
use serde::{Deserialize, Serialize};

pub use self::options::{ContentType, MailOauth, WebhookRequest, check_header_names};
pub use self::template::{Markup, Placeholder, Template};
use holdfast_types::spec::{SpecError, spec_error};

use super::Plain;
use super::brief::serialize_briefly;
use super::certificates::check_authorities;
use super::mailbox::is_mailbox;
use super::sealed_text::{check_sealed, is_sealed};
use super::web_address::{check_url, is_host};

/// Program that takes notifications.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReceiverType {
    /// PagerDuty, which opens and resolves incidents.
    Pagerduty,
    /// An incoming webhook of Slack.
    Slack,
    /// A bot of Slack, which edits its messages.
    SlackBot,
    /// A workflow of Teams.
    Teams,
    /// A mail server.
    Smtp,
    /// Any service that accepts signed requests.
    Webhook,
    /// All instances of one Alertmanager.
    Alertmanager,
}

/// A program that takes notifications, with its address and its secrets.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Receiver {
    /// Type of the receiver, which decides the other fields.
    #[serde(rename = "type")]
    pub program: ReceiverType,
    /// slack: the incoming webhook. teams: the workflow. webhook: the server. pagerduty, slack_bot: another base URL,
    /// such as `https://events.eu.pagerduty.com`. Value: URL. Default: required for slack, teams and webhook.
    #[serde(default)]
    pub url: String,
    /// alertmanager: every instance, and no load balancer; no agent of this cluster, which refuses its own alerts.
    /// Value: list of URLs. Default: required.
    #[serde(default)]
    pub urls: Vec<String>,
    /// pagerduty: the key of an integration of the type Events API v2. Default: required.
    #[serde(default)]
    pub routing_key: String,
    /// slack_bot: the token with the scope `chat:write`. Default: required.
    #[serde(default)]
    pub token: String,
    /// slack_bot: the id of the channel. Value: text, such as `C012AB3CD`. Default: required.
    #[serde(default)]
    pub channel: String,
    /// webhook: each secret signs each request, so that you can replace one. Value: list of texts, each with `whsec_`
    /// and 24 to 64 bytes in base64. Default: none: requests are not signed.
    #[serde(default)]
    pub secrets: Vec<String>,
    /// smtp: the mail server, always over TLS. Value: name. Default: required.
    #[serde(default)]
    pub host: String,
    /// smtp: on port 465, TLS begins at once; on others after STARTTLS. Default: `587`.
    #[serde(default)]
    pub port: Option<u16>,
    /// smtp: the user at the mail server.
    #[serde(default)]
    pub user: String,
    /// smtp: the password of that user.
    #[serde(default)]
    pub password: String,
    /// smtp: the sender. Value: mailbox, such as `Holdfast <ha@example.com>`. Default: required.
    #[serde(default)]
    pub from: String,
    /// smtp: the recipients; if only some accept a mail, it is tried again for the others, for about an hour.
    /// Value: list of mailboxes. Default: required.
    #[serde(default)]
    pub to: Vec<String>,
    /// alertmanager: the header `Authorization`. Value: text, such as `Bearer …`.
    #[serde(default)]
    pub authorization: String,
    /// smtp, webhook, alertmanager: the trusted certificate authorities. All types use
    /// [`outbound.ca`](guides/alerting.md#trust-a-private-authority). Default: the CAs of the agent's host.
    #[serde(default)]
    pub ca_pem: String,
    /// pagerduty: shows [routine failovers and deployments](guides/alerting.md#see-changes-beside-an-incident) beside
    /// incidents, without paging anyone.
    #[serde(default)]
    pub change_events: bool,
    /// webhook: also gets an event when a [follow-up](guides/incidents.md#keep-follow-ups-in-another-tool) is
    /// added, done or overdue.
    #[serde(default)]
    pub follow_ups: bool,
    /// webhook: up to 20 further headers, whose values are secrets.
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
    /// webhook: the media type. Without `body`, `json` sends the event as `application/json`, for frameworks that parse
    /// nothing else. Default: JSON with a body, else that of CloudEvents.
    #[serde(default)]
    pub content_type: Option<ContentType>,
    /// webhook: a [template](reference/alerts.md#webhook-templates) of the body. Default: a CloudEvent.
    #[serde(default)]
    pub body: String,
    /// Another request for an acknowledged alert.
    #[serde(default)]
    pub on_acknowledged: Option<Box<WebhookRequest>>,
    /// Another request for a resolved alert.
    #[serde(default)]
    pub on_resolved: Option<Box<WebhookRequest>>,
    /// Source of access tokens for the mail server.
    #[serde(default)]
    pub oauth: Option<Box<MailOauth>>,
    /// webhook: also gets an event when an incident is opened or resolved, or its status, severity or roles change.
    #[serde(default)]
    pub incidents: bool,
}

serialize_briefly! { Receiver {
    "type": program;
    "url": url,
    "urls": urls,
    "routing_key": routing_key,
    "token": token,
    "channel": channel,
    "secrets": secrets,
    "host": host,
    "port": port,
    "user": user,
    "password": password,
    "from": from,
    "to": to,
    "authorization": authorization,
    "ca_pem": ca_pem,
    "change_events": change_events,
    "follow_ups": follow_ups,
    "headers": headers,
    "content_type": content_type,
    "body": body,
    "on_acknowledged": on_acknowledged,
    "on_resolved": on_resolved,
    "oauth": oauth,
    "incidents": incidents
} }

/// Longest text of a receiver in bytes.
const LONGEST: usize = 4096;
/// Most elements of a list.
const MOST: usize = 20;
/// Length of an integration key of PagerDuty.
const ROUTING_KEY: usize = 32;

/// Keys of one type of receiver.
struct Keys {
    /// Name of the type.
    of: &'static str,
    /// Keys that it needs, each with what to write.
    needed: &'static [(&'static str, &'static str)],
    /// Keys that it may have.
    further: &'static [&'static str],
}

impl ReceiverType {
    fn keys(self) -> Keys {
        match self {
            Self::Pagerduty => Keys {
                of: "pagerduty",
                needed: &[("routing_key", "the key of an integration of the type Events API v2")],
                further: &["url", "change_events"],
            },
            Self::Slack => Keys {
                of: "slack",
                needed: &[("url", "the URL of an incoming webhook, https://hooks.slack.com/…")],
                further: &[],
            },
            Self::SlackBot => Keys {
                of: "slack_bot",
                needed: &[("token", "the bot's token, xoxb-…"), ("channel", "a channel's id, C…")],
                further: &["url"],
            },
            Self::Teams => Keys {
                of: "teams",
                needed: &[("url", "the URL of a workflow that begins with a webhook")],
                further: &[],
            },
            Self::Smtp => Keys {
                of: "smtp",
                needed: &[
                    ("host", "the name of the mail server"),
                    ("from", "the sender, such as ha@example.com"),
                    ("to", "a list of recipients, such as [ops@example.com]"),
                ],
                further: &["port", "user", "password", "ca_pem"],
            },
            Self::Webhook => Keys {
                of: "webhook",
                needed: &[("url", "the URL that gets the requests"), ("secrets", NEW_SECRET)],
                further: &["ca_pem", "follow_ups"],
            },
            Self::Alertmanager => Keys {
                of: "alertmanager",
                needed: &[("urls", "a list of all instances, such as [http://am-1.example:9093]")],
                further: &["authorization", "ca_pem"],
            },
        }
    }

    /// Returns `true` if everybody who knows the URL can send messages.
    fn has_secret_url(self) -> bool {
        matches!(self, Self::Slack | Self::Teams | Self::Webhook)
    }
}

/// Next step for a webhook without a valid secret.
pub(super) const NEW_SECRET: &str =
    "a list with whsec_ and the output of `openssl rand -base64 32`";

impl Receiver {
    /// Port at which mail servers take mail from programs, if none is declared.
    pub const SUBMISSION: u16 = 587;

    /// Returns the fields with one line of text.
    fn lines(&self) -> [(&'static str, &String); 9] {
        [
            ("url", &self.url),
            ("routing_key", &self.routing_key),
            ("token", &self.token),
            ("channel", &self.channel),
            ("host", &self.host),
            ("user", &self.user),
            ("password", &self.password),
            ("from", &self.from),
            ("authorization", &self.authorization),
        ]
    }

    /// Returns the fields with a list of lines.
    fn lists(&self) -> [(&'static str, &Vec<String>); 3] {
        [("urls", &self.urls), ("secrets", &self.secrets), ("to", &self.to)]
    }

    /// Returns the names of the fields that hold something, except for the type.
    fn given(&self) -> impl Iterator<Item = &'static str> {
        let lines = self.lines().map(|(name, line)| (name, !line.is_empty()));
        let lists = self.lists().map(|(name, list)| (name, !list.is_empty()));
        let others = [
            ("port", self.port.is_some()),
            ("ca_pem", !self.ca_pem.is_empty()),
            ("change_events", self.change_events),
            ("follow_ups", self.follow_ups),
        ];
        let all = lines.into_iter().chain(lists).chain(others);
        all.filter(|(_, is_given)| *is_given).map(|(name, _)| name)
    }

    /// Checks that the type has the fields that hold something, and that none is missing.
    fn check_keys(&self) -> Result<(), SpecError> {
        let Keys { of, needed, further } = self.program.keys();
        for (key, what) in needed {
            if *key != "secrets" && self.given().all(|given| given != *key) {
                return Err(spec_error(*key, format!("a receiver of type {of} needs {what}")));
            }
        }
        // Rejections are hashed, so the list of keys in the message below cannot grow.
        if self.incidents && self.program != ReceiverType::Webhook {
            return Err(spec_error("incidents", "only a receiver of type webhook has this key"));
        }
        let known = needed.iter().map(|(key, _)| *key).chain(further.iter().copied());
        let known: Vec<&str> = known.collect();
        match self.given().find(|given| !known.contains(given)) {
            Some(odd) => {
                let known = known.join(", ");
                let problem = format!("a receiver of type {of} has no such key; it has {known}");
                Err(spec_error(odd, problem))
            }
            None => Ok(()),
        }
    }

    /// Checks that a webhook without a template has a secret, as logic versions up to 18 require.
    pub fn check_signing_secrets(&self) -> Result<(), SpecError> {
        // Rejections are hashed, and a missing URL has always been reported first.
        let is_webhook = self.program == ReceiverType::Webhook && !self.url.is_empty();
        if is_webhook && self.body.is_empty() && self.secrets.is_empty() {
            let problem = format!("a receiver of type webhook needs {NEW_SECRET}");
            return Err(spec_error("secrets", problem));
        }
        Ok(())
    }

    fn check_mail(&self) -> Result<(), SpecError> {
        if self.port == Some(0) {
            return Err(spec_error("port", "must be 1 to 65535, and is usually 587"));
        }
        if !self.host.is_empty() && !is_host(&self.host) {
            let problem = "write only the name of the mail server, such as mail.example";
            return Err(spec_error("host", problem));
        }
        if self.oauth.is_none() && self.user.is_empty() != self.password.is_empty() {
            let missing = if self.user.is_empty() { "user" } else { "password" };
            return Err(spec_error(missing, "write both user and password, or neither"));
        }
        let from = (!self.from.is_empty()).then_some(("from", &self.from));
        let to = self.to.iter().map(|to| ("to", to));
        match from.into_iter().chain(to).find(|(_, mailbox)| !is_mailbox(mailbox)) {
            Some((field, mailbox)) => {
                let problem = format!(
                    "{mailbox:?} is no mailbox; write it like Ops <ops@example.com>, or with other \
                     signs in the name like \"Ops, EU\" <ops@example.com>"
                );
                Err(spec_error(field, problem))
            }
            None => Ok(()),
        }
    }

    /// Returns the error for a PagerDuty key of the wrong length.
    pub fn routing_key_length_error() -> SpecError {
        let problem = "it has 32 characters; copy it from an integration of the type Events API v2";
        spec_error("routing_key", problem)
    }

    fn check_secrets(&self) -> Result<(), SpecError> {
        let key = &self.routing_key;
        if !key.is_empty() && !is_sealed(key) && key.chars().count() != ROUTING_KEY {
            return Err(Self::routing_key_length_error());
        }
        if self.change_events && key.starts_with('R') {
            let problem = "a routing_key that begins with R takes none; use that of a service";
            return Err(spec_error("change_events", problem));
        }
        if !self.secrets.iter().all(|secret| is_sealed(secret) || is_signing_secret(secret)) {
            return Err(spec_error("secrets", format!("one is not valid; write {NEW_SECRET}")));
        }
        Ok(())
    }

    /// Checks that texts are short, and that only certificates have several lines.
    fn check_texts(&self) -> Result<(), SpecError> {
        let lists = self.lists();
        if let Some((field, _)) = lists.iter().find(|(_, list)| list.len() > MOST) {
            return Err(spec_error(*field, format!("at most {MOST} are allowed")));
        }
        let listed = lists.into_iter();
        let listed = listed.flat_map(|(field, list)| list.iter().map(move |line| (field, line)));
        let all: Vec<_> =
            self.lines().into_iter().chain(listed).chain(self.option_lines()).collect();
        let is_odd = |line: &str| line.len() > LONGEST || line.contains(char::is_control);
        if let Some((field, _)) = all.iter().find(|(_, line)| is_odd(line)) {
            let problem = format!("write one line of at most {LONGEST} bytes");
            return Err(spec_error(*field, problem));
        }
        check_sealed(all)?;
        if self.ca_pem.is_empty() { Ok(()) } else { check_authorities("ca_pem", &self.ca_pem) }
    }
}

impl Plain for Receiver {
    fn validate(&self) -> Result<(), SpecError> {
        self.check_keys()?;
        self.check_texts()?;
        let url = (!self.url.is_empty()).then_some(("url", &self.url));
        for (field, url) in url.into_iter().chain(self.urls.iter().map(|url| ("urls", url))) {
            let is_secret = self.program.has_secret_url() && is_sealed(url);
            if !is_secret {
                check_url(url).map_err(|problem| spec_error(field, problem))?;
            }
        }
        self.check_mail()?;
        self.check_options()?;
        self.check_secrets()
    }

    fn secrets(&mut self) -> Vec<(&'static str, &mut String)> {
        let mut all = Vec::from([
            ("routing_key", &mut self.routing_key),
            ("token", &mut self.token),
            ("password", &mut self.password),
            ("authorization", &mut self.authorization),
        ]);
        if self.program.has_secret_url() {
            all.push(("url", &mut self.url));
        }
        all.extend(self.secrets.iter_mut().map(|secret| ("secrets", secret)));
        // Behind the URL, for whose sealed text they are sealed.
        all.extend(self.headers.values_mut().map(|value| ("headers", value)));
        if let Some(oauth) = self.oauth.as_deref_mut() {
            all.push(("oauth.client_secret", &mut oauth.client_secret));
            all.push(("oauth.refresh_token", &mut oauth.refresh_token));
        }
        all
    }
}

/// Returns `true` for a secret of Standard Webhooks: `whsec_` and 24 to 64 bytes in base64.
pub(super) fn is_signing_secret(secret: &str) -> bool {
    let key = BASE64.decode(secret.strip_prefix("whsec_").unwrap_or(secret).as_bytes());
    key.is_ok_and(|key| (24..=64).contains(&key.len()))
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use serde_json::{Value, json};

    use super::*;
    use crate::resource::certificates::tests::CERTIFICATE;
    use crate::resource::tests::spec;
    use crate::resource::{ResourceKind, ResourceSpec};

    const KEY: &str = "0123456789abcdef0123456789abcdef";
    const SEALED: &str = "sealed:5f0c61d2a7b8e943:Zm9yIHRoaXMgcGFnZSBhbG9uZSwgYW5kIG5vIG90aGVycyE=";
    const URL: &str = "https://hooks.example/T0AB12CD";
    /// 32 bytes in base64.
    const SECRET: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

    fn receiver(written: &Value) -> Receiver {
        match spec(ResourceKind::Receiver, written.clone()) {
            Ok(ResourceSpec::Receiver(receiver)) => receiver,
            other => panic!("{written}: {other:?}"),
        }
    }

    /// A receiver of each type with all its secrets, and their fields.
    fn each_type() -> [(Value, &'static [&'static str]); 7] {
        let smtp = json!({
            "type": "smtp", "host": "mail.example", "user": "holdfast", "password": "hush",
            "from": "Holdfast <ha@example.com>", "to": ["ops@example.com"],
        });
        let urls = ["http://[::1]:9093", "http://am-2.example/path"];
        let alertmanager =
            json!({ "type": "alertmanager", "urls": urls, "authorization": "Bearer x" });
        [
            (json!({ "type": "pagerduty", "routing_key": KEY }), &["routing_key"]),
            (json!({ "type": "slack", "url": URL }), &["url"]),
            (json!({ "type": "slack_bot", "token": "xoxb-1", "channel": "C012" }), &["token"]),
            (json!({ "type": "teams", "url": URL }), &["url"]),
            (smtp, &["password"]),
            (json!({ "type": "webhook", "url": URL, "secrets": [SECRET] }), &["url", "secrets"]),
            (alertmanager, &["authorization"]),
        ]
    }

    #[test]
    fn a_receiver_is_valid_in_plain_text_and_sealed() {
        for (written, secrets) in each_type() {
            let mut receiver = receiver(&written);
            assert_eq!(receiver.validate(), Ok(()), "{written}");
            let given = receiver.secrets().into_iter().filter(|(_, secret)| !secret.is_empty());
            let mut sealed = Vec::new();
            for (field, secret) in given {
                *secret = SEALED.into();
                sealed.push(field);
            }
            assert_eq!(sealed, secrets, "{written}");
            assert_eq!(receiver.validate(), Ok(()), "{written}");
        }
    }

    #[test]
    fn people_read_only_what_they_wrote_and_stored_bytes_have_it_all() {
        for (written, _) in each_type() {
            let receiver = receiver(&written);
            assert_eq!(serde_json::to_value(&receiver).expect("plain data"), written);
            let bytes = postcard::to_vec(&receiver).expect("plain data");
            assert_eq!(postcard::from_bytes(&bytes), Ok(receiver), "{written}");
        }
    }

    #[test]
    fn a_wrong_option_is_refused_with_its_field() {
        let oauth = json!({ "token_url": URL, "client_id": "a", "client_secret": "T0AB12CD" });
        let ending = |path: &str| json!({ "body": "{}", "path": path });
        let (mut hook, mut mail) = (each_type()[5].0.clone(), each_type()[4].0.clone());
        hook["secrets"] = json!([]);
        hook["body"] = json!("{}");
        hook["on_resolved"] = ending("/{{.alias}}/close?by=alias");
        mail["password"] = json!("");
        mail["oauth"] = oauth.clone();
        for (valid, key, wrong, field) in [
            (&hook, "headers", json!({ "Host": "a.example" }), "headers"),
            (&hook, "headers", json!({ "Key: T0AB12CD": "" }), "headers"),
            (&hook, "headers", json!({ "Key": "T0AB12CD\r\nA: b" }), "headers"),
            (&hook, "headers", json!({ "Key": "a", "key": "b" }), "headers"),
            (&hook, "body", json!("{{.sumary}}"), "body"),
            (&hook, "body", json!("{{.summary"), "body"),
            (&hook, "body", json!("{{.summary | raw}}"), "body"),
            (&hook, "body", json!("{{.summary | max 0}}"), "body"),
            (&hook, "body", json!("{{.id}}".repeat(65)), "body"),
            (&hook, "on_resolved", ending("/../other"), "on_resolved.path"),
            (&hook, "on_resolved", ending("/{{.summary}}"), "on_resolved.path"),
            (&hook, "oauth", oauth, "oauth"),
            (&mail, "password", json!("hush"), "oauth"),
            (&mail, "body", json!("{}"), "body"),
        ] {
            assert_eq!(receiver(valid).validate(), Ok(()));
            let mut written = valid.clone();
            written[key] = wrong;
            let refused = receiver(&written).validate().expect_err(field);
            assert_eq!(refused.field, field, "{written}");
            assert!(!refused.to_string().contains("T0AB12CD"), "{refused}");
        }
    }

    #[test]
    fn a_receiver_without_what_it_needs_is_refused() {
        for (written, _) in each_type() {
            let program = receiver(&written).program;
            for (key, what) in program.keys().needed {
                let mut less = written.clone();
                less.as_object_mut().expect("a table").remove(*key);
                let incomplete = receiver(&less);
                assert_eq!(incomplete.validate().is_ok(), *key == "secrets", "{less}");
                let refused =
                    incomplete.check_signing_secrets().and(incomplete.validate()).expect_err(key);
                assert_eq!(refused.field, *key, "{less}");
                assert!(refused.problem.ends_with(*what), "{refused}");
            }
        }
    }

    #[test]
    fn a_wrong_value_is_refused_with_its_field_and_without_the_secret() {
        let pem = CERTIFICATE;
        for (place, key, wrong) in [
            (0, "routing_key", json!("T0AB12CD")),
            (0, "url", json!("events.example")),
            (0, "channel", json!("C012")),
            (1, "change_events", json!(true)),
            (0, "follow_ups", json!(true)),
            (1, "url", json!("hooks.example/T0AB12CD")),
            (1, "url", json!("ftp://hooks.example/T0AB12CD")),
            (1, "url", json!("https:///T0AB12CD")),
            (1, "url", json!("https://hooks.example:https/T0AB12CD")),
            (1, "url", json!("https://ann:T0AB12CD@hooks.example")),
            (1, "url", json!("https://hooks.example/T0AB12CD x")),
            (1, "url", json!("https://[::1/T0AB12CD")),
            (1, "url", json!("sealed:T0AB12CD")),
            (1, "ca_pem", json!(pem)),
            (2, "token", json!("T0AB12CD\nx")),
            (2, "token", json!("sealed:256accc85ea757f1:AAAA")),
            (4, "from", json!("nobody")),
            (4, "to", json!(["Ops <ops@example.com"])),
            (4, "to", json!(["\"ops>x\"@example.com"])),
            (4, "to", json!(["good@example.com", "Ops, Team <ops@example.com>"])),
            (4, "from", json!("Holdfast: HA <ha@example.com>")),
            (4, "host", json!("mail.example:587")),
            (4, "port", json!(0)),
            (4, "user", json!("")),
            (5, "secrets", json!(["whsec_T0AB12CD"])),
            (5, "secrets", json!([SECRET, "sealed:zz"])),
            (5, "ca_pem", json!("T0AB12CD")),
            (5, "ca_pem", json!(pem.replace("MII", "T0AB12CD"))),
            (5, "ca_pem", json!(format!("{pem}\n-----BEGIN PRIVATE KEY-----\nT0AB12CD"))),
            (6, "urls", json!(["am-1.example:9093"])),
            (6, "urls", Value::from(alloc::vec![URL; MOST + 1])),
        ] {
            let mut written = each_type()[place].0.clone();
            written[key] = wrong;
            let refused = receiver(&written).validate().expect_err(key);
            assert_eq!(refused.field, key, "{written}");
            assert!(!refused.to_string().contains("T0AB12CD"), "{refused}");
        }
        let (mut changes, of_rules) = (each_type()[0].0.clone(), KEY.replacen('0', "R", 1));
        changes["change_events"] = true.into();
        assert_eq!(receiver(&changes).validate(), Ok(()));
        changes["routing_key"] = of_rules.into();
        assert_eq!(receiver(&changes).validate().expect_err("no service").field, "change_events");
        let mut trusting = each_type()[5].0.clone();
        trusting["follow_ups"] = true.into();
        trusting["ca_pem"] = pem.into();
        assert_eq!(receiver(&trusting).validate(), Ok(()));
    }

    #[test]
    fn incident_events_need_a_webhook_and_leave_the_released_rejection_unchanged() {
        let problem = |written: Value| receiver(&written).validate().expect_err("invalid").problem;
        assert_eq!(
            problem(json!({ "type": "webhook", "url": URL, "port": 25 })),
            "a receiver of type webhook has no such key; it has url, secrets, ca_pem, follow_ups"
        );
        let slack = json!({ "type": "slack", "url": URL, "incidents": true });
        assert_eq!(problem(slack), "only a receiver of type webhook has this key");
    }
}
