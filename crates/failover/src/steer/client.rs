//! The client for whom an answer is made: its network, its place, and a turn for choices by chance.
//!
//! The network is the client's subnet that a resolver sent (RFC 7871), or the source of the
//! question. The place comes from a database, or is unknown. This module does not know which.

use core::net::{IpAddr, Ipv4Addr};

use holdfast_types::spec::Code;
use holdfast_types::spec::place::{bits, mask};

/// Known place of a client's network.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Place {
    /// Code of the continent, such as `EU`.
    pub continent: Option<Code>,
    /// Code of the country (ISO 3166-1), such as `DE`.
    pub country: Option<Code>,
    /// Code of the largest subdivision (ISO 3166-2 without the country), such as `BE`.
    pub subdivision: Option<Code>,
    /// Latitude (north) and longitude (east) in hundredths of a degree.
    pub coordinates: Option<(i16, i16)>,
    /// Number of the autonomous system.
    pub asn: Option<u32>,
    /// Length of the prefix around the client for which all this holds.
    pub length: u8,
}

/// The client for whom an answer is made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Client {
    /// Number that decides choices by chance; equal turns give equal answers.
    pub turn: u32,
    /// Address of the client, of which `length` bits are known.
    pub address: IpAddr,
    /// Number of known address bits; 0 asks for an answer that suits every client.
    pub length: u8,
    /// Place of the client; `None` if no database is in use.
    pub place: Option<Place>,
}

impl Client {
    /// Returns a client of which nothing is known.
    pub const fn anybody(turn: u32) -> Self {
        Self { turn, address: IpAddr::V4(Ipv4Addr::UNSPECIFIED), length: 0, place: None }
    }

    /// Returns the client with this address.
    pub const fn at(address: IpAddr, turn: u32) -> Self {
        let length = if address.is_ipv4() { 32 } else { 128 };
        Self { turn, address, length, place: None }
    }

    /// Returns the first known address bits, and their number.
    ///
    /// It is at most `most`, or `most_v4` for an IPv4 address.
    pub(super) fn network(&self, most_v4: u8, most: u8) -> (u128, u8) {
        let length = self.length.min(if self.address.is_ipv4() { most_v4 } else { most });
        (mask(bits(self.address), length), length)
    }
}
