//! `RaiseLogicVersion`: brings newer rules into force at one place in the log, once every member
//! knows them.
//!
//! So equal logs give equal state on every version of the program. Every service is decided again
//! by the new rules, the serials of zones with changed records grow, and alerts are compared once.

use alloc::collections::BTreeSet;

use holdfast_types::logic_version::{
    ALERTING, CNAME_FLATTENING, CREDENTIAL_INVENTORY, DURABLE_WRITERS, EARLY_WARNINGS,
    ENDPOINT_EXCLUSIONS, FAMILY_RECORDS, OVERRIDE_RECORDS, POOL_ADMISSION, RBAC,
    RECOVERY_SERIAL_SKIP, UNIQUE_HTTPS_HINTS,
};
use holdfast_types::name::DnsName;
use holdfast_types::stored;

use crate::State;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};
use crate::store::snapshot::ServiceState;
use crate::view::publish::zone_of;

impl State {
    /// Newest logic version that this program knows.
    pub const LOGIC_VERSION: u32 = stored::LOGIC_VERSION;

    pub(crate) fn raise_logic_version(
        &mut self,
        work: &mut ApplyContext<'_>,
        version: u32,
    ) -> Result<Reply, Rejection> {
        if version <= self.data.logic_version {
            return Err(Rejection::Superseded(alloc::format!(
                "logic version {} is in force",
                self.data.logic_version
            )));
        }
        let before = self.data.logic_version;
        self.put_logic_version(version);
        let comes = |rule: u32| (before + 1..=version).contains(&rule);
        if comes(RBAC) {
            self.bind_everybody(work, before);
        }
        if comes(UNIQUE_HTTPS_HINTS) {
            self.touch_zones_with(work.index, |service| service.spec.dns.https.is_some());
        }
        if comes(CNAME_FLATTENING) {
            self.touch_zones_with(work.index, |service| service.spec.host_names().next().is_some());
        }
        if comes(FAMILY_RECORDS) {
            // Secondaries may have missed a change of these answers.
            self.touch_zones_with(work.index, |service| service.spec.is_dual_stack());
        }
        if comes(DURABLE_WRITERS) {
            self.adopt_writers();
        }
        if comes(OVERRIDE_RECORDS) {
            self.migrate_evacuations();
        }
        if comes(POOL_ADMISSION) {
            // A region group keeps this value only until it inherits the setting.
            let is_empty = self.data.services.is_empty() && self.data.zones.is_empty();
            let is_new = is_empty && (before == 1 || self.data.group.is_regional());
            self.data.unindexed().settings.open_registration = !is_new;
        }
        if comes(CREDENTIAL_INVENTORY) {
            self.find_credential_due();
        }
        if comes(RECOVERY_SERIAL_SKIP) && self.data.generation > 0 {
            // By older rules, a recovery skips no serials.
            self.skip_serials(work.index);
        }
        if comes(ALERTING) || comes(EARLY_WARNINGS) {
            self.uncheck_all();
        }
        if comes(EARLY_WARNINGS) {
            // By older rules, causes hid alerts from people whom they do not reach.
            self.touch_groups();
        }
        self.unchecked.exclusions |= comes(ENDPOINT_EXCLUSIONS);
        work.emit(None, Event::LogicVersionRaised { version });
        // No sweep: later entries rely on every service following the new rules.
        self.data.services.keys().for_each(|id| work.touch(id, Touch::Observed));
        Ok(Reply::Done)
    }

    /// Raises the serials of zones with services whose records the new rules may change, so that
    /// secondaries fetch them.
    fn touch_zones_with(&mut self, index: u64, changes: fn(&ServiceState) -> bool) {
        let services = self.data.services.values().filter(|service| changes(service));
        let names = services.map(|service| &service.spec.dns.name);
        let zones: BTreeSet<DnsName> = names.filter_map(|name| zone_of(&self.data, name)).collect();
        zones.iter().for_each(|apex| self.touch_zone(apex, index));
    }
}
