//! Asks the hooks with `validates` to accept a declaration before it is proposed.
//!
//! The agent that serves the request calls them, outside the state machine. A hook that does not
//! respond refuses the change. Unchanged declarations pass, so that requests can be repeated.
//!
//! A request that all hooks accept while a batch is validated is recorded in the group's log. No agent
//! calls a hook for it again, so hooks that fail or change afterwards cannot stop the batch half written.
//! Nothing is recorded for a kind without hooks. Its first hook does not see the writes of a batch that an
//! agent has already validated.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use holdfast_consensus::at_length;
use holdfast_manifest::Manifest;
use holdfast_ops::resource::{Hook, Resource, ResourceKind, ResourceSpec};
use holdfast_seal::change_secrets;
use holdfast_state::recovery::hook_call::{CallResult, CallStatus};
use holdfast_state::resources::revision::Note;
use holdfast_state::{Actor, Command, Rejection, View};
use holdfast_types::hash::Hash;
use holdfast_types::spec::{Service, Zone};
use holdfast_types::{RequestId, ResourceName};
use holdfast_wire::command::Proposal;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};
use tonic::Code;
use tonic::metadata::AsciiMetadataValue;

use crate::access::approvals::with_note;
use crate::resources::dry_run::SessionRef;
use crate::server::caller::Call;
use crate::server::context::Context;
use crate::server::refusal::Refusal;

/// The time that all hooks together have for one declaration.
const MAX_WAIT: Duration = Duration::from_secs(5);
/// What a hook sees in place of a secret.
const REDACTED: &str = "redacted";

/// A declaration, as it would be stored.
#[derive(Clone, Copy)]
pub(crate) enum ProposedChange<'a> {
    Service(&'a Service),
    Zone(&'a Zone),
    Resource(&'a Resource),
}

impl ProposedChange<'_> {
    fn kind(self) -> &'static str {
        match self {
            Self::Service(_) => "Service",
            Self::Zone(_) => "Zone",
            Self::Resource(resource) => resource.spec.kind().label(),
        }
    }

    fn matches_stored_state(self, view: &View) -> bool {
        match self {
            Self::Service(new) => {
                view.services.get(&new.id).is_some_and(|old| *old.declared() == *new)
            }
            Self::Zone(new) => view.zones.get(&new.name).is_some_and(|old| *old.0 == *new),
            Self::Resource(new) => {
                view.resources.get(&new.key()).is_some_and(|old| old.spec == new.spec)
            }
        }
    }

    /// Returns the name of the method that stores the declaration, and its command.
    fn command(self) -> (&'static str, Command) {
        let if_revision = None;
        match self {
            Self::Service(new) => {
                ("ApplyService", Command::ApplyService { service: new.clone(), if_revision })
            }
            Self::Zone(new) => ("ApplyZone", Command::ApplyZone { zone: new.clone(), if_revision }),
            Self::Resource(new) => {
                ("ApplyResource", Command::ApplyResource { resource: new.clone(), if_revision })
            }
        }
    }

    fn without_secrets(self) -> Manifest {
        match self {
            Self::Service(service) => {
                let mut service = service.clone();
                for check in &mut service.checks {
                    let Ok(()) = change_secrets(check, |_, secret| {
                        Ok::<_, Infallible>((!secret.is_empty()).then(|| Vec::from(REDACTED)))
                    });
                }
                Manifest::Service(service)
            }
            Self::Zone(zone) => Manifest::Zone(zone.clone()),
            Self::Resource(resource) => {
                let mut resource = resource.clone();
                for (_, secret) in resource.spec.secrets() {
                    if !secret.is_empty() {
                        REDACTED.clone_into(secret);
                    }
                }
                Manifest::Resource(resource)
            }
        }
    }
}

/// Errors: a hook refuses the declaration, or does not respond in time.
pub(crate) async fn validate<T: Sync>(
    context: &Context,
    call: &Call<T>,
    request_id: &str,
    proposed: ProposedChange<'_>,
) -> Result<(), Refusal> {
    let view = match call.session {
        // The global group has validated it.
        Some(session) if session.is_inherited => return Ok(()),
        // A hook that this agent learned of only later would stop the batch half written.
        Some(_) => context.dry_run_view(call.session, call.within).await?,
        None if was_validated_without_hooks(call, proposed.kind()) => return Ok(()),
        None => context.latest(),
    };
    if hooks_for_kind(&view, proposed.kind()).is_empty() {
        return Ok(());
    }
    let validation = ValidationContext {
        context,
        actor: &call.caller.actor,
        note: &call.note,
        session: call.session,
        within: call.within,
        request_id,
    };
    Box::pin(validation.run(proposed)).await
}

/// The request whose declaration is validated.
struct ValidationContext<'a> {
    context: &'a Context,
    actor: &'a Actor,
    note: &'a Note,
    session: Option<SessionRef>,
    within: Duration,
    request_id: &'a str,
}

impl ValidationContext<'_> {
    async fn run(&self, proposed: ProposedChange<'_>) -> Result<(), Refusal> {
        let Self { context, actor, .. } = *self;
        // The hook may just have been removed through another agent.
        let view = context.dry_run_view(self.session, self.within).await?;
        if proposed.matches_stored_state(&view) {
            return Ok(());
        }
        let (method, command) = proposed.command();
        let command = with_note(command, self.note, view.answers.logic_version);
        let allowed = context.authorize_in_session(self.session, actor, &command).await;
        if let Err(denial @ Rejection::Denied { .. }) = allowed {
            // A session reports the denial itself.
            return match self.session {
                Some(_) => Ok(()),
                None => Err(context.attester.refusal(actor, method, denial)),
            };
        }
        let manifest = at_length(|| holdfast_manifest::to_json(&proposed.without_secrets()));
        let manifest = manifest.map_err(|error| Refusal::field("spec", error.to_string()))?;
        let id = self.acceptance_id(&manifest);
        let hooks = hooks_for_kind(&view, proposed.kind());
        if hooks.is_empty() || context.deps.agreement.is_request_acceptance_recorded(actor, id) {
            return Ok(());
        }
        if !self.session.is_some_and(|session| session.precedes_write) {
            return self.call_hooks(&hooks, &manifest).await;
        }
        // The acceptance stands for all hooks, and the view of an open session may lack a new one.
        let current = context.read(self.within).await?;
        self.call_hooks(&hooks_for_kind(&current, proposed.kind()), &manifest).await?;
        self.record_hook_acceptance(id).await
    }

    async fn call_hooks(
        &self,
        hooks: &[(&ResourceName, &Hook)],
        manifest: &Value,
    ) -> Result<(), Refusal> {
        let deps = &self.context.deps;
        // The other half of the request's time is for the proposal.
        let deadline = Instant::now() + MAX_WAIT.min(self.within / 2);
        for &(name, hook) in hooks {
            let change = json!({
                "hook": name.as_str(),
                "action": "validate",
                "actor": self.actor.name,
                "parameters": hook.parameters,
                "manifest": manifest,
            });
            let response = deps.validator.validate(name, hook, change);
            let result = timeout_at(deadline.min(Instant::now() + hook.timeout()), response).await;
            let timed_out = |_| CallResult::new(CallStatus::TimedOut, "it did not respond in time");
            require_success(name, &result.unwrap_or_else(timed_out))?;
        }
        Ok(())
    }

    /// Derives an id that is the same at every agent, whichever hooks are declared.
    fn acceptance_id(&self, manifest: &Value) -> RequestId {
        let request = json!([self.actor.name, self.request_id, manifest]);
        let hash = Hash::of(request.to_string().as_bytes());
        RequestId(u128::from_be_bytes(std::array::from_fn(|place| hash.0[place])))
    }

    async fn record_hook_acceptance(&self, id: RequestId) -> Result<(), Refusal> {
        let proposal = Proposal {
            request_id: Some(id),
            digest: None,
            actor: self.actor.clone(),
            command: Command::RecordAcceptance,
        };
        let outcome = self.context.deps.agreement.propose(proposal, self.within / 2).await;
        let outcome = outcome.map_err(|error| self.context.unavailable(error))?;
        outcome.result?;
        Ok(())
    }
}

fn declared_hooks(view: &View) -> impl Iterator<Item = (&ResourceName, &Hook)> {
    ResourceKind::Hook.among(&view.resources).filter_map(|(key, state)| match &state.spec {
        ResourceSpec::Hook(hook) => Some((&key.name, hook)),
        _ => None,
    })
}

/// Returns the hooks that validate a kind.
pub(super) fn hooks_for_kind<'a>(view: &'a View, kind: &str) -> Vec<(&'a ResourceName, &'a Hook)> {
    declared_hooks(view)
        .filter(|(_, hook)| hook.validates.iter().any(|listed| listed == kind))
        .collect()
}

/// Lists the kinds that have a validating hook, for the writes of a batch that begins now.
pub(super) fn validated_mark(view: &View) -> AsciiMetadataValue {
    let validated = declared_hooks(view).flat_map(|(_, hook)| &hook.validates);
    let kinds: BTreeSet<&str> = validated.map(String::as_str).collect();
    Vec::from_iter(kinds).join(",").parse().expect("the names of kinds are ASCII")
}

/// Returns `true` for a write whose batch began before the first hook of its kind, and passed validation.
fn was_validated_without_hooks<T>(call: &Call<T>, kind: &str) -> bool {
    let kinds = call.validated_mark.as_ref().and_then(|mark| mark.to_str().ok());
    kinds.is_some_and(|kinds| kinds.split(',').all(|listed| listed != kind))
}

fn require_success(hook: &ResourceName, result: &CallResult) -> Result<(), Refusal> {
    let output = &result.output[..result.output.floor_char_boundary(1000)];
    let refusal = match result.status {
        CallStatus::Succeeded => return Ok(()),
        CallStatus::Refused => Refusal::new(
            Code::FailedPrecondition,
            "HOOK_REFUSED",
            format!("hook {hook} refused the change: {output}"),
            "correct the manifest, or ask the owner of the hook",
        ),
        _ => Refusal::new(
            Code::FailedPrecondition,
            "HOOK_UNAVAILABLE",
            format!("hook {hook} could not validate the change: {output}"),
            "repair its server, or apply the hook alone without `validates`",
        ),
    };
    Err(refusal.with("hook", hook.as_str()))
}
