//! `holdfast init --restore` and `holdfast join --restore`: a lost cluster continues on new hosts.
//!
//! The first agent gets an unused id and no `cluster.members`. It therefore never forms an empty
//! cluster, and no region group mistakes it for a lost voter.

use std::collections::BTreeMap;

use holdfast_backup::DecryptionKeys;
use holdfast_ops::resource::Verb;
use holdfast_state::access::credentials::ReusableToken;
use holdfast_state::access::rbac::Ask;
use holdfast_state::regions::registry::GLOBAL_NAME;
use holdfast_state::{Actor, ActorKind, State};
use holdfast_types::spec::Zone;
use holdfast_wire::ca::host_operator_name;
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::tls::CertificateFacts;
use toml::Table;

use super::files::{self, ADMINS, Files, set};
use super::host::Host;
use super::keys::{self, ClusterKeys};
use super::{CheckConfig, failed, init, progress, zone};
use crate::command::backup::newest::{self, Backup};
use crate::command::backup::restore;
use crate::command::regions;
use crate::failure::Failure;
use crate::server_args::{InitArgs, RestoreArgs};
use crate::session::{Outcome, Session};
use crate::survey::needs_join_or_restore;

/// Runs `holdfast init --restore`.
pub(super) async fn init_from_backup(
    args: &InitArgs,
    session: &Session,
    check: CheckConfig,
) -> Outcome {
    let keys = keys::load(args.restore.keys.as_deref().ok_or_else(|| {
        Failure::usage("a restore needs the lost cluster's keys")
            .next("add --keys DIR, with your copy of the directory keep-offline")
    })?)?;
    let cluster = keys.authority.cluster();
    if args.cluster.as_ref().is_some_and(|name| name != cluster) {
        return Err(Failure::usage(format!("these keys belong to cluster {cluster}"))
            .next("leave --cluster out; a restore cannot rename a cluster"));
    }
    let backups = read(&args.restore, &keys.backup, cluster)?;
    let global = backups.get(GLOBAL_NAME).ok_or_else(|| {
        Failure::error("--restore contains no backup of the global group")
            .next("add that backup; in a directory, its name must end in .backup")
    })?;
    let files = Files::open(&args.host, "init")?;
    let config = match files.read_config_ignoring_input_files(&[files::OFFLINE])? {
        Some(config) => check_resumable(&files, &config, &keys).map(|()| config)?,
        None => create(&files, &keys, &global.state, session, check).await?,
    };
    let host = Host::configured(&config, &args.host)?;
    let is_ready = |seen: &pb::GetClusterResponse| {
        seen.quorum || needs_join_or_restore(seen) && files.is_unfinished()
    };
    let seen = super::start(&files, &host.api.to_string(), session, is_ready).await?;
    let options = restore::Args::from(&args.restore);
    let client = || super::client(&files, session);
    if needs_join_or_restore(&seen) {
        session.out.aside(&restore::whole(&options, global, client()?, None).await?);
    } else if let Some(own) = seen.members.iter().find(|member| member.name == host.name)
        && let Some(report) =
            restore::finished_restore_report(&options, global, &client()?, own).await
    {
        session.out.aside(&report);
    } else {
        progress("the cluster was already restored; keeping its data");
    }
    regions::restore::run(&client()?, None, &backups, &options, session).await?;

    let client = client()?;
    // A declared list of name servers is recognized by the names of the lost members.
    let lost = global.state.snapshot().membership.members.values();
    let members =
        Vec::from_iter(lost.map(|old| pb::Member { name: old.name.clone(), ..Default::default() }));
    let glue = if files.is_unfinished() { zone::glue(&args.host, &config) } else { Vec::new() };
    let (zones, left_out) = zone::serve(&client, &members, &host.name, &glue).await?;
    let token =
        init::token(&files, &client, count_hosts_to_rejoin(&global.state).max(args.hosts - 1))
            .await?;
    let pending = regions::restore::pending(&client).await?;
    files.finish()?;
    let page = init::page(&files, cluster, &host, token.as_ref(), &zones);
    session.finish(
        &page
            .warnings(left_out)
            .warnings(declared_name_server_warnings(&zones, &global.state))
            .warnings(pending)
            .warnings(regions::host_change_warnings(&client, &host.region).await),
    )
}

/// Restores the group of a joined host's region, if asked to. Returns warnings about region groups.
pub(super) async fn region(
    args: &RestoreArgs,
    files: &Files<'_>,
    host: &Host,
    seen: &pb::GetClusterResponse,
    session: &Session,
) -> Result<Vec<String>, Failure> {
    let client = super::client(files, session)?;
    if !args.backups.is_empty() {
        progress("this host has joined; restoring its region");
        let keys = keys::read_backup_keys(args.keys.as_deref().unwrap_or(&files.args.dir))?;
        let backups = read(args, &keys, &seen.cluster)?;
        regions::restore::run(&client, Some(&host.region), &backups, &args.into(), session).await?;
    }
    if seen.generation == 0 {
        return Ok(Vec::new());
    }
    regions::restore::pending(&client).await
}

/// Reads the newest backups. Errors: one lacks audit records, or has secrets that the keys do not open.
fn read(
    args: &RestoreArgs,
    keys: &DecryptionKeys,
    cluster: &str,
) -> Result<BTreeMap<String, Backup>, Failure> {
    let backups = newest::load_newest_backup_per_group(&args.backups, keys, cluster)?;
    for Backup { series, .. } in backups.values() {
        restore::check_audit_log_complete(&args.into(), series)?;
        let mut needed = series.newest().sealing_keys.iter();
        if let Some(id) = needed.find(|id| keys.sealing.ids().all(|held| held != **id)) {
            return Err(Failure::error(format!("the backup's secrets need sealing key {id}"))
                .next("append that key to seal.key in --keys, and repeat this command"));
        }
    }
    Ok(backups)
}

/// Writes every file, the configuration last.
async fn create(
    files: &Files<'_>,
    keys: &ClusterKeys,
    state: &State,
    session: &Session,
    check: CheckConfig,
) -> Result<Table, Failure> {
    let host = Host::detect(files.args)?;
    check_ca_not_superseded(state, keys)?;
    check_operator_can_add_hosts(state, &host)?;
    // The operator may have put the only copy of the keys there.
    files.begin(&[files::OFFLINE])?;
    let mut config = init::install_credentials(files, &host, keys)?;
    if let Err(failure) =
        restore::check_cluster_is_lost(&super::client(files, session)?, state).await
    {
        files.begin(&[files::OFFLINE])?;
        files.abandon()?;
        return Err(failure);
    }
    progress(&format!("restoring with agent {} at {}", host.name, host.peer.ip()));
    let id = state.snapshot().membership.unused();
    set(&mut config, "node", "id", i64::try_from(id).map_err(failed)?);
    files.commit(config, &host, check)
}

/// Errors: the cluster had moved to a later CA. Keys that are newer than the backup are accepted.
fn check_ca_not_superseded(state: &State, keys: &ClusterKeys) -> Result<(), Failure> {
    let trusted = CertificateFacts::all_in(keys.trusted.as_bytes(), files::CA).map_err(failed)?;
    let ends = keys.authority.facts().map_err(failed)?.ends;
    let used = state.snapshot().credentials.certificates.values();
    let Some(newest) = used.max_by_key(|one| (one.issued_at, one.first_used)) else {
        return Ok(());
    };
    let is_trusted = trusted.iter().any(|ca| ca.fingerprint.to_string() == newest.root);
    if is_trusted {
        return Ok(());
    }
    if newest.ca_expires_at < ends {
        progress(
            "the CA in --keys is newer than the backup's; every guard and client needs a certificate from it",
        );
        return Ok(());
    }
    let message = format!("the CA in --keys is outdated: {} uses a later one", newest.holder);
    Err(Failure::error(message).next(
        "put the current ca.pem and ca.key there; if they are lost, create a CA with `holdfast ca \
         init`, and issue every client a new certificate",
    ))
}

/// Errors: the backup's bindings would not let this host's operator add the other hosts.
fn check_operator_can_add_hosts(state: &State, host: &Host) -> Result<(), Failure> {
    let operator = Actor::new(ActorKind::Person, host_operator_name(&host.name));
    let operator = Actor { groups: vec![ADMINS.to_owned()], ..operator };
    let view = State::restore(state.snapshot().clone()).view();
    let allowed = view.rights.check(&operator, &Ask::new(Verb::Administer, "cluster", "members"));
    allowed.map(drop).map_err(|why| {
        Failure::error(format!("the backup's bindings lock out the group {ADMINS}: {why}")).next(
            "restore it with `holdfast cluster restore` and an admin's certificate: \
             docs/guides/manual-cluster.md",
        )
    })
}

fn is_restore_config(config: &Table) -> bool {
    config.get("cluster").is_some_and(|cluster| cluster.get("members").is_none())
}

/// Errors: the existing configuration is not that of an earlier run of this restore.
fn check_resumable(files: &Files<'_>, config: &Table, keys: &ClusterKeys) -> Result<(), Failure> {
    if is_restore_config(config) && files.read(files::CA_KEY) == Some(keys.authority.key_pem()) {
        progress("this host is already configured; keeping its keys");
        return Ok(());
    }
    Err(Failure::error("this host has the files of an earlier setup")
        .next(files.reset_advice("restore here")))
}

/// Errors: a restore was interrupted here, which a plain `init` would overwrite with its defaults.
pub(super) fn check_no_interrupted_restore(
    files: &Files<'_>,
    config: &Table,
) -> Result<(), Failure> {
    if files.is_unfinished() && is_restore_config(config) {
        return Err(Failure::error("a restore on this host has not finished")
            .next("repeat `holdfast init --restore`"));
    }
    Ok(())
}

/// Warns of zones that list their name servers, and so still name the lost hosts.
fn declared_name_server_warnings(zones: &[Zone], state: &State) -> Vec<String> {
    let is_declared = |zone: &&Zone| {
        state
            .snapshot()
            .zones
            .get(&zone.name)
            .is_some_and(|old| !old.zone.uses_members_as_name_servers())
    };
    let warning = |zone: &Zone| {
        format!(
            "zone {0} still lists the lost hosts; after the joins, run: holdfast zone name-servers \
             {0} --follow-members",
            zone.name
        )
    };
    zones.iter().filter(is_declared).map(warning).collect()
}

/// The number of joins that give the cluster its former size.
fn count_hosts_to_rejoin(state: &State) -> u32 {
    let members = u32::try_from(state.snapshot().membership.members.len()).unwrap_or(u32::MAX);
    members.saturating_sub(1).min(ReusableToken::MOST_USES)
}

#[cfg(test)]
mod tests {
    use holdfast_state::Snapshot;
    use holdfast_state::access::inventory::KnownCertificate;
    use holdfast_types::GroupId;
    use holdfast_wire::ca::Authority;

    use super::*;
    use crate::clock;

    #[test]
    fn keys_from_before_a_rotation_are_refused() {
        let [older, used, newer] =
            [100, 200, 300].map(|days| Authority::create("c", clock::now(), days).expect("a CA"));
        let ca = used.facts().expect("readable");
        let guard = KnownCertificate {
            root: ca.fingerprint.to_string(),
            ca_expires_at: ca.ends,
            ..KnownCertificate::default()
        };
        let mut backup = Snapshot::empty(GroupId::GLOBAL);
        std::sync::Arc::make_mut(&mut backup.credentials)
            .certificates
            .insert("1".into(), guard.into());
        let state = State::restore(backup);
        let accepted = [older, used, newer].map(|authority| {
            let trusted = authority.cert_pem().to_owned();
            let backup = DecryptionKeys::default();
            check_ca_not_superseded(
                &state,
                &ClusterKeys { authority, trusted, backup, overrides: None },
            )
            .is_ok()
        });
        assert_eq!(accepted, [false, true, true]);
    }
}
