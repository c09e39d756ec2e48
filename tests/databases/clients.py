"""Clients that write continuously, and the checks of what they were promised."""

import itertools
import socket
import struct
import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from typing import NamedTuple

from lab import AGENTS, ENDPOINTS, MEMBERS, Failed, enter, until

TIMELINE = "substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)"
SITES = {address: name[:2] for name, address in (ENDPOINTS | MEMBERS).items()}


class Connection:
    """PostgreSQL's simple query protocol with trust authentication. It never cancels a commit."""

    def __init__(self, address: str, timeout: float, user: str = "app") -> None:
        self.socket = socket.create_connection((address, 5432), 0.25)
        self.socket.settimeout(timeout)
        self.reader = self.socket.makefile("rb")
        self.exchange(b"", f"\0\3\0\0user\0{user}\0database\0postgres\0\0".encode())

    def close(self) -> None:
        self.reader.close()
        self.socket.close()

    def query(self, statement: str) -> list[str]:
        """The rows of a result with one column."""
        return self.exchange(b"Q", statement.encode() + b"\0")

    def exchange(self, kind: bytes, body: bytes) -> list[str]:
        self.socket.sendall(kind + struct.pack("!I", len(body) + 4) + body)
        rows = []
        while len(header := self.reader.read(5)) == 5:
            kind, length = struct.unpack("!cI", header)
            body = self.reader.read(length - 4)
            if kind == b"D":
                rows.append(body[6:].decode())
            elif kind == b"E":
                raise Failed(body.replace(b"\0", b" ").decode())
            elif kind == b"Z":
                return rows
        raise Failed("the server closed the connection")


def sql(server: str, statement: str, timeout: float = 30) -> list[str]:
    """Runs a statement at a site's endpoint, or at a Patroni member."""
    with closing(Connection((ENDPOINTS | MEMBERS)[server], timeout, "postgres")) as connection:
        return connection.query(statement)


def resolve() -> str:
    """The address of db.svc.example.com, from the first agent that has one."""
    query = struct.pack("!6H", 1, 0, 1, 0, 0, 0) + b"\2db\3svc\7example\3com\0\0\1\0\1"
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.settimeout(0.1)
        for agent in AGENTS.values():
            udp.sendto(query, (agent, 53))
        for _ in AGENTS:
            reply = udp.recv(512)
            if struct.unpack("!3H", reply[6:12]) == (1, 0, 0):
                return socket.inet_ntoa(reply[-4:])
    raise Failed("DNS has no address")


class Commit(NamedTuple):
    executed: float
    acknowledged: float
    site: str
    timeline: int
    key: int
    durable: bool


class Clients:
    """One client finds the writer. With `witnesses`, another in each site ignores DNS and writes to its own site.

    Witnesses commit locally, because synchronous replication would hide a second writer.
    """

    def __init__(self, find: Callable[[], str] = resolve, witnesses: bool = True) -> None:
        self.commits: list[Commit] = []
        self.keys = itertools.count()
        self.done = threading.Event()
        self.threads = [threading.Thread(target=self.write, args=(find, True), daemon=True)]
        if witnesses:
            self.threads += [threading.Thread(target=self.witness, args=(site,), daemon=True) for site in ENDPOINTS]
        for thread in self.threads:
            thread.start()

    def witness(self, site: str) -> None:
        enter(site)
        self.write(lambda: ENDPOINTS[site], False)

    def write(self, find: Callable[[], str], durable: bool) -> None:
        while not self.done.wait(0.05 if durable else 0.2):
            with suppress(Failed, OSError), closing(Connection(address := find(), 2)) as connection:
                connection.query(f"set synchronous_commit = {'on' if durable else 'local'}")
                while not self.done.is_set():
                    if not durable and connection.query("select pg_is_in_recovery()") == ["t"]:
                        break
                    key = next(self.keys)
                    returned = f"extract(epoch from clock_timestamp()) || ' ' || {TIMELINE}"
                    at, timeline = connection.query(f"insert into t values ({key}) returning {returned}")[0].split()
                    self.commits.append(Commit(float(at), time.time(), SITES[address], int(timeline, 16), key, durable))
                    time.sleep(0.02 if durable else 0.05)

    def await_commit(self, site: str | None = None) -> Commit:
        """Waits for a new durable commit, in one site or in any."""
        begun, seen = time.time(), len(self.commits)

        def found() -> Commit | None:
            new = (commit for commit in self.commits[seen:] if commit.durable and commit.executed > begun)
            return next((commit for commit in new if site in (None, commit.site)), None)

        return until(f"a commit in {site or 'any site'}", found, 150)

    def discard_local_commits(self, site: str, begin: float, end: float) -> int:
        """Forgets what a site's witness wrote in a period, and returns the number of commits."""
        local = [commit for commit in self.commits if commit.site == site and not commit.durable]
        discarded = [commit for commit in local if begin <= commit.executed <= end]
        for commit in discarded:
            self.commits.remove(commit)
        return len(discarded)

    def longest_gap(self, since: Commit) -> float:
        times = [commit.acknowledged for commit in self.commits if commit.durable and commit >= since]
        return max(later - earlier for earlier, later in itertools.pairwise(times))

    def check_one_writer(self) -> None:
        """Writes may pass to the other site only with a promotion. Both sites have the clock of one kernel."""
        assert all(thread.is_alive() for thread in self.threads), "a client has died"
        for earlier, later in itertools.pairwise(sorted(self.commits)):
            assert later.site == earlier.site or later.timeline > earlier.timeline, f"two writers: {earlier}, {later}"

    def check(self, server: str) -> int:
        """Also checks that a server has every acknowledged commit, and returns their number."""
        self.check_one_writer()
        promised = {commit.key for commit in self.commits if commit.durable}
        lost = promised - set(map(int, until("the rows", lambda: sql(server, "select key from t"))))
        assert not lost, f"{len(lost)} acknowledged commits are lost, the first with the key {min(lost)}"
        return len(promised)

    def stop(self) -> None:
        self.done.set()
        for thread in self.threads:
            thread.join()
