//! The traffic commands in a cluster below version 19, where the client plans and sends each write.

mod execute;
mod preview;

use holdfast_present::traffic::{self, Change, Situation, TrafficChangeDescription};

use super::{Args, after_old_ttl, concurrent_change_error, confirm, missing_target_error, report};
use crate::client::Client;
use crate::failure::Failure;
use crate::session::{Outcome, Session};

pub(super) async fn run(
    args: &Args,
    session: &Session,
    client: &Client,
    mut before: Situation,
) -> Outcome {
    let common = args.common();
    let mut change = plan(args, &before)?;
    if change.steps.is_empty() {
        traffic::verify(&before, &change)?;
        let nothing = TrafficChangeDescription::from_client_steps(&change, Vec::new());
        return session.finish(&report::outcome(&before, &before, &nothing, common.dry_run));
    }
    let dns = preview::dns_changes(client, &before, &change, common).await?;
    let preview = TrafficChangeDescription::from_client_steps(&change, dns);
    if common.dry_run {
        let printed = session.finish(&report::preview(&before, &preview, common.lower_ttl));
        traffic::predict(&before, &change)?;
        return printed;
    }
    confirm(session, &before, &preview, common)?;
    if common.lower_ttl {
        before = Box::pin(after_old_ttl(client, common, &before, &preview)).await?;
        change = plan(args, &before)?;
        if change.goal != preview.goal {
            return Err(concurrent_change_error(&before.spec.id, &preview));
        }
    }
    let after = execute::run(client, &before, &change, common).await?;
    let done = TrafficChangeDescription::from_client_steps(&change, preview.dns);
    session.finish(&report::outcome(&before, &after, &done, false))
}

fn plan(args: &Args, now: &Situation) -> Result<Change, Failure> {
    let scope = args.scope(&now.spec)?;
    let change = match args {
        Args::Failover(args) => traffic::failover(now, args.destination(), args.lasting),
        Args::Failback(_) => traffic::failback(now),
        Args::Drain(args) => {
            traffic::drain(now, scope.ok_or_else(missing_target_error)?, args.lasting)
        }
        Args::Undrain(_) => traffic::undrain(now, scope),
    };
    Ok(change?)
}
