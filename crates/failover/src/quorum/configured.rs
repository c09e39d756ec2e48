//! The quorum rule of logic version 1, which counts configured observers and regions even if they
//! are silent.
//!
//! A region votes by the majority of its configured observers, and a verdict needs enough of the
//! configured regions. So a few dead agents in the wrong places end every failover, which is why
//! version 2 counts otherwise.

use super::{
    ObserverVote, Quorum, Share, Tally, Verdict, by_region, is_vetoed, needed, ruling, votes,
};
use crate::observation::ObserverState;

/// Counts the opinions of all configured observers.
pub fn tally<'a>(rule: &Quorum, voices: impl Iterator<Item = ObserverVote<'a>>) -> Tally {
    let mut regions = by_region(voices);
    for region in &mut regions {
        region.vote = if region.down * 2 > region.observers {
            ObserverState::Down
        } else if region.up * 2 > region.observers {
            ObserverState::Up
        } else {
            ObserverState::Unknown
        };
    }
    let count = u32::try_from(regions.len()).unwrap_or(u32::MAX);
    let needed = needed(rule.regions, count);
    let (up_votes, down_votes) = votes(&regions);
    let veto = is_vetoed(rule, &regions);
    let result = ruling(up_votes, down_votes, needed, veto);
    let heard = regions.iter().filter(|r| (r.up + r.down) * 2 > r.observers).count();
    let stale = u32::try_from(heard).unwrap_or(u32::MAX) < needed;
    let partial = result != Some(Verdict::Down) && down_votes > 0 && !stale;
    Tally { regions, needed, voters: Share::default(), veto, result, stale, partial }
}
