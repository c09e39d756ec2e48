//! Encodes the four resources of a service, which all have the service's name.
//!
//! Only the endpoints depend on a decision. The other three follow from the name alone, so they are
//! never out of date and reveal nothing. Each is encoded as one `resources` field of a response, and
//! a response is the concatenation of such fields.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;
use holdfast_failover::serving::Serving;
use holdfast_types::ServiceId;
use prost::Message;

use crate::dual_stack::FallbackAddresses;
use crate::messages as pb;

/// `ApiVersion.V3`.
const V3: i32 = 2;
/// `Cluster.DiscoveryType.EDS`.
const EDS: i32 = 3;
const CONNECTION_MANAGER: &str = "type.googleapis.com/envoy.extensions.filters.network.\
                                  http_connection_manager.v3.HttpConnectionManager";
const ROUTER: &str = "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router";

/// A type of resource, in the order in which xDS wants updates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Cluster,
    Endpoints,
    Listener,
    Route,
}

impl Kind {
    /// Returns `None` for a type that Holdfast does not serve.
    pub(crate) fn of(url: &str) -> Option<Self> {
        let all = [Self::Cluster, Self::Endpoints, Self::Listener, Self::Route];
        all.into_iter().find(|kind| kind.url() == url)
    }

    pub(crate) fn url(self) -> &'static str {
        match self {
            Self::Cluster => "type.googleapis.com/envoy.config.cluster.v3.Cluster",
            Self::Endpoints => "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
            Self::Listener => "type.googleapis.com/envoy.config.listener.v3.Listener",
            Self::Route => "type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
        }
    }

    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Cluster => "CDS",
            Self::Endpoints => "EDS",
            Self::Listener => "LDS",
            Self::Route => "RDS",
        }
    }
}

fn any(url: &str, message: &impl Message) -> pb::Any {
    pb::Any { type_url: url.to_owned(), value: message.encode_to_vec() }
}

fn field(kind: Kind, message: &impl Message) -> Bytes {
    let resources = vec![any(kind.url(), message)];
    pb::DiscoveryResponse { resources, ..Default::default() }.encode_to_vec().into()
}

fn same_stream() -> pb::ConfigSource {
    pb::ConfigSource { ads: Some(pb::Empty {}), resource_api_version: V3 }
}

/// Encodes the API listener with which a gRPC channel starts.
pub(crate) fn listener(id: &ServiceId) -> Bytes {
    let name = id.to_string();
    let router = Some(any(ROUTER, &pb::Empty {}));
    let manager = pb::HttpConnectionManager {
        stat_prefix: name.clone(),
        rds: Some(pb::Rds { config_source: Some(same_stream()), route_config_name: name.clone() }),
        http_filters: vec![pb::HttpFilter { name: "router".into(), typed_config: router }],
    };
    let api_listener = pb::ApiListener { api_listener: Some(any(CONNECTION_MANAGER, &manager)) };
    field(Kind::Listener, &pb::Listener { name, api_listener: Some(api_listener) })
}

/// Encodes a route of all requests to the service's cluster.
pub(crate) fn route(id: &ServiceId) -> Bytes {
    let name = id.to_string();
    let route = pb::Route {
        r#match: Some(pb::RouteMatch { prefix: "/".into() }),
        route: Some(pb::RouteAction { cluster: name.clone() }),
    };
    let host =
        pb::VirtualHost { name: name.clone(), domains: vec!["*".into()], routes: vec![route] };
    field(Kind::Route, &pb::RouteConfiguration { name, virtual_hosts: vec![host] })
}

/// Encodes a cluster without panic mode, which follows the weights of localities at once.
pub(crate) fn cluster(id: &ServiceId) -> Bytes {
    let cluster = pb::Cluster {
        name: id.to_string(),
        r#type: EDS,
        eds_cluster_config: Some(pb::EdsClusterConfig { eds_config: Some(same_stream()) }),
        common_lb_config: Some(pb::CommonLbConfig {
            healthy_panic_threshold: Some(pb::Empty {}),
            locality_weighted_lb_config: Some(pb::Empty {}),
            update_merge_window: Some(pb::Empty {}),
        }),
    };
    field(Kind::Cluster, &cluster)
}

/// Encodes an assignment without endpoints, at which clients fail requests.
pub(crate) fn no_endpoints(id: &ServiceId) -> Bytes {
    assignment(id, Vec::new())
}

/// Encodes the served endpoints; `None` if some are served and none has an address yet.
///
/// Each endpoint is a locality of its own, because gRPC ignores weights within a locality.
pub(crate) fn endpoints(
    id: &ServiceId,
    serving: &Serving,
    mut fallbacks: FallbackAddresses<'_>,
) -> Option<Bytes> {
    // Clients reject weights whose sum exceeds 32 bits.
    let total: u64 = serving.served().map(|(_, endpoint)| u64::from(endpoint.weight)).sum();
    let divisor = u32::try_from((total >> 31) + 1).unwrap_or(u32::MAX);
    let mut localities: Vec<pb::LocalityLbEndpoints> = Vec::new();
    // gRPC rejects an address that appears twice, so the first locality with it gets both shares.
    let mut places: BTreeMap<SocketAddr, usize> = BTreeMap::new();
    for (pool, endpoint) in serving.served() {
        let weight = endpoint.weight.div_ceil(divisor);
        let addresses = endpoint.ips().iter().map(|ip| SocketAddr::new(*ip, endpoint.port));
        let (known, new): (Vec<_>, Vec<_>) = addresses.partition(|one| places.contains_key(one));
        if !new.is_empty() {
            places.extend(new.iter().map(|address| (*address, localities.len())));
            // Envoy keeps the old fallback of a known address unless its locality changes.
            let mut sub_zone = vec![endpoint.name.to_string()];
            let mut lb_endpoints = Vec::new();
            for address in new {
                let fallback = fallbacks.choose_fallback(address, pool, endpoint);
                sub_zone.extend(fallback.as_ref().map(ToString::to_string));
                lb_endpoints.push(lb_endpoint(address, fallback));
            }
            localities.push(pb::LocalityLbEndpoints {
                locality: Some(pb::Locality {
                    region: pool.region.as_ref().map(ToString::to_string).unwrap_or_default(),
                    zone: pool.name.to_string(),
                    sub_zone: sub_zone.join(","),
                }),
                lb_endpoints,
                load_balancing_weight: Some(weight),
            });
        } else if let Some(address) = known.first() {
            *localities[places[address]].load_balancing_weight.get_or_insert(0) += weight;
        }
    }
    (total == 0 || !localities.is_empty()).then(|| assignment(id, localities))
}

fn assignment(id: &ServiceId, endpoints: Vec<pb::LocalityLbEndpoints>) -> Bytes {
    field(Kind::Endpoints, &pb::ClusterLoadAssignment { cluster_name: id.to_string(), endpoints })
}

fn lb_endpoint(address: SocketAddr, fallback: Option<SocketAddr>) -> pb::LbEndpoint {
    let additional = fallback.map(|it| pb::AdditionalAddress { address: Some(encode_address(it)) });
    let endpoint = pb::Endpoint {
        address: Some(encode_address(address)),
        additional_addresses: additional.into_iter().collect(),
    };
    pb::LbEndpoint { endpoint: Some(endpoint) }
}

fn encode_address(address: SocketAddr) -> pb::Address {
    let port_value = Some(address.port().into());
    let socket_address = Some(pb::SocketAddress { address: address.ip().to_string(), port_value });
    pb::Address { socket_address }
}
