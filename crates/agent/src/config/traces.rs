//! `[traces]`: the collector that gets the traces of failovers.

use std::path::{Path, PathBuf};

use holdfast_core::resource::check_url;
use serde::Deserialize;

use super::calls::file;
use super::raw::{Problem, problem};

/// Where an agent sends traces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Traces {
    /// The URL that takes OTLP over HTTP.
    pub url: String,
    /// File with the value of the header `Authorization`.
    pub authorization: Option<PathBuf>,
    /// PEM of the authorities that are trusted, if not those of the machine.
    pub ca: Option<PathBuf>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct RawTraces {
    url: Option<String>,
    authorization: Option<String>,
    ca: Option<PathBuf>,
}

impl RawTraces {
    pub(super) fn check(self, base: &Path) -> Result<Option<Traces>, Problem> {
        let authorization = file(base, "traces.authorization", self.authorization)?;
        let ca = self.ca.map(|path| base.join(path));
        let Some(url) = self.url else {
            return match authorization.or(ca) {
                Some(_) => Err(problem("traces.url", "is needed beside the other keys of traces")),
                None => Ok(None),
            };
        };
        check_url(&url).map_err(|why| problem("traces.url", why))?;
        // Collectors are often named without the path that OTLP gives to traces.
        let server = url.trim_end_matches('/');
        let is_bare = server.matches('/').count() == 2 && !server.contains(['?', '#']);
        let url = if is_bare { format!("{server}/v1/traces") } else { url };
        Ok(Some(Traces { url, authorization, ca }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_without_a_path_gets_that_of_traces() {
        for (url, expected) in [
            ("http://otel.test:4318", "http://otel.test:4318/v1/traces"),
            ("http://otel.test:4318/", "http://otel.test:4318/v1/traces"),
            ("https://otel.test/otlp/v1/traces", "https://otel.test/otlp/v1/traces"),
        ] {
            let raw = RawTraces { url: Some(url.into()), ..RawTraces::default() };
            assert_eq!(raw.check(Path::new("")).expect(url).expect("it is on").url, expected);
        }
    }
}
