//! Commands for declared resources, including the generic `holdfast get`, `list` and `delete`.
//!
//! For services and zones, these delegate to `holdfast service` and `holdfast zone`.

pub(crate) mod apply;
mod describe;
pub(crate) mod diff;
pub(crate) mod drift;
mod edit;
pub(crate) mod export;
pub(crate) mod freeze;
pub(crate) mod history;
pub(crate) mod import;
pub(crate) mod maintenance;
mod schema;
pub(crate) mod time_windows;

use std::str::FromStr;

pub(crate) use holdfast_client::reads::{list_resources as all, resource};
pub(crate) use holdfast_manifest::json::shown;
use holdfast_ops::resource::{ResourceKey, ResourceKind};
use holdfast_types::{DnsName, ResourceName, ServiceId};
use holdfast_wire::Convert as _;
use holdfast_wire::convert::spec_to_json;
use holdfast_wire::pb::v1 as pb;
use serde_json::{Value, json};

use crate::client::{Client, rpc};
use crate::command::access;
use crate::command::failover::service;
use crate::command::failover::status::Selector;
use crate::command::monitoring::alert;
use crate::command::resources::export::Language;
use crate::command::resources::history::unconfirmed::Trial;
use crate::command::zones::zone;
use crate::failure::Failure;
use crate::humanize::mask_secrets;
use crate::manifest::Manifest;
use crate::options::StaleArgs;
use crate::output::{Cell, Format, Page, Table, note as say};
use crate::session::{Outcome, Session};

/// Commands about declarations of every kind.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Show the fields that manifests would change, or that changed since a revision.
    Diff(diff::Args),
    /// List services, endpoints, members or other objects, or show one.
    Get(GetArgs),
    /// Show the state, recent changes and manifest of a resource.
    Describe(describe::Args),
    /// Change a resource in your editor.
    Edit(edit::Args),
    /// List all resources of a kind.
    List(ListArgs),
    /// Delete a resource of any kind.
    Delete(DeleteArgs),
    /// Show the change history of a resource, with author, time and reason.
    History(history::Args),
    /// Roll a resource back to an earlier revision.
    Rollback(history::RollbackArgs),
    /// Confirm or undo changes that were made with `--confirm-within`, or list them.
    Confirm(history::ConfirmArgs),
    /// Print the JSON Schema of manifests, for editors.
    Schema,
    /// Check the permissions of users and service accounts, and show their roles.
    #[command(subcommand)]
    Access(access::Args),
}

/// Runs a command about declarations.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::Diff(args) => diff::run(&args, session).await,
        Args::Get(args) => get(args, session).await,
        Args::Describe(args) => Box::pin(describe::run(&args, session)).await,
        Args::Edit(args) => Box::pin(edit::run(&args, session)).await,
        Args::List(args) => list(args, session).await,
        Args::Delete(args) => delete_confirmed(args, session).await,
        Args::History(args) => history::run(&args, session).await,
        Args::Rollback(args) => history::rollback(&args, session).await,
        Args::Confirm(args) => history::confirm(&args, session).await,
        Args::Schema => schema::run(session),
        Args::Access(args) => access::run(args, session).await,
    }
}

/// What can be declared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Service,
    Zone,
    Plain(ResourceKind),
}

impl Kind {
    /// Its name in sentences.
    pub(crate) fn noun(self) -> &'static str {
        match self {
            Self::Service => "service",
            Self::Zone => "zone",
            Self::Plain(kind) => kind.noun(),
        }
    }
}

impl FromStr for Kind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.to_ascii_lowercase().as_str() {
            "service" | "services" => Ok(Self::Service),
            "zone" | "zones" => Ok(Self::Zone),
            _ => text.parse().map(Self::Plain).map_err(|_| {
                let known = ResourceKind::ALL.iter().map(|kind| kind.noun());
                let known: Vec<&str> = ["service", "zone"].into_iter().chain(known).collect();
                format!("unknown kind {text:?}; the kinds are {}", known.join(", "))
            }),
        }
    }
}

/// Arguments of `get`.
#[derive(Debug, clap::Args)]
pub(crate) struct GetArgs {
    /// Any manifest kind, such as services, zones or receivers; or endpoints, alerts, members, overrides or events.
    kind: Kind,
    /// Name of the resource [default: list all].
    name: Option<String>,
    /// Print only the resource, as a manifest that `apply` accepts.
    #[arg(long, value_enum, value_name = "LANGUAGE", requires = "name")]
    manifest: Option<Language>,
    #[command(flatten)]
    selector: Selector,
    /// Read the agent's local state, which may be stale; works without a quorum.
    #[arg(long)]
    stale: bool,
}

/// Arguments of `list`.
#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    /// Kind of the resource, such as service or role.
    kind: Kind,
    #[command(flatten)]
    selector: Selector,
    /// Read the agent's local state, which may be stale; works without a quorum.
    #[arg(long)]
    stale: bool,
}

/// Arguments of `delete`.
#[derive(Debug, clap::Args)]
pub(crate) struct DeleteArgs {
    /// Kind of the resource, such as service or role.
    kind: Kind,
    /// Name of the resource.
    name: String,
    /// Delete only if this is the current revision.
    #[arg(long, value_name = "REVISION")]
    if_revision: Option<u64>,
    #[command(flatten)]
    note: history::Note,
}

fn named<T: FromStr<Err: std::fmt::Display>>(name: &str) -> Result<T, Failure> {
    name.parse().map_err(|error: T::Err| Failure::usage(error.to_string()))
}

/// Shows one declaration; of a plain kind, people see its manifest.
async fn get(args: GetArgs, session: &Session) -> Outcome {
    let GetArgs { kind, name, manifest, selector, stale } = args;
    let Some(name) = name else { return list(ListArgs { kind, selector, stale }, session).await };
    if !selector.is_empty() {
        return Err(Failure::usage("give a name or a label selector, not both"));
    }
    if manifest.is_none() && session.out.format == Format::Yaml {
        say("note: for a manifest that `apply` accepts, use --manifest yaml in place of -o yaml");
    }
    let kind = match kind {
        Kind::Plain(kind) => kind,
        Kind::Service => {
            let args = service::GetArgs::of(named::<ServiceId>(&name)?, manifest, stale);
            return service::run(service::Args::Get(args), session).await;
        }
        Kind::Zone => {
            let args = zone::GetArgs::of(named::<DnsName>(&name)?, manifest, stale);
            return zone::run(zone::Args::Get(args), session).await;
        }
    };
    let key = ResourceKey { kind, name: named::<ResourceName>(&name)? };
    let entry = stored(&session.client()?, &key, stale).await?;
    let for_people = session.out.format.is_text().then_some(Language::Yaml);
    if let Some(language) = manifest.or(for_people) {
        return export::print(session, &Manifest::Resource(resource(&entry)?), language);
    }
    session.finish(&Page::new(data(&entry)?))
}

/// The manifest and the revision of a resource of any kind.
async fn current(client: &Client, kind: Kind, name: &str) -> Result<(Manifest, u64), Failure> {
    match kind {
        Kind::Service => {
            let entry =
                service::get(client, &named(name)?, false).await?.service.unwrap_or_default();
            let revision = entry.revision;
            Ok((export::service_manifest(entry)?, revision))
        }
        Kind::Zone => {
            let answer = zone::get(client, named::<DnsName>(name)?.as_str(), false).await?;
            Ok((export::zone_manifest(answer.zone)?, answer.revision))
        }
        Kind::Plain(kind) => {
            let entry = stored(client, &ResourceKey { kind, name: named(name)? }, false).await?;
            Ok((Manifest::Resource(resource(&entry)?), entry.revision))
        }
    }
}

/// One declaration as it is stored.
pub(crate) async fn stored(
    client: &Client,
    key: &ResourceKey,
    stale: bool,
) -> Result<pb::ResourceEntry, Failure> {
    let what = format!("show {} {}", key.kind.noun(), key.name);
    let key = Some(key.to_proto());
    let message = pb::GetResourceRequest { key, ..Default::default() };
    let answer = rpc!(read(client, what, stale), resources.get_resource(message));
    Ok(answer.await?.entry.unwrap_or_default())
}

/// A resource as `-o json` prints it.
pub(crate) fn data(entry: &pb::ResourceEntry) -> Result<Value, Failure> {
    let resource = resource(entry)?;
    let mut data = json!({
        "kind": resource.spec.kind().label(),
        "name": resource.name.as_str(),
        "revision": entry.revision,
        "spec": spec_to_json(&resource.spec),
    });
    for one in &entry.usage {
        data["usage"][one.item.as_str()] = one.used.into();
    }
    if entry.used_at_ms > 0 {
        data["used_at_ms"] = entry.used_at_ms.into();
    }
    Ok(data)
}

/// Shows all declarations of a kind.
async fn list(args: ListArgs, session: &Session) -> Outcome {
    if args.kind != Kind::Service && !args.selector.is_empty() {
        return Err(Failure::usage("only services have labels").next("leave out -l"));
    }
    let kind = match args.kind {
        Kind::Plain(kind) => kind,
        Kind::Service => {
            let args = service::ListArgs::of(args.selector, args.stale);
            return service::run(service::Args::List(args), session).await;
        }
        Kind::Zone => {
            return zone::run(zone::Args::List(StaleArgs { stale: args.stale }), session).await;
        }
    };
    let entries = all(&mut session.client()?, Some(kind), args.stale).await?;
    session.finish(&page(kind, &entries)?)
}

fn page(kind: ResourceKind, entries: &[pb::ResourceEntry]) -> Result<Page, Failure> {
    let data = entries.iter().map(data).collect::<Result<Vec<_>, _>>()?;
    let fields = |one: &Value| one["spec"].as_object().cloned().unwrap_or_default();
    let mut titles: Vec<String> = Vec::new();
    for name in data.iter().flat_map(|one| fields(one).into_iter().map(|(name, _)| name)) {
        if !titles.contains(&name) {
            titles.push(name);
        }
    }
    let columns = titles.iter().map(|title| title.to_ascii_uppercase().replace('_', " "));
    let columns = ["NAME".to_owned()].into_iter().chain(columns);
    let mut table = Table::new(columns);
    for one in &data {
        let fields = fields(one);
        let cells = titles.iter().map(|title| shown(fields.get(title).map(mask_secrets).as_ref()));
        let name = one["name"].as_str().unwrap_or_default().to_owned();
        table.row([name].into_iter().chain(cells).map(Cell::new));
    }
    if kind == ResourceKind::Quota {
        table = access::quotas::table(&data);
    }
    let page = Page::new(json!({ "kind": kind.label(), "entries": data }));
    Ok(page.table_or_placeholder(
        table,
        format!("no {}; `holdfast apply` creates them", kind.plural()),
    ))
}

/// Deletes a declaration of a plain kind, where it has the revision that is given.
pub(crate) async fn delete(
    client: &Client,
    key: &ResourceKey,
    if_revision: Option<u64>,
    request_id: String,
) -> Result<pb::DeleteResourceResponse, Failure> {
    let message = pb::DeleteResourceRequest {
        request_id,
        key: Some(key.to_proto()),
        if_revision,
        ..Default::default()
    };
    let what = format!("delete {} {}", key.kind.noun(), key.name);
    rpc!(client.settle(what), resources.delete_resource(message)).await
}

/// Deletes a declaration of any kind, once somebody has confirmed it.
async fn delete_confirmed(args: DeleteArgs, session: &Session) -> Outcome {
    let DeleteArgs { kind, name, if_revision, note } = args;
    let kind = match kind {
        Kind::Plain(kind) => kind,
        Kind::Service => {
            let args = service::DeleteArgs::of(named::<ServiceId>(&name)?, if_revision, note);
            return service::run(service::Args::Delete(args), session).await;
        }
        Kind::Zone if if_revision.is_some() => {
            return Err(Failure::usage(
                "--if-revision is not supported when deleting a zone; omit it",
            ));
        }
        Kind::Zone => {
            let args = zone::DeleteArgs::of(named::<DnsName>(&name)?, note);
            return zone::run(zone::Args::Delete(args), session).await;
        }
    };
    let key = ResourceKey { kind, name: named::<ResourceName>(&name)? };
    if kind == ResourceKind::Receiver
        && let Ok(client) = session.client()
        && let Some(warning) = alert::left_open(&client, &key.name).await
    {
        say(&warning);
    }
    if kind == ResourceKind::DnsProvider {
        say(&format!(
            "warning: any records that dnsprovider {} has written will be orphaned: they stay, and \
             no longer fail over; make sure that clients do not use them",
            key.name
        ));
    }
    session.confirm(&format!("delete {} {}", kind.noun(), key.name))?;
    let client = note.on(session.client()?).await?;
    let index = delete(&client, &key, if_revision, client.request_id()).await?.index;
    let text = format!("{} {} deleted (index {index})", kind.noun(), key.name);
    let data = json!({ "kind": kind.label(), "name": key.name.as_str(), "index": index });
    let trial = Trial::of(&client, &note).await;
    let page = history::unconfirmed::line(data, text, trial.as_ref());
    session.finish(&page.warnings(drift::warning(&client, index)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::sample;

    #[test]
    fn kinds_are_named_in_any_case_and_number() {
        for (text, kind) in [
            ("service", Kind::Service),
            ("Zones", Kind::Zone),
            ("role", Kind::Plain(ResourceKind::Role)),
            ("Bindings", Kind::Plain(ResourceKind::Binding)),
        ] {
            assert_eq!(text.parse(), Ok(kind), "{text}");
        }
        let error = "ghost".parse::<Kind>().expect_err("there is none");
        assert!(error.contains("the kinds are service, zone, role, binding"), "{error}");
    }

    #[test]
    fn a_list_has_a_column_for_each_field() {
        let spec = json!({ "allow": ["read", "order"] });
        let entry =
            pb::ResourceEntry { revision: 7, ..sample::entry(ResourceKind::Role, "night", spec) };
        let page = page(ResourceKind::Role, &[entry]).expect("readable");
        let text = page.render(Format::Table, false).expect("printable");
        assert_eq!(text, "NAME   ALLOW\nnight  read, order\n");
        let data: Value =
            serde_json::from_str(&page.render(Format::Json, false).expect("printable"))
                .expect("JSON");
        assert_eq!(data["entries"][0]["revision"], 7);
    }
}
