//! `ChangeSealing`: records the keys of agents, chooses the key that seals, and takes secrets that
//! were sealed anew.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_ops::resource::{Resource, ResourceState};
use holdfast_types::id::AgentId;
use holdfast_types::name::DnsName;
use holdfast_types::sealed::{Sealed, SealingKeyId};

use crate::State;
use crate::access::sealing::{Resealed, SealingChange, SealingState};
use crate::log::command::{Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::resources::revision::{Declaration, DeclarationKey};
use crate::validate::not_found;

/// New sealed texts by the old ones.
type Texts<'a> = BTreeMap<&'a str, &'a str>;

impl State {
    pub(crate) fn change_sealing(
        &mut self,
        work: &mut ApplyContext<'_>,
        change: &SealingChange,
    ) -> Result<Reply, Rejection> {
        match change {
            SealingChange::Hold { agent, keys } => self.hold_keys(*agent, keys),
            SealingChange::Use(key) => self.use_key(work, *key),
            SealingChange::Reseal(all) => self.reseal(work, all),
        }
    }

    fn hold_keys(&mut self, agent: AgentId, keys: &[SealingKeyId]) -> Result<Reply, Rejection> {
        if !self.data.agents.contains_key(&agent) {
            return Err(not_found("agent", agent));
        }
        if keys.len() > SealingState::MOST_KEYS {
            let (what, limit) = ("sealing keys of an agent".into(), SealingState::MOST_KEYS as u64);
            return Err(Rejection::LimitReached { what, limit });
        }
        let data = self.data.unindexed();
        let held = &mut Arc::make_mut(data.sealing).held;
        held.insert(agent, keys.to_vec());
        held.retain(|agent, keys| !keys.is_empty() && data.agents.contains_key(agent));
        Ok(Reply::Done)
    }

    fn use_key(
        &mut self,
        work: &mut ApplyContext<'_>,
        key: SealingKeyId,
    ) -> Result<Reply, Rejection> {
        self.check_all_hold(key)?;
        if self.data.sealing.key != Some(key) {
            Arc::make_mut(self.data.unindexed().sealing).key = Some(key);
            work.emit(None, Event::SealingKeyUsed { key });
        }
        Ok(Reply::Done)
    }

    /// Checks that every member has reported a key. Errors: the members that lack it.
    fn check_all_hold(&self, key: SealingKeyId) -> Result<(), Rejection> {
        let members = self.data.membership.members.iter();
        let mut all: BTreeMap<AgentId, String> =
            members.map(|(id, member)| (*id, member.name.to_string())).collect();
        all.extend(self.data.agents.iter().map(|(id, state)| (*id, state.agent.name.to_string())));
        all.retain(|id, _| !self.data.sealing.held_by(*id).contains(&key));
        if all.is_empty() {
            return Ok(());
        }
        let lacking: Vec<String> = all.into_values().collect();
        Err(Rejection::Signing {
            problem: format!("sealing key {key} is missing at {}", lacking.join(", ")),
            next_step: "add it to the key file of these agents, and start those that do not run; \
                `holdfast secret status` shows who has it"
                .into(),
        })
    }

    fn reseal(
        &mut self,
        work: &mut ApplyContext<'_>,
        all: &[Resealed],
    ) -> Result<Reply, Rejection> {
        if all.len() > Resealed::MOST {
            let (what, limit) = ("objects sealed anew at once".into(), Resealed::MOST as u64);
            return Err(Rejection::LimitReached { what, limit });
        }
        let other = || Rejection::Superseded("another key seals by now".into());
        let key = self.data.sealing.key.ok_or_else(other)?;
        let fits = |(old, new): &(String, String)| {
            let is_new = Sealed::from_text(new).is_some_and(|sealed| sealed.key == key);
            old == new || is_new && old.len() == new.len() && Sealed::from_text(old).is_some()
        };
        if !all.iter().flat_map(|one| &one.texts).all(fits) {
            return Err(other());
        }
        self.check_all_hold(key)?;
        let mut names = Vec::new();
        for Resealed { name, texts } in all {
            let texts: Texts<'_> = texts.iter().map(|(old, new)| (&**old, &**new)).collect();
            let changed = match (name.strip_prefix("tsig/"), name.parse()) {
                (Some(tsig), _) => self.reseal_tsig(tsig, &texts),
                (None, Ok(DeclarationKey::Zone(apex))) => self.reseal_zone(&apex, &texts),
                (None, Ok(key)) => self.reseal_declared(&key, &texts),
                (None, Err(_)) => false,
            };
            if changed {
                names.push(name.clone());
            }
        }
        let changed = !names.is_empty();
        if changed {
            work.emit(None, Event::SecretsResealed { key, names });
        }
        Ok(Reply::Stored { revision: work.index, changed })
    }

    fn reseal_tsig(&mut self, name: &str, texts: &Texts<'_>) -> bool {
        let Ok(name) = DnsName::new(name) else { return false };
        let keys = Arc::make_mut(self.data.unindexed().tsig_keys);
        keys.get_mut(&name).is_some_and(|key| replace(&mut key.secret, texts))
    }

    fn reseal_zone(&mut self, apex: &DnsName, texts: &Texts<'_>) -> bool {
        let changed = self.change_zone(apex, |zone| {
            let keys = zone.signing.keys.iter_mut();
            keys.map(|key| usize::from(replace(&mut key.private, texts))).sum::<usize>()
        });
        let changed = changed.is_some_and(|keys| keys > 0);
        if changed {
            self.published.mark_status(apex);
        }
        changed
    }

    /// Reseals a service or a resource with its history, or nothing of it.
    fn reseal_declared(&mut self, key: &DeclarationKey, texts: &Texts<'_>) -> bool {
        let name = key.to_string();
        let present = self.in_force(key);
        let mut revisions = self.data.revisions.get(&name).cloned().unwrap_or_default();
        let past = revisions.iter().filter_map(|revision| revision.declared.as_ref());
        let undone = self.data.pending.values().flat_map(|run| &run.changes);
        let undone =
            undone.filter(|undo| undo.name == name).filter_map(|undo| undo.before.as_ref());
        let stored: Vec<String> =
            present.iter().chain(past).chain(undone).flat_map(Declaration::sealed_texts).collect();
        let is_listed = |text: &String| texts.contains_key(text.as_str());
        let differs = |text: &String| texts.get(text.as_str()).is_some_and(|new| new != text);
        if !stored.iter().all(is_listed) || !stored.iter().any(differs) {
            return false;
        }
        for revision in Arc::make_mut(&mut revisions) {
            revision.declared.iter_mut().for_each(|declared| declared.reseal(texts));
        }
        self.put_revisions(&name, revisions);
        for undo in self.pending_of(&name) {
            undo.before.iter_mut().for_each(|declared| declared.reseal(texts));
        }
        if let Some(mut present) = present {
            present.reseal(texts);
            self.replace_in_force(present);
        }
        true
    }

    fn in_force(&self, key: &DeclarationKey) -> Option<Declaration> {
        Some(match key {
            DeclarationKey::Zone(_) => return None,
            DeclarationKey::Service(id) => {
                Declaration::Service(self.data.services.get(id)?.spec.clone())
            }
            DeclarationKey::Resource(key) => {
                let spec = self.data.resources.get(key)?.spec.clone();
                Declaration::Resource(Resource { name: key.name.clone(), spec }.into())
            }
        })
    }

    /// Stores a declaration under the revision that it has, and keeps all that was learnt.
    fn replace_in_force(&mut self, declared: Declaration) {
        let revision = self.stored_revision(&declared.key()).unwrap_or_default();
        match declared {
            Declaration::Zone(_) => {}
            Declaration::Service(spec) => {
                let id = spec.id.clone();
                self.change_service(&id, |state, _| state.spec = spec);
                self.published.mark(&id);
            }
            Declaration::Resource(resource) => {
                let key = resource.key();
                self.put_resource(&key, ResourceState { spec: resource.spec, revision });
            }
        }
    }
}

/// Replaces a sealed key, and returns `true` if it is another one now.
fn replace(sealed: &mut Sealed, texts: &Texts<'_>) -> bool {
    let new = texts.get(sealed.to_text().as_str()).and_then(|new| Sealed::from_text(new));
    new.filter(|new| *new != *sealed).map(|new| *sealed = new).is_some()
}
