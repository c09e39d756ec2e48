//! Patterns of matchers: regular expressions that mean the same on every replica.
//!
//! ```text
//! what a person writes ──Translation──▶ the same, with a fixed meaning ──▶ regex-automata
//! ```
//!
//! `apply` compares labels with patterns. So neither the release of the library, nor its features,
//! nor the machine may decide which patterns are valid and what they match. The library's Unicode
//! tables change with its releases, and its bound on memory depends on the machine. So the
//! translation needs no tables, and computes the cost of a pattern from its text.
//!
//! Classes such as `\w` are ASCII, as in Go. Matching takes linear time.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::str::Chars;

use regex_automata::meta::Regex;
use regex_automata::util::syntax;

/// Longest pattern in bytes.
const LONGEST: usize = 512;
/// Most steps of a pattern: its characters and items of classes, with all repetitions written out.
const MOST_STEPS: usize = 1000;
/// Deepest nesting of a pattern.
const DEEPEST: u32 = 250;
/// Cost of an empty pattern.
const BASE_COST: usize = 10;
/// Cost of an item that can match characters outside ASCII, which take up to four bytes.
const WIDE_COST: usize = 4;
/// Bytes of the lazy DFA's cache for each unit of cost. The cache affects only speed.
const CACHE_PER_COST: usize = 1024;
/// Largest cache of the lazy DFA, in bytes.
const LARGEST_CACHE: usize = 2 << 20;

/// A regular expression that matches whole values.
#[derive(Debug)]
pub(super) struct Pattern {
    regex: Regex,
    /// Text with which every matching value begins.
    prefix: String,
    /// The pattern begins with `(?i)`, so it takes ASCII letters of either case.
    folds: bool,
}

impl Pattern {
    /// Compiles a pattern, whatever it costs. Errors: what it must not hold, as the end of a
    /// sentence about it.
    pub(super) fn new(pattern: &str) -> Result<Self, String> {
        let Translation { written, folds, cost, .. } = Translation::of(pattern)?;
        #[cfg(debug_assertions)]
        super::effort::record(|effort| effort.compiled += 1);
        // The other engines take more time to build, or more memory, than they save on labels.
        let engines = Regex::config()
            .nfa_size_limit(None)
            .auto_prefilter(false)
            .dfa(false)
            .onepass(false)
            .backtrack(false)
            .hybrid_cache_capacity(cost.total.saturating_mul(CACHE_PER_COST).min(LARGEST_CACHE));
        let regex = Regex::builder()
            .configure(engines)
            .syntax(syntax::Config::new().nest_limit(DEEPEST))
            .build(&format!("^(?:{written})$"));
        // The library's own messages change, and a refusal in the audit chain must not.
        let regex = regex.map_err(|_| "is no regular expression")?;
        Ok(Self { regex, prefix: literal_prefix(pattern).into(), folds })
    }

    /// Returns the cost of a pattern without compiling it; `None` if it would not be compiled.
    ///
    /// The size of the automaton, and so the time to build it and to match one byte, is at most
    /// proportional to the cost. `apply` decides by it, so a change needs a new logic version.
    pub(super) fn cost(pattern: &str) -> Option<usize> {
        Some(Translation::of(pattern).ok()?.cost.total)
    }

    /// Returns `true` if the pattern matches the whole value.
    pub(super) fn matches(&self, value: &str) -> bool {
        if self.folds {
            self.regex.is_match(&value.to_ascii_lowercase())
        } else {
            value.starts_with(&self.prefix) && self.regex.is_match(value)
        }
    }
}

/// Returns a text with which every value begins that the pattern matches.
fn literal_prefix(pattern: &str) -> &str {
    if pattern.contains('|') {
        return "";
    }
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_".contains(byte);
    let end = pattern.bytes().take_while(is_plain).count();
    let is_repeated = pattern[end..].starts_with(['*', '+', '?', '{']);
    &pattern[..end.saturating_sub(usize::from(is_repeated))]
}

/// A sum over the parts of a pattern, with all repetitions written out.
#[derive(Default)]
struct Tally {
    total: usize,
    /// Amount of the last part, which a count repeats.
    last: usize,
    /// Total before each group that is open.
    open: Vec<usize>,
}

impl Tally {
    /// Counts a new part.
    fn add(&mut self, amount: usize) {
        self.last = 0;
        self.extend(amount);
    }

    /// Adds to the last part.
    fn extend(&mut self, amount: usize) {
        self.total = self.total.saturating_add(amount);
        self.last = self.last.saturating_add(amount);
    }

    fn repeat(&mut self, times: usize) {
        self.extend(self.last.saturating_mul(times.saturating_sub(1)));
    }
}

/// A pattern that is translated for the library, from left to right.
struct Translation {
    written: String,
    folds: bool,
    /// Characters and items of classes, which decide whether a pattern is valid.
    steps: Tally,
    /// All parts, operators included, which decide whether a new pattern is admitted.
    cost: Tally,
}

impl Translation {
    fn of(pattern: &str) -> Result<Self, String> {
        if pattern.len() > LONGEST {
            return Err(format!("is longer than {LONGEST} bytes"));
        }
        let plain = pattern.strip_prefix("(?i)");
        let (steps, cost) = (Tally::default(), Tally { total: BASE_COST, ..Tally::default() });
        let mut this = Self { written: String::new(), folds: plain.is_some(), steps, cost };
        let mut rest = plain.unwrap_or(pattern).chars();
        while let Some(sign) = rest.next() {
            match sign {
                '(' => this.begin_group(&mut rest)?,
                ')' => this.end_group()?,
                '[' => this.class(&mut rest)?,
                '{' => this.count(&mut rest)?,
                '*' | '+' | '?' => {
                    this.written.push(sign);
                    this.cost.extend(1);
                }
                '|' | '^' | '$' => {
                    this.written.push(sign);
                    this.cost.add(1);
                }
                '.' => {
                    this.written.push('.');
                    this.steps.add(1);
                    this.cost.add(WIDE_COST);
                }
                _ => {
                    let cost = this.item(sign, &mut rest)?;
                    this.steps.add(1);
                    this.cost.add(cost);
                }
            }
        }
        if !this.steps.open.is_empty() {
            return Err("has a ( without its )".into());
        }
        if this.steps.total > MOST_STEPS {
            return Err(format!("has more than {MOST_STEPS} characters with its repetitions"));
        }
        Ok(this)
    }

    /// Writes a character or an escape sequence, and returns its cost.
    fn item(&mut self, sign: char, rest: &mut Chars<'_>) -> Result<usize, String> {
        let is_wide = if sign == '\\' {
            let escaped = rest.next();
            self.escape(escaped)?;
            matches!(escaped, Some('D' | 'W' | 'S'))
        } else {
            self.literal(sign);
            !sign.is_ascii()
        };
        Ok(if is_wide { WIDE_COST } else { 1 })
    }

    /// Writes a character that stands for itself.
    fn literal(&mut self, sign: char) {
        // The crate reads `\<` and `\>` as edges of words.
        if sign.is_ascii_punctuation() && !matches!(sign, '<' | '>') {
            self.written.push('\\');
        }
        self.written.push(if self.folds { sign.to_ascii_lowercase() } else { sign });
    }

    /// Writes what follows a backslash.
    fn escape(&mut self, sign: Option<char>) -> Result<(), String> {
        let class = match sign.ok_or("ends with a backslash")? {
            'd' => "[0-9]",
            'D' => "[^0-9]",
            'w' => "[0-9A-Za-z_]",
            'W' => "[^0-9A-Za-z_]",
            's' => r"[\t\n\f\r ]",
            'S' => r"[^\t\n\f\r ]",
            'n' => r"\n",
            'r' => r"\r",
            't' => r"\t",
            sign if sign.is_ascii_punctuation() => {
                self.literal(sign);
                return Ok(());
            }
            sign => {
                let known = r"\d, \w, \s, \D, \W, \S, \n, \r and \t";
                return Err(format!("has \\{sign}; the known letters are {known}"));
            }
        };
        self.written.push_str(class);
        Ok(())
    }

    fn begin_group(&mut self, rest: &mut Chars<'_>) -> Result<(), String> {
        if rest.as_str().starts_with('?') {
            let inside = rest.as_str().strip_prefix("?:");
            let problem = "has a (? that is neither (?: nor a (?i) at its start";
            *rest = inside.ok_or(problem)?.chars();
        }
        self.written.push_str("(?:");
        for tally in [&mut self.steps, &mut self.cost] {
            tally.open.push(tally.total);
        }
        Ok(())
    }

    fn end_group(&mut self) -> Result<(), String> {
        for tally in [&mut self.steps, &mut self.cost] {
            let before = tally.open.pop().ok_or("has a ) without its (")?;
            tally.last = tally.total.saturating_sub(before);
        }
        self.written.push(')');
        self.cost.extend(1);
        Ok(())
    }

    fn class(&mut self, rest: &mut Chars<'_>) -> Result<(), String> {
        self.written.push('[');
        let mut cost = 0;
        if let Some(inside) = rest.as_str().strip_prefix('^') {
            self.written.push('^');
            cost += WIDE_COST;
            *rest = inside.chars();
        }
        let mut items = 0;
        loop {
            match rest.next().ok_or("has a [ without its ]")? {
                ']' if items > 0 => break,
                // The crate has more operators inside [ ] than Go.
                '-' if !rest.as_str().starts_with(['-', '\\']) => self.written.push('-'),
                '[' if rest.as_str().starts_with(':') => {
                    return Err("has a POSIX class; write its ranges, such as [A-Za-z]".into());
                }
                '[' | '-' => return Err(r"has a [ or - inside [ ]; write \[ or \-".into()),
                sign => cost += self.item(sign, rest)?,
            }
            items += 1;
        }
        self.written.push(']');
        self.steps.add(items);
        self.cost.add(cost.max(1));
        Ok(())
    }

    fn count(&mut self, rest: &mut Chars<'_>) -> Result<(), String> {
        let problem = r"has a { that begins no count such as {2,5}; write \{ for the character";
        let (count, after) = rest.as_str().split_once('}').ok_or(problem)?;
        let (least, most) = count.split_once(',').unwrap_or((count, count));
        let most = if most.is_empty() { least } else { most };
        let is_number =
            |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        if !is_number(least) || !is_number(most) {
            return Err(problem.into());
        }
        let times: usize = most.parse().map_err(|_| problem)?;
        self.steps.repeat(times);
        self.cost.repeat(times);
        // The count is an operator, and each optional repetition is a branch.
        self.cost.extend(times.saturating_sub(least.parse().unwrap_or(times)).max(1));
        self.written.push_str(&format!("{{{count}}}"));
        *rest = after.chars();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;
    use regex_automata::nfa::thompson::NFA;

    use super::*;

    fn patterns() -> impl Strategy<Value = String> {
        let atoms = r"a a b ab A - ü . ^ $ \d \W \s \n \. [a-b] [^a] [ä-𐍈] [\w-] [-] () ( ] \";
        let counts =
            ["", "", "", "", "*", "+", "?", "+*", "{0}", "{2}", "{0,3}", "{2,}", "|", "||"];
        let atom = select(atoms.split(' ').collect::<Vec<_>>()).prop_map(String::from);
        let pattern = atom.prop_recursive(3, 12, 3, move |inner| {
            let part = (inner, any::<bool>(), select(counts.to_vec()));
            let part = part.prop_map(|(part, is_group, count)| match is_group {
                true => format!("({part}){count}"),
                false => format!("{part}{count}"),
            });
            vec(part, 1..4).prop_map(|parts| parts.concat())
        });
        (select(&["", "", "(?i)"][..]), pattern).prop_map(|(flag, rest)| format!("{flag}{rest}"))
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(1000))]

        /// Releases up to logic version 17 compile the translation with the `regex` crate.
        #[test]
        fn earlier_releases_accept_and_match_the_same(
            pattern in patterns(),
            values in vec("[ab]{0,4}|[abAB1ü𐍈. \n-]{0,3}", 30),
        ) {
            let Ok(Translation { written, folds, .. }) = Translation::of(&pattern) else {
                return Ok(());
            };
            let mut earlier = regex::RegexBuilder::new(&format!("^(?:{written})$"));
            let earlier = earlier.size_limit(usize::MAX).nest_limit(250).build();
            let present = Pattern::new(&pattern);
            prop_assert_eq!(earlier.is_ok(), present.is_ok());
            let (Ok(earlier), Ok(present)) = (earlier, present) else { return Ok(()) };
            for value in values {
                let folded = if folds { value.to_ascii_lowercase() } else { value.clone() };
                prop_assert_eq!(present.matches(&value), earlier.is_match(&folded), "{:?}", value);
            }
        }

        #[test]
        fn the_cost_bounds_the_size_of_the_automaton(pattern in patterns()) {
            if let Ok(Translation { written, cost, .. }) = Translation::of(&format!("({pattern}){{9}}"))
                && let Ok(automaton) = NFA::new(&written)
            {
                prop_assert!(automaton.states().len() <= 4 * cost.total);
            }
        }
    }

    /// Replicas of different releases must compute the same costs.
    #[test]
    fn costs_are_fixed() {
        for (pattern, cost) in [
            ("", 10),
            ("eu-.*", 18),
            ("shop|cart", 19),
            ("(?i)ü", 14),
            (r"[^a-z]\W\d", 21),
            ("[a-z0-9]{1,63}", 324),
            ("(^|$){100}", 411),
            ("((){9999999999}){9999999999}", usize::MAX),
        ] {
            assert_eq!(Pattern::cost(pattern), Some(cost), "{pattern}");
        }
    }

    #[test]
    fn a_pattern_matches_whole_values_as_in_go() {
        for (pattern, value, expected) in [
            ("shop|cart", "shop", true),
            ("shop|cart", "shops", false),
            ("shop|cart", "my cart", false),
            ("", "", true),
            (".*", "", true),
            (".+", "", false),
            ("Z.rich", "Zürich", true),
            ("[^a]", "ü", true),
            ("[äöü]+", "üö", true),
            (r"eu-\d+", "eu-12", true),
            (r"\d", "٣", false),
            (r"\w+", "é", false),
            (r"[\w.-]+", "a.b-c_9", true),
            (r"\W", "é", true),
            (r"[^\s]+", "a b", false),
            (r"a\.b\/c\<", "a.b/c<", true),
            ("[]a]+", "a]", true),
            ("[a&&b]+", "&ab", true),
            ("[a~~b]+", "~ab", true),
            ("a{2,3}", "aaaa", false),
            ("(ab){2,}", "ababab", true),
            ("(?:a|b)c?", "b", true),
            ("(?i)SHOP-[A-F]+", "Shop-cafe", true),
            ("SHOP", "shop", false),
            ("a.b", "a\nb", false),
            ("^a$", "a", true),
        ] {
            let compiled = Pattern::new(pattern).unwrap_or_else(|why| panic!("{pattern}: {why}"));
            assert_eq!(compiled.matches(value), expected, "{pattern} {value:?}");
        }
    }

    #[test]
    fn what_the_library_or_its_release_would_decide_is_refused() {
        for pattern in [
            "(",
            ")",
            "a)(b",
            "[a",
            "a\\",
            "*",
            "a|*",
            r"\pL",
            r"\bshop",
            r"\1",
            r"\x41",
            "(?u:a)",
            "(?s).",
            "(?P<name>a)",
            "a(?i)b",
            "[[:alpha:]]",
            "[a--b]",
            r"[A-\w]",
            "a{b}",
            "a{,3}",
            "a{3,2}",
            "a{+1}",
            "{2}",
        ] {
            assert!(Pattern::new(pattern).is_err(), "{pattern}");
        }
    }

    #[test]
    fn the_size_of_a_pattern_is_bounded_with_its_repetitions() {
        for (pattern, fits) in [
            ("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", true),
            ("a{1000}", true),
            ("a{1001}", false),
            ("(a{10}b){91}", false),
            ("((a{20}){20}){20}", false),
            ("a{99999999999999999999}", false),
        ] {
            assert_eq!(Pattern::new(pattern).is_ok(), fits, "{pattern}");
        }
        assert!(Pattern::new(&"a".repeat(LONGEST)).is_ok());
        assert!(Pattern::new(&"a".repeat(LONGEST + 1)).is_err());
    }
}
