//! `holdfast dns ttl …`: temporarily lowers a TTL and reports when that has taken effect.
//!
//! Cached answers expire one old TTL after the last agent began serving the new TTL. `lower` gets
//! that time from every agent and waits for the expiry. At a DNS provider, the old TTL starts to
//! expire when the provider accepts the new one.

use std::time::Duration;

use holdfast_failover::delivery::OVERDUE_AFTER;
use holdfast_failover::ttl::{calm_ttl, short_ttl};
use holdfast_types::spec::{FLOOR, Service};
use holdfast_types::time::millis;
use holdfast_types::{DnsName, RequestId, ServiceId, Timestamp};
use holdfast_wire::pb::v1 as pb;
use serde_json::json;

use crate::client::{Client, rpc};
use crate::clock;
use crate::command::failover::service::get;
use crate::command::zones::dns::preview;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize::{self, parse_duration};
use crate::output::{Cell, Page, Table, note};
use crate::session::{Outcome, Session};
use crate::survey::leader_view;

/// The pause between two looks at an agent that has not applied the order yet.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// How long one agent may take to say that it tells the new TTL.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long the TTL stays low after a cutover, so that undoing it is fast too.
const LOW_AFTER_CUTOVER: Duration = Duration::from_secs(600);

/// Commands of `dns ttl`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Temporarily lower the TTL of a service, and wait until the previous TTL has expired from resolver caches.
    Lower(LowerArgs),
    /// List TTL overrides.
    List,
    /// Clear the TTL overrides of a service.
    Restore(RestoreArgs),
}

/// Arguments of `dns ttl lower`.
#[derive(Debug, clap::Args)]
pub(crate) struct LowerArgs {
    /// Service, or its DNS name.
    name: String,
    /// Duration of the override: 1s to 30d.
    #[arg(long = "for", value_parser = parse_duration, value_name = "DURATION")]
    lasting: Duration,
    /// The lower TTL [default: the service's minimum, `dns.ttl_min`].
    #[arg(long, value_parser = parse_duration, value_name = "DURATION")]
    to: Option<Duration>,
    /// Reason for the override, recorded in the audit log.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new(), value_name = "TEXT")]
    reason: String,
    /// Print when the previous TTL will have expired from resolver caches, instead of waiting.
    #[arg(long)]
    detach: bool,
}

/// Arguments of `dns ttl restore`.
#[derive(Debug, clap::Args)]
pub(crate) struct RestoreArgs {
    /// Service, or its DNS name.
    name: String,
    /// Reason for clearing the overrides, recorded in the audit log.
    #[arg(long, default_value = "", value_name = "TEXT")]
    reason: String,
}

/// Runs a command about TTLs.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::Lower(args) => lower(args, session).await,
        Args::List => list(session).await,
        Args::Restore(args) => restore(args, session).await,
    }
}

/// The service of this id, or the one whose name this is.
async fn service_of(client: &Client, text: &str) -> Result<ServiceId, Failure> {
    if let Ok(id) = text.parse::<ServiceId>() {
        return Ok(id);
    }
    let name: DnsName = text.parse().map_err(|error| {
        Failure::usage(format!("{text:?} is neither a service nor a DNS name: {error}"))
    })?;
    let answer = preview(client, name.as_str(), "A", 0).await?;
    answer.service.parse().map_err(|_| {
        Failure::error(format!("{name} is not the name of a service"))
            .next("holdfast service list shows services and their names")
    })
}

/// The orders for a lower TTL, of one service or of all.
async fn orders(client: &Client, service: &str) -> Result<Vec<pb::Override>, Failure> {
    let message = pb::ListOverridesRequest { service: service.to_owned(), ..Default::default() };
    let answer = rpc!(read(client, "list overrides", false), overrides.list_overrides(message));
    let mut orders = answer.await?.overrides;
    orders.retain(|order| lowered_to(order).is_some());
    Ok(orders)
}

fn lowered_to(order: &pb::Override) -> Option<u64> {
    match order.order.as_ref()?.order {
        Some(pb::order::Order::LowerTtlMs(to)) => Some(to),
        _ => None,
    }
}

async fn lower(args: LowerArgs, session: &Session) -> Outcome {
    let mut client = session.client()?;
    let service = service_of(&client, &args.name).await?;
    let before = get(&client, &service, false).await?;
    let dns = before.service.and_then(|entry| entry.spec).and_then(|spec| spec.dns);
    let dns = dns.ok_or_else(|| Failure::error(format!("service {service} has no DNS name")))?;
    let to = args.to.map_or(dns.ttl_min_ms.unwrap_or(millis(FLOOR)), millis);
    let order = set(&client, &service, to, args.lasting, &args.reason).await?;
    client.renew();
    let published_at = published(&client, &dns.name, order.index).await?;
    let provider_ttl = await_provider_ttl_ms(&client, &service).await?;
    let ttl = current(&client, &service).await?;
    let set_at = Timestamp(order.expires_at_ms).before(args.lasting);
    let mut safe_at = safe_at(&ttl, set_at, published_at);
    if provider_ttl > to {
        note(&format!(
            "the DNS provider keeps a TTL of {}, so clients need that long to follow a cutover",
            humanize::seconds(provider_ttl)
        ));
        safe_at = safe_at.max(clock::now() + Duration::from_millis(provider_ttl));
    }
    let to = to.max(provider_ttl);
    let long_enough = safe_at.0 < order.expires_at_ms;
    let outlook = if long_enough {
        "safe to cut over at"
    } else {
        "use a longer --for: the override ends before the old TTL expires at"
    };
    let text = format!(
        "service {service} has TTL {} until {} (override {})\n{outlook} {}",
        humanize::seconds(to),
        humanize::moment(order.expires_at_ms),
        order.id,
        humanize::moment(safe_at.0)
    );
    let data = json!({
        "id": order.id, "service": service.to_string(), "ttl_ms": to, "safe_at_ms": safe_at.0,
        "published_at_ms": published_at.0, "expires_at_ms": order.expires_at_ms,
        "long_enough": long_enough,
    });
    session.out.page(&Page::line(data, text))?;
    if !args.detach {
        wait_until(safe_at).await;
        check_still_low(
            &client,
            &service,
            &ttl,
            to.max(ttl.served_ms),
            "it is not safe to cut over",
        )
        .await?;
        note("the old TTL has expired: every resolver that honours TTLs queries again");
    }
    Ok(Exit::Success)
}

/// Lowers the TTL of a service to its minimum, and waits until the old one has expired from caches.
///
/// Errors: the override is refused, or was cleared during the wait.
pub(crate) async fn lower_for_cutover(
    client: &Client,
    service: &Service,
    reason: &str,
) -> Result<(), Failure> {
    // The override's duration depends on the clock, so a repeated command needs a new request id.
    let client = client.apart().numbered(RequestId(uuid::Uuid::new_v4().as_u128()));
    let (id, dns) = (&service.id, &service.dns);
    client.begin_again();
    let settings = leader_view(&client).await?.settings.unwrap_or_default();
    let floor = Duration::from_millis(settings.ttl_floor_ms);
    let (short, calm) = (short_ttl(dns, floor), calm_ttl(dns, floor));
    await_provider_ttl_ms(&client, id).await?;
    // A longer TTL may still be cached, if the manifest was changed recently.
    let mut ttl = current(&client, id).await?;
    let mut safe = Timestamp(ttl.forgotten_at_ms);
    if short < calm {
        let lasting = calm.max(safe.since(clock::now())) + LOW_AFTER_CUTOVER;
        let order = set(&client, id, millis(short), lasting, reason).await?;
        client.begin_again();
        let published_at = published(&client, dns.name.as_str(), order.index).await?;
        let set_at = Timestamp(order.expires_at_ms).before(lasting);
        await_provider_ttl_ms(&client, id).await?;
        ttl = current(&client, id).await?;
        safe = safe_at(&ttl, set_at, published_at);
        // An override that is left behind expires by itself, so this must not stop the cutover.
        if let Err(failure) = Box::pin(clear_superseded(&client, id, order.id)).await {
            note(&format!("an earlier TTL override may remain: {}", failure.message()));
        }
        note(&format!(
            "service {id} has TTL {} until {} (override {})",
            humanize::seconds(millis(short)),
            humanize::moment(order.expires_at_ms),
            order.id
        ));
    }
    if safe > clock::now() {
        note(&format!("waiting until {} for the old TTL to expire", humanize::moment(safe.0)));
        note(&format!(
            "if you interrupt this, no traffic moves; to end a lowered TTL early: holdfast dns ttl restore {id}"
        ));
        wait_until(safe).await;
    }
    check_still_low(&client, id, &ttl, millis(short), "no traffic was moved").await
}

/// Checks after a wait that no cache has received a TTL above `low_ms` since `before` was read.
async fn check_still_low(
    client: &Client,
    id: &ServiceId,
    before: &pb::Ttl,
    low_ms: u64,
    consequence: &str,
) -> Result<(), Failure> {
    if has_risen(before, &current(client, id).await?, low_ms, clock::now()) {
        let message = format!("{consequence}: the TTL of service {id} rose during the wait");
        return Err(Failure::error(message).next(format!("holdfast events --service {id}")));
    }
    Ok(())
}

/// Whether the TTL is above `low_ms`, or was in between and is still cached.
fn has_risen(before: &pb::Ttl, after: &pb::Ttl, low_ms: u64, now: Timestamp) -> bool {
    after.served_ms > low_ms || after.forgotten_at_ms > before.forgotten_at_ms.max(now.0 + low_ms)
}

/// Clears the TTL overrides that the one with the id `newest` supersedes.
async fn clear_superseded(
    client: &Client,
    service: &ServiceId,
    newest: u64,
) -> Result<(), Failure> {
    client.begin_again();
    let all = orders(client, &service.to_string()).await?;
    let Some(newest) = all.iter().find(|one| one.id == newest) else { return Ok(()) };
    for (part, old) in all.iter().filter(|old| supersedes(newest, old)).enumerate() {
        client.begin_again();
        let message = pb::ClearOverrideRequest {
            // Part 0 has set the new override.
            request_id: client.request_id_of_part(part + 1),
            id: old.id,
            reason: format!("replaced by override {}", newest.id),
        };
        let what = format!("clear override {}", old.id);
        rpc!(client.call(what), overrides.clear_override(message)).await?;
    }
    Ok(())
}

/// Whether an earlier override of the same user has no effect while the new one lasts, nor after it.
fn supersedes(new: &pb::Override, old: &pb::Override) -> bool {
    old.id < new.id
        && old.actor == new.actor
        && old.expires_at_ms <= new.expires_at_ms
        && lowered_to(old) >= lowered_to(new)
}

/// Waits until all DNS providers have the current answer, and returns their longest TTL in
/// milliseconds, or 0 without a provider.
async fn await_provider_ttl_ms(client: &Client, service: &ServiceId) -> Result<u64, Failure> {
    let deadline = tokio::time::Instant::now() + OVERDUE_AFTER;
    loop {
        client.begin_again();
        let entry = get(client, service, false).await?.service;
        let deliveries = entry.and_then(|entry| entry.status).unwrap_or_default().deliveries;
        let Some(lagging) = deliveries.iter().find(|it| it.behind_since_ms.is_some()) else {
            return Ok(deliveries.iter().map(|it| it.ttl_ms).max().unwrap_or_default());
        };
        if tokio::time::Instant::now() >= deadline {
            let message = format!(
                "it is not safe to cut over: DNS provider {} has not accepted the TTL of service {service}",
                lagging.provider
            );
            return Err(Failure::error(message).next("holdfast dns providers shows why; holdfast dns ttl list shows the active overrides"));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Reads the TTL that a service has now.
async fn current(client: &Client, service: &ServiceId) -> Result<pb::Ttl, Failure> {
    client.begin_again();
    let entry = get(client, service, false).await?.service;
    let ttl = entry.and_then(|entry| entry.status).and_then(|status| status.ttl);
    ttl.ok_or_else(|| Failure::error(format!("service {service} has no TTL")))
}

async fn set(
    client: &Client,
    service: &ServiceId,
    to: u64,
    lasting: Duration,
    reason: &str,
) -> Result<pb::SetOverrideResponse, Failure> {
    let message = pb::SetOverrideRequest {
        request_id: client.request_id(),
        service: service.to_string(),
        order: Some(pb::Order { order: Some(pb::order::Order::LowerTtlMs(to)) }),
        reason: reason.to_owned(),
        lasting_ms: millis(lasting),
        ticket: String::new(),
        override_rules: Vec::new(),
        failover: false,
    };
    let what = format!("lower the TTL of service {service}");
    rpc!(client.call(what), overrides.set_override(message)).await
}

/// When the last agent was seen to answer from `index` or later. An agent that cannot be asked is named.
async fn published(client: &Client, name: &str, index: u64) -> Result<Timestamp, Failure> {
    let cluster = leader_view(client).await?;
    let seen = cluster.members.iter().map(async |member| {
        let Ok(only) = client.only(&member.api_address, PATIENCE) else { return None };
        tokio::time::timeout(only.timeout(), seen_at(&only, name, index)).await.ok().flatten()
    });
    let seen = futures_util::future::join_all(seen).await;
    for (member, seen) in cluster.members.iter().zip(&seen) {
        if seen.is_none() {
            note(&format!(
                "{} could not be reached and may still serve the old TTL (holdfast cluster status)",
                member.name
            ));
        }
    }
    Ok(seen.into_iter().flatten().max().unwrap_or_else(clock::now))
}

async fn seen_at(client: &Client, name: &str, index: u64) -> Option<Timestamp> {
    loop {
        if preview(client, name, "A", 0).await.ok()?.index >= index {
            return Some(clock::now());
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// When the last resolver that was told a longer TTL has forgotten it: what was left of it when it was ordered, counted
/// from the moment at which the last agent had taken the order.
fn safe_at(ttl: &pb::Ttl, set_at: Timestamp, published_at: Timestamp) -> Timestamp {
    published_at + Timestamp(ttl.forgotten_at_ms).since(set_at)
}

async fn wait_until(moment: Timestamp) {
    let left = moment.since(clock::now());
    tokio::time::sleep(left).await;
}

async fn list(session: &Session) -> Outcome {
    let orders = orders(&session.client()?, "").await?;
    session.finish(&list_page(&orders, clock::now()))
}

fn list_page(orders: &[pb::Override], now: Timestamp) -> Page {
    let mut table = Table::new(["ID", "SERVICE", "TTL", "BY", "LEFT", "REASON"]);
    let mut data = Vec::new();
    for order in orders {
        let to = lowered_to(order).unwrap_or_default();
        let left = Timestamp(order.expires_at_ms).since(now);
        table.row([
            Cell::new(order.id),
            order.service.as_str().into(),
            humanize::seconds(to).into(),
            order.actor.as_str().into(),
            humanize::duration(millis(left)).into(),
            order.reason.as_str().into(),
        ]);
        data.push(json!({
            "id": order.id, "service": order.service, "ttl_ms": to, "actor": order.actor,
            "reason": order.reason, "set_at_ms": order.set_at_ms, "expires_at_ms": order.expires_at_ms,
        }));
    }
    let page = Page::new(json!({ "orders": data }));
    page.table_or_placeholder(table, "no TTL is lowered")
}

async fn restore(args: RestoreArgs, session: &Session) -> Outcome {
    let mut client = session.client()?.requiring_quorum();
    let service = service_of(&client, &args.name).await?;
    let orders = orders(&client, &service.to_string()).await?;
    if orders.is_empty() {
        return Err(Failure::error(format!("the TTL of service {service} is not lowered"))
            .next("holdfast dns ttl list"));
    }
    for (part, order) in orders.iter().enumerate() {
        client.renew();
        let message = pb::ClearOverrideRequest {
            request_id: client.request_id_of_part(part),
            id: order.id,
            reason: args.reason.clone(),
        };
        let clearing = &client;
        let what = format!("clear override {}", order.id);
        rpc!(clearing.call(what), overrides.clear_override(message)).await?;
    }
    let ids: Vec<u64> = orders.iter().map(|order| order.id).collect();
    let text = format!(
        "the TTL of service {service} is back to its configured value, unless an observer reports a \
     served endpoint as down"
    );
    session.finish(&Page::line(json!({ "service": service.to_string(), "ended": ids }), text))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1000;

    fn ttl(forgotten_at_ms: u64) -> pb::Ttl {
        pb::Ttl { served_ms: 5 * SECOND, forgotten_at_ms, ..pb::Ttl::default() }
    }

    #[test]
    fn the_old_ttl_counts_from_the_last_agent_that_told_it() {
        // Ordered at 100 s with 300 s told, so the group forgets at 400 s; the last agent was seen at 102 s.
        let safe = safe_at(&ttl(400 * SECOND), Timestamp(100 * SECOND), Timestamp(102 * SECOND));
        assert_eq!(safe, Timestamp(402 * SECOND));
    }

    #[test]
    fn a_ttl_that_rose_during_the_wait_is_noticed_although_it_is_low_again() {
        let before = ttl(400 * SECOND);
        let rose = |after| has_risen(&before, &after, 5 * SECOND, Timestamp(400 * SECOND));
        assert!(!rose(ttl(400 * SECOND)));
        assert!(!rose(ttl(404 * SECOND)), "no answer is cached for longer than the low TTL");
        assert!(rose(ttl(600 * SECOND)));
        assert!(rose(pb::Ttl { served_ms: 300 * SECOND, ..ttl(400 * SECOND) }));
    }

    #[test]
    fn what_was_short_for_long_is_safe_at_once() {
        let safe = safe_at(&ttl(90 * SECOND), Timestamp(100 * SECOND), Timestamp(102 * SECOND));
        assert_eq!(safe, Timestamp(102 * SECOND));
    }

    #[test]
    fn a_cutover_replaces_only_the_same_users_overrides_that_end_sooner() {
        let lowered = |id: u64, actor: &str, expires_at_ms: u64| pb::Override {
            id,
            order: Some(pb::Order { order: Some(pb::order::Order::LowerTtlMs(5000)) }),
            actor: actor.into(),
            expires_at_ms,
            ..pb::Override::default()
        };
        let new = lowered(9, "ada", 600);
        assert!(supersedes(&new, &lowered(7, "ada", 500)));
        for kept in [lowered(7, "ben", 500), lowered(7, "ada", 700), lowered(9, "ada", 600)] {
            assert!(!supersedes(&new, &kept), "{kept:?}");
        }
    }

    #[test]
    fn orders_are_listed_with_their_ttl() {
        let order = pb::Override {
            id: 7,
            service: "shop".into(),
            order: Some(pb::Order { order: Some(pb::order::Order::LowerTtlMs(5000)) }),
            actor: "ada".into(),
            reason: "move".into(),
            set_at_ms: 0,
            expires_at_ms: 60_000,
            ticket: String::new(),
            failover: false,
            target: None,
        };
        let page = list_page(&[order], Timestamp(30_000));
        let text = page.render(crate::output::Format::Table, false).expect("printable");
        assert_eq!(
            text,
            "ID  SERVICE  TTL  BY   LEFT   REASON\n7   shop     5s   ada  30.0s  move\n"
        );
    }
}
