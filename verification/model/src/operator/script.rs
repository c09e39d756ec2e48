//! What a seed decides: services, and a list of actions of which any can be left out.

use std::fmt;
use std::time::Duration;

use holdfast_failover::observation::ObserverState;
use holdfast_state::recovery::run::RunChange;
use holdfast_types::spec::Service;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use super::OperatorSabotage;
use super::manifests::{Edit, Part, REGIONS, Rename, Server, describe, draw_service, servers};

const ACTIONS: usize = 40;
/// A duration that ends within many scripts.
const SHORT: Duration = Duration::from_secs(60);
/// A duration that outlasts every script.
pub(super) const LONG: Duration = Duration::from_secs(24 * 3600);

/// What a script is checked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// O1 to O6, with today's commands.
    Invariants,
    /// O7 and O8, with the commands of the last release.
    Versions,
}

/// The run of one seed.
#[derive(Debug, Clone)]
pub struct Script {
    /// A defect that the run should find.
    pub sabotage: Option<OperatorSabotage>,
    pub(super) purpose: Purpose,
    pub(super) services: Vec<Service>,
    /// Whether there is a region group, which then starts with the first service.
    pub(super) has_region_group: bool,
    /// Each action with the index of its service, which some actions ignore.
    pub(super) actions: Vec<(usize, Action)>,
}

/// Something that the operator does, or that happens. Numbers are indexes of pools or regions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Failover(Option<usize>, Duration),
    Failback,
    Drain(Part, Duration),
    Undrain(Option<Part>),
    Pin(usize, Duration),
    Unpin,
    ForceUp(Part, Duration),
    ForceDown(Part, Duration),
    Unforce,
    Approve,
    Window(Part),
    EndWindow(Part),
    Pause { is_global: bool },
    Resume { is_global: bool },
    Evacuate { region: usize, to: Option<usize>, in_waves: bool },
    Return { region: usize, in_waves: bool },
    Release { to: usize, drains: bool },
    Canary { to: usize },
    ChangeRun(RunChange),
    Unplace,
    Edit(Edit),
    Rename(Rename),
    Delete,
    Reapply,
    MoveZone,
    Health(Part, ObserverState),
    Silence(bool),
    Wait(Duration),
    Upgrade,
}

/// Random arguments for an action.
struct Arguments {
    server: Server,
    pool: usize,
    part: Part,
    region: usize,
    other_region: usize,
    lasting: Duration,
    /// Chooses the less common variant.
    flag: bool,
}

type Draw = fn(&Arguments, &mut ChaCha8Rng) -> Action;

/// The kinds of action; those that are listed more than once are drawn more often.
const KINDS: &[Draw] = &[
    |it, _| Action::Failover(Some(it.pool), it.lasting),
    |it, _| Action::Failover(it.flag.then_some(it.pool), it.lasting),
    |_, _| Action::Failback,
    |it, _| Action::Drain(it.part, it.lasting),
    |it, _| Action::Drain(Part::Server(it.server), it.lasting),
    |it, _| Action::Undrain(it.flag.then_some(it.part)),
    |it, _| Action::Pin(it.pool, it.lasting),
    |it, _| match it.flag {
        true => Action::ForceUp(it.part, it.lasting),
        false => Action::ForceDown(it.part, it.lasting),
    },
    |_, _| Action::Approve,
    |it, _| Action::Window(if it.flag { Part::Region(it.region) } else { Part::Pool(it.pool) }),
    |it, _| Action::Pause { is_global: it.flag },
    |it, _| Action::Evacuate { region: it.region, to: None, in_waves: it.flag },
    |it, _| Action::Evacuate { region: it.region, to: Some(it.other_region), in_waves: it.flag },
    |it, _| Action::Release { to: it.pool, drains: it.flag },
    |it, _| Action::Canary { to: it.pool },
    |it, dice| {
        let edits = [
            Edit::Ttl,
            Edit::Priority(it.pool),
            Edit::AddServer(it.pool),
            Edit::RemoveServer(it.server),
            Edit::AddPool { region: it.region },
        ];
        Action::Edit(pick(dice, &edits))
    },
    |it, dice| {
        let renames = [Rename::Pool(it.pool), Rename::Server(it.server), Rename::Swap];
        Action::Rename(pick(dice, &renames))
    },
    |it, _| if it.flag { Action::Delete } else { Action::Reapply },
    |_, _| Action::MoveZone,
    |it, _| Action::Health(it.part, ObserverState::Down),
    |it, _| Action::Health(Part::Pool(it.pool), ObserverState::Down),
    |it, _| Action::Health(Part::Server(it.server), ObserverState::Down),
    |it, _| match it.flag {
        true => Action::Silence(true),
        false => Action::Health(it.part, ObserverState::Unknown),
    },
    |_, dice| Action::Wait(Duration::from_secs(pick(dice, &[10, 70, 310]))),
];

pub(super) fn pick<T: Clone>(dice: &mut ChaCha8Rng, choices: &[T]) -> T {
    choices[dice.random_range(0..choices.len())].clone()
}

impl Arguments {
    fn draw(dice: &mut ChaCha8Rng, spec: &Service) -> Self {
        let server = pick(dice, &Vec::from_iter(servers(spec)));
        let pool = dice.random_range(0..spec.pools.len());
        let region = dice.random_range(0..REGIONS);
        Self {
            server,
            pool,
            part: pick(dice, &[Part::Server(server), Part::Pool(pool)]),
            region,
            other_region: (region + dice.random_range(1..REGIONS)) % REGIONS,
            lasting: pick(dice, &[SHORT, LONG, LONG]),
            flag: dice.random_ratio(1, 3),
        }
    }
}

impl Action {
    /// Returns an action that ends this one.
    fn opposite(self, dice: &mut ChaCha8Rng) -> Option<Self> {
        Some(match self {
            Self::Failover(..) => Self::Failback,
            Self::Drain(part, _) => Self::Undrain(Some(part)),
            Self::Pin(..) => Self::Unpin,
            Self::ForceUp(..) | Self::ForceDown(..) => Self::Unforce,
            Self::Window(part) => Self::EndWindow(part),
            Self::Pause { is_global } => Self::Resume { is_global },
            Self::Evacuate { region, .. } => Self::Return { region, in_waves: dice.random() },
            Self::Release { .. } | Self::Canary { .. } => {
                let change = pick(dice, &[RunChange::Abort, RunChange::Rollback]);
                if dice.random_ratio(1, 3) { Self::Unplace } else { Self::ChangeRun(change) }
            }
            Self::Delete => Self::Reapply,
            Self::Health(part, _) => Self::Health(part, ObserverState::Up),
            Self::Silence(_) => Self::Silence(false),
            _ => return None,
        })
    }

    /// Returns the name of the variant.
    pub(super) fn name(self) -> String {
        format!("{self:?}").chars().take_while(char::is_ascii_alphabetic).collect()
    }
}

impl Script {
    /// Draws the script of a seed. It has about half of all kinds of action, so that they meet often.
    pub fn draw(seed: u64, purpose: Purpose) -> Self {
        let dice = &mut ChaCha8Rng::seed_from_u64(seed);
        let count = if purpose == Purpose::Versions { 1 } else { pick(dice, &[1, 2, 2, 3]) };
        let services: Vec<Service> = (0..count).map(|index| draw_service(dice, index)).collect();
        let mut kinds: Vec<Draw> = KINDS.iter().copied().filter(|_| dice.random()).collect();
        kinds.push(pick(dice, KINDS));
        let mut actions = Vec::new();
        let mut opposites = Vec::new();
        while actions.len() < ACTIONS {
            if dice.random_range(0..opposites.len() + 6) >= 6 {
                actions.push(opposites.swap_remove(dice.random_range(0..opposites.len())));
                continue;
            }
            let service = if dice.random() { 0 } else { dice.random_range(0..count) };
            let arguments = Arguments::draw(dice, &services[service]);
            let action = pick(dice, &kinds)(&arguments, dice);
            actions.push((service, action));
            opposites.extend(action.opposite(dice).map(|opposite| (service, opposite)));
        }
        if purpose == Purpose::Versions {
            actions.insert(dice.random_range(0..ACTIONS), (0, Action::Upgrade));
        }
        let has_region_group = purpose == Purpose::Invariants && dice.random();
        Self { sabotage: None, purpose, services, has_region_group, actions }
    }
}

impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.has_region_group {
            writeln!(f, "s0 starts in a region group")?;
        }
        self.services.iter().try_for_each(|spec| writeln!(f, "{}", describe(spec)))
    }
}
