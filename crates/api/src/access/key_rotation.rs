//! `SecretService`: who has which sealing key, and the steps of a rotation.

mod rekey;

use std::collections::BTreeSet;

use holdfast_seal::{SealError, Sealer};
use holdfast_state::access::sealing::{Resealed, SealingChange};
use holdfast_state::{Command, View};
use holdfast_types::logic_version::SEALING_KEY_ROTATION;
use holdfast_types::sealed::SealingKeyId;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::pb::v1::secret_service_server::SecretService;
use tonic::{Code, Request, Response, Status};

use crate::server::context::{Context, at};
use crate::server::refusal::Refusal;
use crate::server::services::count;

/// Most objects that an answer names.
const MOST_NAMED: usize = 100;
/// Bytes of texts from which a command takes no further object.
const FULL: usize = 256 << 10;

/// The service.
#[derive(Debug)]
pub(crate) struct Rotation(pub(crate) Context);

impl SecretService for Rotation {
    async fn get_sealing(
        &self,
        request: Request<pb::GetSealingRequest>,
    ) -> Result<Response<pb::GetSealingResponse>, Status> {
        let call = self.0.call(request)?;
        let view = self.0.linearizable_view(call.within).await?;
        if view.answers.logic_version < SEALING_KEY_ROTATION {
            let why = "agents report their sealing keys only once all of them run a version that \
                 supports key rotation";
            return Err(unable(why, "holdfast cluster finalize-upgrade").into());
        }
        let keys = uses(&view, self.0.deps.sealer.keys().ids().next());
        let index = view.answers.index;
        Ok(at(index, pb::GetSealingResponse { keys, index }))
    }

    async fn use_sealing_key(
        &self,
        request: Request<pb::UseSealingKeyRequest>,
    ) -> Result<Response<pb::UseSealingKeyResponse>, Status> {
        let call = self.0.call(request)?;
        let key = call.body.key.parse().map_err(|why: &str| Refusal::field("key", why));
        let command = key.map(|key| Command::ChangeSealing(SealingChange::Use(key)));
        let index = self.0.change(&call, &call.body.request_id, command).await?.index;
        Ok(at(index, pb::UseSealingKeyResponse { index }))
    }

    async fn reseal_secrets(
        &self,
        request: Request<pb::ResealSecretsRequest>,
    ) -> Result<Response<pb::ResealSecretsResponse>, Status> {
        let call = self.0.call(request)?;
        let view = self.0.agreed(call.within).await?;
        let none = || unable("no sealing key is active", "holdfast secret rotate");
        let sealer = self.0.deps.sealer.with_key(view.sealing.key.ok_or_else(none)?);
        let Batch { objects, left, problems } = Batch::of(&view, &sealer);
        let (mut index, mut resealed) = (view.answers.index, count(objects.len()));
        if !objects.is_empty() {
            let command = Ok(Command::ChangeSealing(SealingChange::Reseal(objects)));
            let changed = self.0.change(&call, &call.body.request_id, command).await?;
            index = changed.index;
            resealed *= u32::from(changed.stored().1);
        }
        Ok(at(index, pb::ResealSecretsResponse { index, resealed, left: count(left), problems }))
    }
}

fn unable(why: &str, next: &str) -> Refusal {
    Refusal::new(Code::FailedPrecondition, "NO_SEALING_KEY", why, next)
}

/// Describes every key. `first` seals until the group has chosen one.
fn uses(view: &View, first: Option<SealingKeyId>) -> Vec<pb::SealingKeyUse> {
    let mut under = view.sealed_under();
    let held = view.agents.keys().flat_map(|agent| view.sealing.held_by(*agent));
    let all: BTreeSet<SealingKeyId> =
        held.chain(under.keys()).chain(&view.sealing.key).copied().collect();
    let describe = |key: SealingKeyId| {
        let agents = |has: bool| {
            let all = view.agents.iter();
            let some = all.filter(|(id, _)| view.sealing.held_by(**id).contains(&key) == has);
            some.map(|(_, agent)| agent.name.to_string()).collect()
        };
        let names = under.remove(&key).unwrap_or_default();
        pb::SealingKeyUse {
            key: key.to_string(),
            seals: view.sealing.key.or(first) == Some(key),
            agents: agents(true),
            lacking: agents(false),
            objects: count(names.len()),
            names: names.into_iter().take(MOST_NAMED).collect(),
        }
    };
    all.into_iter().map(describe).collect()
}

/// The objects that one command seals anew.
#[derive(Default)]
struct Batch {
    objects: Vec<Resealed>,
    /// Number of objects for which it had no room.
    left: usize,
    problems: Vec<String>,
}

impl Batch {
    fn of(view: &View, sealer: &Sealer) -> Self {
        let (mut batch, mut bytes) = (Self::default(), 0);
        let is_elsewhere = |error: &SealError| {
            let mut held = view.sealing.held.values().flatten();
            matches!(error, SealError::UnknownKey(key) if held.any(|held| held == key))
        };
        for (name, parts) in view.sealed_parts() {
            let texts: Vec<String> = parts.iter().flat_map(|part| part.texts()).collect();
            if !texts.iter().any(|text| sealer.is_outdated(text)) {
                continue;
            }
            if batch.objects.len() >= Resealed::MOST || bytes >= FULL {
                batch.left += 1;
                continue;
            }
            let anew = rekey::seal_anew(sealer, &parts);
            if let Some(error) = anew.errors.first().filter(|_| batch.problems.len() < MOST_NAMED) {
                batch.problems.push(format!("{name}: {error}"));
            }
            let mends = anew.texts.iter().any(|(old, new)| old != new && sealer.is_outdated(old));
            // A secret that other agents open may be sealed for a text that would change.
            if mends && !anew.errors.iter().any(is_elsewhere) {
                bytes += 2 * anew.texts.keys().map(String::len).sum::<usize>();
                batch.objects.push(Resealed { name, texts: anew.texts.into_iter().collect() });
            }
        }
        batch
    }
}
