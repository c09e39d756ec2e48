//! The tests that run the binary, as one program that is linked once.

mod declared;
mod foresight;
mod guard;
mod habits;
mod regions;
mod released;
mod reports;
mod sandbox;
mod teams;
mod warnings;
