//! Other spellings of commands, such as `get alerts`, `describe shop` and `receiver list`.
//!
//! Only a line that the parser has refused is expanded, so no valid line changes its meaning. A
//! command that deletes or rolls back never has its kind guessed.

use std::ffi::OsString;
use std::path::Path;

use clap::{Arg, Command};
use holdfast_types::ServiceId;

use crate::command::resources::Kind;
use crate::manifest;

/// Commands that take a kind and a name.
const RESOURCE_VERBS: [&str; 8] =
    ["get", "list", "describe", "edit", "history", "diff", "rollback", "delete"];
/// Commands whose first argument is a service.
const SERVICE_VERBS: [&str; 6] = ["status", "explain", "failover", "failback", "drain", "undrain"];

/// Returns the arguments in their canonical spelling, if they have another.
///
/// Neither list includes the name of the program.
pub(super) fn expand(root: &Command, arguments: &[OsString]) -> Option<Vec<OsString>> {
    let (words, options) = split_words_and_options(root, arguments);
    let expanded = canonical_words(root, &words).filter(|expanded| *expanded != words)?;
    Some(expanded.into_iter().map(OsString::from).chain(options).collect())
}

/// Separates the positional words from the options. Everything after an unknown option stays there.
pub(super) fn split_words_and_options<'a>(
    root: &Command,
    arguments: &'a [OsString],
) -> (Vec<&'a str>, Vec<OsString>) {
    let mut words: Vec<&str> = Vec::new();
    let mut options = Vec::new();
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        if let Some(word) = argument.to_str().filter(|text| !text.starts_with('-')) {
            words.push(word);
            continue;
        }
        options.push(argument.clone());
        let command = words.first().and_then(|name| root.find_subcommand(name));
        let own = command.into_iter().flat_map(Command::get_arguments);
        let text = argument.to_string_lossy();
        match root.get_arguments().chain(own).find_map(|option| takes_next_argument(option, &text))
        {
            Some(true) => options.extend(rest.next().cloned()),
            Some(false) => {}
            None => break,
        }
    }
    options.extend(rest.cloned());
    (words, options)
}

/// Whether the argument after `text` is the option's value; `None` if `text` is another option.
fn takes_next_argument(option: &Arg, text: &str) -> Option<bool> {
    let attached = match text.strip_prefix("--") {
        Some(long) => long
            .strip_prefix(option.get_long()?)
            .filter(|rest| rest.is_empty() || rest.starts_with('='))?,
        None => text.strip_prefix('-')?.strip_prefix(option.get_short()?)?,
    };
    Some(attached.is_empty() && option.get_action().takes_values())
}

fn canonical_words<'a>(root: &Command, words: &[&'a str]) -> Option<Vec<&'a str>> {
    let (&first, rest) = words.split_first()?;
    let line = |start: &[&'a str], end: &[&'a str]| Some([start, end].concat());
    match (canonical_verb(first), rest) {
        ("apply" | "diff", [file, ..]) if manifest::language(Path::new(file)).is_some() => {
            line(&[first, "-f"], rest)
        }
        ("console" | "dashboard", []) => Some(vec!["ui"]),
        ("ack", _) => line(&["alert", "ack"], rest),
        ("alert", ["test", receiver]) if !receiver.contains('=') => {
            Some(vec!["alert", "test-receiver", *receiver])
        }
        ("service" | "services", [action, ..]) if SERVICE_VERBS.contains(action) => line(rest, &[]),
        // A single name would be read as a whole service or host.
        ("endpoint" | "pool", ["drain" | "undrain", _, _]) => line(rest, &[]),
        (action, ["service", _, ..]) if SERVICE_VERBS.contains(&action) => {
            line(&[action], &rest[1..])
        }
        (action, [object, names @ ..])
            if action == "create" || RESOURCE_VERBS.contains(&action) =>
        {
            expand_verb_first(root, action, object, names)
        }
        (_, [action, names @ ..]) => {
            expand_noun_first(root, canonical_noun(root, first)?, action, names)
        }
        (_, []) if root.find_subcommand(first).is_none() => {
            command_for(root, "list", canonical_noun(root, first)?, &[])
        }
        _ => None,
    }
}

/// Expands a line such as `get alerts`, `get service/shop` or `history shop`.
fn expand_verb_first<'a>(
    root: &Command,
    action: &'a str,
    object: &'a str,
    names: &[&'a str],
) -> Option<Vec<&'a str>> {
    if let Some(line) =
        canonical_noun(root, object).and_then(|noun| command_for(root, action, noun, names))
    {
        return Some(line);
    }
    if !names.is_empty() {
        return None;
    }
    if let Some((prefix, name)) = object.split_once('/')
        && let Some(noun) = canonical_noun(root, prefix)
    {
        // `page/home` can also be a service in the namespace `page`.
        if matches!(action, "delete" | "rollback") && prefix != noun {
            return None;
        }
        return command_for(root, action, noun, &[name]);
    }
    let may_guess = matches!(action, "get" | "describe" | "edit" | "history" | "diff");
    match object.parse::<ServiceId>() {
        Ok(_) if may_guess => Some(vec![action, "service", object]),
        Err(_) if action == "describe" && object.contains('.') => Some(vec!["explain", object]),
        _ => None,
    }
}

/// Expands a line such as `alerts ack KEY` or `receiver delete chat`.
fn expand_noun_first<'a>(
    root: &Command,
    noun: &'a str,
    action: &'a str,
    names: &[&'a str],
) -> Option<Vec<&'a str>> {
    match append_matching_subcommand(root, noun, &[action, canonical_verb(action)]) {
        Some(start) => Some([&start[..], names].concat()),
        // `drill rollback NAME` may mean the drill's run, and must not revert its definition.
        None if action == "rollback" && !matches!(noun, "service" | "zone") => None,
        None => command_for(root, canonical_verb(action), noun, names),
    }
}

/// The command that applies a canonical verb to a canonical noun.
fn command_for<'a>(
    root: &Command,
    action: &'a str,
    noun: &'a str,
    names: &[&'a str],
) -> Option<Vec<&'a str>> {
    let is_resource = noun.parse::<Kind>().is_ok();
    let start = match (action, noun) {
        ("create", _) if is_resource => append_matching_subcommand(root, noun, &["create", "add"])?,
        ("start", "maintenance" | "silence" | "freeze") => vec![noun, "add"],
        ("stop", "maintenance" | "silence" | "freeze") => vec![noun, "end"],
        ("test", "receiver") => vec!["alert", "test-receiver"],
        _ if is_resource && RESOURCE_VERBS.contains(&action) => vec![action, noun],
        _ if !matches!(action, "get" | "list" | "describe") => return None,
        (_, "member" | "cluster") => vec!["cluster", "status"],
        (_, "notification") => vec!["alert", "notifications"],
        (_, "record") => vec!["dns", "dump"],
        (_, "events" | "status") => vec![noun],
        _ if names.is_empty() => append_matching_subcommand(root, noun, &["list", "show"])?,
        _ => append_matching_subcommand(root, noun, &["show", "list"])?,
    };
    Some([&start[..], names].concat())
}

/// `command` with the first of `candidates` that is one of its subcommands.
fn append_matching_subcommand<'a>(
    root: &Command,
    command: &'a str,
    candidates: &[&'a str],
) -> Option<Vec<&'a str>> {
    let parent = root.find_subcommand(command)?;
    let found = candidates.iter().find(|name| parent.find_subcommand(name).is_some())?;
    Some(vec![command, *found])
}

/// The canonical spelling of a verb.
pub(super) fn canonical_verb(word: &str) -> &str {
    match word {
        "ls" => "list",
        "show" => "get",
        "add" | "new" => "create",
        "rm" | "remove" => "delete",
        other => other,
    }
}

/// The kind or command that a word names, in the singular or plural.
pub(super) fn canonical_noun<'a>(root: &Command, word: &'a str) -> Option<&'a str> {
    if let Ok(kind) = word.parse::<Kind>() {
        return Some(kind.noun());
    }
    let singular = word.strip_suffix('s').unwrap_or(word);
    match singular {
        "svc" => Some("service"),
        "member" | "node" | "agent" | "peer" => Some("member"),
        "pool" => Some("endpoint"),
        "window" => Some("maintenance"),
        "route" => Some("alertroute"),
        "page" => Some("statuspage"),
        "event" => Some("events"),
        "notification" | "record" => Some(singular),
        _ => [word, singular].into_iter().find(|name| root.find_subcommand(name).is_some()),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;
    use crate::cli::parse::split_arguments;

    #[test]
    fn a_shorthand_expands_to_a_valid_command() {
        let root = Cli::command();
        let mut parser = Cli::command().no_binary_name(true);
        for (line, expected) in [
            ("get service/shop", "get service shop"),
            ("get svc/eu/shop", "get service eu/shop"),
            ("delete receiver/chat --yes", "delete receiver chat --yes"),
            ("get endpoints", "endpoint list"),
            ("get endpoints shop", "endpoint list shop"),
            ("-o json get --stale alerts --all", "alert list -o json --stale --all"),
            ("-ojson --timeout=5s alerts", "alert list -ojson --timeout=5s"),
            ("get incident 812", "incident show 812"),
            ("get members", "cluster status"),
            ("get events", "events"),
            ("get settings", "settings show"),
            ("members", "cluster status"),
            ("node ls", "cluster status"),
            ("services", "list service"),
            ("history shop", "history service shop"),
            ("describe eu/shop", "describe service eu/shop"),
            ("describe shop.example.test", "explain shop.example.test"),
            ("service show shop", "service get shop"),
            ("service failover shop us", "failover shop us"),
            ("endpoint drain shop eu-1 --for 1h", "drain shop eu-1 --for 1h"),
            ("status service shop", "status shop"),
            ("create zone example.test", "zone create example.test"),
            ("zone add example.test", "zone create example.test"),
            ("maintenance create racks --for 1h", "maintenance add racks --for 1h"),
            ("silence stop tonight", "silence end tonight"),
            ("receiver rm chat", "delete receiver chat"),
            ("alert test chat", "alert test-receiver chat"),
            ("alerts show ServiceDown/shop", "alert show ServiceDown/shop"),
            ("apply a.yaml b.yaml --dry-run", "apply -f a.yaml b.yaml --dry-run"),
        ] {
            assert!(parser.try_get_matches_from_mut(split_arguments(line)).is_err(), "{line}");
            assert_eq!(
                expand(&root, &split_arguments(line)),
                Some(split_arguments(expected)),
                "{line}"
            );
            parser.try_get_matches_from_mut(split_arguments(expected)).expect(expected);
        }
    }

    #[test]
    fn a_change_is_never_guessed() {
        let root = Cli::command();
        for line in [
            "delete shop",
            "rollback shop",
            "delete page/home",
            "rollback services/shop",
            "drill rollback monthly",
            "endpoint undrain web",
            "pool drain 192.0.2.1",
            "delete member a1",
            "delete region eu",
            "cluster create",
            "plan rollback seven",
            "create -f a.yaml",
        ] {
            assert_eq!(expand(&root, &split_arguments(line)), None, "{line}");
        }
    }
}
