//! What the console asks of the cluster, in plain types. The CLI implements it with its own client and commands.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::Grafana;

/// The cluster as one operator may see and change it. Methods block; an error is the text that the CLI would print.
pub trait ConsoleSource: Send + Sync + 'static {
    /// Asks one agent how far the log has come. It is called several times a second.
    fn pulse(&self) -> Result<ClusterPulse, String>;
    /// Reads what `holdfast status` shows with these matchers, at one index of the log.
    fn summary(&self, matchers: &[&str]) -> Result<ClusterSummary, String>;
    /// Reads one service with its explanation, and with `history` the past of its endpoints.
    fn service(&self, id: &str, history: bool) -> Result<ServiceFacts, String>;
    /// Runs a command of the CLI, given by its words after `holdfast`.
    fn run(&self, words: &[String]) -> Result<Printed, String>;
    /// Returns the Grafana that pages link to, if the operator has named one.
    fn grafana(&self) -> Option<&Grafana>;
}

/// Sign of life of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterPulse {
    /// Name of the cluster.
    pub cluster: String,
    /// Name in the operator's certificate; empty if the cluster has not said it.
    pub operator: String,
    /// Last index of the log that the asked agent has applied.
    pub index: u64,
    /// Number that changes with the logs of the region groups.
    pub regions: u64,
    /// Name of each region group, and whether it answers with a quorum.
    pub region_groups: Vec<(String, bool)>,
    /// Time on this machine.
    pub now_ms: u64,
    /// Reason why answers may be old; `None` if a quorum confirms them.
    pub doubt: Option<String>,
}

/// Meaning of a word on the screen. Each has a shape as well as a colour.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shade {
    /// Something is broken.
    Bad,
    /// Something needs a look.
    Warn,
    /// Nothing in particular.
    #[default]
    Plain,
    /// All is well.
    Good,
}

impl Shade {
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Bad => "bad",
            Self::Warn => "warn",
            Self::Plain => "plain",
            Self::Good => "good",
        }
    }
}

/// Output of a command.
#[derive(Debug, Clone, Default)]
pub struct Printed {
    /// Its data, as `-o json` has it.
    pub data: Value,
    /// Its output for people.
    pub blocks: Vec<PrintedBlock>,
}

/// Part of a command's output.
#[derive(Debug, Clone)]
pub enum PrintedBlock {
    /// Lines of text.
    Text(String),
    /// Text that people must not miss.
    Warning(String),
    /// Table for people.
    Table(PrintedTable),
    /// Table that only `-o csv` prints; people get it as text.
    Rows(PrintedTable),
}

/// Rows under titles.
#[derive(Debug, Clone, Default)]
pub struct PrintedTable {
    /// Titles of the columns, in capitals.
    pub titles: Vec<String>,
    /// Cells of each row.
    pub rows: Vec<Vec<(String, Shade)>>,
}

/// Status of the cluster and all its services.
#[derive(Debug, Clone, Default)]
pub struct ClusterSummary {
    /// Name of the leader; empty if there is none.
    pub leader: String,
    /// Number of voters that may still fail before changes stop; `None` if no leader says it.
    pub margin: Option<i64>,
    /// Number of voters.
    pub voters: usize,
    /// Number of alerts that nobody has acknowledged.
    pub alerts: u32,
    /// Number of open incidents.
    pub incidents: u32,
    /// Whether all automatic moves are paused.
    pub is_paused: bool,
    /// Number of paused regions and services.
    pub pauses: usize,
    /// Warnings of `holdfast status`.
    pub warnings: Vec<String>,
    /// All services that match.
    pub services: Vec<ServiceRow>,
    /// All journeys; `None` if none is declared.
    pub journeys: Option<PrintedTable>,
}

/// Status of a service in one line.
#[derive(Debug, Clone, Default)]
pub struct ServiceRow {
    /// Id of the service.
    pub id: String,
    /// Name that clients resolve.
    pub dns_name: String,
    /// State, such as `degraded`.
    pub state: &'static str,
    /// Meaning of the state.
    pub shade: Shade,
    /// Tier, if it has one.
    pub tier: Option<u32>,
    /// Its team, or else the set of manifests that declares it; empty without both.
    pub owner: String,
    /// Pool in charge, or else the policy.
    pub active: String,
    /// Numbers of the endpoints that are up, and of all.
    pub up: (u32, u32),
    /// Time of the last change of the answer.
    pub selected_at_ms: u64,
    /// Brakes, orders and doubts.
    pub notes: String,
}

/// One service, and why it is answered as it is.
#[derive(Debug, Clone, Default)]
pub struct ServiceFacts {
    /// Name that clients resolve.
    pub dns_name: String,
    /// First sentence of the explanation.
    pub headline: String,
    /// Pool in charge, for `failover`.
    pub active: Option<String>,
    /// Whether queries get SERVFAIL.
    pub is_refused: bool,
    /// TTL of the answers now.
    pub ttl_ms: u64,
    /// Time of the last change of the answer.
    pub selected_at_ms: u64,
    /// Declared facts with their names, such as the owner and what a check runs.
    pub declared: Vec<(String, String)>,
    /// Names of the pools.
    pub pools: Vec<String>,
    /// Endpoints in their declared order.
    pub endpoints: Vec<EndpointFacts>,
    /// Explanation below its first sentence.
    pub reasons: Vec<ExplainedLine>,
    /// Events and commands that would change the answer.
    pub prospects: Vec<String>,
    /// Steering rules: the conditions that clients meet, and where these clients go.
    pub steering: Vec<(Vec<String>, String)>,
    /// Reason why the past is missing or shortened.
    pub gap: Option<String>,
}

/// One endpoint now and before.
#[derive(Debug, Clone, Default)]
pub struct EndpointFacts {
    /// Name of the endpoint.
    pub name: String,
    /// Name of its pool.
    pub pool: String,
    /// Address and port.
    pub address: String,
    /// Verdict now.
    pub verdict: LaneState,
    /// Whether answers hold it now.
    pub is_served: bool,
    /// Changes of its verdicts.
    pub verdicts: Vec<StateMark>,
    /// Times at which it entered (up) and left (down) the answers.
    pub served: Vec<StateMark>,
    /// Votes of each region of observers.
    pub regions: BTreeMap<String, Vec<StateMark>>,
}

/// State of an endpoint, the worst first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum LaneState {
    /// It fails.
    Down,
    /// Nobody can say.
    #[default]
    Unknown,
    /// It works.
    Up,
}

/// State under one check from a moment on. Of two marks of one moment, the later in the list counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateMark {
    /// Begin of the state.
    pub at_ms: u64,
    /// Name of the check.
    pub check: String,
    /// The state.
    pub state: LaneState,
}

/// Sentence of an explanation.
#[derive(Debug, Clone, Default)]
pub struct ExplainedLine {
    /// Number of sentences that it rests under, the headline aside.
    pub depth: usize,
    /// The sentence.
    pub text: String,
    /// Meaning of its outcome.
    pub shade: Shade,
}

impl ExplainedLine {
    /// Returns its first two words, such as `endpoint eu-1`. They stay while the rest changes.
    pub(crate) fn subject(&self) -> String {
        self.text.split(' ').take(2).collect::<Vec<_>>().join(" ")
    }
}
