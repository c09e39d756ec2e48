//! Finds the revisions that a zone's move made: they look like a deletion and a creation by an agent.
//!
//! A revision keeps no cause, and people may act with an agent's certificate. So the audit log decides.

use std::collections::BTreeMap;

use holdfast_state::audit::chain::Record;
use holdfast_state::log::event::Event;
use holdfast_state::regions::registry::{OwnershipNews, OwnershipStep};
use holdfast_wire::pb::v1 as pb;

use crate::client::Client;
use crate::command::audit;
use crate::command::resources::export;

/// Most records about zones that are read for one moment.
const MOST_RECORDS: u32 = 1000;

/// The change that each such revision was, by its number. Without its audit record, a revision is not among them.
pub(super) async fn among(
    client: &mut Client,
    all: &[pb::ListRevisionsResponse],
) -> BTreeMap<u64, String> {
    let by_agent = |one: &&pb::Revision| {
        let is_agent = |actor: &pb::Actor| actor.kind() == pb::ActorKind::Agent;
        (one.created || one.deleted) && one.actor.as_ref().is_some_and(is_agent)
    };
    let mut moves = BTreeMap::new();
    for one in all.iter().filter_map(|answer| answer.revision.as_ref()).filter(by_agent) {
        let filter = pb::AuditFilter {
            kind: "zone.*".to_owned(),
            from_ms: Some(one.at_ms),
            until_ms: Some(one.at_ms + 1),
            ..pb::AuditFilter::default()
        };
        client.renew();
        let Ok(found) = audit::list(client, filter, false, MOST_RECORDS).await else { break };
        for record in found.records {
            if let Ok(record) = export::decode::<Record>("record", Some(record))
                && let Event::Ownership(news) = &record.content.event
            {
                moves.extend(told(news).map(|text| (record.content.index, text)));
            }
        }
    }
    moves
}

fn told(news: &OwnershipNews) -> Option<String> {
    match news.step {
        OwnershipStep::ZoneAcquired => Some(format!("moved here from group {}", news.group)),
        OwnershipStep::ZoneForgotten => Some(format!("moved to group {}", news.group)),
        _ => None,
    }
}
