//! Names who takes care of the alerts of a service, so that nobody else begins as well.

use alloc::format;
use alloc::vec::Vec;

use holdfast_types::id::ServiceId;
use holdfast_types::time::{Timestamp, spelled};

use super::Reason;
use crate::view::View;

/// Explains who acknowledged which alerts of the service that fire, and how long ago.
pub(super) fn reasons(view: &View, id: &ServiceId, now: Timestamp) -> Vec<Reason> {
    let firing = view.alerts.iter().filter(|(_, alert)| alert.is_firing());
    let taken = firing.filter_map(|(key, alert)| Some((key, alert.acknowledged.as_ref()?)));
    let of_service = taken.filter(|(key, _)| key.service().as_ref() == Some(id));
    let reason = of_service.map(|(key, one)| {
        let colon = if one.comment.is_empty() { "" } else { ": " };
        let (by, ago) = (&one.by, spelled(now.since(one.at)));
        let text = format!("{by} acknowledged {key} {ago} ago{colon}{}", one.comment);
        Reason::new("alert", "acknowledged", text).fact("alert", key).fact("at", one.at)
    });
    reason.collect()
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;

    use holdfast_ops::alert::{Acknowledgement, Alert, AlertKey, Labels, Severity};

    use super::*;

    #[test]
    fn only_those_are_named_who_take_care_of_what_fires_for_the_service() {
        let mut view = View::default();
        let mut add = |family: &str, subject: &str, comment: &str, ended_at| {
            let one = Acknowledgement {
                by: "ann".into(),
                at: Timestamp(60_000),
                comment: comment.into(),
            };
            let new = Alert::new(Severity::Critical, Labels::default(), (Timestamp(1), 7));
            let alert = Alert { acknowledged: Some(one), ended_at, ..new };
            view.alerts.insert(AlertKey::new(family, subject), Arc::new(alert));
        };
        add("AllDown", "shop", "", None);
        add("EndpointDown", "shop:e1", "a new disk", None);
        add("ServiceDown", "shop", "", Some(Timestamp(70_000)));
        add("ServiceDown", "web", "", None);
        let shop = ServiceId::new("shop").expect("valid");
        let texts = reasons(&view, &shop, Timestamp(120_000)).into_iter().map(|one| one.text);
        let expected = [
            "ann acknowledged AllDown/shop 1m00s ago",
            "ann acknowledged EndpointDown/shop:e1 1m00s ago: a new disk",
        ];
        assert_eq!(texts.collect::<Vec<_>>(), expected);
    }
}
