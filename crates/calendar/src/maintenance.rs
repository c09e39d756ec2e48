//! The calendar of all declared maintenance windows, which people save or subscribe to.

use std::time::Duration;

use holdfast_ops::resource::ResourceSpec;
use holdfast_types::{ResourceName, Timestamp};

use crate::feed::{Planned, feed};
use crate::planning::window_of;

/// Time before now that the calendar covers.
const BEFORE: Duration = Duration::from_secs(30 * 86_400);
/// Time after now that the calendar covers.
const AHEAD: Duration = Duration::from_secs(366 * 86_400);
/// The most events of the calendar. It leaves out those that begin last.
const MOST_EVENTS: usize = 10_000;

/// Writes the maintenance windows among these declarations as a feed, in the order of their times.
///
/// Each declaration comes with its revision.
pub fn maintenance_feed<'a>(
    cluster: &str,
    declared: impl IntoIterator<Item = (&'a ResourceName, &'a ResourceSpec, u64)>,
    now: Timestamp,
) -> String {
    let mut windows = Vec::new();
    for (name, spec, revision) in declared {
        let ResourceSpec::Maintenance(declared) = spec else { continue };
        let Some(Ok(window)) = window_of(spec) else { continue };
        let summary = format!("{name}: {}", declared.reason);
        let times = window.intervals(now.before(BEFORE), now + AHEAD);
        windows.push((name.as_str(), revision, window.repeats(), summary, times));
    }
    let events = windows.iter().flat_map(|(window, revision, repeats, summary, times)| {
        times.iter().map(move |interval| Planned {
            window,
            repeats: *repeats,
            summary,
            interval: *interval,
            revision: *revision,
            changed: now,
            cancelled: false,
        })
    });
    let mut events: Vec<Planned<'_>> = events.collect();
    events.sort_by_key(|event| event.interval.from);
    events.truncate(MOST_EVENTS);
    feed(cluster, &events)
}

#[cfg(test)]
mod tests {
    use holdfast_ops::resource::{Maintenance, Period};

    use super::*;

    fn window(start: &str, repeat: Option<&str>) -> ResourceSpec {
        ResourceSpec::Maintenance(Maintenance {
            matchers: Vec::new().into(),
            effects: Vec::new(),
            reason: "new racks".to_owned(),
            start: start.to_owned(),
            duration: Period(Duration::from_secs(60)),
            repeat: repeat.map(str::to_owned),
            except: Vec::new(),
            public: None,
        })
    }

    fn written(windows: &[(&str, ResourceSpec)]) -> String {
        let named = windows.iter().map(|(name, spec)| (name.parse().expect("a name"), spec));
        let named: Vec<(ResourceName, &ResourceSpec)> = named.collect();
        let declared = named.iter().map(|(name, spec)| (name, *spec, 7));
        maintenance_feed("prod", declared, "2027-01-01T00:00:00Z".parse().expect("a moment"))
    }

    #[test]
    fn the_calendar_has_an_event_for_each_time_in_order() {
        let racks = window("2027-01-03T02:30 Europe/Paris", Some("FREQ=WEEKLY;COUNT=2"));
        let feed = written(&[("racks", racks), ("switch", window("2027-01-04T00:00 UTC", None))]);
        assert!(feed.contains("SUMMARY:racks: new racks\r\n"), "{feed}");
        let names: Vec<&str> = feed.lines().filter_map(|line| line.strip_prefix("UID:")).collect();
        assert_eq!(
            names,
            ["racks-20270103T013000Z@prod", "switch@prod", "racks-20270110T013000Z@prod"]
        );
    }

    #[test]
    fn a_full_calendar_leaves_out_what_begins_last() {
        let daily = || window("2027-01-01T00:00 UTC", Some("FREQ=DAILY"));
        let names: Vec<String> = (0..30).map(|number| format!("w{number}")).collect();
        let windows: Vec<_> = names.iter().map(|name| (name.as_str(), daily())).collect();
        let feed = written(&windows);
        assert_eq!(feed.matches("BEGIN:VEVENT\r\n").count(), MOST_EVENTS);
        assert_eq!(feed.matches("DTSTART:20270101T000000Z\r\n").count(), 30);
        assert!(!feed.contains("DTSTART:20271231T000000Z\r\n"), "366 days have 10,980 events");
    }
}
