//! What stays open at a receiver that is deleted.

use holdfast_types::ResourceName;
use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, rpc};
use crate::humanize;

/// Most alerts that the warning names.
const MOST_NAMED: usize = 5;

/// Returns the warning that a receiver has not heard the end of alerts; `None` if it has, or if no
/// agent can say so.
pub(crate) async fn left_open(client: &Client, receiver: &ResourceName) -> Option<String> {
    let what = "list notifications";
    let message = pb::ListNotificationsRequest::default();
    let answer =
        rpc!(read_without_stale_warning(client, what, false), alerts.list_notifications(message));
    let (answer, _) = answer.await.ok()?;
    warning(&answer.notifications, receiver)
}

fn warning(notifications: &[pb::Notification], receiver: &ResourceName) -> Option<String> {
    let ours = notifications.iter().filter(|one| one.receiver == receiver.as_str());
    let mut known: Vec<&str> = ours.flat_map(|one| &one.known).map(String::as_str).collect();
    known.sort_unstable();
    known.dedup();
    let names = (!known.is_empty()).then(|| humanize::first(&known, MOST_NAMED))?;
    Some(format!(
        "warning: receiver {receiver} has not been notified of the resolution of {names}, which \
         will stay open in that system\n  next:    wait until holdfast alert notifications no \
         longer lists {receiver}, or close each alert there"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receiver_that_knows_alerts_is_deleted_with_a_warning_that_names_them() {
        let notification = |receiver: &str, known: &[&str]| pb::Notification {
            receiver: receiver.into(),
            known: known.iter().map(|&key| key.to_owned()).collect(),
            ..Default::default()
        };
        let all = [
            notification("pager", &["ServiceDown/web", "AllDown/shop"]),
            notification("pager", &["ServiceDown/web"]),
            notification("chat", &[]),
        ];
        let said = |name: &str| warning(&all, &ResourceName::new(name).expect("valid"));
        let warning = said("pager").expect("it knows two alerts");
        assert!(
            warning.contains("the resolution of AllDown/shop, ServiceDown/web, which"),
            "{warning}"
        );
        assert_eq!((said("chat"), said("boss")), (None, None));
    }
}
