//! `holdfast check-config FILE`: says whether an agent would start with this file, without starting one.

use holdfast_agent::certificate;
use holdfast_agent::config::Tls;
use holdfast_agent::{
    AgentConfig, CertificateError, ConfigError, check_calls, check_collectors, check_commands,
};
use holdfast_cli::exit::Exit;
use holdfast_cli::failure::Failure;
use holdfast_cli::output::Page;
use holdfast_cli::server_args::{CheckConfigArgs, Variables};
use holdfast_cli::session::{Outcome, Session};
use holdfast_cli::{clock, placement};
use holdfast_wire::tls::TlsError;
use serde_json::json;

/// Reads and checks the file, and the certificates that it names.
pub(crate) fn run(args: &CheckConfigArgs, session: &Session) -> Outcome {
    let config = read(&args.file, &args.variables)?;
    if let Some(why) = config.telemetry.wrong_level() {
        let what = format!("{}: telemetry.filter: {why}", args.file.display());
        return Err(
            Failure::error(what).next("correct it; until then the agent logs at level info")
        );
    }
    if !args.syntax_only {
        check_certificates(&config)?;
        holdfast_agent::check_keys(&config).map_err(|error| Failure::error(error.to_string()))?;
        check_calls(&config, clock::now()).map_err(Failure::error)?;
        holdfast_agent::check_decision(&config, clock::now()).map_err(Failure::error)?;
        holdfast_agent::check_console(&config, clock::now()).map_err(Failure::error)?;
        config.outbound.check().map_err(Failure::error)?;
        check_collectors(&config).map_err(Failure::error)?;
        holdfast_agent::check_retention(&config).map_err(Failure::error)?;
        holdfast_agent::check_checkpoints(&config).map_err(Failure::error)?;
        check_commands(&config.hooks).map_err(Failure::error)?;
        holdfast_agent::config::check_probe_commands(&config.probe.commands)
            .map_err(Failure::error)?;
        holdfast_agent::check_backups(&config).map_err(Failure::error)?;
    }
    let secured = if matches!(config.tls, Tls::Plaintext) { "plaintext" } else { "mutual TLS" };
    let members = match config.cluster.members.len() {
        1 => "1 initial member".to_owned(),
        count => format!("{count} initial members"),
    };
    let text = format!(
        "{} is valid: agent {} ({}) of cluster {}, region {}, {members}, {secured}",
        args.file.display(),
        config.node.name,
        config.node.id,
        config.cluster.id,
        config.node.region,
    );
    let data = json!({
        "file": args.file.display().to_string(),
        "cluster": config.cluster.id,
        "id": config.node.id.0,
        "name": config.node.name.to_string(),
        "region": config.node.region.to_string(),
        "roles": config.node.roles.names(),
        "data_dir": config.node.data_dir.display().to_string(),
        "plaintext": matches!(config.tls, Tls::Plaintext),
        "listen": {
            "peer": config.listen.peer.to_string(),
            "api": config.listen.api.to_string(),
            "dns": config.listen.dns.iter().map(ToString::to_string).collect::<Vec<_>>(),
            "http": config.listen.http.map(|http| http.to_string()),
        },
        "members": config.cluster.members.iter().map(|member| member.name.to_string()).collect::<Vec<_>>(),
    });
    let losses = placement::blind_at_first(&config.cluster.placement());
    let blind = (!losses.is_empty()).then(|| match config.cluster.members.len() {
        1 => "unless other agents have joined, automatic failover would stop after the loss of \
              this one; `holdfast doctor` checks the current members"
            .to_owned(),
        _ => placement::warning(&losses),
    });
    session
        .out
        .page(&Page::line(data, text).warnings(
            holdfast_agent::config::misplaced(&config.cluster).into_iter().chain(blind),
        ))?;
    Ok(Exit::Success)
}

/// Reads a configuration; the error names the place and what would be right.
pub(crate) fn read(file: &std::path::Path, variables: &Variables) -> Result<AgentConfig, Failure> {
    AgentConfig::read_with(file, &variables.set).map_err(|error| {
        let failure = Failure::error(error.to_string());
        match error {
            // Says itself what to do.
            ConfigError::Unreadable { .. } => failure,
            ConfigError::Syntax { .. } | ConfigError::Value { .. } => {
                failure.next(format!("correct it, then: holdfast check-config {}", file.display()))
            }
        }
    })
}

fn check_certificates(config: &AgentConfig) -> Result<(), Failure> {
    let name = config.node.name.as_str();
    let authority = match &config.tls {
        Tls::Mutual { ca, .. } => ca.display().to_string(),
        Tls::Plaintext => String::new(),
    };
    certificate(config, clock::now()).map(drop).map_err(|error| unusable(&error, name, &authority))
}

fn unusable(error: &CertificateError, agent: &str, authority: &str) -> Failure {
    let next = match error {
        CertificateError::Unusable(TlsError::Denied { file }) => format!(
            "chgrp GROUP {0} && chmod 640 {0}, for the group of the user that the agent runs as, then check again as \
             that user",
            file.display()
        ),
        CertificateError::Unusable(TlsError::NotPem { file, .. }) if file == authority => {
            format!("copy ca.pem, as `holdfast ca init` created it, to {authority}")
        }
        CertificateError::Unusable(TlsError::NotPem { .. }) => {
            format!("correct it, or issue a new pair: holdfast ca issue agent {agent} --address IP")
        }
        CertificateError::Unusable(_) | CertificateError::Foreign { .. } => {
            format!("holdfast ca issue agent {agent} --address IP")
        }
    };
    Failure::error(format!("tls: {error}")).next(next)
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    #[test]
    fn a_key_that_may_not_be_read_is_to_be_given_to_the_agent_and_not_made_anew() {
        let file = PathBuf::from("/etc/holdfast/agent.key");
        let denied = CertificateError::Unusable(TlsError::Denied { file: file.clone() });
        let text = unusable(&denied, "a1", "ca.pem").to_string();
        let next =
            "next:    chgrp GROUP /etc/holdfast/agent.key && chmod 640 /etc/holdfast/agent.key";
        assert!(text.contains(next), "{text}");
        assert!(!text.contains("ca issue"), "{text}");
        let absent = TlsError::Unreadable { file, why: "no such file".to_owned() };
        let text = unusable(&CertificateError::Unusable(absent), "a1", "ca.pem").to_string();
        assert!(text.contains("holdfast ca issue agent a1 --address IP"), "{text}");
    }

    #[test]
    fn a_mistake_is_told_with_its_place_and_the_next_command() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("a.toml");
        std::fs::write(&file, "[node]\nname = \"a1\"\ndatadir = \"d\"\n").expect("written");
        let text = read(&file, &Variables::default()).expect_err("an unknown key").to_string();
        assert!(text.contains("line 3, column 1") && text.contains("datadir"), "{text}");
        assert!(text.contains("next:    correct it, then: holdfast check-config"), "{text}");
        std::fs::write(&file, b"# gr\xf6\xdfe\n").expect("written");
        let text = read(&file, &Variables::default()).expect_err("Latin-1").to_string();
        assert!(text.contains("line 1 is not UTF-8; save the file as UTF-8"), "{text}");
        let text = read(&dir.path().join("none.toml"), &Variables::default())
            .expect_err("no such file")
            .to_string();
        assert!(text.contains("cannot read") && !text.contains("correct it"), "{text}");
    }
}
