//! Background work for declared resources: the schedule of maintenance windows and freezes.

pub(crate) mod window_schedule;
