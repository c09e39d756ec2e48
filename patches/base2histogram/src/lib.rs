//! Takes the place of the crate `base2histogram`, with what openraft names of it.
//!
//! openraft always fills histograms of its batches. Only its feature `runtime-stats` can read them,
//! and that is off. The first histogram of the real crate builds tables for all 16 precisions, which
//! take 26 MiB for good. These histograms keep nothing.
//!
//! With `runtime-stats`, openraft does not compile against this crate: remove the patch then.

use std::fmt;
use std::marker::PhantomData;

/// A histogram that keeps no values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

impl<T> Histogram<T> {
    pub fn new() -> Self {
        Self(PhantomData)
    }

    pub fn record(&mut self, _value: u64) {}

    pub fn record_n(&mut self, _value: u64, _count: u64) {}

    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// The percentiles of no samples.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PercentileStats {
    pub samples: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not recorded")
    }
}

/// A chart that cannot be drawn.
#[derive(Debug)]
pub struct AsciiChart;

impl AsciiChart {
    pub fn new() -> Self {
        Self
    }

    pub fn add(self, _name: &str, _histogram: Histogram) -> Self {
        self
    }
}
