//! What the file of a lane holds: the lane's view, and the zones that no other file has taken over yet.
//!
//! A group forgets a zone when it learns that another has acquired it. This agent may still lack the new owner's data,
//! or not have written it. So the file keeps such a zone with its former owner epoch, as a file that lags would. After a
//! restart the [directory](super::directory) answers from it until a higher epoch arrives.
//!
//! Invariant: a zone that moves leaves a file only when another file has it at a higher owner epoch. A zone with an
//! exclusive name is not kept.

use std::sync::Arc;

use holdfast_failover::answers::Answers;
use holdfast_types::DnsName;

use super::directory::{Route, has_moved, held_at};
use super::{AnswersSource, Published};
use crate::base::names::names_within;

impl AnswersSource {
    /// The answers that the last-known-good file has to hold for a view of this lane.
    pub fn for_file(&self, view: &Published) -> Arc<Answers> {
        let (mut kept, whole) = (Arc::clone(&view.agreed), self.whole());
        let Some(joined) = whole.as_ref().and_then(|whole| whole.joined.as_ref()) else {
            return kept;
        };
        let filed = self.shared.filed.load_full();
        let routes = joined.directory.routes.iter();
        for (apex, route) in routes.filter(|(apex, _)| has_moved(&view.agreed, apex)) {
            let former = match route {
                Route::Left(left) if left.group == view.group => Some(&left.agreed),
                _ => filed.as_ref(),
            };
            if let Some(former) = former.filter(|former| self.is_needed(former, apex)) {
                put_back(Arc::make_mut(&mut kept), former, apex);
            }
        }
        kept
    }

    /// Notes what the file of this lane holds now.
    pub(crate) fn note_filed(&self, answers: Arc<Answers>) {
        self.shared.filed.store(Some(answers));
    }

    /// Tells whether these answers have a zone, and no file has it at a higher owner epoch.
    fn is_needed(&self, answers: &Answers, apex: &DnsName) -> bool {
        let Some(own) = held_at(answers, apex) else { return false };
        let filed = |group| self.of_group(group)?.shared.filed.load_full();
        self.groups().into_iter().filter_map(filed).all(|file| held_at(&file, apex) <= Some(own))
    }
}

/// Gives a zone the data and the owner that it had in `former`.
fn put_back(answers: &mut Answers, former: &Answers, apex: &DnsName) {
    let Some(zone) = former.zones.get(apex) else { return };
    let is_own = |name: &DnsName| {
        let mut above = std::iter::successors(Some(name.clone()), DnsName::parent);
        above.find(|at| former.zones.contains_key(at)).as_ref() == Some(apex)
    };
    let names = names_within(former, apex).into_iter().filter(is_own);
    let names: Vec<_> = names.filter_map(|at| Some((former.names.get(&at)?.clone(), at))).collect();
    if names.iter().any(|(data, _)| data.lease.is_some()) {
        return;
    }
    for (data, name) in names {
        answers.names.insert(name, data);
    }
    answers.zones.insert(apex.clone(), Arc::clone(zone));
    let owners = Arc::make_mut(&mut answers.owners);
    match former.owners.get(apex) {
        Some(owner) => owners.insert(apex.clone(), *owner),
        None => owners.remove(apex),
    };
}
