//! Bots of Slack. An alert has one message, which shows its present state. Each later notification
//! edits the message, and answers in its thread.

use serde_json::{Value, json};

use super::{LONGEST_SECTION, entity, message};
use crate::delivery::{Delivery, MessageRef};
use crate::http::{Answer, Post};
use crate::notification::{Notification, NotificationStatus};
use crate::receiver::Instance;
use crate::secret::Secret;
use crate::text::{fitted, one_line};

/// The methods of Slack.
const URL: &str = "https://slack.com/api";
/// The longest key of an alert that a button carries, in bytes. Others have no button.
const LONGEST_KEY: usize = 1000;
/// The errors for a message that is deleted, or may not be edited any more.
const UNEDITABLE: [&str; 3] = ["message_not_found", "cant_update_message", "edit_window_closed"];
/// The errors after which the same call may succeed.
const TRANSIENT: [&str; 7] = [
    "ratelimited",
    "rate_limited",
    "service_unavailable",
    "request_timeout",
    "team_added_to_org",
    "org_login_required",
    "message_limit_exceeded",
];

/// A bot of Slack with the scope `chat:write`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SlackBot {
    /// Token of the bot, `xoxb-…`.
    pub token: Secret,
    /// Id of the channel that gets the messages.
    pub channel: String,
    /// Base URL of the methods, if it is not `https://slack.com/api`.
    pub url: Option<Secret>,
}

/// What a call does.
pub(crate) enum Act<'a> {
    /// Posts a message.
    Post,
    /// Replaces an earlier message. It returns no reference if that message cannot be edited.
    Edit(&'a MessageRef),
    /// Answers in the thread of an earlier message.
    Reply(&'a MessageRef),
}

/// One call of a method.
pub(crate) struct Call<'a> {
    pub(crate) bot: &'a SlackBot,
    pub(crate) act: Act<'a>,
}

impl Instance for Call<'_> {
    fn body(&self, notification: &Notification) -> Value {
        match self.act {
            Act::Post => {
                let mut body = with_button(message(notification), notification);
                body["channel"] = self.bot.channel.as_str().into();
                body
            }
            Act::Edit(earlier) => {
                let mut body = with_button(message(notification), notification);
                body["channel"] = earlier.channel.as_str().into();
                body["ts"] = earlier.ts.as_str().into();
                body
            }
            Act::Reply(earlier) => {
                let reason = one_line(&notification.reason);
                let taken = notification.status == NotificationStatus::Acknowledged;
                let answer = notification.answer().filter(|_| taken);
                let lines = [notification.title(), answer.unwrap_or_default(), reason];
                let text = lines.into_iter().filter(|line| !line.is_empty()).collect::<Vec<_>>();
                json!({
                    "channel": earlier.channel,
                    "thread_ts": earlier.ts,
                    "text": fitted(&text.join("\n"), LONGEST_SECTION, entity),
                    "mrkdwn": false,
                })
            }
        }
    }

    fn post(&self, notification: &Notification) -> Result<Post, String> {
        let path = match self.act {
            Act::Post | Act::Reply(_) => "/chat.postMessage",
            Act::Edit(_) => "/chat.update",
        };
        let base = self.bot.url.as_ref().map_or(URL, Secret::reveal);
        let token = format!("Bearer {}", self.bot.token.reveal());
        Ok(Post {
            // Slack warns about JSON without it.
            content_type: "application/json; charset=utf-8",
            headers: vec![("authorization", token)],
            ..Post::json(base, path, &self.body(notification), notification.at)?
        })
    }

    fn judge(&self, answer: &Answer) -> Delivery {
        if answer.is_passing() {
            return answer.later();
        }
        let said: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        if answer.status == 200 && said["ok"] == true {
            return Delivery::Done(self.sent(&said));
        }
        let is_edit = matches!(self.act, Act::Edit(_));
        match said["error"].as_str() {
            Some(error) if TRANSIENT.contains(&error) => answer.later(),
            // Slack may have done a part of the work.
            Some("internal_error" | "fatal_error") => answer.later().after_a_part(),
            Some("invalid_auth" | "channel_not_found" | "is_archived") => answer.broken(),
            Some(error) if is_edit && UNEDITABLE.contains(&error) => Delivery::Done(None),
            None if answer.status == 200 && !answer.is_whole => answer.later(),
            None if answer.status == 200 => answer.unconfirmed(r#"JSON with `"ok":true`"#),
            Some(_) | None => answer.refused(),
        }
    }
}

/// Adds the button that acknowledges an alert, while nobody has. Slack sends its value to the agents.
fn with_button(mut message: Value, notification: &Notification) -> Value {
    let waits = notification.status == NotificationStatus::Firing && notification.event.is_none();
    let blocks = message["blocks"].as_array_mut();
    if let Some(blocks) = blocks.filter(|_| waits && notification.key.len() <= LONGEST_KEY) {
        let button = json!({
            "type": "button",
            "action_id": "acknowledge",
            "text": { "type": "plain_text", "text": "Acknowledge" },
            "value": notification.key,
        });
        blocks.push(json!({ "type": "actions", "elements": [button] }));
    }
    message
}

impl Call<'_> {
    /// Returns the reference with which the alert's message is edited next.
    fn sent(&self, said: &Value) -> Option<MessageRef> {
        match self.act {
            Act::Edit(earlier) | Act::Reply(earlier) => Some(earlier.clone()),
            Act::Post => {
                let (channel, ts) = (said["channel"].as_str()?, said["ts"].as_str()?);
                Some(MessageRef { channel: channel.into(), ts: ts.into() })
            }
        }
    }
}
