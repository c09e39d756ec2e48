//! Mailboxes of mail receivers, such as `Ops <ops@example.com>`.
//!
//! One mailbox that the mail library refuses would keep the mail from all recipients. So nothing is
//! a mailbox here that the library refuses.

use super::web_address::is_host_name;

/// Longest part of an address before its `@`, in bytes.
const LONGEST_USER: usize = 64;
/// Signs that may stand beside letters and digits.
const PLAIN: &str = "!#$%&'*+-/=?^_`{|}~";

/// Returns `true` for `ops@example.com`, `Ops <ops@example.com>` and `"Ops, EU" <ops@example.com>`.
pub(super) fn is_mailbox(text: &str) -> bool {
    let text = text.trim_matches(' ');
    match text.strip_suffix('>') {
        Some(named) => {
            let parts = named.rsplit_once('<');
            parts.is_some_and(|(name, address)| is_name(name) && is_address(address))
        }
        None => is_address(text),
    }
}

/// Returns `true` for words of plain signs, and for texts in quotes.
fn is_name(name: &str) -> bool {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let is_written_right = name.chars().all(|sign| {
        if is_escaped {
            is_escaped = false;
            return sign.is_ascii();
        }
        is_quoted ^= sign == '"';
        is_escaped = is_quoted && sign == '\\';
        is_quoted || is_plain(sign) || " .\"".contains(sign)
    });
    is_written_right && !is_quoted && !name.trim_start().starts_with('.')
}

/// Returns `true` for `ops@example.com`, and for no quoted address.
fn is_address(address: &str) -> bool {
    address.split_once('@').is_some_and(|(user, host)| {
        let is_atom = |part: &str| !part.is_empty() && part.chars().all(is_plain);
        user.len() <= LONGEST_USER && user.split('.').all(is_atom) && is_host_name(host)
    })
}

fn is_plain(sign: char) -> bool {
    let is_space = sign.is_whitespace() || sign.is_control();
    sign.is_ascii_alphanumeric() || PLAIN.contains(sign) || !sign.is_ascii() && !is_space
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mailbox_has_one_address_and_a_plain_or_quoted_name() {
        for right in [
            "ops@example.com",
            " <ops@example.com> ",
            "Ops <o'ps+ha@mail-1.example.com>",
            "J. Müller <j.m@localhost>",
            r#""Ops, \"Night\" <EU>" <ops@example.com>"#,
        ] {
            assert!(is_mailbox(right), "{right}");
        }
        for wrong in [
            "",
            "nobody",
            "a@",
            "@b",
            "a..b@x",
            ".a@x",
            "a@x,b@x",
            "a@b@x",
            "a@x..y",
            "a@-x",
            "a b@x",
            "a@b\u{fc}cher.example",
            "Ops, Team <ops@example.com>",
            "Ops (Night) <ops@example.com>",
            "Ops @ Night <ops@example.com>",
            "Holdfast: HA <ha@example.com>",
            ".Ops <ops@example.com>",
            "\"Ops <ops@example.com>",
            "Ops <ops@example.com",
            "Ops <ops@example.com> x",
            "\"ops x\"@example.com",
        ] {
            assert!(!is_mailbox(wrong), "{wrong}");
        }
        assert!(is_mailbox(&("x".repeat(LONGEST_USER) + "@x")));
        assert!(!is_mailbox(&("x".repeat(LONGEST_USER + 1) + "@x")));
    }
}
