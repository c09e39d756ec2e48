//! `holdfast ca list`: the certificates of a directory, and those that the cluster uses or refuses.

use std::path::{Path, PathBuf};

use holdfast_types::Timestamp;
use holdfast_wire::pb::v1 as pb;
use serde_json::{Value, json};

use super::store::{Store, read};
use super::usage::{Usage, certificate_id};
use crate::failure::Failure;
use crate::output::{Page, Table, json as told};
use crate::session::Session;
use crate::{clock, humanize};

/// Arguments of `ca list`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// CA directory.
    #[arg(long, default_value = ".", value_name = "DIR")]
    dir: PathBuf,
    /// Do not contact any agent.
    #[arg(long)]
    offline: bool,
}

/// A certificate, with its file if the directory has it.
struct Row {
    info: pb::CertificateInfo,
    file: String,
    is_marked: bool,
}

pub(super) async fn run(args: &Args, session: &Session) -> Result<Page, Failure> {
    let (store, now) = (Store(&args.dir), clock::now());
    let mut rows = filed(store);
    check_certificate_directory(args, &rows)?;
    let asked = match args.offline {
        true => Ok(Usage::default()),
        false => async { Usage::ask(&session.client()?).await }.await,
    };
    let (usage, warning) = match asked {
        Ok(usage) => (usage, None),
        Err(failure) if rows.is_empty() => {
            return Err(failure.also("or specify the CA directory with --dir"));
        }
        Err(failure) => (
            Usage::default(),
            Some(format!("showing only the local directory: {}", failure.message())),
        ),
    };
    let by_serial = usage.known.revoked.iter().filter(|one| one.issued_before_ms.is_none());
    let revoked = by_serial.map(|one| pb::CertificateInfo {
        serial: one.serial.clone(),
        holder: one.holder.clone(),
        expires_at_ms: one.until_ms,
        ..pb::CertificateInfo::default()
    });
    for info in usage.certificates().cloned().chain(usage.recorded_certificates()).chain(revoked) {
        if rows.iter().all(|row| row.info.serial != info.serial) {
            rows.push(Row { info, file: String::new(), is_marked: false });
        }
    }
    Ok(page(&rows, &usage, now).warnings(warning))
}

/// Errors: the directory cannot be read, or it is the only source and has no certificate.
fn check_certificate_directory(args: &Args, rows: &[Row]) -> Result<(), Failure> {
    let dir = args.dir.display();
    // Listing the cluster's certificates works from any working directory.
    let is_needed = args.offline || args.dir != Path::new(".");
    let problem = match std::fs::read_dir(&args.dir) {
        Err(error) if is_needed => format!("cannot read the directory {dir}: {error}"),
        _ if args.offline && rows.is_empty() => format!("the directory {dir} has no certificates"),
        _ => return Ok(()),
    };
    Err(Failure::error(problem)
        .next("specify the CA directory with --dir; after `holdfast init` it is /etc/holdfast"))
}

/// The authorities and certificates of a directory, without the replaced ones that count no more.
fn filed(store: Store<'_>) -> Vec<Row> {
    let bundle = store.0.join("ca.pem");
    let trusted = read(&bundle).unwrap_or_default();
    let mut holders = store.all();
    holders.retain(|one| {
        one.file.parent() == Some(store.0) || trusted.iter().any(|by| one.facts.is_signed_by(by))
    });
    let holders = holders.into_iter().map(|one| (one.file, one.facts));
    let authorities = trusted.into_iter().map(|facts| (bundle.clone(), facts));
    let rows = authorities.chain(holders).map(|(file, facts)| Row {
        info: facts.info(None),
        file: file.display().to_string(),
        is_marked: store.is_revoked(&facts),
    });
    rows.collect()
}

fn page(rows: &[Row], usage: &Usage, now: Timestamp) -> Page {
    let mut table = Table::new(["HOLDER", "STATE", "UNTIL", "SERIAL", "FILE"]);
    let mut data: Vec<Value> = Vec::new();
    let list = usage.revocation_list();
    for Row { info, file, is_marked } in rows {
        let revoked = usage.known.revoked.iter().find(|one| one.serial == info.serial);
        let state = match () {
            () if list.covers(certificate_id(info)) || *is_marked => "revoked",
            () if info.expires_at_ms <= now.0 => "expired",
            () if usage.certificates().any(|one| one.serial == info.serial) => "in use",
            () => "valid",
        };
        let until = humanize::moment(info.expires_at_ms);
        let cells =
            [humanize::dash(&info.holder), state, &until, &info.serial, humanize::dash(file)];
        table.row(cells.map(|cell| cell.to_owned().into()));
        data.push(json!({
            "holder": info.holder,
            "state": state,
            "expires_at_ms": info.expires_at_ms,
            "serial": info.serial,
            "file": Some(file).filter(|file| !file.is_empty()),
            "reason": revoked.map(|one| &one.reason),
        }));
    }
    let tokens: Vec<Value> = usage.known.tokens.iter().map(told::of).collect();
    let reusable = usage.known.reusable.as_ref();
    let mut data = json!({ "certificates": data, "tokens": tokens });
    if let Some(token) = reusable {
        data["reusable_token"] = told::of(token);
    }
    let by_name = || usage.known.revoked.iter().filter(|one| one.issued_before_ms.is_some());
    let describe = |one: &pb::Revocation| {
        json!({
            "holder": one.holder,
            "issued_before_ms": one.issued_before_ms,
            "reason": one.reason,
        })
    };
    data["revoked_holders"] = by_name().map(describe).collect();
    let page = by_name().fold(Page::new(data).table(table), |page, one| {
        let time = humanize::moment(one.issued_before_ms());
        page.text(format!("every certificate of {} issued before {time} is revoked", one.holder))
    });
    let page = reusable.iter().fold(page, |page, token| {
        let (hosts, until) =
            (humanize::count(token.uses as usize, "host"), humanize::moment(token.expires_at_ms));
        page.text(format!("the reusable join token is valid for {hosts} until {until}"))
    });
    usage.known.tokens.iter().fold(page, |page, token| {
        let state = if token.claimed {
            "has been used, but the agent has not joined yet"
        } else {
            "is open"
        };
        let until = humanize::moment(token.expires_at_ms);
        page.text(format!("the join token of {} {state} until {until}", token.name))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_or_empty_directory_is_reported() {
        let empty = tempfile::tempdir().expect("a directory");
        let check = |dir, offline| check_certificate_directory(&Args { dir, offline }, &[]);
        for offline in [false, true] {
            let failure = check(empty.path().join("pki"), offline).expect_err("missing");
            assert!(failure.message().contains("pki"), "{failure}");
            assert_eq!(check(empty.path().into(), offline).is_err(), offline);
        }
    }
}
