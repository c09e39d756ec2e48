//! Labels of an alert, by which people route, group and silence it.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::fmt::{self, Write as _};

use serde::{Deserialize, Serialize};

use super::packed::PackedTexts;

/// Labels of an alert: names with their values.
///
/// A missing label has the empty text as its value, as in Alertmanager.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Labels(Arc<PackedTexts>);

impl Labels {
    /// Most labels of an alert.
    pub const MOST: usize = 64;
    /// Longest name of a label, in bytes.
    pub const LONGEST_NAME: usize = 128;
    /// Longest value of a label, in bytes.
    pub const LONGEST_VALUE: usize = 512;

    /// Creates labels, without those that have an empty value.
    ///
    /// Errors: a name is empty or too long, a value is too long, or there are too many labels.
    pub fn new<N, V>(labels: impl IntoIterator<Item = (N, V)>) -> Result<Self, String>
    where
        N: Into<String>,
        V: Into<String>,
    {
        let mut known = BTreeMap::new();
        for (name, value) in labels {
            let (name, value): (String, String) = (name.into(), value.into());
            if name.is_empty() || name.len() > Self::LONGEST_NAME {
                return Err(format!("the name of a label has 1 to {} bytes", Self::LONGEST_NAME));
            }
            if value.len() > Self::LONGEST_VALUE {
                let most = Self::LONGEST_VALUE;
                return Err(format!("the value of label {name:?} is longer than {most} bytes"));
            }
            if !value.is_empty() {
                known.insert(name, value);
            }
        }
        if known.len() > Self::MOST {
            return Err(format!("an alert has at most {} labels", Self::MOST));
        }
        Ok(Self(Arc::new(known.into())))
    }

    /// Creates labels with the values that are neither empty nor too long.
    ///
    /// The caller has few labels with short names.
    pub fn fitting<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let fits = |(_, value): &(&str, &str)| (1..=Self::LONGEST_VALUE).contains(&value.len());
        Self(Arc::new(PackedTexts::of(labels.into_iter().filter(fits))))
    }

    /// Returns the labels in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter()
    }

    /// Returns the value of a label; empty if it is missing.
    pub fn get(&self, name: &str) -> &str {
        self.0.iter().find(|(known, _)| *known == name).map_or("", |(_, value)| value)
    }

    /// Returns the labels with these names.
    pub fn only(&self, names: &[String]) -> Self {
        let named = self.0.iter().filter(|(name, _)| names.iter().any(|one| one == name));
        Self(Arc::new(PackedTexts::of(named)))
    }

    /// Returns the fingerprint by which Alertmanager knows these labels: FNV-1a with 64 bits.
    pub fn fingerprint(&self) -> u64 {
        let bytes = self.0.iter().flat_map(|(name, value)| {
            name.bytes().chain([0xff]).chain(value.bytes()).chain([0xff])
        });
        bytes.fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        })
    }
}

impl fmt::Display for Labels {
    /// Writes the labels as Alertmanager does: `{service="shop",severity="critical"}`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_char('{')?;
        for (place, (name, value)) in self.0.iter().enumerate() {
            if place > 0 {
                f.write_char(',')?;
            }
            write_name(f, name)?;
            f.write_char('=')?;
            write_quoted(f, value)?;
        }
        f.write_char('}')
    }
}

/// Returns `true` if a name with this character is written in quotes.
pub(super) fn is_reserved(sign: char) -> bool {
    sign.is_whitespace() || "{}!=~,\\\"'`".contains(sign)
}

/// Writes the name of a label, in quotes if it needs them.
pub(super) fn write_name(f: &mut fmt::Formatter<'_>, name: &str) -> fmt::Result {
    if name.contains(is_reserved) { write_quoted(f, name) } else { f.write_str(name) }
}

/// Writes a text in quotes.
pub(super) fn write_quoted(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    f.write_char('"')?;
    for sign in text.chars() {
        match sign {
            '\n' => f.write_str("\\n")?,
            '"' | '\\' => write!(f, "\\{sign}")?,
            _ => f.write_char(sign)?,
        }
    }
    f.write_char('"')
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn a_missing_label_is_an_empty_one() {
        let labels = Labels::new([("service", "shop"), ("region", "")]).expect("valid");
        assert_eq!(labels, Labels::new([("service", "shop")]).expect("valid"));
        assert_eq!((labels.get("service"), labels.get("region")), ("shop", ""));
    }

    /// The fingerprint is that of Alertmanager's own library.
    #[test]
    fn alertmanager_knows_the_labels_by_the_same_fingerprint() {
        let labels = Labels::new([("service", "checkout"), ("alertname", "ServiceDown")]);
        assert_eq!(labels.expect("valid").fingerprint(), 0x60dd_2f01_b044_21fc);
    }

    #[test]
    fn labels_print_in_order_with_their_quotes() {
        let labels = Labels::new([("b", "say \"hi\"\n"), ("a", "C:\\"), ("my name", "x")]);
        let printed = r#"{a="C:\\",b="say \"hi\"\n","my name"="x"}"#;
        assert_eq!(labels.expect("valid").to_string(), printed);
    }

    #[test]
    fn labels_are_bounded() {
        let long = "x".repeat(Labels::LONGEST_VALUE);
        assert!(Labels::new([("a", long.clone())]).is_ok());
        assert!(Labels::new([("a", long + "x")]).is_err());
        assert!(Labels::new([("", "x")]).is_err());
        assert!(Labels::new([("x".repeat(Labels::LONGEST_NAME + 1), "x")]).is_err());
        let many = |count: usize| Labels::new((0..count).map(|number| (number.to_string(), "x")));
        assert!(many(Labels::MOST).is_ok() && many(Labels::MOST + 1).is_err());
    }
}
