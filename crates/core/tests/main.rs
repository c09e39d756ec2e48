//! The integration tests of the core, as one program that is linked once.

mod answer;
mod membership;
mod properties;
mod sampler;
mod scenarios;
mod selection;
mod updates;
