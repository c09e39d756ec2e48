//! Limits on the cost of declared matchers, which every replica evaluates inside `apply`.

use alloc::format;

use holdfast_types::spec::{SpecError, spec_error};

use super::{ResourceKind, ResourceSpec};
use crate::alert::Matchers;

/// Highest cost of all matchers of a declaration.
const MOST_DECLARATION_COST: usize = 40_000;

impl ResourceKind {
    /// Highest cost of the matchers of all declarations of one kind.
    ///
    /// Each kind has its own budget, so that silences cannot crowd out safety rules.
    pub const MOST_KIND_COST: usize = 200_000;
}

impl ResourceSpec {
    /// Returns the cost of all matchers, without compiling them.
    pub fn cost(&self) -> usize {
        let lists = self.plain().matchers().into_iter();
        lists.map(|(_, list)| Matchers::cost(list)).fold(0, usize::saturating_add)
    }

    /// Checks the cost of each pattern, each list and the whole. Errors: the exceeded limit.
    pub fn check_cost(&self) -> Result<(), SpecError> {
        for (field, list) in self.plain().matchers() {
            Matchers::check_cost(list).map_err(|problem| spec_error(field, problem))?;
        }
        let cost = self.cost();
        if cost <= MOST_DECLARATION_COST {
            return Ok(());
        }
        let problem = format!(
            "all matchers of the declaration cost {cost}, and the limit is \
             {MOST_DECLARATION_COST}; use fewer or shorter patterns, or split the declaration"
        );
        Err(spec_error("matchers", problem))
    }
}
