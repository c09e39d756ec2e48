//! Stores behave alike.
