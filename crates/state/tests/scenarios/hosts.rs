//! Host-name endpoints: their commands in scripts, and every small mix with IP endpoints.

use std::time::Duration;

use holdfast_failover::host_names::HostLookup;
use holdfast_state::Command;
use holdfast_types::AgentId;
use holdfast_types::spec::{Record, RecordData};

use super::parse::{Words, parse, zone};
use super::world::World;

/// `resolve AGENT SERVICE NAME [IP…]`: a lookup, which failed if it has no address.
pub(crate) fn lookup(agent: AgentId, words: &Words) -> Command {
    let addresses = words.plain[3..].iter().map(|ip| parse(ip)).collect();
    let lookup = HostLookup { service: parse(words.nth(1)), name: parse(words.nth(2)), addresses };
    Command::RecordAddresses { agent, lookups: vec![lookup] }
}

/// `alias ZONE TARGET`: a zone with an ALIAS at its apex.
pub(crate) fn alias(words: &Words) -> Command {
    let mut zone = zone(words.nth(0));
    let data = RecordData::Alias(parse(words.nth(1)));
    zone.records.push(Record { name: zone.name.clone(), ttl: Duration::from_secs(60), data });
    Command::ApplyZone { zone, if_revision: None }
}

fn world(service: &str) -> World {
    let mut world = World::new();
    for line in ["alias example.test shop.example.test", "agents eu: a1", service] {
        world.run(line);
    }
    world
}

fn ask(world: &mut World, question: &str) -> String {
    world.take_trace();
    world.run(&format!("answer {question}"));
    world.take_trace()
}

/// The invariants check every query type at the service's own name after each entry.
#[test]
#[ignore = "slow; .ci/long runs it"]
fn an_alias_has_a_live_address_for_every_mix_of_endpoints_and_verdicts() {
    for (mix, policy) in (0..27).flat_map(|mix| [(mix, "failover"), (mix, "weighted")]) {
        let kinds = [mix % 3, mix / 3 % 3, mix / 9];
        let [a, b, c] = [0, 1, 2].map(|n| {
            [format!("10.0.0.{n}"), format!("fd00::{n}"), format!("h{n}.test")][kinds[n]].clone()
        });
        let service =
            format!("service shop policy={policy} pools=\"eu(10): e0@{a} e1@{b}; us(20): e2@{c}\"");
        let mut world = world(&service);
        (0..3).for_each(|n| world.run(&format!("resolve a1 shop h{n}.test 10.0.0.{n} fd00::{n}")));
        for dead in [0, 1, 3, 2, 6, 7, 5, 4] {
            let lives = |n: usize| dead >> n & 1 == 0;
            let verdicts =
                [0, 1, 2].map(|n| format!("e{n}={}", if lives(n) { "up" } else { "down" }));
            world.run(&format!("report a1 {}", verdicts.join(" ")));
            for (kind, prefix, other) in [("A", "10.0.0.", 1), ("AAAA", "fd00::", 0)] {
                let answer = ask(&mut world, &format!("example.test {kind}")) + "\n";
                let ip = |n| parse::<std::net::IpAddr>(&format!("{prefix}{n}"));
                let given =
                    Vec::from_iter((0..3).filter(|n| answer.contains(&format!(" {}\n", ip(*n)))));
                let is_offered = kind == "A" || policy == "weighted" || kinds[..2] != [0, 0];
                let context = format!("{service}, {verdicts:?}: {answer}");
                assert!(answer.starts_with("NOERROR"), "{context}");
                if is_offered && (0..3).any(|n| lives(n) && kinds[n] != other) {
                    assert!(!given.is_empty() && given.into_iter().all(lives), "{context}");
                }
            }
        }
    }
}

#[test]
fn a_host_name_gets_its_weight_however_many_addresses_it_has() {
    let mut world =
        world("service shop policy=weighted pools=\"eu(10): e1*3; us(20): e2@lb.test\"");
    world.run("resolve a1 shop lb.test 10.9.0.1 10.9.0.2 10.9.0.3");
    let answers =
        (0..1200).map(|turn| ask(&mut world, &format!("shop.example.test A turn={turn}")));
    let answers: Vec<String> = answers.collect();
    for (ip, expected) in
        [("10.0.1.1", 900), ("10.9.0.1", 100), ("10.9.0.2", 100), ("10.9.0.3", 100)]
    {
        let count = answers.iter().filter(|answer| answer.contains(ip)).count();
        assert!(count.abs_diff(expected) < 40, "{ip} got {count} answers");
    }
}

#[test]
fn a_replaced_endpoint_is_answered_until_the_new_name_resolves() {
    for former in ["eu(10): e1@old.test", "eu(10): e0@10.0.0.1", "us(10): e0@old.test"] {
        let mut world = world(&format!("service shop pools=\"{former}\""));
        world.run("resolve a1 shop old.test 10.0.0.1");
        world.run("service shop pools=\"eu(10): e1@new.test\"");
        assert!(ask(&mut world, "example.test A").contains("A 10.0.0.1"), "{former}");
        world.run("resolve a1 shop new.test 10.0.0.2");
        let answer = ask(&mut world, "example.test A");
        assert!(answer.contains("A 10.0.0.2") && !answer.contains("10.0.0.1"), "{answer}");
    }
}
