//! Errors that cross the erased layer without losing their kind or their location.

use alloc::boxed::Box;
use alloc::string::{String, ToString as _};
use core::fmt;

use serde::de::{self, Expected, Unexpected};

use super::Names;

/// An error on its way back to the format, which words it and adds the location.
#[derive(Debug)]
pub struct ErasedError(Box<Kind>);

#[derive(Debug)]
enum Kind {
    /// The text of the format's own error, which waits in a [`Stash`].
    Stashed(String),
    Custom(String),
    InvalidType(Found, String),
    InvalidValue(Found, String),
    InvalidLength(usize, String),
    UnknownVariant(String, Names),
    UnknownField(String, Names),
    MissingField(&'static str),
    DuplicateField(&'static str),
}

/// An owned [`Unexpected`]. JSON has its own wording for the first two.
#[derive(Debug)]
enum Found {
    Unit,
    Float(f64),
    Other(String),
}

impl Found {
    fn new(unexpected: Unexpected<'_>) -> Self {
        match unexpected {
            Unexpected::Unit => Self::Unit,
            Unexpected::Float(number) => Self::Float(number),
            other => Self::Other(other.to_string()),
        }
    }

    fn borrow(&self) -> Unexpected<'_> {
        match self {
            Self::Unit => Unexpected::Unit,
            Self::Float(number) => Unexpected::Float(*number),
            Self::Other(text) => Unexpected::Other(text),
        }
    }
}

impl ErasedError {
    #[cold]
    #[inline(never)]
    fn new(kind: Kind) -> Self {
        Self(Box::new(kind))
    }

    /// Makes the same error in a format's own type.
    pub(super) fn convert<E: de::Error>(&self) -> E {
        match &*self.0 {
            Kind::Stashed(text) | Kind::Custom(text) => E::custom(text),
            Kind::InvalidType(found, wanted) => E::invalid_type(found.borrow(), &wanted.as_str()),
            Kind::InvalidValue(found, wanted) => E::invalid_value(found.borrow(), &wanted.as_str()),
            Kind::InvalidLength(length, wanted) => E::invalid_length(*length, &wanted.as_str()),
            Kind::UnknownVariant(name, known) => E::unknown_variant(name, known),
            Kind::UnknownField(name, known) => E::unknown_field(name, known),
            Kind::MissingField(name) => E::missing_field(name),
            Kind::DuplicateField(name) => E::duplicate_field(name),
        }
    }
}

impl fmt::Display for ErasedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.convert::<de::value::Error>().fmt(f)
    }
}

impl core::error::Error for ErasedError {}

impl de::Error for ErasedError {
    #[cold]
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self::new(Kind::Custom(message.to_string()))
    }

    #[cold]
    fn invalid_type(found: Unexpected<'_>, wanted: &dyn Expected) -> Self {
        Self::new(Kind::InvalidType(Found::new(found), wanted.to_string()))
    }

    #[cold]
    fn invalid_value(found: Unexpected<'_>, wanted: &dyn Expected) -> Self {
        Self::new(Kind::InvalidValue(Found::new(found), wanted.to_string()))
    }

    #[cold]
    fn invalid_length(length: usize, wanted: &dyn Expected) -> Self {
        Self::new(Kind::InvalidLength(length, wanted.to_string()))
    }

    #[cold]
    fn unknown_variant(name: &str, known: Names) -> Self {
        Self::new(Kind::UnknownVariant(name.into(), known))
    }

    #[cold]
    fn unknown_field(name: &str, known: Names) -> Self {
        Self::new(Kind::UnknownField(name.into(), known))
    }

    #[cold]
    fn missing_field(name: &'static str) -> Self {
        Self::new(Kind::MissingField(name))
    }

    #[cold]
    fn duplicate_field(name: &'static str) -> Self {
        Self::new(Kind::DuplicateField(name))
    }
}

/// Holds a format's error while a placeholder propagates through the type's code.
pub(super) struct Stash<E>(Option<E>);

impl<E: de::Error> Stash<E> {
    pub(super) fn new() -> Self {
        Self(None)
    }

    /// Keeps the error and returns its placeholder.
    #[cold]
    pub(super) fn keep(&mut self, error: E) -> ErasedError {
        ErasedError::new(Kind::Stashed(self.0.insert(error).to_string()))
    }

    /// Returns the kept error for its placeholder, and converts any other.
    #[cold]
    pub(super) fn restore(self, error: &ErasedError) -> E {
        match (&*error.0, self.0) {
            (Kind::Stashed(_), Some(original)) => original,
            _ => error.convert(),
        }
    }
}
