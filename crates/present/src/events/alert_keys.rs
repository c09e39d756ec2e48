//! Describes alerts and alert groups, of which audit records store only the key.

/// Describes the key `ServiceDown/shop` as `alert “service down” for shop`.
pub(super) fn describe_alert(key: &str) -> String {
    let noun = if key.starts_with("Outside/") { "external alert" } else { "alert" };
    format!("{noun} {}", crate::alerts::title(key))
}

/// Describes the key `{}/{team="db"}:{service="shop"}` by the labels that the alerts share.
pub(super) fn describe_alert_group(key: &str) -> String {
    match key.rsplit_once(":{").and_then(|(_route, labels)| labels.strip_suffix('}')) {
        Some("") => "the alerts of its route".to_owned(),
        Some(labels) => format!("alerts with {labels}"),
        None => key.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alert_is_described_by_name_and_subject() {
        assert_eq!(describe_alert("ServiceDown/pay/shop"), "alert “service down” for pay/shop");
        assert_eq!(describe_alert("Outside/Slow:00000000000000ff"), "external alert Slow");
        assert_eq!(describe_alert("Unknown"), "alert “unknown”");
        assert_eq!(describe_alert("RunWaits/1"), "alert “plan waiting” for run 1");
    }

    #[test]
    fn a_group_is_described_without_its_route() {
        let key = r#"{}/{team="db"}:{service="shop"}"#;
        assert_eq!(describe_alert_group(key), r#"alerts with service="shop""#);
        assert_eq!(describe_alert_group("{}/{}:{}"), "the alerts of its route");
        assert_eq!(describe_alert_group("unknown"), "unknown");
    }
}
