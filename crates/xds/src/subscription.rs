//! What one client gets of one type of resource.
//!
//! Invariants:
//! - One response at most awaits its ACK. Changes meanwhile only mark names as due, so a slow
//!   client gets the newest state and costs no queue.
//! - Endpoints are held back while the client's version is ahead in the service's group.
//! - A resource is removed only if the agent is [certain](Subscription::is_certain).
//! - Only changes are sent, so a rejected response is not repeated. The exception is an Envoy that
//!   [asks again](Subscription::resend_assignments_if_warming).

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;

use bytes::Bytes;
use holdfast_types::{GroupId, ServiceId};
use prost::Message as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

use crate::Client;
use crate::catalog::{Catalog, Entry};
use crate::messages::{DiscoveryRequest, DiscoveryResponse};
use crate::problems::{Problem, Unserved, quoted};
use crate::resources::{self, Kind};
use crate::version::Version;

/// The most names in one request.
pub(crate) const MAX_NAMES: usize = 10_000;
/// The most assignments in one response.
const MAX_BATCH: usize = 100;

/// What responses are made from.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) client: &'a dyn Client,
}

impl<'a> Source<'a> {
    /// Errors: the client may not read the service, or this agent does not know it.
    fn entry(self, id: &ServiceId) -> Result<&'a Entry, Unserved> {
        if !self.client.may_read(id) {
            return Err(Unserved::Forbidden);
        }
        self.catalog.services.get(id).map(|entry| &**entry).ok_or(Unserved::Unknown)
    }

    /// Errors: why the service has no listener and no cluster.
    fn check_listed(self, id: &ServiceId) -> Result<(), Unserved> {
        if self.entry(id)?.is_exclusive { Err(Unserved::Exclusive) } else { Ok(()) }
    }
}

fn digest(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// The state of one type on one stream.
#[derive(Debug)]
pub(crate) struct Subscription {
    kind: Kind,
    /// Envoy uses no new or edited cluster until it gets an assignment for it, even an empty one.
    is_envoy: bool,
    /// Services for which the client has got no endpoints, on this stream or an earlier one.
    unassigned: BTreeSet<ServiceId>,
    /// Sorted.
    names: Vec<ServiceId>,
    /// Digest of the names as they were last requested, in any order.
    requested: u64,
    /// `true` if the client wants all clusters.
    is_wildcard: bool,
    /// The share of `names` in the agent's limit.
    quota: Option<OwnedSemaphorePermit>,
    /// The latest view of which the client may have something.
    version: Version,
    /// Number of responses, which is also the nonce of the last one.
    responses: u64,
    /// Present while the last response awaits its ACK; the assignments in it.
    awaited: Option<Vec<ServiceId>>,
    /// Services whose assignment has to be sent.
    due: BTreeSet<ServiceId>,
    /// `true` if the list of listeners, routes or clusters may have changed.
    is_list_due: bool,
    /// Digest of the last list that was sent.
    listed: Option<u64>,
    /// Services whose last assignment was in a rejected response.
    rejected: BTreeSet<ServiceId>,
    /// Message of the NACK that still holds.
    rejection: Option<String>,
    unserved: BTreeMap<ServiceId, Unserved>,
    invalid_name: Option<String>,
}

impl Subscription {
    /// Starts with a stream's first request of a type, which must then be [handled](Self::handle).
    pub(crate) fn new(kind: Kind, request: &DiscoveryRequest, is_envoy: bool) -> Self {
        Self {
            kind,
            is_envoy,
            unassigned: BTreeSet::new(),
            names: Vec::new(),
            requested: 0,
            is_wildcard: kind == Kind::Cluster && request.resource_names.is_empty(),
            quota: None,
            version: Version::parse(&request.version_info),
            responses: 0,
            awaited: None,
            due: BTreeSet::new(),
            is_list_due: true,
            listed: None,
            rejected: BTreeSet::new(),
            rejection: None,
            unserved: BTreeMap::new(),
            invalid_name: None,
        }
    }

    /// Takes an ACK, a NACK or other names. Errors: there are too many names.
    pub(crate) fn handle(
        &mut self,
        request: &DiscoveryRequest,
        catalog: &Catalog,
        quota: &Arc<Semaphore>,
    ) -> Result<(), Status> {
        if request.response_nonce.parse() == Ok(self.responses)
            && let Some(sent) = self.awaited.take()
        {
            match &request.error_detail {
                Some(error) => self.note_nack(sent, &error.message),
                None => self.note_ack(&sent),
            }
        }
        let requested = request.resource_names.iter().map(digest).fold(0, u64::wrapping_add);
        if requested != self.requested {
            self.reserve(request.resource_names.len(), quota)?;
            self.subscribe(&request.resource_names, catalog);
            self.requested = requested;
        }
        Ok(())
    }

    /// Makes all assignments due if a request from Envoy is no reply to the last response.
    ///
    /// Envoy repeats its request when a cluster was edited, and does not say which one.
    pub(crate) fn resend_assignments_if_warming(&mut self, request: &DiscoveryRequest) {
        let is_reply =
            self.awaited.is_some() && request.response_nonce.parse() == Ok(self.responses);
        if self.is_envoy && self.kind == Kind::Endpoints && !is_reply {
            self.due.extend(self.names.iter().cloned());
        }
    }

    fn note_ack(&mut self, sent: &[ServiceId]) {
        for id in sent {
            self.rejected.remove(id);
        }
        self.rejection.take_if(|_| self.rejected.is_empty());
    }

    fn note_nack(&mut self, mut sent: Vec<ServiceId>, message: &str) {
        metrics::counter!(crate::NACKS, "type" => self.kind.label()).increment(1);
        self.rejection = Some(quoted(message));
        // Envoy drops the assignments after the one that it rejects, so each is now sent alone.
        let is_batch = sent.len() > 1;
        sent.retain(|id| self.has(id));
        if is_batch {
            self.due.extend(sent.iter().cloned());
        }
        self.rejected.extend(sent);
    }

    fn reserve(&mut self, names: usize, quota: &Arc<Semaphore>) -> Result<(), Status> {
        let Some(names) = u32::try_from(names).ok().filter(|_| names <= MAX_NAMES) else {
            return Err(Status::resource_exhausted(format!(
                "the request has more than {MAX_NAMES} names; limit what the client can read with \
                 a role binding"
            )));
        };
        self.quota = None;
        let full = "this agent has reached its limit of xDS subscriptions; use another agent";
        let permit = Arc::clone(quota).try_acquire_many_owned(names);
        self.quota = Some(permit.map_err(|_| Status::resource_exhausted(full))?);
        Ok(())
    }

    fn subscribe(&mut self, requested: &[Bytes], catalog: &Catalog) {
        (self.is_wildcard, self.invalid_name) = (false, None);
        let mut names = Vec::with_capacity(requested.len());
        for text in requested.iter().map(|name| String::from_utf8_lossy(name)) {
            // A response names a service in its short form, which a client would not recognize.
            match ServiceId::new(&text).ok().filter(|id| id.to_string() == text) {
                Some(id) => names.push(catalog.intern(id)),
                None if text == "*" => self.is_wildcard = self.kind == Kind::Cluster,
                None => self.invalid_name = Some(quoted(&text)),
            }
        }
        names.sort_unstable();
        names.dedup();
        let has = |id: &ServiceId| names.binary_search(id).is_ok();
        self.due.retain(has);
        self.rejected.retain(has);
        self.unassigned.retain(has);
        self.unserved.retain(|id, _| has(id));
        if self.kind == Kind::Endpoints {
            let is_new = |id: &&ServiceId| self.names.binary_search(id).is_err();
            self.due.extend(names.iter().filter(is_new).cloned());
            let is_resumed =
                self.names.is_empty() && self.responses == 0 && !self.version.is_empty();
            if !is_resumed {
                self.unassigned.extend(names.iter().filter(is_new).cloned());
            }
            self.note_ack(&[]);
        }
        // Envoy does not acknowledge a response that arrives after its last name is gone.
        self.awaited.take_if(|_| requested.is_empty());
        (self.names, self.is_list_due, self.listed) = (names, !requested.is_empty(), None);
    }

    pub(crate) fn names(&self) -> &[ServiceId] {
        &self.names
    }

    fn has(&self, id: &ServiceId) -> bool {
        self.is_wildcard || self.names.binary_search(id).is_ok()
    }

    /// Notes that the entry of a service has changed.
    pub(crate) fn note_change(&mut self, id: &ServiceId, was: Option<&Entry>, is: Option<&Entry>) {
        if !self.has(id) {
            return;
        }
        if self.kind == Kind::Endpoints {
            self.due.insert(id.clone());
        } else if was.map(|entry| entry.is_exclusive) != is.map(|entry| entry.is_exclusive) {
            self.is_list_due = true;
        }
    }

    /// Notes that the client may read other services than before.
    pub(crate) fn note_permissions(&mut self, client: &dyn Client) {
        self.is_list_due = true;
        if self.kind == Kind::Endpoints {
            let was_forbidden =
                |id: &ServiceId| self.unserved.get(id) == Some(&Unserved::Forbidden);
            let flipped = self.names.iter().filter(|id| was_forbidden(id) == client.may_read(id));
            self.due.extend(flipped.cloned());
        }
    }

    /// Returns `true` if a service that this agent lacks or forbids is really gone for the client.
    fn is_certain(&self, Source { catalog, client }: Source<'_>) -> bool {
        let state = client.agent_state();
        catalog.is_complete
            && state.has_quorum
            && !self.version.is_ahead(&catalog.version)
            && !self.version.is_after(GroupId::GLOBAL, (state.generation, state.index))
    }

    /// Returns the parts of the next response, if one is due.
    pub(crate) fn respond(&mut self, source: Source<'_>) -> Option<Vec<Bytes>> {
        if self.awaited.is_some() {
            return None;
        }
        let (sent, mut parts) = match self.kind {
            Kind::Endpoints => self.assignments(source)?,
            Kind::Cluster | Kind::Listener | Kind::Route => (Vec::new(), self.list(source)?),
        };
        metrics::counter!(crate::RESPONSES, "type" => self.kind.label()).increment(1);
        self.version.advance(&source.catalog.version);
        (self.responses, self.awaited) = (self.responses + 1, Some(sent));
        let rest = DiscoveryResponse {
            version_info: self.version.to_string(),
            resources: Vec::new(),
            type_url: self.kind.url().to_owned(),
            nonce: self.responses.to_string(),
        };
        parts.push(rest.encode_to_vec().into());
        Some(parts)
    }

    /// Returns assignments that are due. Clients keep those that a response leaves out.
    fn assignments(&mut self, source: Source<'_>) -> Option<(Vec<ServiceId>, Vec<Bytes>)> {
        if self.due.is_empty() {
            return None;
        }
        let is_certain = self.is_certain(source);
        let (mut sent, mut parts, mut settled) = (Vec::new(), Vec::new(), Vec::new());
        for id in &self.due {
            let is_alone = self.rejected.contains(id);
            if is_alone && !sent.is_empty() {
                continue;
            }
            let is_warming = self.is_envoy && self.unassigned.contains(id);
            let (part, unserved) = match source.entry(id) {
                Ok(entry) if self.version.is_ahead_in(entry.group, &source.catalog.version) => {
                    continue;
                }
                Ok(Entry { endpoints: None, .. }) => {
                    (is_warming.then(|| resources::no_endpoints(id)), Some(Unserved::Unresolved))
                }
                Ok(entry) => {
                    let dual_stack = entry.dual_stack.as_ref().filter(|_| self.is_envoy);
                    let part = dual_stack.or(entry.endpoints.as_ref()).cloned();
                    (part, entry.is_exclusive.then_some(Unserved::Exclusive))
                }
                Err(_) if !is_certain => continue,
                // A client without a version has no endpoints that would have to be removed.
                Err(why) => {
                    let is_needed = is_warming || !self.version.is_empty();
                    (is_needed.then(|| resources::no_endpoints(id)), Some(why))
                }
            };
            settled.push((id.clone(), unserved));
            let Some(part) = part else { continue };
            if unserved.is_none() {
                self.unassigned.remove(id);
            }
            sent.push(id.clone());
            parts.push(part);
            if is_alone || sent.len() == MAX_BATCH {
                break;
            }
        }
        for (id, unserved) in settled {
            self.due.remove(&id);
            match unserved {
                Some(why) => self.unserved.insert(id, why),
                None => self.unserved.remove(&id),
            };
        }
        (!sent.is_empty()).then_some((sent, parts))
    }

    /// Returns all resources if they have changed. Clients delete those that a response leaves out.
    fn list(&mut self, source: Source<'_>) -> Option<Vec<Bytes>> {
        if !self.is_list_due {
            return None;
        }
        let (catalog, is_route) = (source.catalog, self.kind == Kind::Route);
        let may_omit = !is_route && self.is_certain(source);
        // The clusters that a wildcard client has are unknown, unless it has none yet.
        let has_none = self.version.is_empty() && !catalog.services.is_empty();
        if self.is_wildcard && !may_omit && !has_none {
            return None;
        }
        self.is_list_due = !may_omit && !is_route;
        let omitted = |id: &ServiceId| Some((id.clone(), source.check_listed(id).err()?));
        self.unserved = self.names.iter().filter(|_| may_omit).filter_map(omitted).collect();
        let named = self.names.iter().filter(|id| !self.unserved.contains_key(id));
        let mut ids: BTreeSet<&ServiceId> = named.collect();
        if self.is_wildcard {
            ids.extend(catalog.services.keys().filter(|id| source.check_listed(id).is_ok()));
        }
        let listed = Some(digest(&ids));
        if std::mem::replace(&mut self.listed, listed) == listed {
            return None;
        }
        let encode = |id: &ServiceId| match (self.kind, catalog.services.get(id)) {
            (Kind::Listener, _) => resources::listener(id),
            (Kind::Route, _) => resources::route(id),
            (_, Some(entry)) => entry.cluster.clone(),
            (_, None) => resources::cluster(id),
        };
        Some(ids.into_iter().map(encode).collect())
    }

    /// Returns `true` if the client wants endpoints, and this agent has been able to send none.
    pub(crate) fn is_starved(&self) -> bool {
        self.responses == 0 && !self.due.is_empty()
    }

    /// Returns `true` if endpoints are held back because the client has a later view.
    pub(crate) fn is_ahead(&self, catalog: &Catalog) -> bool {
        !self.due.is_empty() && self.version.is_ahead(&catalog.version)
    }

    pub(crate) fn problem(&self) -> Option<Problem> {
        let rejected = self.rejection.clone().map(|message| Problem::Rejected(self.kind, message));
        let unserved = self.unserved.first_key_value();
        rejected
            .or_else(|| unserved.map(|(id, why)| Problem::Unserved(id.clone(), *why)))
            .or_else(|| self.invalid_name.clone().map(Problem::InvalidName))
    }
}
