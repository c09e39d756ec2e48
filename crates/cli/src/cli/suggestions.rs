//! Suggests the intended command for a line that is too ambiguous to run.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ErrorKind};

use super::shorthands::{canonical_noun, canonical_verb, split_words_and_options};
use crate::command::resources::Kind;

/// The next step after an unknown command or kind, such as in `delete incident 812`.
pub(super) fn next_step(
    error: &clap::Error,
    root: &Command,
    arguments: &[OsString],
) -> Option<String> {
    let is_unknown_command = error.kind() == ErrorKind::InvalidSubcommand;
    let is_unknown_kind = error.kind() == ErrorKind::ValueValidation
        && error.get(ContextKind::InvalidArg)?.to_string().contains("KIND");
    if !is_unknown_command && !is_unknown_kind {
        return None;
    }
    let (words, _) = split_words_and_options(root, arguments);
    let known = suggest_command_for_words(root, &words);
    known.or_else(|| is_unknown_command.then(|| subcommands(root, &words)).flatten())
}

fn suggest_command_for_words(root: &Command, words: &[&str]) -> Option<String> {
    let command = match words {
        ["snapshot" | "backup", "save", ..] => "backup create FILE",
        ["snapshot" | "backup", "inspect", ..] => "backup verify FILE",
        ["snapshot" | "backup", "restore", ..] => "restore FILE --dry-run",
        ["cluster", "init" | "create", ..] => "init --zone ZONE",
        ["cluster", "join", ..] => "join TOKEN",
        ["create"] => "apply -f FILE",
        [first, second, rest @ ..] => {
            let name = rest.first().copied().filter(|name| needs_no_quotes(name));
            let attempt = |action, object| {
                suggest_command_for_object(
                    canonical_verb(action),
                    canonical_noun(root, object)?,
                    name,
                )
            };
            let known = attempt(*first, *second).or_else(|| attempt(*second, *first));
            return known.or_else(|| {
                rest.is_empty().then(|| suggest_missing_kind(first, second)).flatten()
            });
        }
        _ => return None,
    };
    Some(format!("holdfast {command}"))
}

fn needs_no_quotes(word: &str) -> bool {
    word.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_./".contains(letter))
}

/// Adds the likely kind to a line such as `delete shop`.
fn suggest_missing_kind(action: &str, name: &str) -> Option<String> {
    let action = canonical_verb(action);
    let takes_kind = matches!(action, "delete" | "rollback" | "get" | "edit" | "history");
    let kind = if name.contains('.') { "zone" } else { "service" };
    (takes_kind && needs_no_quotes(name)).then(|| format!("holdfast {action} {kind} {name}"))
}

fn suggest_command_for_object(action: &str, object: &str, name: Option<&str>) -> Option<String> {
    let number = name.unwrap_or("NUMBER");
    Some(match (action, object) {
        ("delete", "incident") => {
            format!("incidents are closed, not deleted: holdfast incident close {number} TEXT")
        }
        ("delete", "change") => {
            format!("changes are ended, not deleted: holdfast change end {number}")
        }
        ("delete", "alert") => format!(
            "alerts resolve when their cause clears; to acknowledge one: holdfast alert ack {}",
            name.unwrap_or("KEY")
        ),
        ("delete", "override") => format!("holdfast override clear {number}"),
        ("delete", "member") => format!("holdfast cluster remove {}", name.unwrap_or("NAME")),
        ("delete", "endpoint") => "holdfast endpoint deregister SERVICE ENDPOINT".to_owned(),
        ("create", "member") => {
            "holdfast cluster token, then on the new host: holdfast join TOKEN".to_owned()
        }
        ("create", "endpoint") => "holdfast edit service SERVICE".to_owned(),
        ("create", "alert" | "receiver" | "alertroute") => {
            "holdfast apply -f FILE, with the manifest that `holdfast help alert` shows".to_owned()
        }
        ("create" | "apply", _) if object.parse::<Kind>().is_ok() => {
            "define it in a manifest: holdfast apply -f FILE".to_owned()
        }
        _ => return None,
    })
}

/// The command that the first words name, and those words.
fn deepest_subcommand<'a>(root: &'a Command, words: &[&str]) -> (&'a Command, String) {
    let mut command = root;
    let mut path = Vec::new();
    for word in words {
        let Some(subcommand) = command.find_subcommand(word) else { break };
        command = subcommand;
        path.push(subcommand.get_name());
    }
    (command, path.join(" "))
}

/// Lists the subcommands of a command, as in `holdfast silence add|list|end`.
fn subcommands(root: &Command, words: &[&str]) -> Option<String> {
    let (command, path) = deepest_subcommand(root, words);
    let public = command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set());
    let names: Vec<&str> = public.map(Command::get_name).collect();
    (!path.is_empty()).then(|| format!("holdfast {path} {}", names.join("|")))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;
    use crate::cli::parse::{parse, split_arguments};

    #[test]
    fn an_ambiguous_line_is_refused_with_the_exact_command() {
        let root = Cli::command();
        for (line, expected) in [
            ("delete shop", Some("holdfast delete service shop")),
            ("-o json rollback example.test", Some("holdfast rollback zone example.test")),
            ("delete node a1", Some("holdfast cluster remove a1")),
            ("override delete 7", Some("holdfast override clear 7")),
            ("delete override 7", Some("holdfast override clear 7")),
            (
                "incident delete 812",
                Some("incidents are closed, not deleted: holdfast incident close 812 TEXT"),
            ),
            ("delete change 812", Some("changes are ended, not deleted: holdfast change end 812")),
            ("silence extend tonight", Some("holdfast silence add|list|end")),
            ("snapshot save monday", Some("holdfast backup create FILE")),
            ("backup restore monday", Some("holdfast restore FILE --dry-run")),
            ("delete role", None),
            ("delete ghost casper", None),
            ("alert list --label shop", None),
            ("fly", None),
        ] {
            let error = parse(split_arguments(line)).matches.expect_err(line);
            assert_eq!(
                next_step(&error, &root, &split_arguments(line)).as_deref(),
                expected,
                "{line}"
            );
        }
    }
}
