"""Sites in private network namespaces, with the addresses of the guides, and a Holdfast agent in each."""

import ctypes
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")
ROOT = Path(__file__).resolve().parents[2]
ENDPOINTS = {"eu": "198.51.100.10", "us": "198.51.100.20"}
AGENTS = ENDPOINTS | {"ap": "198.51.100.30"}
MEMBERS = {"eu-a": "198.51.100.11", "eu-b": "198.51.100.12", "us-a": "198.51.100.21", "us-b": "198.51.100.22"}
OTHER = {"eu": "us", "us": "eu"}
AS_POSTGRES = "setpriv --reuid=postgres --regid=postgres --clear-groups"


class Failed(Exception):
    """A command or a query failed."""


def isolate() -> None:
    """Runs this script again in new namespaces. It reaches no other machine, and no process outlives it."""
    if os.environ.get("DATABASES_ISOLATED"):
        subprocess.run("mount -t tmpfs none /run && mount -t tmpfs none /dev/shm", shell=True, check=True)
        return
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    env = {
        "DATABASES_ISOLATED": "1",
        "PYTHONUNBUFFERED": "1",
        "PATH": f"{programs}:/usr/sbin:/usr/bin:/sbin:/bin",
        "HOLDFAST_BIN": os.path.abspath(os.environ.get("HOLDFAST_BIN", ROOT / "target/debug/holdfast")),
    }
    unshare = ["unshare", "--net", "--ipc", "--pid", "--mount-proc", "--kill-child"]
    # The shell stays as process 1, and reaps orphans.
    os.execvpe("unshare", [*unshare, "bash", "-c", '"$@"; exit', "init", sys.executable, *sys.argv], env)


def enter(site: str) -> None:
    """Moves the calling thread into a site."""
    with open(f"/run/netns/{site}") as namespace:
        assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0


def until(what: str, probe: Callable[[], T | None], seconds: float = 120) -> T:
    deadline, problem = time.monotonic() + seconds, ""
    while time.monotonic() < deadline:
        try:
            if result := probe():
                return result
        except (Failed, OSError) as error:
            problem = str(error)
        time.sleep(0.25)
    raise AssertionError(f"waited {seconds} s for {what}. {problem}")


def descendants(pid: int) -> list[int]:
    children: list[int] = []
    with suppress(OSError):
        for task in Path(f"/proc/{pid}/task").iterdir():
            with suppress(OSError):
                children += map(int, (task / "children").read_text().split())
    return [pid, *(process for child in children for process in descendants(child))]


class Lab:
    """The script itself is on the bridge between the sites. A process is named SITE-SOMETHING."""

    def __init__(self) -> None:
        self.dir = Path(tempfile.mkdtemp(prefix="holdfast-databases-"))
        self.env = dict(os.environ, PATH=f"{self.dir}:{os.environ['PATH']}", HOME=str(self.dir))
        self.commands: dict[str, str] = {}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        shutil.chown(self.dir, "postgres")
        shutil.copytree(ROOT / "deploy/hooks", self.dir / "hooks")
        self.run("ip link set lo up; ip link add lab up address 02:00:00:00:00:01 type bridge")
        self.run("ip addr add 198.51.100.1/24 dev lab")
        for site, address in AGENTS.items():
            self.run(f"ip netns add {site}; ip link add to-{site} up master lab type veth peer eth0 netns {site}")
            self.run(f"ip -n {site} link set lo up; ip -n {site} link set eth0 up")
            for own in [address, *(ip for name, ip in MEMBERS.items() if name.startswith(site))]:
                self.run(f"ip -n {site} addr add {own}/24 dev eth0")

    def attempt(self, script: str) -> subprocess.CompletedProcess[str]:
        command = ["bash", "-ec", script]
        return subprocess.run(command, cwd=self.dir, env=self.env, capture_output=True, text=True, timeout=180)

    def run(self, script: str) -> str:
        done = self.attempt(script)
        if done.returncode:
            raise Failed(f"{script}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
        return done.stdout

    def write(self, name: str, text: str) -> None:
        (self.dir / name).write_text(text)

    def blocks(self, guide: str, language: str) -> list[str]:
        """The code blocks of a guide, with the paths of this lab."""
        text = (ROOT / f"docs/guides/{guide}.md").read_text().replace("\\\n", "")
        text = re.sub("/usr/share/holdfast|/etc/holdfast|/etc/haproxy|/var/lib/postgresql/15", str(self.dir), text)
        return re.findall(rf"^```{language}\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)

    def start(self, name: str, command: str = "") -> None:
        """Starts a process, by default with its previous command."""
        self.commands[name] = command or self.commands[name]
        words = ["nsenter", f"--net=/run/netns/{name[:2]}", *shlex.split(self.commands[name])]
        with open(self.dir / f"{name}.log", "a") as log:
            self.processes[name] = subprocess.Popen(
                words, cwd=self.dir, env=self.env, stdout=log, stderr=log, start_new_session=True
            )

    def kill(self, prefix: str) -> None:
        """Kills the processes whose names begin so, with their descendants."""
        victims = [self.processes.pop(name) for name in list(self.processes) if name.startswith(prefix)]
        for sent in (signal.SIGSTOP, signal.SIGKILL):
            for pid in [pid for victim in victims for pid in descendants(victim.pid)]:
                with suppress(ProcessLookupError):
                    os.kill(pid, sent)
        for victim in victims:
            victim.wait()

    def cut(self, site: str) -> None:
        self.run(f"ip link set to-{site} nomaster")

    def crash(self, site: str) -> None:
        self.cut(site)
        self.kill(site)
        # Patroni detaches the servers that it starts. Only this lab's processes are in the namespace.
        self.attempt(f"kill -9 $(ip netns pids {site})")

    def repair(self) -> None:
        for site in AGENTS:
            self.run(f"ip link set to-{site} master lab")
        for name in self.commands.keys() - self.processes.keys():
            self.start(name)

    def hook(self, command: str, action: str, origin: str, target: str, epoch: int) -> subprocess.CompletedProcess[str]:
        """Calls a hook as an agent would."""
        return self.attempt(
            f"HOLDFAST_ACTION={action} HOLDFAST_EPOCH={epoch} HOLDFAST_FROM={origin} HOLDFAST_TO={target} "
            f"HOLDFAST_FROM_ADDRESSES={ENDPOINTS[origin]} HOLDFAST_TO_ADDRESSES={ENDPOINTS[target]} "
            f"HOLDFAST_TIMEOUT_MS=120000 {command}"
        )

    def start_agents(self, hooks: str, manifests: str) -> None:
        shutil.copy(os.environ["HOLDFAST_BIN"], self.dir / "holdfast")
        self.run("holdfast ca init --cluster lab --dir pki; holdfast secret new-key seal.key")
        tls = 'tls = {{ ca = "pki/ca.pem", cert = "pki/{0}.pem", key = "pki/{0}.key" }}\n'.format
        members = ", ".join(
            f'{{ name = "{site}", region = "{site}", peer = "{ip}:7443", api = "{ip}:7444" }}'
            for site, ip in AGENTS.items()
        )
        for site, ip in AGENTS.items():
            self.run(f"holdfast ca issue agent {site} --address {ip} --dir pki")
            self.write(
                f"{site}.toml",
                f'node = {{ name = "{site}", data_dir = "agent-{site}" }}\n'
                f'listen = {{ peer = "{ip}:7443", api = "{ip}:7444", dns = ["{ip}:53"], http = "{ip}:7480" }}\n'
                f'cluster = {{ id = "lab", members = [{members}] }}\n'
                f'secrets = {{ keys = ["file:seal.key"] }}\n{tls(site)}{hooks}',
            )
            self.start(f"{site}-agent", f"holdfast agent --config {site}.toml")
        for kind, name in [("user", "operator"), ("workload", "eu-1"), ("workload", "us-1")]:
            self.run(f"holdfast ca issue {kind} {name} --dir pki; chown postgres pki pki/{name}.*")
            self.write(f"{name}.toml", f"endpoints = {[f'{ip}:7444' for ip in reversed(AGENTS.values())]}\n{tls(name)}")
        self.env["HOLDFAST_CONTEXT"] = "operator.toml"
        self.write(
            "db.yaml",
            "apiVersion: holdfast/v1\nkind: Zone\nmetadata: { name: example.test }\n"
            f"spec: {{ name_servers: [{{ name: ns.example.test, addresses: [{AGENTS['ap']}] }}] }}\n---\n{manifests}",
        )
        until("the manifests to be accepted", lambda: self.run("holdfast apply -f db.yaml --yes"), 60)

    def is_settled(self) -> bool:
        """All agents are ready, both endpoints are up, and the standby may be promoted."""
        status = self.run("holdfast status")
        if not re.search(r"^db .* 2/2 ", status, re.MULTILINE) or "DOWN" in status or "not rejoined" in status:
            raise Failed(status)
        for ip in AGENTS.values():
            self.run(f"curl --fail --max-time 2 http://{ip}:7480/readyz")
        return True


@contextmanager
def new_lab() -> Iterator[Lab]:
    """A lab whose directory is kept after a failure."""
    lab = Lab()
    try:
        yield lab
    except BaseException:
        print(lab.attempt("tail -n 6 *.log; holdfast status; holdfast events | tee events.txt | tail -n 30").stdout)
        print(f"logs and data are in {lab.dir}")
        raise
    finally:
        for site in AGENTS:
            lab.crash(site)
            lab.run(f"ip link del to-{site}; ip netns del {site}")
        lab.run("ip link del lab")
    shutil.rmtree(lab.dir)


def run_tests(*tests: Callable[[Lab], None]) -> None:
    """Runs each test in a new lab. Arguments of the script select tests by a part of their name."""
    isolate()
    chosen = [test for test in tests if any(word in test.__name__ for word in sys.argv[1:] or [""])]
    assert chosen, "no test has such a name"
    for test in chosen:
        begun = time.monotonic()
        with new_lab() as lab:
            test(lab)
        print(f"ok {test.__name__} ({time.monotonic() - begun:.0f} s)")
