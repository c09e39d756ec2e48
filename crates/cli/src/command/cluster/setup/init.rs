//! `holdfast init`: creates the CA, the keys and a cluster of one, and prints the token for the other hosts.

use std::net::SocketAddr;
use std::path::PathBuf;

use holdfast_host::bootstrap::PERMIT_FILE;
use holdfast_ops::resource::{Resource, ResourceKind, ResourceSpec};
use holdfast_types::ResourceName;
use holdfast_types::logic_version::EXEMPT_OUTAGES;
use holdfast_types::spec::Zone;
use holdfast_wire::Convert as _;
use holdfast_wire::ca::{AGENT_DAYS, CertificateRole, Subject};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::token::ClusterToken;
use serde_json::json;
use toml::{Table, Value};

use super::files::{self, ADMINS, Files, OFFLINE, set};
use super::host::{Host, unchanged};
use super::keys::{self, ClusterKeys};
use super::{CheckConfig, failed, progress, request_id, zone};
use crate::client::{Client, rpc};
use crate::command::access::ca::store::put;
use crate::command::access::ca::{CERT_MODE, KEY_MODE};
use crate::command::cluster::reusable_token::{self, Terms};
use crate::failure::Failure;
use crate::output::Page;
use crate::server_args::InitArgs;
use crate::session::{Outcome, Session};
use crate::{clock, humanize};

/// Automatic failovers of all services within a minute, apart from those that leave an outage.
const MAX_MOVES: u32 = 50;
const MAX_REMOVED_PERCENT: u32 = 50;
/// Above two thirds, so that the loss of two sites out of three does not stop removals.
const PANIC_PERCENT: u32 = 70;

/// Runs `holdfast init`.
pub async fn run(args: &InitArgs, session: &Session, check: CheckConfig) -> Outcome {
    if !args.restore.backups.is_empty() {
        return super::restore::init_from_backup(args, session, check).await;
    }
    let files = Files::open(&args.host, "init")?;
    let config = match files.configured()? {
        Some(config) => {
            progress("this host is already configured; keeping its keys");
            config
        }
        None => create(args, &files, check)?,
    };
    let host = Host::configured(&config, &args.host)?;
    let cluster =
        config.get("cluster").and_then(|keys| keys.get("id")?.as_str()).unwrap_or_default();
    unchanged("--cluster", args.cluster.as_ref(), cluster)?;
    super::restore::check_no_interrupted_restore(&files, &config)?;
    let data_dir = data_dir(args, &config);
    let permit = data_dir.join(PERMIT_FILE);
    let was_founded =
        [files::TOKEN, files::MEMBERS_PATH].iter().any(|name| files.path(name).exists());
    if files.is_unfinished() && !was_founded {
        files::create_dir(&data_dir, 0o700)?;
        put(&[(&permit, "", CERT_MODE)])?;
    }
    let is_ready = |seen: &pb::GetClusterResponse| {
        seen.quorum && (seen.logic_version >= EXEMPT_OUTAGES || !files.is_unfinished())
    };
    let seen = super::start(&files, &host.api.to_string(), session, is_ready).await?;
    files::remove(&permit)?;
    let client = super::client(&files, session)?;
    // Once finished, the settings are the operator's.
    if files.is_unfinished() {
        progress("setting guardrails and permissions");
        set_defaults(&client).await?;
    }
    let zones = match &args.zone {
        Some(name) => {
            vec![zone::create(&client, name).await?]
        }
        None => zone::serve(&client, &seen.members, &host.name, &[]).await?.0,
    };
    let token = token(&files, &client, args.hosts - 1).await?;
    files.finish()?;
    session.finish(&page(&files, cluster, &host, token.as_ref(), &zones))
}

/// The configured data directory; a repeated command need not name it again.
fn data_dir(args: &InitArgs, config: &Table) -> PathBuf {
    let configured = config.get("node").and_then(|node| node.get("data_dir")?.as_str());
    configured.map_or_else(|| args.host.data_dir.clone(), |dir| args.host.dir.join(dir))
}

/// Writes every file, the configuration last.
fn create(args: &InitArgs, files: &Files<'_>, check: CheckConfig) -> Result<Table, Failure> {
    let host = Host::detect(&args.host)?;
    let cluster = args.cluster.as_deref().unwrap_or("holdfast");
    let authority = keys::new_authority(cluster)?;
    progress(&format!("creating cluster {cluster} with agent {} at {}", host.name, host.peer.ip()));
    files.begin(&[])?;
    let mut config = install_credentials(files, &host, &keys::generate(files, &authority)?)?;
    let peer = host.peer.to_string();
    let api = host.api.to_string();
    let member = [("name", &host.name), ("region", &host.region), ("peer", &peer), ("api", &api)];
    let member: Table = member
        .into_iter()
        .map(|(key, text)| (key.to_owned(), Value::from(text.as_str())))
        .collect();
    set(&mut config, "cluster", "members", vec![member]);
    files.commit(config, &host, check)
}

/// Writes the first host's keys, certificates and context, and returns the start of its configuration.
pub(super) fn install_credentials(
    files: &Files<'_>,
    host: &Host,
    keys: &ClusterKeys,
) -> Result<Table, Failure> {
    let subject = Subject {
        role: CertificateRole::Agent,
        name: host.name.clone(),
        groups: Vec::new(),
        dns_names: Vec::new(),
        addresses: vec![host.peer.ip()],
    };
    let agent = keys.authority.issue(&subject, clock::now(), AGENT_DAYS).map_err(failed)?;
    files.write(files::CA, &keys.trusted, CERT_MODE)?;
    files.write(files::CA_KEY, &keys.authority.key_pem(), KEY_MODE)?;
    files.write(files::SEALING_KEY, &keys.backup.sealing.file_text(), KEY_MODE)?;
    files.write(files::AGENT_KEY, &agent.key_pem, KEY_MODE)?;
    files.write(files::AGENT_CERT, &agent.cert_pem, CERT_MODE)?;
    files.write_context(host, Some(&keys.authority))?;

    let mut config = Table::new();
    set(&mut config, "cluster", "id", keys.authority.cluster());
    set(&mut config, "listen", "dns", vec![SocketAddr::new(host.peer.ip(), 53).to_string()]);
    set(&mut config, "listen", "http", "127.0.0.1:7480");
    set(&mut config, "listen", "runbooks", SocketAddr::new(host.peer.ip(), 7479).to_string());
    let recipients = keys.backup.identities.iter().map(|key| key.recipient().to_string());
    set(&mut config, "backup", "encrypt_to", Vec::from_iter(recipients));
    set(
        &mut config,
        "offline",
        "keys",
        Vec::from_iter(keys.overrides.iter().map(ToString::to_string)),
    );
    Ok(config)
}

async fn set_defaults(client: &Client) -> Result<(), Failure> {
    let percent = |percent| Some(pb::PercentChange { percent: Some(percent) });
    let change = pb::SettingsChange {
        moves: Some(pb::settings_change::Moves::MaxMoves(MAX_MOVES)),
        max_removed: percent(MAX_REMOVED_PERCENT),
        panic: percent(PANIC_PERCENT),
        exempt_outages: Some(true),
        ..Default::default()
    };
    let message = pb::ChangeSettingsRequest { request_id: request_id(), change: Some(change) };
    rpc!(client.settle("set the guardrails"), cluster.change_settings(message)).await?;
    // The admins come first: the cluster refuses a change that leaves it without one.
    for (name, role, subject) in [
        (ADMINS, "admin", format!("group:{ADMINS}").as_str()),
        ("people", "viewer", "user:*"),
        ("programs", "registrar", "workload:*"),
    ] {
        let spec = json!({ "role": role, "subjects": [subject] });
        let resource = Resource {
            name: ResourceName::new(name).map_err(failed)?,
            spec: ResourceSpec::read(ResourceKind::Binding, spec).map_err(failed)?,
        };
        let message = pb::ApplyResourceRequest {
            request_id: request_id(),
            resource: Some(resource.to_proto()),
            ..Default::default()
        };
        let what = format!("apply binding {name}");
        rpc!(client.settle(what), resources.apply_resource(message)).await?;
    }
    Ok(())
}

/// The token of an earlier run while it is open, or a new one on the first run.
pub(super) async fn token(
    files: &Files<'_>,
    client: &Client,
    uses: u32,
) -> Result<Option<(ClusterToken, pb::ReusableToken)>, Failure> {
    let open = async || {
        let saved = ClusterToken::parse(&files.read(files::TOKEN).unwrap_or_default()).ok();
        let message = pb::GetCredentialsRequest {};
        let known = rpc!(client.call("read the tokens"), credentials.get_credentials(message));
        let both = saved.zip(known.await?.reusable);
        Ok::<_, Failure>(both.filter(|(saved, open)| open.digest == saved.secret.digest().0))
    };
    let earlier = open().await?;
    if earlier.is_some() || !files.is_unfinished() {
        return Ok(earlier);
    }
    let token = reusable_token::generate(client).await?;
    files.write(files::TOKEN, &format!("{}\n", token.reveal()), KEY_MODE)?;
    reusable_token::open(client, &token, Terms { uses, ..Terms::DEFAULT }).await?;
    open().await
}

pub(super) fn page(
    files: &Files<'_>,
    cluster: &str,
    host: &Host,
    token: Option<&(ClusterToken, pb::ReusableToken)>,
    zones: &[Zone],
) -> Page {
    let mut lines = vec![
        format!(
            "Cluster {cluster} is running, with agent {} in region {}.",
            host.name, host.region
        ),
        files.context_hint(),
        String::new(),
    ];
    lines.push(match token {
        Some((token, open)) => format!(
            "Run this as root on each other host (valid for {} until {}).\n\
             Add --region REGION to name the host's site: each region has one vote on what is down.\n\
             The token grants full control of the cluster, so keep it secret.\n\n  holdfast join {}",
            humanize::count(open.uses as usize, "host"),
            humanize::moment(open.expires_at_ms),
            token.reveal()
        ),
        None => "To add a host, create a token: holdfast cluster token".to_owned(),
    });
    let records: Vec<String> = zones.iter().flat_map(zone::delegation).collect();
    if !records.is_empty() {
        let intro = "Publish these records in the parent zone. Each join prints the updated list.";
        lines.push(format!("\n{intro}\n\n  {}", records.join("\n  ")));
    }
    let offline = Some(files.path(OFFLINE)).filter(|dir| dir.exists());
    lines.extend(offline.iter().map(|dir| {
        format!(
            "\nMove {} to offline storage, and delete it from this host:\n\n  \
             backup.key      decrypts the hourly backups in {}\n  \
             override.key    signs overrides while the cluster has no quorum\n  \
             seal.key        copy of the sealing key, which a restore needs\n  \
             ca.key, ca.pem  copy of the CA",
            dir.display(),
            files.args.backup_dir.display()
        )
    }));
    lines.push(
        "\nTo add services and alerting, see `holdfast help service` and `holdfast help alert`."
            .to_owned(),
    );
    let data = json!({
        "cluster": cluster,
        "name": host.name,
        "context": files.path(files::CONTEXT).display().to_string(),
        "token": token.map(|(token, _)| token.reveal()),
        "expires_at_ms": token.map(|(_, open)| open.expires_at_ms),
        "records": records,
        "keep_offline": offline.map(|dir| dir.display().to_string()),
    });
    Page::line(data, lines.join("\n")).warnings(zone::private_glue(zones))
}
