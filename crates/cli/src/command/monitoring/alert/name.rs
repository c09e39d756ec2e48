//! Resolves the name of an alert on the command line to its key.

use std::str::FromStr;

use holdfast_ops::alert::AlertKey;
use holdfast_types::ServiceId;
use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, rpc};
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize;

/// Maximum number of alerts that an error names.
const MAX_NAMED: usize = 8;

/// An alert as the user named it.
#[derive(Debug, Clone)]
pub(crate) enum AlertName {
    /// A key, which may lack its `:POOL` or `:ENDPOINT` suffix.
    Key(AlertKey),
    /// The service that the alert is about.
    Service(ServiceId),
}

impl FromStr for AlertName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let starts_with_family = text.starts_with(char::is_uppercase);
        match text.parse::<ServiceId>() {
            Ok(id) if !starts_with_family => Ok(Self::Service(id)),
            _ => text.parse().map(Self::Key),
        }
    }
}

impl AlertName {
    /// Returns the key as it was written, unless a service was named.
    pub(crate) fn key(&self) -> Option<&AlertKey> {
        match self {
            Self::Key(key) => Some(key),
            Self::Service(_) => None,
        }
    }

    /// Returns the service that the alert is about, if any.
    pub(crate) fn service(&self) -> Option<ServiceId> {
        match self {
            Self::Key(key) => key.service(),
            Self::Service(id) => Some(id.clone()),
        }
    }

    fn as_str(&self) -> &str {
        match self {
            Self::Key(key) => key.as_str(),
            Self::Service(id) => id.as_str(),
        }
    }

    fn may_be_abbreviated(&self) -> bool {
        self.service().is_some() && !self.as_str().contains(':')
    }

    fn abbreviates(&self, key: &str) -> bool {
        match self {
            Self::Key(own) => key.split_once(':').is_some_and(|(start, _)| start == own.as_str()),
            Self::Service(_) => {
                key.parse::<AlertKey>().is_ok_and(|key| key.service() == self.service())
            }
        }
    }

    /// Returns the key of the only match. A key without a match is left for the agent to refuse.
    fn find_key(&self, alerts: &[pb::Alert]) -> Result<AlertKey, Failure> {
        let name = self.as_str();
        let mut matches: Vec<&pb::Alert> = alerts
            .iter()
            .filter(|alert| alert.key == name || self.abbreviates(&alert.key))
            .collect();
        narrow_to_preferred(&mut matches, |alert| alert.key == name);
        narrow_to_preferred(&mut matches, |alert| alert.ended_at_ms.is_none());
        if self.key().is_none() {
            narrow_to_preferred(&mut matches, |alert| alert.told_instead.is_empty());
        }
        let keys: Vec<&str> = matches.iter().map(|alert| alert.key.as_str()).collect();
        match keys.as_slice() {
            [] => self.key().cloned().ok_or_else(|| {
                Failure::error(format!("no alert matches {name}")).next("holdfast alert list")
            }),
            [key] => key.parse::<AlertKey>().map_err(Failure::error),
            several => {
                let list = humanize::first(several, MAX_NAMED);
                let message = format!("{name} matches several alerts: {list}");
                Err(Failure::error(message).next("repeat the command with a full key"))
            }
        }
    }
}

/// Keeps only the preferred alerts, if there are any.
fn narrow_to_preferred(alerts: &mut Vec<&pb::Alert>, is_preferred: impl Fn(&pb::Alert) -> bool) {
    if alerts.iter().copied().any(&is_preferred) {
        alerts.retain(|alert| is_preferred(alert));
    }
}

/// Returns one key for each name.
pub(super) async fn resolve_keys(
    client: &Client,
    names: &[AlertName],
    stale: bool,
) -> Result<Vec<AlertKey>, Failure> {
    let mut listed = Vec::new();
    if names.iter().any(AlertName::may_be_abbreviated) {
        let message = pb::ListAlertsRequest { ended: true, ..Default::default() };
        let call = rpc!(
            read_without_stale_warning(client, "list alerts", stale),
            alerts.list_alerts(message)
        );
        let has_only_keys = names.iter().all(|name| name.key().is_some());
        match Box::pin(call).await {
            Ok((response, _)) => listed = response.alerts,
            // A full key also works for a user who may not list alerts.
            Err(failure) if has_only_keys && failure.exit() != Exit::Unavailable => {}
            Err(failure) => return Err(failure),
        }
        client.begin_again();
    }
    names.iter().map(|name| name.find_key(&listed)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(name: &str) -> Result<AlertKey, Failure> {
        let alert = |key: &str| pb::Alert { key: key.to_owned(), ..Default::default() };
        let alerts = [
            alert("FailedOver/shop:eu"),
            pb::Alert { ended_at_ms: Some(1), ..alert("FailedOver/shop:us") },
            pb::Alert { told_instead: "FailedOver/shop:eu".into(), ..alert("PoolDown/shop:eu") },
            alert("ServiceDown/eu/shop"),
            alert("EndpointDown/cart:e1"),
            alert("EndpointDown/cart:e2"),
        ];
        name.parse::<AlertName>().expect(name).find_key(&alerts)
    }

    #[test]
    fn an_unambiguous_name_resolves_to_its_key() {
        for (name, key) in [
            ("shop", "FailedOver/shop:eu"),
            ("eu/shop", "ServiceDown/eu/shop"),
            ("FailedOver/shop", "FailedOver/shop:eu"),
            ("FailedOver/shop:us", "FailedOver/shop:us"),
            ("PoolDown/shop", "PoolDown/shop:eu"),
            ("FailedOver/sho", "FailedOver/sho"),
        ] {
            assert_eq!(resolve(name).expect(name).as_str(), key);
        }
    }

    #[test]
    fn an_ambiguous_or_unknown_name_is_refused() {
        let both = "EndpointDown/cart:e1, EndpointDown/cart:e2";
        for (name, text) in [("cart", both), ("EndpointDown/cart", both), ("sho", "no alert")] {
            let failure = resolve(name).expect_err(name);
            assert!(failure.message().contains(text), "{failure}");
        }
    }
}
