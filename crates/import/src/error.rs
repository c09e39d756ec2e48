//! Errors that stop a whole import.

/// Why nothing was imported.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// A file is not in the language of the source.
    #[error("cannot parse {file}: {reason}")]
    Syntax { file: String, reason: String, advice: String },
    /// No file has a top-level key of the source.
    #[error("this is not {expected} input: it has no `{}`", .keys.join("` or `"))]
    WrongSource { expected: &'static str, keys: &'static [&'static str], advice: String },
    /// The scrape timeout does not exceed the exporter's offset.
    #[error("--scrape-timeout leaves no time for a probe: the exporter subtracts 500ms")]
    ScrapeTimeoutTooShort,
    /// A target is neither a URL nor an address.
    #[error("invalid --target: {0}")]
    InvalidTarget(&'static str),
    /// A requested module is not in the input.
    #[error("there is no module {name}; the input has {known}")]
    UnknownModule { name: String, known: String },
    /// The Zone manifest would be invalid.
    #[error("cannot define zone {zone}: {reason}")]
    InvalidZone { zone: String, reason: String },
}

impl ImportError {
    /// Returns whether an option is wrong, rather than the input.
    pub fn is_usage(&self) -> bool {
        !matches!(self, Self::Syntax { .. } | Self::WrongSource { .. })
    }

    /// Returns what the user should do next.
    pub fn next_step(&self) -> &str {
        match self {
            Self::Syntax { advice, .. } | Self::WrongSource { advice, .. } => advice,
            Self::ScrapeTimeoutTooShort => "pass a longer one, such as 10s",
            Self::InvalidTarget(_) => "write a URL, or HOST[:PORT]",
            Self::UnknownModule { .. } => "correct --module, or omit it",
            Self::InvalidZone { .. } => "pass another --zone",
        }
    }
}
