//! What a declaration may say and what the libraries take, which must agree.

use holdfast_ops::resource::{Plain as _, Receiver};
use lettre::message::Mailbox;
use serde_json::json;
use url::Url;

/// Otherwise one recipient would keep the mail from all others.
#[test]
fn a_declared_mailbox_is_one_for_the_mail_library() {
    let signs: Vec<char> = (' '..='~').chain(['\u{e9}', '\u{2019}', '\u{a0}']).collect();
    let places = ["?", "a?b", "?a", "a?"].into_iter().flat_map(|part| {
        let named = ["% <a@b.example>", "\"%\" <a@b.example>"].into_iter();
        let forms = named.chain(["%@b.example", "a@%.example", "a@b.%"]);
        forms.map(move |form| form.replace('%', part))
    });
    for place in places {
        for sign in &signs {
            let text = place.replace('?', &sign.to_string());
            let declared = json!({
                "type": "smtp", "host": "mail.example", "from": "a@b.example", "to": [text],
            });
            let declared: Receiver = serde_json::from_value(declared).expect("it has these keys");
            if declared.validate().is_ok() {
                assert!(text.parse::<Mailbox>().is_ok(), "{text:?}");
            }
        }
    }
}

#[test]
fn a_declared_url_is_one_for_the_http_library() {
    let signs: Vec<char> = (' '..='~').collect();
    for place in ["a?b", "?", "a.?", "a:?", "a:8?", "[::?]", "[::1?", "a/?", "a?8/"] {
        for sign in &signs {
            let url = format!("https://{}", place.replace('?', &sign.to_string()));
            let declared = json!({ "type": "alertmanager", "urls": [url] });
            let declared: Receiver = serde_json::from_value(declared).expect("it has these keys");
            if declared.validate().is_ok() {
                assert!(Url::parse(&url).is_ok(), "{url}");
            }
        }
    }
}
