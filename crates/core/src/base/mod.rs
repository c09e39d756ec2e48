//! Basic types: names, numbers, time, hashes, maps, PEM, and the format of stored values.

pub mod erased;
#[cfg(debug_assertions)]
pub mod failpoint;
pub mod generation;
pub mod hash;
pub mod id;
pub mod logic_version;
pub mod merkle;
pub mod name;
pub mod octets;
pub mod pem;
pub mod sealed;
pub mod seam;
pub mod shared_map;
pub mod signs;
pub mod small_map;
pub mod stored;
pub mod time;
