//! Checks of type `command`.

use holdfast_types::spec::CommandCheck;

use super::CheckManifestKeys;
use super::keys::key_group;

key_group! {
    struct CommandManifestKeys {
        /// command: the name of a [command](guides/other-checks.md#commands) in the agents' configuration. Default:
        /// required. Example check: `type: command, command: check_ldap, fail_on_warning: true`.
        #[key(Command)]
        command: Option<String>,
        /// command: exit code 1 (WARNING) is a failure.
        #[key(Command)]
        fail_on_warning: Option<bool>,
    }
}

pub(super) fn build(keys: CheckManifestKeys) -> CommandCheck {
    CommandCheck {
        command: keys.command.command.unwrap_or_default(),
        port: keys.common.port,
        fail_on_warning: keys.command.fail_on_warning.unwrap_or(false),
    }
}

pub(super) fn export(check: &CommandCheck, keys: &mut CheckManifestKeys) {
    keys.command.command = Some(check.command.clone());
    keys.command.fail_on_warning = Some(check.fail_on_warning);
}
