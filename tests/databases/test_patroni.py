#!/usr/bin/env python3
"""Tests the setup of docs/guides/patroni.md: two sites, each with two Patroni members, etcd and HAProxy."""

import signal

import faults
import setups
from clients import Clients, sql
from hosts import Cluster, choose_package
from lab import AS_POSTGRES, MEMBERS, OTHER, run_tests, until


def the_hook_keeps_its_contract(lab: Cluster) -> None:
    """The test plays guard and agent."""

    def proxy(site: str, role: str) -> None:
        lab.kill(f"{site}-proxy")
        lab.start(f"{site}-proxy", f"env HOLDFAST_ROLE={role} haproxy -db -f {site}.cfg")

    def call(action: str, origin: str, target: str, epoch: int, code: int = 0, config: str = "patroni") -> str:
        patience = "HOLDFAST_TIMEOUT_MS=1" if code else ""
        done = lab.hook(f"{patience} hooks/patroni {config}.toml", action, origin, target, epoch)
        assert done.returncode == code, done
        return done.stdout + done.stderr

    setups.patroni_sites(lab)
    proxy("us", "standby")
    proxy("eu", "writer")
    call("verify", "eu", "eu", 1)
    call("ping", "eu", "us", 1)
    call("verify", "eu", "us", 1, code=75)
    assert "never been synchronous" in call("lag", "eu", "us", 1, code=75)
    assert "/lease" in call("promote", "eu", "us", 1, code=1)
    call("rejoin", "us", "eu", 3)
    for action in ("detach", "promote"):
        assert "higher epoch" in call(action, "us", "eu", 2, code=1)
    lab.run("sed s/change-me/wrong/ patroni.toml >wrong.toml")
    assert "401" in call("detach", "us", "eu", 4, code=1, config="wrong")

    # A switchover fails after the demotion, and the writer is restored.
    for epoch, action, origin, target in [
        (5, "demote", "eu", "us"),
        (6, "promote", "eu", "eu"),
        (7, "rejoin", "us", "eu"),
    ]:
        call(action, origin, target, epoch)
    until("a commit", lambda: sql("eu", "insert into t values (1) returning key"))

    lab.crash("eu")
    call("detach", "us", "eu", 8, code=1)
    assert float(call("lag", "eu", "us", 9)) == 0
    proxy("us", "writer")
    call("promote", "eu", "us", 10)
    call("verify", "eu", "us", 11)
    proxy("eu", "standby")
    lab.repair()
    until("a cancelled promotion", lambda: lab.run("grep 'pre-promote script failed' eu-?-patroni.log"))
    call("rejoin", "eu", "us", 12)
    until("the default lag limit", lambda: "lag" not in lab.run(f"curl --fail http://{MEMBERS['eu-a']}:8008/config"))
    assert sql("us", "select distinct key from t") == ["1"]


def await_members(lab: Cluster) -> None:
    until("the standby site to rejoin", lab.is_settled)
    streaming = "select not pg_is_in_recovery() or exists (select from pg_stat_wal_receiver where status = 'streaming')"
    until("all members to follow", lambda: all(sql(name, streaming) == ["t"] for name in MEMBERS))


def members_by_role(site: str) -> list[str]:
    return sorted((f"{site}-a", f"{site}-b"), key=lambda name: sql(name, "select pg_is_in_recovery()"))


def lose_primary(lab: Cluster, clients: Clients, writer: str) -> None:
    """The proxy survives, and no member of its site may take over."""
    primary, replica = members_by_role(writer)
    lab.write(f"{replica}.d/tags.yml", "tags: { nofailover: true }")
    lab.processes[f"{replica}-patroni"].send_signal(signal.SIGHUP)
    lab.kill(f"{primary}-patroni")
    lab.run(f"{AS_POSTGRES} pg_ctl stop -m immediate -D {primary}")
    clients.await_commit(OTHER[writer])


def synchronous_sites_fail_over_in_both_directions(lab: Cluster) -> None:
    setups.patroni(lab)
    clients = Clients()
    moves = [faults.switchover, faults.partition_writer, faults.crash_writer]
    for fault in moves * 2 + [faults.crash_standby, lose_primary]:
        before = clients.await_commit()
        fault(lab, clients, before.site)
        lab.repair()
        await_members(lab)
        clients.check(clients.await_commit().site)
        print(f"{fault.__name__}, writer in {before.site}: {clients.longest_gap(before):.1f} s without writes")
    clients.stop()


def asynchronous_sites_fail_over_and_leave_local_failures_to_patroni(lab: Cluster) -> None:
    setups.patroni(lab, synchronous=False)
    clients = Clients()
    clients.await_commit("us")
    await_members(lab)
    primary, _ = members_by_role("us")
    lab.kill(f"{primary}-patroni")
    lab.run(f"{AS_POSTGRES} pg_ctl stop -D {primary}")
    assert clients.await_commit().site == "us"
    lab.repair()
    await_members(lab)
    faults.drain(lab, clients, "us")
    await_members(lab)
    clients.check("eu")
    faults.partition_writer(lab, clients, "eu")
    lab.repair()
    await_members(lab)
    clients.check_one_writer()
    clients.stop()


if __name__ == "__main__":
    choose_package()
    run_tests(
        Cluster,
        the_hook_keeps_its_contract,
        synchronous_sites_fail_over_in_both_directions,
        asynchronous_sites_fail_over_and_leave_local_failures_to_patroni,
    )
