//! Looks up the endpoints that answer only one address family, without a search for each of them.

use alloc::collections::BTreeSet;

use holdfast_types::id::EndpointName;
use holdfast_types::spec::AddressFamily;

use crate::decision::{Basis, FamilyAnswer, Served};

/// An index of a selection's [`FamilyAnswer`]. It allocates nothing if there is none.
pub(crate) struct AddressFamilyIndex<'a> {
    answer: Option<&'a FamilyAnswer>,
    endpoints: BTreeSet<&'a EndpointName>,
}

impl<'a> AddressFamilyIndex<'a> {
    pub(crate) fn new(answer: Option<&'a FamilyAnswer>) -> Self {
        let endpoints = answer.map_or_else(BTreeSet::new, |it| it.endpoints.iter().collect());
        Self { answer, endpoints }
    }

    /// Returns `true` if an endpoint answers only the separate family.
    pub(crate) fn contains(&self, endpoint: &EndpointName) -> bool {
        self.endpoints.contains(endpoint)
    }

    /// Returns `true` if an endpoint is served only because all of its family are down.
    pub(crate) fn is_served_while_down(&self, endpoint: &EndpointName) -> bool {
        self.answer.is_some_and(|it| it.basis == Basis::AllDown) && self.contains(endpoint)
    }

    /// As [`FamilyAnswer::permits`]; always `true` without a separate answer.
    pub(crate) fn permits(&self, served: &Served, family: AddressFamily) -> bool {
        self.answer.is_none_or(|it| it.permits_family(family, self.contains(&served.endpoint)))
    }
}
