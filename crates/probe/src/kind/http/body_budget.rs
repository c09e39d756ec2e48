//! Divides the memory and the threads for long bodies among services.
//!
//! A service gets more memory only while it holds at most twice what is free, and it searches one
//! body at a time. So its endless pages or slow patterns leave room for the checks of the others.
//!
//! A search cannot be interrupted. Services with a recent slow search therefore share a part of the
//! threads, and the rest stays free for other services.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use holdfast_failover::sample::AbstentionKind;
use holdfast_types::ServiceId;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::attribution::{Step, abstained};

/// Most bytes of long bodies that a prober holds, as they were received.
const MAX_BUFFERED: usize = 128 * 1024 * 1024;
/// Most long bodies that a prober searches at once.
const MAX_SEARCHES: usize = 4;
/// Most of those searches that belong to slow services.
const MAX_SLOW_SEARCHES: usize = 2;
/// A search of this duration marks its service as slow.
const SLOW_SEARCH: Duration = Duration::from_millis(500);
/// Time for which that mark lasts.
const SLOW_PERIOD: Duration = Duration::from_secs(600);

/// The budget of one prober.
#[derive(Debug)]
pub(crate) struct BodyResourceLimiter {
    bytes: Semaphore,
    searches: Arc<Semaphore>,
    slow_searches: Arc<Semaphore>,
    services: Mutex<BTreeMap<ServiceId, Arc<ServiceBodyUsage>>>,
}

#[derive(Debug)]
struct ServiceBodyUsage {
    bytes: AtomicUsize,
    search: Arc<Semaphore>,
    last_slow_search: Mutex<Option<Instant>>,
}

impl ServiceBodyUsage {
    fn has_recent_slow_search(&self) -> bool {
        let last = *self.last_slow_search.lock();
        last.is_some_and(|at| at.elapsed() < SLOW_PERIOD)
    }
}

/// The permission to search one body. Dropping it ends the search.
pub(super) struct BodySearchPermit {
    share: Arc<ServiceBodyUsage>,
    started_at: Instant,
    _permits: Vec<OwnedSemaphorePermit>,
}

impl Drop for BodySearchPermit {
    fn drop(&mut self) {
        if self.started_at.elapsed() >= SLOW_SEARCH {
            *self.share.last_slow_search.lock() = Some(Instant::now());
        }
    }
}

async fn acquire(semaphore: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    Arc::clone(semaphore).acquire_owned().await.expect("it is never closed")
}

impl Default for BodyResourceLimiter {
    fn default() -> Self {
        Self {
            bytes: Semaphore::new(MAX_BUFFERED),
            searches: Arc::new(Semaphore::new(MAX_SEARCHES)),
            slow_searches: Arc::new(Semaphore::new(MAX_SLOW_SEARCHES)),
            services: Mutex::default(),
        }
    }
}

/// The memory of one body. Dropping it returns the memory to the budget.
pub(super) struct MemoryReservation {
    budget: Arc<BodyResourceLimiter>,
    share: Arc<ServiceBodyUsage>,
    bytes: usize,
}

impl MemoryReservation {
    pub(super) fn new(budget: &Arc<BodyResourceLimiter>, service: &ServiceId) -> Self {
        let mut services = budget.services.lock();
        services.retain(|_, share| Arc::strong_count(share) > 1 || share.has_recent_slow_search());
        let share = services.entry(service.clone()).or_insert_with(|| {
            Arc::new(ServiceBodyUsage {
                bytes: AtomicUsize::new(0),
                search: Arc::new(Semaphore::new(1)),
                last_slow_search: Mutex::default(),
            })
        });
        Self { budget: Arc::clone(budget), share: Arc::clone(share), bytes: 0 }
    }

    /// Never waits, because probes that each hold a part of the budget would block one another.
    pub(super) fn grow(&mut self, bytes: usize) -> Step {
        let free = &self.budget.bytes;
        if self.share.bytes.load(Ordering::Relaxed) <= 2 * free.available_permits()
            && let Ok(permit) = free.try_acquire_many(u32::try_from(bytes).unwrap_or(u32::MAX))
        {
            permit.forget();
            self.share.bytes.fetch_add(bytes, Ordering::Relaxed);
            self.bytes += bytes;
            return Ok(());
        }
        let why = "too many large response bodies are being read at once; check smaller pages, or \
            less often";
        Err(abstained(AbstentionKind::Resources, why))
    }

    /// Waits until the body may be searched. Services take turns.
    pub(super) async fn acquire_search_permit(&self) -> BodySearchPermit {
        let mut permits = vec![acquire(&self.share.search).await];
        if self.share.has_recent_slow_search() {
            permits.push(acquire(&self.budget.slow_searches).await);
        }
        permits.push(acquire(&self.budget.searches).await);
        BodySearchPermit {
            share: Arc::clone(&self.share),
            started_at: Instant::now(),
            _permits: permits,
        }
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.share.bytes.fetch_sub(self.bytes, Ordering::Relaxed);
        self.budget.bytes.add_permits(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use holdfast_types::spec::HttpCheck;

    use super::*;

    fn reservation(budget: &Arc<BodyResourceLimiter>, service: &str) -> MemoryReservation {
        MemoryReservation::new(budget, &ServiceId::new(service).expect("valid"))
    }

    #[test]
    fn a_service_with_endless_bodies_leaves_memory_for_others() {
        let budget = Arc::<BodyResourceLimiter>::default();
        let mut endless = reservation(&budget, "stream");
        while endless.grow(1 << 20).is_ok() {}
        assert!(endless.bytes > HttpCheck::MAX_BODY_BYTES as usize * 5 / 4);
        assert!(reservation(&budget, "stream").grow(1).is_err());
        assert_eq!(reservation(&budget, "shop").grow(MAX_BUFFERED / 4), Ok(()));
        assert!(reservation(&budget, "shop").grow(MAX_BUFFERED / 2).is_err());
        drop(endless);
        assert_eq!(reservation(&budget, "stream").grow(MAX_BUFFERED), Ok(()));
    }

    #[tokio::test]
    async fn a_slow_search_delays_only_its_own_service() {
        let budget = Arc::<BodyResourceLimiter>::default();
        let slow = reservation(&budget, "stream");
        let _turn = slow.acquire_search_permit().await;
        assert!(reservation(&budget, "stream").acquire_search_permit().now_or_never().is_none());
        assert!(reservation(&budget, "shop").acquire_search_permit().now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn any_number_of_slow_services_leaves_threads_for_the_others() {
        let budget = Arc::<BodyResourceLimiter>::default();
        let start =
            |service: &str| reservation(&budget, service).acquire_search_permit().now_or_never();
        let slow = ["a", "b", "c", "d", "e", "f"];
        for service in slow {
            let _turn = start(service).expect("a free thread");
            tokio::time::advance(SLOW_SEARCH).await;
        }
        let running: Vec<_> = slow.into_iter().filter_map(start).collect();
        assert_eq!(running.len(), MAX_SLOW_SEARCHES);
        assert!(start("shop").is_some());
        tokio::time::advance(SLOW_PERIOD).await;
        assert!(start("f").is_some());
    }
}
