"""watcher.py AGENT...: keeps the served address of each service in the file served/SERVICE.

It reconnects and resumes with the manual's `Circuit`, which is in circuit.py in the working directory.
"""

import runpy
import sys
import threading
from pathlib import Path
from typing import Any

import grpc  # type: ignore[import-untyped]

example = runpy.run_path("circuit.py")
Circuit: Any = example["Circuit"]
epochs: dict[str, int] = {}


class Watcher(Circuit):  # type: ignore[misc]
    def _take(self, message: Any) -> None:
        super()._take(message)
        status = message.service.status
        if message.kind == example["registry"].WATCH_KIND_RESET:
            epochs.clear()
        elif message.service_id and status.epoch > epochs.get(message.service_id, -1):
            epochs[message.service_id] = status.epoch
            draft = Path("served/.draft")
            draft.write_text(" ".join(endpoint.ip for endpoint in status.selection.served))
            draft.rename(f"served/{message.service_id}")


files = [Path(name).read_bytes() for name in ("ca.pem", "edge.key", "edge.pem")]
Watcher(None, sys.argv[1:], grpc.ssl_channel_credentials(*files))
threading.Event().wait()
