//! `ChangeSettings`: changes one or more of the group's settings.

use alloc::vec::Vec;

use holdfast_failover::ttl::calm_ttl;
use holdfast_types::spec::SettingsChange;

use crate::State;
use crate::failover::sweeps::SweepScope;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::{ApplyContext, Touch};

impl State {
    pub(crate) fn change_settings(
        &mut self,
        work: &mut ApplyContext<'_>,
        change: &SettingsChange,
    ) -> Result<Reply, Rejection> {
        let to = change.applied_to(&self.data.settings);
        to.validate().map_err(Rejection::InvalidSpec)?;
        if self.data.settings == to {
            return Ok(Reply::Done);
        }
        let from = core::mem::replace(self.data.unindexed().settings, to.clone());
        if from.ttl_floor != to.ttl_floor {
            for service in self.data.services.values().cloned().collect::<Vec<_>>() {
                let dns = &service.spec.dns;
                self.keep_former_ttl(&dns.name, calm_ttl(dns, from.ttl_floor));
                work.touch(&service.spec.id, Touch::Observed);
            }
        }
        work.emit(None, Event::SettingsChanged { from, to });
        self.sweep(work, SweepScope::GroupBudget);
        self.sweep(work, SweepScope::Unremoved);
        Ok(Reply::Done)
    }
}
