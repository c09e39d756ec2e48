//! Which faults a run has: from a seed, as text, and with fewer of them.

use std::fmt;
use std::str::FromStr;

use anyhow::{Context as _, Result};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

/// What is done to the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Kill,
    Pause,
    Cut,
    Isolate,
    Deaf,
    Mute,
    Partial,
    Flap,
    Loss,
    Throttle,
    Delay,
    Vantage,
    Gray,
    Full,
    Power,
    Blackout,
    Wipe,
    Churn,
    Death,
}

/// Each kind with its name.
pub(super) const KINDS: [(&str, Kind); 19] = [
    ("kill", Kind::Kill),
    ("pause", Kind::Pause),
    ("cut", Kind::Cut),
    ("isolate", Kind::Isolate),
    ("deaf", Kind::Deaf),
    ("mute", Kind::Mute),
    ("partial", Kind::Partial),
    ("flap", Kind::Flap),
    ("loss", Kind::Loss),
    ("throttle", Kind::Throttle),
    ("delay", Kind::Delay),
    ("vantage", Kind::Vantage),
    ("gray", Kind::Gray),
    ("full", Kind::Full),
    ("power", Kind::Power),
    ("blackout", Kind::Blackout),
    ("wipe", Kind::Wipe),
    ("churn", Kind::Churn),
    ("death", Kind::Death),
];

/// A fault, and the number from which its targets follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Fault {
    pub(super) kind: Kind,
    pub(super) draw: usize,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = KINDS.iter().find(|(_, kind)| *kind == self.kind).map_or("", |(name, _)| name);
        write!(f, "{name}:{}", self.draw)
    }
}

/// Faults in their order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Plan(pub(super) Vec<Fault>);

impl Plan {
    /// Every kind comes once before any comes again.
    pub(super) fn of(seed: u64, rounds: usize) -> Self {
        let (mut random, mut faults) = (StdRng::seed_from_u64(seed), Vec::new());
        while faults.len() < rounds {
            let mut kinds = KINDS.map(|(_, kind)| kind);
            kinds.shuffle(&mut random);
            faults.extend(kinds.map(|kind| Fault { kind, draw: random.random_range(0..1024) }));
        }
        faults.truncate(rounds);
        Self(faults)
    }

    /// Leaves out halves, quarters and at last single faults, as long as the rest still fails.
    pub(super) fn shrink(mut self, mut fails: impl FnMut(&Self) -> Result<bool>) -> Result<Self> {
        let mut size = self.0.len();
        while size > 1 {
            size = size.div_ceil(2);
            let mut at = 0;
            while at < self.0.len() {
                let mut shorter = self.clone();
                shorter.0.drain(at..self.0.len().min(at + size));
                if !shorter.0.is_empty() && fails(&shorter)? {
                    self = shorter;
                } else {
                    at += size;
                }
            }
        }
        Ok(self)
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(ToString::to_string).collect::<Vec<_>>().join(","))
    }
}

impl FromStr for Plan {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let fault = |word: &str| -> Option<Fault> {
            let (name, draw) = word.split_once(':')?;
            let (_, kind) = KINDS.iter().find(|(known, _)| *known == name)?;
            Some(Fault { kind: *kind, draw: draw.parse().ok()? })
        };
        let names = KINDS.map(|(name, _)| name);
        let problem =
            |word: &str| format!("{word:?} is no fault; write it as kill:3, with one of {names:?}");
        text.split(',')
            .map(|word| fault(word).with_context(|| problem(word)))
            .collect::<Result<_>>()
            .map(Self)
    }
}

#[test]
fn a_plan_is_repeated_from_its_text_and_shrinks_to_what_fails() -> Result<()> {
    let plan = Plan::of(7, KINDS.len());
    assert_eq!(plan.to_string().parse::<Plan>()?, Plan::of(7, KINDS.len()));
    assert_ne!(plan, Plan::of(8, KINDS.len()));
    assert!("kill".parse::<Plan>().is_err() && "meteor:1".parse::<Plan>().is_err());
    let has = |plan: &Plan, kind| plan.0.iter().any(|fault| fault.kind == kind);
    assert!(KINDS.iter().all(|(_, kind)| has(&plan, *kind)));
    let least = plan.shrink(|plan| Ok(has(plan, Kind::Wipe) && has(plan, Kind::Cut)))?;
    assert!(least.0.len() == 2 && has(&least, Kind::Wipe) && has(&least, Kind::Cut), "{least}");
    Ok(())
}
