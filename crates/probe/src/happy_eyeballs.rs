//! Races connection attempts, as in Happy Eyeballs (RFC 8305).
//!
//! The first starts immediately, and each next one after a failure or after `stagger`. The first
//! success cancels the rest, so a black-holed address costs one `stagger`, not the whole timeout.

use std::future::Future;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

/// What the first successful attempt brought. Errors: those of all attempts, in the order in which they ended; none
/// where there was nothing to try.
pub(crate) async fn first_of<C, T, E, F>(
    candidates: impl IntoIterator<Item = C>,
    stagger: Duration,
    attempt: impl Fn(C) -> F,
) -> Result<T, Vec<E>>
where
    F: Future<Output = Result<T, E>>,
{
    let mut waiting = candidates.into_iter().fuse();
    let mut running = FuturesUnordered::new();
    let mut errors = Vec::new();
    loop {
        let next = waiting.next();
        let more = next.is_some();
        running.extend(next.map(&attempt));
        let ended = if more {
            tokio::time::timeout(stagger, running.next()).await
        } else {
            Ok(running.next().await)
        };
        match ended {
            Ok(Some(Ok(found))) => return Ok(found),
            Ok(Some(Err(error))) => errors.push(error),
            Ok(None) => return Err(errors),
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{Instant, sleep};

    const STAGGER: Duration = Duration::from_millis(250);

    /// Runs attempts that take so many milliseconds, and fail where the number is odd; returns the time it took.
    async fn race(attempts: &[u64]) -> (Result<u64, Vec<u64>>, u64) {
        let start = Instant::now();
        let attempt = async |took: u64| {
            sleep(Duration::from_millis(took)).await;
            if took.is_multiple_of(2) { Ok(took) } else { Err(took) }
        };
        let found = first_of(attempts.to_vec(), STAGGER, attempt).await;
        (found, u64::try_from(start.elapsed().as_millis()).expect("short"))
    }

    #[tokio::test(start_paused = true)]
    async fn what_is_silent_delays_by_one_stagger_and_what_fails_not_at_all() {
        for (attempts, found, took) in [
            (&[10][..], Ok(10), 10),
            (&[100_000, 10], Ok(10), 260),
            (&[100_000, 200_000, 10], Ok(10), 510),
            (&[1, 10], Ok(10), 11),
            (&[300, 100_000], Ok(300), 300),
            (&[301, 11], Err(vec![11, 301]), 301),
            (&[], Err(vec![]), 0),
        ] {
            assert_eq!(race(attempts).await, (found, took), "{attempts:?}");
        }
    }
}
