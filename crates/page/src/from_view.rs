//! A declared page with what a view says of its components.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_failover::outages::{Outage, Outages};
use holdfast_ops::alert::{Labels, Matchers, labels_of_service};
use holdfast_ops::resource::{
    PageComponent, PageServices, ResourceKey, ResourceKind, ResourceSpec, StatusPage,
};
use holdfast_state::View;
use holdfast_types::{ResourceName, ServiceId, Timestamp};

use crate::model::{
    ComponentState, MOST_MAINTENANCE, PageIncident, PageMaintenance, PublicComponent, PublicDay,
    PublicGroup, PublicPage,
};
use crate::news::{PublicUpdates, news};

/// Returns the declared page of this name; `None` if there is none.
pub fn declared_page<'a>(view: &'a View, name: &ResourceName) -> Option<&'a StatusPage> {
    let key = ResourceKey { kind: ResourceKind::StatusPage, name: name.clone() };
    match &view.resources.get(&key)?.spec {
        ResourceSpec::StatusPage(page) => Some(page),
        _ => None,
    }
}

/// Returns the names of the components that stand for no service, and so are not on the page.
pub fn empty_components(view: &View, declared: &StatusPage) -> Vec<String> {
    let components = declared.groups.iter().flat_map(|group| &group.components);
    let all = components.zip(services_of(view, declared));
    let empty = all.filter(|(_, services)| services.is_empty());
    empty.map(|(component, _)| component.name.clone()).collect()
}

/// Returns a declared page as the public sees it at a moment.
///
/// The page leaves out components without services, and groups without components. It has all
/// incidents and maintenance for the public but those that only affect components of other pages.
pub fn public_page(
    view: &View,
    declared: (&ResourceName, &StatusPage),
    at: Timestamp,
) -> PublicPage {
    with_news(view, declared, news(view, at), at)
}

/// Returns a declared page with these news.
pub(crate) fn with_news(
    view: &View,
    (name, declared): (&ResourceName, &StatusPage),
    news: PublicUpdates,
    at: Timestamp,
) -> PublicPage {
    let mut services = services_of(view, declared).into_iter();
    let (mut groups, mut known) = (Vec::new(), Vec::new());
    for group in &declared.groups {
        let mut components = Vec::new();
        for component in &group.components {
            let members = services.next().unwrap_or_default();
            let id = id_of(name, &group.name, &component.name);
            components.extend(shown(view, component, id.as_str(), members.as_slice(), at));
            known.push((id, members));
        }
        if !components.is_empty() {
            let (id, name) = (id_of(name, &group.name, ""), group.name.clone());
            groups.push(PublicGroup { id, name, components });
        }
    }
    let elsewhere = LazyCell::new(|| services_of_others(view, name));
    let place = |services: &[ServiceId]| {
        let affected = affected(&known, services);
        let is_here = !affected.is_empty() || !services.iter().any(|one| elsewhere.contains(one));
        is_here.then_some(affected)
    };
    let incidents = news.incidents.into_iter().filter_map(|(incident, services)| {
        Some(PageIncident { components: place(&services)?, ..incident })
    });
    let maintenance = news.maintenance.into_iter().filter_map(|(one, services)| {
        Some(PageMaintenance { components: place(&services)?, ..one })
    });
    let incidents = incidents.collect();
    let maintenance: Vec<PageMaintenance> = maintenance.take(MOST_MAINTENANCE).collect();
    let is_broken = |id: &ServiceId| {
        let present = view.outages.get(id).map_or(Outage::None, |outages| outages.present);
        present != Outage::None && !news.expected.contains(id)
    };
    let broken = known.iter().filter(|(_, services)| services.iter().any(is_broken));
    let broken: Vec<&str> = broken.map(|(id, _)| id.as_str()).collect();
    mark_maintenance(&mut groups, &maintenance, &broken, at);
    PublicPage {
        id: name.to_string(),
        title: declared.title.clone(),
        url: declared.url.clone(),
        time_zone: match declared.time_zone.as_str() {
            "" => StatusPage::USUAL_TIME_ZONE.to_owned(),
            zone => zone.to_owned(),
        },
        groups,
        incidents,
        maintenance,
    }
}

/// Returns the ids of the components that have one of these services.
fn affected(known: &[(String, Vec<ServiceId>)], services: &[ServiceId]) -> Vec<String> {
    let affected = known.iter().filter(|(_, own)| own.iter().any(|one| services.contains(one)));
    affected.map(|(id, _)| id.clone()).collect()
}

/// Marks the components whose maintenance is under way, without the broken ones.
///
/// So the page never passes an outage off as planned work.
fn mark_maintenance(
    groups: &mut [PublicGroup],
    planned: &[PageMaintenance],
    broken: &[&str],
    at: Timestamp,
) {
    let under_way = planned.iter().filter(|one| one.from <= at && at < one.until);
    let ids: Vec<&String> = under_way.flat_map(|one| &one.components).collect();
    for component in groups.iter_mut().flat_map(|group| &mut group.components) {
        if ids.contains(&&component.id) && !broken.contains(&component.id.as_str()) {
            component.state = ComponentState::UnderMaintenance;
        }
    }
}

/// Returns an id that stays the same as long as the names do.
fn id_of(page: &ResourceName, group: &str, component: &str) -> String {
    let names = [("component", component), ("group", group), ("page", page.as_str())];
    // The cluster accepts no name that is too long for a label.
    let names = Labels::new(names).unwrap_or_default();
    format!("{:016x}", names.fingerprint())
}

/// Returns the services of all components on other pages.
fn services_of_others(view: &View, name: &ResourceName) -> BTreeSet<ServiceId> {
    let others = view.resources.iter().filter(|(key, _)| key.name != *name);
    let pages = others.filter_map(|(_, state)| match &state.spec {
        ResourceSpec::StatusPage(page) => Some(page),
        _ => None,
    });
    pages.flat_map(|page| services_of(view, page)).flatten().collect()
}

/// Returns the services of each component, in the order of the page.
fn services_of(view: &View, declared: &StatusPage) -> Vec<Vec<ServiceId>> {
    let components = declared.groups.iter().flat_map(|group| &group.components);
    let mut services = Vec::new();
    let mut matching: Vec<(usize, Matchers)> = Vec::new();
    for (place, component) in components.enumerate() {
        services.push(match component.services() {
            Ok(PageServices::One(id)) => vec![id],
            Ok(PageServices::Journey(name)) => services_of_journey(view, name),
            Ok(PageServices::Matching(matchers)) => {
                matching.push((place, matchers));
                Vec::new()
            }
            Err(_) => Vec::new(),
        });
    }
    if matching.is_empty() {
        return services;
    }
    for (id, status) in view.services.iter() {
        let set = view.owners.get(&format!("service/{id}"));
        let labels = labels_of_service(&status.spec, set);
        for (place, _) in matching.iter().filter(|(_, matchers)| matchers.matches(&labels)) {
            services[*place].push(id.clone());
        }
    }
    services
}

/// Returns the services of a declared journey.
pub(crate) fn services_of_journey(view: &View, name: ResourceName) -> Vec<ServiceId> {
    let key = ResourceKey { kind: ResourceKind::Journey, name };
    match view.resources.get(&key).map(|state| &state.spec) {
        Some(ResourceSpec::Journey(journey)) => journey.services.clone(),
        _ => Vec::new(),
    }
}

/// Returns a component; `None` if nothing is known of any of its services.
fn shown(
    view: &View,
    declared: &PageComponent,
    id: &str,
    services: &[ServiceId],
    at: Timestamp,
) -> Option<PublicComponent> {
    let outages: Vec<&Outages> = match &declared.journey {
        Some(name) => view.journeys.get(name).into_iter().map(|outages| &**outages).collect(),
        None => {
            let outages = services.iter().filter_map(|service| view.outages.get(service));
            outages.map(|outages| &**outages).collect()
        }
    };
    let worst = outages.iter().map(|one| one.present).max()?;
    let mildest = outages.iter().map(|one| one.present).min()?;
    let state = match (worst, mildest) {
        (Outage::None, _) => ComponentState::Operational,
        (_, Outage::Major) => ComponentState::MajorOutage,
        _ => ComponentState::PartialOutage,
    };
    Some(PublicComponent {
        id: id.to_owned(),
        name: declared.name.clone(),
        description: declared.description.clone(),
        state,
        changed: outages.iter().map(|one| one.changed_at).max()?,
        since: outages.iter().map(|one| one.since).min()?,
        days: days(&outages, at),
    })
}

/// Returns the last days of a component, each with the average of its services.
fn days(outages: &[&Outages], at: Timestamp) -> Vec<PublicDay> {
    let last = Outages::day_of(at);
    let first = last.saturating_sub(Outages::DAYS - 1);
    let begin = |day: u32| PublicDay { begins: Outages::begin_of(day), ..PublicDay::default() };
    let mut days: Vec<PublicDay> = (first..=last).map(begin).collect();
    let count = u32::try_from(outages.len()).unwrap_or(u32::MAX).max(1);
    for one in outages {
        let lost = one.until(at);
        for (number, day) in (first..=last).zip(&mut days) {
            let ends = Outages::begin_of(number.saturating_add(1)).min(at);
            day.known += ends.since(day.begins.max(one.since)) / count;
            if let Some(lost) = lost.get(&number) {
                day.down += Duration::from_millis(lost.major.into()) / count;
                day.partial += Duration::from_millis(lost.partial.into()) / count;
            }
        }
    }
    days
}
