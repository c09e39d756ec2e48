//! The zone methods of `RegistryService`, DNSSEC and TSIG keys, and DNS propagation checks.

pub(crate) mod dns;
mod dnssec_keys;
mod propagation;
mod tsig_keys;
mod wait_applied;

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_consensus::at_length;
use holdfast_ops::resource::Verb;
use holdfast_state::access::rbac::Ask;
use holdfast_state::view::CopyStatus;
use holdfast_state::{Command, Declared, Rejection, View};
use holdfast_types::logic_version::{MEMBER_NAME_SERVERS, ZONE_PATCHES};
use holdfast_types::spec::{NameServer, Zone, spec_error};
use holdfast_types::zone::patch::ZonePatch;
use holdfast_types::{DnsName, SharedMap};
use holdfast_wire::Convert;
use holdfast_wire::pb::v1 as pb;
use prost::Message as _;
use tokio::time::{Instant, timeout};
use tonic::{Code, Status, Streaming};

use self::dnssec_keys::parent_faults;
use crate::failover::registry::{Registry, inside};
use crate::resources::lints::enforce_zone_lints;
use crate::resources::validating_hooks::{self, ProposedChange};
use crate::server::caller::Call;
use crate::server::context::Changed;
use crate::server::fair_semaphore::FairPermit;
use crate::server::refusal::Refusal;
use crate::server::services::{count, named};

/// The most bytes of a zone that comes in parts. It becomes one log entry, and members take messages of 16 MiB.
pub(crate) const MAX_ZONE_BYTES: usize = 12 << 20;
/// How long the parts of a zone may take to arrive, whatever the client's own limit is.
pub(crate) const GATHERING: Duration = Duration::from_secs(300);
/// How often a zone is compared with the stored one while others change that, before the whole zone is proposed.
const MAX_COMPARISONS: u32 = 3;

fn request_hash(zone: &Zone, if_revision: Option<u64>) -> holdfast_types::hash::Hash {
    at_length(|| {
        holdfast_types::stored::hash(&(zone, if_revision), holdfast_state::State::LOGIC_VERSION)
    })
}

impl Registry {
    /// Puts together a zone that comes in parts. So many bytes are taken from few clients at once. Errors: it is too large,
    /// or does not arrive in time.
    pub(crate) async fn gather_zone(
        &self,
        call: Call<Streaming<pb::ApplyLargeZoneRequest>>,
    ) -> Result<(Call<pb::ApplyZoneRequest>, FairPermit), Status> {
        let Call { caller, within, note, intent, receipt, session, validated_mark, mut body } =
            call;
        let begun = Instant::now();
        let late = |_| -> Status {
            let why = "the zone did not arrive in time, or other clients are uploading large zones";
            Refusal::new(Code::Unavailable, "TOO_LATE", why, "repeat it with a longer --timeout")
                .into()
        };
        let gathered = async {
            let place = self.0.large.take(&caller.client).await;
            let first = body.message().await?.and_then(|first| first.request);
            let mut request = first.ok_or_else(|| Refusal::field("request", "it is missing"))?;
            let mut bytes = request.encoded_len();
            let zone = request.zone.get_or_insert_default();
            while let Some(part) = body.message().await? {
                bytes += part.encoded_len();
                if bytes > MAX_ZONE_BYTES {
                    let problem = format!("the records exceed {MAX_ZONE_BYTES} bytes");
                    return Err(Refusal::field("zone.records", problem).into());
                }
                zone.records.extend(part.records);
            }
            Ok::<_, Status>((request, place))
        };
        let (body, place) = timeout(within.min(GATHERING), gathered).await.map_err(late)??;
        let within = within.saturating_sub(begun.elapsed());
        Ok((Call { caller, within, note, intent, receipt, session, validated_mark, body }, place))
    }

    pub(crate) async fn write_zone(
        &self,
        mut call: Call<pb::ApplyZoneRequest>,
    ) -> Result<pb::ApplyZoneResponse, Status> {
        let id = call.body.request_id.clone();
        let with_id = |refusal: Refusal| refusal.with("request_id", &id);
        let version = self.0.latest().answers.logic_version;
        let zone = call.body.zone.take();
        let zone = at_length(|| {
            declared(zone, version).and_then(|zone| enforce_zone_lints(&self.0, zone))
        });
        let zone = zone.map_err(with_id)?;
        validating_hooks::validate(&self.0, &call, &id, ProposedChange::Zone(&zone))
            .await
            .map_err(with_id)?;
        let before =
            self.0.latest().zones.get(&zone.name).map_or(0, |stored| stored.0.records.len());
        let removed_name_servers = at_length(|| find_removed_name_servers(&zone, &self.0.latest()));
        let (index, revision, changed) = if call.body.validate_only {
            let if_revision = call.body.if_revision;
            let view = self.0.agreed(call.within).await?;
            let ask = Ask::new(Verb::Declare, "zone", &zone.name);
            let actor = &call.caller.actor;
            let denied = |why| self.0.attester.refusal(actor, "ApplyZone (dry run)", why);
            view.rights.require(actor, &ask).map_err(denied)?;
            let command = Command::ApplyZone { zone: zone.clone(), if_revision };
            let Declared { revision, changed } =
                self.0.dry_run(&call, &id, request_hash(&zone, if_revision), command).await?;
            (view.answers.index, revision, changed)
        } else {
            let changed = self.replace_zone(call, &zone).await.map_err(with_id)?;
            let (revision, new) = changed.stored();
            (changed.index, revision, new)
        };
        let view = self.0.latest();
        let (missing_keys, dead_aliases) = at_length(|| {
            let found = (missing_keys(&zone, &view), dead_aliases(&zone, &view));
            drop(zone);
            found
        });
        Ok(pb::ApplyZoneResponse {
            index,
            revision,
            changed,
            missing_keys,
            dead_aliases,
            removed_name_servers: if changed { removed_name_servers } else { Vec::new() },
            records_before: u32::try_from(before).unwrap_or(u32::MAX),
        })
    }

    /// Has a declaration take the place of the stored one. What changes is agreed on, not the whole zone; where others
    /// change the zone meanwhile it is compared again.
    async fn replace_zone(
        &self,
        mut call: Call<pb::ApplyZoneRequest>,
        zone: &Zone,
    ) -> Result<Changed, Refusal> {
        let until = Instant::now() + call.within;
        let (id, if_revision) = (call.body.request_id.clone(), call.body.if_revision);
        let message = request_hash(zone, if_revision);
        for _ in 0..MAX_COMPARISONS {
            let Some(patch) = at_length(|| patch(&self.0.latest(), zone)) else { break };
            let command = Command::PatchZone { patch, if_revision };
            match self.0.try_hashed(&call, &id, message, Ok(command)).await {
                Err(refusal) if refusal.is_superseded() => {
                    self.0.read(until - Instant::now()).await?;
                    call.within = until - Instant::now();
                }
                came_to => return came_to,
            }
        }
        let command = at_length(|| Command::ApplyZone { zone: zone.clone(), if_revision });
        self.0.try_hashed(&call, &id, message, Ok(command)).await
    }

    pub(crate) async fn read_zone(
        &self,
        call: Call<pb::GetZoneRequest>,
    ) -> Result<pb::GetZoneResponse, Status> {
        let name = named("zone", &call.body.zone)?;
        let view = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.declarations_in(view).await;
        let found = view.zones.get(&name);
        let (zone, revision) = found.ok_or_else(|| Refusal::not_found("zone", &call.body.zone))?;
        let index = view.answers.index;
        let served = view.answers.zones.get(&name);
        let dynamic = view.dynamic.get(&name).into_iter().flat_map(SharedMap::values).flatten();
        Ok(pb::GetZoneResponse {
            zone: Some(at_length(|| zone.to_proto())),
            revision: *revision,
            index,
            dynamic: dynamic.map(Convert::to_proto).collect(),
            copy: view.copies.get(&name).map(|status| copy_entry(status)),
            serial: served.map_or(0, |answers| answers.serial),
            signed: served.is_some_and(|answers| !answers.signing.keys.is_empty()),
            name_servers: published_name_servers(&view, &name)
                .iter()
                .map(Convert::to_proto)
                .collect(),
        })
    }

    pub(crate) async fn read_zones(
        &self,
        call: Call<pb::ListZonesRequest>,
    ) -> Result<pb::ListZonesResponse, Status> {
        let view = self.0.view(call.body.consistency, call.within).await?;
        let view = call.caller.declarations_in(view).await;
        let zones = view.zones.iter().map(|(name, (zone, revision))| {
            let copy = view.copies.get(name);
            let copied = copy.and_then(|status| status.copied.as_ref());
            let records = copied.map_or(&zone.records, |copied| &copied.zone.records);
            let answers = view.answers.zones.get(name);
            let signing = answers.map(|answers| &answers.signing);
            let dynamic = view.dynamic.get(name).into_iter().flat_map(SharedMap::values);
            pb::ZoneEntry {
                name: name.to_string(),
                revision: *revision,
                records: count(records.len()),
                serial: answers.map_or(0, |answers| answers.serial),
                copy: copy.map(|status| copy_entry(status)),
                parent_faults: signing.map_or_else(Vec::new, |s| parent_faults(s, name)),
                parent_unchecked: signing.map_or_else(Vec::new, |s| s.parent_unchecked(name)),
                missing_keys: missing_keys(zone, &view),
                dynamic: count(dynamic.flatten().count()),
                name_servers: published_name_servers(&view, name)
                    .iter()
                    .map(Convert::to_proto)
                    .collect(),
                follows_members: zone.uses_members_as_name_servers(),
            }
        });
        Ok(pb::ListZonesResponse { zones: zones.collect(), index: view.answers.index })
    }
}

/// What a declaration changes of the stored zone; `None` where none is stored, or the group takes whole zones alone.
fn patch(view: &View, zone: &Zone) -> Option<ZonePatch> {
    let (stored, revision) = view.zones.get(&zone.name)?;
    let taken = view.answers.logic_version >= ZONE_PATCHES;
    taken.then(|| ZonePatch::between((stored, *revision), zone))
}

fn published_name_servers<'a>(view: &'a View, apex: &DnsName) -> &'a [NameServer] {
    view.served_zone(apex).map_or(&[], |zone| &zone.name_servers)
}

/// The name servers that a declaration removes or takes addresses from, with the addresses that go.
fn find_removed_name_servers(zone: &Zone, view: &View) -> Vec<pb::NameServer> {
    if zone.primaries.is_some() {
        return Vec::new();
    }
    let after = view.predict_name_servers(zone);
    let removed = published_name_servers(view, &zone.name).iter().filter_map(|server| {
        let kept: Vec<&NameServer> = after.iter().filter(|one| one.name == server.name).collect();
        let mut gone = server.clone();
        gone.addresses.retain(|address| !kept.iter().any(|one| one.addresses.contains(address)));
        (kept.is_empty() || !gone.addresses.is_empty()).then(|| gone.to_proto())
    });
    removed.collect()
}

/// The keys that a zone names and that do not exist: whoever should sign with them is refused.
fn missing_keys(zone: &Zone, view: &View) -> Vec<pb::MissingKey> {
    let known = &view.answers.tsig_keys;
    let missing: BTreeSet<_> =
        zone.key_uses().filter(|(_, key)| !known.contains_key(*key)).collect();
    let shown = |(field, key): (&str, &DnsName)| pb::MissingKey {
        field: field.to_owned(),
        key: key.to_string(),
    };
    missing.into_iter().map(shown).collect()
}

/// The ALIASes of a zone that lead to nothing, were it declared so.
fn dead_aliases(zone: &Zone, view: &View) -> Vec<pb::DeadAlias> {
    let shown = |(name, target): (&DnsName, &DnsName)| pb::DeadAlias {
        name: name.to_string(),
        target: target.to_string(),
    };
    holdfast_state::dead_aliases(view, zone).into_iter().map(shown).collect()
}

fn copy_entry(status: &CopyStatus) -> pb::ZoneCopy {
    let copied = status.copied.as_ref();
    let from = copied.and_then(|copied| copied.from);
    pb::ZoneCopy {
        present: copied.is_some(),
        serial: copied.and_then(|copied| copied.serial),
        from: from.map(|from| from.to_string()).unwrap_or_default(),
        at_ms: copied.map_or(0, |copied| copied.at.0),
        stale: status.stale.clone().unwrap_or_default(),
    }
}

fn declared(proto: Option<pb::Zone>, version: u32) -> Result<Zone, Refusal> {
    let proto = proto.ok_or_else(|| Refusal::field("zone", "it is missing"))?;
    let zone = Zone::from_proto(proto).map_err(inside("zone"))?;
    zone.validate().map_err(|error| Refusal::from(Rejection::InvalidSpec(error)))?;
    if zone.uses_members_as_name_servers() && version < MEMBER_NAME_SERVERS {
        let problem = format!(
            "at least one name server is required before cluster version \
             {MEMBER_NAME_SERVERS}; list them, or run `holdfast cluster finalize-upgrade`"
        );
        return Err(Rejection::InvalidSpec(spec_error("name_servers", problem)).into());
    }
    Ok(zone.known_to(version))
}
