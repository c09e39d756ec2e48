#!/usr/bin/env python3
"""Regression tests of deploy/hooks/postgresql. The tests play guard and agent, so they need no Holdfast binary."""

import os
import signal
import time

import setups
from clients import TIMELINE, sql
from lab import AS_POSTGRES, ENDPOINTS, OTHER, Lab, descendants, run_tests, until

# Restarts the server like a guard, after killing what it left in its process group.
SUPERVISOR = 'set -m; while :; do "$@" & wait $!; kill -9 -- -$! 2>/dev/null; sleep 0.5; done'


class Pair:
    """A primary in eu under grant 1, and its synchronous standby in us."""

    def __init__(self, lab: Lab) -> None:
        self.lab, self.epoch = lab, 10
        setups.create_primary(lab)
        self.start("eu", grant=1)
        setups.create_standby(lab)
        self.start("us")
        self.call("rejoin", "us", "eu")

    def start(self, site: str, grant: int = 0, wait: bool = True) -> None:
        self.stop(site)
        role = f"HOLDFAST_ROLE={'writer' if grant else 'standby'} HOLDFAST_GENERATION=0 HOLDFAST_EPOCH={grant}"
        role += f" HOLDFAST_SERVICE=db HOLDFAST_GUARD={site}-1"
        serve = f"hooks/postgresql serve {site} host={ENDPOINTS[OTHER[site]]}"
        self.lab.start(f"{site}-server", f"env {role} {AS_POSTGRES} bash -c '{SUPERVISOR}' supervisor {serve}")
        if wait:
            until(f"{site} to start", lambda: sql(site, "select 1"))

    def stop(self, site: str, how: signal.Signals = signal.SIGINT) -> None:
        if supervisor := self.lab.processes.get(f"{site}-server"):
            supervisor.send_signal(signal.SIGSTOP)
            for server in descendants(supervisor.pid)[1:2]:
                os.kill(server, how)
                until(f"{site} to stop", lambda: not (self.lab.dir / site / "postmaster.pid").exists())
                self.lab.attempt(f"kill -9 -- -{server}")
            self.lab.kill(site)

    def call(self, action: str, origin: str, target: str, code: int = 0, epoch: int = 0, env: str = "") -> str:
        self.epoch += 1
        done = self.lab.hook(f"{env} hooks/postgresql", action, origin, target, epoch or self.epoch)
        assert done.returncode == code, done
        return done.stdout

    def diverge(self) -> None:
        """eu crashes with a row that us lacks, and us takes over."""
        self.stop("us")
        sql("eu", "set synchronous_commit = local; insert into t values (-1)")
        sql("eu", "checkpoint")
        self.stop("eu", signal.SIGQUIT)
        self.start("us", grant=5)
        self.call("promote", "eu", "us")
        sql("us", "insert into t values (1)")

    def rejoins(self, site: str, by_clone: bool) -> None:
        self.start(site)
        self.call("rejoin", site, OTHER[site])
        sql(OTHER[site], "set synchronous_commit = remote_apply; insert into t values (2)")
        assert sql(site, "select key from t order by key") == ["1", "2"]
        assert ("cloning" in (self.lab.dir / f"{site}-server.log").read_text()) == by_clone

    def discard_wal(self, site: str) -> None:
        sql(site, "alter system set wal_keep_size = 0")
        sql(site, "select pg_reload_conf()")
        for _ in range(4):
            sql(site, "select pg_switch_wal()")
            sql(site, "checkpoint")


def a_former_primary_restarts_before_it_rejoins(lab: Lab) -> None:
    pair = Pair(lab)
    pair.diverge()
    pair.start("eu")
    time.sleep(2)
    pair.start("eu")
    pair.stop("eu")
    # The state in which earlier releases of the script left such a server.
    lab.run("rm eu.holdfast/primary; cp -p us/pg_wal/*.history eu/pg_wal")
    pair.rejoins("eu", by_clone=False)


def a_restart_keeps_the_timeline_and_unlogged_tables(lab: Lab) -> None:
    pair = Pair(lab)
    sql("eu", "create unlogged table cache as select 7")
    pair.start("eu", wait=False)
    time.sleep(2)
    pair.start("eu", grant=1)
    assert sql("eu", "table cache") == ["7"]
    pair.stop("eu", signal.SIGQUIT)
    pair.start("eu")
    assert sql("eu", "select pg_is_in_recovery()") == ["t"]
    pair.start("eu", grant=1)
    pair.call("verify", "eu", "eu")
    assert sql("eu", f"select {TIMELINE}") == ["00000001"]


def colliding_timelines_end_in_a_clone(lab: Lab) -> None:
    pair = Pair(lab)
    pair.stop("us")
    pair.start("eu", grant=2)
    pair.call("promote", "eu", "eu")
    pair.diverge()
    pair.rejoins("eu", by_clone=True)


def a_former_primary_whose_wal_is_gone_is_cloned(lab: Lab) -> None:
    pair = Pair(lab)
    pair.diverge()
    pair.discard_wal("us")
    pair.rejoins("eu", by_clone=True)


def an_interrupted_rewind_ends_in_a_clone(lab: Lab) -> None:
    pair = Pair(lab)
    pair.diverge()
    lab.run("touch eu.holdfast/rewinding; rm eu.holdfast/promoted eu/global/pg_control")
    pair.rejoins("eu", by_clone=True)


def a_dead_standby_is_detached_and_returns_late(lab: Lab) -> None:
    pair = Pair(lab)
    pair.stop("us")
    for action, origin, target in [("verify", "eu", "eu"), ("demote", "eu", "us")]:
        pair.call(action, origin, target, code=75, env="HOLDFAST_TIMEOUT_MS=0")
    pair.call("detach", "us", "eu")
    sql("eu", "insert into t values (1)")
    pair.discard_wal("eu")
    pair.rejoins("us", by_clone=True)


def only_rejoin_undoes_detach_and_late_calls_do_not_undo_rejoin(lab: Lab) -> None:
    pair = Pair(lab)
    pair.call("detach", "us", "eu")
    late = pair.epoch
    time.sleep(3)
    assert sql("eu", "show synchronous_standby_names") == [""]
    pair.call("rejoin", "us", "eu")
    for action in ("detach", "promote", "demote"):
        pair.call(action, "eu", "eu", code=3, epoch=late)
    assert sql("eu", "select sync_state from pg_stat_replication") == ["sync"]


def a_demoted_primary_is_restored_and_a_fenced_one_is_not(lab: Lab) -> None:
    pair = Pair(lab)
    pair.call("demote", "eu", "us")
    pair.call("verify", "eu", "eu", code=75, env="HOLDFAST_TIMEOUT_MS=0")
    pair.call("promote", "eu", "eu")
    sql("eu", "insert into t values (1)")
    pair.rejoins("us", by_clone=False)
    pair.call("rejoin", "eu", "us", code=5)
    pair.call("fence", "eu", "us")
    pair.call("promote", "eu", "eu", code=75, env="HOLDFAST_TIMEOUT_MS=0")


def an_unreachable_server_is_refused_and_a_synchronous_standby_has_no_lag(lab: Lab) -> None:
    pair = Pair(lab)
    lab.cut("eu")
    pair.call("detach", "us", "eu", code=6)
    pair.call("promote", "us", "eu", code=6, env="HOLDFAST_TIMEOUT_MS=0")
    assert float(pair.call("lag", "eu", "us")) > 2
    assert float(pair.call("lag", "eu", "us", env="HOLDFAST_PARAM_REPLICATION=synchronous")) == 0


def a_call_for_another_server_changes_nothing(lab: Lab) -> None:
    pair = Pair(lab)
    started = sql("eu", "select pg_postmaster_start_time()")
    for wrong in ("HOLDFAST_SERVICE=other", "HOLDFAST_FROM_ENDPOINTS=ap-1 HOLDFAST_TO_ENDPOINTS=ap-1"):
        for action in ("lag", "demote", "fence", "promote", "verify", "detach", "rejoin"):
            pair.call(action, "eu", "us", code=7, env=wrong)
    pair.call("demote", "eu", "us", code=75, env="HOLDFAST_FROM_PORTS=5433 HOLDFAST_TIMEOUT_MS=0")
    local = "HOLDFAST_GUARD=eu-1 HOLDFAST_FROM_ENDPOINTS=eu-1 HOLDFAST_FROM_PORTS=5432 hooks/postgresql local eu"
    for advertised in (f"{ENDPOINTS['eu']}:5433", f"{ENDPOINTS['us']}:5432"):
        assert lab.hook(f"{local} {advertised}", "demote", "eu", "us", 99).returncode == 7
    assert sql("eu", "select pg_postmaster_start_time()") == started


def lag_is_not_zero_once_the_primary_commits_alone(lab: Lab) -> None:
    pair = Pair(lab)
    pair.call("detach", "us", "eu")
    synchronous = "HOLDFAST_PARAM_REPLICATION=synchronous"
    until("a lag", lambda: float(pair.call("lag", "eu", "us", env=synchronous)) > 0)
    pair.call("rejoin", "us", "eu")
    until("no lag", lambda: float(pair.call("lag", "eu", "us", env=synchronous)) == 0)


def actions_need_no_free_connection_slot(lab: Lab) -> None:
    pair = Pair(lab)
    for site, address in ENDPOINTS.items():
        hold = (
            f"for _ in $(seq 110); do psql -h {address} -U postgres -c 'select pg_sleep(120)' & sleep 0.1; done; wait"
        )
        lab.write(f"{site}-hold.sh", hold)
        lab.start(f"{site}-hold", f"bash {site}-hold.sh")
    logs = [lab.dir / f"{site}-hold.log" for site in ENDPOINTS]
    until("full slots", lambda: all("too many clients" in log.read_text() for log in logs))
    for action, origin, target in [("lag", "eu", "us"), ("verify", "eu", "eu"), ("detach", "us", "eu")]:
        pair.call(action, origin, target)
    pair.call("rejoin", "us", "eu")


def the_default_port_is_used_only_for_a_server_that_proves_its_identity(lab: Lab) -> None:
    pair = Pair(lab)
    pooled = "HOLDFAST_SERVICE=db HOLDFAST_TO_ENDPOINTS=eu-1 HOLDFAST_TO_PORTS=6432 HOLDFAST_TIMEOUT_MS=0"
    pair.call("verify", "eu", "eu", env=pooled)
    pair.call("verify", "eu", "eu", code=75, env=f"{pooled} HOLDFAST_SERVICE=other")
    sql("eu", "alter role postgres set holdfast.service = ''")
    pair.call("verify", "eu", "eu", code=75, env=pooled)


def a_login_that_is_rejected_in_another_language_is_retried(lab: Lab) -> None:
    pair = Pair(lab)
    real = lab.run("command -v psql").strip()
    error = "psql: error: connection to server failed: FATAL:  zu viele Verbindungen"
    lab.write("psql", f'#!/bin/bash\n[[ $* != *replication=database ]] || exec {real} "$@"\necho "{error}" >&2; exit 2')
    lab.run("chmod +x psql")
    pair.call("detach", "us", "eu")


def verify_fails_instead_of_hanging_behind_a_frozen_standby(lab: Lab) -> None:
    pair = Pair(lab)
    sql("eu", "alter system set wal_sender_timeout = 0")
    sql("eu", "select pg_reload_conf()")
    os.kill(int(sql("us", "select pid from pg_stat_wal_receiver")[0]), signal.SIGSTOP)
    lab.start("eu-client", f"psql -h {ENDPOINTS['eu']} -U postgres -c 'insert into t values (1)'")
    waiting = "select 1 from pg_stat_activity where wait_event = 'SyncRep' and now() - query_start > '5 s'"
    until("a hanging commit", lambda: sql("eu", waiting))
    pair.call("verify", "eu", "eu", code=75, env="HOLDFAST_TIMEOUT_MS=0")
    pair.call("detach", "us", "eu")
    pair.call("verify", "eu", "eu")


def other_full_volumes_do_not_prevent_a_promotion(lab: Lab) -> None:
    pair = Pair(lab)
    pair.stop("us")
    lab.run("mv us.holdfast state")
    for volume in ("us.holdfast", "us/base/pgsql_tmp"):
        lab.run(f"mount --mkdir -t tmpfs -o size=2m none {volume}")
        lab.cleanup.callback(lab.run, f"umount --lazy {volume}")
    lab.run("cp -a state/. us.holdfast")
    pair.stop("eu")
    pair.start("us", grant=5)
    assert sql("us", "show holdfast.test_disk") == ["off"]
    assert "No space left" in lab.attempt("cat /dev/zero >us.holdfast/filler").stderr
    for action in ("lag", "promote", "verify"):
        pair.call(action, "eu", "us")


def a_former_primary_rejoins_a_primary_whose_disk_is_full(lab: Lab) -> None:
    pair = Pair(lab)
    pair.stop("us")
    lab.run("mkdir small; mount -t tmpfs -o size=96m none small; mv us us.holdfast small; ln -s small/us us")
    try:
        pair.start("us")
        pair.diverge()
        lab.attempt("cat /dev/zero >small/filler")
        pair.rejoins("eu", by_clone=False)
        assert "PANIC" not in (lab.dir / "us-server.log").read_text()
    finally:
        lab.run("umount --lazy small")


if __name__ == "__main__":
    run_tests(
        Lab,
        a_former_primary_restarts_before_it_rejoins,
        a_restart_keeps_the_timeline_and_unlogged_tables,
        colliding_timelines_end_in_a_clone,
        a_former_primary_whose_wal_is_gone_is_cloned,
        an_interrupted_rewind_ends_in_a_clone,
        a_dead_standby_is_detached_and_returns_late,
        only_rejoin_undoes_detach_and_late_calls_do_not_undo_rejoin,
        a_demoted_primary_is_restored_and_a_fenced_one_is_not,
        an_unreachable_server_is_refused_and_a_synchronous_standby_has_no_lag,
        a_call_for_another_server_changes_nothing,
        lag_is_not_zero_once_the_primary_commits_alone,
        actions_need_no_free_connection_slot,
        a_former_primary_rejoins_a_primary_whose_disk_is_full,
        the_default_port_is_used_only_for_a_server_that_proves_its_identity,
        a_login_that_is_rejected_in_another_language_is_retried,
        verify_fails_instead_of_hanging_behind_a_frozen_standby,
        other_full_volumes_do_not_prevent_a_promotion,
    )
