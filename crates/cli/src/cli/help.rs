//! The top-level `--help`, which lists the commands in groups.
//!
//! The groups are subheadings inside one `Commands:` block, because scripts find the commands by
//! reading that block. Man pages and completions do not use this layout.

use clap::Command;

/// Width of the help text, in columns.
const WIDTH: usize = 100;

/// Every visible command, in the order of the help text.
const GROUPS: &[(&str, &[&str])] = &[
    (
        "DAILY OPERATIONS",
        &[
            "status", "explain", "failover", "failback", "drain", "undrain", "get", "describe",
            "edit", "apply", "doctor",
        ],
    ),
    (
        "SETTING UP",
        &["demo", "init", "join", "agent", "check-config", "import", "login", "logout", "ui"],
    ),
    (
        "SERVICES AND DNS",
        &["service", "endpoint", "check", "guard", "zone", "dns", "tsig", "wait-applied"],
    ),
    (
        "RESOURCES AND THEIR HISTORY",
        &[
            "list", "diff", "delete", "export", "history", "rollback", "confirm", "freeze",
            "approval", "drift", "schema",
        ],
    ),
    (
        "FAILOVER CONTROL",
        &["override", "switchover", "pause", "resume", "maintenance", "switch", "policy"],
    ),
    ("DISASTER RECOVERY", &["plan", "drill", "hook", "region", "coverage", "backup", "restore"]),
    ("ALERTS AND INCIDENTS", &["alert", "silence", "incident", "events", "change", "page"]),
    ("SLOS AND REPORTS", &["slo", "gate", "exclusion", "report", "audit"]),
    (
        "CLUSTER AND SECURITY",
        &["cluster", "upgrade", "settings", "access", "token", "ca", "secret"],
    ),
    ("OTHER", &["support-bundle", "completion", "openapi", "version"]),
];

/// Returns the command with a help text in groups.
pub(crate) fn grouped(command: Command) -> Command {
    let styles = command.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let names = GROUPS.iter().flat_map(|(_, names)| *names);
    let column = names.map(|name| name.len()).max().unwrap_or_default();
    let indent = " ".repeat(column + 4);
    let group = |(title, names): &(&str, &[&str])| {
        let rows = names.iter().filter_map(|name| {
            let about = command.find_subcommand(name)?.get_about()?.to_string();
            let about = wrapped(&about, WIDTH - indent.len()).join(&format!("\n{indent}"));
            let padding = " ".repeat(column - name.len());
            Some(format!("  {literal}{name}{literal:#}{padding}  {about}\n"))
        });
        format!("  {header}{title}{header:#}\n{}", rows.collect::<String>())
    };
    let groups: Vec<String> = GROUPS.iter().map(group).collect();
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{header}Commands:{header:#}\n{}\n\
         Run `holdfast COMMAND --help` for the arguments of a command.\n\n\
         {header}Global options:{header:#}\n{{options}}{{after-help}}",
        groups.join("\n")
    );
    command.help_template(template)
}

fn wrapped(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut().filter(|line| line.len() + 1 + word.len() <= width) {
            Some(line) => line.extend([" ", word]),
            None => lines.push(word.to_owned()),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn every_visible_command_is_in_exactly_one_group() {
        let command = Cli::command();
        let visible = command.get_subcommands().filter(|one| !one.is_hide_set());
        let mut visible: Vec<&str> = visible.map(Command::get_name).collect();
        let listed = GROUPS.iter().flat_map(|(_, names)| names.iter().copied());
        let mut listed: Vec<&str> =
            listed.filter(|name| cfg!(target_os = "linux") || *name != "guard").collect();
        visible.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, visible);
    }

    #[test]
    fn one_block_lists_all_commands_and_begins_with_the_daily_ones() {
        let help = grouped(Cli::command()).render_help().to_string();
        let (_, block) = help.split_once("\nCommands:\n").expect("a block of commands");
        assert!(block.starts_with("  DAILY OPERATIONS\n  status  "), "{help}");
        let block: Vec<&str> =
            block.lines().take_while(|line| line.is_empty() || line.starts_with("  ")).collect();
        for command in Cli::command().get_subcommands() {
            let start = format!("  {}  ", command.get_name());
            let rows = block.iter().filter(|line| line.starts_with(&start)).count();
            assert_eq!(rows, usize::from(!command.is_hide_set()), "{start}");
        }
        assert!(block.iter().all(|line| line.len() <= WIDTH), "{help}");
        assert!(help.contains("--context") && help.contains("Exit codes"), "{help}");
    }
}
