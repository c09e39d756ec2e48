//! The tests that run the binary, as one program that is linked once.

mod combine;
mod console;
#[cfg(debug_assertions)]
mod cost;
mod daily;
mod declared;
mod explain;
mod foresight;
mod founding;
mod guard;
mod habits;
mod import;
mod labels;
mod library;
mod planned;
mod quick_start;
mod regions;
mod released;
mod renewal;
mod reports;
mod sandbox;
mod support_bundle;
mod teams;
mod version;
mod warnings;
mod zone_import;
