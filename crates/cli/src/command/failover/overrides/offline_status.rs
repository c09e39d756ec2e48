//! Shows the offline overrides that agents apply locally.

use futures_util::future::join_all;
pub(crate) use holdfast_client::reads::get_offline_overrides as state_of;
use holdfast_failover::overrides::with_ticket;
pub(crate) use holdfast_present::notices::offline_overrides as warnings;
use holdfast_types::ServiceId;
use serde_json::json;

use super::deliver::Agents;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize;
use crate::output::{Page, Table, json};
use crate::session::{Outcome, Session};

/// Lists the orders of all agents.
pub(super) async fn list(only: Option<&ServiceId>, session: &Session) -> Outcome {
    let agents = Agents::find(&session.client()?).await?;
    let asked = agents.each.into_iter().map(|(name, client)| async move {
        match client {
            Ok(client) => (name, state_of(&client).await),
            Err(failure) => (name, Err(failure)),
        }
    });
    let answers = join_all(asked).await;
    if !answers.iter().any(|(_, state)| state.is_ok()) {
        let failure = answers.into_iter().filter_map(|(_, state)| state.err());
        let failure = failure.min_by_key(|failure| failure.exit() == Exit::Unavailable);
        return Err(failure.unwrap_or_else(|| Failure::error("no agent responded")));
    }
    let mut table =
        Table::new(["AGENT", "SERVICE", "OVERRIDE=order", "BY", "LEFT", "REASON"]).wide(["KEY"]);
    let (mut states, mut silent, only) = (Vec::new(), Vec::new(), only.map(ToString::to_string));
    for (name, state) in answers {
        let Ok(mut state) = state else {
            silent.push(name);
            continue;
        };
        state.orders.retain(|one| {
            only.is_none() || one.order.as_ref().map(|order| &order.service) == only.as_ref()
        });
        for one in &state.orders {
            let order = one.order.clone().unwrap_or_default();
            table.row([
                name.as_str().into(),
                order.service.as_str().into(),
                humanize::order(order.order.as_ref()).into(),
                one.by.as_str().into(),
                humanize::duration(one.left_ms).into(),
                with_ticket(&order.reason, &order.ticket).into(),
                one.key.as_str().into(),
            ]);
        }
        states.push(json::of(&state));
    }
    let page = Page::new(json!({ "agents": states, "silent": silent }));
    let page = page
        .warnings(silent.iter().map(|name| format!("{name} did not report its offline overrides")));
    session.finish(&page.table_or_placeholder(table, "no active offline overrides"))
}
