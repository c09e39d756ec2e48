//! `holdfast join`: has the cluster sign this host's own key, configures the agent, and waits for its vote.

use std::io::Read as _;
use std::time::Duration;

use holdfast_state::cluster::agent_roles::AgentRoles;
use holdfast_state::cluster::membership::{Member, Membership};
use holdfast_types::AgentId;
use holdfast_types::hash::Hash;
use holdfast_wire::ca::{self, Authority};
use holdfast_wire::pb::internal::v1::{Enrollment, JoinGrant};
use holdfast_wire::pb::v1 as pb;
use holdfast_wire::tls::{self, CertificateFacts, TlsMaterial};
use holdfast_wire::token::ClusterToken;
use serde_json::json;
use tokio::time::{Instant, sleep};
use toml::{Table, Value};

use super::files::{self, Files, set};
use super::host::Host;
use super::{CheckConfig, failed, progress, removal, zone};
use crate::client::{Client, rpc};
use crate::command::access::ca::{CERT_MODE, KEY_MODE};
use crate::command::regions::await_host_in_region_group;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::output::{Page, note};
use crate::server_args::JoinClusterArgs;
use crate::session::{Outcome, Session};
use crate::survey::leader_view;
use crate::{clock, humanize};

/// Most bytes that are read as a token.
const LONGEST_TOKEN: u64 = 4096;
const RETRY_EVERY: Duration = Duration::from_secs(1);
/// Time that the leader has to give the agent its vote.
const PROMOTION: Duration = Duration::from_secs(40);

/// Runs `holdfast join`.
pub async fn run(args: &JoinClusterArgs, session: &Session, check: CheckConfig) -> Outcome {
    let token = read_token(args)?;
    // A mistyped path must not spend the token.
    crate::command::backup::newest::list_backup_files(&args.restore.backups)?;
    let files = Files::open(&args.host, "join")?;
    let config = match files.configured()? {
        Some(config) => {
            check_cluster(&files, &token)?;
            removal::check(&files, &config, &token, session).await?;
            progress("this host is already configured; keeping its keys");
            config
        }
        None => enroll(args, &files, &token, session, check).await?,
    };
    let host = Host::configured(&config, &args.host)?;
    let is_member = |seen: &pb::GetClusterResponse| {
        seen.quorum && seen.members.iter().any(|member| member.name == host.name)
    };
    super::start(&files, &host.api.to_string(), session, is_member).await?;
    let client = super::client(&files, session)?;
    let seen = settled(&client, &host.name).await?;
    // Once finished, the zones are the operator's.
    let glue = if files.is_unfinished() { zone::glue(&args.host, &config) } else { Vec::new() };
    let (zones, left_out) = zone::serve(&client, &seen.members, &host.name, &glue).await?;
    files.finish()?;
    third_region_notice(&seen, &host.region).iter().for_each(|text| progress(text));
    let lost_regions = super::restore::region(&args.restore, &files, &host, &seen, session).await?;
    let of_region = await_host_in_region_group(&client, &host.region, &host.name).await;

    let voters = seen.members.iter().filter(|member| member.voter).count();
    let votes = seen.members.iter().any(|member| member.name == host.name && member.voter);
    let records: Vec<String> = zones.iter().flat_map(zone::delegation).collect();
    let mut text = format!(
        "Agent {} has joined cluster {} as a {}. The cluster has {} and tolerates {}.\n{}",
        host.name,
        seen.cluster,
        if votes { "voter" } else { "learner" },
        humanize::count(voters, "voter"),
        humanize::count(voters.saturating_sub(1) / 2, "failure"),
        files.context_hint()
    );
    if !records.is_empty() {
        text +=
            &format!("\n\nPublish these records in the parent zone:\n\n  {}", records.join("\n  "));
    }
    let no_vote = (!votes && files.path(files::CA_KEY).exists()).then(|| {
        format!(
            "this agent has no vote yet; it is promoted when enough hosts in other regions have \
             joined with this token; to promote it now, run `holdfast cluster promote {}`",
            host.name
        )
    });
    let data = json!({
        "cluster": seen.cluster,
        "name": host.name,
        "voter": votes,
        "context": files.path(files::CONTEXT).display().to_string(),
        "records": records,
    });
    let page = Page::line(data, text).warnings(no_vote).warnings(of_region).warnings(left_out);
    session.finish(&page.warnings(lost_regions).warnings(zone::private_glue(&zones)))
}

fn read_token(args: &JoinClusterArgs) -> Result<ClusterToken, Failure> {
    let next =
        "use the token that `holdfast init` printed, or create one with `holdfast cluster token`";
    let unusable =
        |why: String| Failure::usage(format!("the token is not usable: {why}")).next(next);
    let read = |source: &mut dyn std::io::Read| {
        let mut bytes = Vec::new();
        source.take(LONGEST_TOKEN).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
        holdfast_host::saved::text(bytes)
    };
    let text = match (args.token.as_deref(), &args.token_file) {
        (Some(token), _) if token != "-" => Ok(token.to_owned()),
        (_, Some(file)) if file.as_os_str() != "-" => std::fs::File::open(file)
            .map_err(|error| format!("cannot read --token-file: {error}"))
            .and_then(|mut file| read(&mut file)),
        _ => read(&mut std::io::stdin()),
    };
    let text = text.map_err(unusable)?;
    if text.trim_start().starts_with("hfj1.") {
        return Err(Failure::usage("this is a one-time token for one named agent")
            .next("redeem it with: holdfast agent join IP:PORT --token-file FILE"));
    }
    ClusterToken::parse(&text).map_err(|why| unusable(why.to_owned()))
}

/// Errors: this host has joined another cluster than the token's.
fn check_cluster(files: &Files<'_>, token: &ClusterToken) -> Result<(), Failure> {
    let trusted = CertificateFacts::read(&files.path(files::CA)).map_err(failed)?;
    if trusted.iter().any(|ca| ca.fingerprint == token.secret.pin()) {
        return Ok(());
    }
    Err(Failure::error("this host has already joined another cluster")
        .next(files.reset_advice("leave it")))
}

/// Redeems the token and writes every file, the configuration last.
async fn enroll(
    args: &JoinClusterArgs,
    files: &Files<'_>,
    token: &ClusterToken,
    session: &Session,
    check: CheckConfig,
) -> Result<Table, Failure> {
    let host = Host::detect(&args.host)?;
    if host.peer.ip().is_loopback() && token.addresses.iter().any(|it| !it.ip().is_loopback()) {
        let ip = host.peer.ip();
        return Err(Failure::usage(format!("the other agents cannot reach loopback address {ip}"))
            .next("give the address at which other agents reach this host: --address IP"));
    }
    let is_first_run = !files.is_unfinished();
    // The key identifies this host to the cluster, so an interrupted run keeps it.
    files.begin(&[files::AGENT_KEY])?;
    let key = files.read(files::AGENT_KEY).map_or_else(ca::new_key, Ok).map_err(failed)?;
    files.write(files::AGENT_KEY, &key, KEY_MODE)?;
    let request = Enrollment {
        name: host.name.clone(),
        region: host.region.clone(),
        peer_address: host.peer.to_string(),
        api_address: host.api.to_string(),
        voter: args.roles.voter,
        public_key: ca::public_key(&key).map_err(failed)?,
    };
    progress(&format!("joining as agent {} at {}", host.name, host.peer.ip()));
    let grant = redeem(token, &Hash::of(key.as_bytes()).0, &request, session).await;
    if is_first_run && grant.as_ref().is_err_and(|failure| failure.exit() == Exit::Denied) {
        files.abandon()?;
    }
    let grant = grant?;

    let parcel = grant.invitation.iter().flat_map(|one| one.parcel.clone()).collect();
    let cert = String::from_utf8(parcel).map_err(failed)?;
    TlsMaterial::from_pem(&cert, &key, &grant.authorities, clock::now()).map_err(failed)?;
    files.write(files::CA, &grant.authorities, CERT_MODE)?;
    files.write(files::AGENT_CERT, &cert, CERT_MODE)?;
    for (name, text) in [(files::CA_KEY, &grant.ca_key), (files::SEALING_KEY, &grant.sealing_keys)]
    {
        if !text.is_empty() {
            files.write(name, text, KEY_MODE)?;
        }
    }
    let authority =
        (!grant.ca_key.is_empty()).then(|| Authority::load(&grant.authorities, &grant.ca_key));
    let authority = authority.transpose().map_err(failed)?;
    files.write_context(&host, authority.as_ref())?;
    // In the context, these addresses would outlive their hosts.
    let members = Vec::from_iter(token.addresses.iter().map(ToString::to_string));
    files.write(files::MEMBERS_PATH, &members.join("\n"), CERT_MODE)?;
    if !grant.notes.is_empty() {
        let keys = grant.notes.join(", ");
        note(&format!(
            "warning: the other agent also sets these keys, which are not copied: {keys}"
        ));
    }
    files.commit(configuration(&grant, args.roles)?, &host, check)
}

fn configuration(grant: &JoinGrant, roles: AgentRoles) -> Result<Table, Failure> {
    let mut config: Table = grant.settings.parse().map_err(failed)?;
    set(&mut config, "cluster", "id", grant.cluster.as_str());
    set(&mut config, "node", "id", i64::try_from(grant.id).map_err(failed)?);
    if roles != AgentRoles::ALL {
        set(&mut config, "node", "roles", roles.names());
    }
    if !roles.dns {
        set(&mut config, "listen", "dns", Value::Array(Vec::new()));
    }
    if !grant.backup.is_empty() {
        config.insert("backup".to_owned(), Value::Table(grant.backup.parse().map_err(failed)?));
    }
    Ok(config)
}

async fn redeem(
    token: &ClusterToken,
    claim: &[u8; 32],
    request: &Enrollment,
    session: &Session,
) -> Result<JoinGrant, Failure> {
    let until = Instant::now() + session.options.patience();
    loop {
        let mut refusals = Vec::new();
        for address in &token.addresses {
            match tls::enroll(*address, &token.secret, claim, request).await {
                Ok(grant) => return Ok(grant),
                Err(refusal) => refusals.push(refusal),
            }
        }
        let refusal = refusals.into_iter().min_by_key(|refusal| refusal.again).unwrap_or_default();
        if !refusal.again {
            return Err(Failure::new(Exit::Denied, refusal.problem).next(refusal.next_step));
        }
        if Instant::now() >= until {
            return Err(Failure::new(Exit::Unavailable, refusal.problem).next(
                "check that the cluster has a quorum and that this host reaches its API port; then repeat this command",
            ));
        }
        sleep(RETRY_EVERY).await;
    }
}

/// Waits until the leader has closed this agent's one-time token, or placement forbids its vote.
async fn settled(client: &Client, name: &str) -> Result<pb::GetClusterResponse, Failure> {
    let until = Instant::now() + PROMOTION;
    // The new agent is a member before it has applied the log, and until then it lists no token.
    let opened_by = leader_view(client).await?.committed_index;
    loop {
        client.begin_again();
        let message = pb::GetCredentialsRequest {};
        let known = rpc!(client.call("read the tokens"), credentials.get_credentials(message));
        let is_closed = known.await.is_ok_and(|known| {
            known.index >= opened_by && known.tokens.iter().all(|one| one.name != name)
        });
        let seen = leader_view(&client.apart()).await?;
        if is_closed || is_vote_forbidden(&seen, name) || Instant::now() >= until {
            return Ok(seen);
        }
        sleep(super::POLL_EVERY).await;
    }
}

fn is_vote_forbidden(seen: &pb::GetClusterResponse, name: &str) -> bool {
    let mut membership = Membership::default();
    for pb::Member { id, name, region, peer_address, api_address, voter, .. } in
        seen.members.clone()
    {
        let member = Member { name, region, peer_address, api_address, directory: 0 };
        membership.members.insert(AgentId(id), member);
        membership.voters.extend(voter.then_some(AgentId(id)));
    }
    let own = seen.members.iter().find(|member| member.name == name);
    own.is_some_and(|own| membership.forbids_vote(AgentId(own.id), seen.logic_version))
}

/// Tells the first host of a third region what its join means for evacuations.
fn third_region_notice(seen: &pb::GetClusterResponse, region: &str) -> Option<String> {
    let regions = || seen.members.iter().map(|member| member.region.as_str());
    let is_first = regions().filter(|other| *other == region).count() == 1;
    let is_third = regions().collect::<std::collections::BTreeSet<_>>().len() == 3;
    (is_first && is_third && seen.settings.as_ref()?.evacuate_by_others).then(|| {
        "the cluster now has three regions, so a cluster-wide recovery plan evacuates one \
         automatically only if the other regions see it down (setting evacuate_by_others)"
            .to_owned()
    })
}
