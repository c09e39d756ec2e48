//! Finds services whose host-name endpoints lead back to themselves.

use std::collections::BTreeSet;

use holdfast_state::View;
use holdfast_types::spec::Service;

/// Returns a service that `service` leads to, and that has `service` as an endpoint; empty if there is none.
pub(crate) fn loops_through(view: &View, service: &Service) -> String {
    let (mut open, mut seen) =
        (Vec::from_iter(service.host_names()), BTreeSet::from([&service.id]));
    while let Some(name) = open.pop() {
        let owner =
            view.answers.names.get(name).and_then(|data| view.services.get(data.service.as_ref()?));
        let next = owner.map(|status| &*status.spec);
        let Some(next) = next.filter(|next| next.dns.name == *name && seen.insert(&next.id)) else {
            continue;
        };
        if next.host_names().any(|name| *name == service.dns.name) {
            return next.id.to_string();
        }
        open.extend(next.host_names());
    }
    String::new()
}
