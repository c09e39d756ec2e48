//! The errors of parsing and exporting, with their next steps.

use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use holdfast_types::spec::SpecError;
use thiserror::Error;

use crate::{API_VERSION, MAX_BYTES, MAX_DOCUMENTS, variables};

/// Why a manifest cannot be used.
#[derive(Debug, Error)]
pub enum ManifestError {
    /// The file cannot be read.
    #[error("{}: cannot be read: {source}", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The file's name says that it is something else.
    #[error("{}: the name must end in .yaml, .yml, .json or .toml", path.display())]
    UnknownFormat { path: PathBuf },
    /// The file is too large.
    #[error("the file has {bytes} bytes, and the limit is {MAX_BYTES}; split the file")]
    TooLarge { bytes: usize },
    /// The file holds too many documents.
    #[error(
        "{documents} documents exceed the limit of {MAX_DOCUMENTS}; split the file, and \
         pass each part with -f"
    )]
    TooMany { documents: usize },
    /// The manifests of a request exceed a limit of [`parse_untrusted`](crate::parse_untrusted).
    #[error("the request exceeds the limit of {limit} {unit}")]
    RequestLimit { limit: usize, unit: &'static str },
    /// There is nothing in the file.
    #[error(
        "there is no document; begin with apiVersion: {API_VERSION} and a kind, such as Service"
    )]
    Empty,
    /// It is what `-o json` or `-o yaml` prints.
    #[error("this is the output of `-o json` or `-o yaml`, not a manifest")]
    Printed {
        /// The command that prints the manifest.
        command: String,
    },
    /// The text is not of the right shape.
    #[error("{place}{message}")]
    Shape { place: TextPosition, message: String, cause: ErrorCause },
    /// The shape is right, and what it says is not possible.
    #[error("document {number} ({what}): {}", holdfast_wire::wording::reworded(&error.to_string()))]
    Impossible { number: usize, what: String, error: SpecError, cause: ErrorCause },
    /// The specification cannot be written in this language.
    #[error("cannot be written: {0}")]
    Export(String),
    /// In which file it is.
    #[error("{}: {error}", path.display())]
    In { path: PathBuf, error: Box<ManifestError> },
}

/// The cause of an error, as far as it affects the explanation or the next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ErrorCause {
    /// A value has the wrong type.
    WrongType,
    /// A variable was not replaced by a value. It has no key if it is malformed.
    Variable { key: Option<String> },
    /// Any other cause.
    Other,
}

impl ManifestError {
    /// Creates a [`Self::Shape`] error without a particular cause.
    pub(crate) fn shape(position: Option<(u64, u64)>, message: String) -> Self {
        Self::Shape { place: TextPosition(position), message, cause: ErrorCause::Other }
    }

    /// The line and the column, if they are known.
    pub fn position(&self) -> Option<(u64, u64)> {
        match self {
            Self::In { error, .. } => error.position(),
            Self::Shape { place, .. } => place.0,
            _ => None,
        }
    }

    /// What to do about it.
    pub fn next_step(&self) -> String {
        let step = match self {
            Self::In { error, .. } => return error.next_step(),
            Self::Printed { command } => return format!("print the manifest instead: {command}"),
            // `saved::read` gives this kind to a file whose text is wrong.
            Self::Read { source, .. } if source.kind() != ErrorKind::Other => "check the path",
            Self::UnknownFormat { path } if is_zone_file(path) => {
                return format!(
                    "import a zone file with: holdfast zone import {} --zone ZONE; nothing was sent",
                    path.display()
                );
            }
            Self::UnknownFormat { .. } => "rename the file",
            Self::Shape { cause: ErrorCause::Variable { key }, .. }
            | Self::Impossible { cause: ErrorCause::Variable { key }, .. } => {
                &variables::unset_variable_advice(key.as_deref())
            }
            Self::Impossible { error, .. } => error.remedy().unwrap_or("correct the manifest"),
            _ => "correct the manifest",
        };
        format!("{step}; nothing was sent")
    }

    /// Like [`Self::next_step`], for a client of the API.
    pub fn advice_for_api_client(&self) -> String {
        let step = match self {
            Self::Printed { .. } => return self.next_step(),
            Self::RequestLimit { .. } => "split the manifests into several requests",
            Self::Shape { cause: ErrorCause::Variable { .. }, .. }
            | Self::Impossible { cause: ErrorCause::Variable { .. }, .. } => {
                "give its value in the request's field `variables`, which acts as --set"
            }
            Self::Impossible { error, .. } => error.remedy().unwrap_or("correct the manifest"),
            _ => "correct the manifest",
        };
        format!("{step}; nothing was changed")
    }
}

/// The line and the column of an error; `None` where a whole key is missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TextPosition(pub Option<(u64, u64)>);

impl fmt::Display for TextPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some((line, column)) => write!(f, "line {line}, column {column}: "),
            None => Ok(()),
        }
    }
}

/// Returns `true` for the names that servers give to zone files.
fn is_zone_file(path: &Path) -> bool {
    path.extension()
        .is_some_and(|ending| ["zone", "db"].iter().any(|usual| ending.eq_ignore_ascii_case(usual)))
}
