//! Renames: health, the chosen pool and overrides follow addresses, so a rename moves no traffic.
//!
//! The stored service is renamed before an edit is applied to it. What names a pool or an endpoint
//! from outside the service cannot follow, and such an edit is refused.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::Display;
use core::mem::take;

use holdfast_failover::decision::{Selection, Served};
use holdfast_failover::intent::{Intent, IntentEffect, IntentOwner, IntentSelector};
use holdfast_failover::overrides::{Order, Override, Scope};
use holdfast_failover::placement::Guidance;
use holdfast_types::id::{EndpointName, PoolName};
use holdfast_types::logic_version::OVERRIDE_RECORDS;
use holdfast_types::spec::{Endpoint, Pool, Service};

use super::endpoint_delta::EndpointDelta;
use crate::log::command::Rejection;
use crate::pipeline::ApplyContext;
use crate::recovery::run::RunTarget;
use crate::{ServiceState, State};

type PoolMember<'a> = (&'a Pool, &'a Endpoint);

/// New names by old ones.
struct Names<N> {
    renamed: BTreeMap<N, N>,
    /// Names whose bearer is removed, and which another takes. It gets a free name until it goes.
    reused: BTreeSet<N>,
}

impl<N: Ord + Clone> Names<N> {
    /// Takes the pairs that are renames: each name once, and none onto a name that stays in use.
    fn new<'a>(
        pairs: impl Iterator<Item = (&'a N, &'a N)> + Clone,
        old: impl Iterator<Item = &'a N>,
    ) -> Self
    where
        N: 'a,
    {
        let kept: BTreeSet<&N> =
            pairs.clone().filter(|(from, to)| from == to).map(|it| it.0).collect();
        let surviving: BTreeSet<&N> = pairs.clone().map(|(from, _)| from).collect();
        let mut taken = BTreeSet::new();
        let mut names = BTreeMap::new();
        for (from, to) in pairs {
            if !kept.contains(from) && !names.contains_key(from) && taken.insert(to) {
                names.insert(from.clone(), to.clone());
            }
        }
        let unmapped = old.filter(|name| !names.contains_key(*name)).cloned();
        let (mut staying, removed): (Vec<N>, Vec<N>) =
            unmapped.partition(|name| surviving.contains(name));
        while let Some(name) = staying.pop() {
            if let Some(from) = names.iter().find(|(_, to)| **to == name).map(|it| it.0.clone()) {
                names.remove(&from);
                staying.push(from);
            }
        }
        let targets: BTreeSet<&N> = names.values().collect();
        let reused: BTreeSet<N> = removed.into_iter().filter(|it| targets.contains(it)).collect();
        let freed: Vec<N> = names.keys().filter(|it| !targets.contains(it)).cloned().collect();
        names.extend(reused.iter().cloned().zip(freed));
        Self { renamed: names, reused }
    }

    fn apply(&self, name: &mut N) {
        if let Some(new) = self.renamed.get(name) {
            *name = new.clone();
        }
    }

    fn apply_to_set(&self, names: &mut BTreeSet<N>) {
        *names = names.iter().map(|name| self.renamed.get(name).unwrap_or(name).clone()).collect();
    }

    fn apply_to_keys<M, V>(&self, map: &mut M)
    where
        M: Default + IntoIterator<Item = (N, V)> + FromIterator<(N, V)>,
    {
        let renamed =
            |(name, value): (N, V)| (self.renamed.get(&name).cloned().unwrap_or(name), value);
        *map = take(map).into_iter().map(renamed).collect();
    }
}

/// The pools and endpoints that an edit renames.
struct Renames {
    pools: Names<PoolName>,
    endpoints: Names<EndpointName>,
}

/// Returns the servers that an edit keeps, as they were and as they will be.
fn endpoints_kept_by_edit<'a>(old: &'a Service, new: &'a Service) -> Vec<[PoolMember<'a>; 2]> {
    let mut by_address: BTreeMap<_, Vec<PoolMember<'a>>> = BTreeMap::new();
    for (pool, endpoint) in new.endpoints() {
        by_address.entry((&endpoint.address, endpoint.port)).or_default().push((pool, endpoint));
    }
    let successor = |(pool, endpoint): PoolMember<'a>| {
        let same = by_address.get(&(&endpoint.address, endpoint.port))?.iter().copied();
        let closest =
            same.min_by_key(|(to, it)| (it.name != endpoint.name, to.name != pool.name))?;
        Some([(pool, endpoint), closest])
    };
    old.endpoints().filter_map(successor).collect()
}

/// Returns `true` if the server of a removed or changed endpoint stays, as any rename requires.
fn may_contain_renames(old: &Service, new: &Service) -> bool {
    let mut servers = BTreeSet::new();
    for endpoint in EndpointDelta::between(old, new).removed {
        servers.insert((endpoint.port, &endpoint.address));
    }
    new.endpoints().any(|(_, endpoint)| servers.contains(&(endpoint.port, &endpoint.address)))
}

impl Renames {
    fn between(old: &Service, new: &Service) -> Self {
        let kept = endpoints_kept_by_edit(old, new);
        let pools = kept.iter().map(|[(from, _), (to, _)]| (&from.name, &to.name));
        let endpoints = kept.iter().map(|[(_, from), (_, to)]| (&from.name, &to.name));
        Self {
            pools: Names::new(pools, old.pools.iter().map(|pool| &pool.name)),
            endpoints: Names::new(endpoints, old.endpoints().map(|(_, endpoint)| &endpoint.name)),
        }
    }

    fn is_empty(&self) -> bool {
        self.pools.renamed.is_empty() && self.endpoints.renamed.is_empty()
    }

    /// Returns `true` if a record names something that is removed, and whose name is reused.
    fn intent_has_reused_name(&self, record: &Intent) -> bool {
        match &record.selector {
            IntentSelector::Pools(names) => !names.is_disjoint(&self.pools.reused),
            IntentSelector::Endpoints(names) => !names.is_disjoint(&self.endpoints.reused),
            IntentSelector::Service => false,
        }
    }

    fn rename_in_override(&self, stored: &Override) -> Override {
        let mut renamed = stored.clone();
        renamed.target.iter_mut().for_each(|pool| self.pools.apply(pool));
        match &mut renamed.order {
            Order::Pin(pool) => self.pools.apply(pool),
            Order::Drain(scope) | Order::ForceUp(scope) | Order::ForceDown(scope) => match scope {
                Scope::Pool(pool) => self.pools.apply(pool),
                Scope::Endpoint(endpoint) => self.endpoints.apply(endpoint),
            },
            Order::LowerTtl(_) => {}
        }
        renamed
    }

    fn rename_in_served_endpoint(&self, served: &mut Served) {
        self.pools.apply(&mut served.pool);
        self.endpoints.apply(&mut served.endpoint);
    }

    fn rename_in_answer(&self, answer: &mut Selection) {
        answer.active.iter_mut().for_each(|pool| self.pools.apply(pool));
        answer.served.iter_mut().for_each(|served| self.rename_in_served_endpoint(served));
        if let Some(family) = &mut answer.family {
            family.pool.iter_mut().for_each(|pool| self.pools.apply(pool));
            family.endpoints.iter_mut().for_each(|endpoint| self.endpoints.apply(endpoint));
        }
    }

    fn rename_in_guidance(&self, guidance: &mut Guidance) {
        self.endpoints.apply_to_set(&mut guidance.window_drains);
        self.pools.apply_to_keys(&mut *guidance.capacities);
        guidance.evacuated_home.iter_mut().for_each(|pool| self.pools.apply(pool));
        if let Some(placed) = &mut guidance.placement {
            self.pools.apply_to_set(&mut placed.layout.drained);
            placed
                .layout
                .pool
                .iter_mut()
                .chain(&mut placed.from)
                .for_each(|it| self.pools.apply(it));
        }
        for record in &mut guidance.intents {
            match &mut record.selector {
                IntentSelector::Pools(pools) => self.pools.apply_to_set(pools),
                IntentSelector::Endpoints(endpoints) => self.endpoints.apply_to_set(endpoints),
                IntentSelector::Service => {}
            }
        }
    }

    /// A finished run can still be rolled back.
    fn rename_in_run_target(&self, target: &mut RunTarget) {
        target.from.iter_mut().chain([&mut target.to]).for_each(|pool| self.pools.apply(pool));
        let Some(before) = &mut target.before else { return };
        before.active.iter_mut().for_each(|pool| self.pools.apply(pool));
        if let Some((_, layout)) = &mut before.placed {
            layout.pool.iter_mut().for_each(|pool| self.pools.apply(pool));
            self.pools.apply_to_set(&mut layout.drained);
        }
    }

    fn rename_in_service(&self, service: &mut ServiceState) {
        for pool in &mut Arc::make_mut(&mut service.spec).pools {
            self.pools.apply(&mut pool.name);
            pool.endpoints.iter_mut().for_each(|endpoint| self.endpoints.apply(&mut endpoint.name));
        }
        self.endpoints.apply_to_keys(&mut service.endpoints);
        let memory = &mut service.automatic;
        self.endpoints.apply_to_keys(&mut memory.admission);
        self.endpoints.apply_to_keys(&mut memory.lowered);
        self.pools.apply_to_keys(&mut *memory.spill_capacities);
        let pools = memory.active.iter_mut().chain(&mut memory.family_pool);
        pools.chain(&mut memory.spill_pools).for_each(|pool| self.pools.apply(pool));
        for answer in service.last_good.iter_mut().chain([&mut service.selection]) {
            self.rename_in_answer(Arc::make_mut(answer));
        }
        self.rename_in_guidance(&mut service.guidance);
        let rerouting = &mut *service.rerouting;
        rerouting.spots.iter_mut().for_each(|spot| self.endpoints.apply(&mut spot.endpoint));
        rerouting
            .routes
            .values_mut()
            .flatten()
            .for_each(|served| self.rename_in_served_endpoint(served));
    }
}

impl State {
    fn detect_service_renames(&self, new: &Service) -> Option<(&ServiceState, Renames)> {
        let stored = self.data.services.get(&new.id)?;
        // Registrations, the most frequent edits, only add endpoints.
        let only_grows = |old: &Pool| {
            new.pools
                .iter()
                .any(|it| it.name == old.name && it.endpoints.starts_with(&old.endpoints))
        };
        let applies = self.data.logic_version >= OVERRIDE_RECORDS
            && !stored.spec.pools.iter().all(only_grows);
        applies.then(|| (&**stored, Renames::between(&stored.spec, new)))
    }

    /// Gives the stored service and its overrides the names of an edit.
    pub(super) fn apply_renames(&mut self, work: &mut ApplyContext<'_>, new: &Service) {
        if self
            .data
            .services
            .get(&new.id)
            .is_none_or(|stored| !may_contain_renames(&stored.spec, new))
        {
            return;
        }
        let Some((stored, renames)) =
            self.detect_service_renames(new).filter(|(_, it)| !it.is_empty())
        else {
            return;
        };
        work.before_rename.entry(new.id.clone()).or_insert(stored.selection.clone());
        let overrides: Vec<Override> =
            self.orders_of(&new.id).map(|it| renames.rename_in_override(it)).collect();
        for renamed in overrides {
            self.put_order(renamed);
        }
        let runs = self.data.runs.values().filter(|run| run.targets.contains_key(&new.id));
        for id in
            runs.map(|run| run.id).filter(|_| !renames.pools.renamed.is_empty()).collect::<Vec<_>>()
        {
            let run = self.data.unindexed().runs.get_mut(&id).map(Arc::make_mut);
            if let Some(target) = run.and_then(|run| run.targets.get_mut(&new.id)) {
                renames.rename_in_run_target(target);
            }
        }
        self.change_service(&new.id, |service, _| renames.rename_in_service(service));
    }

    /// Checks that an edit cancels no override by changing or removing a name.
    pub(super) fn check_edit_preserves_overrides(&self, new: &Service) -> Result<(), Rejection> {
        let Some((stored, renames)) = self.detect_service_renames(new) else { return Ok(()) };
        let id = &new.id;
        self.check_no_run_uses_old_names(stored, &renames)?;
        let overrides: Vec<Override> = self.orders_of(id).cloned().collect();
        let renamed: Vec<Override> =
            overrides.iter().map(|it| renames.rename_in_override(it)).collect();
        let is_lost = |pool: &PoolName| {
            stored.pool_named(pool).is_some() && new.pools.iter().all(|it| it.name != *pool)
        };
        let adds_pool = new.pools.iter().any(|pool| stored.pool_named(&pool.name).is_none());
        let mut leased =
            stored.spec.endpoints().filter(|(_, it)| stored.leased.contains_key(&it.name));
        if adds_pool && let Some((pool, _)) = leased.find(|(pool, _)| is_lost(&pool.name)) {
            return Err(Rejection::Unsafe {
                problem: format!(
                    "programs have registered endpoints in pool {}, which a rename would drop",
                    pool.name
                ),
                next_step: "add the new pool, register them there, and then remove the old one"
                    .into(),
            });
        }
        if let Some(failover) = renamed.iter().find(|it| it.target.iter().any(is_lost)) {
            let owner = IntentOwner::Failover(failover.id);
            return reject_rename(
                format!("this removes the target of {owner}"),
                owner.end_command(id),
            );
        }
        let mut records = overrides.iter().flat_map(|it| Intent::from_override(it, &stored.spec));
        if let Some(record) = records.find(|record| renames.intent_has_reused_name(record)) {
            let problem = format!("{record}, and this gives that name to other servers");
            return reject_rename(problem, record.owner.end_command(id));
        }
        let before = self.name_dependent_intents(&stored.spec, &overrides);
        let after = self.name_dependent_intents(new, &renamed);
        for [from, to] in endpoints_kept_by_edit(&stored.spec, new) {
            let is_renamed = from.0.name != to.0.name || from.1.name != to.1.name;
            let owners_before = override_owners(&before, from);
            let owners_after = override_owners(&after, to);
            let mut changed = owners_before.symmetric_difference(&owners_after);
            if is_renamed
                && from.0.region == to.0.region
                && let Some(owner) = changed.next()
            {
                let problem = format!(
                    "the new names would change whether {owner} applies to {}",
                    from.1.name
                );
                return reject_rename(problem, owner.end_command(id));
            }
        }
        Ok(())
    }

    /// Checks that no running plan or drill refers to what is renamed.
    fn check_no_run_uses_old_names(
        &self,
        stored: &ServiceState,
        renames: &Renames,
    ) -> Result<(), Rejection> {
        let id = &stored.spec.id;
        let mut open = self
            .data
            .runs
            .values()
            .filter(|it| it.is_open() && self.region_changed_by_run(it).is_none());
        if !renames.pools.renamed.is_empty()
            && let Some(run) = open.find(|it| it.targets.contains_key(id))
        {
            let problem =
                format!("run {} of plan {} refers to the pools of {id} by name", run.id, run.plan);
            return reject_rename(problem, format!("holdfast plan status {}", run.id));
        }
        if !renames.is_empty()
            && (stored.guidance.fault.is_some() || stored.guidance.probe_fault.is_some())
        {
            return reject_rename(
                format!("a drill refers to the endpoints of {id} by name"),
                "holdfast drill list",
            );
        }
        Ok(())
    }

    /// Returns the records whose selectors can depend on names.
    fn name_dependent_intents(&self, spec: &Service, overrides: &[Override]) -> Vec<Intent> {
        let mut records = self.maintenance_window_intents(spec);
        records.extend(overrides.iter().flat_map(|stored| Intent::from_override(stored, spec)));
        records.extend(
            self.data.evacuated_regions().flat_map(|(region, it)| it.intents(region, spec)),
        );
        records.retain(|record| !matches!(record.effect, IntentEffect::Ttl(_)));
        records
    }
}

fn override_owners<'a>(
    records: &'a [Intent],
    (pool, endpoint): PoolMember<'_>,
) -> BTreeSet<&'a IntentOwner> {
    let covering = records.iter().filter(|it| it.selector.covers(&pool.name, &endpoint.name));
    covering.map(|record| &record.owner).collect()
}

fn reject_rename(problem: String, command: impl Display) -> Result<(), Rejection> {
    Err(Rejection::Unsafe {
        problem,
        next_step: format!("apply this after that has ended: {command}"),
    })
}

#[cfg(test)]
mod tests {
    use holdfast_types::spec::fixtures::{Dice, service};

    use super::*;
    use crate::testing::edit_endpoints;

    #[test]
    fn the_search_is_skipped_only_for_edits_that_rename_nothing() {
        let mut dice = Dice(1);
        let mut old = service();
        let mut outcomes = BTreeSet::new();
        for _ in 0..1000 {
            let new = edit_endpoints(&mut dice, &old);
            let renames = !Renames::between(&old, &new).is_empty();
            outcomes.insert((may_contain_renames(&old, &new), renames));
            old = new;
        }
        assert_eq!(outcomes, BTreeSet::from([(false, false), (true, false), (true, true)]));
    }
}
