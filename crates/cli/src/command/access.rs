//! Commands for permissions, temporary access, certificates, secrets and quotas.

pub(crate) mod approval;
pub mod ca;
pub(crate) mod elevation;
pub(crate) mod login;
pub(crate) mod quotas;
pub mod secret;
pub(crate) mod token;

use std::time::Duration;

use holdfast_ops::resource::{ResourceKind, ResourceSpec, Verb};
use holdfast_types::ServiceId;
use holdfast_types::time::millis;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::wording::reworded;
use serde_json::{Value, json};

use crate::client::{Client, rpc};
use crate::command::resources as declared;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::options::StaleArgs;
use crate::output::{Cell, Page, Table};
use crate::session::{Outcome, Session};
use crate::{clock, humanize};

/// Milliseconds of a day.
const A_DAY: u64 = 86_400_000;

/// Commands of `access`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Check whether a user or service account has a permission. Exits with code 5 if not.
    CanI(CanIArgs),
    /// Show the role and scope of each user, service account and group.
    List(StaleArgs),
    /// Show the bindings that have not been used for a given time.
    Unused(UnusedArgs),
    /// Request a role for a limited time. Another user must approve the request.
    Request(elevation::RequestArgs),
    /// Approve a role request. The grant starts now.
    Approve(elevation::ReviewArgs),
    /// Deny a role request.
    Deny(elevation::ReviewArgs),
    /// End a grant early, or withdraw a request.
    Revoke(elevation::ReviewArgs),
    /// List role requests and their outcomes.
    Requests,
    /// Allow only an incident's commander to make changes, for a limited time.
    Lockdown(elevation::LockdownArgs),
}

/// Arguments of `access can-i`.
#[derive(Debug, clap::Args)]
pub(crate) struct CanIArgs {
    /// Permission verb: read, report, declare, order, keys, audit, administer or approve.
    verb: Verb,
    /// Object to check, such as service/shop or `service shop` [default: any object].
    #[arg(value_name = "KIND/NAME")]
    on: Option<String>,
    /// Name of the object, if it is not part of KIND/NAME.
    #[arg(value_name = "NAME")]
    name: Option<String>,
    /// Check the permission of another subject: user:NAME or workload:NAME.
    #[arg(long = "as", value_name = "SUBJECT")]
    subject: Option<String>,
    /// Group that the subject belongs to (repeatable).
    #[arg(long, value_name = "NAME", requires = "subject")]
    group: Vec<String>,
}

impl CanIArgs {
    /// The object as KIND/NAME; empty for any. Errors: it has two names.
    fn object(&self) -> Result<String, Failure> {
        match (self.on.as_deref().unwrap_or_default(), &self.name) {
            (on, None) => Ok(on.to_owned()),
            (kind, Some(name)) if !kind.contains('/') => Ok(format!("{kind}/{name}")),
            (on, Some(name)) => {
                Err(Failure::usage(format!("the name was given twice: in {on}, and as {name}"))
                    .next("write KIND/NAME or KIND NAME"))
            }
        }
    }
}

/// Arguments of `access unused`.
#[derive(Debug, clap::Args)]
pub(crate) struct UnusedArgs {
    /// Minimum time since the binding was last used.
    #[arg(long, value_parser = humanize::parse_duration, default_value = "90d", value_name = "DURATION")]
    since: Duration,
}

/// Runs a command about rights.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::CanI(args) => can_i(&args, session).await,
        Args::List(args) => list(args.stale, Duration::ZERO, session).await,
        Args::Unused(args) => list(false, args.since, session).await,
        Args::Request(args) => elevation::request(args, session).await,
        Args::Approve(args) => elevation::review(args, pb::AccessDecision::Approve, session).await,
        Args::Deny(args) => elevation::review(args, pb::AccessDecision::Deny, session).await,
        Args::Revoke(args) => elevation::review(args, pb::AccessDecision::Revoke, session).await,
        Args::Requests => elevation::list(session).await,
        Args::Lockdown(args) => elevation::lockdown(args, session).await,
    }
}

async fn can_i(args: &CanIArgs, session: &Session) -> Outcome {
    let on = args.object()?;
    let client = session.client()?;
    let message = pb::CheckAccessRequest {
        verb: args.verb.to_string(),
        on,
        subject: args.subject.clone().unwrap_or_default(),
        groups: args.group.clone(),
        ..Default::default()
    };
    let answer = check(&client, message).await?;
    let text = match (answer.allowed, answer.binding.as_str()) {
        (true, "") => "yes".to_owned(),
        (true, binding) => format!("yes, by binding {binding}"),
        (false, _) => format!("no: {}; {}", reworded(&answer.problem), reworded(&answer.next_step)),
    };
    let data = json!({
        "allowed": answer.allowed,
        "binding": answer.binding,
        "problem": answer.problem,
        "next_step": answer.next_step,
    });
    session.out.page(&Page::line(data, text))?;
    Ok(if answer.allowed { Exit::Success } else { Exit::Denied })
}

/// Asks whether the caller has a right to a service.
pub(crate) async fn to_service(
    client: &Client,
    right: Verb,
    id: &ServiceId,
) -> Result<pb::CheckAccessResponse, Failure> {
    to(client, right, format!("service/{id}")).await
}

/// Asks whether the caller has a right to an object, such as `receiver/chat`.
pub(crate) async fn to(
    client: &Client,
    right: Verb,
    on: String,
) -> Result<pb::CheckAccessResponse, Failure> {
    let verb = right.to_string();
    check(client, pb::CheckAccessRequest { verb, on, ..Default::default() }).await
}

async fn check(
    client: &Client,
    message: pb::CheckAccessRequest,
) -> Result<pb::CheckAccessResponse, Failure> {
    rpc!(client.call("check permissions"), resources.check_access(message)).await
}

/// Shows the bindings that were not used for so long.
async fn list(stale: bool, unused_for: Duration, session: &Session) -> Outcome {
    let mut client = session.client()?;
    let entries = declared::all(&mut client, Some(ResourceKind::Binding), stale).await?;
    session.finish(&page(&entries, unused_for, clock::now().0)?)
}

fn page(entries: &[pb::ResourceEntry], unused_for: Duration, now: u64) -> Result<Page, Failure> {
    let mut table = Table::new(["BINDING", "ROLE", "SUBJECTS", "ON", "UNTIL", "LAST USED"]);
    let mut data: Vec<Value> = Vec::new();
    let idle =
        |entry: &&pb::ResourceEntry| now.saturating_sub(entry.used_at_ms) >= millis(unused_for);
    for entry in entries.iter().filter(idle) {
        let resource = declared::resource(entry)?;
        let ResourceSpec::Binding(binding) = &resource.spec else { continue };
        let places = match binding.on.as_slice() {
            [] => "everything".to_owned(),
            on if binding.limit_reads => format!("{} (reads too)", on.join(", ")),
            on => on.join(", "),
        };
        let until = binding.until.map_or_else(|| "-".to_owned(), |until| until.0.to_string());
        table.row([
            Cell::new(&resource.name),
            Cell::new(&binding.role),
            Cell::new(binding.subjects.join(", ")),
            Cell::new(places),
            Cell::new(until),
            Cell::new(last_use(entry, now)),
        ]);
        data.push(json!({
            "binding": resource.name.as_str(),
            "role": binding.role.as_str(),
            "subjects": binding.subjects,
            "on": binding.on,
            "limit_reads": binding.limit_reads,
            "until": binding.until.map(|until| until.0.to_string()),
            "used_at_ms": entry.used_at_ms,
            "last_used_ms": entry.last_used_ms,
        }));
    }
    let page = Page::new(json!({ "bindings": data }));
    Ok(page.table_or_placeholder(table, "no such binding"))
}

/// When a binding was last used; agents record that once a day.
fn last_use(entry: &pb::ResourceEntry, now: u64) -> String {
    // Older agents say only when it was last used or changed.
    let at = entry.last_used_ms.unwrap_or(entry.used_at_ms);
    match now.saturating_sub(at) / A_DAY {
        _ if at == 0 => "never".to_owned(),
        0 => "today".to_owned(),
        1 => "1 day ago".to_owned(),
        days => format!("{days} days ago"),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::manifest::sample;
    use crate::output::Format;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        args: CanIArgs,
    }

    #[test]
    fn an_object_is_written_as_one_word_or_two() {
        let object = |line: &str| {
            let line = Line::try_parse_from(line.split(' ')).expect("a right line");
            line.args.object().map_err(|failure| failure.to_string())
        };
        for (line, expected) in [
            ("can-i declare role/editor", "role/editor"),
            ("can-i declare role editor", "role/editor"),
            ("can-i order service eu/shop --as user:ada", "service/eu/shop"),
            ("can-i administer", ""),
        ] {
            assert_eq!(object(line).as_deref(), Ok(expected), "{line}");
        }
        let twice = object("can-i order service/shop cart").expect_err("two names");
        assert!(twice.contains("KIND NAME"), "{twice}");
    }

    #[test]
    fn what_nobody_used_for_long_is_listed() {
        let entry = |name: &str, used_at_ms| {
            let spec = json!({ "role": "viewer", "subjects": [format!("user:{name}")] });
            pb::ResourceEntry { used_at_ms, ..sample::entry(ResourceKind::Binding, name, spec) }
        };
        let now = 100 * A_DAY;
        let entries = [entry("ann", now - A_DAY), entry("bob", now - 95 * A_DAY)];
        let text = |unused_for| {
            let page = page(&entries, unused_for, now).expect("readable");
            page.render(Format::Table, false).expect("printable")
        };
        let unused = text(Duration::from_secs(90 * 86_400));
        assert!(!unused.contains("ann") && unused.contains("bob"), "{unused}");
        assert!(unused.contains("everything") && unused.contains("95 days ago"), "{unused}");
        assert!(text(Duration::ZERO).contains("ann"));
    }

    #[test]
    fn a_binding_that_was_only_declared_was_never_used() {
        let now = 100 * A_DAY;
        for (used_at_ms, last_used_ms, expected) in [
            (now - 2000, Some(0), "never"),
            (now - 2000, Some(now - 2 * A_DAY), "2 days ago"),
            (now - A_DAY + 1, Some(now - A_DAY + 1), "today"),
            (now - A_DAY, Some(now - A_DAY), "1 day ago"),
            // An older agent.
            (now - 3 * A_DAY, None, "3 days ago"),
        ] {
            let entry = pb::ResourceEntry { used_at_ms, last_used_ms, ..Default::default() };
            assert_eq!(last_use(&entry, now), expected);
        }
    }
}
