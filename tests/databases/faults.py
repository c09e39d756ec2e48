"""The faults of the database game day. Each waits for what must happen while it lasts, and `Lab.repair` ends it."""

import json
import os
import random
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

from clients import Clients, Connection, sql
from hosts import Cluster, Host
from lab import ENDPOINTS, OTHER, Failed, until

# Longer than detection and the guide's lease, so that a needless failover has time to begin.
OBSERVE_SECONDS = 10
# How long a guard may take to stop its server after the host wakes.
WAKE_SECONDS = 0.5


def keeps_writing(clients: Clients, writer: str) -> None:
    time.sleep(OBSERVE_SECONDS)
    clients.await_commit(writer)


def switchover(lab: Cluster, clients: Clients, writer: str) -> None:
    lab.operator.run(f"holdfast switchover db --to {OTHER[writer]} --reason test --yes")
    clients.await_commit(OTHER[writer])


def drain(lab: Cluster, clients: Clients, writer: str) -> None:
    override = lab.operator.run(f"holdfast override set db --drain pool/{writer} --for 1h --reason test --yes -o json")
    clients.await_commit(OTHER[writer])
    lab.operator.run(f"holdfast override clear {json.loads(override)['id']} --yes")


def crash_writer(lab: Cluster, clients: Clients, writer: str) -> None:
    lab.crash(writer)
    clients.await_commit(OTHER[writer])


def crash_standby(lab: Cluster, clients: Clients, writer: str) -> None:
    lab.crash(OTHER[writer])
    clients.await_commit(writer)


def crash_both(lab: Cluster, clients: Clients, writer: str) -> None:
    """The detached standby returns first, and must not be promoted."""
    crash_standby(lab, clients, writer)
    with lab.repairs.pop_all():
        lab.crash(writer)
    time.sleep(2 * OBSERVE_SECONDS)
    lab.repair()
    clients.await_commit(writer)


def crash_postmaster(lab: Cluster, clients: Clients, writer: str) -> None:
    lab.hosts[writer].run("kill -KILL $(head -n 1 /var/lib/postgresql/15/main/postmaster.pid)")
    time.sleep(5)


def crash_guard(lab: Cluster, clients: Clients, writer: str) -> None:
    lab.hosts[writer].run("systemctl kill --kill-whom=main --signal=KILL holdfast-db")
    time.sleep(5)


def partition_writer(lab: Cluster, clients: Clients, writer: str) -> None:
    lab.cut(writer)
    clients.await_commit(OTHER[writer])
    # A second writer needs time to show.
    time.sleep(2)


def partition_standby(lab: Cluster, clients: Clients, writer: str) -> None:
    lab.cut(OTHER[writer])
    clients.await_commit(writer)


def partition_briefly(lab: Cluster, clients: Clients, writer: str) -> None:
    """Heals around the time at which the lease ends and the failover begins."""
    lab.cut(writer)
    time.sleep(random.uniform(3, 7))
    lab.repair()
    time.sleep(5)


def cut_replication(lab: Cluster, clients: Clients, writer: str) -> None:
    """Only the two PostgreSQL servers lose each other. Every agent reaches both."""
    for site in ENDPOINTS:
        rule = f"meta skuid postgres ip daddr {ENDPOINTS[OTHER[site]]} tcp dport 5432 drop"
        table = f"table ip cut {{ chain output {{ type filter hook output priority 0; {rule}; }}; }}"
        lab.hosts[site].change(f"nft '{table}'", "nft delete table ip cut")
    keeps_writing(clients, writer)


def freeze_writer(lab: Cluster, clients: Clients, writer: str) -> None:
    lab.hosts[writer].freeze()
    clients.await_commit(OTHER[writer])
    woken = time.time()
    lab.repair()
    time.sleep(3)
    if count := clients.discard_local_commits(writer, woken, woken + WAKE_SECONDS):
        print(f"({count} local commits on waking) ", end="")


def freeze_standby(lab: Cluster, clients: Clients, writer: str) -> None:
    lab.hosts[OTHER[writer]].freeze()
    keeps_writing(clients, writer)


def signal_postgres(host: Host, sent: signal.Signals) -> None:
    for pid in (host.group / "system.slice/holdfast-db.service/cgroup.procs").read_text().split():
        with suppress(OSError):
            if Path(f"/proc/{pid}/comm").read_text() == "postgres\n":
                os.kill(int(pid), sent)


def freeze_postgres(lab: Cluster, clients: Clients, writer: str) -> None:
    signal_postgres(lab.hosts[writer], signal.SIGSTOP)
    lab.repairs.callback(signal_postgres, lab.hosts[writer], signal.SIGCONT)
    clients.await_commit(OTHER[writer])


def fill_disk(lab: Cluster, site: str, writer: str) -> None:
    """Another program keeps the disk full, and then a table or the WAL has to grow."""
    filler = lab.hosts[site].disk / "filler"
    fill = f"fallocate --length 4G {filler}"
    assert "No space left" in lab.attempt(fill).stderr
    lab.start(f"{site}-filler", f"sh -c 'while sleep 1; do {fill}; done'")
    lab.repairs.callback(filler.unlink)
    lab.repairs.callback(lab.remove, f"{site}-filler")
    growth = random.choice(["insert into t select -1 from generate_series(1, 5000)", "select pg_switch_wal()"])
    with suppress(Failed, OSError):
        sql(writer, f"set synchronous_commit = local; {growth}")


def full_writer_disk(lab: Cluster, clients: Clients, writer: str) -> None:
    fill_disk(lab, writer, writer)
    clients.await_commit(OTHER[writer])


def full_standby_disk(lab: Cluster, clients: Clients, writer: str) -> None:
    fill_disk(lab, OTHER[writer], writer)
    keeps_writing(clients, writer)


def delay_syncs(host: Host, milliseconds: int) -> None:
    host.change(f"ln -s {milliseconds} /run/slow-disk", "rm /run/slow-disk")


def slow_writer_disk(lab: Cluster, clients: Clients, writer: str) -> None:
    delay_syncs(lab.hosts[writer], 30_000)
    clients.await_commit(OTHER[writer])


def slow_standby_disk(lab: Cluster, clients: Clients, writer: str) -> None:
    delay_syncs(lab.hosts[OTHER[writer]], 30_000)
    keeps_writing(clients, writer)


def busy_disks(lab: Cluster, clients: Clients, writer: str) -> None:
    """Commits are slow, but succeed."""
    for site in ENDPOINTS:
        delay_syncs(lab.hosts[site], 300)
    keeps_writing(clients, writer)


def exhaust_connections(lab: Cluster, clients: Clients, writer: str) -> None:
    """An application takes every slot that becomes free. The clients keep the connections that they have."""
    refusals = 0
    while refusals < 15 * OBSERVE_SECONDS:
        try:
            lab.repairs.callback(Connection(ENDPOINTS[writer], 10).close)
        except Failed as error:
            assert "C53300" in str(error), error
            refusals += 1
            time.sleep(0.1)


def kill_agent(lab: Cluster, site: str) -> None:
    lab.hosts[site].kill("holdfast")
    lab.hosts[site].change("systemctl stop holdfast", "systemctl start holdfast")


def lose_leader(lab: Cluster, clients: Clients, writer: str) -> None:
    kill_agent(lab, until("a leader", lab.leader))
    keeps_writing(clients, writer)


@contextmanager
def during_switchover(lab: Cluster, writer: str) -> Iterator[None]:
    """Runs the block shortly after the demotion has closed the writer's connections. The command itself may fail."""
    connection = Connection(ENDPOINTS[writer], 60)
    with ThreadPoolExecutor() as pool:
        command = pool.submit(lab.operator.run, f"holdfast switchover db --to {OTHER[writer]} --reason test --yes")
        with suppress(Failed, ConnectionError):
            connection.query("select pg_sleep(40)")
            raise AssertionError(f"the switchover has not begun: {command.result()}")
        time.sleep(random.uniform(0, 0.5))
        yield


def lose_leader_in_switchover(lab: Cluster, clients: Clients, writer: str) -> None:
    leader = until("a leader", lab.leader)
    with during_switchover(lab, writer):
        killed = time.time()
        kill_agent(lab, leader)
        waited = clients.await_commit(OTHER[writer]).acknowledged - killed
        assert waited < 2 * OBSERVE_SECONDS, f"the switchover waited {waited:.0f} s for the lost agent"


def crash_writer_in_switchover(lab: Cluster, clients: Clients, writer: str) -> None:
    with during_switchover(lab, writer):
        crash_writer(lab, clients, writer)


def crash_standby_in_switchover(lab: Cluster, clients: Clients, writer: str) -> None:
    """A candidate that may have been promoted may have commits of its own, so writes can depend on its return."""
    with during_switchover(lab, writer):
        lab.crash(OTHER[writer])
        time.sleep(OBSERVE_SECONDS)
        lab.repair()


# The primary must run through these without a restart.
PRIMARY_IS_HEALTHY = [
    crash_standby,
    partition_standby,
    freeze_standby,
    cut_replication,
    full_standby_disk,
    slow_standby_disk,
    busy_disks,
    exhaust_connections,
    lose_leader,
]
PRIMARY_MAY_STOP = [
    switchover,
    drain,
    crash_writer,
    crash_both,
    crash_postmaster,
    crash_guard,
    partition_writer,
    partition_briefly,
    freeze_writer,
    freeze_postgres,
    full_writer_disk,
    slow_writer_disk,
    lose_leader_in_switchover,
    crash_writer_in_switchover,
    crash_standby_in_switchover,
]
FAULTS = {fault.__name__: fault for fault in PRIMARY_IS_HEALTHY + PRIMARY_MAY_STOP}
