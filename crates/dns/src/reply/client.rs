//! Finds the client that an answer is chosen for: the query's source, or the network in its
//! client-subnet option.
//!
//! A network of length 0 gets an answer that suits every client (RFC 7871, 7.1.2). A zone without
//! tailored answers ignores the option, and its replies have the scope 0.

use std::net::IpAddr;

use holdfast_failover::steer::Client;

use crate::base::opt::Subnet;
use crate::reply::geo::Geo;

/// The origin of a query: its source address and its client-subnet option.
#[derive(Debug, Clone, Copy)]
pub(crate) struct QueryOrigin<'a> {
    pub(crate) source: IpAddr,
    pub(crate) subnet: Option<Subnet>,
    pub(crate) geo: &'a Geo,
}

/// The facts about a client that the choice of an answer needs.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Need {
    /// The zone tailors answers to the network in the client-subnet option.
    pub(crate) subnet: bool,
    /// The choice depends on the client's location.
    pub(crate) place: bool,
}

impl QueryOrigin<'_> {
    /// The client that the answer of this turn is chosen for.
    pub(crate) fn client(&self, turn: u32, need: Need) -> Client {
        let mut client = match self.subnet.filter(|_| need.subnet) {
            Some(subnet) => Client { length: subnet.source, ..Client::at(subnet.address(), turn) },
            None => Client::at(self.source.to_canonical(), turn),
        };
        if need.place && client.length > 0 {
            client.place = self.geo.place(client.address);
        }
        client
    }

    /// The scope that the reply sends for an answer of this scope.
    pub(crate) fn sent_scope(&self, scope: u8, need: Need) -> u8 {
        if need.subnet { scope } else { 0 }
    }
}
