//! Compares one name with its target, and decides whether Holdfast may change it.

use holdfast_ops::resource::{DnsProvider, DnsProviderType};
use holdfast_types::DnsName;

use crate::desired::{RecordLayout, Target};
use crate::ownership::{Marker, Owner};
use crate::records::{CLOUDFLARE_MIN_TTL, Change, Kind, RecordSetsByKind, Zone};
use crate::status::NameState;

/// What is to be done at one name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) state: NameState,
    pub(crate) note: String,
    /// Deletions come first, because a CNAME cannot be created beside other records.
    pub(crate) changes: Vec<Change>,
    /// `true` if the name is not Holdfast's yet.
    pub(crate) claims: bool,
    /// Why a failover to some pool could not be written. The note includes it.
    pub(crate) obstacle: Option<String>,
}

impl Plan {
    /// `zone` is `None` until it has been read.
    pub(crate) fn of(
        provider: &DnsProvider,
        owner: &Owner,
        zone: Option<&Zone>,
        name: &DnsName,
        target: &Target,
    ) -> Self {
        let (plain, note, hold, forms) = match target {
            Target::Records { sets, note, hold, forms } => (sets, note, hold, forms),
            Target::Held(why) => {
                return Self::idle(
                    NameState::Held,
                    format!("{why}; the existing records are kept"),
                );
            }
            Target::Refused(why) => return Self::idle(NameState::Refused, why.clone()),
        };
        let Some(marker) = Owner::marker_name(name) else {
            let why = "the name is too long for its ownership TXT record; shorten it";
            return Self::idle(NameState::Refused, why.into());
        };
        let Some(zone) = zone else {
            return Self::idle(NameState::Pending, "the zone has not been read yet".into());
        };
        let found = owner.marker(zone, &marker);
        let layout = RecordLayout { provider, zone, name, forms };
        let mut sets = layout.build_record_sets(plain);
        let ttl_note = raise_to_accepted_ttl(provider, owner, zone, &mut sets);
        if let Some(why) = conflict(provider, zone, name, &sets, &found) {
            return Self::idle(NameState::Conflict, why);
        }
        let change = |kind| {
            let (before, after) = (zone.get(name, kind), sets.get(&kind));
            let is_equal = before.zip(after).map_or(before == after, |(a, b)| a.matches(b));
            let (before, after) = (before.cloned(), after.cloned());
            (!is_equal).then(|| Change { name: name.clone(), kind, before, after })
        };
        let mut changes: Vec<Change> = Kind::MANAGED.into_iter().filter_map(change).collect();
        changes.sort_by_key(|change| change.after.is_some());
        let claims = found == Marker::Absent;
        if let Some(hold) = hold
            && changes.iter().any(Change::moves_traffic)
        {
            let present = Kind::MANAGED.into_iter().filter_map(|kind| zone.get(name, kind));
            let present = present.flat_map(|set| set.values.keys()).collect();
            let wanted = sets.values().flat_map(|set| set.values.keys()).collect();
            if !hold.permits(&present, &wanted) {
                return Self::idle(
                    NameState::Held,
                    format!("{}; the existing records are kept", hold.why),
                );
            }
        }
        changes.extend(claims.then(|| owner.claim(marker)));
        let obstacle = layout.failover_unsupported_reason();
        let state = match obstacle {
            _ if !changes.is_empty() => NameState::Pending,
            Some(_) => NameState::Unready,
            None => NameState::InSync,
        };
        let mut notes = Vec::from_iter(obstacle.clone());
        notes.extend((!note.is_empty()).then(|| note.clone()));
        notes.extend(layout.notes(plain, &sets));
        notes.extend(ttl_note);
        Self { state, note: notes.join("; "), changes, claims, obstacle }
    }

    /// Returns the conditions that make a claim fail if the name is no longer as free as in `zone`.
    pub(crate) fn conditions(&self, apex: &DnsName, zone: &Zone, name: &DnsName) -> Vec<Change> {
        let is_written = |kind: Kind| self.changes.iter().any(|change| change.kind == kind);
        let absent = Kind::MANAGED.into_iter().filter(|kind| zone.get(name, *kind).is_none());
        let sets = absent.filter(|kind| !is_written(*kind)).map(|kind| (name.clone(), kind));
        let condition = |(name, kind)| Change { name, kind, before: None, after: None };
        sets.chain(cuts(apex, name)).map(condition).collect()
    }

    /// Describes an owned name that has no target.
    pub(crate) fn orphaned(name: &DnsName) -> Self {
        let why = format!(
            "no service manages this name at the provider, so it does not fail over; apply an \
             external service with this name, or delete the TXT record _holdfast.{name} and any \
             records that you no longer need"
        );
        Self::idle(NameState::Orphaned, why)
    }

    fn idle(state: NameState, note: String) -> Self {
        Self { state, note, changes: Vec::new(), claims: false, obstacle: None }
    }
}

/// Raises TTLs if Cloudflare has rejected `min_ttl`, and returns a note in that case.
///
/// The client writes the fence with the lowest TTL that the zone accepts.
fn raise_to_accepted_ttl(
    provider: &DnsProvider,
    owner: &Owner,
    zone: &Zone,
    sets: &mut RecordSetsByKind,
) -> Option<String> {
    let is_rejected = provider.r#type == DnsProviderType::Cloudflare
        && provider.min_ttl().as_secs() < u64::from(CLOUDFLARE_MIN_TTL)
        && owner.fence_in(zone).is_some_and(|fence| fence.ttl == CLOUDFLARE_MIN_TTL);
    if !is_rejected || sets.values().any(|set| set.is_proxied) {
        return None;
    }
    for set in sets.values_mut() {
        set.ttl = set.ttl.max(CLOUDFLARE_MIN_TTL);
    }
    Some(format!(
        "the zone's Cloudflare plan allows no TTL below {CLOUDFLARE_MIN_TTL}s; remove `min_ttl`"
    ))
}

/// Returns the sets that would keep a server from answering with the records at a name.
pub(crate) fn cuts(apex: &DnsName, name: &DnsName) -> impl Iterator<Item = (DnsName, Kind)> {
    let ancestors = std::iter::successors(Some(name.clone()), DnsName::parent);
    ancestors.take_while(move |one| one.is_within(apex)).flat_map(move |one| {
        let delegation = (one != *apex).then(|| (one.clone(), Kind::Ns));
        delegation.into_iter().chain((one != *name).then_some((one, Kind::Dname)))
    })
}

/// Returns why the records that are in the zone forbid writing a name, with the next step.
fn conflict(
    provider: &DnsProvider,
    zone: &Zone,
    name: &DnsName,
    sets: &RecordSetsByKind,
    marker: &Marker<'_>,
) -> Option<String> {
    if let Marker::Foreign(other) = marker {
        return Some(format!(
            "it belongs to {other}; to take it over, remove the service there, delete the TXT \
             record _holdfast.{name}, and add the name to `adopt`"
        ));
    }
    let mut cuts = cuts(&provider.zone, name);
    if let Some((cut, kind)) = cuts.find(|(one, kind)| zone.get(one, *kind).is_some()) {
        return Some(if kind == Kind::Ns {
            format!("{cut} is delegated to other name servers; create a DnsProvider for that zone")
        } else {
            format!("{cut} has a DNAME, which hides all names below it; choose another name")
        });
    }
    let existing = Kind::MANAGED.into_iter().filter_map(|kind| Some((kind, zone.get(name, kind)?)));
    if let Some(feature) = existing.clone().find_map(|(_, set)| set.unsupported.as_ref()) {
        return Some(format!(
            "it uses {feature}; remove that first, so that only Holdfast controls the answer"
        ));
    }
    if sets.is_empty() {
        return Some(
            "it has records of other types, so it cannot be a CNAME, and no address of the served \
             host is known; check that the agents can resolve the host"
                .into(),
        );
    }
    let is_permitted = *marker == Marker::Own || provider.adopt.contains(name);
    let (kind, set) = existing.clone().next().filter(|_| !is_permitted)?;
    Some(format!(
        "it has {} {set}, which Holdfast does not own; to replace that, add the name to `adopt`",
        kind.label()
    ))
}
