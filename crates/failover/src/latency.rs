//! Latency bands of half an octave each, so that a jitter of less than a third changes nothing.

use alloc::format;
use alloc::string::String;
use core::time::Duration;

/// Band of a latency that was never measured.
pub const UNMEASURED: u8 = u8::MAX;

/// Returns the band of a latency: 0 below 1 ms, then two bands for each doubling.
pub fn band(latency: Duration) -> u8 {
    let micros = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
    let Some(octave) = (micros / 1000).checked_ilog2() else { return 0 };
    // Above √2 of the octave's begin; 1448/1024 is √2.
    let upper = u128::from(micros) * 1024 >= (1000 * 1448_u128) << octave;
    // At most `LAST`.
    (2 * octave + 1) as u8 + u8::from(upper)
}

/// Returns a latency in whole microseconds, rounded up.
pub fn micros(latency: Duration) -> u32 {
    u32::try_from(latency.as_nanos().div_ceil(1000)).unwrap_or(u32::MAX)
}

/// Band of [`Duration::MAX`].
const LAST: u8 = 2 * 54 + 1;

/// Returns the lower end of a band in microseconds.
fn begin(band: u8) -> u64 {
    let Some(step) = band.min(LAST).checked_sub(1) else { return 0 };
    let octave = 1000_u64 << (step / 2);
    let upper = (u128::from(octave) * 1448).div_ceil(1024);
    if step % 2 == 0 { octave } else { u64::try_from(upper).unwrap_or(u64::MAX) }
}

/// Returns the latencies of a band as text.
pub fn in_words(band: u8) -> String {
    let milliseconds = |band| {
        let tenths = begin(band).saturating_add(50) / 100;
        match tenths % 10 {
            0 => format!("{}", tenths / 10),
            part => format!("{}.{part}", tenths / 10),
        }
    };
    match band {
        UNMEASURED => "unmeasured".into(),
        0 => "below 1 ms".into(),
        LAST.. => format!("{} ms and more", milliseconds(LAST)),
        _ => format!("{} to {} ms", milliseconds(band), milliseconds(band + 1)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bands_are_half_octaves() {
        let at = |micros| band(Duration::from_micros(micros));
        assert_eq!([at(0), at(999), at(1000), at(1413), at(1415), at(1999)], [0, 0, 1, 1, 2, 2]);
        assert_eq!([at(2000), at(100_000), at(150_000)], [3, 14, 15]);
        let mut before = 0;
        for exponent in 0..63 {
            assert!(at(1 << exponent) >= before);
            before = at(1 << exponent);
        }
        assert!(band(Duration::MAX) < UNMEASURED);
    }

    #[test]
    fn a_band_is_told_by_its_limits() {
        let told = [0, 1, 2, 3, 13, 14, 15, UNMEASURED].map(in_words);
        let expected = [
            "below 1 ms",
            "1 to 1.4 ms",
            "1.4 to 2 ms",
            "2 to 2.8 ms",
            "64 to 90.5 ms",
            "90.5 to 128 ms",
            "128 to 181 ms",
            "unmeasured",
        ];
        assert_eq!(told, expected);
        for number in 1..=LAST {
            let first = begin(number);
            assert_eq!(band(Duration::from_micros(first)), number);
            assert_eq!(band(Duration::from_micros(first - 1)), number - 1);
        }
        assert_eq!(band(Duration::MAX), LAST);
        assert_eq!(in_words(LAST), in_words(UNMEASURED - 1));
    }
}
