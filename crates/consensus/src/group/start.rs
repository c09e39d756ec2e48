//! From a configuration to a running group: storage, identity, Raft, tasks, in this order.
//!
//! Nothing is served before the identity is certain, and what is damaged is replaced. A group whose log or snapshot this
//! version does not understand starts *halted*: its view is what could be applied, and it says why. So does one whose
//! directory is an older copy, and one whose log cannot be read, which is tried again later. A member that cannot start can
//! [look on](Group::look_on), so that its DNS goes on with what the others decide. Whoever does not take part writes nothing:
//! its disk may be why.

use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fs, io};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use holdfast_state::{State, View};
use holdfast_types::BootId;
use holdfast_types::logic_version::LOG_JOURNAL;
use holdfast_watch::WatchExt as _;
use openraft::vote::RaftLeaderId as _;
use openraft_rt::AsyncRuntime as _;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::batches::Batches;
use super::clock::Stamper;
use super::generation_change::Following;
use super::log_repair::{LogRepairer, learn_term, perform};
use super::metadata_writer::Notes;
use super::monitoring_stop::{self, MonitoringStop};
use super::peer_addresses::AddressAnnouncer;
use super::propose::{IN_FLIGHT_LIMIT, Proposer};
use super::relay::{CopiedState, Relay};
use super::removed_members::{RemovalNotifier, TOLD_FOR};
use super::restore::Restoring;
use super::rollback_detection::{RollbackDetector, outdated};
use super::status::{GroupStatus, Reporter};
use super::ticker::Ticker;
use super::{Denials, Group, Heard, Inner, Raft, steady};
use crate::clocks::Clocks;
use crate::codec::decode;
use crate::codec::rpc::IdentifyReply;
use crate::config::{GroupConfig, GroupDeps, Member, Storage, Timings};
use crate::error::{IDENTITY, StartError};
use crate::files::FileRestorer;
use crate::generation::{self, CurrentGeneration};
use crate::identity::{self, Identity, LOG, Rules, is_retired};
use crate::log_store::{Fatal, LogIo, LogStore, MemoryDisk, RedbIo, Stored, Unreadable, Write};
use crate::network::{AddressBook, CheckQuorum, IDENTIFY, LastContacts, Link, Network};
use crate::promises::{self, Promise, Promises};
use crate::restoration;
use crate::rt::Rt;
use crate::state_machine::{SnapshotIo, StateMachine};

/// By how many writes the disk is judged.
const SYNCS: u32 = 3;
/// How long one of them is waited for.
const SLOWEST_SYNC: Duration = Duration::from_secs(2);
const THE_LOG: &str = "the raft log";

impl Group {
    /// Starts the group on this agent. Errors: see [`StartError`]; each names the next step.
    #[inline(never)]
    pub fn start(
        config: GroupConfig,
        seams: GroupDeps,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let config = config.with_contacts();
            if is_retired(&config.storage) {
                let reason = outdated(config.me.id);
                return idle(config, &seams, false, |machine| machine.halt(reason));
            }
            match Self::start_on_log(config.clone(), &seams).await {
                Err(damaged @ StartError::Unreadable { .. }) => {
                    Self::look_on(config, &seams, damaged.to_string(), true)
                }
                started => started,
            }
        })
    }

    /// A group that did not start for `why`: this agent takes part in nothing, and hears what the others decide. It ends
    /// as one does that is [lost](Group::lost), and is [unreadable](Group::is_unreadable) where people have to act first.
    /// Errors: the directory belongs to another agent.
    pub fn look_on(
        config: GroupConfig,
        seams: &GroupDeps,
        why: String,
        needs_people: bool,
    ) -> Result<Self, StartError> {
        let halt = |machine: &StateMachine| machine.halt_for_now(why);
        idle(config.with_contacts(), seams, needs_people, halt)
    }

    /// As [`Group::look_on`], until the agent runs. It logs no error, because the caller tells people `why`.
    pub fn follow(config: GroupConfig, seams: &GroupDeps, why: String) -> Result<Self, StartError> {
        idle(config.with_contacts(), seams, false, |machine| machine.idle(why))
    }

    async fn start_on_log(mut config: GroupConfig, seams: &GroupDeps) -> Result<Self, StartError> {
        // The log is there before the state machine that has to hear of its end.
        let machine = Arc::<OnceLock<StateMachine>>::default();
        let io = open_log(&config, &ending(&machine, &seams.fatal))?;
        let started = match io.load() {
            Ok(stored) => {
                config.storage.keep_room().await;
                config.timings = timings_on(&*io, config.paced()).await;
                Self::start_on(io.clone(), stored, config, seams, &machine).await
            }
            Err(error) => Err(log_error(&config, error)),
        };
        if started.is_err() {
            io.close().await;
        }
        started
    }

    async fn start_on(
        io: Arc<dyn LogIo>,
        stored: Stored,
        config: GroupConfig,
        seams: &GroupDeps,
        slot: &OnceLock<StateMachine>,
    ) -> Result<Self, StartError> {
        let raft_config = config.raft().map_err(|error| StartError::Config(error.to_string()))?;
        let failed = |error| log_error(&config, error);
        let fresh = stored.vote.is_none() && stored.last.is_none();
        let (identity, before) = identify(&config, seams, fresh)?;
        // The vote and the last index are told once the log is known to be whole.
        let blank = Promises::new(config.me.id, identity.boot, Promise::default());
        let link = link(&config, seams, &identity, blank)?;
        let restored = restoration::carry_out(&link.generation, &config.storage, &*io).await;
        restored.map_err(|error| storage_error(&config, "the staged backup", error))?;
        let fresh = fresh && link.generation.restored().is_none();
        let snapshots = SnapshotIo::of(&config.storage);
        let mut snapshot = None;
        if fresh {
            let first = config.founding.as_ref().map_or(0, |founding| founding.generation);
            let begun = link.generation.begin_in(first);
            begun.map_err(|error| storage_error(&config, "the generation", error))?;
            ask_peers(&config, &link).await?;
        } else {
            let (io, snapshots, peers) = (&*io, &snapshots, &config.peers);
            let storage = &config.storage;
            let mended = LogRepairer { link: &link, peers, io, snapshots, storage }.mend().await;
            let damaged = |error: io::Error| match Unreadable::is(&error) {
                true => log_error(&config, error),
                false => StartError::Damaged {
                    place: place(&config),
                    agent: config.me.id,
                    why: error.to_string(),
                },
            };
            snapshot = mended.map_err(damaged)?;
        }
        let log = LogStore::open(io).map_err(failed)?;
        begin_generation(&config, &link.generation, &log).await?;
        learn_term(&log, snapshot).await.map_err(failed)?;
        let (vote, last) = log.durable();
        let reached = snapshot.map_or(0, |last| last.index);
        let term = vote.map_or(0, |vote| vote.leader_id().term());
        let began = Promise { boot: before, term, index: last.max(reached) };
        let promises = Promises::new(config.me.id, identity.boot, began);
        promises.load(&config.storage);
        promises.follow(&log);
        let link = Arc::new(Link { promises, ..link });

        let machine = StateMachine::new(config.group, seams.audit.clone(), snapshots);
        machine.attach(&log);
        let stops = monitoring_stop::load(&config.storage).unwrap_or_default();
        machine.monitoring_panics().send_modify(|panics| panics.agreed = stops);
        machine.inherit(log.last_index());
        let _ = slot.set(machine.clone());
        let (network, sm) = (Network(link.clone()), machine.clone());
        let id = config.me.id.0;
        let raft = Raft::new(id, Arc::new(raft_config), network, log.clone(), sm).await;
        let halted = machine.halted().current();
        let raft = match (raft, halted) {
            (Ok(raft), None) => Ok(raft),
            (_, Some(reason)) => Err(reason),
            (Err(fatal), None) => return Err(StartError::Raft(fatal.to_string())),
        };
        let Identity { boot, rules, .. } = identity;
        let log = Some(log);
        let parts = Parts { config, link, machine, log, unreadable: false, fresh, boot, rules };
        let group = parts.assemble(raft);
        drop(Rt::spawn(MonitoringStop::of(&group).run(group.0.stop.clone())));
        Ok(group)
    }
}

/// The timings that the disk allows, as it is now.
async fn timings_on(io: &dyn LogIo, wanted: Timings) -> Timings {
    let begun = Instant::now();
    let writes = async {
        for _ in 0..SYNCS {
            // Nothing is there to be taken away, and a log that cannot be written says so itself.
            let _ = perform(io, Write::Truncate { from: u64::MAX }).await;
        }
    };
    let _ = tokio::time::timeout(SYNCS * SLOWEST_SYNC, writes).await;
    let sync = begun.elapsed() / SYNCS;
    let timings = wanted.for_disk(sync);
    if timings != wanted {
        let replaced_after = timings.election_max;
        tracing::warn!(
            ?sync,
            ?replaced_after,
            "the disk is slow, so leader elections will take longer than usual"
        );
    }
    timings
}

/// Ends the group when its storage fails, before anybody else hears of it.
fn ending(machine: &Arc<OnceLock<StateMachine>>, fatal: &Fatal) -> Fatal {
    let (machine, fatal) = (machine.clone(), fatal.clone());
    Fatal::hook(move |reason| {
        if let Some(machine) = machine.get() {
            machine.halt_for_now(reason.to_owned());
        }
        fatal.call(reason);
    })
}

/// What is known beside the log of who this member is, and of what was promised.
const BESIDE_THE_LOG: [&str; 5] =
    [identity::FILE, identity::COPY, generation::FILE, generation::COPY, promises::FILE];

/// A group without a log, which `halt` gives its reason: it says so, takes part in nothing, and writes nothing.
fn idle(
    mut config: GroupConfig,
    seams: &GroupDeps,
    unreadable: bool,
    halt: impl FnOnce(&StateMachine),
) -> Result<Group, StartError> {
    let stored = config.storage;
    config.storage = stored.in_memory(&BESIDE_THE_LOG);
    if Identity::load(&config.storage).is_err() {
        config.storage = stored.in_memory(&BESIDE_THE_LOG[2..]);
    }
    let (identity, _) = identify(&config, seams, true)?;
    let promises = Promises::new(config.me.id, identity.boot, Promise::default());
    promises.load(&config.storage);
    let link = Arc::new(link(&config, seams, &identity, promises)?);
    if link.generation.number() == 0 {
        link.generation.be_blank();
    }
    let snapshots = SnapshotIo::Memory(MemoryDisk::default());
    let machine = StateMachine::new(config.group, seams.audit.clone(), snapshots);
    halt(&machine);
    let reason = machine.halted().current().unwrap_or_default();
    let Identity { boot, rules, .. } = identity;
    let parts = Parts { config, link, machine, log: None, unreadable, fresh: false, boot, rules };
    Ok(parts.assemble(Err(reason)))
}

fn link(
    config: &GroupConfig,
    seams: &GroupDeps,
    identity: &Identity,
    promises: Promises,
) -> Result<Link, StartError> {
    let generation = CurrentGeneration::load(&config.storage)
        .map_err(|error| storage_error(config, "the generation", error))?;
    let clocks = Arc::new(Clocks::new(seams.clock.clone()));
    Ok(Link {
        cluster: config.cluster.clone(),
        generation: Arc::new(generation),
        group: config.group,
        me: config.me.id,
        directory: identity.directory,
        listens: config.listens.clone(),
        patience: config.timings.election_max,
        leeway: config.timings.leeway(),
        wire: seams.wire.clone(),
        renewals: super::LeaseRenewals::new(),
        gate: CheckQuorum::new(config.me.id.0, config.timings.election_max),
        places: AddressBook::default(),
        tidings: LastContacts::default(),
        stamper: Arc::new(Stamper::new(clocks.clone())),
        clocks,
        promises,
        dismissed: Heard::new(TOLD_FOR),
    })
}

/// Ties the generation to the log; a recovery that was ordered is in the log when it returns.
async fn begin_generation(
    config: &GroupConfig,
    generation: &CurrentGeneration,
    log: &LogStore,
) -> Result<(), StartError> {
    let failed = |error| storage_error(config, "the generation", error);
    generation.follow(log);
    if let Some(recovery) = generation.recovery() {
        recovery.carry_out(log).await.map_err(failed)?;
        generation.settle().map_err(failed)?;
    }
    Ok(())
}

struct Parts {
    config: GroupConfig,
    link: Arc<Link>,
    machine: StateMachine,
    log: Option<LogStore>,
    unreadable: bool,
    fresh: bool,
    boot: BootId,
    rules: Option<Rules>,
}

impl Parts {
    fn assemble(self, raft: Result<Raft, String>) -> Group {
        let Self { config, link, machine, log, unreadable, fresh, boot, rules } = self;
        let heard = Arc::new(Heard::new(2 * config.timings.election_max));
        let stop = CancellationToken::new();
        let places = Arc::new(Semaphore::new(IN_FLIGHT_LIMIT));
        let label = config.group.to_string();
        let (sender, status) = watch::channel(initial_status(&link, &raft));
        // The replica's view would keep the state of this start in memory for good.
        let relayed = watch::Sender::new(Arc::<View>::default());
        let proposer = raft.map(|raft| {
            Arc::new(Proposer {
                roles: super::roles::follow(&raft),
                batches: Batches::new(raft.clone()),
                raft,
                machine: machine.clone(),
                stamper: link.stamper.clone(),
                places: places.clone(),
                begun_term: 0.into(),
                changing: tokio::sync::Mutex::default(),
                commit_duration: crate::metrics::commit_duration(&label),
            })
        });
        if let Ok(proposer) = &proposer {
            let reporter = Reporter {
                config: config.clone(),
                raft: proposer.raft.clone(),
                roles: proposer.roles.clone(),
                link: link.clone(),
                machine: machine.clone(),
                log: log.clone(),
                heard: heard.clone(),
                status: sender.clone(),
                stop: stop.clone(),
            };
            drop(Rt::spawn(reporter.run()));
            begin_duties(&link, &config, proposer, fresh, &stop);
        }
        let copied = begin_beside_raft(&link, &machine, &config, &status, &relayed, &stop);
        let renewal = heed_generations(&link, &machine, &config, log.as_ref(), &stop);
        let steady = steady::begin(machine.view(), machine.watch_urgent_changes(), stop.clone());
        permit_journal(log.clone(), machine.view(), stop.clone());
        let is_open = !(fresh && config.opens_when_told);
        let hold_until = (!fresh).then(|| Instant::now() + config.timings.hold());
        Group(Arc::new(Inner {
            config,
            link,
            machine,
            log,
            unreadable,
            proposer,
            status,
            _status_sender: sender,
            heard,
            rival: Heard::new(super::bootstrap::RIVAL_CLUSTER_RETENTION),
            started: Instant::now(),
            is_founded_on_wiped_disk: false.into(),
            denials: Denials::default(),
            samples: super::adaptive_timers::Samples::default(),
            stalls: super::adaptive_timers::SchedulingStalls::default(),
            relayed,
            copied,
            offer: super::relay_snapshot::Offer::default(),
            steady,
            hold_until,
            label,
            boot,
            rules: rules.expect("they are noted at each start"),
            is_open: watch::Sender::new(is_open),
            raft_access: tokio::sync::RwLock::default(),
            renewal,
            stop,
        }))
    }
}

fn initial_status(link: &Link, raft: &Result<Raft, String>) -> GroupStatus {
    let generation = link.generation.number();
    match raft {
        Ok(_) => GroupStatus { generation, ..GroupStatus::default() },
        Err(reason) => GroupStatus::halted(generation, reason.clone()),
    }
}

/// Follows a later generation or a restore that is staged here, and stops where the group goes on without this member.
///
/// Returns the token that is cancelled when the group has to be started again.
fn heed_generations(
    link: &Arc<Link>,
    machine: &StateMachine,
    config: &GroupConfig,
    log: Option<&LogStore>,
    stop: &CancellationToken,
) -> CancellationToken {
    let (link, machine, renewal) = (link.clone(), machine.clone(), CancellationToken::new());
    let following = Following {
        link: link.clone(),
        machine: machine.clone(),
        log: log.cloned(),
        peers: config.peers.iter().map(Member::peer).collect(),
        storage: config.storage.clone(),
        renewal: renewal.clone(),
    };
    drop(Rt::spawn(following.run(stop.clone())));
    if log.is_some() {
        let storage = config.storage.clone();
        let restoring = Restoring { link, machine, storage, renewal: renewal.clone() };
        drop(Rt::spawn(restoring.follow(stop.clone())));
    }
    renewal
}

/// Begins what a member does while its Raft runs.
fn begin_duties(
    link: &Arc<Link>,
    config: &GroupConfig,
    proposer: &Arc<Proposer>,
    fresh: bool,
    stop: &CancellationToken,
) {
    let notes = Notes {
        config: config.clone(),
        raft: proposer.raft.clone(),
        roles: proposer.roles.clone(),
        link: link.clone(),
        stop: stop.clone(),
    };
    drop(Rt::spawn(notes.keep()));
    let ticker = Ticker { me: config.me.id, proposer: proposer.clone(), stop: stop.clone() };
    drop(Rt::spawn(ticker.run()));
    if fresh {
        link.promises.vouch();
    } else {
        begin_vouching(config, link, &proposer.machine, &proposer.raft);
    }
}

/// Permits the log a journal once no program that lacks it can take part any more.
fn permit_journal(
    log: Option<LogStore>,
    mut views: watch::Receiver<Arc<View>>,
    stop: CancellationToken,
) {
    let Some(log) = log else { return };
    drop(Rt::spawn(async move {
        let in_force = views.wait_for(|view| view.answers.logic_version >= LOG_JOURNAL);
        if let Some(Ok(_)) = stop.run_until_cancelled(in_force).await {
            log.permit_journal();
        }
    }));
}

/// Asks the others what this member promised before it takes part.
fn begin_vouching(config: &GroupConfig, link: &Arc<Link>, machine: &StateMachine, raft: &Raft) {
    let (config, link) = (config.clone(), link.clone());
    let (machine, raft) = (machine.clone(), raft.clone());
    drop(Rt::spawn(RollbackDetector { config, link, machine, raft }.run()));
}

/// Begins what members owe each other beside Raft, also where Raft did not start: word of what was agreed on, of where they
/// are, and word to former members.
fn begin_beside_raft(
    link: &Arc<Link>,
    machine: &StateMachine,
    config: &GroupConfig,
    status: &watch::Receiver<GroupStatus>,
    views: &watch::Sender<Arc<View>>,
    stop: &CancellationToken,
) -> CopiedState {
    let copied = CopiedState::default();
    let peers = &config.peers;
    let keeper = FileRestorer::new(&config.storage, &BESIDE_THE_LOG);
    drop(Rt::spawn(keeper.run(stop.clone())));
    let relay = Relay {
        link: link.clone(),
        machine: machine.clone(),
        peers: peers.iter().map(Member::peer).collect(),
        status: status.clone(),
        views: views.clone(),
        copied: copied.clone(),
        stop: stop.clone(),
    };
    drop(Rt::spawn(relay.run()));
    let introducer = AddressAnnouncer {
        link: link.clone(),
        peers: peers.iter().map(Member::peer).collect(),
        machine: machine.clone(),
        status: status.clone(),
        stop: stop.clone(),
    };
    drop(Rt::spawn(introducer.run()));
    let teller = RemovalNotifier {
        link: link.clone(),
        machine: machine.clone(),
        peers: peers.iter().map(Member::peer).collect(),
        status: status.clone(),
        stop: stop.clone(),
    };
    drop(Rt::spawn(teller.run()));
    copied
}

fn place(config: &GroupConfig) -> String {
    match &config.storage {
        Storage::Directory(directory) => directory.display().to_string(),
        Storage::Memory(_) => "memory".to_owned(),
    }
}

fn storage_error(config: &GroupConfig, what: &'static str, source: io::Error) -> StartError {
    StartError::Storage { what, place: place(config), source }
}

/// A log that is damaged, or another trouble with it.
fn log_error(config: &GroupConfig, error: io::Error) -> StartError {
    if !Unreadable::is(&error) {
        return storage_error(config, THE_LOG, error);
    }
    StartError::Unreadable { place: place(config), agent: config.me.id, why: error.to_string() }
}

fn open_log(config: &GroupConfig, fatal: &Fatal) -> Result<Arc<dyn LogIo>, StartError> {
    Ok(match &config.storage {
        Storage::Memory(disk) => Arc::new(disk.open().telling(fatal.clone())),
        Storage::Directory(directory) => {
            fs::create_dir_all(directory)
                .map_err(|error| storage_error(config, "the data directory", error))?;
            let path = directory.join(LOG);
            let lost = !path.exists()
                && Identity::load(&config.storage)
                    .map_err(|error| storage_error(config, IDENTITY, error))?
                    .is_some();
            if lost {
                return Err(StartError::LogLost { place: place(config), agent: config.me.id });
            }
            let opened = RedbIo::open(&path, &config.group.to_string(), fatal.clone());
            Arc::new(opened.map_err(|error| log_error(config, error))?)
        }
    })
}

/// The identity of the storage, made when it is new, with a boot that has just begun, and the boot before.
fn identify(
    config: &GroupConfig,
    seams: &GroupDeps,
    fresh: bool,
) -> Result<(Identity, BootId), StartError> {
    let failed = |error| storage_error(config, IDENTITY, error);
    let me = config.me.id;
    let lost = StartError::LogLost { place: place(config), agent: me };
    let mut identity = match Identity::load(&config.storage).map_err(failed)? {
        Some(found) if found.agent != me || found.cluster != config.cluster => {
            return Err(StartError::WrongDirectory {
                place: place(config),
                agent: found.agent,
                cluster: found.cluster,
                wanted: me,
                wanted_cluster: config.cluster.clone(),
            });
        }
        Some(found) => found,
        // A log with content whose owner is not known.
        None if !fresh => return Err(lost),
        None => {
            let draw = || u128::from(seams.entropy.next_u64());
            // 0 means "not bound".
            let given = config.founding.as_ref().and_then(|founding| founding.directory_of(me));
            let directory = given.unwrap_or_else(|| (draw() << 64 | draw()).max(1));
            let (cluster, boot) = (config.cluster.clone(), BootId(0));
            Identity { cluster, agent: me, directory, boot, rules: None }
        }
    };
    let before = identity.boot;
    identity.begin_boot(seams.clock.now());
    identity.note_rules(State::LOGIC_VERSION, seams.clock.now());
    identity.store(&config.storage).map_err(failed)?;
    Ok((identity, before))
}

/// Asks the peers whether they know this agent under another directory. Who does not answer cannot tell; the
/// members refuse a wiped one all the same.
async fn ask_peers(config: &GroupConfig, link: &Link) -> Result<(), StartError> {
    let others = config.peers.iter().filter(|peer| peer.id != config.me.id);
    let timeout = config.timings.election_max;
    let asks = others
        .map(|peer| async move { link.ask(&peer.peer(), IDENTIFY, Bytes::new(), timeout).await });
    for answer in futures_util::future::join_all(asks).await {
        let reply = answer.ok().and_then(|bytes| decode::<IdentifyReply>("identity", &bytes).ok());
        let Some(reply) = reply else { continue };
        // A founder would get the same id for a second directory, so its promises tell.
        let has_promised =
            config.founding.is_some() && reply.promise().is_some_and(|it| it.term > 0);
        if has_promised || reply.yours().is_some_and(|known| known != 0 && known != link.directory)
        {
            return Err(StartError::Wiped { place: place(config), agent: config.me.id });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_store::SyncPolicy;
    use crate::testing_net::Cluster;

    type Damage = fn(&mut Vec<u8>);

    /// Ways in which a disk or a person damages a file, and whether the other agents can mend what is left.
    const DAMAGES: [(&str, Damage); 9] = [
        ("empty", Vec::clear),
        ("all zeros", |file| file.fill(0)),
        ("half of it gone", |file| file.truncate(file.len() / 2)),
        ("its last byte gone", |file| file.truncate(file.len() - 1)),
        ("its first page alone", |file| file.truncate(4096)),
        ("a first page of zeros", |file| file[..4096].fill(0)),
        ("a first page of noise", |file| file[..4096].fill(0xA5)),
        ("noise behind the first page", |file| file[4096..].fill(0xA5)),
        ("zeros behind the first page", |file| file[4096..].fill(0)),
    ];

    #[tokio::test(start_paused = true)]
    async fn a_wiped_member_that_reached_nobody_at_its_start_learns_of_it_later() {
        let mut cluster = Cluster::formed(3).await;
        let leader = cluster.leader().await;
        cluster.declare(leader, 1).await;
        let wiped = leader % 3 + 1;
        cluster.stop(wiped).await;
        cluster.storages.insert(wiped, Storage::Memory(MemoryDisk::default()));
        cluster.net.isolate(&[wiped]);
        cluster.start(wiped).await;
        assert_eq!(cluster.status(wiped).halted, None, "nobody could tell it");
        cluster.net.heal();
        cluster.wait_status(wiped, |status| status.halted.is_some()).await;
        let why = cluster.group(wiped).lost().await;
        assert!(why.contains("has lost its data directory"), "{why}");
    }

    #[tokio::test]
    async fn a_log_whose_file_is_damaged_is_told_with_the_way_back() {
        for (what, damage) in DAMAGES {
            let directory = tempfile::tempdir().expect("a directory");
            let mut cluster = Cluster::new(3, SyncPolicy::Immediate);
            cluster.storages.insert(3, Storage::Directory(directory.path().to_owned()));
            cluster.form().await;
            let leader = cluster.leader().await;
            cluster.declare(leader, 1).await;
            cluster.wait_view(3, |view| view.zones.len() == 1).await;
            cluster.stop(3).await;
            let path = directory.path().join(LOG);
            let mut file = fs::read(&path).expect("readable");
            damage(&mut file);
            fs::write(&path, file).expect("writable");

            let started = cluster.try_start(cluster.config(3)).await;
            started.unwrap_or_else(|error| panic!("{what}: {error}"));
            let group = cluster.group(3);
            let why = group.status().read(|status| status.halted.clone());
            let why = why.unwrap_or_else(|| panic!("{what}: it runs"));
            for told in
                ["is damaged", "cluster remove 3", "move the data directory aside", "cluster add"]
            {
                assert!(why.contains(told), "{what}: {why}");
            }
            assert!(
                group.is_unreadable() && group.lost().await == why,
                "{what}: it is tried again"
            );
            cluster.declare(leader, 2).await;
            let mut views = group.relayed();
            let told = views.wait_for(|view| view.zones.len() == 2 && view.members.len() == 3);
            let told = tokio::time::timeout(Duration::from_secs(5), told).await;
            drop(told.unwrap_or_else(|_| panic!("{what}: it does not follow the others")));
        }
    }
}
