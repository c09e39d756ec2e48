//! Registers endpoints by dynamic updates: addresses at a service's name become endpoints of one of
//! its pools.
//!
//! ```text
//! change at a service's name ─▶ Registration (addresses of the pool) ─▶ Service ─▶ checks ─▶ stored as if registered one by one
//! ```
//!
//! An endpoint with a known address keeps its name, port, weight and verdicts, even if the same
//! update deletes and adds the address. A new endpoint is named after its address, and waits for
//! its first verdict. TTLs are those of the service. No update leaves a service without endpoints.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Write as _;
use core::net::IpAddr;

use holdfast_types::id::EndpointName;
use holdfast_types::name::DnsName;
use holdfast_types::spec::{Address, Endpoint, Kind, RecordData, Registers, Service, Zone};
use holdfast_types::zone::update::{Action, UpdateCode, ZoneUpdate};

use super::{Draft, Refused, refuse};
use crate::failover::commands::register_endpoint::registered;
use crate::log::event::Event;
use crate::pipeline::ApplyContext;
use crate::store::index::Owner;
use crate::{ServiceState, State};

/// Addresses of a service's pool while an update changes them.
pub(super) struct Registration<'a> {
    service: &'a Service,
    /// Endpoints under leases, which updates leave alone.
    leased: &'a BTreeMap<EndpointName, String>,
    registers: &'a Registers,
    addresses: BTreeSet<IpAddr>,
    /// Addresses that only other pools have.
    elsewhere: BTreeSet<IpAddr>,
}

impl<'a> Registration<'a> {
    /// Reads the present addresses of the pool. Errors: the service has no such pool.
    pub(super) fn new(state: &'a ServiceState, registers: &'a Registers) -> Refused<Self> {
        let (service, leased) = (&*state.spec, &state.leased);
        if !service.pools.iter().any(|pool| pool.name == registers.pool) {
            let problem = format!("service {} has no pool {}", service.id, registers.pool);
            return refuse(UpdateCode::Refused, problem);
        }
        let (mut addresses, mut elsewhere) = (BTreeSet::new(), BTreeSet::new());
        for (pool, endpoint) in service.endpoints() {
            if let Address::Ip(ip) = &endpoint.address {
                let of = if pool.name == registers.pool { &mut addresses } else { &mut elsewhere };
                of.insert(*ip);
            }
        }
        elsewhere.retain(|ip| !addresses.contains(ip));
        Ok(Self { service, leased, registers, addresses, elsewhere })
    }

    /// Carries out a change; removing an address that the pool lacks is ignored (RFC 2136,
    /// 3.4.2.4).
    ///
    /// Errors: the change is not about addresses, or it adds one of another pool.
    pub(super) fn change(&mut self, action: &Action) -> Refused {
        match action {
            Action::Add { data, .. } => {
                let address = self.address(data)?;
                if self.elsewhere.contains(&address) {
                    let Self {
                        service: Service { id, .. }, registers: Registers { pool, .. }, ..
                    } = self;
                    let problem =
                        format!("{address} is an endpoint of service {id} outside pool {pool}");
                    return refuse(UpdateCode::Refused, problem);
                }
                self.addresses.insert(address);
            }
            Action::Remove(data) => {
                let address = self.address(data)?;
                self.addresses.remove(&address);
            }
            Action::RemoveSet(Kind::A) => self.addresses.retain(IpAddr::is_ipv6),
            Action::RemoveSet(Kind::AAAA) => self.addresses.retain(IpAddr::is_ipv4),
            Action::RemoveSet(kind) => return self.refuse_type(*kind),
            Action::RemoveName => self.addresses.clear(),
        }
        Ok(())
    }

    fn address(&self, data: &RecordData) -> Refused<IpAddr> {
        match data {
            RecordData::A(ip) => Ok(IpAddr::V4(*ip)),
            RecordData::Aaaa(ip) => Ok(IpAddr::V6(*ip)),
            other => self.refuse_type(other.kind()),
        }
    }

    fn refuse_type<T>(&self, kind: Kind) -> Refused<T> {
        let id = &self.service.id;
        let problem = format!("updates change A and AAAA records of service {id}, not {kind}");
        refuse(UpdateCode::Refused, problem)
    }

    /// Returns the changed service, if anything changed.
    pub(super) fn into_registered(self) -> Option<Registered> {
        let Self { service, leased, registers, mut addresses, .. } = self;
        let mut after = service.clone();
        let pool = after.pools.iter_mut().find(|pool| pool.name == registers.pool)?;
        let stays = |endpoint: &mut Endpoint| match &endpoint.address {
            Address::Ip(ip) => addresses.contains(ip) || leased.contains_key(&endpoint.name),
            Address::Name(_) => true,
        };
        let gone = pool.endpoints.extract_if(.., |one| !stays(one)).map(|one| one.name).collect();
        for endpoint in &pool.endpoints {
            if let Address::Ip(ip) = &endpoint.address {
                addresses.remove(ip);
            }
        }
        let come = addresses.into_iter().map(|address| endpoint_at(address, registers.port));
        let come: Vec<Endpoint> = come.collect();
        pool.endpoints.extend(come.iter().cloned());
        Some(Registered { service: after, gone, come }).filter(|registered| registered.count() > 0)
    }
}

/// A service after an update has changed its endpoints.
pub(super) struct Registered {
    service: Service,
    gone: Vec<EndpointName>,
    come: Vec<Endpoint>,
}

impl Registered {
    /// Returns the number of endpoints that come and go.
    pub(super) fn count(&self) -> usize {
        self.gone.len() + self.come.len()
    }
}

/// Creates an endpoint that is named after its address.
fn endpoint_at(address: IpAddr, port: u16) -> Endpoint {
    let mut name = String::from("ip");
    let written = match address {
        IpAddr::V4(ip) => ip.octets().iter().try_for_each(|byte| write!(name, "-{byte}")),
        IpAddr::V6(ip) => ip.segments().iter().try_for_each(|part| write!(name, "-{part:x}")),
    };
    written.expect("a text takes what is written");
    let name: EndpointName = name.parse().expect("letters, digits and hyphens within");
    Endpoint { name, address: Address::Ip(address), port, weight: 1, probe: None }
}

impl State {
    /// Returns the service of this name, with the pool and port that a key registers there.
    pub(super) fn registered_at<'a>(
        &'a self,
        zone: &'a Zone,
        key: &DnsName,
        name: &DnsName,
    ) -> Option<(&'a ServiceState, &'a Registers)> {
        let id = self.index.names.get(name)?;
        let service = &**self.data.services.get(id)?;
        let registers = zone.registers(key, name)?;
        (service.spec.dns.name == *name).then_some((service, registers))
    }

    /// Checks that services are valid after an update, together with the records of the same
    /// update.
    pub(super) fn check_registered(
        &self,
        zone: &Zone,
        registered: &[Registered],
        draft: &Draft,
    ) -> Refused {
        let count: usize = registered.iter().map(Registered::count).sum();
        let most = ZoneUpdate::MAX_ENDPOINTS;
        if count > most {
            let problem =
                format!("at most {most} endpoints come and go with an update; send several");
            return refuse(UpdateCode::Refused, problem);
        }
        registered.iter().try_for_each(|one| self.check_one_registered(zone, one, draft))?;
        let services: Vec<&Service> = registered.iter().map(|one| &one.service).collect();
        self.check_service_quotas(&services)
            .or_else(|refusal| refuse(UpdateCode::Refused, format!("{refusal}")))
    }

    /// Checks the names of new endpoints, which must be free; the service's own name does not
    /// change.
    fn check_one_registered(&self, zone: &Zone, one: &Registered, draft: &Draft) -> Refused {
        let Registered { service, come, .. } = one;
        if service.endpoints().next().is_none() {
            let problem = format!(
                "service {} would be left without endpoints; add one in the same update, or delete the service",
                service.id
            );
            return refuse(UpdateCode::Refused, problem);
        }
        let checked = service
            .check_takes_registrations()
            .and_then(|()| service.validate_under(self.data.logic_version));
        checked.or_else(|error| refuse(UpdateCode::Refused, format!("{error}")))?;
        let arrivals = come.iter().filter_map(|new| service.endpoint(&new.name));
        let arrivals: Vec<_> = arrivals.map(|(pool, endpoint)| (&pool.name, endpoint)).collect();
        self.service(&service.id)
            .and_then(|stored| self.check_endpoint_addresses(&stored.spec, &arrivals))
            .or_else(|refusal| refuse(UpdateCode::Refused, format!("{refusal}")))?;
        self.ask_rules_of_endpoints(service)
            .or_else(|refusal| refuse(UpdateCode::Refused, format!("{refusal}")))?;
        let owner = Owner::Service(service.id.clone());
        let names = come.iter().filter_map(|new| service.dns.name.child(new.name.as_str()).ok());
        for name in names {
            self.check_name(&name, &zone.name, &owner)
                .or_else(|taken| refuse(UpdateCode::Refused, format!("{taken}")))?;
            if draft.contains_key(&name) {
                let problem = format!("{name} is an endpoint of the same update");
                return refuse(UpdateCode::Refused, problem);
            }
        }
        Ok(())
    }

    /// Stores a service whose endpoints an update changed, and records an event for each endpoint.
    pub(super) fn register_all(&mut self, work: &mut ApplyContext<'_>, left: Registered) {
        let Registered { service, gone, come } = left;
        let names: Vec<EndpointName> = come.iter().map(|endpoint| endpoint.name.clone()).collect();
        self.follow_endpoints(&service, &gone, &names);
        for endpoint in gone {
            work.emit(Some(&service.id), Event::EndpointDeregistered { endpoint });
        }
        for endpoint in &come {
            work.emit(Some(&service.id), registered(endpoint));
        }
        self.store_service(work, service);
    }
}
