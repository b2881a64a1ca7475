"""Runs one peer on one job of `tensor-bench scoreboard --large` or `gpu-jobs`, which measures this process.

The arguments are the peer's package and the job's folder. bench/src/suites/large/protocol.rs describes the messages.
"""

import ctypes
import importlib.metadata
import json
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any


class Harness:
    """The connection to the parent process."""

    def __init__(self) -> None:
        # Native libraries print to stdout too, so the messages get a descriptor of their own.
        self.messages = os.fdopen(os.dup(sys.stdout.fileno()), "w")
        os.dup2(sys.stderr.fileno(), sys.stdout.fileno())

    def send(self, event: str, **fields: str) -> None:
        """Sends a message, and waits until the harness has read its clocks."""
        print(json.dumps({"event": event, **fields}), file=self.messages, flush=True)
        if not sys.stdin.readline():
            sys.exit("tensor-bench has ended")


@contextmanager
def compilations(harness: Harness) -> Iterator[list[Any]]:
    """Collects what Numba compiles, and cancels the measurement as soon as it begins to."""
    compiled: list[Any] = []
    if "numba" not in sys.modules:
        yield compiled
        return

    from numba.core.event import Listener, install_listener

    class CancelOnCompile(Listener):
        def on_start(self, event: Any) -> None:
            if not compiled:
                harness.send("compiling")
            compiled.append(event)

        def on_end(self, event: Any) -> None:
            pass

    with install_listener("numba:compile", CancelOnCompile()):
        yield compiled


def release_freed_memory() -> None:
    """Otherwise the peer could reuse what its preparation has freed, and would seem to need less."""
    libc = ctypes.CDLL(None)
    if hasattr(libc, "malloc_trim"):
        libc.malloc_trim(0)


def run(harness: Harness, package: str, folder: Path) -> None:
    # Imported here, so that a Python without NumPy is reported like any other missing package.
    from gpu_peers import GPU_PEERS, NoDevice
    from large_peers import PEERS, Job

    version = importlib.metadata.version(package)
    job = Job(folder, **json.loads((folder / "job.json").read_text()))
    try:
        prepared = (PEERS | GPU_PEERS)[job.task["kind"], package](job)
    except NoDevice as error:
        harness.send("skipped", reason=str(error))
        return

    # A large input can reach code that the warm-up did not. That call then serves as the warm-up.
    for _ in range(2):
        release_freed_memory()
        with compilations(harness) as compiled:
            harness.send("ready", version=version, settings=prepared.settings)
            result = prepared.run()
        if not compiled:
            harness.send("done")
            prepared.save(result)
            return
        del result
    sys.exit("Numba compiles in every call")


def main() -> None:
    package, folder = sys.argv[1:]
    harness = Harness()
    try:
        run(harness, package, Path(folder))
    except ModuleNotFoundError as error:
        harness.send("skipped", reason=f"{error.name} is not installed")


if __name__ == "__main__":
    main()
