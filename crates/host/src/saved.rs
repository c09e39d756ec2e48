//! Text as people, Windows and spreadsheets save it: as UTF-8, UTF-16 or UTF-32, with or without a byte-order mark.

use std::io;
use std::path::Path;

/// The byte-order mark.
const MARK: char = '\u{feff}';

/// The text of a file. Errors: it cannot be read, or how it is saved and what to do about that.
pub fn read(path: &Path) -> io::Result<String> {
    text(std::fs::read(path)?).map_err(io::Error::other)
}

/// Reads the file that a key names, without blanks around it. Errors: it is empty or unreadable.
pub fn filled(key: &str, file: &Path) -> Result<String, String> {
    let name = file.display();
    match read(file) {
        Ok(text) if text.trim().is_empty() => Err(format!("{key}: {name} is empty")),
        Ok(text) => Ok(text.trim().to_owned()),
        Err(error) => Err(format!("{key}: cannot read {name}: {error}")),
    }
}

/// The text that these bytes are. Errors: the line that is no text, and what to do about that.
pub fn text(bytes: Vec<u8>) -> Result<String, String> {
    let text = match &bytes[..] {
        [0xff, 0xfe, 0, 0, rest @ ..] => utf32(rest, u32::from_le_bytes)?,
        [0, 0, 0xfe, 0xff, rest @ ..] => utf32(rest, u32::from_be_bytes)?,
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        _ => utf8(bytes)?,
    };
    if text.contains('\0') {
        return Err("it contains NUL bytes, and may be UTF-16; save the file as UTF-8".into());
    }
    let text = if has_cr_line_ends(text.as_bytes()) { text.replace('\r', "\n") } else { text };
    if !text.contains(MARK) {
        return Ok(text);
    }
    // Of files that were joined, each may begin with one.
    Ok(text.split_inclusive('\n').map(|line| line.trim_start_matches(MARK)).collect())
}

/// Like [`text`], for a format that also allows bytes that are not UTF-8.
pub fn decode_text_or_keep_bytes(bytes: Vec<u8>) -> Vec<u8> {
    match text(bytes.clone()) {
        Ok(text) => text.into_bytes(),
        Err(_) if has_cr_line_ends(&bytes) && !bytes.contains(&0) => {
            bytes.into_iter().map(|byte| if byte == b'\r' { b'\n' } else { byte }).collect()
        }
        Err(_) => bytes,
    }
}

/// Whether lines end with a carriage return alone. An editor may have added a final line feed.
fn has_cr_line_ends(bytes: &[u8]) -> bool {
    let content = bytes.trim_ascii_end();
    !content.contains(&b'\n') && content.contains(&b'\r')
}

/// Decodes a PEM file. Errors: its encoding is wrong, or `why_not` says what it is instead.
pub fn decode_pem_file(
    bytes: Vec<u8>,
    why_not: fn(&[u8]) -> &'static str,
) -> Result<String, String> {
    // UTF-16 has zeros between the letters.
    let letters: Vec<u8> = bytes.iter().copied().filter(|byte| *byte != 0).collect();
    let is_text = String::from_utf8_lossy(&letters).contains("-----BEGIN ");
    let why = why_not(&bytes);
    // Saving a binary file as text would destroy it.
    text(bytes).map_err(|error| if is_text { error } else { why.to_owned() })
}

fn utf8(bytes: Vec<u8>) -> Result<String, String> {
    String::from_utf8(bytes).map_err(|error| {
        let good = error.utf8_error().valid_up_to();
        let line = 1 + error.as_bytes()[..good].iter().filter(|byte| **byte == b'\n').count();
        format!("line {line} is not UTF-8; save the file as UTF-8")
    })
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, String> {
    let (units, rest) = bytes.as_chunks::<2>();
    let text: Result<String, _> = char::decode_utf16(units.iter().map(|one| unit(*one))).collect();
    text.ok().filter(|_| rest.is_empty()).ok_or_else(|| unlike("UTF-16"))
}

fn utf32(bytes: &[u8], unit: fn([u8; 4]) -> u32) -> Result<String, String> {
    let (units, rest) = bytes.as_chunks::<4>();
    let text: Option<String> = units.iter().map(|one| char::from_u32(unit(*one))).collect();
    text.filter(|_| rest.is_empty()).ok_or_else(|| unlike("UTF-32"))
}

fn unlike(form: &str) -> String {
    format!("it has a {form} byte order mark but invalid content; save the file as UTF-8")
}

/// What a line holds that looks like something else, which explains why it is not understood.
pub fn lookalike(line: &str) -> Option<&'static str> {
    let known = [
        ('\u{a0}', "a no-break space: type a plain one"),
        ('\u{202f}', "a no-break space: type a plain one"),
        ('\u{200b}', "a zero-width space: delete it"),
        ('\u{201c}', "a typographic quote: type \" or '"),
        ('\u{201d}', "a typographic quote: type \" or '"),
        ('\u{201e}', "a typographic quote: type \" or '"),
        ('\u{2018}', "a typographic quote: type \" or '"),
        ('\u{2019}', "a typographic quote: type \" or '"),
        ('\u{2013}', "a dash: type a hyphen"),
        ('\u{2014}', "a dash: type a hyphen"),
        ('\t', "a tab: indent with spaces"),
    ];
    known.into_iter().find(|(odd, _)| line.contains(*odd)).map(|(_, what)| what)
}

/// Finds the first line of YAML with a [`lookalike`] in its indentation or around its key.
///
/// The parser takes such a line for text, and often fails only at a later one.
pub fn find_yaml_lookalike_character(text: &str) -> Option<(usize, &'static str)> {
    let in_line = |line: &str| {
        let content = line.trim_start();
        let is_blank = |one: char| one.is_whitespace() || one == '\u{200b}';
        let key = content.trim_start_matches(|one| one == '-' || is_blank(one));
        let after_key =
            key.trim_start_matches(|one: char| one.is_alphanumeric() || "_-./".contains(one));
        let value = after_key.trim_start_matches(is_blank).strip_prefix(':').unwrap_or(key);
        let syntax = &content[..content.len() - value.trim_start_matches(is_blank).len()];
        // A tab is wrong only in the indentation.
        lookalike(&line[..line.len() - content.len()])
            .or_else(|| syntax.split('\t').find_map(lookalike))
    };
    (1..).zip(text.lines()).find_map(|(number, line)| Some((number, in_line(line)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_save_a_text_gives_the_same() {
        let wide = |unit: fn(u16) -> [u8; 2]| {
            "\u{feff}größe\n".encode_utf16().flat_map(unit).collect::<Vec<u8>>()
        };
        let widest = |unit: fn(u32) -> [u8; 4]| {
            "\u{feff}größe\n".chars().map(u32::from).flat_map(unit).collect::<Vec<u8>>()
        };
        for bytes in [
            "größe\n".into(),
            "\u{feff}größe\n".into(),
            wide(u16::to_le_bytes),
            wide(u16::to_be_bytes),
            widest(u32::to_le_bytes),
            widest(u32::to_be_bytes),
        ] {
            assert_eq!(text(bytes).as_deref(), Ok("größe\n"));
        }
    }

    #[test]
    fn carriage_returns_end_lines_only_in_a_file_without_line_feeds() {
        assert_eq!(text(b"a\rb\r".into()).as_deref(), Ok("a\nb\n"));
        assert_eq!(decode_text_or_keep_bytes(b"; gr\xf6\xdfe\rb\n".into()), b"; gr\xf6\xdfe\nb\n");
        for unchanged in ["a\r\n", "a\r\nb\r\n", "a \"x\ry\"\nb\n"] {
            assert_eq!(text(unchanged.into()).as_deref(), Ok(unchanged));
        }
    }

    #[test]
    fn a_no_break_space_is_found_in_the_syntax_of_yaml_and_not_in_its_values() {
        let line = |text: &str| {
            find_yaml_lookalike_character(&text.replace('~', "\u{a0}")).map(|found| found.0)
        };
        for wrong in ["~a: b", "a:~b", "a~: b", "a:~", "-~a", "  - a:~b", "---~"] {
            assert_eq!(line(&format!("x: 1\n{wrong}\n")), Some(2), "{wrong}");
        }
        for right in ["a: b~c", "# a:~b", "a: \"~\"", "- b~c", "a:\tb"] {
            assert_eq!(line(right), None, "{right}");
        }
    }

    #[test]
    fn marks_of_files_that_were_joined_are_left_out() {
        let joined = "\u{feff}a: 1\r\n\u{feff}---\nb: x\u{feff}y\n";
        assert_eq!(text(joined.into()).as_deref(), Ok("a: 1\r\n---\nb: x\u{feff}y\n"));
    }

    #[test]
    fn what_is_no_text_is_told_with_its_line() {
        let why = text(b"a\nb\ngr\xf6\xdfe\n".into()).expect_err("it is Latin-1");
        assert!(why.contains("line 3") && why.contains("save the file as UTF-8"), "{why}");
        assert!(text(b"a\0b\0".into()).is_err_and(|why| why.contains("UTF-16")));
        assert!(text(b"\xff\xfe\x00\xd8".into()).is_err_and(|why| why.contains("a UTF-16 byte")));
        assert!(text(b"\xff\xfea\0\n".into()).is_err(), "half of its last character is missing");
        assert!(text(b"\0\0\xfe\xff\0\0\xd8\0".into()).is_err_and(|why| why.contains("UTF-32")));
    }
}
