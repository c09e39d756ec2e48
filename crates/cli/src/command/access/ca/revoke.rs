//! `holdfast ca revoke`: the cluster refuses certificates from now on.
//!
//! A lost key is lost for every certificate that has it, so renewed copies go with it. No
//! revocation may leave fewer than a majority of any group's voters with a certificate that counts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use holdfast_state::access::credentials::canonical_serial;
use holdfast_state::access::holder::{HolderRole, holder_name, holder_role};
use holdfast_types::Timestamp;
use holdfast_types::logic_version::{CREDENTIAL_INVENTORY, MANAGED_CREDENTIALS};
use holdfast_types::time::millis;
use holdfast_wire::ca::MAX_VALIDITY_DAYS;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::tls::CertificateFacts;
use serde_json::json;

use super::DAYS;
use super::store::{Filed, Store, read};
use super::usage::{AgentUse, Usage, certificate_id};
use crate::client::{Client, rpc};
use crate::clock;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::Page;
use crate::session::Session;
use crate::survey::client_supporting_version;

const DAY: Duration = Duration::from_secs(86_400);

/// Arguments of `ca revoke`.
#[derive(Debug, clap::Args)]
#[command(group(clap::ArgGroup::new("which").required(true).multiple(true)))]
pub(crate) struct Args {
    /// Certificate file.
    #[arg(value_name = "FILE", group = "which")]
    files: Vec<PathBuf>,
    /// Certificate serial number, in hexadecimal (repeatable).
    #[arg(long, value_name = "SERIAL", group = "which", value_parser = serial)]
    serial: Vec<String>,
    /// Revoke all certificates issued so far to this holder, such as ada or user:ada (repeatable).
    #[arg(long, value_name = "NAME", group = "which")]
    name: Vec<String>,
    /// Reason, for the audit log.
    #[arg(long)]
    reason: String,
    /// CA directory, which records the issued certificates.
    #[arg(long, default_value = ".", value_name = "DIR")]
    dir: PathBuf,
    /// Allow revoking the certificate that this command authenticates with.
    #[arg(long)]
    own: bool,
}

fn serial(text: &str) -> Result<String, &'static str> {
    canonical_serial(text).ok_or("use hexadecimal digits, as shown by `holdfast ca list`")
}

/// Certificates to revoke, by serial. An entry without a serial stands for all of its holder.
pub(super) type Chosen = BTreeMap<String, pb::CertificateInfo>;

pub(super) async fn run(args: &Args, session: &Session) -> Result<Page, Failure> {
    let client = client_supporting_version(&session.client()?, MANAGED_CREDENTIALS).await?;
    let authorities = client.connection().security.authorities();
    if authorities.is_empty() {
        let failure = Failure::error("a plaintext cluster has no certificates");
        return Err(failure.next("omit --plaintext"));
    }
    let usage = Usage::ask(&client).await?;
    let chosen = choose(args, &usage, &authorities)?;
    let mut warnings = check_quorum(&usage, &region_groups(&client).await?, &chosen)?;
    let unknown = chosen.values().filter(|one| one.holder.is_empty());
    warnings.extend(unknown.map(|one| {
        format!(
            "neither the directory {} nor an agent knows serial {}; check it, and use --name to \
             cover renewed copies",
            args.dir.display(),
            one.serial
        )
    }));
    warnings.extend(incomplete_revocation_warnings(&usage, &chosen));
    let named: Vec<String> = chosen.values().map(named).collect();
    let has_workload =
        chosen.values().any(|one| holder_role(&one.holder) == Some(HolderRole::Workload));
    let effect =
        if has_workload { "; any `holdfast guard` that uses it will stop its writer" } else { "" };
    let shown = if session.options.yes { 0 } else { warnings.len() };
    if shown > 0 {
        session.out.aside(&Page::new(json!(null)).warnings(warnings.clone()));
    }
    session.confirm(&format!("permanently revoke {}{effect}", named.join(", ")))?;

    // Certificates have their time of issue in whole seconds.
    let cutoff = Timestamp((clock::now().0 / 1000 + 1) * 1000);
    let revocation = |one| revocation(one, &args.reason, cutoff, usage.logic_version);
    let message = pb::RevokeCertificatesRequest {
        request_id: client.request_id(),
        certificates: chosen.values().map(revocation).collect(),
        if_revision: Some(usage.known.revision),
        own: args.own,
    };
    client.begin_again();
    let answer = rpc!(client.settle("revoke"), credentials.revoke_certificates(message)).await?;
    if !args.name.is_empty() {
        // A certificate that is issued after this command must be valid.
        tokio::time::sleep(cutoff.since(clock::now())).await;
    }
    let store = Store(&args.dir);
    for one in store.all().iter().filter(|one| chosen.contains_key(&one.facts.serial)) {
        let marked = store.mark_revoked(&one.facts.serial);
        warnings.extend(marked.err().map(|failure| {
            format!("{}; renew {} only with --new-key", failure.message(), one.file.display())
        }));
    }
    let verb = if answer.changed { "is revoked" } else { "was already revoked" };
    let lines: Vec<String> = named.iter().map(|one| format!("{one} {verb}")).collect();
    let revoked: Vec<_> = chosen
        .values()
        .filter(|one| !one.serial.is_empty())
        .map(|one| json!({ "serial": one.serial, "holder": one.holder }))
        .collect();
    let holders: Vec<_> =
        chosen.values().filter(|one| one.serial.is_empty()).map(|one| &one.holder).collect();
    let data = json!({
        "revoked": revoked,
        "holders": holders,
        "changed": answer.changed,
        "warnings": warnings,
    });
    Ok(Page::line(data, lines.join("\n")).warnings(warnings.into_iter().skip(shown)))
}

/// Warns where the revocation may cover less than was meant.
fn incomplete_revocation_warnings(usage: &Usage, chosen: &Chosen) -> BTreeSet<String> {
    let revoked = usage.revocation_list();
    let mut warnings = BTreeSet::new();
    let of_holder = |holder: &str| chosen.values().filter(|one| one.holder == holder).count();
    for one in usage.certificates().filter(|one| of_holder(&one.holder) > 0) {
        if !chosen.contains_key(&one.serial) && !revoked.covers(certificate_id(one)) {
            warnings.insert(format!(
                "{} is in use and stays valid; use --name to revoke it too",
                named(one)
            ));
        }
    }
    for one in chosen.values().filter(|one| one.serial.is_empty() && of_holder(&one.holder) == 1) {
        warnings.insert(format!(
            "no agent has seen a valid certificate for {}; check the role and the name",
            one.holder
        ));
    }
    warnings
}

fn revocation(
    one: &pb::CertificateInfo,
    reason: &str,
    cutoff: Timestamp,
    logic_version: u32,
) -> pb::Revocation {
    let mut revocation = pb::Revocation {
        serial: one.serial.clone(),
        holder: one.holder.clone(),
        // A certificate that has expired may still have a connection.
        until_ms: one.expires_at_ms.max(cutoff.0),
        reason: reason.to_owned(),
        key: String::new(),
        issued_before_ms: one.serial.is_empty().then_some(cutoff.0),
    };
    if logic_version >= CREDENTIAL_INVENTORY && !one.key.is_empty() {
        // A copy that was renewed just now lasts for another lifetime, or for the default one.
        let lifetime = Timestamp(one.expires_at_ms).since(Timestamp(one.issued_at_ms));
        let lifetime = lifetime.clamp(DAY * DAYS, DAY * MAX_VALIDITY_DAYS);
        // Whole days, so that repeating the command changes nothing.
        let copy_ends = Timestamp((cutoff + lifetime).0.next_multiple_of(millis(DAY)));
        revocation.until_ms = revocation.until_ms.max(copy_ends.0);
        revocation.key.clone_from(&one.key);
    }
    revocation
}

/// Returns the holders that `NAME` or `ROLE:NAME` means. Only the latter may be unknown.
fn resolve_certificate_holders(
    name: &str,
    known: &[pb::CertificateInfo],
    logic_version: u32,
) -> Result<Vec<String>, Failure> {
    if name.ends_with(':') || name.contains(char::is_control) {
        return Err(Failure::usage(format!("{name:?} is not the name of a certificate"))
            .next("write NAME or ROLE:NAME, as `holdfast ca list` shows it"));
    }
    let exact = match name.split_once(':') {
        Some((role @ ("agent" | "user" | "workload"), name)) => Some(format!("{role} {name}")),
        _ => None,
    };
    let is_meant =
        |holder: &&String| exact.as_ref() == Some(*holder) || holder_name(holder) == Some(name);
    let mut holders: Vec<String> =
        known.iter().map(|one| &one.holder).filter(is_meant).cloned().collect();
    let mut next = "specify the CA directory with --dir".to_owned();
    if logic_version >= CREDENTIAL_INVENTORY {
        holders.extend(exact);
        next = format!(
            "check the name in `holdfast ca list`; to revoke certificates that were never used, \
             add the role (user, workload or agent), as in --name user:{name}"
        );
    }
    if holders.is_empty() {
        let message =
            format!("no certificate for {name} was found in the directory or on any agent");
        return Err(Failure::error(message).next(next));
    }
    Ok(holders)
}

/// Reads the register, if the agents have said that there are region groups.
async fn region_groups(client: &Client) -> Result<Vec<pb::RegionGroup>, Failure> {
    let client = client.apart().of_all_groups();
    if client.other_groups().is_empty() {
        return Ok(Vec::new());
    }
    let message = pb::ListRegionGroupsRequest::default();
    let answer = rpc!(client.call("list the region groups"), regions.list_region_groups(message));
    Ok(answer.await?.groups)
}

fn named(one: &pb::CertificateInfo) -> String {
    match one.holder.as_str() {
        "" => format!("certificate {}", one.serial),
        holder if one.serial.is_empty() => format!("every certificate issued so far to {holder}"),
        holder => format!("certificate {} of {holder}", one.serial),
    }
}

/// Finds the certificates that the arguments mean. Errors: a file or name means none of this cluster.
fn choose(args: &Args, usage: &Usage, authorities: &[CertificateFacts]) -> Result<Chosen, Failure> {
    let is_trusted = |one: &CertificateFacts| authorities.iter().any(|by| one.is_signed_by(by));
    let mut filed: Vec<CertificateFacts> =
        Store(&args.dir).all().into_iter().map(|one| one.facts).filter(is_trusted).collect();
    let mut serials = args.serial.clone();
    for file in &args.files {
        let next = "specify a certificate file, or use --serial or --name";
        let one = Filed::read(file).map_err(|failure| failure.next(next))?;
        if !read(file)?.iter().any(is_trusted) {
            let message = format!("no CA in your ca.pem signed {}", file.display());
            return Err(Failure::error(message).next("check the context, or revoke it by --serial"));
        }
        serials.push(one.facts.serial.clone());
        filed.push(one.facts);
    }
    let shown = usage.certificates().cloned().chain(usage.recorded_certificates());
    let known: Vec<pb::CertificateInfo> =
        filed.iter().map(|one| one.info(None)).chain(shown).collect();
    let mut holders = BTreeSet::new();
    for name in &args.name {
        holders.extend(resolve_certificate_holders(name, &known, usage.logic_version)?);
    }
    let is_named =
        |one: &&pb::CertificateInfo| serials.contains(&one.serial) || holders.contains(&one.holder);
    let named: Vec<&pb::CertificateInfo> = known.iter().filter(is_named).collect();
    let has_lost_key = |one: &&pb::CertificateInfo| {
        !one.key.is_empty() && named.iter().any(|lost| lost.key == one.key)
    };
    let copies = known.iter().filter(has_lost_key);
    serials.extend(named.iter().copied().chain(copies).map(|one| one.serial.clone()));

    // No certificate outlasts all authorities.
    let last = authorities.iter().map(|one| one.ends).max().unwrap_or(Timestamp(0));
    let found = |serial: String| {
        let unknown = pb::CertificateInfo {
            serial: serial.clone(),
            expires_at_ms: last.0,
            ..Default::default()
        };
        (serial.clone(), known.iter().find(|one| one.serial == serial).cloned().unwrap_or(unknown))
    };
    let mut chosen: Chosen = serials.into_iter().map(found).collect();
    if usage.logic_version >= CREDENTIAL_INVENTORY {
        for holder in holders {
            let all = pb::CertificateInfo { holder, expires_at_ms: last.0, ..Default::default() };
            chosen.insert(all.holder.clone(), all);
        }
    }
    Ok(chosen)
}

/// Returns warnings about agents that are cut off. Errors: too few voters would be left.
pub(super) fn check_quorum(
    usage: &Usage,
    groups: &[pb::RegionGroup],
    chosen: &Chosen,
) -> Result<Vec<String>, Failure> {
    let revoked = usage.revocation_list();
    let is_hit = |agent: &&AgentUse| match &agent.certificate {
        Some(one) => chosen.contains_key(&one.serial) && !revoked.covers(certificate_id(one)),
        // One that we cannot ask may well vote.
        None => {
            let own = format!("agent {}", agent.name);
            chosen.values().any(|one| one.holder.is_empty() || one.holder == own)
        }
    };
    let counts = |agent: &&AgentUse| {
        agent.certificate.as_ref().is_some_and(|one| {
            !chosen.contains_key(&one.serial) && !revoked.covers(certificate_id(one))
        })
    };
    let global: Vec<&AgentUse> = usage.agents.iter().filter(|agent| agent.voter).collect();
    let mut quorums = vec![("the cluster".to_owned(), global.len(), global)];
    for group in groups {
        let ids = if group.voters.is_empty() { &group.founders } else { &group.voters };
        let members = group.members.iter().filter(|member| ids.contains(&member.id));
        let voters = members.filter_map(|one| usage.agents.iter().find(|it| it.name == one.name));
        quorums.push((format!("group {}", group.region), ids.len(), voters.collect()));
    }
    for (group, all, voters) in quorums {
        let left = voters.iter().copied().filter(counts).count();
        let hit: Vec<&str> =
            voters.into_iter().filter(is_hit).map(|agent| agent.name.as_str()).collect();
        if !hit.is_empty() && 2 * left <= all {
            let message = format!(
                "this would cut off {} and leave {left} of {all} voters: {group} would lose its quorum",
                hit.join(", ")
            );
            let next = "first give them new certificates with `holdfast ca renew --new-key`, then revoke the old serials";
            return Err(Failure::new(Exit::Blocked, message).next(next));
        }
    }
    let cut = usage.agents.iter().filter(is_hit).filter(|agent| agent.certificate.is_some());
    Ok(cut
        .map(|AgentUse { name, .. }| {
            format!("{name} is cut off and serves DNS from its last known state: stop it, or give it a new \
             certificate")
        })
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revocation_that_misses_the_certificate_in_use_has_a_warning() {
        let info = |serial: &str, holder: &str| pb::CertificateInfo {
            serial: serial.into(),
            holder: holder.into(),
            ..Default::default()
        };
        let mut usage = Usage::default();
        let certificate = Some(info("1", "workload db"));
        usage.known.clients.push(pb::SeenClient { certificate, ..Default::default() });
        for (serial, holder, warnings) in
            [("1", "workload db", 0), ("2", "workload db", 1), ("", "user db", 1)]
        {
            let chosen = Chosen::from([(serial.to_owned(), info(serial, holder))]);
            assert_eq!(
                incomplete_revocation_warnings(&usage, &chosen).len(),
                warnings,
                "{chosen:?}"
            );
        }
    }
}
