//! Tells people where `--in` matters: what a command has left out, and which group its advice means.

use std::sync::OnceLock;

use super::reach::is_of;
use crate::exit::Exit;
use crate::failure::Failure;

/// Commands that cover one group, and whose output looks as if it covered the cluster.
const PARTIAL: [&str; 16] = [
    "audit export",
    "audit search",
    "audit tail",
    "audit verify",
    "backup create",
    "backup list",
    "backup status",
    "change list",
    "dns dump",
    "drill list",
    "drill overdue",
    "events",
    "incident list",
    "region evacuate",
    "report",
    "tsig list",
];
/// Commands that advice names, and that ask the global group unless they are told otherwise.
const UNAIMED: [&str; 5] = ["audit ", "backup ", "coverage", "incident ", "tsig "];
/// Commands that also find deleted declarations, which have no owner any more.
const OF_THE_PAST: [&str; 3] = ["diff", "history", "rollback"];

/// What the answers to one command have said of the groups.
#[derive(Debug, Default)]
pub(crate) struct Told {
    /// The region group that answered.
    pub group: OnceLock<String>,
    /// The region groups, if there are any and the command named no group.
    pub others: OnceLock<Vec<String>>,
}

impl Told {
    /// The region groups that nobody has asked, as a list.
    fn unasked(&self) -> Option<String> {
        self.others.get().filter(|_| self.group.get().is_none()).map(|all| all.join(", "))
    }

    /// Advice whose commands reach the group that answered.
    pub(crate) fn aim(&self, advice: &str) -> String {
        let Some(group) = self.group.get().filter(|_| !advice.contains("--in ")) else {
            return advice.to_owned();
        };
        UNAIMED.iter().fold(advice.to_owned(), |text, words| {
            text.replace(&format!("holdfast {words}"), &format!("holdfast --in {group} {words}"))
        })
    }

    /// Says that a command has left out the region groups.
    pub(super) fn left_out(&self, command: &str) -> Option<String> {
        let others = self.unasked().filter(|_| PARTIAL.iter().any(|one| is_of(command, one)))?;
        Some(format!(
            "! this covers the global group alone; for a region group ({others}), add --in GROUP"
        ))
    }

    /// A failure whose next step minds the groups.
    pub(super) fn advise(&self, command: &str, failure: Failure) -> Failure {
        if command == "report" && failure.exit() == Exit::Unavailable && self.others.get().is_some()
        {
            return failure.also("another group reports the time that a service was there: add --in global, or --in REGION");
        }
        let may_be_deleted = failure.is_about_absence() && OF_THE_PAST.contains(&command);
        let next = failure.next_step().map(|next| self.aim(next));
        let is_said = next.as_ref().is_some_and(|next| next.contains("--in "));
        match (self.unasked().filter(|_| may_be_deleted && !is_said), next) {
            (Some(others), _) => failure
                .also(format!("if it was deleted in a region group ({others}), add --in GROUP")),
            (None, Some(next)) => failure.instead(next),
            (None, None) => failure,
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;
    use tonic::Status;

    use super::*;
    use crate::cli::Cli;

    fn told(group: Option<&str>) -> Told {
        let group = group.map_or_else(OnceLock::new, |name| OnceLock::from(name.to_owned()));
        Told { group, others: OnceLock::from(vec!["eu".to_owned(), "us".to_owned()]) }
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
        assert!(told(None).left_out("report").is_some_and(|text| text.contains("(eu, us)")));
        assert_eq!(told(Some("eu")).left_out("report"), None);
        assert_eq!(told(None).left_out("cluster members"), None);
        assert_eq!(Told::default().left_out("report"), None);
        let program = Cli::command();
        for line in PARTIAL {
            let found = line.split(' ').try_fold(&program, |at, word| at.find_subcommand(word));
            assert!(found.is_some(), "{line} is no command");
        }
    }

    #[test]
    fn a_deleted_declaration_may_be_in_a_region_group() {
        let absent = || Failure::refused("read the history", &Status::not_found("no such service"));
        let advised = told(None).advise("history", absent());
        assert!(advised.to_string().contains("deleted in a region group (eu, us)"), "{advised}");
        assert_eq!(told(None).advise("explain", absent()), absent());
    }

    #[test]
    fn a_report_whose_group_is_down_points_to_the_others() {
        let advice = |told: Told| told.advise("report", Failure::new(Exit::Unavailable, "down"));
        assert!(advice(told(None)).next_step().is_some_and(|next| next.contains("--in global")));
        assert_eq!(advice(Told::default()).next_step(), None, "there is no other group");
    }
}
