//! Renders the templates of webhooks.
//!
//! Each value is escaped for the content type, and is never read as a template itself.

use holdfast_ops::resource::{ContentType, Markup, Template};
use serde_json::Value;
use url::Url;
use url::form_urlencoded::byte_serialize;

use crate::notification::{Notification, NotificationSeverity};
use crate::text::{fitted, hash_of, one_line};
use crate::webhook::id_of;

/// The characters of Markdown and of mentions, each behind a backslash.
const MARKDOWN: &str = r"\\\*\_\~\`\|\[\]\(\)\<\>\#\@\-";

/// Fills a template. Errors: what is wrong with it.
pub(crate) fn render(
    template: &str,
    format: ContentType,
    notification: &Notification,
) -> Result<String, String> {
    if format == ContentType::Json {
        // In valid JSON, `{{` can only stand inside a string.
        serde_json::from_str::<Value>(template).map_err(|why| format!("body: {why}"))?;
    }
    let template = Template::parse(template).map_err(|why| format!("body: {why}"))?;
    let mut text = String::new();
    for one in template.placeholders {
        let value = value_of(one.field, notification).unwrap_or_default();
        let value = fitted(&value, one.most, |sign| escape(one.markup?, sign));
        text.push_str(one.before);
        match format {
            ContentType::Json => {
                let quoted = Value::from(value).to_string();
                text.push_str(&quoted[1..quoted.len() - 1]);
            }
            ContentType::Form => text.extend(byte_serialize(value.as_bytes())),
            ContentType::Text => text.push_str(&value),
        }
    }
    Ok(text + template.rest)
}

/// Appends a path and its query to those of a URL. The server stays the same.
pub(crate) fn append(url: &mut Url, more: &str) {
    let (path, query) = more.split_once('?').unwrap_or((more, ""));
    if !path.is_empty() {
        let joined = format!("{}{path}", url.path().trim_end_matches('/'));
        url.set_path(&joined);
    }
    if !query.is_empty() {
        let joined = url.query().map_or_else(|| query.to_owned(), |own| format!("{own}&{query}"));
        url.set_query(Some(&joined));
    }
}

fn escape(markup: Markup, sign: char) -> Option<&'static str> {
    match (markup, sign) {
        (Markup::Html, '&') => Some("&amp;"),
        (Markup::Html, '<') => Some("&lt;"),
        (Markup::Html, '>') => Some("&gt;"),
        (Markup::Html, '"') => Some("&quot;"),
        (Markup::Html, '\'') => Some("&#39;"),
        (Markup::Html, _) => None,
        (Markup::Markdown, _) => {
            let mut pairs = (0..MARKDOWN.len()).step_by(2).map(|at| &MARKDOWN[at..at + 2]);
            pairs.find(|pair| pair.ends_with(sign))
        }
    }
}

/// Returns the value of one of [`Template::FIELDS`], if the notification has it.
fn value_of(field: &str, of: &Notification) -> Option<String> {
    let value = match field {
        "text" => return Some(text_of(of)),
        "links" => return Some(links_of(of)),
        "title" => of.title(),
        "summary" => of.summary.clone(),
        "reason" => of.reason.clone(),
        "status" => of.status.word().to_owned(),
        "severity" => of.severity.word().to_owned(),
        "priority" if of.event.is_some() => priority_of(NotificationSeverity::Info).to_string(),
        "priority" => priority_of(of.severity).to_string(),
        "kind" => of.kind.clone(),
        "alert" => of.alert.clone()?,
        "alias" => hash_of(&of.key),
        "id" => id_of(of),
        "cluster" => of.cluster.clone(),
        "service" => of.service.clone()?,
        "region" => of.region.clone()?,
        "began" => of.began?.to_string(),
        "ended" => of.ended?.to_string(),
        "command" => of.command.clone()?,
        _ => return None,
    };
    Some(one_line(&value))
}

fn priority_of(severity: NotificationSeverity) -> u8 {
    match severity {
        NotificationSeverity::Critical => 1,
        NotificationSeverity::Error => 2,
        NotificationSeverity::Warning => 3,
        NotificationSeverity::Info => 5,
    }
}

fn text_of(notification: &Notification) -> String {
    let paragraphs = notification.paragraphs().into_iter().map(|(name, it)| (name.to_owned(), it));
    let lines = paragraphs.chain(notification.facts()).map(|(name, it)| format!("{name}: {it}"));
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the links, one on each line. None can hold a link of Markdown.
fn links_of(notification: &Notification) -> String {
    let lines = notification.links().into_iter().map(|(name, url)| format!("{name}: {url}"));
    lines.collect::<Vec<_>>().join("\n").replace('(', "%28").replace(')', "%29")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notification::tests::checkout_up;

    #[test]
    fn every_field_has_a_value() {
        let full = Notification { alert: Some("ServiceDown/checkout".into()), ..checkout_up() };
        for field in Template::FIELDS {
            assert!(value_of(field, &full).is_some_and(|value| !value.is_empty()), "{field}");
        }
    }

    #[test]
    fn a_value_stays_text_in_each_format() {
        for (format, template, summary, want) in [
            (ContentType::Json, r#"["{{.summary}}"]"#, r#"","{{.id}}\"#, r#"["\",\"{{.id}}\\"]"#),
            (ContentType::Form, "a={{.summary}}", "x&b=y z", "a=x%26b%3Dy+z"),
            (ContentType::Text, "{{ .summary | html }}", "<b>\n&", "&lt;b&gt; &amp;"),
            (ContentType::Text, "{{.summary|markdown}}", r"[a](b)\", r"\[a\]\(b\)\\"),
            (ContentType::Text, "{{.summary|markdown|max 4}}", "***", r"\*…"),
        ] {
            let notification = Notification { summary: summary.into(), ..checkout_up() };
            assert_eq!(render(template, format, &notification).as_deref(), Ok(want));
        }
        assert!(render("[{{.summary}}]", ContentType::Json, &checkout_up()).is_err());
    }

    #[test]
    fn a_path_is_appended_before_the_query() {
        let mut url = Url::parse("https://a.test/alerts/?key=1").expect("valid");
        append(&mut url, "/7/close?by=alias");
        assert_eq!(url.as_str(), "https://a.test/alerts/7/close?key=1&by=alias");
    }
}
