//! The integration tests of the core, as one program that is linked once.

mod answer;
mod membership;
mod properties;
mod prospects;
mod resources;
mod sampler;
mod scenarios;
mod selection;
mod stored;
mod updates;
mod zone_copies;
mod zone_patches;
