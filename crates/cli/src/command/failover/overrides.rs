//! `holdfast override …`: orders that outrank the automatic decision, each with an owner, a reason and an expiry.

mod by_service;
mod dead_pool;
mod deliver;
mod offline;
pub(crate) mod offline_status;
pub(super) mod preview;
mod resulting_status;

use std::time::Duration;

pub(crate) use holdfast_present::traffic::Scope;
use holdfast_types::logic_version::OVERRIDE_TICKETS;
use holdfast_types::time::millis;
use holdfast_types::{PoolName, ServiceId};
use holdfast_wire::pb::v1 as pb;

use crate::client::{Client, rpc};
use crate::command::recovery::safety::Overriding;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize::{self, parse_duration};
use crate::output::{Cell, Page, Table, json, note};
use crate::session::{Outcome, Session};
use crate::survey::client_supporting_version;
use crate::{clock, number};
use resulting_status::OverrideChange;

/// Commands of `override`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Pin a pool, force a health status, or drain endpoints of a service, for a limited time.
    Set(SetArgs),
    /// List the active overrides.
    List(ListArgs),
    /// Clear an override before it expires.
    Clear(ClearArgs),
    /// Generate a key that signs offline overrides, for agents without a quorum.
    NewKey(offline::NewKeyArgs),
    /// Deliver a signed override file to every agent without a quorum.
    Deliver(offline::DeliverArgs),
}

/// Arguments of `override set`.
#[derive(Debug, clap::Args)]
pub(crate) struct SetArgs {
    /// Service, as `name` or `namespace/name`.
    service: ServiceId,
    #[command(flatten)]
    order: OrderArgs,
    /// Duration of the override: 1s to 30d, and at most 12h with --offline-key.
    #[arg(long = "for", value_parser = parse_duration, value_name = "DURATION")]
    lasting: Duration,
    /// Reason for the override, recorded in the audit log.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new(), value_name = "TEXT")]
    reason: String,
    /// Ticket reference, such as OPS-1234.
    #[arg(long, default_value = "", value_name = "TEXT", hide_default_value = true)]
    ticket: String,
    /// Print which answers would change, without setting the override.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    overriding: Overriding,
    #[command(flatten)]
    offline: offline::SigningArgs,
}

/// What is ordered: one of these.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct OrderArgs {
    /// Serve this pool regardless of its health; on a terminal, prompts first if it is down.
    #[arg(long, value_name = "POOL")]
    pin: Option<PoolName>,
    /// Treat this endpoint or pool as up, regardless of what observers report.
    #[arg(long, value_name = "WHAT")]
    force_up: Option<Scope>,
    /// Treat this endpoint or pool as down, regardless of what observers report.
    #[arg(long, value_name = "WHAT")]
    force_down: Option<Scope>,
    /// Remove this endpoint or pool from the answers, as long as another one remains.
    #[arg(long, value_name = "WHAT")]
    drain: Option<Scope>,
}

/// Arguments of `override list`.
#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    /// Show only the overrides of this service.
    #[arg(long, value_name = "NAME")]
    service: Option<ServiceId>,
    /// Read the agent's local state, which may be stale; works without a quorum.
    #[arg(long)]
    stale: bool,
    /// Query every agent for its active offline overrides.
    #[arg(long, conflicts_with = "stale")]
    offline: bool,
}

/// Arguments of `override clear`.
#[derive(Debug, clap::Args)]
pub(crate) struct ClearArgs {
    /// Override number, as shown by `holdfast override list`.
    #[arg(value_parser = number::order, required_unless_present_any = ["service", "offline_key"], conflicts_with = "offline_key")]
    id: Option<u64>,
    /// Clear all overrides of this service; with --offline-key, its offline override.
    #[arg(long, value_name = "NAME", conflicts_with = "id")]
    service: Option<ServiceId>,
    #[command(flatten)]
    offline: offline::SigningArgs,
    /// Reason for clearing the override, recorded in the audit log.
    #[arg(long, default_value = "", value_name = "TEXT")]
    reason: String,
}

impl OrderArgs {
    fn to_proto(&self) -> pb::Order {
        use pb::order::Order;
        let scoped = |scope: &Option<Scope>| scope.as_ref().map(Scope::to_proto);
        let order = self.pin.as_ref().map(|pool| Order::Pin(pool.to_string()));
        let order = order.or_else(|| scoped(&self.force_up).map(Order::ForceUp));
        let order = order.or_else(|| scoped(&self.force_down).map(Order::ForceDown));
        pb::Order { order: order.or_else(|| scoped(&self.drain).map(Order::Drain)) }
    }

    /// Whether observers are overruled: an answer may then be wrong for sure.
    fn overrules_observers(&self) -> bool {
        self.force_up.is_some() || self.force_down.is_some()
    }
}

/// Runs a command about orders.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::Set(args) => match by_service::resolved(args, session).await? {
            args if args.offline.is_given() => offline::set(args, session).await,
            args => set(args, session).await,
        },
        Args::List(args) if args.offline => {
            offline_status::list(args.service.as_ref(), session).await
        }
        Args::List(args) => list(args, session).await,
        Args::Clear(ClearArgs { id: Some(id), reason, .. }) => clear(id, reason, session).await,
        Args::Clear(ClearArgs { service: Some(id), offline, reason, .. })
            if !offline.is_given() =>
        {
            by_service::clear(&id, &reason, session).await
        }
        Args::Clear(args) => offline::clear(args, session).await,
        Args::NewKey(args) => offline::new_key(&args, session),
        Args::Deliver(args) => offline::deliver_file(&args, session).await,
    }
}

async fn set(args: SetArgs, session: &Session) -> Outcome {
    let order = args.order.to_proto();
    let told = humanize::order(Some(&order));
    let override_rules = args.overriding.names();
    let changes = match preview::fetch(
        &session.client()?,
        &args.service,
        &order,
        millis(args.lasting),
        &override_rules,
    )
    .await
    {
        Ok(changes) => changes,
        Err(failure) if args.dry_run || failure.exit() == Exit::Unavailable => return Err(failure),
        // The order itself says what is wrong with it, and older agents know no previews.
        Err(_) => pb::PreviewOverrideResponse::default(),
    };
    if args.dry_run {
        session.out.page(&preview::page(&changes))?;
        if let Some(drained) = args.order.drain.as_ref().filter(|_| changes.changes.is_empty()) {
            resulting_status::preview_drain(&session.client()?, &args.service, drained).await;
        }
        return Ok(Exit::Success);
    }
    preview::lines(&changes).iter().for_each(|line| note(line));
    dead_pool::confirm(&args, session).await?;
    if args.order.overrules_observers() {
        session.confirm(&format!("set override {told} for service {}", args.service))?;
    }
    let mut client = session.client()?;
    if !args.ticket.is_empty() {
        client = client_supporting_version(&client, OVERRIDE_TICKETS).await?;
    }
    let message = pb::SetOverrideRequest {
        request_id: client.request_id(),
        service: args.service.to_string(),
        order: Some(order),
        reason: args.reason,
        lasting_ms: millis(args.lasting),
        ticket: args.ticket,
        override_rules,
        failover: false,
    };
    let what = format!("set override {told} for service {}", args.service);
    let answer =
        rpc!(client.call(what), overrides.set_override(message)).await.map_err(offline::suggest)?;
    let text = format!(
        "override {} on {}: {told}, until {}\nundo: holdfast override clear {}",
        answer.id,
        args.service,
        humanize::moment(answer.expires_at_ms),
        answer.id
    );
    session.out.page(&Page::line(json::of(&answer), text))?;
    let drained = args.order.drain.as_ref();
    resulting_status::report(&client, &args.service, OverrideChange::Set(drained)).await;
    Ok(Exit::Success)
}

async fn list(args: ListArgs, session: &Session) -> Outcome {
    let answer = fetch(&session.client()?, args.service.as_ref(), args.stale).await?;
    session.finish(&list_page(&answer, clock::now().0))
}

/// Reads the overrides of one service, or of all.
pub(super) async fn fetch(
    client: &Client,
    service: Option<&ServiceId>,
    stale: bool,
) -> Result<pb::ListOverridesResponse, Failure> {
    let service = service.map(ToString::to_string).unwrap_or_default();
    let message = pb::ListOverridesRequest { service, ..Default::default() };
    rpc!(read(client, "list overrides", stale), overrides.list_overrides(message)).await
}

pub(super) fn table(overrides: &[pb::Override], now: u64) -> Table {
    let mut table = Table::new(["ID", "SERVICE", "OVERRIDE=order", "BY", "LEFT", "REASON"])
        .wide(["SET", "EXPIRES", "TICKET"]);
    for order in overrides {
        table.row([
            Cell::new(order.id),
            order.service.as_str().into(),
            humanize::describe_stored_override(order).into(),
            order.actor.as_str().into(),
            humanize::duration(order.expires_at_ms.saturating_sub(now)).into(),
            order.reason.as_str().into(),
            humanize::moment(order.set_at_ms).into(),
            humanize::moment(order.expires_at_ms).into(),
            order.ticket.as_str().into(),
        ]);
    }
    table
}

fn list_page(answer: &pb::ListOverridesResponse, now: u64) -> Page {
    let table = table(&answer.overrides, now);
    let paused = answer.pause.as_ref().map(|pause| {
        let left = humanize::duration(pause.expires_at_ms.saturating_sub(now));
        format!(
            "automation is paused by {} for another {left}: {} (holdfast resume)",
            pause.actor, pause.reason
        )
    });
    let parts = answer.pauses.iter().map(|one| {
        let (text, resume) = humanize::part_pause(one);
        format!("{text} ({resume})")
    });
    let page = Page::new(json::of(answer)).warnings(paused.into_iter().chain(parts));
    let page = page.warnings(offline_status::warnings("the queried agent", &answer.offline_orders));
    match (table.is_empty(), answer.offline_orders.is_empty()) {
        (true, true) => page.text("no active overrides").rows(table),
        (true, false) => page.text("the group has no active overrides").rows(table),
        (false, _) => page.table(table),
    }
}

async fn clear(id: u64, reason: String, session: &Session) -> Outcome {
    let client = session.client()?;
    // Once it is cleared, nothing says whose it was.
    let service = resulting_status::service_of(&client, id).await;
    let message = pb::ClearOverrideRequest { request_id: client.request_id(), id, reason };
    let what = format!("clear override {id}");
    let answer = rpc!(client.call(what), overrides.clear_override(message)).await?;
    session.out.page(&Page::line(
        json::of(&answer),
        format!("override {id} cleared (index {})", answer.index),
    ))?;
    if let Some(service) = service {
        resulting_status::report(&client, &service, OverrideChange::Ended).await;
    }
    Ok(Exit::Success)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Cli, Command};
    use crate::output::Format;
    use clap::Parser as _;

    fn order(flags: &[&str]) -> OrderArgs {
        let line = ["holdfast", "override", "set", "shop", "--for", "30m", "--reason", "r"]
            .iter()
            .chain(flags);
        match Cli::try_parse_from(line).expect("valid").command {
            Command::Override(Args::Set(args)) => args.order,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn each_flag_is_its_order() {
        for (flags, told, overrules) in [
            (["--pin", "eu"], "pin eu", false),
            (["--force-up", "endpoint/e1"], "force_up endpoint/e1", true),
            (["--force-down", "pool/eu"], "force_down pool/eu", true),
            (["--drain", "endpoint/e1"], "drain endpoint/e1", false),
        ] {
            let order = order(&flags);
            assert_eq!(humanize::order(Some(&order.to_proto())), told);
            assert_eq!(order.overrules_observers(), overrules, "{told}");
        }
    }

    #[test]
    fn orders_are_listed_with_what_is_left() {
        let one = pb::Override {
            id: 77,
            service: "shop".into(),
            order: Some(pb::Order { order: Some(pb::order::Order::Pin("eu".into())) }),
            actor: "ada".into(),
            reason: "maintenance".into(),
            set_at_ms: 0,
            expires_at_ms: 1_800_000,
            ticket: String::new(),
            failover: false,
            target: None,
        };
        let answer = pb::ListOverridesResponse {
            overrides: vec![one],
            ..pb::ListOverridesResponse::default()
        };
        let text = list_page(&answer, 600_000).render(Format::Table, false).expect("printable");
        let expected = "ID  SERVICE  OVERRIDE  BY   LEFT    REASON\n77  shop     pin eu    ada  20m00s  maintenance\n";
        assert_eq!(text, expected);
    }
}
