//! Sends notifications, calls watchdogs, collects SLO data and publishes status pages.

pub(crate) mod notifier;
pub(crate) mod runbooks;
pub(crate) mod slo;
pub(crate) mod status_pages;
