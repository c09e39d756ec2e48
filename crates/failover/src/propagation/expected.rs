//! Derives the expected answers of name servers and resolvers from a view.

use alloc::string::{String, ToString};

use holdfast_types::name::DnsName;
use holdfast_types::spec::RecordData;
use holdfast_types::time::Timestamp;

use crate::input::FailoverView;
use crate::propagation::{Expected, QueryType};

impl Expected {
    /// Returns the expected answer for a name; `None` if the name is not ours.
    pub fn of(view: &dyn FailoverView, name: &DnsName, asked: QueryType) -> Option<Self> {
        let here = view.answers().names.get(name)?;
        let sets = here.sets.all();
        let records = sets.iter().flat_map(|set| &set.records);
        let allowed = records.filter_map(|(data, _)| text_of(data, asked)).collect();
        let told = sets.iter().map(|set| set.ttl).max().unwrap_or_default();
        let status = here.service.as_ref().and_then(|id| view.services().get(id));
        let (longest, over_at) = match status {
            Some(status) => (
                told.max(status.spec.dns.ttl),
                (status.selected_at + status.ttl.served).max(status.ttl.forgotten_at),
            ),
            None => (told, Timestamp(0)),
        };
        Some(Self { allowed, refused: here.refused, longest, over_at })
    }
}

/// Returns data as text if it answers the query; a CNAME answers every type.
fn text_of(data: &RecordData, asked: QueryType) -> Option<String> {
    match (data, asked) {
        (RecordData::A(ip), QueryType::A) => Some(ip.to_string()),
        (RecordData::Aaaa(ip), QueryType::Aaaa) => Some(ip.to_string()),
        (RecordData::Cname(name), _) => Some(name.to_string()),
        _ => None,
    }
}
