//! Reports of what a real state machine recorded.

mod group;
mod interchange;
mod moves;
mod pruned;
mod reports;
mod review;
mod what_if;
