//! Published data: the view that a state publishes, and the DNS answers that are derived from it.

pub mod answer;
pub mod courier;
pub mod handing_down;
pub mod steer;
pub mod view;
