"""The setups of docs/guides/postgresql.md and docs/guides/patroni.md, built from the guides' code blocks."""

import json
import re
import shutil
from functools import partial

from clients import sql
from lab import AGENTS, AS_POSTGRES, ENDPOINTS, MEMBERS, ROOT, Lab, until

ACCESS = ["host all all 198.51.100.0/24 trust", "host replication all 198.51.100.0/24 trust"]
TABLE = "create table if not exists t (key bigint); select 1"


def for_site(site: str, text: str) -> str:
    """The guides show the files of eu. For us, this swaps the names and addresses of the sites."""
    swapped = {"eu-": "us-", ".100.1": ".100.2", ".100.2": ".100.1"}
    return text if site == "eu" else re.sub(r"\beu-|\.100\.[12]", lambda match: swapped[match[0]], text)


def create_primary(lab: Lab) -> None:
    lab.run(f"{AS_POSTGRES} initdb --no-sync --auth=trust --locale=C --wal-segsize=1 eu")
    lab.write("role.sql", lab.blocks("postgresql", "sql")[0])
    lab.run(f"{AS_POSTGRES} postgres --single -D eu postgres <role.sql")
    settings = "listen_addresses = '*'\nunix_socket_directories = ''\nshared_buffers = 16MB\n"
    lab.write("eu/postgresql.conf", settings + lab.blocks("postgresql", "ini")[0])
    lab.write("eu/pg_hba.conf", "\n".join(ACCESS))


def create_standby(lab: Lab) -> None:
    until("the primary", lambda: sql("eu", TABLE))
    lab.run(f"{AS_POSTGRES} pg_basebackup --no-sync -c fast --write-recovery-conf -h {ENDPOINTS['eu']} -D us")


def start_guard(lab: Lab, site: str, command: str) -> None:
    lab.start(f"{site}-guard", f"env HOLDFAST_CONTEXT={site}-1.toml {AS_POSTGRES} {for_site(site, command)}")


def postgresql(lab: Lab, lease: int = 5, tcp_check: bool = False) -> None:
    manifests = lab.blocks("postgresql", "yaml")[0].replace("lease: 5s", f"lease: {lease}s")
    if tcp_check:
        manifests = re.sub("type: postgres,.*", "type: tcp,", manifests)
    create_primary(lab)
    lab.start_agents(lab.blocks("postgresql", "toml")[0], manifests)
    guard = lab.blocks("postgresql", "sh")[0]
    start_guard(lab, "eu", guard.replace("/main", "/eu"))
    create_standby(lab)
    start_guard(lab, "us", guard.replace("/main", "/us"))
    until("a synchronous standby", (lab.dir / "us.holdfast/complete").exists)
    until("a healthy service", lab.is_settled)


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
        "bootstrap": {"dcs": dynamic, "initdb": ["no-sync", {"locale": "C"}, {"wal-segsize": "1"}]},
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
    common, slot, standby = lab.blocks("patroni", "yml")
    for site in ENDPOINTS:
        etcd = start_etcd(lab, [site])
        for name in (f"{site}-a", f"{site}-b"):
            start_member(lab, name, etcd, {}, [for_site(site, common), slot, *([standby] if site == "us" else [])])
        lab.write(f"{site}.cfg", for_site(site, lab.blocks("patroni", "haproxy")[0]))
    sql("eu-a", TABLE)
    lab.write("patroni.toml", lab.blocks("patroni", "toml")[0].replace("true", json.dumps(synchronous)))


def patroni(lab: Lab, synchronous: bool = True) -> None:
    patroni_sites(lab, synchronous)
    lab.start_agents(lab.blocks("patroni", "toml")[1], lab.blocks("patroni", "yaml")[0])
    guard, attach = lab.blocks("patroni", "sh")[:2]
    for site in ENDPOINTS:
        start_guard(lab, site, guard.replace("db.cfg", f"{site}.cfg"))
    until("a healthy service", lab.is_settled)
    lab.run(attach)


def patroni_alone(lab: Lab) -> None:
    """One synchronous Patroni cluster across both sites, with etcd where the agents would be."""
    etcd = start_etcd(lab, list(AGENTS))
    for name in ("eu-a", "us-a"):
        start_member(lab, name, etcd, {"synchronous_mode": True}, ["postgresql: { use_pg_rewind: true }"])
    sql("eu-a", TABLE)
