//! Adapts the parts of an export that a cluster would refuse: what has ended, and what other people approved.
//!
//! Each adaptation has a warning. The cluster still checks all that is sent, so none grants a right.

use holdfast_calendar::window_of;
use holdfast_client::Client;
use holdfast_client::failure::Failure;
use holdfast_manifest::Manifest;
use holdfast_ops::resource::{
    DeclaredRoute, Exclusion, Resource, ResourceKind, ResourceSpec, Verb,
};

use crate::Applied;
use crate::cluster::{self, existing};

fn has_ended(spec: &ResourceSpec) -> bool {
    let now = crate::now();
    spec.ends_at().is_some_and(|end| end <= now)
        || window_of(spec).and_then(Result::ok).is_some_and(|window| window.is_over(now))
}

/// The stored content of a resource with its revision, if it exists.
async fn stored(client: &Client, of: &Resource) -> Result<Option<(ResourceSpec, u64)>, Failure> {
    let entry = existing(cluster::get_resource(client, &of.key()).await)?;
    entry.map(|entry| Ok((cluster::resource(&entry)?.spec, entry.revision))).transpose()
}

/// Skips a resource that was refused and has ended. Errors: the refusal, in every other case.
pub(crate) async fn skip(
    client: &Client,
    resource: &Resource,
    refusal: Failure,
) -> Result<Applied, Failure> {
    if refusal.reason() != Some("INVALID_SPEC") || !has_ended(&resource.spec) {
        return Err(refusal);
    }
    let (kind, name) = (resource.spec.kind(), resource.name.to_string());
    let (revision, stays) = match stored(client, resource).await {
        Ok(None) => (0, ""),
        // Whoever backdates a binding to revoke it must not believe that this worked.
        Ok(Some((_, revision))) if kind != ResourceKind::Binding => {
            (revision, "; the stored version stays in effect")
        }
        _ => return Err(refusal),
    };
    let warnings = vec![format!("{} has ended, and is skipped{stays}", resource.key())];
    Ok(Applied { kind: kind.noun(), name, revision, warnings, ..Applied::default() })
}

/// Returns a route without the skipped maintenance windows that it names, with a warning; `None` if it names none.
pub(crate) fn without_windows(
    document: &Manifest,
    skipped: &[String],
) -> Option<(Manifest, String)> {
    fn remove(route: &mut DeclaredRoute, skipped: &[String]) {
        route.quiet.retain(|name| skipped.iter().all(|window| window != name.as_str()));
        route.routes.iter_mut().for_each(|below| remove(below, skipped));
    }
    let Manifest::Resource(resource) = document else { return None };
    let mut adapted = resource.clone();
    let ResourceSpec::AlertRoute(route) = &mut adapted.spec else { return None };
    remove(route, skipped);
    let warning = format!("{}: windows that have ended are omitted from `quiet`", resource.key());
    (adapted != *resource).then_some((Manifest::Resource(adapted), warning))
}

/// Removes what the caller cannot declare, and returns the warning if there was any.
///
/// If the cluster cannot be read, the resource stays as it is written.
pub(crate) async fn adapt(client: &Client, resource: &mut Resource) -> Option<String> {
    let is_concerned = match &resource.spec {
        ResourceSpec::Exclusion(_) => true,
        ResourceSpec::Freeze(freeze) => !freeze.waivers.is_empty(),
        ResourceSpec::Slo(slo) => !slo.waivers.is_empty(),
        ResourceSpec::Drill(_) => has_ended(&resource.spec),
        _ => false,
    };
    if !is_concerned {
        return None;
    }
    let stored = stored(client, resource).await.ok()?.map(|(spec, _)| spec);
    if stored.as_ref() == Some(&resource.spec) {
        return None;
    }
    let place = format!("{}/{}", resource.spec.kind().noun(), resource.name);
    let caller = cluster::query_permission(client, Verb::Declare, place).await.ok()?.name;
    let written = resource.spec.clone();
    let change = reduce(resource, stored.as_ref(), &caller)?;
    (resource.spec != written).then(|| format!("{}: {change}", resource.key()))
}

/// Keeps the approvals that are stored or the caller's own. Returns the words for a change by this.
fn reduce(resource: &mut Resource, stored: Option<&ResourceSpec>, caller: &str) -> Option<String> {
    match &mut resource.spec {
        ResourceSpec::Exclusion(new) => {
            reduce_exclusion(new, stored, caller);
            Some(match &new.approved_by {
                Some(_) => "the existing author and approval are kept".to_owned(),
                None => format!(
                    "its author is {}, and it takes effect once another person runs: \
                     holdfast exclusion approve {}",
                    new.author, resource.name
                ),
            })
        }
        ResourceSpec::Freeze(new) => {
            let known = match stored {
                Some(ResourceSpec::Freeze(old)) => old.waivers.as_slice(),
                _ => &[],
            };
            Some(reduce_waivers(&mut new.waivers, known, |waiver| waiver.approved_by == caller))
        }
        ResourceSpec::Slo(new) => {
            let known = match stored {
                Some(ResourceSpec::Slo(old)) => old.waivers.as_slice(),
                _ => &[],
            };
            Some(reduce_waivers(&mut new.waivers, known, |waiver| waiver.approved_by == caller))
        }
        ResourceSpec::Drill(drill) => {
            (drill.start, drill.repeat, drill.except) = (None, None, Vec::new());
            Some("its schedule is in the past, and is skipped".to_owned())
        }
        _ => None,
    }
}

/// Keeps the waivers that are stored or the caller's own, and returns the warning.
fn reduce_waivers<W: PartialEq>(
    new: &mut Vec<W>,
    stored: &[W],
    is_own: impl Fn(&W) -> bool,
) -> String {
    new.retain(|waiver| is_own(waiver) || stored.contains(waiver));
    "new waivers by other users are skipped; their authors must add them again".to_owned()
}

/// New content becomes the caller's own, and needs a new approval.
fn reduce_exclusion(new: &mut Exclusion, stored: Option<&ResourceSpec>, caller: &str) {
    let own = |of: &Exclusion| Exclusion { author: caller.into(), approved_by: None, ..of.clone() };
    match stored {
        Some(ResourceSpec::Exclusion(old)) if own(old) == own(new) => {
            let is_allowed = match new.approved_by.as_deref() {
                Some(approver) => new.author == old.author && approver == caller,
                None => new.author == old.author || new.author == caller,
            };
            if !is_allowed {
                new.clone_from(old);
            }
        }
        _ => *new = own(new),
    }
}
