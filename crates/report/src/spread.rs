//! Statistics of measured times: mean, median, 90th percentile, and how sure the median is.
//!
//! All are integers and need no random numbers, so every machine computes the same.

/// How some times are spread, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Spread {
    pub(crate) mean: u64,
    /// The middle time, or the mean of the two in the middle.
    pub(crate) median: u64,
    /// The shortest time that nine in ten do not exceed.
    pub(crate) p90: u64,
    /// Times between which the true median lies with 95 % confidence; fewer than six give none.
    pub(crate) median_within: Option<(u64, u64)>,
}

impl Spread {
    /// Returns the spread of these times; `None` if there are none.
    pub(crate) fn of(times: &[u64]) -> Option<Self> {
        let mut times = times.to_vec();
        times.sort_unstable();
        let n = times.len();
        let last = n.checked_sub(1)?;
        let sum: u128 = times.iter().map(|time| u128::from(*time)).sum();
        // The number of times below the median is binomial: n/2 ± 1.96·√n/2, rounded outwards.
        let rank = (100 * (n + 1)).saturating_sub((38_416 * n).isqrt()) / 200;
        Some(Self {
            mean: u64::try_from(sum / n as u128).unwrap_or(u64::MAX),
            median: times[last / 2].midpoint(times[n / 2]),
            p90: times[(9 * n).div_ceil(10) - 1],
            median_within: (rank > 0).then(|| (times[rank - 1], times[n - rank])),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_long_time_moves_the_mean_and_not_the_median() {
        assert_eq!(Spread::of(&[]), None);
        let spread = Spread::of(&[10, 1000, 30, 20]);
        assert_eq!(spread, Some(Spread { mean: 265, median: 25, p90: 1000, median_within: None }));
        let spread = Spread::of(&Vec::from_iter(1..=10)).expect("there are times");
        assert_eq!((spread.p90, spread.median_within), (9, Some((2, 9))));
    }

    #[test]
    fn the_interval_misses_the_median_once_in_twenty_times_at_most() {
        for n in 1..=120_u32 {
            let spread = Spread::of(&Vec::from_iter(1..=u64::from(n))).expect("there are times");
            let Some((rank, _)) = spread.median_within else {
                assert!(n < 6, "{n}");
                continue;
            };
            let (mut term, mut below) = (0.5_f64.powf(f64::from(n)), 0.0);
            for k in 0..u32::try_from(rank).expect("it is small") {
                below += term;
                term *= f64::from(n - k) / f64::from(k + 1);
            }
            assert!(2.0 * below <= 0.05, "{n}: {below}");
        }
    }
}
