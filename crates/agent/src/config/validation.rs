//! The error with which a section of the configuration rejects a value.

/// The key and what is wrong with its value.
pub(super) type Problem = (String, String);

pub(super) fn problem(key: &str, problem: impl ToString) -> Problem {
    (key.to_owned(), problem.to_string())
}
