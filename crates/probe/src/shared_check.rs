//! The check of a probe, borrowed from its service's declaration instead of copied for each target.

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use holdfast_types::spec::{Check, Service};

/// A copy-on-write [`Check`].
#[derive(Clone)]
pub struct SharedCheck(Source);

#[derive(Clone)]
enum Source {
    /// The service, and the index of the check in it.
    Declared(Arc<Service>, usize),
    Owned(Arc<Check>),
}

impl SharedCheck {
    /// Returns the checks of a service.
    pub(crate) fn all_of(service: &Arc<Service>) -> impl Iterator<Item = Self> {
        (0..service.checks.len()).map(move |index| Self(Source::Declared(service.clone(), index)))
    }

    /// Borrows from another copy of the same declaration, so that the former one can be freed.
    pub(crate) fn rebind(&mut self, copy: &Arc<Service>) {
        if let Source::Declared(service, _) = &mut self.0 {
            *service = Arc::clone(copy);
        }
    }
}

impl From<Check> for SharedCheck {
    fn from(check: Check) -> Self {
        Self(Source::Owned(Arc::new(check)))
    }
}

impl Deref for SharedCheck {
    type Target = Check;

    fn deref(&self) -> &Check {
        match &self.0 {
            Source::Declared(service, index) => &service.checks[*index],
            Source::Owned(check) => check,
        }
    }
}

impl DerefMut for SharedCheck {
    fn deref_mut(&mut self) -> &mut Check {
        if matches!(self.0, Source::Declared(..)) {
            *self = Check::clone(self).into();
        }
        match &mut self.0 {
            Source::Owned(check) => Arc::make_mut(check),
            Source::Declared(..) => unreachable!("the check has just been copied"),
        }
    }
}

impl PartialEq for SharedCheck {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for SharedCheck {}

impl fmt::Debug for SharedCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&**self, f)
    }
}
