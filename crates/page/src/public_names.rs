//! Names by which the public knows services: those of the components that stand for them.

use std::collections::BTreeSet;

use holdfast_ops::alert::{Labels, labels_of_service};
use holdfast_ops::resource::{PageServices, ResourceSpec, StatusPage};
use holdfast_state::View;
use holdfast_types::ServiceId;

use crate::from_view::services_of_journey;

/// Returns the names of the components that stand for one of these services, on all status pages.
///
/// Without a status page, these are the names of the services. A service that no page shows has no
/// name here.
pub fn public_names(view: &View, services: &BTreeSet<ServiceId>) -> Vec<String> {
    let pages = view.resources.iter().filter_map(|(_, state)| match &state.spec {
        ResourceSpec::StatusPage(page) => Some(page),
        _ => None,
    });
    let pages: Vec<&StatusPage> = pages.collect();
    if pages.is_empty() {
        return services.iter().map(ToString::to_string).collect();
    }
    let labels = services.iter().filter_map(|id| {
        let set = view.owners.get(&format!("service/{id}"));
        Some(labels_of_service(&view.services.get(id)?.spec, set))
    });
    let labels: Vec<Labels> = labels.collect();
    let groups = pages.iter().flat_map(|page| &page.groups);
    let mut names: Vec<String> = Vec::new();
    for component in groups.flat_map(|group| &group.components) {
        let is_meant = match component.services() {
            Ok(PageServices::One(id)) => services.contains(&id),
            Ok(PageServices::Journey(name)) => {
                services_of_journey(view, name).iter().any(|id| services.contains(id))
            }
            Ok(PageServices::Matching(matchers)) => labels.iter().any(|one| matchers.matches(one)),
            Err(_) => false,
        };
        if is_meant && !names.contains(&component.name) {
            names.push(component.name.clone());
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use holdfast_ops::resource::{ResourceKey, ResourceKind, ResourceState};
    use holdfast_types::ResourceName;
    use serde_json::{Value, json};

    use super::*;

    /// A view with a journey over `pay`, and a page with these components.
    fn view(components: Value) -> View {
        let mut view = View::default();
        let page = json!({
            "title": "Example",
            "url": "https://status.example.com",
            "groups": [{ "name": "Shop", "components": components }],
        });
        for (kind, spec) in [
            (ResourceKind::Journey, json!({ "services": ["pay"] })),
            (ResourceKind::StatusPage, page),
        ] {
            let spec = ResourceSpec::read(kind, spec).expect("valid");
            let key = ResourceKey { kind, name: ResourceName::new("buy").expect("valid") };
            view.resources.insert(key, Arc::new(ResourceState { spec, revision: 1 }));
        }
        view
    }

    fn names(view: &View, services: &[&str]) -> Vec<String> {
        let services = services.iter().map(|name| ServiceId::new(name).expect("valid"));
        public_names(view, &services.collect())
    }

    #[test]
    fn services_have_the_names_of_their_components_and_others_none() {
        let view = view(json!([
            { "name": "Checkout", "service": "shop" },
            { "name": "Buying", "journey": "buy" },
            { "name": "Search", "service": "search" },
        ]));
        assert_eq!(names(&view, &["pay", "shop"]), ["Checkout", "Buying"]);
        assert_eq!(names(&view, &["db-3"]), [""; 0]);
    }

    #[test]
    fn without_a_status_page_services_have_their_own_names() {
        assert_eq!(names(&View::default(), &["eu/shop"]), ["eu/shop"]);
    }
}
