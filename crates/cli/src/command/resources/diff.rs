//! `holdfast diff -f FILE`: which fields a manifest would change, and how.

#[cfg(test)]
mod tests;

use std::path::PathBuf;

use holdfast_apply::DocumentIndex;
use holdfast_apply::diff::against_stored;
use holdfast_manifest::diff::{Change, between, following, line, verdict};
use holdfast_types::spec::Service;
use serde_json::{Value, json};

use crate::client::Client;
use crate::command::failover::service;
use crate::command::resources::{self, Kind, apply, export, history};
use crate::command::zones::zone;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::manifest::Manifest;
use crate::output::Page;
use crate::session::{Outcome, Session};
use crate::stale_reads::existing;

/// Arguments of `diff`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Manifest files or directories (YAML, JSON or TOML), or - for standard input (YAML or JSON); repeatable.
    #[arg(long, short, required_unless_present = "revision", value_name = "FILE", num_args = 1..)]
    file: Vec<PathBuf>,
    #[command(flatten)]
    values: apply::Values,
    /// With --revision: kind of the resource, such as service or role.
    #[arg(requires_all = ["name", "revision"])]
    kind: Option<Kind>,
    /// With --revision: name of the resource.
    name: Option<String>,
    /// Show the changes since this revision, which `holdfast history` lists.
    #[arg(long, value_name = "REVISION", requires = "name", conflicts_with = "file")]
    revision: Option<u64>,
    /// Exit with code 2 if something differs, or if a secret was not compared.
    #[arg(long)]
    exit_code: bool,
}

/// Shows what would change.
pub(crate) async fn run(args: &Args, session: &Session) -> Outcome {
    if let (Some(kind), Some(name), Some(revision)) = (args.kind, &args.name, args.revision) {
        return since(kind, name, revision, args.exit_code, session).await;
    }
    let documents = apply::documents(&args.file, &args.values)?;
    let (page, differs) = compared(&mut session.client()?, &documents).await?;
    session.out.page(&page)?;
    Ok(if args.exit_code && differs { Exit::Differs } else { Exit::Success })
}

/// The page of what these documents would change, and whether there is anything.
pub(crate) async fn compared(
    client: &mut Client,
    documents: &[Manifest],
) -> Result<(Page, bool), Failure> {
    let (mut lines, mut data, mut differs) = (Vec::new(), Vec::new(), false);
    let index = DocumentIndex::new(documents);
    for document in documents {
        client.renew();
        let (kind, name) = apply::name_of(document);
        let region = apply::region_with(client, document).await;
        let owner = region.unwrap_or_else(|| index.client_for(client, document));
        let found = against_stored(&owner, stored(&owner, document).await?, document).await?;
        let is_new = found.is_none();
        let changes = found.unwrap_or_default();
        let what = match is_new {
            true => "is new",
            false => verdict(&changes, ["may differ", "differs"]),
        };
        differs |= is_new || !changes.is_empty();
        lines.push(format!("{kind} {name} {what}"));
        lines.extend(changes.iter().map(|change| format!("  {}", line(change))));
        let derived = following(document, &changes);
        lines.extend(derived.iter().map(|change| format!("  by the tier, {}", line(change))));
        let [fields, derived]: [Vec<Value>; 2] =
            [changes, derived].map(|all| all.into_iter().map(self::data).collect());
        data.push(json!({
            "kind": kind, "name": name, "new": is_new, "changes": fields, "derived": derived,
        }));
    }
    Ok((Page::line(json!({ "documents": data }), lines.join("\n")), differs))
}

/// Shows what has changed since a revision.
async fn since(
    kind: Kind,
    name: &str,
    revision: u64,
    exit_code: bool,
    session: &Session,
) -> Outcome {
    let client = session.client()?;
    let (_, then) = history::manifest_at(&client, kind, name, Some(revision)).await?;
    let now = stored(&client, &then).await?;
    // A dry run compares with what is stored now alone.
    let nobody = async |_: Service| Ok::<_, Failure>(None);
    let changes = match &now {
        Some(now) => between(&then, now, nobody).await?,
        None => Vec::new(),
    };
    let what = match now {
        None => "is deleted",
        Some(_) => verdict(&changes, ["may have changed", "has changed"]),
    };
    let head = format!("{} {name} {what} since revision {revision}", kind.noun());
    let lines = changes.iter().map(|change| format!("  {}", line(change)));
    let lines: Vec<String> = std::iter::once(head).chain(lines).collect();
    let differs = now.is_none() || !changes.is_empty();
    let fields: Vec<Value> = changes.into_iter().map(data).collect();
    let data = json!({
        "kind": kind.noun(),
        "name": name,
        "revision": revision,
        "deleted": now.is_none(),
        "changes": fields,
    });
    session.out.page(&Page::line(data, lines.join("\n")))?;
    Ok(if exit_code && differs { Exit::Differs } else { Exit::Success })
}

fn data(Change { field, before, after }: Change) -> Value {
    json!({ "field": field, "before": before, "after": after })
}

/// What is stored under the name of a manifest.
async fn stored(client: &Client, document: &Manifest) -> Result<Option<Manifest>, Failure> {
    Ok(match document {
        Manifest::Service(one) => {
            let stored = existing(service::get(client, &one.id, false).await)?;
            let entry = stored.map(|answer| answer.service.unwrap_or_default());
            entry.map(export::service_manifest).transpose()?
        }
        Manifest::Zone(one) => {
            let stored = existing(zone::get(client, one.name.as_str(), false).await)?;
            stored.map(|answer| export::zone_manifest(answer.zone)).transpose()?
        }
        Manifest::Resource(one) => {
            let stored = existing(resources::stored(client, &one.key(), false).await)?;
            let resource = stored.as_ref().map(resources::resource).transpose()?;
            resource.map(Manifest::Resource)
        }
    })
}
