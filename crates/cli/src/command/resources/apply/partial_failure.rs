//! The error for a partially completed apply, with the result of each part.

use holdfast_apply::{Sent, name_of};
use holdfast_state::resources::revision::DeclarationKey;

use super::submit::Submission;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::humanize;
use crate::manifest::Manifest;

/// So many parts of each end are named; the others are counted.
const MAX_NAMED: usize = 8;

/// How a part of a run ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    Done,
    Refused,
    /// A member may have done it without an answer.
    Unknown,
    /// No member got it.
    Unsent,
}

impl End {
    fn of<T>(sent: &Sent<T>) -> Self {
        let is_unreached =
            |failure: &Failure| failure.exit() == Exit::Unavailable && failure.reason().is_none();
        match sent {
            None => Self::Unsent,
            Some(Ok(_)) => Self::Done,
            Some(Err(failure)) if failure.is_open() => Self::Unknown,
            Some(Err(failure)) if is_unreached(failure) => Self::Unsent,
            Some(Err(_)) => Self::Refused,
        }
    }
}

/// Returns the first failure of a run, with its other refusals and the result of each part.
pub(super) fn failure(
    submission: &Submission,
    documents: &[Manifest],
    validate_only: bool,
) -> Option<Failure> {
    let Submission { report, has_unknown_writes } = submission;
    let mut failures = report.failures();
    let mut first = failures.next()?.clone();
    let refusals = failures.filter(|it| it.exit() != Exit::Unavailable && !it.awaits_approval());
    for other in refusals.take(MAX_NAMED) {
        first = first.fact("also:", other.message().to_owned());
    }
    let mut ends = of(documents, &report.documents, &report.surplus, &report.deletions);
    for (_, end) in &mut ends {
        if *has_unknown_writes && *end == End::Unsent {
            *end = End::Unknown;
        }
    }
    Some(with_parts(first, &ends, validate_only))
}

/// Every document and every deletion of a run, by name.
fn of<T>(
    documents: &[Manifest],
    sent: &[Sent<T>],
    surplus: &[DeclarationKey],
    deletions: &[Sent<Vec<String>>],
) -> Vec<(String, End)> {
    let declared = documents.iter().zip(sent).map(|(document, sent)| {
        let (kind, name) = name_of(document);
        (format!("{kind} {name}"), End::of(sent))
    });
    let deleted = surplus.iter().zip(deletions).map(|(key, sent)| {
        let name = key.to_string().replacen('/', " ", 1);
        (format!("deletion of {name}"), End::of(sent))
    });
    declared.chain(deleted).collect()
}

/// The failure with the parts of the run. Of a run with one part it says everything itself.
fn with_parts(failure: Failure, ends: &[(String, End)], validate_only: bool) -> Failure {
    if ends.len() < 2 {
        return failure;
    }
    let done = if validate_only { "checked:" } else { "done:" };
    let kinds = [
        (End::Done, done),
        (End::Refused, "refused:"),
        (End::Unknown, "unknown:"),
        (End::Unsent, "unsent:"),
    ];
    kinds.into_iter().fold(failure, |failure, (end, title)| {
        let names = ends.iter().filter(|(_, one)| *one == end).map(|(name, _)| name.as_str());
        let names: Vec<&str> = names.collect();
        match names.is_empty() {
            true => failure,
            false => failure.fact(title, humanize::first(&names, MAX_NAMED)),
        }
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tonic::{Code, Status};
    use tonic_types::{ErrorDetails, StatusExt as _};

    use super::*;
    use crate::manifest::sample::SERVICE;
    use crate::manifest::{self, Format};

    /// Services of these names.
    fn services(names: &[&str]) -> Vec<Manifest> {
        let texts = names.iter().map(|name| {
            let named = SERVICE.replace("{ name: shop }", &format!("{{ name: {name} }}"));
            named.replace("shop.example.test", &format!("{name}.example.test"))
        });
        let text = texts.collect::<Vec<_>>().join("---\n");
        manifest::parse(&text, Format::Yaml, Path::new(".")).expect("right")
    }

    fn refused() -> Failure {
        Failure::refused("apply service two", &Status::new(Code::InvalidArgument, "in no zone"))
    }

    /// What comes of a group that does nothing, with its reason.
    fn unavailable(reason: &str) -> Failure {
        let details = ErrorDetails::with_error_info(reason, "holdfast", []);
        let status = Status::with_error_details(Code::Unavailable, "not possible", details);
        Failure::refused("apply service two", &status)
    }

    /// What the error says beside the failure itself.
    fn lines(
        failure: Failure,
        ends: &[(String, End)],
        validate_only: bool,
    ) -> Vec<(String, String)> {
        let plain = failure.to_string();
        let text = with_parts(failure, ends, validate_only).to_string();
        let more = text.lines().filter(|line| !plain.lines().any(|known| known == *line));
        let parts = more.filter_map(|line| line.trim().split_once(':'));
        parts.map(|(title, names)| (title.to_owned(), names.trim().to_owned())).collect()
    }

    fn expected(lines: &[(&str, &str)]) -> Vec<(String, String)> {
        lines.iter().map(|(title, names)| (title.to_string(), names.to_string())).collect()
    }

    #[test]
    fn a_refusal_in_the_middle_is_told_with_what_was_done_and_what_was_never_sent() {
        let documents = services(&["one", "two", "three"]);
        let ends = of(&documents, &[Some(Ok(())), Some(Err(refused())), None], &[], &[]);
        let told =
            [("done", "service one"), ("refused", "service two"), ("unsent", "service three")];
        assert_eq!(lines(refused(), &ends, false), expected(&told));
        let dry = [("checked", "service one"), told[1], told[2]];
        assert_eq!(lines(refused(), &ends, true), expected(&dry));
    }

    #[test]
    fn only_what_a_member_may_have_done_without_an_answer_is_unknown() {
        let documents = services(&["one", "two", "three"]);
        let silent = || Failure::new(Exit::Unavailable, "cannot apply: no member answered");
        let done = ("done", "service one");
        let refused = vec![done, ("refused", "service two"), ("unsent", "service three")];
        let unknown = vec![done, ("unknown", "service two"), ("unsent", "service three")];
        for (failure, told) in [
            (silent(), vec![done, ("unsent", "service two, service three")]),
            (silent().open(true), unknown.clone()),
            (unavailable("OUTCOME_UNKNOWN").open(true), unknown.clone()),
            // One member was silent, and another one has no quorum.
            (unavailable("NO_QUORUM").open(true), unknown),
            (unavailable("NO_QUORUM"), refused.clone()),
            (unavailable("AUDIT_UNAVAILABLE"), refused),
        ] {
            let sent = [Some(Ok(())), Some(Err(failure.clone())), None];
            let ends = of(&documents, &sent, &[], &[]);
            assert_eq!(lines(failure, &ends, false), expected(&told));
        }
    }

    #[test]
    fn deletions_of_a_set_are_parts_of_the_run() {
        let documents = services(&["one"]);
        let keys: [DeclarationKey; 3] = ["role/night", "service/pay/old", "zone/old.test"]
            .map(|key| key.parse().expect("a key"));
        let deletions = [Some(Ok(Vec::new())), Some(Err(refused())), None];
        let ends = of(&documents, &[Some(Ok(()))], &keys, &deletions);
        let told = [
            ("done", "service one, deletion of role night"),
            ("refused", "deletion of service pay/old"),
            ("unsent", "deletion of zone old.test"),
        ];
        assert_eq!(lines(refused(), &ends, false), expected(&told));
        // A document was refused, so nothing was deleted.
        let ends = of(&documents, &[Some(Err::<(), _>(refused()))], &keys, &[None, None, None]);
        let unsent =
            "deletion of role night, deletion of service pay/old, deletion of zone old.test";
        let told = [("refused", "service one"), ("unsent", unsent)];
        assert_eq!(lines(refused(), &ends, false), expected(&told));
    }

    #[test]
    fn of_many_parts_some_are_named_and_the_others_counted() {
        let part = |number: usize| (format!("service s{number}"), End::Unsent);
        let mut ends: Vec<(String, End)> = (1..=100).map(part).collect();
        ends[0].1 = End::Refused;
        let unsent = lines(refused(), &ends, false).pop().expect("it is told").1;
        assert!(unsent.starts_with("service s2, service s3, "), "{unsent}");
        assert!(unsent.ends_with("service s9 and 91 more"), "{unsent}");
    }

    #[test]
    fn a_run_of_one_document_says_nothing_twice() {
        let documents = services(&["one"]);
        let ends = of(&documents, &[Some(Err::<(), _>(refused()))], &[], &[]);
        assert_eq!(with_parts(refused(), &ends, false), refused());
    }
}
