#!/usr/bin/env python3
"""Puts the setup of docs/guides/postgresql.md through faults under writing clients.

The script only causes and ends faults. After each, the database must take writes and regain its standby by itself,
without a lost commit or a second writer.
"""

import argparse
import json
import os
import random
import signal
import time

import setups
from clients import Clients, sql
from lab import OTHER, Lab, isolate, new_lab, until


def drain(lab: Lab, clients: Clients, writer: str) -> None:
    override = json.loads(
        lab.run(f"holdfast override set db --drain pool/{writer} --for 1h --reason test --yes -o json")
    )
    clients.await_commit(OTHER[writer])
    lab.run(f"holdfast override clear {override['id']} --yes")


def switchover(lab: Lab, clients: Clients, writer: str) -> None:
    lab.run(f"holdfast switchover db --to {OTHER[writer]} --reason test --yes")
    clients.await_commit(OTHER[writer])


def crash_writer(lab: Lab, clients: Clients, writer: str) -> None:
    lab.crash(writer)
    clients.await_commit(OTHER[writer])


def partition_writer(lab: Lab, clients: Clients, writer: str) -> None:
    lab.cut(writer)
    clients.await_commit(OTHER[writer])
    # A second writer needs time to show.
    time.sleep(2)


def crash_standby(lab: Lab, clients: Clients, writer: str) -> None:
    lab.crash(OTHER[writer])
    clients.await_commit(writer)


def partition_standby(lab: Lab, clients: Clients, writer: str) -> None:
    lab.cut(OTHER[writer])
    clients.await_commit(writer)


def partition_briefly(lab: Lab, clients: Clients, writer: str) -> None:
    """Heals around the time at which the lease ends and the failover begins."""
    lab.cut(writer)
    time.sleep(random.uniform(3, 9))
    lab.repair()
    time.sleep(5)


def crash_postmaster(lab: Lab, clients: Clients, writer: str) -> None:
    os.kill(int((lab.dir / writer / "postmaster.pid").read_text().split()[0]), signal.SIGKILL)
    time.sleep(5)


def crash_both(lab: Lab, clients: Clients, writer: str) -> None:
    """The detached standby returns first, and must not be promoted."""
    crash_standby(lab, clients, writer)
    lab.kill(f"{writer}-guard")
    withheld = lab.commands.pop(f"{writer}-guard")
    lab.repair()
    time.sleep(20)
    lab.start(f"{writer}-guard", withheld)
    clients.await_commit(writer)


FAULTS = [
    crash_writer,
    partition_writer,
    drain,
    crash_standby,
    partition_standby,
    switchover,
    partition_briefly,
    crash_postmaster,
    crash_both,
]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--faults", type=int, default=30, help="number of faults (default: 30)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="decides their order")
    parser.add_argument("--tcp-check", action="store_true", help="use a TCP check instead of the postgres check")
    args = parser.parse_args()
    isolate()
    random.seed(args.seed)
    print(f"seed {args.seed}")
    with new_lab() as lab:
        setups.postgresql(lab, tcp_check=args.tcp_check)
        clients = Clients()
        history: list[tuple[object, str]] = []
        for number in range(1, args.faults + 1):
            before = clients.await_commit()
            # A short run has a crash, a partition and a drain. Later, each site gets the fault that it has had least.
            choices = [FAULTS[number - 1]] if number <= 3 else random.sample(FAULTS, len(FAULTS))
            counts = [history.count((fault, before.site)) for fault in choices]
            fault = choices[counts.index(min(counts))]
            history.append((fault, before.site))
            print(f"{number:3} {fault.__name__:18} {before.site} -> ", end="")
            fault(lab, clients, before.site)
            lab.repair()
            clients.await_commit()
            until("the standby to rejoin", lab.is_settled)
            until(
                "synchronous replication",
                lambda: "sync" in sql(clients.await_commit().site, "select sync_state from pg_stat_replication"),
            )
            writer = clients.await_commit().site
            print(
                f"{writer}, {clients.longest_gap(before):4.1f} s without writes, {clients.check(writer)} commits kept"
            )
        clients.stop()
    print(f"ok: {args.faults} faults, one writer at a time, no acknowledged commit lost")


if __name__ == "__main__":
    main()
