//! Who may approve an exclusion, or a waiver of a gate.
//!
//! Everybody applies what they write or approve under their own name. So an exclusion that counts
//! has passed two people, and a changed one needs a new approval.

use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

use holdfast_ops::resource::{DeclarationKey, Exclusion, Resource, ResourceSpec, Slo, Verb};

use crate::State;
use crate::access::rbac::Ask;
use crate::log::command::{Actor, ActorKind, Command, Rejection};

/// What a declaration changes of the stored one.
#[derive(Default)]
struct Approvals<'a> {
    /// People in whose name it approves something.
    by: Vec<&'a str>,
    /// `true` if it changes anything else.
    changes_more: bool,
}

impl State {
    /// Returns the right that a command needs which only approves something.
    ///
    /// So people can approve who may not declare.
    pub(crate) fn ask_to_approve(&self, command: &Command) -> Option<Ask> {
        let Command::ApplyResource { resource, .. } = command.change() else { return None };
        let Approvals { by, changes_more } = self.approvals(resource);
        (!by.is_empty() && !changes_more).then(|| to_approve(resource))
    }

    /// Checks that an actor writes and approves in its own name. Errors: it names another person,
    /// or lacks the right.
    pub(crate) fn may_approve(&self, actor: &Actor, resource: &Resource) -> Result<(), Rejection> {
        if actor.kind == ActorKind::System {
            return Ok(());
        }
        let (Approvals { by, changes_more }, who) = (self.approvals(resource), &actor.name);
        if let ResourceSpec::Exclusion(Exclusion { author, .. }) = &resource.spec
            && changes_more
            && author != who
        {
            let problem = format!("{who} cannot write an exclusion in the name of {author}");
            let next_step = format!("write `author: {who}`, and have another person approve it");
            return Err(Rejection::Denied { problem, next_step });
        }
        if let Some(other) = by.iter().find(|name| **name != who) {
            let problem = format!("{who} cannot approve in the name of {other}");
            let next_step = format!("apply it without this approval, and have {other} add it");
            return Err(Rejection::Denied { problem, next_step });
        }
        if by.is_empty() {
            return Ok(());
        }
        self.check_right_to(actor, &to_approve(resource), Some(&resource.spec))?;
        self.index
            .rights
            .user_identity_matcher()
            .require_human_user(actor, "approve an exclusion or a waiver")?;
        self.check_approver_is_not_author(actor, resource)
    }

    /// Errors: the approver of an exclusion wrote it under another name, or with a token.
    fn check_approver_is_not_author(
        &self,
        actor: &Actor,
        resource: &Resource,
    ) -> Result<(), Rejection> {
        let ResourceSpec::Exclusion(Exclusion { author, .. }) = &resource.spec else {
            return Ok(());
        };
        // Validation refuses equal names.
        if *author == actor.name {
            return Ok(());
        }
        let persons = self.index.rights.user_identity_matcher();
        let key = DeclarationKey::Resource(resource.key());
        let revisions = self.data.revisions.get(&key.to_string());
        let is_writer = |writer: &Actor| {
            writer.name == *author && persons.may_be_actor_or_token_issuer(&actor.name, writer)
        };
        let has_written = revisions
            .is_some_and(|all| all.iter().filter_map(|one| one.actor.as_ref()).any(is_writer));
        if has_written || persons.may_be_actor_or_token_issuer(author, actor) {
            let problem =
                format!("{} cannot be the second person for an exclusion of {author}", actor.name);
            let next_step =
                format!("have another person run `holdfast exclusion approve {}`", resource.name);
            return Err(Rejection::Denied { problem, next_step });
        }
        Ok(())
    }

    fn approvals<'a>(&self, resource: &'a Resource) -> Approvals<'a> {
        let stored = self.data.resources.get(&resource.key()).map(|state| &state.spec);
        match (&resource.spec, stored) {
            (ResourceSpec::Exclusion(new), Some(ResourceSpec::Exclusion(stored))) => {
                let approved_by = stored.approved_by.clone();
                let changes_more = *stored != Exclusion { approved_by, ..new.clone() };
                let by = new.approved_by.as_deref().filter(|_| new != stored);
                Approvals { by: by.into_iter().collect(), changes_more }
            }
            (ResourceSpec::Exclusion(new), _) => Approvals {
                by: new.approved_by.as_deref().into_iter().collect(),
                changes_more: true,
            },
            (ResourceSpec::Slo(new), Some(ResourceSpec::Slo(stored))) => {
                let changes_more =
                    *stored != Slo { waivers: stored.waivers.clone(), ..new.clone() };
                // A waiver was approved for one service.
                let is_known =
                    |waiver| stored.service == new.service && stored.waivers.contains(waiver);
                let added = new.waivers.iter().filter(|waiver| !is_known(*waiver));
                Approvals { by: added.map(|one| one.approved_by.as_str()).collect(), changes_more }
            }
            (ResourceSpec::Slo(new), _) => {
                let by = new.waivers.iter().map(|waiver| waiver.approved_by.as_str()).collect();
                Approvals { by, changes_more: true }
            }
            _ => Approvals::default(),
        }
    }
}

fn to_approve(resource: &Resource) -> Ask {
    Ask::new(Verb::Approve, resource.spec.kind().noun(), &resource.name)
}
