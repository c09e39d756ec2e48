//! `holdfast history | rollback | confirm`: what was declared before, and the way back.

mod moves;
pub(crate) mod unconfirmed;

use std::time::Duration;

use holdfast_state::resources::revision::Declaration;
use holdfast_types::logic_version::REVISION_HISTORY;
use holdfast_types::time::millis;
use holdfast_wire::pb::v1 as pb;
use serde_json::{Value, json};

use crate::client::{Answer, Client, resources, rpc};
use crate::command::recovery::safety::Overriding;
use crate::command::resources::{Kind, apply, export};
use crate::failure::Failure;
use crate::manifest::Manifest;
use crate::output::{Cell, Page, Table, json as told, note};
use crate::session::{Outcome, Session};
use crate::survey::client_supporting_version;
use crate::{clock, humanize};

/// How long reading everything that was declared may take.
const LONG: Duration = Duration::from_secs(60);

/// Arguments of `history`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Kind of the resource, such as service or role.
    kind: Kind,
    /// Name of the resource.
    name: String,
}

/// Arguments of `rollback`.
#[derive(Debug, clap::Args)]
pub(crate) struct RollbackArgs {
    /// Kind of the resource, such as service or role.
    kind: Kind,
    /// Name of the resource.
    name: String,
    /// Revision to roll back to, as listed by `history` [default: the one before the last change].
    #[arg(long, value_name = "REVISION")]
    to: Option<u64>,
    #[command(flatten)]
    note: Note,
}

/// Arguments of `confirm`.
#[derive(Debug, clap::Args)]
pub(crate) struct ConfirmArgs {
    /// ID printed by a command with `--confirm-within` [default: list the pending changes].
    id: Option<String>,
    /// Roll the changes back immediately instead.
    #[arg(long, requires = "id")]
    undo: bool,
}

/// What is said of changes.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct Note {
    /// Reason for the change, for the history and the audit log.
    #[arg(long, default_value = "", value_name = "TEXT", hide_default_value = true)]
    pub(crate) reason: String,
    /// Ticket reference, such as OPS-1234.
    #[arg(long, default_value = "", value_name = "TEXT", hide_default_value = true)]
    pub(crate) ticket: String,
    /// Roll the changes back after this time unless `holdfast confirm` confirms them.
    #[arg(long, value_name = "DURATION", value_parser = humanize::parse_duration)]
    pub(crate) confirm_within: Option<Duration>,
    #[command(flatten)]
    overriding: Overriding,
}

impl Note {
    /// The note that this client sends; its request number becomes the ID for `holdfast confirm`.
    pub(crate) fn to_proto(&self, client: &Client) -> pb::ChangeNote {
        pb::ChangeNote {
            reason: self.reason.clone(),
            ticket: self.ticket.clone(),
            confirm_within_ms: self.confirm_within.map_or(0, millis),
            change_id: self.confirm_within.map_or(String::new(), |_| client.request_id()),
            override_rules: self.overriding.names(),
            ..Default::default()
        }
    }

    /// The client, which sends this note with each change. Errors: the cluster runs older programs, which would drop it.
    pub(crate) async fn on(&self, client: Client) -> Result<Client, Failure> {
        let note = self.to_proto(&client);
        noting(client, note).await
    }
}

/// A client that sends this note with each change. Errors: the cluster runs older programs, which would drop it.
pub(crate) async fn noting(client: Client, note: pb::ChangeNote) -> Result<Client, Failure> {
    if note == pb::ChangeNote::default() {
        return Ok(client);
    }
    Ok(client_supporting_version(&client, REVISION_HISTORY).await?.noting(note))
}

/// The revisions of one declaration, the oldest first; of all where no kind is named, those that were in force at `at_ms`.
pub(crate) async fn revisions(
    client: &Client,
    of: Option<(Kind, &str)>,
    at_ms: u64,
) -> Result<Vec<pb::ListRevisionsResponse>, Failure> {
    let (kind, name) = match of {
        Some((kind, name)) => (kind.noun(), name.to_owned()),
        None => ("", String::new()),
    };
    // Zones may be large, and come in one answer.
    let mut client = client.apart();
    client.allow(LONG);
    let consistency = pb::Consistency::Linearizable as i32;
    let message = pb::ListRevisionsRequest {
        kind: kind.into(),
        name,
        at_ms,
        consistency,
        ..Default::default()
    };
    let answer = client.call("read the history", async |channel| {
        let stream = resources(channel).list_revisions(client.request(message.clone())).await?;
        let (metadata, mut stream, extensions) = stream.into_parts();
        let mut all = Vec::new();
        while let Some(one) = stream.message().await? {
            all.push(one);
        }
        Ok(tonic::Response::from_parts(metadata, all, extensions))
    });
    Ok(answer.await?.value)
}

/// Shows who changed a declaration, and why.
pub(crate) async fn run(args: &Args, session: &Session) -> Outcome {
    let mut client = session.client()?;
    let all = revisions(&client, Some((args.kind, &args.name)), 0).await?;
    let moves = moves::among(&mut client, &all).await;
    let mut table =
        Table::new(["REVISION", "AT", "BY", "CHANGE", "REASON", "TICKET", "KEPT"]).wide(["DIGEST"]);
    let mut data = Vec::new();
    let parts = |answer: pb::ListRevisionsResponse| Some((answer.revision?, answer.digest));
    for (one, digest) in all.into_iter().rev().filter_map(parts) {
        let actor = one.actor.as_ref().map_or("-", |actor| &actor.name);
        let change = match &one {
            pb::Revision { deleted: true, .. } => "deleted",
            pb::Revision { created: true, .. } => "created",
            _ => "changed",
        };
        let moved = moves.get(&one.revision).map(String::as_str);
        let at = if one.at_ms == 0 { "-".into() } else { humanize::moment(one.at_ms) };
        let kept = if one.declared.is_some() { "yes" } else { "-" };
        table.row([
            Cell::new(one.revision),
            at.into(),
            actor.into(),
            moved.unwrap_or(change).into(),
            humanize::dash(&one.reason).into(),
            humanize::dash(&one.ticket).into(),
            kept.into(),
            humanize::dash(&digest).into(),
        ]);
        data.push(json!({
            "revision": one.revision,
            "at_ms": one.at_ms,
            "actor": one.actor.as_ref().map(|actor| &actor.name),
            "change": change,
            "move": moved,
            "reason": one.reason,
            "ticket": one.ticket,
            "kept": one.declared.is_some(),
            "digest": Some(digest).filter(|digest| !digest.is_empty()),
        }));
    }
    let next = format!(
        "roll back: holdfast rollback {} {} --to REVISION; compare: holdfast diff {0} {1} \
         --revision REVISION",
        args.kind.noun(),
        args.name
    );
    let mut page = Page::new(json!({ "revisions": data })).table(table).text(next);
    if matches!(args.kind, Kind::Service) {
        page = page.text(format!("failovers and outages: holdfast events --service {}", args.name));
    }
    session.finish(&page)
}

/// What a revision declared, as a manifest. Errors: it deleted the declaration, or that is not kept any more.
pub(crate) async fn manifest_at(
    client: &Client,
    kind: Kind,
    name: &str,
    wanted: Option<u64>,
) -> Result<(u64, Manifest), Failure> {
    let all = revisions(client, Some((kind, name)), 0).await?;
    let mut all: Vec<pb::Revision> = all.into_iter().filter_map(|answer| answer.revision).collect();
    let list = format!("holdfast history {} {name}", kind.noun());
    let place = match wanted {
        Some(wanted) => all.iter().position(|one| one.revision == wanted).ok_or_else(|| {
            Failure::error(format!("{} {name} has no revision {wanted}", kind.noun()))
        }),
        None => all
            .len()
            .checked_sub(2)
            .ok_or_else(|| Failure::error(format!("{} {name} was never changed", kind.noun()))),
    };
    let one = all.swap_remove(place.map_err(|failure| failure.next(list.clone()))?);
    let revision = one.revision;
    let declared = one.declared.ok_or_else(|| {
        let why = if one.deleted {
            "deleted it"
        } else {
            "is not stored, because it is too old or too large"
        };
        Failure::error(format!("revision {revision} of {} {name} {why}", kind.noun())).next(list)
    })?;
    manifest_of(declared).map(|manifest| (revision, manifest))
}

/// A declaration as a manifest. Errors: this version does not understand it.
pub(crate) fn manifest_of(declared: pb::Declaration) -> Result<Manifest, Failure> {
    Ok(match export::decode("resource", Some(declared))? {
        Declaration::Zone(zone) => Manifest::Zone(std::sync::Arc::unwrap_or_clone(zone)),
        Declaration::Service(one) => Manifest::Service(std::sync::Arc::unwrap_or_clone(one)),
        Declaration::Resource(one) => Manifest::Resource(*one),
    })
}

/// Declares again what an earlier revision did.
pub(crate) async fn rollback(args: &RollbackArgs, session: &Session) -> Outcome {
    let client = session.client()?;
    let (revision, manifest) = manifest_at(&client, args.kind, &args.name, args.to).await?;
    session.confirm(&format!(
        "roll {} {} back to revision {revision}",
        args.kind.noun(),
        args.name
    ))?;
    let mut note = args.note.clone();
    if note.reason.is_empty() {
        note.reason = format!("rollback to revision {revision}");
    }
    let client = note.on(client).await?;
    apply::declare(&client, &manifest, &note, session).await
}

/// Confirms changes, takes them back, or lists those that wait.
pub(crate) async fn confirm(args: &ConfirmArgs, session: &Session) -> Outcome {
    let client = session.client()?;
    let Some(id) = &args.id else { return list_pending(&client, session).await };
    let message = pb::SettleChangeRequest {
        request_id: client.request_id(),
        change_id: id.clone(),
        take_back: args.undo,
        ..Default::default()
    };
    let answer =
        rpc!(client.settle("confirm or roll back the changes"), resources.settle_change(message))
            .await?;
    let text = if args.undo { "the changes are rolled back" } else { "the changes are confirmed" };
    session.finish(&Page::line(told::of(&answer), text.to_owned()))
}

/// Changes that are taken back unless somebody confirms them.
pub(crate) async fn pending(
    client: &Client,
    consistency: pb::Consistency,
) -> Result<Answer<Vec<pb::PendingChange>>, Failure> {
    let answer = client.call("list pending changes", async |channel| {
        let consistency = consistency as i32;
        let message = pb::ListPendingChangesRequest { consistency, ..Default::default() };
        resources(channel).list_pending_changes(client.request(message)).await
    });
    let Answer { value, date } = answer.await?;
    Ok(Answer { value: value.changes, date })
}

async fn list_pending(client: &Client, session: &Session) -> Outcome {
    let mut table = Table::new(["ID", "BY", "ROLLBACK IN=taken_back_in", "CHANGES"]);
    let Answer { value: changes, date } = pending(client, pb::Consistency::Linearizable).await?;
    let now = date.unwrap_or_else(clock::now).0;
    for one in &changes {
        table.row([
            one.id.as_str().into(),
            one.actor.as_ref().map_or("-", |actor| &actor.name).into(),
            humanize::duration(one.until_ms.saturating_sub(now)).into(),
            one.names.join(", ").into(),
        ]);
    }
    let data: Vec<Value> = changes.iter().map(told::of).collect();
    let page = Page::new(json!({ "changes": data }));
    let page = page.table_or_placeholder(table, "no pending changes");
    session.finish(&page)
}

/// Everything that was declared at a time, as manifests; and what is not kept any more.
///
/// Warns of endpoints that registered or left since.
pub(crate) async fn declared_at(
    client: &Client,
    at_ms: u64,
) -> Result<(Vec<Manifest>, Vec<String>), Failure> {
    let (mut manifests, mut forgotten) = (Vec::new(), Vec::new());
    for answer in revisions(client, None, at_ms).await? {
        for doubt in &answer.doubts {
            note(&format!("! {} may not match its state at that time: {doubt}", answer.name));
        }
        match answer.revision.and_then(|one| one.declared) {
            Some(declared) => manifests.push(manifest_of(declared)?),
            None => forgotten.push(answer.name),
        }
    }
    Ok((manifests, forgotten))
}
