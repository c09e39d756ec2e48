//! The files of a status page as one event for a signed webhook.

use holdfast_types::Timestamp;
use serde_json::{Value, json};

use crate::http::Post;
use crate::text::hash_of;
use crate::webhook::{Webhook, source};

/// A status page with all its files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublishedPage<'a> {
    /// Name of the cluster.
    pub cluster: &'a str,
    /// Name of the page.
    pub name: &'a str,
    /// Time from which the page is.
    pub at: Timestamp,
    /// Path and content of each file.
    pub files: Vec<(&'a str, &'a str)>,
}

impl PublishedPage<'_> {
    /// Makes the request for a webhook. Errors: the field of the receiver that is wrong, and why.
    pub(crate) fn post(&self, to: &Webhook) -> Result<Post, String> {
        let id = hash_of(&format!("{}/{}/{}", self.cluster, self.name, self.at));
        let event = self.event(&id);
        to.signed(id, self.at, &event)
    }

    fn event(&self, id: &str) -> Value {
        let file = |(path, text): &(&str, &str)| json!({ "path": path, "text": text });
        let files: Vec<Value> = self.files.iter().map(file).collect();
        json!({
            "specversion": "1.0",
            "id": id,
            "source": source(self.cluster),
            "type": "holdfast.page",
            "subject": self.name,
            "time": self.at.to_string(),
            "datacontenttype": "application/json",
            "data": { "files": files },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secret::Secret;

    #[test]
    fn a_page_goes_out_whole_and_signed() {
        let page = PublishedPage {
            cluster: "prod",
            name: "public",
            at: Timestamp(1_795_270_800_000),
            files: vec![("index.html", "<p>&"), ("badge.json", "{}")],
        };
        let secrets = vec![Secret::new("0123456789abcdef0123456789abcdef")];
        let url = Secret::new("https://pages.example/in");
        let post = page.post(&Webhook::new(url, secrets, None)).expect("it is valid");
        let names: Vec<&str> = post.headers.iter().map(|(name, _)| *name).collect();
        assert_eq!(names, ["webhook-id", "webhook-timestamp", "webhook-signature"]);
        let event: Value = serde_json::from_str(&post.body).expect("it is JSON");
        assert_eq!(event["type"], "holdfast.page");
        assert_eq!(event["subject"], "public");
        assert_eq!(event["data"]["files"][0], json!({ "path": "index.html", "text": "<p>&" }));
    }
}
