//! Name resolution that falls back on the last known addresses while the resolver fails.
//!
//! The system resolver blocks and cannot be cancelled. So a lookup has its own thread, outside the
//! pool that disk I/O needs, and a name has at most one lookup under way.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;

use holdfast_watch::WatchExt as _;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::text::hash_of;

/// The longest wait for the resolver.
pub(crate) const LOOKUP: Duration = Duration::from_secs(5);
/// The longest wait for the resolver if the caller can do without its answer.
pub(crate) const BRIEF_LOOKUP: Duration = Duration::from_secs(1);
/// The time for which addresses are used without a new answer.
const KEPT: Duration = Duration::from_secs(7 * 24 * 3600);
/// The most cached names. The one with the oldest answer leaves first.
const MOST_NAMES: usize = 4096;

/// Looks up a host name. It may block.
pub(crate) type Resolver = dyn Fn(&str) -> io::Result<Vec<IpAddr>> + Send + Sync;

/// The result of a lookup; `None` while it is under way.
type Outcome = Option<Result<Vec<IpAddr>, String>>;

/// Entries by the hash of their name, which may be part of a secret URL.
type Entries = BTreeMap<String, Entry>;

#[derive(Default)]
struct Entry {
    known: Option<(Instant, Vec<IpAddr>)>,
    lookup: Option<watch::Receiver<Outcome>>,
}

impl Entry {
    fn addresses(&self) -> Option<Vec<IpAddr>> {
        let known = self.known.as_ref().filter(|(at, _)| at.elapsed() < KEPT);
        known.map(|(_, addresses)| addresses.clone())
    }
}

/// A resolver and its last answers.
#[derive(Clone)]
pub(crate) struct Names {
    pub(crate) resolver: Arc<Resolver>,
    entries: Arc<Mutex<Entries>>,
}

impl Default for Names {
    fn default() -> Self {
        Self { resolver: Arc::new(system_lookup), entries: Arc::default() }
    }
}

fn system_lookup(host: &str) -> io::Result<Vec<IpAddr>> {
    Ok((host, 0_u16).to_socket_addrs()?.map(|address| address.ip()).collect())
}

impl Names {
    /// Returns at least one address of a host. Errors: why none is known within `limit`.
    pub(crate) async fn resolve(&self, host: &str, limit: Duration) -> Result<Vec<IpAddr>, String> {
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(vec![address]);
        }
        let (known, mut lookup) = self.begin(host);
        let limit = if known.is_some() { BRIEF_LOOKUP } else { limit };
        drop(timeout(limit, lookup.wait_for(Option::is_some)).await);
        let outcome = lookup.current();
        let found = outcome
            .unwrap_or_else(|| Err("the DNS lookup of its host name got no response".into()));
        found.or_else(|why| known.ok_or(why))
    }

    /// Returns the last known addresses, and the lookup that is under way.
    fn begin(&self, host: &str) -> (Option<Vec<IpAddr>>, watch::Receiver<Outcome>) {
        let (key, mut entries) = (hash_of(host), self.lock());
        if entries.len() >= MOST_NAMES && !entries.contains_key(&key) {
            let oldest = entries.iter().min_by_key(|(_, one)| one.known.as_ref().map(|it| it.0));
            let oldest = oldest.map(|(key, _)| key.clone()).unwrap_or_default();
            entries.remove(&oldest);
        }
        let entry = entries.entry(key).or_default();
        if let Some(lookup) = &entry.lookup {
            return (entry.addresses(), lookup.clone());
        }
        let (done, lookup) = watch::channel(None);
        let (names, host, now) = (self.clone(), host.to_owned(), Instant::now());
        let thread = std::thread::Builder::new().name("lookup".into());
        let spawned = thread.spawn(move || done.send_replace(Some(names.look_up(&host, now))));
        entry.lookup = spawned.is_ok().then(|| lookup.clone());
        (entry.addresses(), lookup)
    }

    fn look_up(&self, host: &str, now: Instant) -> Result<Vec<IpAddr>, String> {
        let found = match (self.resolver)(host) {
            Ok(found) if found.is_empty() => Err("its name has no address".to_owned()),
            Ok(found) => Ok(found),
            Err(error) => Err(format!("its name was not found: {error}")),
        };
        if let Some(entry) = self.lock().get_mut(&hash_of(host)) {
            entry.lookup = None;
            entry.known = found.clone().ok().map(|found| (now, found)).or(entry.known.take());
        }
        found
    }

    /// Returns one line for each known name: its hash and its sorted addresses.
    pub(crate) fn save(&self) -> String {
        let line = |(key, entry): (&String, &Entry)| {
            let mut addresses = entry.addresses()?;
            addresses.sort_unstable();
            let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
            Some(format!("{key} {}\n", addresses.join(" ")))
        };
        self.lock().iter().filter_map(line).collect()
    }

    /// Adds the lines of [`Names::save`], except for damaged ones and names that are known.
    pub(crate) fn restore(&self, saved: &str) {
        for (key, rest) in saved.lines().take(MOST_NAMES).filter_map(|line| line.split_once(' ')) {
            let addresses: Result<Vec<IpAddr>, _> = rest.split(' ').map(str::parse).collect();
            let Ok(addresses) = addresses else { continue };
            let known = (Instant::now(), addresses);
            self.lock().entry(key.to_owned()).or_default().known.get_or_insert(known);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_hanging_resolver_has_one_lookup_and_known_addresses_last_a_week() {
        let end = Arc::new(Barrier::new(2));
        let waiting = end.clone();
        let resolver = move |_: &str| -> io::Result<Vec<IpAddr>> {
            waiting.wait();
            Ok(Vec::new())
        };
        let names = Names { resolver: Arc::new(resolver), ..Names::default() };
        names.restore(&format!("damaged line\n{} 127.0.0.1\n", hash_of("pager.test")));
        let (_, first) = names.begin("pager.test");
        let known = vec![IpAddr::from([127, 0, 0, 1])];
        assert_eq!(names.resolve("pager.test", LOOKUP).await, Ok(known));
        tokio::time::advance(KEPT).await;
        assert!(names.resolve("pager.test", LOOKUP).await.is_err());
        assert!(names.begin("pager.test").1.same_channel(&first));
        end.wait();
    }
}
