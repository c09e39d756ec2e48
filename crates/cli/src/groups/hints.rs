//! Tells people where `--in` matters: what a command has left out, and which group its advice means.

use holdfast_client::GroupHints;
use holdfast_state::regions::registry::GLOBAL_NAME;

use super::scope::Scope;
use crate::exit::Exit;
use crate::failure::Failure;

/// The start of a command in advice.
const PROGRAM: &str = "holdfast ";
/// Commands that also find deleted declarations, which have no owner any more.
const HISTORY_COMMANDS: [&str; 3] = ["diff", "history", "rollback"];

/// Adds `--in` to advice, according to the group that answered.
pub(crate) trait RegionGroupAdvice {
    /// Advice whose commands reach the group that answered.
    fn aim(&self, advice: &str) -> String;
    /// A failure whose next step minds the groups.
    fn advise(&self, command: &str, failure: Failure) -> Failure;
}

impl RegionGroupAdvice for GroupHints {
    fn aim(&self, advice: &str) -> String {
        let mut pieces = advice.split(PROGRAM);
        let mut text = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            text.push_str(PROGRAM);
            if let Some(group) = piece.lines().next().and_then(|line| group_for(self, line)) {
                text.extend(["--in ", group, " "]);
            }
            text.push_str(piece);
        }
        text
    }

    fn advise(&self, command: &str, failure: Failure) -> Failure {
        if command == "report" && failure.exit() == Exit::Unavailable && self.others.get().is_some()
        {
            return failure.also(
                "each region group reports only the period in which it owned a service: add --in \
                 global, or --in REGION",
            );
        }
        let may_be_deleted = failure.is_about_absence() && HISTORY_COMMANDS.contains(&command);
        let next = failure.next_step().map(|next| self.aim(next));
        match (self.unasked().filter(|_| may_be_deleted && !failure.has_region_group_hint()), next)
        {
            (Some(others), _) => failure
                .also(format!("if it was deleted in a region group ({others}), add --in GROUP")),
            (None, Some(next)) => failure.instead(next),
            (None, None) => failure,
        }
    }
}

/// Returns the group that a command must name, if it would not find the one that answered.
///
/// Agents of every release suggest commands as text, so this parses the command line's syntax.
fn group_for<'a>(hints: &'a GroupHints, command: &str) -> Option<&'a str> {
    let (scope, rest) = Scope::read(command).filter(|(_, rest)| !rest.contains("--in "))?;
    let region = hints.group.get().map(String::as_str);
    match scope {
        Scope::Partial | Scope::Log | Scope::Chosen => region,
        Scope::ById(_) if rest.starts_with(' ') => {
            region.or(hints.several.get().map(|()| GLOBAL_NAME))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::OnceLock;
    use std::sync::atomic::AtomicBool;

    use clap::CommandFactory as _;
    use tonic::Status;

    use super::*;
    use crate::cli::Cli;

    fn told(group: Option<&str>) -> GroupHints {
        let group = group.map_or_else(OnceLock::new, |name| OnceLock::from(name.to_owned()));
        GroupHints {
            group,
            several: OnceLock::from(()),
            owes_warning: AtomicBool::new(true),
            others: OnceLock::from(vec!["eu".to_owned(), "us".to_owned()]),
            drift: OnceLock::new(),
        }
    }

    #[test]
    fn advice_of_a_region_group_reaches_that_group() {
        let failure = || Failure::error("k is in use").next("holdfast tsig add k --replace");
        let aimed = told(Some("eu")).advise("tsig add", failure());
        let next = aimed.next_step().expect("it has one");
        assert_eq!(next, "holdfast --in eu tsig add k --replace");
        Cli::command().try_get_matches_from(next.split(' ')).expect("it is a command");
        assert_eq!(told(None).advise("tsig add", failure()), failure());
        assert_eq!(told(Some("eu")).aim("holdfast explain shop"), "holdfast explain shop");
    }

    #[test]
    fn a_command_that_covers_one_group_names_the_others() {
        let global = told(None);
        assert!(global.left_out().is_some_and(|text| text.contains("(eu, us)")));
        assert_eq!(global.left_out(), None, "it warns once");
        assert_eq!(told(Some("eu")).left_out(), None);
        assert_eq!(GroupHints::default().left_out(), None);
    }

    #[test]
    fn advice_with_an_id_names_its_group_once() {
        let advice = "holdfast plan approve 1 (holdfast plan status)";
        for (region, name) in [(Some("eu"), "eu"), (None, "global")] {
            let aimed = told(region).aim(advice);
            assert_eq!(
                aimed,
                format!("holdfast --in {name} plan approve 1 (holdfast plan status)")
            );
            assert_eq!(told(Some("us")).aim(&aimed), aimed);
        }
        assert_eq!(GroupHints::default().aim(advice), advice);
    }

    #[test]
    fn a_deleted_declaration_may_be_in_a_region_group() {
        let absent = || Failure::refused("read the history", &Status::not_found("no such service"));
        let advised = told(None).advise("history", absent());
        assert!(advised.to_string().contains("deleted in a region group (eu, us)"), "{advised}");
        assert_eq!(told(None).advise("explain", absent()), absent());
    }

    #[test]
    fn a_refusal_that_names_the_owning_group_gets_no_second_hint() {
        use tonic_types::{ErrorDetails, StatusExt as _};

        let metadata = [("group", "eu"), ("next_step", "ask group eu")];
        let metadata = metadata.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let details = ErrorDetails::with_error_info("NOT_FOUND", "holdfast", metadata);
        let status = Status::with_error_details(tonic::Code::NotFound, "no such service", details);
        let advised = told(None).advise("history", Failure::refused("read the history", &status));
        assert_eq!(advised.next_step(), Some("ask group eu"));
    }

    #[test]
    fn a_report_whose_group_is_down_points_to_the_others() {
        let advice =
            |told: GroupHints| told.advise("report", Failure::new(Exit::Unavailable, "down"));
        assert!(advice(told(None)).next_step().is_some_and(|next| next.contains("--in global")));
        assert_eq!(advice(GroupHints::default()).next_step(), None, "there is no other group");
    }
}
