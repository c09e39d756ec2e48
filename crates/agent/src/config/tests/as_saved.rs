//! A configuration as editors and word processors save it: read like the clean one, or refused in words.

use super::*;

#[test]
fn marks_and_line_ends_change_nothing() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("holdfast.toml");
    let read = |text: &str| {
        std::fs::write(&file, text).expect("writes");
        AgentConfig::read(&file).unwrap_or_else(|error| panic!("{error}"))
    };
    let clean = read(GOOD);
    for text in [
        format!("\u{feff}{GOOD}"),
        GOOD.replace('\n', "\r\n"),
        format!("\u{feff}{}", GOOD.replace('\n', "\r\n")),
        GOOD.replace("name", "\tname"),
    ] {
        assert_eq!(read(&text), clean, "{text:?}");
    }
}

#[test]
fn what_only_looks_right_and_what_has_another_type_is_told_in_words() {
    for (from, to, expected) in [
        (
            "\"eu-1\"\ndata",
            "\u{201c}eu-1\u{201d}\ndata",
            "holdfast.toml: line 3, column 8: the line contains a typographic quote: type \" or '",
        ),
        ("= \"data\"", "=\u{a0}\"data\"", "the line contains a no-break space: type a plain one"),
        ("data_dir =", "data_dir\u{a0}=", "line 4, column 9: the line contains a no-break space"),
        ("\"data\"", "\"data\"\u{a0}", "the line contains a no-break space"),
        ("\"eu-1\"\ndata", "\"eu-1\u{a0}\"\ndata", "; it contains a no-break space"),
        (
            "[tls]",
            "[probe]\nper_host = \"many\"\n[tls]",
            "line 17, column 12: per_host: expected a whole number of at least 0, found \"many\"",
        ),
        (
            "[tls]",
            "[dns]\nthreads = -1\n[tls]",
            "threads: expected a whole number of at least 0, found -1",
        ),
        ("\"prod-eu\"", "5", "id: expected a quoted string, found 5"),
        ("\"data\"", "5", "data_dir: expected a quoted path, found 5"),
        ("[\"127.0.0.1:5353\"]", "\"127.0.0.1:5353\"", "expected a list such as"),
        ("plaintext = true", "plaintext = \"yes\"", "expected true or false, found \"yes\""),
        ("\n[node]", "telemetry = 5\n[node]", "expected a map of keys and values, found 5"),
    ] {
        assert!(GOOD.contains(from), "{from}");
        let error = parse(&GOOD.replacen(from, to, 1)).expect_err(expected).to_string();
        assert!(error.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn a_comment_is_not_to_blame() {
    let text = GOOD.replace("[listen]", "[listen # \u{201c}ours\u{201d}");
    let error = parse(&text).expect_err("a bracket is missing").to_string();
    assert!(error.contains("line 5") && !error.contains("typographic"), "{error}");
}
