//! Reasons for skipping a gdnsd resource.

/// Why a resource cannot become a service.
#[derive(Debug, thiserror::Error)]
pub(super) enum ResourceError {
    #[error("it has no datacenters")]
    NoDatacenters,
    #[error("it has addresses of service type down; remove them, or monitor them")]
    DownServiceType,
    #[error("service type {0} is not defined")]
    UndefinedServiceType(String),
    #[error("service type {0} is not http_status, tcp_connect or extmon")]
    UnsupportedServiceType(String),
    #[error("the plugin {0} is not converted")]
    UnsupportedPlugin(String),
    #[error("it refers to several geoip resources")]
    SeveralGeoipResources,
    #[error("it refers to another geoip resource")]
    NestedGeoipResource,
    #[error("the geoip resource has no map")]
    NoMap,
    #[error("map {0} is not defined")]
    UndefinedMap(String),
    #[error("it refers to itself, or has more than {0} datacenters")]
    TooManyDatacenters(usize),
    #[error("its dcmap lacks {0}")]
    MissingDatacenter(String),
    #[error("datacenter {0} refers to a resource that is not defined")]
    UndefinedResource(String),
    #[error("it has no addresses")]
    NoAddresses,
    #[error("it needs a primary and a secondary address")]
    IncompletePair,
    #[error("expected an address, or [ADDRESS, WEIGHT]")]
    InvalidAddress,
}
