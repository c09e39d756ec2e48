//! `holdfast export`: all that is declared, as manifests that `apply` takes.
//!
//! They are documents in YAML, or with `-o json` a list in JSON.

mod stale;

use std::collections::BTreeSet;

pub(crate) use holdfast_apply::cluster::{decode, service_manifest};
use holdfast_state::regions::inherited_config::Descent;
use holdfast_types::Timestamp;
use holdfast_types::spec::Zone;
use holdfast_wire::pb::v1 as pb;
use serde_json::Value;

use crate::client::Client;
use crate::command::audit::events::moment;
use crate::command::failover::service;
use crate::command::resources::{self, apply, history};
use crate::command::zones::zone;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::groups::{query_all_groups_with_timeout, unanswered};
use crate::manifest::{self, Format, Manifest, ManifestError};
use crate::output::{Format as Form, note};
use crate::session::{Outcome, Session};

/// Arguments of `export`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Print only the services of this namespace.
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    /// Print the resources as of this time, such as 2026-11-21T02:24:46Z, or 2h for two hours ago.
    #[arg(long, value_name = "MOMENT", value_parser = moment, conflicts_with = "namespace")]
    at: Option<Timestamp>,
}

/// The language of a manifest that is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Language {
    /// YAML.
    Yaml,
    /// TOML.
    Toml,
    /// JSON.
    Json,
}

/// What one group has declared, and the names of what it does not keep any more.
type Declared = (Vec<Manifest>, Vec<String>);

/// Prints the manifests of all groups. Errors: some are missing, after the others are printed.
pub(crate) async fn run(args: &Args, session: &Session) -> Outcome {
    let client = session.client()?;
    let read = async |group: Client| declared(args, group).await;
    // An incomplete export fails, so a slow region gets the whole timeout.
    let mut parts = query_all_groups_with_timeout(&client, Client::timeout, read).await;
    let (_, first) = parts.remove(0);
    let (mut manifests, mut forgotten) = first?;
    let (is_joined, mut silent) = (!parts.is_empty(), Vec::new());
    let global: BTreeSet<_> = manifests.iter().map(apply::name_of).collect();
    for (group, part) in parts {
        match part {
            Ok((more, gone)) => {
                manifests.extend(more.into_iter().filter(|one| is_own(one, &group, &global)));
                forgotten.extend(gone);
            }
            Err(failure) => silent.push(unanswered(&group, &failure)),
        }
    }
    if is_joined || args.at.is_some() {
        manifests = apply::sorted(manifests);
    }
    for warning in stale::remove(&mut manifests) {
        note(&format!("! {warning}"));
    }
    let printed = print_all(session, &manifests)?;
    if !silent.is_empty() {
        let message = format!("the export is incomplete: {}", silent.join("; "));
        return Err(Failure::new(Exit::Unavailable, message).next("holdfast status"));
    }
    if forgotten.is_empty() {
        return Ok(printed);
    }
    let message =
        format!("no longer retained, and missing from the export: {}", forgotten.join(", "));
    Err(Failure::error(message).next("look for them in a backup, or in your repository"))
}

/// Whether a region group has declared this itself. Says so where `apply` would not bring it back there.
fn is_own(document: &Manifest, group: &str, global: &BTreeSet<(&str, String)>) -> bool {
    let Manifest::Resource(resource) = document else { return true };
    match Descent::of(resource.spec.kind()) {
        Descent::Own => true,
        Descent::Shared if !global.contains(&apply::name_of(document)) => {
            note(&format!(
                "! {} belongs only to group {group}: edit or restore it with --in {group}",
                resource.key()
            ));
            true
        }
        Descent::Shared | Descent::Global => false,
    }
}

/// Returns all that one group stores now, including what it inherits.
pub(crate) async fn of_group(client: Client) -> Result<Vec<Manifest>, Failure> {
    Ok(declared(&Args { namespace: None, at: None }, client).await?.0)
}

async fn declared(args: &Args, mut client: Client) -> Result<Declared, Failure> {
    if let Some(at) = args.at {
        return history::declared_at(&client, at.0).await;
    }
    let mut manifests = Vec::new();
    if args.namespace.is_none() {
        for entry in zone::list(&client, false).await?.zones {
            client.renew();
            manifests.push(zone_manifest(zone::get(&client, &entry.name, false).await?.zone)?);
        }
    }
    client.renew();
    let namespace = args.namespace.clone().unwrap_or_default();
    for entry in service::list(&mut client, &namespace, false).await?.services {
        manifests.push(service_manifest(entry)?);
    }
    if args.namespace.is_none() {
        for entry in resources::all(&mut client, None, false).await? {
            manifests.push(Manifest::Resource(resources::resource(&entry)?));
        }
    }
    Ok((manifests, Vec::new()))
}

pub(crate) fn print_all(session: &Session, manifests: &[Manifest]) -> Outcome {
    if session.out.format == Form::Json {
        let list = manifests.iter().map(manifest::to_json).collect::<Result<Value, _>>();
        session.out.json(&list.map_err(unwritable)?)?;
    } else {
        session.out.raw(&manifest::export(manifests, Format::Yaml).map_err(unwritable)?)?;
    }
    Ok(Exit::Success)
}

/// Prints one manifest in a language, whatever the form of the output is.
pub(crate) fn print(session: &Session, manifest: &Manifest, language: Language) -> Outcome {
    let text = |format| manifest::export(std::slice::from_ref(manifest), format);
    match language {
        Language::Yaml => session.out.raw(&text(Format::Yaml).map_err(unwritable)?)?,
        Language::Toml => session.out.raw(&text(Format::Toml).map_err(unwritable)?)?,
        Language::Json => session.out.json(&manifest::to_json(manifest).map_err(unwritable)?)?,
    }
    Ok(Exit::Success)
}

fn unwritable(error: ManifestError) -> Failure {
    Failure::error(error.to_string())
}

/// The manifest of a zone as the API tells it.
pub(crate) fn zone_manifest(spec: Option<pb::Zone>) -> Result<Manifest, Failure> {
    decode::<Zone>("zone", spec).map(Manifest::Zone)
}
