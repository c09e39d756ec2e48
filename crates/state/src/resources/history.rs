//! Keeps the revisions of declarations within their limits.
//!
//! Invariant: no revision holds the declaration that is in force.

use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use holdfast_failover::overrides::LONGEST_REASON;
use holdfast_types::logic_version::{FROZEN_MOVES, PROVISIONAL_REVERT, REVISION_HISTORY};
use holdfast_types::spec::spec_error;
use holdfast_types::stored;

use crate::State;
use crate::log::command::{Command, Rejection, Reply};
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::resources::revision::{Declaration, DeclarationKey, Note, Revision, Undo};

/// Most records of a zone whose size is computed.
///
/// For larger zones this would take longer than the change itself.
const MOST_RECORDS: usize = 2_000;

/// Returns the size of a declaration in bytes; `None` if it is too large to keep.
fn size(declaration: &Declaration, version: u32) -> Option<u32> {
    if matches!(declaration, Declaration::Zone(zone) if zone.records.len() > MOST_RECORDS) {
        return None;
    }
    let bytes = stored::encode(declaration, version).bytes.len();
    u32::try_from(bytes).ok().filter(|_| bytes <= Revision::MOST_BYTES)
}

impl ApplyContext<'_> {
    /// Returns the note on the change in progress.
    pub(crate) fn note(&self) -> Note {
        match &self.entry.command {
            Command::Noted { note, .. } => note.clone(),
            _ => Note::default(),
        }
    }
}

impl State {
    /// Carries out a change that has a note.
    pub(crate) fn change_noted(
        &mut self,
        work: &mut ApplyContext<'_>,
        note: &Note,
        change: &Command,
    ) -> Result<Reply, Rejection> {
        let is_plain = !matches!(change, Command::Noted { .. });
        let Some(key) = change.declaration().filter(|_| is_plain) else {
            if is_plain && !note.emergency.is_empty() && change.can_need_approval() {
                return self.perform(work, change);
            }
            let problem = "it belongs to the change of a declaration";
            return Err(Rejection::InvalidSpec(spec_error("note", problem)));
        };
        check_note(note)?;
        let name = key.to_string();
        let owner = self.data.owners.get(&name);
        if let Some(owner) = owner.filter(|owner| !note.owner.is_empty() && **owner != note.owner)
            && !note.takes_over
        {
            return Err(Rejection::InUse {
                name,
                user: alloc::format!("the set {owner}"),
                next_step: "leave it out of these files, or add --take-over".into(),
            });
        }
        if let Some(provisional) = &note.provisional {
            self.check_provisional(&work.entry.actor, provisional, change)?;
        }
        let watches = note.provisional.is_some() && self.data.logic_version >= PROVISIONAL_REVERT;
        let was_up = watches && self.was_up(&key);
        let reply = self.perform(work, change)?;
        if was_up {
            self.pending_of(&name)
                .filter(|undo| undo.first == work.index)
                .for_each(|undo| undo.was_up = true);
        }
        let changed = matches!(reply, Reply::Stored { changed: true, .. });
        let may_move = note.provisional.is_none() || changed;
        if may_move && !note.owner.is_empty() && self.stored_revision(&key).is_some() {
            let former = self.data.unindexed().owners.insert(name, note.owner.clone());
            let moved = former.as_ref().map_or(!changed, |former| *former != note.owner);
            if moved && self.data.logic_version >= FROZEN_MOVES {
                let from =
                    former.map_or(String::new(), |set| alloc::format!(" from the set {set}"));
                let reason = alloc::format!("{key} moved{from} to the set {}", note.owner);
                let ticket = note.ticket.clone();
                work.emit(key.service(), Event::ChangeExplained { reason, ticket });
            }
        }
        Ok(reply)
    }

    /// Records the change of a declaration; `before` is the old declaration with its revision.
    pub(crate) fn record_revision(
        &mut self,
        work: &mut ApplyContext<'_>,
        key: &DeclarationKey,
        before: Option<(u64, Declaration)>,
    ) {
        let version = self.data.logic_version;
        if version < REVISION_HISTORY {
            return;
        }
        let (name, note) = (key.to_string(), work.note());
        self.let_go_of(&name, work.index);
        let deleted = self.stored_revision(key).is_none();
        let owner = self.data.owners.get(&name).cloned().unwrap_or_default();
        if deleted {
            self.data.unindexed().owners.remove(&name);
            self.forget_drift(&name);
        }
        if let Some(provisional) = note.provisional {
            let before = before.as_ref().map(|known| known.1.clone());
            let (first, revision) = (work.index, work.index);
            let undo = Undo { name: name.clone(), before, first, revision, owner, was_up: false };
            self.wait_for_word(&work.entry.actor, provisional, undo);
        }
        let mut revisions = self.data.revisions.get(&name).cloned().unwrap_or_default();
        let kept = Arc::make_mut(&mut revisions);
        let mut created = before.is_none();
        // What was due at this very entry may have changed it as well.
        if let Some(same) = kept.pop_if(|last| last.revision == work.index) {
            created = same.created;
        } else if let Some((revision, declared)) = before {
            if kept.last().is_none_or(|last| last.deleted) {
                // It was declared before revisions were kept.
                kept.push(Revision { revision, created: true, ..Revision::unknown() });
            }
            if let (Some(last), Some(bytes)) = (kept.last_mut(), size(&declared, version)) {
                (last.declared, last.bytes) = (Some(declared), bytes);
            }
        }
        let actor = Some(work.entry.actor.clone());
        let Note { reason, ticket, .. } = note;
        let (revision, at) = (work.index, self.data.at);
        let new = Revision {
            revision,
            at,
            actor,
            reason,
            ticket,
            created,
            deleted,
            ..Revision::unknown()
        };
        if !new.reason.is_empty() || !new.ticket.is_empty() {
            let (reason, ticket) = (new.reason.clone(), new.ticket.clone());
            work.emit(key.service(), Event::ChangeExplained { reason, ticket });
        }
        // Most declarations have one revision, and `push` would make room for four.
        kept.reserve_exact(1);
        kept.push(new);
        while kept.len() > Revision::MOST_OF_ONE {
            kept.remove(0);
            // Something was before it.
            kept[0].created = false;
        }
        self.put_revisions(&name, revisions);
        self.forget_revisions();
    }

    /// Drops the pending reversal of a declaration that was replaced at the entry that restored it.
    fn let_go_of(&mut self, name: &String, index: u64) {
        let kept = self.data.revisions.get(name).map(|kept| kept.as_slice());
        if let Some([.., older, last]) = kept
            && last.revision == index
        {
            let older = older.revision;
            self.follow_revision(name, index, older);
        }
    }

    /// Drops the oldest revisions above the limits.
    fn forget_revisions(&mut self) {
        while self.index.revisions.bytes > Revision::MOST_BYTES_OF_ALL {
            let oldest = self.index.revisions.full.first().cloned();
            let Some((revision, name)) = oldest else { return };
            self.change_revisions(&name, |kept| {
                let oldest = kept.iter_mut().find(|one| one.revision == revision);
                let oldest = oldest.expect("the index names what is kept");
                (oldest.declared, oldest.bytes) = (None, 0);
            });
        }
        while self.index.revisions.past.len() > Revision::MOST {
            let Some((_, name)) = self.index.revisions.past.first().cloned() else { return };
            self.change_revisions(&name, |kept| {
                kept.remove(0);
                kept.iter_mut().take(1).for_each(|first| first.created = false);
            });
        }
    }

    fn change_revisions(&mut self, name: &String, change: impl FnOnce(&mut Vec<Revision>)) {
        let mut revisions = self.data.revisions.get(name).cloned().unwrap_or_default();
        change(Arc::make_mut(&mut revisions));
        self.put_revisions(name, revisions);
    }

    /// Returns the revision of a stored declaration; `None` if there is none.
    pub(crate) fn stored_revision(&self, key: &DeclarationKey) -> Option<u64> {
        match key {
            DeclarationKey::Zone(name) => self.data.zones.get(name).map(|state| state.revision),
            DeclarationKey::Service(id) => self.data.services.get(id).map(|state| state.revision),
            DeclarationKey::Resource(key) => {
                self.data.resources.get(key).map(|state| state.revision)
            }
        }
    }

    /// Returns the last revision of a declaration; `None` if none is kept.
    pub(crate) fn latest_revision(&self, name: &String) -> Option<u64> {
        self.data.revisions.get(name).and_then(|kept| Some(kept.last()?.revision))
    }
}

/// Checks the note of a change. Errors: a text is too long, or the confirmation time is invalid.
pub(crate) fn check_note(note: &Note) -> Result<(), Rejection> {
    let invalid =
        |field: &str, problem: String| Err(Rejection::InvalidSpec(spec_error(field, problem)));
    for (field, text, most) in [
        ("reason", &note.reason, LONGEST_REASON),
        ("ticket", &note.ticket, Note::LONGEST_NAME),
        ("owner", &note.owner, Note::LONGEST_NAME),
    ] {
        if text.len() > most {
            return invalid(
                field,
                alloc::format!("it has {} bytes, at most {most} are taken", text.len()),
            );
        }
    }
    let [least, most] = Note::CONFIRMED_WITHIN;
    match &note.provisional {
        Some(waits) if !(least..=most).contains(&waits.within) => {
            invalid("confirm_within", "it must be 10s to 24h".into())
        }
        _ => Ok(()),
    }
}
