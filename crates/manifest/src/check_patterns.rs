//! Estimates the work of compiling the regular expressions of checks, so that an agent can refuse
//! a request before it compiles any.
//!
//! The estimate takes time in proportion to the text. Its unit is one literal character.

use holdfast_types::spec::{
    AssertOperator, Assertion, BodyExpectation, Check, CheckKind, DialogueAction, DialogueStep,
    ResponsePart, SpecError,
};
use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{
    Ast, ClassPerl, ClassPerlKind, ClassSet, ClassSetItem, Flag, Flags, RepetitionKind,
    RepetitionRange,
};

/// The cost of all patterns of a request.
const MAX_REQUEST_COST: u64 = 2_000_000;
/// The cost above which a pattern is large. `ApplyService` has always accepted any number of smaller ones.
const LARGE_COST: u64 = 25_000;
/// The highest cost of a repetition, because the compiler stops at its size limit.
const MAX_REPETITION_COST: u64 = 400_000;
/// The cost of an empty pattern.
const BASE_COST: u64 = 100;
/// The cost of a class with hundreds of ranges, such as `\w` or `\p{L}`.
const UNICODE_CLASS_COST: u64 = 1000;
/// The cost of `\d`.
const DIGIT_COST: u64 = 100;
/// The cost of a few ranges beyond ASCII, as in `.` or `\s`.
const WIDE_COST: u64 = 20;
/// The cost of ignoring case in a class that may span all of Unicode.
const FOLDING_COST: u64 = 10_000;

/// Returns the regular expressions of a check.
pub fn regex_patterns(check: &Check) -> Vec<&str> {
    let mut found = Vec::new();
    for request in check.kind.http_requests() {
        if let Some(BodyExpectation::Matches(pattern)) = &request.expect_body {
            found.push(pattern.as_str());
        }
        found.extend(assertion_patterns(&request.assertions));
        found.extend(dialogue_patterns(&request.dialogue));
    }
    match &check.kind {
        CheckKind::Tcp(tcp) => found.extend(dialogue_patterns(&tcp.dialogue)),
        CheckKind::Dns(dns) => found.extend(assertion_patterns(&dns.assertions)),
        CheckKind::Promql(promql) => found.extend(assertion_patterns(&promql.assertions)),
        CheckKind::Transaction(transaction) => {
            let extractions = transaction.all_steps().flat_map(|(_, step)| &step.extract);
            let from_body = extractions.filter(|one| one.source.part == ResponsePart::Body);
            let keys = from_body.map(|one| one.source.key.as_str());
            found.extend(keys.filter(|key| !key.is_empty()));
        }
        _ => {}
    }
    found
}

fn assertion_patterns(assertions: &[Assertion]) -> impl Iterator<Item = &str> {
    assertions
        .iter()
        .filter(|one| matches!(one.operator, AssertOperator::Matches | AssertOperator::NotMatches))
        .map(|one| one.value.as_str())
}

fn dialogue_patterns(steps: &[DialogueStep]) -> impl Iterator<Item = &str> {
    let expected = steps.iter().filter(|step| step.action == DialogueAction::Expect);
    expected.filter_map(|step| std::str::from_utf8(&step.data).ok())
}

/// Returns a check that addresses an endpoint in the same way, and has nothing to compile.
pub fn without_patterns(check: &Check) -> Check {
    let mut check = check.clone();
    for request in check.kind.http_requests_mut() {
        request.expect_body = None;
        request.assertions.clear();
        request.dialogue.clear();
    }
    match &mut check.kind {
        CheckKind::Tcp(tcp) => tcp.dialogue.clear(),
        CheckKind::Dns(dns) => dns.assertions.clear(),
        CheckKind::Promql(promql) => promql.assertions.clear(),
        CheckKind::Transaction(transaction) => {
            let steps = transaction.steps.iter_mut().chain(&mut transaction.cleanup);
            let extractions = steps.flat_map(|step| &mut step.extract);
            for extraction in extractions.filter(|one| one.source.part == ResponsePart::Body) {
                extraction.source.key.clear();
            }
        }
        _ => {}
    }
    check
}

/// Refuses the checks of a batch if all their patterns together cost too much.
pub fn check_batch_regex_cost<'a>(
    checks: impl IntoIterator<Item = &'a Check>,
) -> Result<(), SpecError> {
    check_total_cost(checks.into_iter().flat_map(regex_patterns).map(pattern_cost))
}

/// Refuses the checks of one service if their large patterns together cost too much.
pub fn check_service_regex_cost(checks: &[Check]) -> Result<(), SpecError> {
    check_total_cost(
        checks.iter().flat_map(regex_patterns).map(pattern_cost).filter(|cost| *cost > LARGE_COST),
    )
}

fn check_total_cost(mut costs: impl Iterator<Item = u64>) -> Result<(), SpecError> {
    costs.try_fold(MAX_REQUEST_COST, u64::checked_sub).map(drop).ok_or_else(|| SpecError {
        field: "checks".to_owned(),
        problem: format!(
            "the regular expressions in this request exceed the complexity limit of \
             {MAX_REQUEST_COST}; send fewer, use smaller repetition counts, or use ASCII classes \
             such as [0-9A-Za-z_] instead of \\w"
        ),
    })
}

fn pattern_cost(pattern: &str) -> u64 {
    let text_cost = BASE_COST + pattern.len() as u64;
    // Validation refuses a longer pattern, and one that does not parse, without compiling it.
    if pattern.len() > Check::MAX_BLOB {
        return text_cost;
    }
    let parse = |text: &str| Parser::new().parse(text).ok();
    let Some(ast) = parse(pattern).or_else(|| parse(&fill_placeholders(pattern))) else {
        return text_cost;
    };
    let mut estimate = RegexSizeEstimator::default();
    let size = estimate.size(&ast);
    let folding = if estimate.ignores_case { estimate.wide_classes * FOLDING_COST } else { 0 };
    text_cost.max(BASE_COST + size + folding)
}

/// Replaces each `{{name}}` of a transaction with `1`, as its validation does.
fn fill_placeholders(pattern: &str) -> String {
    let is_legal = |one: char| one.is_ascii_alphanumeric() || matches!(one, '-' | '_');
    let is_name = |name: &str| !name.is_empty() && name.chars().all(is_legal);
    let mut filled = String::new();
    for part in pattern.split_inclusive("}}") {
        match part.strip_suffix("}}").and_then(|part| part.rsplit_once("{{")) {
            Some((before, name)) if is_name(name.trim_ascii()) => filled.extend([before, "1"]),
            _ => filled.push_str(part),
        }
    }
    filled
}

/// Walks a pattern. The parser limits its depth.
#[derive(Default)]
struct RegexSizeEstimator {
    ignores_case: bool,
    /// Classes that may span all of Unicode. Each is folded once, however often it repeats.
    wide_classes: u64,
}

impl RegexSizeEstimator {
    fn size(&mut self, ast: &Ast) -> u64 {
        match ast {
            Ast::Empty(_) | Ast::Literal(_) | Ast::Assertion(_) => 1,
            Ast::Dot(_) => WIDE_COST,
            Ast::ClassPerl(class) => perl_class_size(class),
            Ast::ClassUnicode(_) => self.record_large_character_class(UNICODE_CLASS_COST),
            Ast::ClassBracketed(class) if class.negated => {
                WIDE_COST + self.class_set_size(&class.kind)
            }
            Ast::ClassBracketed(class) => self.class_set_size(&class.kind),
            Ast::Flags(set) => {
                self.ignores_case |= ignores_case(&set.flags);
                1
            }
            Ast::Group(group) => {
                self.ignores_case |= group.flags().is_some_and(ignores_case);
                1 + self.size(&group.ast)
            }
            Ast::Repetition(repetition) => {
                let once = self.size(&repetition.ast);
                let repeated = once.saturating_mul(copies(&repetition.op.kind).into());
                once.max(repeated.min(MAX_REPETITION_COST))
            }
            Ast::Alternation(all) => all.asts.iter().map(|one| self.size(one)).sum(),
            Ast::Concat(all) => all.asts.iter().map(|one| self.size(one)).sum(),
        }
    }

    fn class_set_size(&mut self, set: &ClassSet) -> u64 {
        match set {
            ClassSet::Item(item) => self.class_item_size(item),
            ClassSet::BinaryOp(both) => {
                self.class_set_size(&both.lhs) + self.class_set_size(&both.rhs)
            }
        }
    }

    fn class_item_size(&mut self, item: &ClassSetItem) -> u64 {
        match item {
            ClassSetItem::Range(range) if !range.end.c.is_ascii() => {
                self.record_large_character_class(WIDE_COST)
            }
            ClassSetItem::Ascii(class) if class.negated => {
                self.record_large_character_class(WIDE_COST)
            }
            ClassSetItem::Perl(class) if class.negated => {
                self.record_large_character_class(perl_class_size(class))
            }
            ClassSetItem::Perl(class) => perl_class_size(class),
            ClassSetItem::Unicode(_) => self.record_large_character_class(UNICODE_CLASS_COST),
            ClassSetItem::Bracketed(class) => {
                let size = self.class_set_size(&class.kind);
                self.record_large_character_class(WIDE_COST + size)
            }
            ClassSetItem::Union(all) => all.items.iter().map(|one| self.class_item_size(one)).sum(),
            _ => 1,
        }
    }

    fn record_large_character_class(&mut self, size: u64) -> u64 {
        self.wide_classes += 1;
        size
    }
}

fn ignores_case(flags: &Flags) -> bool {
    flags.flag_state(Flag::CaseInsensitive) == Some(true)
}

fn perl_class_size(class: &ClassPerl) -> u64 {
    match class.kind {
        ClassPerlKind::Word => UNICODE_CLASS_COST,
        ClassPerlKind::Digit => DIGIT_COST,
        ClassPerlKind::Space => WIDE_COST,
    }
}

/// Returns how often the compiler copies the operand of a repetition.
fn copies(kind: &RepetitionKind) -> u32 {
    use RepetitionRange::{AtLeast, Bounded, Exactly};
    match kind {
        RepetitionKind::Range(Exactly(count) | AtLeast(count) | Bounded(_, count)) => *count,
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{SERVICE, service};

    fn check(keys: &str) -> Check {
        service(&SERVICE.replace("type: tcp", keys)).checks.remove(0)
    }

    #[test]
    fn every_place_of_a_pattern_is_found_and_removed() {
        for keys in [
            "type: http, expect: { body_matches: x }",
            "type: http, expect: { assertions: ['body !matches x', 'body contains y'] }",
            "type: http, websocket: true, dialogue: [{ send: a }, { expect: x }]",
            "type: tcp, dialogue: [{ expect: x }]",
            "type: dns, query: example.test, expect: { assertions: ['answer matches x'] }",
            "type: transaction, steps: [{ name: a, type: http, expect: { body_matches: x } }]",
            "type: transaction, steps: [{ name: a, type: http, extract: { a: body x, b: json /b } }]",
        ] {
            assert_eq!(regex_patterns(&check(keys)), ["x"], "{keys}");
            assert!(regex_patterns(&without_patterns(&check(keys))).is_empty(), "{keys}");
        }
    }

    #[test]
    fn the_cost_grows_with_classes_and_counts() {
        for (pattern, expected) in [
            ("ready", 5),
            ("(", 1),
            ("[0-9a-f]{32}", 64),
            (r"\w+", 1000),
            (r"\w{0}", 1000),
            (r"\w{4}{1,8}", 32_000),
            (r"{{ id }}\w{32}", 32_001),
            (r"\w{32}a{{{count}}}", 32_001),
            (r"(?i)[\s\S]{10}", 10_401),
            ("a{4000000000}{4000000000}{4000000000}", MAX_REPETITION_COST),
        ] {
            assert_eq!(pattern_cost(pattern) - BASE_COST, expected, "{pattern}");
        }
    }

    #[test]
    fn a_batch_counts_all_patterns_and_a_service_only_large_ones() {
        let small = vec![check(r"type: http, expect: { body_matches: '\w{20}' }"); 100];
        assert!(check_batch_regex_cost(&small[..99]).is_ok());
        assert!(check_batch_regex_cost(&small).is_err());
        assert!(check_service_regex_cost(&small).is_ok());
        let large = vec![check(r"type: http, expect: { body_matches: '\w{256}' }"); 8];
        assert!(check_service_regex_cost(&large[..7]).is_ok());
        assert!(check_service_regex_cost(&large).is_err());
    }
}
