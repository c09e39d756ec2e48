//! Identifies commands whose request differs each time that they are run.
//!
//! The cluster refuses a request id that returns with other content. `silence add --for 1h` computes
//! its end from the clock, so its repetition is recognised by the command line instead.

use std::collections::BTreeMap;

use clap::{ArgMatches, Args as _};
use holdfast_types::hash::Hash;

use super::reach::{is_of, leaf};
use crate::options::Options;

/// Commands that send one change, built from their arguments, the clock and the stored declaration.
const DERIVED: [&str; 8] = [
    "silence",
    "maintenance",
    "freeze",
    "exclusion",
    "gate waive",
    "slo events",
    "incident open",
    "rollback",
];

/// Returns the hash of the command and its own arguments, if it is one of [`DERIVED`].
pub(super) fn intent_of(line: &ArgMatches) -> Option<Hash> {
    let (command, args) = leaf(line);
    if !DERIVED.iter().any(|family| is_of(&command, family)) {
        return None;
    }
    let global = Options::augment_args(clap::Command::new("options"));
    let own = args.ids().filter(|id| global.get_arguments().all(|option| option.get_id() != *id));
    // A group's values are the ids of its members, in the order in which they were typed.
    let own = own.filter(|id| args.try_get_many::<clap::Id>(id.as_str()).is_err());
    let values: BTreeMap<_, Vec<_>> = own
        .map(|id| (id.as_str(), args.get_raw(id.as_str()).into_iter().flatten().collect()))
        .collect();
    Some(Hash::of(format!("{command} {values:?}").as_bytes()))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn only_the_command_and_its_own_arguments_count() {
        let mut parser = Cli::command();
        let mut intent = |line: &str| {
            let words = std::iter::once("holdfast").chain(line.split(' '));
            intent_of(&parser.try_get_matches_from_mut(words).expect(line))
        };
        let first = intent("silence add s --match a=b --for 1h --comment c");
        assert!(first.is_some());
        assert_eq!(first, intent("--yes silence add s --comment c --for 1h --match a=b -o json"));
        assert_ne!(first, intent("silence add s --match a=b --for 2h --comment c"));
        assert_ne!(intent("silence end s"), intent("freeze end s"));
        assert_eq!(intent("apply -f s.yaml"), None);
    }
}
