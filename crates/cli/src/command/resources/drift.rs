//! `holdfast drift list | release`, and the warning for a change outside a resource's set.

pub(crate) use holdfast_apply::warnings::drift_warning as warning;
use holdfast_state::resources::revision::DeclarationKey;
use holdfast_wire::pb::v1 as pb;

use crate::client::rpc;
use crate::exit::Exit;
use crate::humanize;
use crate::output::{Cell, Page, Table, json as data};
use crate::session::{Outcome, Session};

/// Subcommands of `drift`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// List the resources that were changed by anything but their owner's `apply`.
    List {
        /// Only the resources of this set.
        #[arg(long, value_name = "NAME")]
        owner: Option<String>,
        /// Exit with code 2 if a resource has drifted.
        #[arg(long)]
        exit_code: bool,
    },
    /// Take a resource out of its set without changing it, which resolves its drift.
    Release {
        /// The resource, such as service/shop.
        #[arg(value_name = "KIND/NAME")]
        resource: DeclarationKey,
    },
}

/// Runs a subcommand.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    let client = session.client()?;
    match args {
        Args::List { owner, exit_code } => {
            let mut answer =
                rpc!(client.call("list drift"), drift.list_drift(pb::ListDriftRequest::default()))
                    .await?;
            answer.drift.retain(|one| owner.as_ref().is_none_or(|owner| *owner == one.owner));
            session.out.page(&list_page(&answer))?;
            Ok(if exit_code && !answer.drift.is_empty() { Exit::Differs } else { Exit::Success })
        }
        Args::Release { resource } => {
            let (request_id, what) = (client.request_id(), format!("release {resource}"));
            let text = format!("{resource} no longer belongs to a manifest set");
            let message =
                pb::ReleaseResourceRequest { request_id, group: 0, resource: resource.to_string() };
            let answer = rpc!(client.settle(what), drift.release_resource(message)).await?;
            session.finish(&Page::line(data::of(&answer), text))
        }
    }
}

fn list_page(answer: &pb::ListDriftResponse) -> Page {
    let mut table = Table::new(["RESOURCE", "OWNER", "BY", "AT", "CHANGED"]);
    for one in &answer.drift {
        let changed = if one.deleted { "deleted".into() } else { one.fields.join(", ") };
        table.row([
            Cell::new(&one.resource),
            Cell::new(&one.owner),
            Cell::new(&one.actor),
            Cell::new(humanize::moment(one.at_ms)),
            Cell::new(humanize::dash(&changed)),
        ]);
    }
    let page = Page::new(data::of(answer));
    page.table_or_placeholder(table, "no drift")
}
