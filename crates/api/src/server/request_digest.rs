//! The digest that binds a request id to the content of its request.

use holdfast_seal::Sealer;
use holdfast_state::Command;
use holdfast_types::hash::Hash;

/// Returns the digest of a request with this hash of its content.
///
/// The log stores the digest. So it depends on the sealing key if the request can hold a secret,
/// which could otherwise be guessed from a copy of the log.
pub(crate) fn digest(plain: Hash, command: &Command, sealer: &Sealer) -> u64 {
    let has_secrets = matches!(
        command.change(),
        Command::ApplyService { .. } | Command::ApplyResource { .. } | Command::ApplyTsigKey { .. }
    );
    let sealed =
        has_secrets.then(|| sealer.keys().seal_text_alike(&plain.0, "request digest").ok());
    sealed.flatten().map_or(plain, |text| Hash::of(text.as_bytes())).prefix()
}
