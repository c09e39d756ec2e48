//! Handlers of the commands that change alerts, notifications, SLOs and incidents.

mod acknowledge_alert;
mod change_incident;
mod change_outbox;
mod record_events;
mod report_alerts;
mod report_change;
mod report_conditions;
mod test_receiver;
