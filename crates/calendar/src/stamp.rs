//! Moments as calendars write them: `20270328T013000Z`.

use holdfast_types::Timestamp;

/// Writes a moment in UTC, without its milliseconds.
pub(crate) fn stamp(moment: Timestamp) -> String {
    let text = moment.to_string();
    let seconds = text.split('.').next().unwrap_or_default();
    seconds.chars().filter(|c| !matches!(c, '-' | ':')).chain(['Z']).collect()
}

/// Reads what [`stamp`] writes, and nothing else.
pub(crate) fn read_stamp(text: &str) -> Option<Timestamp> {
    text.parse::<Timestamp>().ok().filter(|moment| stamp(*moment) == text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_in_utc_and_read_back() {
        assert_eq!(stamp(Timestamp(1_795_227_886_123)), "20261121T022446Z");
        assert_eq!(read_stamp("20261121T022446Z"), Some(Timestamp(1_795_227_886_000)));
        for other in ["20261121", "20261121T022446", "20261121T022446+01", "2026-11-21T02:24:46Z"] {
            assert_eq!(read_stamp(other), None, "{other}");
        }
    }
}
