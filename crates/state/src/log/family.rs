//! Families of commands: people declare and order, agents report, and the group keeps itself going.

use crate::access::credentials::CredentialChange;
use crate::access::sealing::SealingChange;
use crate::log::command::Command;
use crate::regions::registry::{RegionChange, ZoneMove};

/// Family of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommandFamily {
    /// Changes what is declared: zones, services, endpoints, keys and resources.
    Declare,
    /// Gives an order, acknowledges an alert, or writes into an incident.
    Order,
    /// Changes members, settings or the logic version.
    Group,
    /// Records what agents and programs outside see.
    Observe,
    /// Keeps the group going, such as a new term or the time.
    Upkeep,
}

impl CommandFamily {
    /// Returns `true` if people or programs change something with such commands.
    pub fn is_mutation(self) -> bool {
        matches!(self, Self::Declare | Self::Order | Self::Group)
    }
}

impl Command {
    /// Returns the family of the command.
    pub fn family(&self) -> CommandFamily {
        match self {
            Self::ChangeSealing(SealingChange::Hold { .. })
            | Self::ChangeCredentials(CredentialChange::Observe { .. }) => CommandFamily::Observe,
            Self::ChangeSealing(_) | Self::ChangeAccess(_) | Self::Inherit(_) => {
                CommandFamily::Group
            }
            Self::ChangeRegion(RegionChange::NoteVoters { .. })
            | Self::MoveZone(ZoneMove::Acquire { .. } | ZoneMove::Learn { .. }) => {
                CommandFamily::Upkeep
            }
            Self::ChangeRegion(_) | Self::MoveZone(_) => CommandFamily::Group,
            Self::Noted { .. }
            | Self::SettleChange { .. }
            | Self::ReleaseResource { .. }
            | Self::SetSwitches { .. }
            | Self::ApplyResource { .. }
            | Self::DeleteResource { .. }
            | Self::ApplyZone { .. }
            | Self::PatchZone { .. }
            | Self::DeleteZone { .. }
            | Self::ApplyTsigKey { .. }
            | Self::RemoveTsigKey { .. }
            | Self::UpdateZone(_)
            | Self::ChangeSigning { .. }
            | Self::ApplyService { .. }
            | Self::DeleteService { .. }
            | Self::RegisterEndpoint { .. }
            | Self::RegisterLeased(_)
            | Self::DeregisterEndpoint { .. } => CommandFamily::Declare,
            Self::SetOverride { .. }
            | Self::ClearOverride { .. }
            | Self::DecideApproval { .. }
            | Self::Pause { .. }
            | Self::Resume { .. }
            | Self::ResumeMonitoring { .. }
            | Self::SetPause { .. }
            | Self::EndPause { .. }
            | Self::Steer { .. }
            | Self::AcknowledgeAlert { .. }
            | Self::OpenIncident(_)
            | Self::StartRun(_)
            | Self::ChangeRun { .. }
            | Self::TestHook(_)
            | Self::ChangeDrill(_)
            | Self::ChangeIncident { .. }
            | Self::ReportChange(_) => CommandFamily::Order,
            Self::AdmitAgent { .. }
            | Self::RemoveAgent { .. }
            | Self::RequestMembership(_)
            | Self::ChangeRetention { .. }
            | Self::ChangeCredentials(_)
            | Self::ChangeSettings(_)
            | Self::RaiseLogicVersion { .. }
            | Self::RecoverGroup { .. } => CommandFamily::Group,
            Self::RecordObservations(_)
            | Self::RecordHeartbeats { .. }
            | Self::AcknowledgeWithdrawals { .. }
            | Self::ReleaseAuthorization { .. }
            | Self::RecordConvergence { .. }
            | Self::RecordDelivery(_)
            | Self::RecordDrillSight { .. }
            | Self::RecordZoneCopy { .. }
            | Self::RecordZoneSource { .. }
            | Self::ReportConditions { .. }
            | Self::RecordAddresses { .. }
            | Self::DeclareRoles { .. }
            | Self::DeclareDnsAddresses { .. }
            | Self::RecordEvents { .. }
            | Self::ReplaySpool(_)
            | Self::ReportBackup { .. }
            | Self::ReportHeadroom { .. }
            | Self::RenewLease { .. }
            | Self::RecordSeen { .. }
            | Self::ReportAlerts { .. } => CommandFamily::Observe,
            Self::SilenceObserver { .. }
            | Self::BeginTerm { .. }
            | Self::ExpireLeases { .. }
            | Self::ReportRetention(_)
            | Self::CheckRight(_)
            | Self::Attest(_)
            | Self::RecordAcceptance
            | Self::ChangeOutbox { .. }
            | Self::ChangeCall { .. }
            | Self::ChangeGuardCall { .. }
            | Self::RecordPlan { .. }
            | Self::KeepWatch
            | Self::AdvanceTime => CommandFamily::Upkeep,
        }
    }
}
