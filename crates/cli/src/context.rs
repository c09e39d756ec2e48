//! Whom to ask and how to prove who asks: from options, environment and a context file to one checked connection.
//!
//! Options stand above the environment, and that above the file. Plaintext is taken for loopback addresses only, so
//! that a forgotten flag cannot send orders in clear through a network.

use std::path::PathBuf;
use std::sync::Arc;

pub(crate) use holdfast_client::connection::{Connection, MAX_MEMBERS, Security, split_address};
use holdfast_client::connection::{check_address, check_plaintext};
use holdfast_client::context::{ContextFile, default_path};
pub(crate) use holdfast_client::context::{ContextTls, SYSTEM_CONTEXT, config_directory};
use holdfast_types::Timestamp;
use holdfast_wire::tls::TlsFiles;

use crate::bearer::{Bearer, token_from_environment};
use crate::failure::Failure;
use crate::options::{Options, parse_group};

/// The TLS files that the options or the context name, for commands that ask no agent.
pub(crate) fn resolve_tls_files(options: &Options) -> Result<ContextTls, Failure> {
    Ok(tls_files_from_flags(options).or(chosen_context(options)?.tls))
}

fn tls_files_from_flags(options: &Options) -> ContextTls {
    let flag = |flag: &Option<PathBuf>| flag.clone().filter(|file| !file.as_os_str().is_empty());
    ContextTls { ca: flag(&options.ca), cert: flag(&options.cert), key: flag(&options.key) }
}

/// The context that is meant: the one named, else the default one where it exists, else none.
fn chosen_context(options: &Options) -> Result<ContextFile, Failure> {
    match context_path(options) {
        Some(path) => ContextFile::read(&path),
        None if options.endpoint.is_empty() => {
            Ok(ContextFile::for_trial_agent().unwrap_or_default())
        }
        None => Ok(ContextFile::default()),
    }
}

/// The context file that the options name, or else the default one if it exists.
pub(crate) fn context_path(options: &Options) -> Option<PathBuf> {
    // An empty variable is an unset one.
    options.context.clone().filter(|path| !path.as_os_str().is_empty()).or_else(default_path)
}

/// Whether the options name agents. An empty variable is an unset one.
pub(crate) fn has_explicit_endpoints(options: &Options) -> bool {
    options.endpoint.iter().any(|member| !member.trim().is_empty())
}

/// Makes a connection of what was given. Errors: what is missing or wrong, and how to give it.
pub(crate) fn connection(options: &Options, now: Timestamp) -> Result<Connection, Failure> {
    let context = chosen_context(options)?;
    merge(options, context, now)
}

/// Returns the agents' addresses and their CAs, for commands that manage logins.
pub(crate) fn without_credentials(options: &Options) -> Result<(Vec<String>, Bearer), Failure> {
    let context = chosen_context(options)?;
    let tls = tls_files_from_flags(options).or(context.tls);
    if options.plaintext || context.plaintext && tls.ca.is_none() {
        return Err(Failure::usage("a cluster without TLS has no logins")
            .next("run commands with --plaintext and without a login"));
    }
    Ok((members(options, context.endpoints)?, trusting(&tls)?))
}

fn merge(options: &Options, context: ContextFile, now: Timestamp) -> Result<Connection, Failure> {
    let members = members(options, context.endpoints)?;
    let tls = tls_files_from_flags(options).or(context.tls);
    let flags_name_files = tls_files_from_flags(options) != ContextTls::default();
    let plaintext = options.plaintext || context.plaintext && !flags_name_files;
    let security = if plaintext { Security::Plaintext } else { authenticated(tls, &members, now)? };
    members.iter().try_for_each(|member| check_plaintext(member, &security))?;
    let group = options.in_group.clone().filter(|name| !name.is_empty());
    let group = group.or(context.group).filter(|name| !name.is_empty());
    if let Some(name) = &group {
        parse_group(name).map_err(Failure::usage)?;
    }
    Ok(Connection { members, security, group })
}

/// Returns the agents' addresses from the options, or else those of the context.
fn members(options: &Options, of_context: Vec<String>) -> Result<Vec<String>, Failure> {
    let given = if has_explicit_endpoints(options) { options.endpoint.clone() } else { of_context };
    let mut members: Vec<String> = Vec::new();
    for member in given.iter().map(|member| member.trim()).filter(|member| !member.is_empty()) {
        check_address(member)?;
        if !members.iter().any(|known| known == member) {
            members.push(member.to_owned());
        }
    }
    if members.is_empty() {
        return Err(Failure::usage("no agent address is configured").next(
                "add --endpoint HOST:PORT, set HOLDFAST_ENDPOINT, or name a context file with --context FILE; on a host set up by `holdfast init` or `join`, run as root, or set HOLDFAST_CONTEXT as that command printed",
            ));
    }
    if members.len() > MAX_MEMBERS {
        return Err(Failure::usage(format!("at most {MAX_MEMBERS} endpoints are allowed")));
    }
    Ok(members)
}

/// Chooses `HOLDFAST_TOKEN`, else the client certificate, else a stored login.
fn authenticated(tls: ContextTls, members: &[String], now: Timestamp) -> Result<Security, Failure> {
    let bearer = match (token_from_environment(tls.has_certificate())?, &tls.ca) {
        (Some(token), _) => Some(trusting(&tls)?.with_token(token)),
        (None, Some(ca)) if !tls.has_certificate() => {
            Some(Bearer::trusting(ca)?.with_login(members).ok_or_else(not_logged_in)?)
        }
        (None, _) => None,
    };
    bearer.map_or_else(|| mutual(tls, now), |bearer| Ok(Security::Bearer(Arc::new(bearer))))
}

fn not_logged_in() -> Failure {
    Failure::usage("you are not logged in to these agents, and --cert and --key are missing").next(
        "run `holdfast login`, set HOLDFAST_TOKEN, or use a certificate from `holdfast ca issue \
         user NAME`",
    )
}

fn trusting(tls: &ContextTls) -> Result<Bearer, Failure> {
    let ca = tls.ca.as_deref().ok_or_else(|| {
        Failure::usage(
            "--ca is missing, and is required to verify the agent before a token is sent",
        )
        .next("add --ca FILE with the cluster's ca.pem, or set ca in the context's [tls]")
    })?;
    Bearer::trusting(ca)
}

fn mutual(tls: ContextTls, now: Timestamp) -> Result<Security, Failure> {
    let missing: Vec<&str> = [("--ca", &tls.ca), ("--cert", &tls.cert), ("--key", &tls.key)]
        .into_iter()
        .filter_map(|(flag, file)| file.is_none().then_some(flag))
        .collect();
    let (Some(ca), Some(cert), Some(key)) = (tls.ca, tls.cert, tls.key) else {
        let message =
            format!("the API requires a client certificate and {} missing", listed(&missing));
        return Err(Failure::usage(message).next(
            "issue one with `holdfast ca issue user NAME`, sign in with `holdfast login`, or add \
             --plaintext for an agent on loopback without TLS",
        ));
    };
    Security::mutual_tls(TlsFiles { cert, key, ca: vec![ca] }, now)
}

fn listed(missing: &[&str]) -> String {
    let verb = if missing.len() == 1 { "is" } else { "are" };
    format!("{} {verb}", missing.join(" and "))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::cli::Cli;
    use crate::{released, released_keys};
    use clap::Parser as _;
    use holdfast_wire::ca::{Authority, CertificateRole, Subject};
    use serde_json::Value;

    const NOW: Timestamp = Timestamp(1_795_000_000_000);

    fn options(flags: &[&str]) -> Options {
        let line = ["holdfast", "status", "--context", "unused"].iter().chain(flags);
        Cli::try_parse_from(line).expect("valid").options
    }

    fn connect(flags: &[&str], context: &str) -> Result<Connection, Failure> {
        let context = toml::from_str(context).expect("TOML");
        merge(&options(flags), context, NOW)
    }

    #[test]
    fn options_stand_above_the_file() {
        let context = "endpoints = [\"127.0.0.1:1\"]\nplaintext = true";
        let members = |flags: &[&str]| connect(flags, context).expect("complete").members;
        assert_eq!(members(&[]), ["127.0.0.1:1"]);
        assert_eq!(
            members(&["--endpoint", "127.0.0.1:2,[::1]:3,127.0.0.1:2"]),
            ["127.0.0.1:2", "[::1]:3"]
        );
    }

    #[test]
    fn what_is_missing_or_wrong_is_named() {
        for (flags, said) in [
            (&["--plaintext"][..], "no agent address is configured"),
            (&["--plaintext", "--endpoint", "nohost"], "not a valid member address"),
            (&["--plaintext", "--endpoint", "::1:7444"], "not a valid member address"),
            (&["--plaintext", "--endpoint", "10.0.0.1:7444"], "not a loopback address"),
            (&["--endpoint", "127.0.0.1:1"], "--ca and --cert and --key are missing"),
            (&["--endpoint", "127.0.0.1:1", "--ca", "a", "--cert", "b"], "--key is missing"),
        ] {
            let failure = connect(flags, "").expect_err("incomplete");
            assert!(failure.message().contains(said), "{flags:?}: {failure}");
            assert_eq!(failure.exit().code(), 64, "{flags:?}");
        }
        let unreadable =
            ["--endpoint", "127.0.0.1:1", "--ca", "/no/ca", "--cert", "/no/c", "--key", "/no/k"];
        let failure = connect(&unreadable, "").expect_err("no such files");
        assert!(failure.message().contains("cannot read /no/"), "{failure}");
    }

    #[test]
    fn a_context_file_of_a_release_is_taken_with_every_key_that_there_was() {
        let (mut known, mut samples) = (BTreeSet::new(), Vec::new());
        for (release, text) in released::of_each_release("context.toml") {
            let folder = released::root().join(release);
            let context = ContextFile::read(&folder.join("context.toml"));
            let context = context.unwrap_or_else(|e| panic!("{e}\n{}", released::ADVICE));
            assert_eq!((context.endpoints.len(), context.plaintext), (3, false));
            assert_eq!(context.tls.ca, Some(folder.join("pki/ca.pem")));
            assert_eq!(context.tls.cert, Some(folder.join("pki/ada.pem")));
            assert_eq!(context.tls.key, Some("/home/ada/ada.key".into()));
            let sample: Value = toml::from_str(&text).expect("it was read");
            known.extend(released_keys::known(&sample, &|changed| {
                let text = toml::to_string(changed).expect("the sample was TOML");
                toml::from_str::<ContextFile>(&text).err().map(|error| error.to_string())
            }));
            samples.push(sample);
        }
        released_keys::must_hold("context-keys.txt", &known, &samples);
    }

    #[test]
    fn a_context_file_names_its_files_relative_to_itself() {
        let dir = tempfile::tempdir().expect("a directory");
        let authority = Authority::create("c", NOW, 10).expect("an authority");
        let subject = Subject {
            role: CertificateRole::User,
            name: "op".into(),
            groups: Vec::new(),
            dns_names: vec![],
            addresses: vec![],
        };
        let issued = authority.issue(&subject, NOW, 5).expect("a certificate");
        for (name, text) in [
            ("ca.pem", authority.cert_pem()),
            ("op.pem", &issued.cert_pem),
            ("op.key", &issued.key_pem),
        ] {
            std::fs::write(dir.path().join(name), text).expect("written");
        }
        let file = dir.path().join("context.toml");
        let text = "endpoints = [\"10.0.0.1:7444\"]\n[tls]\nca = \"ca.pem\"\ncert = \"op.pem\"\nkey = \"op.key\"\n";
        std::fs::write(&file, text).expect("written");
        let context = ContextFile::read(&file).expect("readable");
        let connection = merge(&options(&[]), context, NOW).expect("complete");
        assert!(matches!(connection.security, Security::Mutual(_)));
        assert!(connection.only("10.0.0.2:7444").is_ok());

        let (without_certificate, _) = text.split_once("cert =").expect("it has one");
        std::fs::write(&file, without_certificate).expect("written");
        let context = ContextFile::read(&file).expect("readable");
        let failure = merge(&options(&[]), context, NOW).expect_err("no credential");
        assert!(failure.message().starts_with("you are not logged in"), "{failure}");

        std::fs::write(&file, "endpoint = []").expect("written");
        let failure = ContextFile::read(&file).expect_err("unknown key");
        assert!(failure.message().contains("line 1, column 1"), "{failure}");
    }

    #[test]
    fn a_context_file_is_read_as_editors_save_it_and_mistakes_are_told_in_words() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("context.toml");
        let read = |text: &str| {
            std::fs::write(&file, text).expect("written");
            ContextFile::read(&file)
        };
        let clean = "endpoints = [\"127.0.0.1:1\"]\nplaintext = true\n";
        for text in [format!("\u{feff}{clean}"), clean.replace('\n', "\r\n")] {
            assert_eq!(read(&text).expect("right"), read(clean).expect("right"), "{text:?}");
        }
        for (from, to, told) in [
            (
                "\"127.0.0.1:1\"",
                "\u{201c}127.0.0.1:1\u{201d}",
                "line 1, column 14: the line contains a typographic quote: type \" or '",
            ),
            ("= true", "=\u{a0}true", "the line contains a no-break space: type a plain one"),
            ("true", "\"yes\"", "plaintext: expected true or false, found \"yes\""),
            ("[\"127.0.0.1:1\"]", "\"127.0.0.1:1\"", "expected a list such as"),
            ("plaintext", "plain", "line 2, column 1: unknown field `plain`, expected one of"),
        ] {
            let failure = read(&clean.replace(from, to)).expect_err(told);
            assert!(failure.message().contains(told), "{failure}");
        }
    }
}
