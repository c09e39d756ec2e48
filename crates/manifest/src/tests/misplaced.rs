//! What stands at the wrong place, or is no value that its key has, is told in words of manifests.

use super::*;

const BINDING: &str = "\
apiVersion: holdfast/v1
kind: Binding
metadata: { name: night }
spec:
  role: admin
  subjects: [\"user:x\"]
";

#[test]
fn a_line_that_is_indented_otherwise_than_its_neighbours_is_named() {
    yaml(BINDING).unwrap_or_else(|e| panic!("{e}"));
    for (text, told) in [
        (
            BINDING.replace("  subjects", " subjects"),
            "line 6, column 2: subjects starts in column 2, and its siblings in column 3 or 1",
        ),
        (BINDING.replace("  subjects", "   subjects"), "line 6, column 4: subjects starts in"),
        (BINDING.replace("  subjects", "subjects"), "line 6, column 1: subjects is not indented"),
        (BINDING.replace("spec:", " spec:"), "line 4, column 2: spec starts in column 2"),
        (SMALL.replace("  checks:", " checks:"), "line 14, column 2: checks starts in column 2"),
        (SMALL.replace("    - name: us", "   - name: us"), "line 13, column 4: name starts in"),
        (SMALL.replace("      type: tcp", "       type: tcp"), "line 16, column 8: type starts in"),
    ] {
        let error = yaml(&text).expect_err(told).to_string();
        assert!(error.starts_with(told), "{text}{error}");
    }
}

#[test]
fn a_value_in_place_of_keys_is_told_with_the_keys() {
    let check = |added: &str| SMALL.replace("type: tcp", &format!("type: https\n      {added}"));
    for (text, keys) in [
        (SMALL.replace("spec:\n", "spec:\n  quorum: 2\n"), "regions, veto_percent"),
        (SMALL.replace("metadata:\n  name: shop\n", "metadata: shop\n"), "name, namespace"),
        (check("expect: 200"), "status, body_contains, "),
        (check("tls: \"ca.pem\" # ours"), "server_name, ca_file, "),
    ] {
        let error = yaml(&text).expect_err(keys).to_string();
        let told = format!("a mapping is expected here, with the keys: {keys}");
        assert!(error.contains(&told), "{error}");
    }
    let text = "apiVersion = \"holdfast/v1\"\nkind = \"Service\"\nmetadata.name = \"shop\"\n\
        [spec]\nquorum = 2\n";
    let error = parse(text, Format::Toml, &NoFiles).expect_err("no keys").to_string();
    assert!(error.contains("with the keys: regions, veto_percent, checks"), "{error}");
}

#[test]
fn the_range_that_is_told_of_a_number_is_the_one_that_is_taken() {
    let with = |key: &str, number: u32| {
        let text = match key {
            "percent" => FULL.replace(" at_least: ", " percent: "),
            _ => FULL.to_owned(),
        };
        let (before, after) = text.split_once(&format!(" {key}: ")).expect(key);
        let after = after.trim_start_matches(|one: char| one.is_ascii_digit());
        yaml(&format!("{before} {key}: {number}{after}"))
    };
    for (key, least, most) in parse_errors::RANGES {
        for number in [least, most] {
            with(key, number).unwrap_or_else(|e| panic!("{key}: {number}: {e}"));
        }
        for number in [least.checked_sub(1), Some(most + 1)].into_iter().flatten() {
            assert!(with(key, number).is_err(), "{key}: {number}");
        }
    }
    let gold = yaml(&FULL.replace("tier: 3", "tier: gold")).expect_err("no number").to_string();
    assert!(gold.contains("expected a whole number from 0 to 4"), "{gold}");
}
