//! Sealed texts in declarations, which stand in the place of a secret.

use alloc::string::String;

use holdfast_types::sealed::Sealed;
use holdfast_types::spec::{SpecError, spec_error};

/// Returns `true` for a text that replaces a secret.
pub(super) fn is_sealed(text: &str) -> bool {
    text.starts_with(Sealed::TEXT)
}

/// Checks that each sealed text is whole. Errors: the field of one that nobody can open.
pub(super) fn check_sealed<'a>(
    texts: impl IntoIterator<Item = (&'static str, &'a String)>,
) -> Result<(), SpecError> {
    let is_cut = |text: &str| is_sealed(text) && !Sealed::is_whole(text);
    match texts.into_iter().find(|(_, text)| is_cut(text)) {
        Some((field, _)) => {
            let problem = "its sealed text is cut or mistyped; copy all of it, or write the secret";
            Err(spec_error(field, problem))
        }
        None => Ok(()),
    }
}
