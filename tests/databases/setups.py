"""The setups of docs/guides/postgresql.md and docs/guides/patroni.md, built from the guides' code blocks."""

import json
import re
import shutil
from functools import partial

from clients import sql
from hosts import Cluster, blocks
from lab import AGENTS, AS_POSTGRES, ENDPOINTS, MEMBERS, OTHER, ROOT, Failed, Lab, until

ACCESS = ["host all all 198.51.100.0/24 trust", "host replication all 198.51.100.0/24 trust"]
TABLE = "create role app login; create table t (key bigint); grant insert on t to app; select 1"


def for_site(site: str, text: str) -> str:
    """The guides show the files of eu. For us, this swaps the names and addresses of the sites."""
    swapped = {"eu-": "us-", ".100.1": ".100.2", ".100.2": ".100.1"}
    return text if site == "eu" else re.sub(r"\beu-|\.100\.[12]", lambda match: swapped[match[0]], text)


def create_primary(lab: Lab) -> None:
    lab.run(f"{AS_POSTGRES} initdb --no-sync --auth=trust --locale=C --wal-segsize=1 eu")
    settings = "listen_addresses = '*'\nunix_socket_directories = ''\nshared_buffers = 16MB\n"
    lab.write("eu/postgresql.conf", settings + "wal_keep_size = 1GB\n")
    lab.write("eu/pg_hba.conf", "\n".join(ACCESS))


def create_standby(lab: Lab) -> None:
    until("the primary", lambda: sql("eu", TABLE))
    lab.run(f"{AS_POSTGRES} pg_basebackup --no-sync -c fast --write-recovery-conf -h {ENDPOINTS['eu']} -D us")


def define_service(lab: Cluster, manifests: str, commands: str) -> None:
    lab.operator.path("/root/db.yaml").write_text(manifests)
    lab.operator.run(commands)
    for site in ENDPOINTS:
        shutil.move(lab.operator.path(f"/root/{site}-1"), lab.hosts[site].path("/etc/holdfast-guard"))


def follow(lab: Cluster, site: str, commands: str) -> None:
    """Runs a block with the variables that the guides ask the reader to set."""
    lab.hosts[site].run(f"ENDPOINT={site}-1 PEER={ENDPOINTS[OTHER[site]]} AGENTS=198.51.100.0/24\n{commands}")


def install_postgresql(lab: Cluster, site: str) -> None:
    """Leaves what `apt install postgresql` does, on a disk of its own. Only the test's clients need no password."""
    lab.hosts[site].add_disk("/var/lib/postgresql")
    lab.hosts[site].run("""
        chown postgres: /var/lib/postgresql
        rm -rf /etc/postgresql/*
        pg_createcluster --locale C.UTF-8 15 main -- --no-sync
        echo 'host all app 198.51.100.0/24 trust' >>/etc/postgresql/15/main/pg_hba.conf
        echo 'host all postgres 198.51.100.1/32 trust' >>/etc/postgresql/15/main/pg_hba.conf
        pg_ctlcluster 15 main start
    """)


def postgresql(lab: Cluster, lease: int = 5, tcp_check: bool = False) -> None:
    roles, configure, clone, define, guard, test, switchover = blocks("postgresql", "sh")
    manifests = blocks("postgresql", "yaml")[0].replace("lease: 5s", f"lease: {lease}s")
    if tcp_check:
        manifests = re.sub("type: postgres,.*", "type: tcp,", manifests)
    lab.create()
    for site in ENDPOINTS:
        install_postgresql(lab, site)
    follow(lab, "eu", roles)
    for site in ENDPOINTS:
        follow(lab, site, configure)
    sql("eu", TABLE)
    follow(lab, "us", clone)
    define_service(lab, manifests, define)
    for site in ENDPOINTS:
        follow(lab, site, guard)
    until("a healthy service", lab.is_settled)
    until("a synchronous standby", lambda: lab.operator.run(test))
    lab.operator.run(switchover)
    until("the former primary to rejoin", lab.is_settled)


def start_etcd(lab: Lab, sites: list[str]) -> list[str]:
    cluster = ",".join(f"{site}=http://{AGENTS[site]}:2380" for site in sites)
    for site in sites:
        url = f"http://{AGENTS[site]}"
        lab.start(
            f"{site}-etcd",
            f"etcd --name {site} --initial-cluster {cluster} --listen-peer-urls {url}:2380 "
            f"--initial-advertise-peer-urls {url}:2380 "
            f"--listen-client-urls {url}:2379 --advertise-client-urls {url}:2379",
        )
    return [f"{AGENTS[site]}:2379" for site in sites]


def start_member(lab: Lab, name: str, etcd: list[str], dynamic: dict[str, object], additions: list[str]) -> None:
    """Starts Patroni with its shortest timers. It merges the files of its configuration directory."""
    if not (lab.dir / "python").exists():
        shutil.copytree(ROOT / "target/patroni", lab.dir / "python")
    api, server = f"{MEMBERS[name]}:8008", f"{MEMBERS[name]}:5432"
    parameters = {"wal_keep_size": "1GB", "wal_sender_timeout": "10s", "wal_receiver_timeout": "10s"}
    dynamic = {"ttl": 20, "loop_wait": 1, "retry_timeout": 9, "postgresql": {"parameters": parameters}} | dynamic
    login = {"username": "holdfast", "password": "change-me"}
    config = {
        "scope": "db",
        "name": name,
        "etcd3": {"hosts": etcd},
        "watchdog": {"mode": "off"},
        "restapi": {"listen": api, "connect_address": api, "authentication": login},
        "bootstrap": {"dcs": dynamic, "initdb": ["no-sync", {"locale": "C"}]},
        "postgresql": {
            "listen": server,
            "connect_address": server,
            "data_dir": str(lab.dir / name),
            "pgpass": str(lab.dir / f"{name}.pgpass"),
            "pg_hba": ACCESS,
            "basebackup": ["no-sync", {"checkpoint": "fast"}],
            "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
            "parameters": {"unix_socket_directories": "", "shared_buffers": "16MB"},
        },
    }
    (lab.dir / f"{name}.d").mkdir()
    for number, text in enumerate([json.dumps(config), *additions]):
        lab.write(f"{name}.d/{number}.yml", text)
    command = f"env PYTHONPATH={lab.dir}/python {AS_POSTGRES} /usr/bin/python3 -m patroni {name}.d"
    lab.start(f"{name}-patroni", command)
    until(f"the member {name}", partial(lab.run, f"curl --fail --max-time 2 http://{api}/readiness; echo ready"))


def patroni_sites(lab: Lab, synchronous: bool = True) -> None:
    """Both Patroni clusters and the configuration files, without Holdfast."""
    common, slot, standby = blocks("patroni", "yml")
    for site in ENDPOINTS:
        etcd = start_etcd(lab, [site])
        for name in (f"{site}-a", f"{site}-b"):
            start_member(lab, name, etcd, {}, [for_site(site, common), slot, *([standby] if site == "us" else [])])
        lab.write(f"{site}.cfg", for_site(site, blocks("patroni", "haproxy")[0]))
    sql("eu-a", TABLE)
    lab.write("patroni.toml", blocks("patroni", "toml")[0].replace("true", json.dumps(synchronous)))


def patroni(lab: Cluster, synchronous: bool = True) -> None:
    define, guard, test, attach, switchover = blocks("patroni", "sh")
    lab.create()
    patroni_sites(lab, synchronous)
    define_service(lab, blocks("patroni", "yaml")[0], define)
    for site in ENDPOINTS:
        shutil.copy(lab.dir / "patroni.toml", lab.hosts[site].path("/root"))
        shutil.copy(lab.dir / f"{site}.cfg", lab.hosts[site].path("/etc/haproxy/db.cfg"))
        follow(lab, site, guard)
    until("a healthy service", lab.is_settled)
    try:
        lab.operator.run(test)
    except Failed as error:
        assert "never been synchronous" in str(error), error
        follow(lab, "us", attach)
    lab.operator.run(switchover)
    until("the former primary site to rejoin", lab.is_settled)


def patroni_alone(lab: Lab) -> None:
    """One synchronous Patroni cluster across both sites, with etcd where the agents would be."""
    etcd = start_etcd(lab, list(AGENTS))
    for name in ("eu-a", "us-a"):
        start_member(lab, name, etcd, {"synchronous_mode": True}, ["postgresql: { use_pg_rewind: true }"])
    sql("eu-a", TABLE)
