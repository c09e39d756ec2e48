//! Watchdogs (`kind: Watchdog`): outside services that notice when Holdfast cannot notify.
//!
//! Such a service expects a call at each interval, and tells people when none comes. Its URL is a
//! secret, because everybody who knows it can make the call.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use holdfast_types::spec::{SpecError, spec_error};
use serde::{Deserialize, Serialize};

use super::sealed_text::{check_sealed, is_sealed};
use super::web_address::check_url;
use super::{Period, Plain};

/// Longest URL in bytes.
const LONGEST: usize = 4096;

/// An outside service that the leader calls as long as Holdfast can notify people.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Watchdog {
    /// The URL that gets a `GET` request. Value: URL.
    pub url: String,
    /// The time between two calls. Value: time, `30s` to `1h`. Default: `1m`.
    #[serde(default)]
    pub interval: Option<Period>,
}

impl Watchdog {
    /// Shortest time between two calls.
    const SHORTEST: Duration = Duration::from_secs(30);
    /// Longest time between two calls.
    const LONGEST: Duration = Duration::from_secs(3600);
    /// Time between two calls if none is declared.
    const USUAL: Duration = Duration::from_secs(60);

    /// Returns the time between two calls.
    pub fn interval(&self) -> Duration {
        self.interval.map_or(Self::USUAL, |interval| interval.0)
    }
}

impl Plain for Watchdog {
    fn validate(&self) -> Result<(), SpecError> {
        check_sealed([("url", &self.url)])?;
        if !is_sealed(&self.url) {
            check_url(&self.url).map_err(|problem| spec_error("url", problem))?;
        }
        if self.url.len() > LONGEST || self.url.contains(char::is_control) {
            return Err(spec_error("url", format!("write one line of at most {LONGEST} bytes")));
        }
        if !(Self::SHORTEST..=Self::LONGEST).contains(&self.interval()) {
            let (shortest, longest) = (Period(Self::SHORTEST), Period(Self::LONGEST));
            return Err(spec_error("interval", format!("must be {shortest} to {longest}")));
        }
        Ok(())
    }

    fn secrets(&mut self) -> Vec<(&'static str, &mut String)> {
        Vec::from([("url", &mut self.url)])
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use serde_json::json;

    use super::*;
    use crate::resource::tests::spec;
    use crate::resource::{ResourceKind, ResourceSpec};

    #[test]
    fn a_watchdog_has_a_url_and_an_interval_within_bounds() {
        let url = "https://hc-ping.com/T0AB12CD";
        let sealed = "sealed:5f0c61d2a7b8e943:Zm9yIHRoaXMgcGFnZSBhbG9uZSwgYW5kIG5vIG90aGVycyE=";
        for (written, wrong) in [
            (json!({ "url": url }), None),
            (json!({ "url": sealed }), None),
            (json!({ "url": &sealed[..sealed.len() - 1] }), Some("url: its sealed text is cut")),
            (json!({ "url": url, "interval": "30s" }), None),
            (json!({ "url": url, "interval": "29s" }), Some("interval: ")),
            (json!({ "url": url, "interval": "61m" }), Some("interval: ")),
            (json!({ "url": "hc-ping.com/T0AB12CD" }), Some("url: ")),
        ] {
            let declared = spec(ResourceKind::Watchdog, written.clone()).expect("it is readable");
            let ResourceSpec::Watchdog(watchdog) = declared else { panic!("{written}") };
            let refused = watchdog.validate().err().map(|error| error.to_string());
            assert_eq!(refused.is_some(), wrong.is_some(), "{written}: {refused:?}");
            let refused = refused.unwrap_or_default();
            assert!(refused.starts_with(wrong.unwrap_or_default()), "{refused}");
            assert!(!refused.contains("T0AB12CD"), "{refused}");
        }
    }
}
