//! Resolves the names of endpoints, with one lookup per name that all checks share.
//!
//! ```text
//!  hosts ─▶ name servers, A and AAAA at once ─▶ other sources, where this machine has any
//!                     │ answers are kept while they are fresh
//!                     └ without an answer, the last ones are used for LAST_KNOWN
//! ```
//!
//! A name without addresses is a fault of the endpoint, and only an answer can prove it. A resolver
//! that is dead, late, refuses or fails proves nothing. A resolver that suddenly knows no addresses
//! may have lost a zone, so the last addresses are used for [`GONE`]. While they are known, no
//! probe waits for a resolver. A lookup goes on when the probe that began it has ended.

mod disk_cache;
mod servers;
mod system_config;
mod system_resolver;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hickory_proto::rr::RecordType;
use holdfast_types::DnsName;
use holdfast_types::seam::Clock;
use holdfast_watch::{ReceiverExt as _, WatchExt as _};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout, timeout_at};

use crate::address_family::FamilyChoice;
use disk_cache::Kept;
use servers::ResolverAnswer;
use system_config::{Machine, Sources};
use system_resolver::Others;

/// The time for which the last addresses of a name are used without an answer.
const LAST_KNOWN: Duration = Duration::from_hours(7 * 24);
/// The time for which the last addresses are used after resolvers said that the name has none.
///
/// HAProxy's `hold nx` has the same default.
const GONE: Duration = Duration::from_secs(30);
/// The longest time until the next lookup of a name, whatever its TTL is.
const LONGEST_FRESH: Duration = Duration::from_secs(30);
/// The shortest time until the next lookup, which is also used after a lookup without an answer.
const SHORTEST_FRESH: Duration = Duration::from_secs(1);
/// The time for which the addresses of one family wait for those of the other (RFC 8305, 3).
const RESOLUTION_DELAY: Duration = Duration::from_millis(50);
/// The time for which a probe waits for a late answer, while the last addresses are known.
const PATIENCE: Duration = Duration::from_millis(250);
/// The time limit of a lookup.
const LONGEST: Duration = Duration::from_secs(15);
/// The most lookups at a time. Each has one or two sockets per name server.
const MAX_LOOKUPS: usize = 512;
/// The number of names above which those without a recent lookup are forgotten.
const MAX_NAMES: usize = 100_000;

/// The reason why a name could not be resolved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Missing {
    /// The name has no addresses.
    Nothing,
    /// No resolver gave an answer, for this reason.
    Unclear(String),
}

/// Resolves the names of endpoints, and caches their addresses.
#[derive(Debug)]
pub(crate) struct Names {
    sources: Origin,
    others: Others,
    places: Semaphore,
    known: Mutex<Entries>,
    kept: Option<Kept>,
}

type Entries = BTreeMap<DnsName, Arc<watch::Sender<CachedName>>>;

/// The origin of the settings for name resolution.
#[derive(Debug)]
enum Origin {
    Machine(Machine),
    #[cfg(test)]
    Given(Arc<Sources>),
}

/// The cached addresses of a name, and the state of its lookups.
#[derive(Debug, Clone)]
struct CachedName {
    v6: Family,
    v4: Family,
    /// The start of the lookup that is under way.
    asking: Option<Instant>,
    /// The earliest time of the next lookup.
    next: Instant,
    /// The time since which resolvers say that the name has no address, although one is cached.
    gone_since: Option<Instant>,
    /// True while the addresses come from an earlier run of this agent.
    from_before: bool,
    /// The address that last took a connection.
    preferred: Option<IpAddr>,
    used: Instant,
}

/// The cached addresses of a name in one address family.
#[derive(Debug, Clone, Default)]
struct Family {
    addresses: Vec<IpAddr>,
    /// The time of the answer that held them.
    answered: Option<Instant>,
    /// The error of the last lookup, if it gave no answer.
    trouble: Option<String>,
}

impl Default for Names {
    fn default() -> Self {
        Self::reading(Origin::Machine(Machine::default()))
    }
}

impl Names {
    fn reading(sources: Origin) -> Self {
        let (others, places) = (Others::default(), Semaphore::new(MAX_LOOKUPS));
        Self { sources, others, places, known: Mutex::default(), kept: None }
    }

    /// Reads the addresses of an earlier run from this file, and stores new ones in it.
    pub(crate) fn kept_in(path: PathBuf, clock: Arc<dyn Clock>) -> Self {
        Self::default().keeping(Kept::new(path, clock))
    }

    fn keeping(self, kept: Kept) -> Self {
        let known = kept.read().into_iter();
        let known = known.map(|(name, known)| (name, Arc::new(watch::Sender::new(known))));
        Self { known: Mutex::new(known.collect()), kept: Some(kept), ..self }
    }

    /// The cached addresses of all names.
    fn all(&self) -> Vec<(DnsName, CachedName)> {
        let all = self.known.lock();
        all.iter().map(|(name, entry)| (name.clone(), entry.current())).collect()
    }

    fn sources(&self) -> Arc<Sources> {
        match &self.sources {
            Origin::Machine(machine) => machine.sources(),
            #[cfg(test)]
            Origin::Given(sources) => sources.clone(),
        }
    }

    /// Resolves a name within `limit`, and returns its addresses in the order in which to try them.
    pub(crate) async fn addresses(
        self: &Arc<Self>,
        name: &DnsName,
        limit: Duration,
    ) -> Result<Vec<IpAddr>, Missing> {
        let sources = self.sources();
        let begun = Instant::now();
        let entry = self.entry(name, begun);
        if let Some(listed) = sources.listed(name) {
            return Ok(in_order(&listed, entry.read(|entry| entry.preferred)));
        }
        if entry.send_if_modified(|known| known.begin(begun)) {
            tokio::spawn(self.clone().look_up(name.clone(), sources, entry.clone()));
        }
        let mut news = entry.subscribe();
        loop {
            let wait = news.read_and_update(|news| news.wait(begun, limit));
            let Some(until) = wait else { break };
            if timeout_at(until, news.changed()).await.is_err() {
                break;
            }
        }
        entry.read(|entry| entry.outcome(Instant::now()))
    }

    /// Like [`Self::addresses`], but also waits for the first answer about the chosen family.
    ///
    /// The result lacks a required family only if a resolver said that the name has no such address.
    pub(crate) async fn addresses_for_family(
        self: &Arc<Self>,
        name: &DnsName,
        limit: Duration,
        choice: Option<FamilyChoice>,
    ) -> Result<Vec<IpAddr>, Missing> {
        let Some(choice) = choice else { return self.addresses(name, limit).await };
        let begun = Instant::now();
        let found = self.addresses(name, limit).await?;
        if found.iter().any(|ip| choice.includes(*ip)) || self.sources().listed(name).is_some() {
            return Ok(found);
        }
        let mut news = self.entry(name, begun).subscribe();
        let has_result = |known: &CachedName| {
            let family = known.entry_for_family(choice);
            known.asking.is_none() || family.answered.is_some() || family.trouble.is_some()
        };
        drop(timeout_at(begun + limit, news.wait_for(has_result)).await);
        news.read(|known| {
            let family = known.entry_for_family(choice);
            let is_answered =
                family.answered.is_some() && family.trouble.is_none() && !known.from_before;
            let now = Instant::now();
            if choice.is_required && !is_answered && !family.is_usable(now) {
                let why =
                    format!("the resolvers did not answer the {} query for {name}", choice.label());
                return Err(Missing::Unclear(why));
            }
            known.outcome(now)
        })
    }

    /// Returns the addresses of a name, or none if the last lookup did not confirm them.
    ///
    /// If only the AAAA lookup failed, its last addresses are returned beside the new IPv4 ones.
    pub(crate) async fn current(self: &Arc<Self>, name: &DnsName) -> Vec<IpAddr> {
        if let Some(listed) = self.sources().listed(name) {
            return in_order(&listed, None);
        }
        let entry = self.entry(name, Instant::now());
        let Ok(_) = self.addresses(name, PATIENCE).await else { return Vec::new() };
        entry.read(|known| {
            // Half an answer would withdraw the other family, but some resolvers never answer for AAAA.
            let awaits_v6 = known.v6.answered.is_none()
                && known.v6.trouble.is_none()
                && known.asking.is_some_and(|begun| begun.elapsed() < SHORTEST_FRESH);
            let is_confirmed = !known.from_before
                && known.gone_since.is_none()
                && known.v4.answered.is_some()
                && known.v4.trouble.is_none()
                && !awaits_v6;
            if is_confirmed { known.sorted() } else { Vec::new() }
        })
    }

    /// Records the address that accepted a connection, so that it is tried first from then on.
    pub(crate) fn prefer(&self, name: &DnsName, ip: IpAddr) {
        self.entry(name, Instant::now()).send_if_modified(|known| {
            known.preferred = Some(ip);
            false
        });
    }

    fn entry(&self, name: &DnsName, now: Instant) -> Arc<watch::Sender<CachedName>> {
        let mut all = self.known.lock();
        if let Some(entry) = all.get(name) {
            entry.send_if_modified(|known| {
                known.used = now;
                false
            });
            return entry.clone();
        }
        if all.len() >= MAX_NAMES {
            all.retain(|_, entry| now - entry.read(|entry| entry.used) < LAST_KNOWN);
        }
        let entry = Arc::new(watch::Sender::new(CachedName::new(now)));
        all.insert(name.clone(), entry.clone());
        entry
    }

    async fn look_up(
        self: Arc<Self>,
        name: DnsName,
        sources: Arc<Sources>,
        entry: Arc<watch::Sender<CachedName>>,
    ) {
        let late = || ResolverAnswer::Unclear("the resolvers do not answer in time".to_owned());
        let before = entry.read(|entry| entry.sorted());
        let answers = timeout(LONGEST, self.ask(&name, &sources, &entry)).await;
        let answers = answers.unwrap_or_else(|_| [late(), late()]);
        entry.send_modify(|known| known.end(answers, Instant::now()));
        if let Some(kept) = &self.kept {
            kept.note(&self, before != entry.read(|entry| entry.sorted()));
        }
    }

    /// Looks up both address families at once, and stores each answer as soon as it arrives.
    async fn ask(
        &self,
        name: &DnsName,
        sources: &Sources,
        entry: &watch::Sender<CachedName>,
    ) -> [ResolverAnswer; 2] {
        let _place = self.places.acquire().await;
        let mut answers = [ResolverAnswer::Nothing, ResolverAnswer::Nothing];
        for candidate in sources.candidates(name) {
            let family = async |kind| {
                let answer = servers::ask(sources, &candidate, kind).await;
                if let ResolverAnswer::Addresses(..) = &answer {
                    entry.send_modify(|known| known.family(kind).take(&answer, Instant::now()));
                }
                answer
            };
            let both = tokio::join!(family(RecordType::AAAA), family(RecordType::A)).into();
            let found = has_addresses(&both);
            answers = if found { both } else { doubtful(answers, both) };
            if found {
                return answers;
            }
        }
        if sources.others {
            match self.others.ask(system_config::as_asked(name)).await {
                Ok(found) if found.is_empty() => {}
                Ok(found) => return by_family(found),
                Err(why) => return [why.clone(), why].map(ResolverAnswer::Unclear),
            }
        }
        answers
    }
}

fn has_addresses(answers: &[ResolverAnswer; 2]) -> bool {
    answers.iter().any(|answer| matches!(answer, ResolverAnswer::Addresses(..)))
}

/// Combines two lookups without addresses. An unclear answer outweighs one that there is nothing.
fn doubtful(before: [ResolverAnswer; 2], after: [ResolverAnswer; 2]) -> [ResolverAnswer; 2] {
    let [before6, before4] = before;
    let [after6, after4] = after;
    let worse = |before, after| if before == ResolverAnswer::Nothing { after } else { before };
    [worse(before6, after6), worse(before4, after4)]
}

fn by_family(found: Vec<IpAddr>) -> [ResolverAnswer; 2] {
    let (v6, v4): (Vec<IpAddr>, Vec<IpAddr>) = found.into_iter().partition(IpAddr::is_ipv6);
    let answer = |addresses: Vec<IpAddr>| match addresses.is_empty() {
        true => ResolverAnswer::Nothing,
        false => ResolverAnswer::Addresses(addresses, SHORTEST_FRESH),
    };
    [answer(v6), answer(v4)]
}

impl CachedName {
    fn new(now: Instant) -> Self {
        let (v6, v4) = (Family::default(), Family::default());
        Self {
            v6,
            v4,
            asking: None,
            next: now,
            gone_since: None,
            from_before: false,
            preferred: None,
            used: now,
        }
    }

    fn families(&self) -> [&Family; 2] {
        [&self.v6, &self.v4]
    }

    fn entry_for_family(&self, choice: FamilyChoice) -> &Family {
        if choice.is_ipv6 { &self.v6 } else { &self.v4 }
    }

    fn family(&mut self, kind: RecordType) -> &mut Family {
        if kind == RecordType::AAAA { &mut self.v6 } else { &mut self.v4 }
    }

    /// All addresses, in an order that does not change when a resolver lets them take turns.
    fn sorted(&self) -> Vec<IpAddr> {
        let mut all: Vec<_> =
            self.families().into_iter().flat_map(|family| family.addresses.clone()).collect();
        all.sort_unstable();
        all
    }

    fn is_asking(&self, now: Instant) -> bool {
        self.asking.is_some_and(|begun| now < begun + 2 * LONGEST)
    }

    /// Tells whether a new lookup is due, and records its start.
    fn begin(&mut self, now: Instant) -> bool {
        let begins = !self.is_asking(now) && now >= self.next;
        if begins {
            self.asking = Some(now);
        }
        begins
    }

    /// Records the answers of a lookup that has ended.
    fn end(&mut self, answers: [ResolverAnswer; 2], now: Instant) {
        let [v6, v4] = &answers;
        if !self.is_doubtful(&answers, now) {
            self.v6.take(v6, now);
            self.v4.take(v4, now);
        }
        let ttl = |answer: &ResolverAnswer| match answer {
            ResolverAnswer::Addresses(_, ttl) => Some((*ttl).clamp(SHORTEST_FRESH, LONGEST_FRESH)),
            ResolverAnswer::Unclear(_) => Some(SHORTEST_FRESH),
            ResolverAnswer::Nothing => None,
        };
        // That there is nothing is true of this moment only: the next probe asks again.
        self.next = now + answers.iter().filter_map(ttl).min().unwrap_or_default();
        self.asking = None;
    }

    /// Tells whether resolvers say only since recently that the name has no addresses, or no IPv4 ones.
    fn is_doubtful(&mut self, answers: &[ResolverAnswer; 2], now: Instant) -> bool {
        let known = self.families().into_iter().any(|family| family.is_usable(now));
        let gone = known && answers.iter().all(|answer| *answer == ResolverAnswer::Nothing)
            || self.v4.is_usable(now) && answers[1] == ResolverAnswer::Nothing;
        self.from_before &= gone;
        // A restart does not begin the time anew.
        let answered = self.families().into_iter().filter_map(|family| family.answered).max();
        let answered = answered.filter(|_| self.from_before);
        let answered = answered.map_or(now, |answered| now.min(answered + LONGEST_FRESH));
        self.gone_since = gone.then(|| self.gone_since.unwrap_or(answered));
        self.gone_since.is_some_and(|since| now < since + GONE)
    }

    /// The time until which a probe waits for an answer. `None` if it does not have to wait.
    fn wait(&self, begun: Instant, limit: Duration) -> Option<Instant> {
        let asked = self.asking.filter(|_| self.is_asking(begun))?;
        let known = self.families().into_iter().filter(|family| family.is_usable(begun));
        let answered = known.clone().filter_map(|family| family.answered);
        let answered = answered.filter(|answered| *answered >= asked).min();
        let longest = begun + limit;
        match answered {
            Some(answered) => Some(longest.min(answered + RESOLUTION_DELAY)),
            None if known.clone().any(|family| family.trouble.is_some()) => None,
            None if known.count() > 0 => Some(longest.min(begun + PATIENCE)),
            None => Some(longest),
        }
    }

    fn outcome(&self, now: Instant) -> Result<Vec<IpAddr>, Missing> {
        let usable = self.families().into_iter().filter(|family| family.is_usable(now));
        let addresses: Vec<IpAddr> = usable.flat_map(|family| family.addresses.clone()).collect();
        if !addresses.is_empty() {
            return Ok(in_order(&addresses, self.preferred));
        }
        let trouble = self.families().into_iter().find_map(|family| family.trouble.clone());
        match trouble {
            Some(why) => Err(Missing::Unclear(why)),
            None if self.asking.is_some() => {
                Err(Missing::Unclear("the resolvers do not answer in time".to_owned()))
            }
            None => Err(Missing::Nothing),
        }
    }
}

impl Family {
    fn take(&mut self, answer: &ResolverAnswer, now: Instant) {
        let addresses = match answer {
            ResolverAnswer::Addresses(addresses, _) => addresses.clone(),
            ResolverAnswer::Nothing => Vec::new(),
            ResolverAnswer::Unclear(why) => {
                self.trouble = Some(why.clone());
                return;
            }
        };
        *self = Self { addresses, answered: Some(now), trouble: None };
    }

    fn is_usable(&self, now: Instant) -> bool {
        !self.addresses.is_empty() && self.answered.is_some_and(|at| now < at + LAST_KNOWN)
    }
}

/// Sorts addresses: the preferred one first, then both families in turns, beginning with IPv6 (RFC
/// 8305, 4).
fn in_order(addresses: &[IpAddr], preferred: Option<IpAddr>) -> Vec<IpAddr> {
    let family = |v6: bool| addresses.iter().copied().filter(move |ip| ip.is_ipv6() == v6);
    let turns = |v6: bool| (0..).map(move |turn| (turn, !v6)).zip(family(v6));
    let mut ranked: Vec<_> = turns(true).chain(turns(false)).collect();
    ranked.sort_by_key(|(rank, ip)| (Some(*ip) != preferred, *rank));
    ranked.into_iter().map(|(_, ip)| ip).collect()
}
