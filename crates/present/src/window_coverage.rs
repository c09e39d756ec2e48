//! What a maintenance window would cover of a service, for previews.

use holdfast_ops::alert::{Matchers, labels_of_endpoint};
use holdfast_types::spec::Service;

/// The part of one service that a window's matchers select.
#[derive(Debug)]
pub struct WindowCoverage<'a> {
    service: &'a Service,
    /// The names of the selected endpoints; never empty.
    pub endpoints: Vec<&'a str>,
}

impl<'a> WindowCoverage<'a> {
    /// Returns `None` if the matchers select no endpoint of the service.
    pub fn find(service: &'a Service, owner: Option<&String>, matchers: &Matchers) -> Option<Self> {
        let endpoints: Vec<&str> = service
            .endpoints()
            .filter(|place| matchers.matches(&labels_of_endpoint(service, owner, *place)))
            .map(|(_, endpoint)| endpoint.name.as_str())
            .collect();
        (!endpoints.is_empty()).then_some(Self { service, endpoints })
    }

    /// Returns `true` if a drain would leave the traffic nowhere to go.
    pub fn is_whole_service(&self) -> bool {
        self.endpoints.len() == self.service.endpoints().count()
    }

    /// Returns `true` if a drain may leave the writer in place, because there is no switchover hook.
    pub fn drain_may_leave_writer_in_place(&self) -> bool {
        self.service.is_exclusive() && self.service.switchover().is_none()
    }
}
