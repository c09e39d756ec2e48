//! The prober against real little servers on loopback, and the scheduler against a scripted prober.

mod fixture;
mod kinds;
mod reuse;
mod schedule;
mod servers;
mod starved;
mod watch;
#[cfg(target_os = "linux")]
mod web;
