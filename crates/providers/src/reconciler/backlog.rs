//! Compares each name with its decision, and keeps those that need attention.

use std::sync::Arc;

use holdfast_ops::resource::DnsProviderType;
use holdfast_types::DnsName;
use tokio::time::Instant;

use super::pace::Backoff;
use super::schedule::Schedule;
use crate::api::Failure;
use crate::desired::{Desired, RecordLayout, Target};
use crate::ownership::Owner;
use crate::plan::Plan;
use crate::records::{Change, Kind, RecordSetsByKind};
use crate::status::NameState;

const PAUSED: &str = "its records were changed outside Holdfast, and stay while automation is \
                      paused (`holdfast resume` ends that)";

/// A name that is out of sync or has a note.
pub(super) struct Entry {
    pub(super) plan: Plan,
    /// Since when it has been behind.
    pub(super) since: Instant,
    pub(super) progress: DeliveryProgress,
    pub(super) tier: u8,
    /// Most names in its next batch. Failures halve it, until the name at fault is alone.
    pub(super) batch_limit: usize,
    /// The failures that are attributed to this name.
    pub(super) failures: Backoff,
}

/// Whether the provider has had the decision for a name, from the most urgent case to the least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DeliveryProgress {
    /// The decision moves traffic, and has not been found at the provider.
    Moved,
    /// It is among the last decisions of a former leader, and may be unwritten.
    Inherited,
    Unknown,
    /// The provider has had these addresses, so any others are drift.
    Delivered,
}

impl Entry {
    pub(super) fn needs_provider_read(&self) -> bool {
        self.plan.state == NameState::Pending && self.plan.changes.is_empty()
    }

    pub(super) fn is_drift(&self) -> bool {
        self.progress == DeliveryProgress::Delivered
            && !self.plan.claims
            && moves_traffic(&self.plan)
    }

    pub(super) fn is_failover(&self) -> bool {
        self.progress != DeliveryProgress::Delivered
            && !self.plan.claims
            && moves_traffic(&self.plan)
    }

    /// Returns why the provider does not accept the name, once it has failed repeatedly.
    pub(super) fn rejection(&self) -> Option<&Failure> {
        self.failures
            .failure_series()
            .filter(|_| self.failures.count() > 1)
            .map(|series| &series.last)
    }
}

impl Schedule<'_> {
    /// Advances to newer decisions.
    pub(super) fn follow(&mut self, newest: Desired) {
        let before = std::mem::replace(&mut self.desired, newest.clone());
        if before.names.is_empty() {
            self.infer_delivery_progress();
        }
        for (name, old, new) in before.names.differences(&newest.names) {
            if new.is_none() {
                self.progress.remove(name);
                self.proxied.remove(name);
            } else if old.zip(new).is_some_and(|(old, new)| self.is_traffic_move(name, old, new)) {
                self.progress.insert(name.clone(), DeliveryProgress::Moved);
                self.writes.shorten_pause();
                self.lookups.shorten_pause();
                self.pages.shorten_pause();
                self.mirror.cancel_lookup_deferral(&self.owner.fence);
            }
            if let Some(entry) = self.entries.get_mut(name) {
                // The provider may accept the new records.
                entry.failures.reset();
            }
            self.plan(name);
        }
        for (name, old, _) in before.decisions.names.differences(&newest.decisions.names) {
            if old.is_some() {
                self.plan(name);
            }
        }
    }

    /// Returns `true` if two targets send clients to different endpoints, or in different shares.
    fn is_traffic_move(&self, name: &DnsName, old: &Target, new: &Target) -> bool {
        let arrange = |target: &Target| {
            let Target::Records { sets, forms, .. } = target else {
                return RecordSetsByKind::new();
            };
            RecordLayout { provider: self.spec, zone: &self.mirror.zone, name, forms }
                .build_record_sets(sets)
        };
        let old = arrange(old);
        let new = arrange(new);
        !old.keys().eq(new.keys())
            || old.values().zip(new.values()).any(|(old, new)| !old.has_same_targets(new))
    }

    /// Infers from the replicated state what other leaders have left unwritten.
    pub(super) fn infer_delivery_progress(&mut self) {
        self.progress.retain(|_, progress| *progress == DeliveryProgress::Moved);
        let decisions = &self.desired.decisions;
        let moved = decisions.moved().map(|name| (name, DeliveryProgress::Moved));
        let inherited =
            decisions.latest_undelivered_names().map(|name| (name, DeliveryProgress::Inherited));
        let delivered = decisions.delivered_names().map(|name| (name, DeliveryProgress::Delivered));
        for (name, progress) in moved.chain(inherited).chain(delivered) {
            if self.desired.names.contains_key(name) {
                self.progress.entry(name.clone()).or_insert(progress);
            }
        }
    }

    /// Plans every name, and returns those that have fallen behind.
    pub(super) fn plan_all_names(&mut self) -> Vec<DnsName> {
        let wanted = self.desired.names.clone();
        let known = Owner::marked(&self.mirror.zone).chain(self.entries.keys().cloned());
        let unwanted: Vec<_> = known.filter(|name| !wanted.contains_key(name)).collect();
        let mut fallen_behind = Vec::new();
        for name in unwanted.iter().chain(wanted.keys()) {
            let was_behind = self.is_behind(name);
            self.plan(name);
            if !was_behind && self.is_behind(name) {
                fallen_behind.push(name.clone());
            }
        }
        fallen_behind
    }

    pub(super) fn is_behind(&self, name: &DnsName) -> bool {
        self.entries.get(name).is_some_and(|entry| entry.plan.state.is_behind())
    }

    /// Updates the entry and the outcome of a name.
    pub(super) fn plan(&mut self, name: &DnsName) {
        let former = self.entries.remove(name).filter(|entry| entry.plan.state.is_behind());
        let plan = match self.desired.names.get(name).cloned() {
            Some(mut target) => {
                self.preserve_proxy_flag(name, &mut target);
                self.plan_changes_for_name(name, &target)
            }
            None if self.owner.owns(&self.mirror.zone, name) => Plan::orphaned(name),
            None => return drop(self.outcomes.remove(name)),
        };
        let progress = self.progress.get(name).copied().unwrap_or(DeliveryProgress::Unknown);
        let tier = self.desired.decisions.tier(name);
        let entry = match former {
            Some(former) if plan.state.is_behind() => Entry { plan, progress, tier, ..former },
            _ => Entry {
                plan,
                since: Instant::now(),
                progress,
                tier,
                batch_limit: usize::MAX,
                failures: Backoff::default(),
            },
        };
        self.record_outcome(name, &entry);
        if entry.plan.state != NameState::InSync || !entry.plan.note.is_empty() {
            self.entries.insert(name.clone(), entry);
        }
    }

    /// Remembers whether a name is proxied, and applies that to its target once its records are gone.
    ///
    /// A leader that has never seen the records goes by the TTL in the replicated state.
    fn preserve_proxy_flag(&mut self, name: &DnsName, target: &mut Arc<Target>) {
        if self.spec.r#type != DnsProviderType::Cloudflare || !self.are_records_known(name) {
            return;
        }
        let sets = Kind::MANAGED.into_iter().filter_map(|kind| self.mirror.zone.get(name, kind));
        let is_proxied = sets.map(|set| set.is_proxied).max();
        if let Some(is_proxied) = is_proxied {
            self.proxied.insert(name.clone(), is_proxied);
        } else if let Target::Records { forms, .. } = Arc::make_mut(target) {
            let inherited = self.desired.decisions.names.get(name).is_some_and(|it| it.had_no_ttl);
            forms.restores_proxy = self.proxied.get(name).copied().unwrap_or(inherited);
        }
    }

    fn plan_changes_for_name(&mut self, name: &DnsName, target: &Target) -> Plan {
        let zone = self.are_records_known(name).then_some(&self.mirror.zone);
        let mut plan = Plan::of(self.spec, &self.owner, zone, name, target);
        if plan.state.has_desired_records() {
            self.progress.insert(name.clone(), DeliveryProgress::Delivered);
            self.permissions
                .queue_check(name, target.record_kinds(self.spec, &self.mirror.zone, name));
            if let Some(why) = self.permissions.denial_reason(name) {
                plan.state = NameState::Unready;
                plan.note = format!("the provider would not accept a failover: {why}");
                plan.obstacle = Some(plan.note.clone());
            } else if plan.state == NameState::InSync
                && !self.spec.dry_run
                && !self.permissions.is_checked(name)
            {
                plan.state = NameState::Unchecked;
            }
        } else if self.desired.decisions.is_paused(name)
            && self.progress.get(name) == Some(&DeliveryProgress::Delivered)
            && moves_traffic(&plan)
            && !plan.claims
            && Kind::MANAGED.into_iter().any(|kind| self.mirror.zone.get(name, kind).is_some())
        {
            plan.state = NameState::Held;
            plan.note = PAUSED.into();
            plan.changes.clear();
        }
        plan
    }

    pub(super) fn are_records_known(&self, name: &DnsName) -> bool {
        self.mirror.is_current(name)
            && name_and_ownership_marker(name).all(|one| self.mirror.is_current(&one))
    }

    /// Requires that a name and its marker are read again before the name is written.
    pub(super) fn invalidate(&mut self, name: &DnsName) {
        name_and_ownership_marker(name).for_each(|one| self.mirror.invalidate(&one));
        self.plan(name);
    }
}

/// Returns a name and the name of its marker.
pub(super) fn name_and_ownership_marker(name: &DnsName) -> impl Iterator<Item = DnsName> {
    std::iter::once(name.clone()).chain(Owner::marker_name(name))
}

pub(super) fn moves_traffic(plan: &Plan) -> bool {
    plan.changes.iter().any(Change::moves_traffic)
}
