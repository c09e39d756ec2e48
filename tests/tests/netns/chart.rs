//! The agents of the Helm chart: its values, and its upgrades.

mod rollout;
mod values;
