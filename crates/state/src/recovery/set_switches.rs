//! `SetSwitches`: changes several switches in one entry, so that no decision sees only some of them.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

use holdfast_ops::resource::{DeclarationKey, Resource, ResourceSpec, SafetySwitch};
use holdfast_types::id::ResourceName;
use holdfast_types::spec::spec_error;

use crate::State;
use crate::log::command::{Actor, Command, Rejection, Reply};
use crate::pipeline::ApplyContext;
use crate::validate::not_found;

/// Most switches in one command.
const MAX_SWITCHES: usize = 32;

/// Returns the switches in their new positions. Errors: there are none or too many, or one repeats.
fn build_switch_resources(
    on: &[ResourceName],
    off: &[ResourceName],
    reason: &str,
) -> Result<Vec<Resource>, Rejection> {
    let invalid = |problem| Err(Rejection::InvalidSpec(spec_error("switches", problem)));
    if !(1..=MAX_SWITCHES).contains(&(on.len() + off.len())) {
        return invalid(format!("name 1 to {MAX_SWITCHES} switches"));
    }
    let mut seen = BTreeSet::new();
    if let Some(name) = on.iter().chain(off).find(|name| !seen.insert(*name)) {
        return invalid(format!("{name} is named twice; give each switch one position"));
    }
    let resource = |name: &ResourceName| {
        let switch = SafetySwitch { enabled: on.contains(name), reason: reason.into() };
        Resource { name: name.clone(), spec: ResourceSpec::Switch(switch) }
    };
    Ok(on.iter().chain(off).map(resource).collect())
}

impl State {
    /// Authorizes each switch as if it were set alone, and returns the binding to record.
    pub(crate) fn authorize_set_switches(
        &self,
        actor: &Actor,
        on: &[ResourceName],
        off: &[ResourceName],
        reason: &str,
    ) -> Result<Option<ResourceName>, Rejection> {
        let mut recorded = None;
        for resource in build_switch_resources(on, off, reason)? {
            let alone = Command::ApplyResource { resource, if_revision: None };
            debug_assert!(!alone.can_need_approval(), "a batch would bypass the approval");
            let binding = self.may(actor, &alone)?;
            recorded = self.index.rights.to_record(recorded.as_ref(), binding.as_ref()).cloned();
        }
        Ok(recorded)
    }

    /// Checks all switches, and then stores them.
    pub(crate) fn set_switches(
        &mut self,
        work: &mut ApplyContext<'_>,
        on: &[ResourceName],
        off: &[ResourceName],
        reason: &str,
    ) -> Result<Reply, Rejection> {
        let mut checked = Vec::new();
        for resource in build_switch_resources(on, off, reason)? {
            if !self.data.resources.contains_key(&resource.key()) {
                return Err(not_found("switch", &resource.name));
            }
            checked.push((self.check_resource(&resource, None)?, resource));
        }
        for (declared, resource) in checked {
            let key = DeclarationKey::Resource(resource.key());
            if !declared.changed {
                // This refuses only a command with a note, which this one cannot have.
                self.settle_unchanged(work, &key, &declared.into())?;
                continue;
            }
            let member = self.set_member(&key);
            self.store_resource(work, resource);
            if let Some(member) = member {
                let stored = Reply::Stored { revision: work.index, changed: true };
                self.track_drift(work, &key, member, &stored);
            }
        }
        Ok(Reply::Done)
    }
}
