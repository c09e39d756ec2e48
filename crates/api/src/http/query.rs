//! Parameters in the query of a URL, as clients of Alertmanager write them.

use std::borrow::Cow;

use holdfast_ops::alert::Matchers;
use url::form_urlencoded;

use super::error::Problem;

/// A parameter with its value.
pub(super) struct Parameter<'a> {
    pub(super) name: Cow<'a, str>,
    pub(super) value: Cow<'a, str>,
}

/// Returns the parameters of a query.
pub(super) fn parameters(query: &str) -> impl Iterator<Item = Parameter<'_>> {
    form_urlencoded::parse(query.as_bytes()).map(|(name, value)| Parameter { name, value })
}

impl Parameter<'_> {
    /// Reads a truth value. Errors: it is none.
    pub(super) fn flag(&self) -> Result<bool, Problem> {
        let flag = self.value.parse::<bool>();
        flag.map_err(|_| self.wrong(format!("{:?} is neither true nor false", self.value)))
    }

    /// Reads matchers. Errors: how they are written.
    pub(super) fn matchers(&self) -> Result<Matchers, Problem> {
        self.value.parse::<Matchers>().map_err(|why| self.wrong(why))
    }

    /// Says what is wrong with the value.
    pub(super) fn wrong(&self, why: String) -> Problem {
        Problem::wrong(format!("{}: {why}", self.name))
    }
}
