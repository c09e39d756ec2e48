//! `holdfast service approve|unplace` and `holdfast switch …`: what people do about moves that are held.

use holdfast_core::resource::{Resource, ResourceSpec, SafetySwitch};
use holdfast_core::{PoolName, ResourceName, ServiceId};
use holdfast_wire::Convert as _;
use holdfast_wire::pb::v1 as pb;

use crate::client::{overrides, resources};
use crate::exit::Exit;
use crate::output::{Page, json};
use crate::session::{Outcome, Session};

/// The safety rules that a command overrides.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct Overriding {
    /// Go on although this safety rule refuses, which the audit log records; repeatable.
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
    /// Pool to which the held move leads, which `holdfast explain` shows.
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
    /// Reason for ending the placement, recorded in the audit log.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new(), value_name = "TEXT")]
    reason: String,
}

/// Commands of `switch`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum SwitchArgs {
    /// Turn a switch on, and create it if there is none.
    On(TurnArgs),
    /// Turn a switch off, so that its safety rules refuse every move.
    Off(TurnArgs),
}

/// Arguments of `switch on` and `switch off`.
#[derive(Debug, clap::Args)]
pub(crate) struct TurnArgs {
    /// Name of the switch, which `holdfast list switches` shows.
    name: ResourceName,
    /// Reason for the new position, recorded in the audit log.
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
    let answer = client.call(format!("approve the move of service {service}"), async |channel| {
        overrides(channel).approve_move(client.request(message.clone())).await
    });
    let answer = answer.await?.value;
    let text = format!("{service} moves to pool {to} (index {})", answer.index);
    session.out.page(&Page::line(json::of(&answer), text))?;
    Ok(Exit::Success)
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
    let answer = client.call(format!("end the placement of service {service}"), async |channel| {
        overrides(channel).end_placement(client.request(message.clone())).await
    });
    let answer = answer.await?.value;
    let text = format!("{service} follows its declaration again (index {})", answer.index);
    session.out.page(&Page::line(json::of(&answer), text))?;
    Ok(Exit::Success)
}

/// Turns a switch on or off.
pub(crate) async fn switch(args: SwitchArgs, session: &Session) -> Outcome {
    let (enabled, position, TurnArgs { name, reason }) = match args {
        SwitchArgs::On(args) => (true, "on", args),
        SwitchArgs::Off(args) => (false, "off", args),
    };
    let resource = Resource { name, spec: ResourceSpec::Switch(SafetySwitch { enabled, reason }) };
    let (key, client) = (resource.key(), session.client()?);
    if !enabled {
        // A misspelt name would turn a new switch off, and leave the meant one on.
        super::resources::stored(&client, &key, false).await?;
    }
    let message = pb::ApplyResourceRequest {
        request_id: client.request_id(),
        resource: Some(resource.to_proto()),
        ..Default::default()
    };
    let answer = client.settle(format!("turn {key} {position}"), async |channel| {
        resources(channel).apply_resource(client.request(message.clone())).await
    });
    let index = answer.await?.value.index;
    let data = serde_json::json!({ "name": key.name.as_str(), "enabled": enabled, "index": index });
    session.out.page(&Page::line(data, format!("{key} is {position} (index {index})")))?;
    Ok(Exit::Success)
}
