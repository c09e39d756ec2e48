#!/usr/bin/env python3
"""Counts an agent's system calls for each DNS query, probe and write, and fails 10% above a budget.

HOLDFAST_BIN names the binary, which should be optimised. All traffic stays on loopback. Only calls
that do I/O count, because waits and wake-ups depend on scheduling. Periodic work adds to some
samples and a regression adds to all, so the cheapest sample decides.
"""

import contextlib
import itertools
import os
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

from memory import Agent, document, zone

BUDGETS = {"write": 153, "DNS query": 2.05, "probe": 6.66}
MAX_SAMPLES = 30
QUERIES = 500
PROBED_SERVICES = 100
# A query for the IPv4 addresses of ns.memory.test.
QUERY = b"\0\x01\0\0\0\x01\0\0\0\0\0\0\x02ns\x06memory\x04test\0\0\x01\0\x01"
# The first line of a call in strace's output, unless it is a wait or a wake-up.
IO_CALL = re.compile(r"^\d+ +(?!epoll_p?wait|p?poll|mmap)\w+\((?!\d+<anon_inode:\[eventfd)", re.MULTILINE)
# Performs some operations, and returns their number.
Workload = Callable[[], int]


class TracedAgent(Agent):
    def start(self) -> None:
        strace = ["strace", "-Dfy", "--seccomp-bpf", "--trace=%network,%file,%desc", "--output=calls"]
        command = [*strace, str(self.binary), "agent", "--config", "agent.toml"]
        with open("agent.log", "a") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)

    def apply(self, documents: list[str]) -> None:
        Path("manifest.yaml").write_text("\n---\n".join(documents))
        self.run("apply -f manifest.yaml")


def service(name: str, address: str, check: dict[str, str]) -> str:
    pools = [{"name": "main", "endpoints": [{"name": "web", "address": address}]}]
    return document("Service", name, {"dns": {"name": f"{name}.memory.test"}, "pools": pools, "checks": [check]})


def writes(agent: TracedAgent) -> Workload:
    numbers = itertools.count()

    def run() -> int:
        check = {"name": "alive", "type": "heartbeat", "ttl": "1h"}
        agent.apply([service(f"w{next(numbers)}", "127.0.0.1:80", check)])
        # The audit record and the last-known-good file follow the response.
        time.sleep(0.3)
        return 1

    return run


def queries(agent: TracedAgent) -> Workload:
    host, port = agent.listen["dns"].split(":")

    def run() -> int:
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.settimeout(30)
            client.connect((host, int(port)))
            for _ in range(QUERIES):
                client.send(QUERY)
                if client.recv(512)[7] == 0:
                    sys.exit("the DNS response has no address")
        return QUERIES

    return run


def probes(agent: TracedAgent) -> Workload:
    listener = socket.create_server(("127.0.0.1", 0))
    served = 0

    def serve() -> None:
        nonlocal served
        while True:
            with contextlib.suppress(OSError), listener.accept()[0] as connection:
                connection.recv(4096)
                connection.sendall(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
                served += 1

    def run() -> int:
        before = served
        time.sleep(3)
        return served - before

    threading.Thread(target=serve, daemon=True).start()
    address = f"127.0.0.1:{listener.getsockname()[1]}"
    check = {"name": "web", "type": "http", "interval": "1s", "timeout": "900ms"}
    agent.apply([service(f"p{n}", address, {**check, "path": f"/{n}"}) for n in range(PROBED_SERVICES)])
    return run


def sample(workload: Workload) -> float:
    with open("calls") as trace:
        trace.seek(0, os.SEEK_END)
        operations = workload()
        calls = len(IO_CALL.findall(trace.read()))
    if not 0 < operations <= calls:
        sys.exit(f"cannot measure: {calls} system calls were traced for {operations} operations")
    return calls / operations


def fits_budget(name: str, workload: Workload) -> bool:
    for _ in range(MAX_SAMPLES):
        calls = sample(workload)
        print(f"{name}: {calls:.2f} system calls, budget {BUDGETS[name]}", flush=True)
        if calls <= BUDGETS[name] * 1.1:
            return True
    return False


def main() -> None:
    if "HOLDFAST_BIN" not in os.environ:
        sys.exit("set HOLDFAST_BIN to the binary that deploy/build prints")
    binary = Path(os.environ["HOLDFAST_BIN"]).resolve()
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), contextlib.ExitStack() as stack:
        agent = TracedAgent(binary)
        stack.callback(agent.stop)
        agent.await_records(1)
        agent.apply([zone()])
        workloads = {"write": writes, "DNS query": queries, "probe": probes}
        failures = [name for name, prepare in workloads.items() if not fits_budget(name, prepare(agent))]
    if failures:
        sys.exit(f"over 10% above the budget: {', '.join(failures)}; if that is intended, change BUDGETS")


if __name__ == "__main__":
    main()
