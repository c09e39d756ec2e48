//! Reads what an annotated object or a HoldfastService asks for.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::str::FromStr;

use holdfast_failover::registration::PoolEndpoint;
use holdfast_types::hash::Hash;
use holdfast_types::spec::{Address, Endpoint};
use holdfast_types::{EndpointName, ServiceId};
use serde_json::Value;

use crate::inventory::{ANNOTATION, Inventory, Key, Kind, Object};
use crate::options::Options;

/// The annotations, and the keys of a HoldfastService beside `targetRef`.
const SETTINGS: [&str; 4] = ["service", "pool", "port", "weight"];

/// Why an object is not registered as it asks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reason {
    Invalid,
    NotAllowed,
    TargetNotFound,
    TargetUnknown,
    NoAddress,
    ServiceNotFound,
    PoolNotFound,
    Refused,
    Unavailable,
}

/// A reason with its explanation and next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Problem(pub(crate) Reason, pub(crate) String);

/// The endpoints that an object asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(crate) service: ServiceId,
    pub(crate) endpoints: Vec<PoolEndpoint>,
}

/// A weight, with an error that names its range.
struct Weight(u16);

impl FromStr for Weight {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self).map_err(|_| "write a whole number from 0 to 65535")
    }
}

/// Returns what the names of an object's endpoints start with, such as `eu-web-s1f2e3d`.
///
/// The names are the only record of which object owns an endpoint, so a restart loses nothing.
pub(crate) fn prefix(options: &Options, owner: &Key) -> String {
    let name: String = owner.name.chars().filter(char::is_ascii_alphanumeric).take(24).collect();
    format!("{}-{name}-{}{:.6}", options.cluster, letter(owner.kind), digest(owner))
}

/// Returns the prefix in the name of an endpoint, and the kind of its owner.
pub(crate) fn owner_of(name: &EndpointName) -> Option<(&str, Kind)> {
    let (prefix, _) = name.as_str().rsplit_once('-')?;
    let (_, mark) = prefix.rsplit_once('-')?;
    Some((prefix, Kind::ALL.into_iter().find(|kind| mark.starts_with(letter(*kind)))?))
}

fn letter(kind: Kind) -> char {
    char::from(kind.name().as_bytes()[0].to_ascii_lowercase())
}

fn digest(value: &impl Display) -> String {
    Hash::of(value.to_string().as_bytes()).to_string()
}

/// An object that has settings.
pub(crate) struct Owner<'a> {
    pub(crate) key: &'a Key,
    pub(crate) object: &'a Object,
}

impl<'a> Owner<'a> {
    pub(crate) fn claim(
        &self,
        options: &Options,
        inventory: &'a Inventory,
    ) -> Result<Claim, Problem> {
        let service = self.service(options)?;
        let pool = self.parsed("pool")?.unwrap_or_else(|| options.cluster.clone());
        let weight = self.parsed("weight")?.map_or(1, |Weight(weight)| weight);
        let (key, target) = self.target(inventory)?;
        let Some(addresses) = &target.addresses else {
            return Err(Problem(Reason::Invalid, format!("{key} must have the type LoadBalancer")));
        };
        let port = self.port(&key, target)?;
        if addresses.is_empty() {
            let message = format!("{key} has no address in its status; check its load balancer");
            return Err(Problem(Reason::NoAddress, message));
        }
        let prefix = prefix(options, self.key);
        let endpoint = |text: &String| {
            let invalid = |why: String| Problem(Reason::Invalid, format!("{key} at {text}: {why}"));
            let address: Address = text.parse().map_err(|why: &str| invalid(why.to_owned()))?;
            let name = EndpointName::new(&format!("{prefix}-{:.8}", digest(text)));
            let name = name.map_err(|why| invalid(why.to_string()))?;
            let endpoint = Endpoint { name, address, port, weight, probe: None };
            Ok(PoolEndpoint { pool: pool.clone(), endpoint })
        };
        let endpoints = BTreeSet::from_iter(addresses).into_iter().map(endpoint);
        Ok(Claim { service, endpoints: endpoints.collect::<Result<_, _>>()? })
    }

    fn is_resource(&self) -> bool {
        self.key.kind == Kind::HoldfastService
    }

    fn invalid(&self, setting: &str, why: impl Display) -> Problem {
        let place = if self.is_resource() { "spec." } else { ANNOTATION };
        Problem(Reason::Invalid, format!("{place}{setting}: {why}"))
    }

    fn text(&self, setting: &str) -> Option<String> {
        self.object.settings.get(setting).map(|value| match value {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        })
    }

    fn parsed<T: FromStr<Err: Display>>(&self, setting: &str) -> Result<Option<T>, Problem> {
        let parse = |text: String| {
            let wrong = |why| self.invalid(setting, format_args!("{text:.80?} is invalid: {why}"));
            text.parse().map_err(wrong)
        };
        self.text(setting).map(parse).transpose()
    }

    fn service(&self, options: &Options) -> Result<ServiceId, Problem> {
        let mut keys = self.object.settings.keys().filter(|_| !self.is_resource());
        if let Some(unknown) = keys.find(|key| !SETTINGS.contains(&key.as_str())) {
            let why = format!("there is no such annotation; use {}", SETTINGS.join(", "));
            return Err(self.invalid(unknown, why));
        }
        let missing = || self.invalid("service", "it is required; name a Holdfast service");
        let service = self.parsed("service")?.ok_or_else(missing)?;
        let namespace = &self.key.namespace;
        if options.grants.iter().any(|grant| grant.allows(namespace, &service)) {
            return Ok(service);
        }
        let message = format!(
            "namespace {namespace} may not register into service {service}; ask the controller's \
             operator to allow {namespace}={service}"
        );
        Err(Problem(Reason::NotAllowed, message))
    }

    /// Returns the object that has the addresses, which is always in the owner's namespace.
    fn target(&self, inventory: &'a Inventory) -> Result<(Key, &'a Object), Problem> {
        if !self.is_resource() {
            return Ok((self.key.clone(), self.object));
        }
        let reference = self.object.settings.get("targetRef").unwrap_or(&Value::Null);
        let kind = Kind::ALL.into_iter().find(|kind| reference["kind"] == kind.name());
        let (Some(kind), Some(name)) = (kind, reference["name"].as_str()) else {
            return Err(self.invalid("targetRef", "name a Service, an Ingress or a Gateway"));
        };
        let key = Key { kind, namespace: self.key.namespace.clone(), name: name.to_owned() };
        let Some(known) = inventory.get(&kind) else {
            let message =
                format!("{key} cannot be read; check the CRD and the controller's /readyz");
            return Err(Problem(Reason::TargetUnknown, message));
        };
        match known.get(&key) {
            Some(target) => Ok((key, target)),
            None => {
                let message = format!("{key} does not exist; create it, or correct spec.targetRef");
                Err(Problem(Reason::TargetNotFound, message))
            }
        }
    }

    /// Returns the port that the setting names or numbers, or else the target's only one.
    fn port(&self, key: &Key, target: &Object) -> Result<u16, Problem> {
        let numbers: BTreeSet<u16> = target.ports.iter().map(|(_, port)| *port).collect();
        let chosen = match self.text("port") {
            None => numbers.first().copied().filter(|_| numbers.len() == 1),
            Some(text) => {
                let named = target.ports.iter().find(|(name, _)| *name == text);
                named.map(|(_, port)| *port).or_else(|| text.parse().ok().filter(|port| *port > 0))
            }
        };
        chosen.ok_or_else(|| {
            let ports: Vec<String> =
                target.ports.iter().map(|(name, port)| format!("{name} ({port})")).collect();
            let ports = ports.join(", ");
            self.invalid("port", format_args!("give a number, or name a port of {key}: {ports}"))
        })
    }
}
