//! Figures of objectives as text. Nothing is rounded up, so no outage shows as 100 %.

use alloc::format;
use alloc::string::String;

/// Most decimals of a percentage.
const MOST_DECIMALS: usize = 6;
/// Part of the last decimal that a division may have lost.
const LOST: f64 = 1e-6;

/// Returns a share as a percentage without its sign, rounded down to so many decimals.
///
/// Only a share of 1 or more gives 100, and a negative one keeps its minus.
pub fn percent_text(share: f64, decimals: usize) -> String {
    let decimals = decimals.min(MOST_DECIMALS);
    let one = 10_u64.pow(decimals as u32);
    let steps = share.abs() * (100 * one) as f64;
    let digits = match share < 0.0 {
        true => ((steps - LOST) as u64).saturating_add(1),
        false => (steps + LOST) as u64,
    };
    let digits = if (0.0..1.0).contains(&share) { digits.min(100 * one - 1) } else { digits };
    let sign = if share < 0.0 { "-" } else { "" };
    match decimals {
        0 => format!("{sign}{digits}"),
        _ => format!("{sign}{}.{:0decimals$}", digits / one, digits % one),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentage_is_never_rounded_up() {
        for (share, decimals, text) in [
            (0.999_949, 2, "99.99"),
            (0.999_999_999_999_99, 2, "99.99"),
            (1.0, 2, "100.00"),
            (0.999, 3, "99.900"),
            (0.29, 0, "29"),
            (-1.255, 1, "-125.5"),
            (-0.000_01, 1, "-0.1"),
        ] {
            assert_eq!(percent_text(share, decimals), text);
        }
    }
}
