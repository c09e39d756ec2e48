//! Derives valid names from the names in an input, which may be in any script.

use std::collections::BTreeMap;

/// Longest derived name, which leaves room for a number.
const MAX_LENGTH: usize = 55;

fn words(text: &str, is_of_word: fn(&char) -> bool) -> Vec<&str> {
    text.split(|one: char| !is_of_word(&one)).filter(|word| !word.is_empty()).collect()
}

/// Returns a valid name that resembles the text.
pub(super) fn slug(text: &str) -> String {
    if let Some(encoded) = punycode_label(text) {
        return encoded;
    }
    let mut name = words(text, char::is_ascii_alphanumeric).join("-").to_ascii_lowercase();
    name.truncate(MAX_LENGTH);
    if name.is_empty() { "unnamed".into() } else { name.trim_end_matches('-').into() }
}

/// Returns the text as a DNS label in Punycode, if ASCII would lose one of its words.
fn punycode_label(text: &str) -> Option<String> {
    let words = words(text, |one| one.is_alphanumeric());
    let is_lost =
        |word: &&str| !word.is_ascii() && !word.bytes().any(|it| it.is_ascii_alphabetic());
    if !words.iter().any(is_lost) {
        return None;
    }
    let mut label: String = words.join("-").chars().take(MAX_LENGTH).collect();
    loop {
        let encoded = ascii_host(label.trim_end_matches('-'))?;
        if encoded.len() <= MAX_LENGTH {
            let is_valid = encoded.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-');
            return is_valid.then_some(encoded);
        }
        label.pop();
    }
}

/// Returns an internationalized host name as DNS stores it.
pub(super) fn ascii_host(host: &str) -> Option<String> {
    url::Host::parse(host).ok().map(|host| host.to_string())
}

/// Names that were given out, each with how often it was requested.
#[derive(Debug, Default)]
pub(super) struct Names(BTreeMap<String, usize>);

impl Names {
    /// Returns the slug of a text, with a number if that is in use.
    pub(super) fn unique(&mut self, text: &str) -> String {
        let base = slug(text);
        let mut name = base.clone();
        while self.0.contains_key(&name) {
            let count = self.0.entry(base.clone()).or_default();
            *count += 1;
            name = format!("{base}-{count}");
        }
        self.0.insert(name.clone(), 1);
        name
    }
}
