//! Keeps a controller with outdated objects from undoing the changes of its successor.
//!
//! Both use the same lease, and a controller that was paused or cut off cannot tell that its watches
//! lag. So it changes endpoints only if they are as it wrote them, or as it read them before its
//! lists began. Otherwise it forgets all objects and lists them again. Each write names the revision
//! that was read, which covers a pause between the two. The new lists begin only if it has
//! not lost the election meanwhile.

use std::collections::BTreeMap;

use holdfast_failover::registration::PoolEndpoint;
use holdfast_types::ServiceId;

#[derive(Debug, Default)]
pub(crate) struct Fence {
    /// The lease's endpoints in each service that has any, as last read or written.
    known: BTreeMap<ServiceId, Vec<PoolEndpoint>>,
    /// `true` if Holdfast may know of later objects than the inventory has.
    pub(crate) needs_lists: bool,
}

impl Fence {
    /// Records the sorted endpoints that Holdfast reports for the lease.
    pub(crate) fn read(&mut self, service: &ServiceId, endpoints: &[PoolEndpoint]) {
        if self.known.get(service).map_or(&[][..], Vec::as_slice) != endpoints {
            self.needs_lists = true;
            self.wrote(service, endpoints.to_vec());
        }
    }

    /// Records the sorted endpoints that this controller has registered.
    pub(crate) fn wrote(&mut self, service: &ServiceId, endpoints: Vec<PoolEndpoint>) {
        if endpoints.is_empty() {
            self.known.remove(service);
        } else {
            self.known.insert(service.clone(), endpoints);
        }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_types::spec::Endpoint;

    use super::*;

    fn one(port: u16) -> Vec<PoolEndpoint> {
        let (name, address) = ("e".parse().unwrap(), "192.0.2.1".parse().unwrap());
        let endpoint = Endpoint { name, address, port, weight: 1, probe: None };
        vec![PoolEndpoint { pool: "eu".parse().unwrap(), endpoint }]
    }

    #[test]
    fn each_change_by_someone_else_needs_new_lists_once() {
        let shop: ServiceId = "shop".parse().unwrap();
        let needs_lists = |fence: &mut Fence, endpoints: &[PoolEndpoint]| {
            fence.read(&shop, endpoints);
            std::mem::take(&mut fence.needs_lists)
        };
        let mut fence = Fence::default();
        assert!(!needs_lists(&mut fence, &[]));
        fence.wrote(&shop, one(80));
        assert!(!needs_lists(&mut fence, &one(80)));
        for foreign in [one(81), Vec::new(), one(80)] {
            assert!(needs_lists(&mut fence, &foreign), "{foreign:?}");
            assert!(!needs_lists(&mut fence, &foreign), "{foreign:?}");
        }
    }
}
