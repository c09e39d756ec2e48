//! Times of windows, as people declare them: a local time in a time zone, and a rule to repeat it.
//!
//! Here they are only texts. `holdfast-calendar` understands them, because rules about days and
//! time zones do not belong into `apply`.

use alloc::format;
use alloc::string::String;
use core::time::Duration;

use holdfast_types::spec::{SpecError, spec_error};

/// Longest start or rule, in bytes.
const LONGEST_TEXT: usize = 500;

/// Time of a window that may repeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timetable<'a> {
    /// Local time and time zone of the first start, such as `2027-03-28T02:30 Europe/Paris`.
    pub start: &'a str,
    /// Duration of the window.
    pub duration: Duration,
    /// Rule by which the window repeats, as an RRULE; `None` if it takes place once.
    pub repeat: Option<&'a str>,
    /// Dates on which the window does not take place, such as `2027-12-28`.
    pub except: &'a [String],
}

impl Timetable<'_> {
    /// Most dates on which a window does not take place.
    pub const MOST_EXCEPTIONS: usize = 100;

    /// Checks the sizes of all fields. Errors: the first invalid field, with the allowed values.
    pub(super) fn validate(&self) -> Result<(), SpecError> {
        for (field, text) in [("start", Some(self.start)), ("repeat", self.repeat)] {
            if text.is_some_and(|text| text.is_empty() || text.len() > LONGEST_TEXT) {
                return Err(spec_error(field, format!("write 1 to {LONGEST_TEXT} bytes")));
            }
        }
        if self.duration.is_zero() {
            return Err(spec_error("duration", "a window needs one; write it like 2h"));
        }
        let most = Self::MOST_EXCEPTIONS;
        if self.except.len() > most {
            let problem = format!("at most {most} dates are allowed; drop those that are over");
            return Err(spec_error("except", problem));
        }
        match self.except.iter().find(|date| date.len() > LONGEST_TEXT) {
            Some(_) => Err(spec_error("except", "write dates like 2027-12-28")),
            None => Ok(()),
        }
    }
}
