//! `ApplyTsigKey` and `RemoveTsigKey`: store and remove the keys for zone transfers and dynamic
//! updates.

use alloc::format;
use alloc::string::ToString;
use alloc::sync::Arc;

use holdfast_types::name::DnsName;
use holdfast_types::zone::tsig::TsigKey;

use crate::State;
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::validate::not_found;

impl State {
    pub(crate) fn apply_tsig_key(
        &mut self,
        work: &mut ApplyContext<'_>,
        name: &DnsName,
        key: &TsigKey,
        replace: bool,
    ) -> Result<Reply, Rejection> {
        let known = self.data.tsig_keys.contains_key(name);
        if known && !replace {
            return Err(Rejection::NameInUse {
                name: name.to_string(),
                owner: "a TSIG key".into(),
                next_step: format!(
                    "choose another name, or give the key another secret with `holdfast tsig add {name} --replace`; \
                     whoever signs with the former is refused from then on"
                ),
            });
        }
        if !known && self.data.tsig_keys.len() >= TsigKey::MAX_KEYS {
            let limit = TsigKey::MAX_KEYS as u64;
            return Err(Rejection::LimitReached { what: "TSIG keys".into(), limit });
        }
        Arc::make_mut(self.data.unindexed().tsig_keys).insert(name.clone(), key.clone());
        let algorithm = key.algorithm.to_string();
        work.emit(None, Event::TsigKeyApplied { key: name.clone(), algorithm });
        Ok(Reply::Done)
    }

    pub(crate) fn remove_tsig_key(
        &mut self,
        work: &mut ApplyContext<'_>,
        name: &DnsName,
    ) -> Result<Reply, Rejection> {
        if !self.data.tsig_keys.contains_key(name) {
            return Err(not_found("TSIG key", name));
        }
        let user = self.data.zones.values().find_map(|state| {
            let mut uses = state.zone.key_uses();
            uses.find(|(_, key)| *key == name).map(|(field, _)| (field, &state.zone.name))
        });
        if let Some((field, zone)) = user {
            return Err(Rejection::InUse {
                name: format!("TSIG key {name}"),
                user: format!("zone {zone}, under {field}"),
                next_step: format!("take it out of `{field}` of zone {zone}, then remove it"),
            });
        }
        Arc::make_mut(self.data.unindexed().tsig_keys).remove(name);
        work.emit(None, Event::TsigKeyRemoved { key: name.clone() });
        Ok(Reply::Done)
    }
}
