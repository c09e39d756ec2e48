//! Text form of LOC records, which hold a place on earth (RFC 1876).
//!
//! An example is `52 22 23.000 N 4 53 32.000 E -2.00m 0.00m 10000m 10m`.
//!
//! Latitude and longitude are thousandths of an arc second from the equator and the prime meridian,
//! which is 2^31. Lengths are in centimetres. Size and precision have one digit and a power of ten.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

const EQUATOR: u32 = 1 << 31;
/// Zero point of heights, 100 km below the reference, in centimetres.
const BELOW: i64 = 10_000_000;
/// Default size, horizontal and vertical precision: 1 m, 10 km, 10 m.
const USUAL: [u64; 3] = [100, 1_000_000, 1_000];

const LOCATION_FORMAT_ERROR: &str =
    "expected a location such as 52 22 23.000 N 4 53 32.000 E -2.00m";

/// Returns the data in wire format. Errors: the problem.
pub(super) fn parse(words: &[String]) -> Result<Vec<u8>, String> {
    let mut words = words.iter().map(String::as_str);
    let latitude = angle(&mut words, ["N", "S"], 90).ok_or(LOCATION_FORMAT_ERROR)?;
    let longitude = angle(&mut words, ["E", "W"], 180).ok_or(LOCATION_FORMAT_ERROR)?;
    let height =
        centimetres(words.next().ok_or(LOCATION_FORMAT_ERROR)?).ok_or(LOCATION_FORMAT_ERROR)?;
    let height = u32::try_from(height + BELOW).map_err(|_| LOCATION_FORMAT_ERROR)?;
    let mut data = Vec::from([0]);
    for usual in USUAL {
        let length = match words.next() {
            Some(word) => centimetres(word).and_then(|length| u64::try_from(length).ok()),
            None => Some(usual),
        };
        data.push(
            rounded(length.ok_or(LOCATION_FORMAT_ERROR)?)
                .ok_or("a distance must be at most 90000000.00m")?,
        );
    }
    if words.next().is_some() {
        return Err(LOCATION_FORMAT_ERROR.into());
    }
    for number in [latitude, longitude, height] {
        data.extend(number.to_be_bytes());
    }
    Ok(data)
}

/// Parses degrees with optional minutes and seconds, up to one of the two directions.
fn angle<'a>(
    words: &mut impl Iterator<Item = &'a str>,
    [ahead, behind]: [&str; 2],
    most: u32,
) -> Option<u32> {
    let mut parts = Vec::new();
    let direction = loop {
        let word = words.next()?;
        if word.eq_ignore_ascii_case(ahead) || word.eq_ignore_ascii_case(behind) {
            break word;
        }
        parts.push(word);
    };
    let (degrees, minutes, seconds) = match parts[..] {
        [degrees] => (degrees, "0", "0"),
        [degrees, minutes] => (degrees, minutes, "0"),
        [degrees, minutes, seconds] => (degrees, minutes, seconds),
        _ => return None,
    };
    let below = |text: &str, end: u32| text.parse::<u32>().ok().filter(|number| *number < end);
    let (degrees, minutes) = (below(degrees, most + 1)?, below(minutes, 60)?);
    let seconds = u32::try_from(decimal(seconds, 3)?).ok().filter(|seconds| *seconds < 60_000)?;
    let arc = (degrees * 60 + minutes) * 60_000 + seconds;
    let arc = Some(arc).filter(|arc| *arc <= most * 3_600_000)?;
    Some(if direction.eq_ignore_ascii_case(ahead) { EQUATOR + arc } else { EQUATOR - arc })
}

fn centimetres(word: &str) -> Option<i64> {
    let word = word.strip_suffix(['m', 'M']).unwrap_or(word);
    match word.strip_prefix('-') {
        Some(below) => decimal(below, 2).map(|length| -length),
        None => decimal(word, 2),
    }
}

/// Parses a number with at most `places` decimals, as a multiple of the smallest one.
fn decimal(text: &str, places: usize) -> Option<i64> {
    let (whole, part) = text.split_once('.').unwrap_or((text, ""));
    let are_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let fits = !whole.is_empty() && whole.len() <= 9 && part.len() <= places;
    (fits && are_digits(whole) && are_digits(part)).then_some(())?;
    format!("{whole}{part:0<places$}").parse().ok()
}

/// Returns a length as one digit and a power of ten; further digits are cut.
fn rounded(centimetres: u64) -> Option<u8> {
    let (mut digit, mut power) = (centimetres, 0_u8);
    while digit > 9 {
        (digit, power) = (digit / 10, power + 1);
    }
    (power < 10).then_some(u8::try_from(digit).ok()? << 4 | power)
}

/// Returns the data as text; `None` if they have another version, or are beyond the poles.
pub(super) fn text_of(data: &[u8]) -> Option<String> {
    let [0, size, horizontal, vertical, numbers @ ..] = data else { return None };
    let numbers: &[u8; 12] = numbers.try_into().ok()?;
    let number = |at: usize| u32::from_be_bytes(core::array::from_fn(|byte| numbers[at + byte]));
    let direction = |number: u32, [ahead, behind]: [&str; 2]| {
        let arc = number.abs_diff(EQUATOR);
        let (degrees, minutes, arc) = (arc / 3_600_000, arc / 60_000 % 60, arc % 60_000);
        let side = if number >= EQUATOR { ahead } else { behind };
        format!("{degrees} {minutes} {}.{:03} {side}", arc / 1000, arc % 1000)
    };
    let (latitude, longitude) =
        (direction(number(0), ["N", "S"]), direction(number(4), ["E", "W"]));
    let height = i64::from(number(8)) - BELOW;
    let sign = if height < 0 { "-" } else { "" };
    let mut text = format!("{latitude} {longitude} {sign}{}", metres(height.unsigned_abs()));
    for length in [size, horizontal, vertical] {
        let (digit, power) = (u64::from(length >> 4), u32::from(length & 15));
        let length = (digit < 10 && power < 10).then_some(digit * 10_u64.pow(power))?;
        text = format!("{text} {}", metres(length));
    }
    Some(text).filter(|text| {
        let words: Vec<String> = text.split(' ').map(Into::into).collect();
        parse(&words).as_deref() == Ok(data)
    })
}

fn metres(centimetres: u64) -> String {
    format!("{}.{:02}m", centimetres / 100, centimetres % 100)
}
