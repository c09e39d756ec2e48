//! `holdfast service approve|unplace` and `holdfast switch …`: what people do about moves that are held.

use holdfast_ops::resource::{Resource, ResourceSpec, SafetySwitch};
use holdfast_types::{PoolName, ResourceName, ServiceId};
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use crate::client::rpc;
use crate::output::{Page, json};
use crate::session::{Outcome, Session};

/// The safety rules that a command overrides.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct Overriding {
    /// Bypass this safety rule, which is recorded in the audit log; repeatable.
    #[arg(long = "override-rule", value_name = "NAME")]
    rules: Vec<ResourceName>,
}

impl Overriding {
    /// The names of the rules, as requests carry them.
    pub(crate) fn names(&self) -> Vec<String> {
        self.rules.iter().map(ToString::to_string).collect()
    }
}

/// Arguments of `service approve`.
#[derive(Debug, clap::Args)]
pub(crate) struct ApproveArgs {
    /// Service, as `name` or `namespace/name`.
    service: ServiceId,
    /// Target pool of the blocked failover, as shown by `holdfast explain`.
    #[arg(long, value_name = "POOL")]
    to: PoolName,
    /// Reason for the approval, recorded in the audit log.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new(), value_name = "TEXT")]
    reason: String,
    #[command(flatten)]
    overriding: Overriding,
}

/// Arguments of `service unplace`.
#[derive(Debug, clap::Args)]
pub(crate) struct UnplaceArgs {
    /// Service, as `name` or `namespace/name`.
    service: ServiceId,
    /// Reason for unpinning, recorded in the audit log.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new(), value_name = "TEXT")]
    reason: String,
}

/// Commands of `switch`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum SwitchArgs {
    /// Turn a switch on, so that its safety rules allow failovers again.
    On(TurnArgs),
    /// Turn a switch off, so that its safety rules block every failover.
    Off(TurnArgs),
    /// Set several switches in one change: all of them, or none.
    Set(SetArgs),
}

/// Arguments of `switch set`.
#[derive(Debug, clap::Args)]
pub(crate) struct SetArgs {
    /// Switches with their new positions, such as blue=on green=off.
    #[arg(required = true, value_parser = parse_switch_position, value_name = "NAME=POSITION")]
    positions: Vec<SwitchPosition>,
    /// Reason for the change, recorded in the audit log.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new(), value_name = "TEXT")]
    reason: String,
}

/// A switch and its new position.
#[derive(Debug, Clone)]
pub(crate) struct SwitchPosition {
    pub(crate) name: ResourceName,
    enabled: bool,
}

fn parse_switch_position(text: &str) -> Result<SwitchPosition, String> {
    let Some((name, position @ ("on" | "off"))) = text.split_once('=') else {
        return Err("write NAME=on or NAME=off".to_owned());
    };
    let name = ResourceName::new(name).map_err(|error| error.to_string())?;
    Ok(SwitchPosition { name, enabled: position == "on" })
}

/// Arguments of `switch on` and `switch off`.
#[derive(Debug, clap::Args)]
pub(crate) struct TurnArgs {
    /// Name of the switch, as shown by `holdfast list switches`.
    name: ResourceName,
    /// Reason for the change, recorded in the audit log.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new(), value_name = "TEXT")]
    reason: String,
}

/// Lets one held move happen.
pub(crate) async fn approve(args: ApproveArgs, session: &Session) -> Outcome {
    let ApproveArgs { service, to, reason, overriding } = args;
    let client = session.client()?;
    let message = pb::ApproveMoveRequest {
        request_id: client.request_id(),
        service: service.to_string(),
        pool: to.to_string(),
        reason,
        override_rules: overriding.names(),
        ..Default::default()
    };
    let what = format!("approve the failover of service {service}");
    let answer = rpc!(client.call(what), overrides.approve_move(message)).await?;
    // The approval is committed, so a failure to read the result only shortens the message.
    client.begin_again();
    let message = pb::GetStatusRequest {
        consistency: pb::Consistency::Linearizable.into(),
        namespace: service.namespace().to_owned(),
        ..Default::default()
    };
    let status = rpc!(client.call("read the status"), status.get_status(message)).await;
    let (name, lines) = (service.to_string(), status.map(|it| it.services).unwrap_or_default());
    let line = lines.into_iter().find(|line| line.id == name).unwrap_or_default();
    let text = format!("{} (index {})", approved(&name, to.as_str(), &line), answer.index);
    session.finish(&Page::line(json::of(&answer), text))
}

/// Describes an approved failover or failback; `line` is the status that resulted.
fn approved(service: &str, to: &str, line: &pb::ServiceLine) -> String {
    let alone = line.family.as_ref().and_then(|separate| match separate.family() {
        _ if separate.pool.as_deref() == Some(to) => Some(separate.family),
        _ if line.active.as_deref() != Some(to) => None,
        // The active pool answers only the family that has no separate answer.
        pb::AddressFamily::Ipv4 => Some(pb::AddressFamily::Ipv6 as i32),
        pb::AddressFamily::Ipv6 => Some(pb::AddressFamily::Ipv4 as i32),
        pb::AddressFamily::Unspecified => None,
    });
    let clients = alone.map(|family| format!(" for {} clients", crate::humanize::family(family)));
    format!("approved the move of {service} to pool {to}{}", clients.unwrap_or_default())
}

/// Ends what a plan has laid on a service.
pub(crate) async fn unplace(args: UnplaceArgs, session: &Session) -> Outcome {
    let UnplaceArgs { service, reason } = args;
    let client = session.client()?;
    let message = pb::EndPlacementRequest {
        request_id: client.request_id(),
        service: service.to_string(),
        reason,
        ..Default::default()
    };
    let what = format!("unpin service {service}");
    let answer = rpc!(client.call(what), overrides.end_placement(message)).await?;
    let text = format!("{service} follows its configuration again (index {})", answer.index);
    session.finish(&Page::line(json::of(&answer), text))
}

/// Turns a switch on or off.
pub(crate) async fn switch(args: SwitchArgs, session: &Session) -> Outcome {
    let (enabled, position, TurnArgs { name, reason }) = match args {
        SwitchArgs::On(args) => (true, "on", args),
        SwitchArgs::Off(args) => (false, "off", args),
        SwitchArgs::Set(args) => return set_switches(args, session).await,
    };
    let resource = Resource { name, spec: ResourceSpec::Switch(SafetySwitch { enabled, reason }) };
    let (key, client) = (resource.key(), session.client()?);
    // A misspelt name would create a switch, and leave the meant one as it is.
    crate::command::resources::stored(&client, &key, false).await?;
    let message = pb::ApplyResourceRequest {
        request_id: client.request_id(),
        resource: Some(resource.to_proto()),
        ..Default::default()
    };
    let what = format!("turn {key} {position}");
    let index = rpc!(client.settle(what), resources.apply_resource(message)).await?.index;
    let data = serde_json::json!({ "name": key.name.as_str(), "enabled": enabled, "index": index });
    session.finish(&Page::line(data, format!("{key} is {position} (index {index})")))
}

async fn set_switches(SetArgs { positions, reason }: SetArgs, session: &Session) -> Outcome {
    let names = |enabled: bool| -> Vec<String> {
        positions
            .iter()
            .filter(|one| one.enabled == enabled)
            .map(|one| one.name.to_string())
            .collect()
    };
    let client = session.client()?;
    let message = pb::SetSwitchesRequest {
        request_id: client.request_id(),
        on: names(true),
        off: names(false),
        reason,
        ..Default::default()
    };
    let index = rpc!(client.settle("set the safety switches"), resources.set_switches(message))
        .await?
        .index;
    let describe = |one: &SwitchPosition| {
        format!("switch {} is {}", one.name, if one.enabled { "on" } else { "off" })
    };
    let text = positions.iter().map(describe).collect::<Vec<_>>().join(", ");
    let data = serde_json::json!({ "on": names(true), "off": names(false), "index": index });
    session.finish(&Page::line(data, format!("{text} (index {index})")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_approval_names_the_family_that_has_moved_alone() {
        let text = |separate: Option<pb::AddressFamily>, to: &str| {
            let family = separate.map(|it| pb::FamilyAnswer {
                family: it as i32,
                pool: Some("us".to_owned()),
                ..Default::default()
            });
            let line =
                pb::ServiceLine { active: Some("eu".to_owned()), family, ..Default::default() };
            approved("shop", to, &line)
        };
        let (ipv4, ipv6) = (Some(pb::AddressFamily::Ipv4), Some(pb::AddressFamily::Ipv6));
        assert_eq!(text(ipv6, "us"), "approved the move of shop to pool us for IPv6 clients");
        assert_eq!(text(ipv4, "eu"), "approved the move of shop to pool eu for IPv6 clients");
        assert_eq!(text(ipv6, "eu"), "approved the move of shop to pool eu for IPv4 clients");
        assert_eq!(text(ipv6, "ap"), "approved the move of shop to pool ap");
        assert_eq!(text(None, "eu"), "approved the move of shop to pool eu");
    }
}
