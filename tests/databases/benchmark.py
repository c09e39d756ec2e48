#!/usr/bin/env python3
"""Measures the longest gap between acknowledged commits, with Holdfast and with Patroni alone.

docs/testing.md describes the settings. Use an optimised binary on an idle machine.
"""

import argparse
import itertools
import json
import os
import random
import statistics
import time
from collections.abc import Callable
from functools import partial

import setups
import soak
from clients import Clients
from lab import MEMBERS, OTHER, Lab, isolate, new_lab, until


def patroni_switchover(lab: Lab, clients: Clients, writer: str) -> None:
    body = json.dumps({"leader": f"{writer}-a", "candidate": f"{OTHER[writer]}-a"})
    lab.run(f"curl --fail-with-body -u holdfast:change-me -d '{body}' http://{MEMBERS[f'{writer}-a']}:8008/switchover")
    clients.await_commit(OTHER[writer])


def measure(set_up: Callable[[Lab], None], trials: int) -> list[str]:
    alone = set_up is setups.patroni_alone
    with new_lab() as lab:
        set_up(lab)
        # Without DNS, the client tries both servers in turn, as libpq does with several hosts.
        servers = itertools.cycle([MEMBERS["eu-a"], MEMBERS["us-a"]])
        clients = Clients(servers.__next__, witnesses=False) if alone else Clients(witnesses=False)

        def has_synchronous_member() -> str:
            standby = MEMBERS[f"{OTHER[clients.await_commit().site]}-a"]
            return lab.run(f"curl --fail --max-time 2 http://{standby}:8008/synchronous")

        cells: list[str] = []
        for fault in (patroni_switchover if alone else soak.switchover, soak.crash_writer):
            gaps = []
            # Holdfast waits out the leases that a newly started agent may have held.
            time.sleep(0 if cells else 25)
            for _ in range(trials):
                lab.repair()
                until("a synchronous standby", has_synchronous_member if alone else lab.is_settled)
                # The fault must not be in phase with probes or renewals.
                time.sleep(random.uniform(3, 8))
                before = clients.await_commit()
                fault(lab, clients, before.site)
                gaps.append(clients.longest_gap(before))
                clients.check(OTHER[before.site] + ("-a" if alone else ""))
            cells.append(f"{statistics.median(gaps):.1f} s ({min(gaps):.1f}–{max(gaps):.1f})")
        clients.stop()
    return cells


SETUPS: dict[str, Callable[[Lab], None]] = {
    "Patroni alone, ttl 20 s": setups.patroni_alone,
    "PostgreSQL hook, lease 20 s": partial(setups.postgresql, lease=20),
    "PostgreSQL hook, lease 5 s": setups.postgresql,
    "Patroni hook, lease 5 s": setups.patroni,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--trials", type=int, default=4, help="per setup and fault (default: 4)")
    parser.add_argument("--only", default="", help="a part of a setup's name")
    args = parser.parse_args()
    isolate()
    print(f"Median and range of {args.trials} trials.\n\n| setup | planned | crash | load average |\n|---|---|---|---|")
    for name, set_up in SETUPS.items():
        if args.only in name:
            print(f"| {name} | {' | '.join(measure(set_up, args.trials))} | {os.getloadavg()[0]:.1f} |")


if __name__ == "__main__":
    main()
