//! `holdfast tsig …`: keys that DNS transfers and updates are signed with.
//!
//! A secret is made here or read from a file, goes to one agent over the API's TLS, and is sealed there. It is printed
//! once, in the form that BIND's tools read (`nsupdate -k`, `dig -k`).

use std::path::PathBuf;

use data_encoding::BASE64;
use holdfast_types::DnsName;
use holdfast_types::zone::tsig::TsigAlgorithm;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::token::random_bytes;

use crate::client::rpc;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::options::StaleArgs;
use crate::output::{Page, Table, json};
use crate::session::{Outcome, Session};
use crate::text_input;

/// The bytes of a secret that is made here: those of SHA-256's output (RFC 8945, 8).
const SECRET: usize = 32;

/// Commands of `tsig`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Args {
    /// Add a key, or replace its secret with --replace, and print it as a BIND key file.
    Add(AddArgs),
    /// Show the names of all keys.
    List(StaleArgs),
    /// Remove a key, unless a zone still uses it.
    Remove(RemoveArgs),
}

/// Arguments of `tsig add`.
#[derive(Debug, clap::Args)]
pub(crate) struct AddArgs {
    /// Name of the key, which must match on both sides.
    name: DnsName,
    /// Algorithm of the key: hmac-sha256, hmac-sha384 or hmac-sha512.
    #[arg(long, default_value = "hmac-sha256")]
    algorithm: TsigAlgorithm,
    /// File containing the base64 secret [default: a random secret].
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// Replace the key with this name; agents then reject messages signed with the previous secret.
    #[arg(long)]
    replace: bool,
}

/// Arguments of `tsig remove`.
#[derive(Debug, clap::Args)]
pub(crate) struct RemoveArgs {
    /// Name of the key.
    name: DnsName,
}

/// Runs a command about TSIG keys.
pub(crate) async fn run(args: Args, session: &Session) -> Outcome {
    match args {
        Args::Add(args) => add(&args, session).await?,
        Args::List(args) => list(&args, session).await?,
        Args::Remove(args) => remove(&args.name, session).await?,
    }
    Ok(Exit::Success)
}

async fn add(args: &AddArgs, session: &Session) -> Result<(), Failure> {
    check_repeatable(args, session.options.request_id.is_some())?;
    let secret = secret(args)?;
    let client = session.client()?;
    let message = pb::ApplyTsigKeyRequest {
        request_id: client.request_id(),
        name: args.name.to_string(),
        algorithm: args.algorithm.to_string(),
        secret: secret.clone(),
        replace: args.replace,
    };
    let what = format!("add TSIG key {}", args.name);
    let answer = rpc!(client.call(what), registry.apply_tsig_key(message)).await?;
    let mut data = json::of(&answer);
    data["name"] = args.name.to_string().into();
    data["algorithm"] = args.algorithm.to_string().into();
    data["secret"] = BASE64.encode(&secret).into();
    session.out.page(&Page::line(data, key_file(args, &secret)))
}

/// A request with a number of its own may be a repetition, which is done once: a secret made anew would be printed and not
/// be the one that is stored.
fn check_repeatable(args: &AddArgs, numbered: bool) -> Result<(), Failure> {
    if !numbered || args.secret_file.is_some() {
        return Ok(());
    }
    let message = "a retry with this request ID would print a different secret from the stored one";
    Err(Failure::usage(message).next("pass the secret in a file with --secret-file"))
}

/// The key as BIND's tools read it.
fn key_file(args: &AddArgs, secret: &[u8]) -> String {
    format!(
        "key \"{}\" {{\n\talgorithm {};\n\tsecret \"{}\";\n}};\n",
        args.name,
        args.algorithm,
        BASE64.encode(secret)
    )
}

fn secret(args: &AddArgs) -> Result<Vec<u8>, Failure> {
    let Some(path) = &args.secret_file else {
        let failed = || Failure::error("the system's random number generator is unavailable");
        return random_bytes::<SECRET>().map(Vec::from).ok_or_else(failed);
    };
    let unreadable = |error| Failure::error(format!("cannot read {}: {error}", path.display()));
    let text = text_input::read(path).map_err(unreadable)?;
    BASE64.decode(text.trim().as_bytes()).map_err(|error| {
        Failure::error(format!(
            "{} is not valid base64: {error}; it must contain only the secret",
            path.display()
        ))
    })
}

async fn list(args: &StaleArgs, session: &Session) -> Result<(), Failure> {
    let client = session.client()?;
    let message = pb::ListTsigKeysRequest::default();
    let answer =
        rpc!(read(client, "list TSIG keys", args.stale), registry.list_tsig_keys(message)).await?;
    let mut table = Table::new(["KEY", "ALGORITHM"]);
    for key in &answer.keys {
        table.row([key.name.as_str().into(), key.algorithm.as_str().into()]);
    }
    let page = Page::new(json::of(&answer));
    session.out.page(
        &page.table_or_placeholder(table, "no TSIG keys; add one with `holdfast tsig add NAME`"),
    )
}

async fn remove(name: &DnsName, session: &Session) -> Result<(), Failure> {
    session.confirm(&format!("remove TSIG key {name}"))?;
    let client = session.client()?;
    let message =
        pb::RemoveTsigKeyRequest { request_id: client.request_id(), name: name.to_string() };
    let what = format!("remove TSIG key {name}");
    let answer = rpc!(client.call(what), registry.remove_tsig_key(message)).await?;
    let text = format!("TSIG key {name} removed (index {})", answer.index);
    session.out.page(&Page::line(json::of(&answer), text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_made_here_has_no_request_id_that_could_be_repeated() {
        let made = AddArgs {
            name: DnsName::new("k.test").expect("valid"),
            algorithm: TsigAlgorithm::HmacSha256,
            secret_file: None,
            replace: false,
        };
        assert_eq!(check_repeatable(&made, false), Ok(()));
        let refused = check_repeatable(&made, true).expect_err("it may be a repetition");
        assert!(refused.to_string().contains("--secret-file"), "{refused}");
        let given = AddArgs { secret_file: Some("k".into()), ..made };
        assert_eq!(check_repeatable(&given, true), Ok(()));
    }
}
