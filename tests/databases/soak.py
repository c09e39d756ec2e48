#!/usr/bin/env python3
"""Puts the setup of docs/guides/postgresql.md through faults under writing clients.

The script only causes and ends faults. The database must take writes and regain its standby by itself, without a lost
commit, a second writer, or a restart of a healthy primary.
"""

import argparse
import itertools
import random
import time
from collections.abc import Iterator

import setups
from clients import Clients, sql
from faults import FAULTS, PRIMARY_IS_HEALTHY
from hosts import Cluster, choose_package
from lab import AGENTS, isolate, until


def shuffled_rounds() -> Iterator[str]:
    while True:
        yield from random.sample(list(FAULTS), len(FAULTS))


def await_primary(lab: Cluster, clients: Clients) -> tuple[str, str]:
    """Waits for a primary with a synchronous standby, and returns its site and start time."""

    def find() -> tuple[str, str] | None:
        site = clients.await_commit().site
        started = sql(site, "select pg_postmaster_start_time() from pg_stat_replication where sync_state = 'sync'")
        return (site, started[0]) if started and lab.is_settled() else None

    return until("the standby to rejoin", find)


def run_fault(lab: Cluster, clients: Clients, name: str, primary: tuple[str, str]) -> tuple[str, str]:
    before = clients.await_commit()
    # Otherwise the leader would settle in the site that never fails.
    leader = random.choice(list(AGENTS))
    until(f"the leader to move to {leader}", lambda: lab.move_leader(leader))
    time.sleep(random.uniform(0, 2))
    assert await_primary(lab, clients) == primary, "the primary was stopped without a fault"
    print(f"{time.strftime('%T')} {name:27} leader {leader}, writer {before.site} -> ", end="")
    FAULTS[name](lab, clients, before.site)
    lab.repair()
    after = await_primary(lab, clients)
    writer, _ = after
    print(f"{writer}, {clients.longest_gap(before):4.1f} s without writes, {clients.check(writer)} commits kept")
    assert after == primary or FAULTS[name] not in PRIMARY_IS_HEALTHY, "a healthy primary was stopped"
    witnessed = any(commit > before and not commit.durable for commit in clients.commits)
    assert witnessed, "the witnesses cannot write, so they would miss a second writer"
    return after


def main() -> None:
    parser = argparse.ArgumentParser(prog="tests/gameday/run database", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="FAULT", help=f"run only these, in order: {', '.join(FAULTS)}")
    parser.add_argument("--faults", type=int, help="number of faults (default: 50, or each named one once)")
    parser.add_argument("--seed", type=int, default=1, help="decides their order and timing (default: 1)")
    parser.add_argument("--package", help="Debian package (default: $HOLDFAST_PACKAGE, or one made of $HOLDFAST_BIN)")
    parser.add_argument("--tcp-check", action="store_true", help="use a TCP check, which detects only some faults")
    args = parser.parse_args()
    if unknown := set(args.names) - FAULTS.keys():
        parser.error(f"unknown faults: {', '.join(sorted(unknown))}; --help lists them")
    choose_package(args.package)
    isolate()
    random.seed(args.seed)
    count = (len(args.names) or 50) if args.faults is None else args.faults
    names = itertools.cycle(args.names) if args.names else shuffled_rounds()
    print(f"seed {args.seed}")
    with Cluster() as lab:
        setups.postgresql(lab, tcp_check=args.tcp_check)
        clients = Clients()
        primary = await_primary(lab, clients)
        for name in itertools.islice(names, count):
            primary = run_fault(lab, clients, name, primary)
        clients.stop()
    print(f"ok: {count} faults, one writer at a time, no acknowledged commit lost, no healthy primary stopped")


if __name__ == "__main__":
    main()
