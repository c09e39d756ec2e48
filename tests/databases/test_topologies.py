#!/usr/bin/env python3
"""Tests database checks against clusters, poolers and cascades of Debian's servers, and the HAProxy recipe."""

import hashlib
import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import ExitStack, suppress
from pathlib import Path

from lab import ROOT, Failed, descendants, isolate, until

POSTGRES = "type: postgres, user: probe, password: right"
MYSQL = "type: mysql, user: probe, password: right"
REDIS = "type: redis"


class Servers:
    """Servers on loopback, each known by its port. Commands can use the functions of topologies.sh."""

    def __init__(self) -> None:
        self.dir = Path(tempfile.mkdtemp(prefix="holdfast-topologies-"))
        self.dir.chmod(0o777)
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def command(self, script: str) -> list[str]:
        return ["bash", "-ec", f"cd {self.dir}; . {ROOT}/tests/databases/topologies.sh; {script}"]

    def run(self, script: str) -> str:
        done = subprocess.run(self.command(script), capture_output=True, text=True, timeout=120)
        if done.returncode:
            raise Failed(f"{script}: {done.stdout}{done.stderr}")
        return done.stdout

    def start(self, port: int, script: str) -> None:
        with open(self.dir / f"{port}.log", "a") as log:
            self.processes[port] = subprocess.Popen(self.command(script), stdout=log, stderr=log)

    def serve(self, program: str, port: int, arguments: str = "") -> None:
        self.start(port, f"{program}_serve {port} {arguments}")
        self.shows(f"ss -Hltn sport = {port}", "LISTEN")

    def send(self, port: int, sent: signal.Signals) -> None:
        for pid in descendants(self.processes[port].pid):
            with suppress(ProcessLookupError):
                os.kill(pid, sent)

    def kill(self, *ports: int) -> None:
        for port in ports:
            self.send(port, signal.SIGKILL)
            self.processes.pop(port).wait()

    def shows(self, script: str, pattern: str) -> None:
        def matches() -> bool:
            output = self.run(script)
            if not re.search(pattern, output):
                raise Failed(output)
            return True

        until(f"{pattern!r} from {script}", matches, 60)

    def declare(self, check: str, *ports: int) -> None:
        """Writes the service db. DNS answers its Nth endpoint as 192.0.2.N."""
        endpoints = [
            {"name": f"db-{number}", "address": f"192.0.2.{number}:{port}", "probe_address": f"127.0.0.1:{port}"}
            for number, port in enumerate(ports, 1)
        ]
        (self.dir / "db.yaml").write_text(
            "apiVersion: holdfast/v1\nkind: Service\nmetadata: { name: db }\nspec:\n"
            "  dns: { name: db.example.test, read_name: read.example.test }\n  failover: { mode: enforce }\n"
            f"  pools: [{{ name: all, endpoints: {json.dumps(endpoints)} }}]\n"
            f"  checks: [{{ name: c, interval: 1s, timeout: 900ms, rise: 1, {check} }}]\n"
        )

    def finds(self, port: int, check: str, pattern: str) -> None:
        self.declare(check, port)
        self.shows("probe", pattern)

    def watch(self, check: str, *ports: int) -> None:
        """Starts an agent that checks these servers."""
        self.declare(check, *ports)
        self.serve("agent", 7444, hashlib.sha256(b"test").hexdigest())
        self.shows("holdfast apply -f zone.yaml -f db.yaml --yes", "db")

    def reads_from(self, *numbers: int) -> None:
        addresses = " ".join(f"192.0.2.{number}" for number in numbers)
        self.shows("dig @127.0.0.1 read.example.test +short | sort | xargs", f"^{addresses}$")


def postgres_cascade_is_measured_against_the_primary(servers: Servers) -> None:
    servers.serve("pg", 7001)
    servers.serve("pg", 7002, "7001")
    servers.serve("pg", 7003, "7002")
    servers.watch(f"{POSTGRES}, max_lag: 2s", 7001, 7002, 7003)
    servers.reads_from(2, 3)
    servers.run("pg_set 7002 primary_conninfo ''")
    servers.finds(7002, POSTGRES, "pass lagging")
    servers.run("pg 7001 'CREATE TABLE t ()'")
    servers.reads_from(1)
    servers.run("pg_set 7002 primary_conninfo 'host=127.0.0.1 port=7001'")
    servers.reads_from(2, 3)
    servers.run("pg 7001 'DROP TABLE t'")
    servers.kill(7001)
    servers.run("pg 7002 'SELECT pg_promote()'; sleep 5")
    servers.reads_from(3)


def postgres_names_the_cause_of_a_failure(servers: Servers) -> None:
    servers.run("mkdir 7001 7002; mount -t tmpfs -o size=48m none 7001; mount -t tmpfs -o size=48m none 7002")
    servers.serve("pg", 7001)
    servers.serve("pg", 7002, "7001")
    for port, role, when_full in [(7002, "standby", "pass"), (7001, "primary", "fail.*unwritable.*No space left")]:
        servers.finds(port, POSTGRES, f"pass {role}")
        servers.run(f"cat /dev/zero >{port}/filler || true")
        servers.finds(port, POSTGRES, when_full)
        servers.run(f"rm {port}/filler")
        servers.finds(port, POSTGRES, f"pass {role}")
    for statement, expected in [
        ("ALTER ROLE probe CONNECTION LIMIT 0", "abstain.*too many connections"),
        ("ALTER ROLE probe CONNECTION LIMIT -1 NOLOGIN", "abstain.*not permitted"),
        ("ALTER ROLE probe LOGIN; ALTER ROLE probe SET temp_file_limit = 1", "pass primary"),
        ("ALTER ROLE probe SET temp_file_limit = 0; REVOKE ALL ON FUNCTION pg_control_system FROM public", "pass"),
    ]:
        servers.run(f"pg 7001 '{statement}'")
        servers.finds(7001, POSTGRES, expected)
    servers.run("pg_set 7001 synchronous_standby_names '*'; pg 7001 'CREATE TABLE t ()'")
    servers.send(7002, signal.SIGSTOP)
    servers.start(1, "pg 7001 'DROP TABLE t'")
    servers.finds(7001, POSTGRES, "fail.*awaits_standby.*does not acknowledge")
    servers.kill(7002)
    servers.finds(7001, POSTGRES, "fail.*awaits_standby.*0 of 1")
    servers.start(0, "for _ in {1..10}; do pg 7001 'SELECT pg_sleep(100)' & done; wait")
    servers.finds(7001, POSTGRES, "fail.*overloaded")
    servers.run("umount --lazy 7001 7002")


def postgres_with_a_full_temporary_volume_still_reports_its_standby(servers: Servers) -> None:
    servers.serve("pg", 7001)
    servers.run("mount --mkdir -t tmpfs -o size=4k none 7001/base/pgsql_tmp")
    servers.finds(7001, POSTGRES, "fail.*unwritable")
    servers.run("pg_set 7001 synchronous_standby_names '*'")
    servers.finds(7001, POSTGRES, "fail.*awaits_standby")
    servers.run("echo holdfast.test_disk = off >>7001/postgresql.conf; pg_set 7001 synchronous_standby_names ''")
    servers.finds(7001, POSTGRES, "pass primary")
    servers.run("umount --lazy 7001/base/pgsql_tmp")


def postgres_standby_with_a_frozen_receiver_lags(servers: Servers) -> None:
    servers.serve("pg", 7001)
    servers.serve("pg", 7002, "7001")
    servers.finds(7002, POSTGRES, "pass standby")
    assert "pass standby" in servers.run("pg_set 7002 wal_receiver_timeout 4s; sleep 6; probe"), "it is only idle"
    servers.run("kill -STOP $(pg 7002 'SELECT pid FROM pg_stat_wal_receiver')")
    servers.finds(7002, POSTGRES, "pass lagging")


def postgres_replay_lag_counts_only_if_commits_wait_for_replay(servers: Servers) -> None:
    """One old statement waits for the standby, which flushes promptly and replays nothing."""
    servers.serve("pg", 7001)
    servers.serve("pg", 7002, "7001")
    servers.finds(7002, POSTGRES, "pass standby")
    servers.run("pg_set 7001 synchronous_standby_names '*'; pg 7001 'CREATE TABLE t (i int)'")
    servers.run("pg 7002 'SELECT pg_wal_replay_pause()'")
    servers.shows("pg 7002 'SELECT pg_get_wal_replay_pause_state()'", "paused")
    servers.start(0, "while sleep 0.1; do echo 'INSERT INTO t VALUES (1);'; done | pg_session 7001")
    # A batch waits only for moments. This session stands in for it, so that every probe sees the wait.
    servers.start(1, "pg 7001 'SET synchronous_commit = remote_apply; INSERT INTO t VALUES (2)'")
    waiting = "SELECT wait_event FROM pg_stat_activity WHERE now() - query_start > '5 s'"
    servers.shows(f'pg 7001 "{waiting}"', "SyncRep")
    servers.shows("""pg 7001 "SELECT replay_lag > '1 s' FROM pg_stat_replication" """, "t")
    servers.finds(7001, POSTGRES, "pass primary")
    servers.run("pg 7001 'ALTER ROLE probe SET synchronous_commit = remote_apply'")
    servers.finds(7001, POSTGRES, "fail.*awaits_standby")


def postgres_fails_while_a_wal_write_hangs(servers: Servers) -> None:
    """A session holds the lock for WAL writes during its commit_delay, so stopping it blocks all commits."""
    servers.serve("pg", 7001)
    servers.watch(POSTGRES, 7001)
    servers.reads_from(1)
    servers.run("pg_set 7001 commit_delay 100000; pg_set 7001 commit_siblings 0; pg 7001 'CREATE TABLE t (i int)'")
    servers.start(0, "for _ in 1 2; do yes 'INSERT INTO t VALUES (1);' | pg_session 7001 & done; wait")
    assert "unwritable" not in servers.run("sleep 10; holdfast explain db -o json"), "slow commits still advance"
    sessions = servers.run("""pg 7001 "SELECT pid FROM pg_stat_activity WHERE query LIKE 'INSERT%'" """).split()
    servers.run(f"kill -STOP {' '.join(sessions)}")
    servers.shows("holdfast explain db -o json", "does not complete a WAL write")


def pgbouncer_fails_only_without_its_server_or_free_slots(servers: Servers) -> None:
    servers.serve("pg", 7001)
    for port, settings in [(7002, "md5 session"), (7003, "scram-sha-256 transaction"), (7004, "md5 statement")]:
        servers.serve("pgbouncer", port, settings)
        servers.finds(port, POSTGRES, "pass primary")
        servers.finds(port, POSTGRES.replace("right", "wrong"), "abstain.*authentication failed")
        servers.finds(port, POSTGRES.replace("probe", "stranger"), "abstain.*08P01")
        servers.finds(port, f"{POSTGRES}, database: absent", "abstain.*no such database")
        servers.finds(port, f"{POSTGRES}, database: pgbouncer", "abstain.*not allowed")
    with ExitStack() as held:
        for _ in range(5):
            held.enter_context(socket.create_connection(("127.0.0.1", 7002)))
        servers.finds(7002, POSTGRES, "fail.*overloaded")
    servers.kill(7001)
    servers.finds(7002, POSTGRES, "fail.*server login has been failing")


def galera_node_serves_only_in_the_primary_component(servers: Servers) -> None:
    servers.serve("galera", 7001)
    servers.run("my_user 7001")
    servers.serve("galera", 7002, "127.0.0.1:8001")
    for setting, normal, expected in [
        ("read_only = ON", "read_only = OFF", "pass standby"),
        ("wsrep_desync = ON", "wsrep_desync = OFF", "pass lagging"),
        ("wsrep_reject_queries = ALL", "wsrep_reject_queries = NONE", "fail.*status"),
    ]:
        servers.finds(7002, MYSQL, "pass primary")
        servers.run(f"my 7002 'SET GLOBAL {setting}'")
        servers.finds(7002, MYSQL, expected)
        servers.run(f"my 7002 'SET GLOBAL {normal}'")
    servers.finds(7001, MYSQL, "pass primary")
    servers.kill(7002)
    servers.finds(7001, MYSQL, "fail.*non-Primary")
    servers.run("""my 7001 "SET GLOBAL wsrep_provider_options = 'pc.bootstrap=yes'" """)
    servers.finds(7001, MYSQL, "pass primary")


def mariadb_cascade_is_measured_against_the_primary(servers: Servers) -> None:
    servers.serve("my", 7001, "--rpl-semi-sync-master-timeout=600000")
    servers.run("my_user 7001")
    for port in (7002, 7003):
        servers.serve("my", port, "--read-only --rpl-semi-sync-slave-enabled")
        servers.run(f"my_follow {port} {port - 1}")
        servers.finds(port, MYSQL, "pass standby")
    servers.watch(f"{MYSQL}, max_lag: 2s", 7001, 7002, 7003)
    servers.reads_from(2, 3)
    servers.run("my 7002 'STOP SLAVE'; my 7001 'CREATE DATABASE one; SET GLOBAL rpl_semi_sync_master_enabled = ON'")
    servers.finds(7001, MYSQL, "fail.*awaits_standby.*0 of 1")
    servers.run("my 7001 'SET GLOBAL rpl_semi_sync_master_enabled = OFF'")
    servers.reads_from(1)
    servers.run("my 7001 'SET GLOBAL rpl_semi_sync_master_enabled = ON'; my 7002 'START SLAVE'")
    servers.reads_from(2, 3)
    servers.send(7002, signal.SIGSTOP)
    servers.start(0, "my 7001 'CREATE DATABASE two'")
    servers.shows("holdfast explain db -o json", "does not acknowledge")


def mariadb_tells_its_own_limits_from_those_of_the_account(servers: Servers) -> None:
    servers.serve("my", 7001, "--max-connections=10")
    servers.run("my_user 7001")
    for statement, expected in [
        ("ALTER USER probe WITH MAX_USER_CONNECTIONS -1", "abstain.*1226"),
        ("ALTER USER probe WITH MAX_USER_CONNECTIONS 0 ACCOUNT LOCK", "abstain.*4151"),
        ("ALTER USER probe ACCOUNT UNLOCK PASSWORD EXPIRE", "abstain.*1820"),
        ('ALTER USER probe IDENTIFIED BY "right"; SET GLOBAL init_connect = "USE mysql"', "abstain.*1184"),
        ('SET GLOBAL init_connect = ""', "pass primary"),
    ]:
        servers.run(f"my 7001 '{statement}'")
        servers.finds(7001, MYSQL, expected)
    servers.start(0, "for _ in {1..11}; do my 7001 'SELECT sleep(100)' & done; wait")
    servers.finds(7001, MYSQL, "fail.*overloaded")


def redis_cluster_nodes_fail_while_the_cluster_is_down(servers: Servers) -> None:
    for port in (7001, 7002, 7003):
        servers.serve("redis", port, "--cluster-enabled yes --cluster-node-timeout 2000")
    servers.finds(7001, REDIS, "fail.*CLUSTERDOWN")
    servers.run("redis-cli --cluster create 127.0.0.1:700{1,2,3} --cluster-yes")
    servers.finds(7001, REDIS, "pass primary")
    servers.run("redis-cli -p 7001 ACL SETUSER probe on nopass +ping +info")
    servers.finds(7001, f"{REDIS}, user: probe", "pass primary")
    servers.kill(7003)
    servers.finds(7001, REDIS, "fail.*CLUSTERDOWN")


def redis_follows_sentinel(servers: Servers) -> None:
    servers.serve("redis", 7001)
    servers.serve("redis", 7002, "--replicaof 127.0.0.1 7001")
    servers.finds(7002, REDIS, "pass standby")
    for port in (7011, 7012, 7013):
        servers.serve("sentinel", port)
    servers.finds(7011, REDIS, "pass primary")
    servers.finds(7002, f"{REDIS}, port: 7011", "abstain.*remove port")
    servers.kill(7001)
    servers.finds(7002, REDIS, "pass primary")
    servers.kill(7012, 7013)
    servers.finds(7011, REDIS, "fail.*NOQUORUM")


def redis_names_the_cause_of_a_failure(servers: Servers) -> None:
    servers.run("certificate server; certificate client")
    files = "--tls-cert-file ../server.pem --tls-key-file ../server.key --tls-ca-cert-file ../server.pem"
    servers.serve("redis", 7001, f"--tls-port 7002 {files}")
    for keys in ("", ", client_cert_file: client.pem, client_key_file: client.key"):
        servers.finds(7002, f"{REDIS}, tls: {{ verify: false{keys} }}", "abstain.*client certificate")
    servers.declare(REDIS, 7001)
    servers.run("ip addr replace 192.0.2.100/32 dev lo; sed -i s/127.0.0.1/192.0.2.100/ db.yaml")
    servers.shows("probe", "abstain.*DENIED")
    for settings, expected in [
        ("maxmemory 1", "fail.*overloaded.*maxmemory"),
        ("maxmemory-policy volatile-lru", "fail.*overloaded.*maxmemory"),
        ("maxmemory 1gb min-replicas-to-write 1", "fail.*awaits_standby"),
        ("min-replicas-to-write 0 maxclients 1 save '900 1'", "pass primary"),
    ]:
        servers.run(f"redis-cli -p 7001 CONFIG SET {settings}")
        servers.finds(7001, REDIS, expected)
    with socket.create_connection(("127.0.0.1", 7001)):
        servers.finds(7001, REDIS, "fail.*overloaded")
    servers.run("rm -r 7001; redis-cli -p 7001 BGSAVE")
    servers.finds(7001, REDIS, "fail.*unwritable.*MISCONF")


def reached(seconds: float) -> Counter[str]:
    """Counts the roles of the servers that new connections through HAProxy reach."""
    roles: Counter[str] = Counter()
    end = time.monotonic() + seconds
    with ExitStack() as stack:
        clients = []
        while time.monotonic() < end:
            with suppress(OSError):
                clients.append(stack.enter_context(socket.create_connection(("127.0.0.1", 8000), 5)))
                clients[-1].sendall(b"ROLE\r\n")
            time.sleep(0.01)
        for client in clients:
            reply = ""
            with suppress(OSError):
                reply = client.recv(1000).decode()
            roles[reply.split()[2] if reply else "none"] += 1
    return roles


def haproxy_never_connects_to_a_standby(servers: Servers) -> None:
    guide = (ROOT / "docs/guides/haproxy.md").read_text()
    backend = guide[guide.index("backend db") :].split("```")[0].replace("10.1.0.4", "127.0.0.1")
    backend = re.sub(r"203.0.113.3(\d):5432", r"127.0.0.1:700\1", backend)
    (servers.dir / "haproxy.cfg").write_text(
        "global\n maxconn 2000\ndefaults\n timeout connect 2s\n timeout client 30s\n timeout server 30s\n"
        f"frontend clients\n bind 127.0.0.1:8000\n default_backend db\n{backend}"
    )
    servers.serve("redis", 7001)
    servers.serve("redis", 7002, "--replicaof 127.0.0.1 7001")
    servers.watch(REDIS, 7001, 7002)
    for primary, standby in [(2, 1), (1, 2)]:
        servers.reads_from(primary)
        servers.run(f"redis-cli -p 700{standby} FAILOVER")
        servers.reads_from(standby)
        servers.shows(f"agent_check db-{primary}", "up 100%")
        assert servers.run(f"agent_check db-{standby}").startswith("down"), "a standby has no overlap"
        servers.start(8000, "haproxy_serve")
        assert set(roles := reached(3)) == {"master"}, f"after a start: {roles}"
        servers.processes[8000].send_signal(signal.SIGUSR2)
        assert set(roles := reached(3)) == {"master"}, f"after a reload: {roles}"
        servers.kill(8000)
    servers.serve("haproxy", 8000)
    assert set(roles := reached(1)) == {"master"}, roles
    for fault in (signal.SIGSTOP, signal.SIGKILL):
        servers.send(7444, fault)
        assert "slave" not in (roles := reached(2)), f"without the agent: {roles}"
        servers.processes[8000].send_signal(signal.SIGUSR2)
        assert set(roles := reached(2)) == {"none"}, f"after a reload without the agent: {roles}"


def main() -> None:
    isolate()
    tests = [
        postgres_cascade_is_measured_against_the_primary,
        postgres_names_the_cause_of_a_failure,
        postgres_with_a_full_temporary_volume_still_reports_its_standby,
        postgres_standby_with_a_frozen_receiver_lags,
        postgres_replay_lag_counts_only_if_commits_wait_for_replay,
        postgres_fails_while_a_wal_write_hangs,
        pgbouncer_fails_only_without_its_server_or_free_slots,
        galera_node_serves_only_in_the_primary_component,
        mariadb_cascade_is_measured_against_the_primary,
        mariadb_tells_its_own_limits_from_those_of_the_account,
        redis_cluster_nodes_fail_while_the_cluster_is_down,
        redis_follows_sentinel,
        redis_names_the_cause_of_a_failure,
        haproxy_never_connects_to_a_standby,
    ]
    chosen = [test for test in tests if any(word in test.__name__ for word in sys.argv[1:] or [""])]
    assert chosen, "no test has such a name"
    for test in chosen:
        begun = time.monotonic()
        servers = Servers()
        servers.run("ip link set lo up")
        try:
            test(servers)
        except BaseException:
            print(f"logs and data are in {servers.dir}")
            raise
        servers.kill(*servers.processes)
        servers.run(f"rm -r {servers.dir}")
        print(f"ok {test.__name__} ({time.monotonic() - begun:.0f} s)")


if __name__ == "__main__":
    main()
