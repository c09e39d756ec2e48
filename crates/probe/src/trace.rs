//! What happens in the course of one probe: the phase it is in, how long each took, and the assertions made.
//!
//! The phase is kept beside the probe's future, so that it is known when the deadline cuts the future off.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::time::Duration;

use holdfast_failover::sample::{AbstentionKind, EndpointRole, FailureKind, Phase, Sample};
use holdfast_types::CheckName;
use tokio::time::Instant;

use crate::attribution::{Step, Stop, abstained, dependency_failed, failed};
use crate::exchange::BODY_LIMIT;
use crate::redaction::Redaction;

/// How one step of a transaction went.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepTiming {
    /// Name of the step.
    pub name: String,
    /// `true` for a cleanup step.
    pub is_cleanup: bool,
    /// `pass`, `fail`, `abstain` or `skip`.
    pub finding: String,
    /// Duration of the step with its redirects.
    pub took: Duration,
}

/// One probe with all that was seen on the way: what `holdfast check run --debug` prints.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeReport {
    /// What was found.
    pub sample: Sample,
    /// The address last connected to.
    pub address: Option<SocketAddr>,
    /// Each phase with the time it took, in order; phases repeat when a redirect is followed.
    pub timings: Vec<(Phase, Duration)>,
    /// What was asserted, and what else is worth knowing, in order; at most [`ProbeReport::MAX_NOTES`].
    pub notes: Vec<String>,
    /// The steps of a transaction that were reached, in order.
    pub steps: Vec<StepTiming>,
}

impl ProbeReport {
    /// The most notes kept.
    pub const MAX_NOTES: usize = 64;
}

/// What a probe waits for. It becomes a text only where it does not come in time.
#[derive(Debug)]
pub(crate) enum Awaited {
    Connection(SocketAddr),
    /// The body of an answer with this status.
    Body(u16),
    Other(Cow<'static, str>),
}

impl From<String> for Awaited {
    fn from(what: String) -> Self {
        Self::Other(what.into())
    }
}

impl From<&'static str> for Awaited {
    fn from(what: &'static str) -> Self {
        Self::Other(what.into())
    }
}

impl std::fmt::Display for Awaited {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Connection(address) => write!(f, "connecting to {address}"),
            Self::Body(status) => write!(f, "the body of a response with status {status}"),
            Self::Other(what) => f.write_str(what),
        }
    }
}

/// The course of one probe.
#[derive(Debug)]
pub(crate) struct Trace {
    phase: Phase,
    since: Instant,
    started: Instant,
    /// Time spent on finding addresses, other servers and searches, which is not the endpoint's.
    resolving: Duration,
    waiting: Option<Awaited>,
    pub(crate) address: Option<SocketAddr>,
    pub(crate) role: Option<EndpointRole>,
    /// `true` once the probe has got past connecting to the endpoint.
    pub(crate) has_connected: bool,
    /// `true` if the last TLS handshake had a client certificate to offer.
    pub(crate) has_client_certificate: bool,
    verbose: Option<Box<Verbose>>,
    extras: Option<Box<Extras>>,
}

/// What only a report needs.
#[derive(Debug, Default)]
struct Verbose {
    timings: Vec<(Phase, Duration)>,
    notes: Vec<String>,
    steps: Vec<StepTiming>,
}

/// What a plain check does not need.
#[derive(Debug, Default)]
struct Extras {
    /// The server other than the endpoint for which the probe is waiting.
    dependency: Option<&'static str>,
    /// Time spent on such servers.
    discounted: Duration,
    /// The URL of the proxy that carries the current request.
    proxy: Option<String>,
    /// The start of the search of a long body, while the probe waits for it.
    searching_since: Option<Instant>,
    /// Time spent on such searches.
    searched: Duration,
    /// The elapsed time when the head of the last response had come.
    head_at: Duration,
    /// The current step of a transaction, with the elapsed time at its start.
    step: Option<(CheckName, Duration)>,
    redaction: Redaction,
    /// Longest body that is read, if not [`BODY_LIMIT`].
    body_limit: Option<usize>,
    /// The server's certificate in the last TLS handshake, in DER.
    certificate: Option<Vec<u8>>,
}

/// The most timings kept: every phase of the first request and of ten redirects.
const MAX_TIMINGS: usize = 88;

impl Trace {
    pub(crate) fn new(verbose: bool) -> Self {
        let now = Instant::now();
        Self {
            phase: Phase::Resolve,
            since: now,
            started: now,
            resolving: Duration::ZERO,
            waiting: None,
            address: None,
            role: None,
            has_connected: false,
            has_client_certificate: false,
            verbose: verbose.then(Box::default),
            extras: None,
        }
    }

    /// Ends the phase that the probe was in, and begins another.
    pub(crate) fn enter(&mut self, phase: Phase) {
        // Without a report, only the time of finding addresses is needed.
        let is_timed = self.verbose.is_some() || [phase, self.phase].contains(&Phase::Resolve);
        if phase != self.phase && is_timed {
            self.close();
        }
        if self.phase == Phase::FirstByte && self.extras.is_some() {
            self.extras().head_at = self.elapsed();
        }
        self.has_connected |= phase > Phase::Connect && !self.is_contacting_dependency();
        self.phase = phase;
        self.waiting = None;
    }

    fn close(&mut self) {
        let now = Instant::now();
        if self.phase == Phase::Resolve {
            self.resolving += now - self.since;
        }
        if let Some(Verbose { timings, .. }) = self.verbose.as_deref_mut()
            && timings.len() < MAX_TIMINGS
        {
            timings.push((self.phase, now - self.since));
        }
        self.since = now;
    }

    /// Keeps the server's certificate, unless the check is plain.
    pub(crate) fn keep_certificate(&mut self, leaf: &[u8]) {
        if let Some(extras) = &mut self.extras {
            extras.certificate = Some(leaf.to_vec());
        }
    }

    /// Removes and returns the server's certificate in the last TLS handshake.
    pub(crate) fn take_certificate(&mut self) -> Option<Vec<u8>> {
        self.extras.as_mut()?.certificate.take()
    }

    /// Says what is waited for, for the case that it does not come in time.
    pub(crate) fn wait_for(&mut self, what: impl Into<Awaited>) {
        self.waiting = Some(what.into());
    }

    /// Keeps a remark, where remarks are wanted.
    pub(crate) fn note(&mut self, remark: impl FnOnce() -> String) {
        if let Some(Verbose { notes, .. }) = self.verbose.as_deref_mut()
            && notes.len() < ProbeReport::MAX_NOTES
        {
            notes.push(remark());
        }
    }

    /// Time since the probe began, without what finding addresses took.
    pub(crate) fn elapsed(&self) -> Duration {
        self.started.elapsed().saturating_sub(self.resolving)
    }

    /// Returns [`Self::elapsed`] as of the head of the last response. A plain check does not measure it.
    pub(crate) fn time_to_headers(&self) -> Duration {
        self.extras.as_ref().map_or(Duration::ZERO, |extras| extras.head_at)
    }

    fn extras(&mut self) -> &mut Extras {
        self.extras.get_or_insert_default()
    }

    /// Says that the probe waits for this server and not for the endpoint, or that it no longer does.
    pub(crate) fn depend_on(&mut self, server: Option<&'static str>) {
        self.extras().dependency = server;
    }

    /// Returns `true` while the probe talks to a server other than the endpoint.
    pub(crate) fn is_contacting_dependency(&self) -> bool {
        self.extras.as_ref().is_some_and(|extras| extras.dependency.is_some())
    }

    pub(crate) fn set_proxy(&mut self, url: &str) {
        self.extras().proxy = Some(url.to_owned());
    }

    pub(crate) fn proxy(&self) -> Option<&str> {
        self.extras.as_ref()?.proxy.as_deref()
    }

    /// Takes the time since an earlier [`Self::elapsed`] out of the latency, as that of another server.
    pub(crate) fn discount_since(&mut self, began: Duration) {
        let spent = self.elapsed().saturating_sub(began);
        self.extras().discounted += spent;
        // That phase is taken out when it ends.
        if self.phase != Phase::Resolve {
            self.resolving += spent;
        }
    }

    /// Begins to wait for the search of a long body. That time is not the endpoint's.
    pub(crate) fn begin_body_search(&mut self) {
        self.extras().searching_since = Some(Instant::now());
    }

    pub(crate) fn end_body_search(&mut self) {
        let spent = self.extras().searching_since.take().map_or(Duration::ZERO, |at| at.elapsed());
        self.extras().searched += spent;
        self.resolving += spent;
    }

    /// Returns an empty trace for notes that may be discarded.
    pub(crate) fn new_scratch_trace(&self) -> Self {
        Self::new(self.verbose.is_some())
    }

    pub(crate) fn append_verbose_notes(&mut self, scratch: &mut Self) {
        for note in scratch.verbose.take().into_iter().flat_map(|verbose| verbose.notes) {
            self.note(|| note);
        }
    }

    /// Lets this probe read longer bodies from the servers that it relies on.
    pub(crate) fn set_body_limit(&mut self, bytes: usize) {
        self.extras().body_limit = Some(bytes);
    }

    pub(crate) fn body_limit(&self) -> usize {
        self.extras.as_ref().and_then(|extras| extras.body_limit).unwrap_or(BODY_LIMIT)
    }

    /// The secrets that are removed from the outcome and the notes.
    pub(crate) fn redaction(&mut self) -> &mut Redaction {
        &mut self.extras().redaction
    }

    /// Starts a step of a transaction. If the probe ends in it, the detail starts with its name.
    pub(crate) fn begin_step(&mut self, name: &CheckName) {
        self.extras().proxy = None;
        self.extras().step = Some((name.clone(), self.elapsed()));
    }

    /// Ends the current step, which has passed.
    pub(crate) fn pass_step(&mut self) {
        self.end_step("pass");
    }

    fn end_step(&mut self, finding: &str) -> Option<CheckName> {
        let (name, began) = self.extras.as_mut()?.step.take()?;
        let took = self.elapsed().saturating_sub(began);
        if let Some(verbose) = &mut self.verbose {
            let (name, finding) = (name.to_string(), finding.to_owned());
            verbose.steps.push(StepTiming { name, is_cleanup: false, finding, took });
        }
        Some(name)
    }

    /// Returns the outcome of the probe without secrets, and with the name of its last step.
    pub(crate) fn conclude(&mut self, outcome: Step) -> Step {
        let Some(extras) = &self.extras else { return outcome };
        let Err(stop) = outcome else { return Ok(()) };
        let stop = stop.with_detail(|detail| extras.redaction.apply(detail));
        Err(match self.end_step(stop.label()) {
            Some(name) => stop.with_detail(|detail| format!("{name}: {detail}")),
            None => stop,
        })
    }

    /// What it means that the deadline cut a probe off: nothing where it still looked for an address, or
    /// where other servers took its time.
    pub(crate) fn timeout(&self, limit: Duration) -> Stop {
        let millis = limit.as_millis();
        match self.extras.as_deref() {
            Some(Extras { dependency: Some(server), .. }) => {
                return dependency_failed(format!("{server} does not respond within {millis} ms"));
            }
            Some(Extras { discounted, .. }) if *discounted > limit / 2 => {
                let spent = discounted.as_millis();
                return dependency_failed(format!(
                    "the token endpoint or the proxy took {spent} of {millis} ms"
                ));
            }
            Some(extras) if extras.searching_since.is_some() || extras.searched > limit / 8 => {
                let why = format!("this host could not search the body within {millis} ms");
                return abstained(AbstentionKind::Late, why);
            }
            _ => {}
        }
        if self.phase == Phase::Resolve {
            return abstained(AbstentionKind::Unresolved, "the resolvers do not answer in time");
        }
        let detail = match &self.waiting {
            Some(what) => format!("no response within {millis} ms: {what}"),
            None => format!("no response within {millis} ms"),
        };
        failed(self.phase, FailureKind::Timeout, detail)
    }

    pub(crate) fn report(mut self, sample: Sample) -> ProbeReport {
        self.close();
        let Verbose { timings, mut notes, steps } =
            self.verbose.map(|all| *all).unwrap_or_default();
        if let Some(extras) = self.extras {
            notes.iter_mut().for_each(|note| *note = extras.redaction.apply(note));
        }
        ProbeReport { sample, address: self.address, timings, notes, steps }
    }
}
