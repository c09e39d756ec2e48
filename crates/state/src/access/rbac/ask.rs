//! The right that each command needs.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use holdfast_failover::pauses::PausedPart;
use holdfast_ops::incident::ChangeReport;
use holdfast_ops::resource::{ResourceKind, RoleBinding, Verb};
use holdfast_types::id::{EndpointName, ServiceId};
use serde::{Deserialize, Serialize};

use super::{HOLDS, SILENCE};
use crate::access::elevation::AccessChange;
use crate::access::sealing::SealingChange;
use crate::audit::retention::RetentionChange;
use crate::log::command::{Actor, ActorKind, Command, Rejection};
use crate::recovery::drill::DrillChange;
use crate::recovery::run::RunChange;
use crate::resources::revision::DeclarationKey;

/// Kinds that need `order` beside `declare`.
const KINDS_REQUIRING_ORDER: [ResourceKind; 4] =
    [ResourceKind::Plan, ResourceKind::Hook, ResourceKind::SafetyRule, ResourceKind::Drill];

/// The right that a request needs: a verb, and the object that it concerns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ask {
    /// Verb of the request.
    pub verb: Verb,
    /// Object of the request, such as `service/eu/shop`; empty if any object will do.
    ///
    /// The record of a denied change adds the method: `service/eu/shop (DeleteService)`.
    pub on: String,
}

impl Ask {
    /// Creates the right to do something with the object of this kind and name.
    pub fn new(verb: Verb, kind: &str, name: impl fmt::Display) -> Self {
        Self { verb, on: format!("{kind}/{name}") }
    }

    /// Creates the right to declare or delete the object of this kind and name.
    pub fn to_declare(kind: &str, name: impl fmt::Display) -> Self {
        let verb = match kind {
            "approvalpolicy" | "role" | "binding" | "quota" | "dnsprovider" | "cluster" => {
                Verb::Administer
            }
            "tsig" => Verb::Keys,
            // Whoever deploys must not lift the freeze that refuses it.
            "maintenance" | "freeze" | "switch" | SILENCE => Verb::Order,
            _ => Verb::Declare,
        };
        Self::new(verb, kind, name)
    }

    /// Returns the second right that declarations need which call hooks, move clients or brake that.
    pub fn also(&self) -> Option<Self> {
        let (kind, _) = self.on.split_once('/')?;
        let arms = self.verb == Verb::Declare
            && KINDS_REQUIRING_ORDER.iter().any(|one| one.noun() == kind);
        arms.then(|| Self { verb: Verb::Order, on: self.on.clone() })
    }

    /// Creates the right that a person means by a verb and an object, such as `declare role/x`.
    ///
    /// For some kinds, `declare` stands for another verb. Errors: the object is not `KIND/NAME`, or
    /// there is no such kind.
    pub fn meant_by(verb: Verb, on: &str) -> Result<Self, String> {
        if on.is_empty() {
            return Ok(Self { verb, on: String::new() });
        }
        let parts = on.split_once('/').filter(|(_, name)| !name.is_empty());
        let (kind, name) = parts.ok_or("it is not KIND/NAME, such as service/shop")?;
        let kind = kind_named(kind)?;
        Ok(match verb {
            Verb::Declare => Self::to_declare(kind, name),
            _ => Self::new(verb, kind, name),
        })
    }

    /// Creates the right to place and release legal holds.
    pub(crate) fn to_hold() -> Self {
        Self { verb: Verb::Audit, on: HOLDS.into() }
    }

    pub(super) fn of_service(verb: Verb, id: &ServiceId) -> Self {
        Self::new(verb, "service", id)
    }

    /// Creates the right to say that an endpoint has stopped writing: a workload reports that of
    /// itself, and a person orders it. Errors: the actor is another workload.
    pub fn to_release(
        actor: &Actor,
        service: &ServiceId,
        endpoint: &EndpointName,
    ) -> Result<Self, Rejection> {
        match actor.kind {
            ActorKind::Workload if actor.name == endpoint.as_str() => {
                Ok(Self::of_service(Verb::Report, service))
            }
            ActorKind::Workload => Err(Rejection::Denied {
                problem: format!("workload:{} cannot speak for endpoint {endpoint}", actor.name),
                next_step: format!(
                    "use the endpoint's own certificate (`holdfast ca issue workload {endpoint}`)"
                ),
            }),
            _ => Ok(Self::of_service(Verb::Order, service)),
        }
    }

    /// Creates the right to run an endpoint's hook calls. Errors: the actor is not its workload.
    pub fn for_hook_calls(
        actor: &Actor,
        service: &ServiceId,
        endpoint: &EndpointName,
    ) -> Result<Self, Rejection> {
        if actor.kind == ActorKind::Workload {
            return Self::to_release(actor, service, endpoint);
        }
        Err(Rejection::Denied {
            problem: format!("only workload:{endpoint} can run the hook calls of that endpoint"),
            next_step: format!("use its certificate (`holdfast ca issue workload {endpoint}`)"),
        })
    }

    fn of_drill(change: &DrillChange) -> Self {
        match change {
            DrillChange::Start { drill, .. } => Self::new(Verb::Order, "drill", drill),
            // The services of the run are checked later.
            DrillChange::Abort { .. } => Self { verb: Verb::Order, on: String::new() },
            DrillChange::Sign { run, .. } => Self::new(Verb::Approve, "drill", run),
        }
    }

    /// Returns the right that a client needs for a command.
    ///
    /// `None` means that only the group itself proposes the command, or that other rules judge it.
    /// `service_of` finds the service of an override.
    pub fn of(
        command: &Command,
        service_of: impl FnOnce(holdfast_types::OverrideId) -> Option<ServiceId>,
    ) -> Option<Self> {
        use Command as C;
        use Verb::{Administer, Keys, Order, Report};
        Some(match command {
            C::ApplyZone { zone, .. } => Self::to_declare("zone", &zone.name),
            C::PatchZone { patch, .. } => Self::to_declare("zone", &patch.head.name),
            C::DeleteZone { name } => Self::to_declare("zone", name),
            C::ApplyTsigKey { name, .. } | C::RemoveTsigKey { name } => {
                Self::to_declare("tsig", name)
            }
            C::ChangeSigning { zone, .. } => Self::new(Keys, "zone", zone),
            C::ApplyService { service, .. } => Self::to_declare("service", &service.id),
            C::DeleteService { id, .. } => Self::to_declare("service", id),
            C::RegisterEndpoint { service, .. } | C::DeregisterEndpoint { service, .. } => {
                Self::of_service(Report, service)
            }
            C::SetOverride { service, .. } | C::Steer { service, .. } => {
                Self::of_service(Order, service)
            }
            C::ReleaseAuthorization { service, .. } => Self::of_service(Order, service),
            C::ClearOverride { id, .. } => Self::of_service(Order, &service_of(*id)?),
            C::SetPause { part: Some(PausedPart::Service(id)), .. }
            | C::EndPause { part: PausedPart::Service(id), .. } => Self::of_service(Order, id),
            C::Pause { .. }
            | C::Resume { .. }
            | C::ResumeMonitoring { .. }
            | C::SetPause { .. }
            | C::EndPause { .. } => Self::new(Order, "cluster", "automation"),
            C::AcknowledgeAlert { key, .. } => match key.service() {
                Some(service) => Self::of_service(Order, &service),
                None => Self::new(Order, "cluster", "alerts"),
            },
            C::TestHook(_) => Self::new(Order, "cluster", "hooks"),
            C::ChangeOutbox { .. } => Self::new(Order, "cluster", "alerts"),
            C::ChangeIncident { change, .. } if change.is_public() => {
                Self::new(Order, "cluster", "incidents")
            }
            // The services of an incident need rights of their own.
            C::OpenIncident(_) | C::ChangeIncident { .. } => {
                Self { verb: Order, on: String::new() }
            }
            C::ChangeRetention {
                change: RetentionChange::PlaceHold(_) | RetentionChange::ReleaseHold(_),
                ..
            } => Self::to_hold(),
            C::ChangeRetention { .. } => Self::new(Administer, "cluster", "retention"),
            C::ChangeDrill(change) => Self::of_drill(change),
            C::ChangeAccess(AccessChange::Lock { .. }) => Self::new(Order, "cluster", "lockdown"),
            C::ChangeAccess(_) | C::ChangeSealing(SealingChange::Hold { .. }) => return None,
            C::ChangeSealing(_) => Self::new(Keys, "cluster", "secrets"),
            C::ReportChange(ChangeReport::Begin { service: Some(service), .. }) => {
                Self::of_service(Report, service)
            }
            C::ReportChange(_) => Self { verb: Report, on: String::new() },
            C::ReportAlerts { .. } => Self::new(Report, "cluster", "alerts"),
            C::RecordEvents { slo, term: None, .. } => Self::new(Report, "slo", slo),
            C::RegisterLeased(request) => Self::of_service(Report, &request.service),
            C::RenewLease { .. } => Self { verb: Report, on: String::new() },
            C::ReportHeadroom { service, .. } | C::ChangeGuardCall { service, .. } => {
                Self::of_service(Report, service)
            }
            // Each service of the run needs a right of its own.
            C::ChangeRun { change: RunChange::Approve, .. } => {
                Self { verb: Verb::Read, on: String::new() }
            }
            C::StartRun(_) | C::ChangeRun { .. } => Self { verb: Order, on: String::new() },
            C::Noted { change, .. } => return Self::of(change, service_of),
            // Each change that they are about needs a right of its own.
            C::SettleChange { .. } | C::DecideApproval { .. } | C::SetSwitches { .. } => {
                Self { verb: Verb::Read, on: String::new() }
            }
            C::ReleaseResource { resource } => Self::of_declaration(&resource.parse().ok()?),
            C::CheckRight(ask) => ask.clone(),
            C::ApplyResource { resource, .. } => {
                Self::to_declare(resource.spec.kind().noun(), &resource.name)
            }
            C::DeleteResource { key, .. } => Self::to_declare(key.kind.noun(), &key.name),
            C::RequestMembership(_) => Self::new(Administer, "cluster", "members"),
            C::ChangeRegion(_) | C::MoveZone(_) => Self::new(Administer, "cluster", "regions"),
            C::ChangeCredentials(change) => return Self::of_credentials(change),
            C::ChangeSettings(_) => Self::new(Administer, "cluster", "settings"),
            C::RaiseLogicVersion { .. } => Self::new(Administer, "cluster", "upgrade"),
            C::UpdateZone(_)
            | C::ReportBackup { .. }
            | C::RecordDrillSight { .. }
            | C::RecordZoneCopy { .. }
            | C::RecordZoneSource { .. }
            | C::RecordObservations(_)
            | C::RecordHeartbeats { .. }
            | C::AcknowledgeWithdrawals { .. }
            | C::ExpireLeases { .. }
            | C::ReportRetention(_)
            | C::RecordConvergence { .. }
            | C::RecordDelivery(_)
            | C::SilenceObserver { .. }
            | C::AdmitAgent { .. }
            | C::RemoveAgent { .. }
            | C::BeginTerm { .. }
            | C::AdvanceTime
            | C::ReplaySpool(_)
            | C::KeepWatch
            | C::Inherit(_)
            | C::Attest(_)
            | C::RecordAcceptance
            | C::ChangeCall { .. }
            | C::ReportConditions { .. }
            | C::RecordAddresses { .. }
            | C::DeclareRoles { .. }
            | C::DeclareDnsAddresses { .. }
            | C::RecordPlan { .. }
            | C::RecordSeen { .. }
            | C::RecordEvents { term: Some(_), .. }
            | C::RecoverGroup { .. } => return None,
        })
    }

    /// Returns the right that a change of this declaration needs.
    pub(crate) fn of_declaration(key: &DeclarationKey) -> Self {
        match key {
            DeclarationKey::Zone(name) => Self::to_declare("zone", name),
            DeclarationKey::Service(id) => Self::to_declare("service", id),
            DeclarationKey::Resource(key) => Self::to_declare(key.kind.noun(), &key.name),
        }
    }
}

/// Finds the kind of object that this text names, in either case and also in the plural.
///
/// Errors: there is none.
fn kind_named(text: &str) -> Result<&'static str, String> {
    let plain = ResourceKind::ALL.iter().map(|kind| kind.noun());
    let others = plain.filter(|kind| !RoleBinding::PLACES.contains(kind));
    let known: Vec<&'static str> = RoleBinding::PLACES.into_iter().chain(others).collect();
    let wanted = text.to_ascii_lowercase();
    let is_it = |kind: &&str| matches!(wanted.strip_prefix(*kind), Some("" | "s"));
    known
        .iter()
        .copied()
        .find(is_it)
        .ok_or_else(|| format!("there is no kind {text:?}; there are {}", known.join(", ")))
}

impl fmt::Display for Ask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.on.as_str() {
            "" => write!(f, "{}", self.verb),
            on => write!(f, "{} {on}", self.verb),
        }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_types::name::DnsName;

    use super::*;

    #[test]
    fn whoever_asks_about_a_declaration_asks_for_the_right_that_its_change_needs() {
        let resource = |key: &str| Command::DeleteResource {
            key: key.parse().expect("a key"),
            if_revision: None,
        };
        let dns = |name: &str| DnsName::new(name).expect("a name");
        let id = "eu/shop".parse().expect("an id");
        for (on, change, verb) in [
            ("role/editor", resource("role/editor"), Verb::Administer),
            ("Bindings/admins", resource("binding/admins"), Verb::Administer),
            ("tsig/k.test", Command::RemoveTsigKey { name: dns("k.test") }, Verb::Keys),
            ("zone/example.test", Command::DeleteZone { name: dns("example.test") }, Verb::Declare),
            ("service/eu/shop", Command::DeleteService { id, if_revision: None }, Verb::Declare),
        ] {
            let asked = Ask::meant_by(Verb::Declare, on).expect("there is such a kind");
            assert_eq!(asked.verb, verb, "{on}");
            assert_eq!(Ask::of(&change, |_| None), Some(asked), "{on}");
        }
        let order = Ask::meant_by(Verb::Order, "service/shop").expect("there is such a kind");
        assert_eq!(order, Ask::new(Verb::Order, "service", "shop"));
        assert_eq!(Ask::meant_by(Verb::Read, "").expect("anything").on, "");
        for wrong in ["role", "role/", "ghost/x", "/x"] {
            assert!(Ask::meant_by(Verb::Declare, wrong).is_err(), "{wrong}");
        }
    }
}
