//! The benchmark: the time from a fault until every agent has the new answer (docs/benchmarks.md).
//!
//! Every round has a new deployment, so no hold-down, damping or budget carries over. A missed goal
//! for speed is only reported. A violated rule fails the run, after all rounds.

mod gdnsd;
mod round;
mod table;

use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::Result;
use rand::rngs::StdRng;

use self::round::Round;
use self::table::Row;
use crate::deployment::Setup;
use crate::deployment::services::Addresses;
use crate::faults::Outage;
use crate::judge;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// Single services, which the goals of `many` and `site` refer to.
    One,
    /// Many services at once, beside gdnsd.
    Many,
    /// Restarts, reloads and packet loss.
    Harmless,
    /// A site with its agent and the leader.
    Site,
}

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Options {
    /// Parts to run.
    #[arg(default_values = ["one", "many", "harmless", "site"])]
    parts: Vec<Part>,
    /// Faults of `one` and `many`.
    #[arg(long, value_delimiter = ',', default_value = "crash,black-hole,hang,503")]
    faults: Vec<Outage>,
    /// Services for each fault in `one`.
    #[arg(long, default_value_t = 40, value_name = "COUNT")]
    samples: usize,
    /// Services in `many`.
    #[arg(long, default_value_t = 1000, value_name = "COUNT")]
    services: u16,
    /// Addresses in `many`.
    #[arg(long, value_delimiter = ',', default_value = "shared,distinct")]
    addresses: Vec<Addresses>,
    /// Restarts in `harmless`, which also has as many reloads and a fifth as many lossy servers.
    #[arg(long, default_value_t = 100, value_name = "COUNT")]
    restarts: usize,
    /// Services in `site`.
    #[arg(long, default_value_t = 10_000, value_name = "COUNT")]
    site_services: u16,
    /// Addresses in `site`.
    #[arg(long, default_value = "distinct")]
    site_addresses: Addresses,
    /// Skip the drill before each outage.
    #[arg(long)]
    no_drills: bool,
    /// How long to wait for the last failover.
    #[arg(long, default_value_t = 120, value_name = "SECONDS")]
    limit: u64,
}

pub(crate) fn run(setup: &Setup, options: &Options, random: &mut StdRng) -> Result<()> {
    let mut bench = Bench { setup, options, results: Vec::new(), findings: Vec::new() };
    let mut medians = BTreeMap::<Outage, Duration>::new();
    if options.parts.contains(&Part::One) {
        bench.round("one service", |round| round.one(&mut medians, random));
    }
    if options.parts.contains(&Part::Many) {
        for &outage in &options.faults {
            let single = medians.get(&outage).copied();
            for &addresses in &options.addresses {
                let title = format!("{}, {outage}", population(options.services, addresses));
                bench.round(&title, |round| round.many(outage, addresses, single, random));
            }
        }
    }
    if options.parts.contains(&Part::Harmless) {
        bench.round("harmless", |round| round.harmless(random));
    }
    if options.parts.contains(&Part::Site) {
        let services = population(options.site_services, options.site_addresses);
        let single = medians.get(&Outage::BlackHole).copied();
        bench.round(&format!("{services}, site and leader"), |round| round.site(single));
    }

    let results = bench.results.into_iter().map(JoinHandle::join);
    let rows = results.flat_map(|rows| rows.unwrap_or_else(|panic| resume_unwind(panic)));
    let lines: Vec<String> = rows.map(|row| row.markdown()).collect();
    println!("\n{}\n{}", table::HEADER, lines.join("\n"));
    judge::verdict(&bench.findings)
}

fn population(services: u16, addresses: Addresses) -> String {
    match addresses {
        Addresses::Shared => format!("{services} services, one address"),
        Addresses::Distinct => format!("{services} services, distinct addresses"),
    }
}

struct Bench<'a> {
    setup: &'a Setup,
    options: &'a Options,
    results: Vec<JoinHandle<Vec<Row>>>,
    findings: Vec<String>,
}

impl Bench<'_> {
    /// Runs a round. An error becomes a finding, so that the other rounds still run.
    fn round(&mut self, title: &str, measure: impl FnOnce(&mut Round) -> Result<()>) {
        println!("\n{title}");
        let findings = match Round::start(self.setup, self.options, title) {
            Ok(mut round) => {
                let result = measure(&mut round);
                let findings = round.stop_agents(result);
                // gdnsd needs several more intervals, in which the next round is set up.
                self.results.push(std::thread::spawn(|| round.finish()));
                findings
            }
            Err(error) => vec![format!("{error:#}")],
        };
        for finding in findings {
            println!("FINDING: {finding}");
            self.findings.push(format!("{title}: {finding}"));
        }
    }
}
