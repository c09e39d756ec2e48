//! Notification rate limits for each kind of receiver.

use std::time::Duration;

use crate::receiver::OpenReceiver;

const SECOND: Duration = Duration::from_secs(1);

/// The pace at which a receiver takes notifications.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pace {
    /// The shortest time between two notifications.
    pub gap: Duration,
    /// The most notifications that follow each other at this gap.
    pub burst: u32,
    /// The time after which the receiver takes one more.
    pub refill: Duration,
}

impl Pace {
    fn steady(gap: Duration) -> Self {
        Self { gap, burst: 1, refill: gap }
    }
}

impl OpenReceiver {
    /// Returns the pace at which the receiver takes notifications.
    pub fn pace(&self) -> Pace {
        match self {
            // 120 events a minute.
            Self::PagerDuty(_) | Self::PagerDutyChanges(_) => Pace::steady(SECOND / 2),
            // One message a second.
            Self::SlackWebhook(_) | Self::SlackBot(_) => Pace::steady(SECOND),
            // 4 messages a second, 60 in 30 s, and 100 an hour.
            Self::Teams(_) => Pace { gap: SECOND / 4, burst: 20, refill: 45 * SECOND },
            // Microsoft 365 takes 30 mails a minute.
            Self::Smtp(_) => Pace { gap: SECOND / 10, burst: 10, refill: 3 * SECOND },
            // Templates mostly lead to chat services.
            Self::Webhook(to) if to.options.body.is_some() => Pace::steady(SECOND),
            // These publish no figure, and belong to the people who declare them.
            Self::Webhook(_) | Self::Alertmanager(_) => Pace::steady(SECOND / 10),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secret::Secret;
    use crate::teams::Teams;

    /// The figures are those that Microsoft publishes.
    #[test]
    fn teams_gets_no_more_than_it_takes() {
        let Pace { gap, burst, refill } =
            OpenReceiver::Teams(Teams { url: Secret::new("https://teams.example/") }).pace();
        let most_in = |time: Duration| {
            let by_gap = time.as_millis() / gap.as_millis();
            by_gap.min(u128::from(burst) + time.as_millis() / refill.as_millis())
        };
        for (seconds, most) in [(1, 4), (30, 60), (3600, 100)] {
            assert!(most_in(Duration::from_secs(seconds)) <= most, "{seconds} s");
        }
    }
}
