//! The model of a page: plain data, which says everything that the page shows.

use std::time::Duration;

use holdfast_types::Timestamp;

/// A status page.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PublicPage {
    /// Id of the page, which readers of the JSON files know.
    pub id: String,
    /// Title of the page.
    pub title: String,
    /// URL at which people read the page.
    pub url: String,
    /// Name of the time zone in which the page shows times; UTC if it is unknown.
    pub time_zone: String,
    /// Groups of components, in the order of the page.
    pub groups: Vec<PublicGroup>,
    /// Incidents, the newest first.
    pub incidents: Vec<PageIncident>,
    /// Planned maintenance, the earliest first; what is over comes last.
    pub maintenance: Vec<PageMaintenance>,
}

/// Components under one heading.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PublicGroup {
    /// Id of the group.
    pub id: String,
    /// Heading of the group; empty for components without one.
    pub name: String,
    /// Components, in the order of the page.
    pub components: Vec<PublicComponent>,
}

/// A part of the system that the public knows by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PublicComponent {
    /// Id of the component.
    pub id: String,
    /// Name of the component.
    pub name: String,
    /// Description of the component; may be empty.
    pub description: String,
    /// Present state.
    pub state: ComponentState,
    /// Time of the last change between up, partly down and down.
    pub changed: Timestamp,
    /// Time from which outages are known.
    pub since: Timestamp,
    /// Last days, the oldest first.
    pub days: Vec<PublicDay>,
}

/// State of a component, the mildest first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ComponentState {
    /// Everything works.
    #[default]
    Operational,
    /// People work on it, as planned.
    UnderMaintenance,
    /// It works worse than usual.
    Degraded,
    /// Some clients get nothing.
    PartialOutage,
    /// No client gets anything.
    MajorOutage,
}

/// One UTC day of a component.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PublicDay {
    /// First moment of the day.
    pub begins: Timestamp,
    /// Part of the day for which outages are known.
    pub known: Duration,
    /// Time for which the component was down.
    pub down: Duration,
    /// Time for which a part of the component was down.
    pub partial: Duration,
}

/// An incident with the words that a person approved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageIncident {
    /// Id of the incident.
    pub id: String,
    /// Title of the incident.
    pub name: String,
    /// Impact on clients.
    pub impact: PublicImpact,
    /// Begin of the incident.
    pub began: Timestamp,
    /// Ids of the affected components.
    pub components: Vec<String>,
    /// Approved updates, the newest first. The page does not show an incident without any.
    pub updates: Vec<PageUpdate>,
}

/// Impact of an incident, the mildest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PublicImpact {
    /// Clients notice nothing.
    None,
    /// Clients are hindered.
    Minor,
    /// Some clients get nothing.
    Major,
    /// No client gets anything.
    Critical,
}

/// An approved update of an incident.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageUpdate {
    /// Stage that the incident had reached.
    pub stage: PublicStage,
    /// Words for the public, as plain text.
    pub text: String,
    /// Time of the update.
    pub at: Timestamp,
}

/// Stage of an incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PublicStage {
    /// People look for the cause.
    Investigating,
    /// The cause is known.
    Identified,
    /// People watch whether the repair helps.
    Monitoring,
    /// The incident is over.
    Resolved,
    /// The incident is over, and its report is published.
    Postmortem,
}

/// Planned maintenance: one interval.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageMaintenance {
    /// Id of the interval.
    pub id: String,
    /// Title of the maintenance.
    pub name: String,
    /// Words for the public, as plain text; may be empty.
    pub text: String,
    /// Time at which people announced it.
    pub announced: Timestamp,
    /// First moment of the maintenance.
    pub from: Timestamp,
    /// First moment after the maintenance.
    pub until: Timestamp,
    /// Ids of the affected components.
    pub components: Vec<String>,
}

impl PublicPage {
    /// Returns all components.
    pub(crate) fn components(&self) -> impl Iterator<Item = &PublicComponent> {
        self.groups.iter().flat_map(|group| &group.components)
    }

    /// Returns the components with these ids.
    pub(crate) fn named<'a>(
        &'a self,
        ids: &'a [String],
    ) -> impl Iterator<Item = &'a PublicComponent> {
        self.components().filter(|component| ids.contains(&component.id))
    }

    /// Returns the incidents that have something to read, the newest first.
    pub(crate) fn told(&self) -> impl Iterator<Item = (&PageIncident, &PageUpdate)> {
        let incidents = self.incidents.iter();
        let told = incidents.filter_map(|incident| Some((incident, incident.updates.first()?)));
        told.take(MOST_INCIDENTS)
    }
}

/// Most incidents that a page shows.
pub(crate) const MOST_INCIDENTS: usize = 50;
/// Most times of planned maintenance that a page shows.
pub(crate) const MOST_MAINTENANCE: usize = 50;

impl ComponentState {
    /// Returns the name of the state in the format of Statuspage.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Operational => "operational",
            Self::UnderMaintenance => "under_maintenance",
            Self::Degraded => "degraded_performance",
            Self::PartialOutage => "partial_outage",
            Self::MajorOutage => "major_outage",
        }
    }
}

impl PublicImpact {
    /// Returns the name of the impact in the format of Statuspage.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Minor => "minor",
            Self::Major => "major",
            Self::Critical => "critical",
        }
    }
}

impl PublicStage {
    /// Returns `true` if the incident is over.
    pub(crate) fn is_over(self) -> bool {
        matches!(self, Self::Resolved | Self::Postmortem)
    }

    /// Returns the stage as people read it.
    pub(crate) fn words(self) -> &'static str {
        match self {
            Self::Investigating => "Investigating",
            Self::Identified => "Identified",
            Self::Monitoring => "Monitoring",
            Self::Resolved => "Resolved",
            Self::Postmortem => "Report",
        }
    }

    /// Returns the name of the stage in the format of Statuspage.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Investigating => "investigating",
            Self::Identified => "identified",
            Self::Monitoring => "monitoring",
            Self::Resolved => "resolved",
            Self::Postmortem => "postmortem",
        }
    }
}
