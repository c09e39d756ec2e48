//! Overrides of the latest release survive a rolling upgrade, and either CLI ends them afterwards.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_state::log::event::Event;
use holdfast_tests::binary::{LATEST_RELEASE, released};
use holdfast_tests::cluster::{Build, Cli, Cluster, LIMIT};
use holdfast_tests::epilogue::records;
use holdfast_tests::manifest::ZONE;
use holdfast_tests::scenario::{EU, ONE_REGION, US, staged};
use holdfast_tests::site::HTTP;
use holdfast_tests::{Scene, holdfast, poll};
use holdfast_wire::pb::v1 as pb;

use super::{SNAPSHOT_EVERY, runs};

/// An override. In its commands, `%` is the name of its service, region, window and plan.
struct Kind {
    name: &'static str,
    begin: &'static str,
    end: &'static str,
    addresses: &'static [Ipv4Addr],
}

const KINDS: [Kind; 7] = [
    Kind { name: "failover", begin: "failover %", end: "failback %", addresses: &[US] },
    Kind { name: "drain", begin: "drain % pool/eu", end: "undrain % pool/eu", addresses: &[US] },
    Kind {
        name: "pin",
        begin: "override set % --pin us --for 1h",
        end: "override clear --service %",
        addresses: &[US],
    },
    Kind {
        name: "window",
        begin: "maintenance add % --match region=% --effect drain --for 1h",
        end: "maintenance end %",
        addresses: &[US],
    },
    Kind {
        name: "canary",
        begin: "plan run %",
        end: "plan rollback % --reason test --wait",
        addresses: &[EU, US],
    },
    Kind {
        name: "evacuation",
        begin: "region evacuate % --wait",
        end: "region return % --reason test --wait",
        addresses: &[US],
    },
    Kind {
        name: "destination",
        begin: "region evacuate % --to us --wait",
        end: "region return % --reason test --wait",
        addresses: &[US],
    },
];

/// A service with an override, and the CLI that will end it.
struct Case<'a> {
    service: String,
    kind: &'a Kind,
    ended_by: &'a Cli,
}

impl Case<'_> {
    fn manifests(&self) -> String {
        let name = &self.service;
        format!(
            "---
apiVersion: holdfast/v1
kind: Service
metadata: {{ name: {name} }}
spec:
  dns: {{ name: {name}.{ZONE} }}
  pools:
    - {{ name: eu, region: {name}, endpoints: [{{ name: eu-1, address: '{EU}:{HTTP}' }}] }}
    - {{ name: us, region: us, endpoints: [{{ name: us-1, address: '{US}:{HTTP}' }}] }}
  checks: [{{ name: web, type: http, interval: 3s }}]
---
apiVersion: holdfast/v1
kind: Plan
metadata: {{ name: {name} }}
spec:
  services: [{name}]
  from: eu
  to: us
  steps: [{{ type: ramp, shares: [50, 100], every: 1h }}]
"
        )
    }

    fn run(&self, cli: &Cli, command: &str) -> Result<()> {
        let command = format!("{command} --yes").replace('%', &self.service);
        let output = cli.run(&Vec::from_iter(command.split(' ')))?;
        output.ok().map(drop).context(command)
    }

    /// Checks that each agent answers with these addresses and no others. A canary's take turns.
    fn check_answers(&self, cluster: &Cluster, expected: &[Ipv4Addr]) -> Result<()> {
        let name = format!("{}.{ZONE}", self.service);
        for agent in cluster.running() {
            let mut seen = BTreeSet::new();
            for _ in 0..40 {
                let answer = cluster.ask(agent, &name)?;
                ensure!(
                    !answer.addresses.is_empty(),
                    "agent {agent} answers {name} with {answer:?}"
                );
                seen.extend(answer.addresses);
                if seen.len() >= expected.len() {
                    break;
                }
            }
            ensure!(seen.iter().eq(expected), "agent {agent} answers {name} with {seen:?}");
        }
        Ok(())
    }

    fn await_answers(&self, cluster: &Cluster, expected: &[Ipv4Addr]) -> Result<()> {
        poll::until(&format!("the answer {expected:?}"), LIMIT, || {
            self.check_answers(cluster, expected)
        })
    }

    fn begin(&self, cluster: &Cluster, cli: &Cli) -> Result<()> {
        for endpoint in ["eu-1", "us-1"] {
            cluster.await_verdict(0, (&self.service, endpoint), pb::Verdict::Up)?;
        }
        self.run(cli, &format!("{} --reason test", self.kind.begin))?;
        self.await_answers(cluster, self.kind.addresses)
    }

    fn end(&self, cluster: &Cluster) -> Result<()> {
        self.check_answers(cluster, self.kind.addresses)?;
        self.run(self.ended_by, self.kind.end)?;
        self.await_answers(cluster, &[EU])?;
        // One answer could be a canary's turn.
        (0..10).try_for_each(|_| self.check_answers(cluster, &[EU]))
    }
}

/// Counts the changes of answers in the audit log, which also has those between two queries.
fn answer_changes(cluster: &Cluster) -> Result<usize> {
    let is_change = |event: &Event| matches!(event, Event::SelectionChanged { from, to, .. } if from.served != to.served);
    Ok(records(cluster, 0)?.iter().filter(|record| is_change(&record.content.event)).count())
}

#[test]
fn overrides_survive_a_rolling_upgrade_and_either_cli_ends_them() -> Result<()> {
    let build = Build { binary: released(LATEST_RELEASE)?, snapshot_every: SNAPSHOT_EVERY };
    let binary = holdfast()?;
    staged(Scene::bare_as(&ONE_REGION, &build)?, |scene| {
        let cluster = &mut scene.cluster;
        let old = cluster.cli_of(&build.binary);
        let new = cluster.cli_of(&binary);
        let mut cases = Vec::new();
        for (age, ended_by) in [("old", &old), ("new", &new)] {
            cases.extend(KINDS.iter().map(|kind| Case {
                service: format!("{}-{age}", kind.name),
                kind,
                ended_by,
            }));
        }
        let check_all = |cluster: &Cluster| {
            poll::throughout("the answers", Duration::from_secs(1), &(), || {
                poll::pause(Duration::from_millis(300));
                cases.iter().try_for_each(|case| case.check_answers(cluster, case.kind.addresses))
            })
        };
        cluster.await_newest_rules()?;
        let manifests: String = cases.iter().map(Case::manifests).collect();
        cluster.apply(&manifests)?;
        cases.iter().try_for_each(|case| case.begin(cluster, &old))?;
        check_all(cluster)?;
        let changes = answer_changes(cluster)?;
        let version = cluster.cluster_as_seen_by(0)?.logic_version;

        for agent in cluster.running() {
            cluster.set_binary(agent, &binary);
            ensure!(cluster.replace_node(agent)?, "agent {agent} was not replaced");
            runs(cluster, agent, &binary)?;
            check_all(cluster)?;
        }
        poll::until("the new cluster version", LIMIT, || {
            new.run(&["cluster", "finalize-upgrade", "--yes"])?.ok()?;
            ensure!(
                cluster.cluster_as_seen_by(0)?.logic_version > version,
                "it is still {version}"
            );
            Ok(())
        })?;
        // An edit makes the new version decide for every service.
        cluster.apply(&manifests.replace("dns: {", "dns: { ttl: 20s,"))?;
        check_all(cluster)?;
        ensure!(answer_changes(cluster)? == changes, "the audit log has a change of an answer");

        cases.iter().try_for_each(|case| case.end(cluster))?;
        for case in &cases[..KINDS.len()] {
            case.begin(cluster, &new)?;
            case.end(cluster).context("the old CLI ends what the new one began")?;
        }
        Ok(())
    })
}
