"""Measures what many collections cost a node, and what a proof of an earlier state costs. It needs Linux.

    pip install numpy 'psycopg[binary]'
    python bench/peers/tenants.py --tensorchain target/release/tensorchain

It prints three ratios of the node's CPU time in all its threads. Lower is better, and 1 means no extra cost.
A wrong answer ends the run with exit code 1.
"""

import argparse
import base64
import ctypes
import http.client
import itertools
import json
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import closing
from pathlib import Path
from statistics import median
from typing import Any

import numpy as np
from servers import TIMEOUT_S, BenchError, Node, node

BATCH = 500
PROOF_DIM = 4
WRITES_BACK = 11
QUIET_S = 0.25
QUIET_SHARE = 0.05
"""A node is at rest once it has used less than this share of a core for QUIET_S."""

Document = dict[str, Any]


def expect(what: str, found: object, wanted: object) -> None:
    if found != wanted:
        raise BenchError(f"{what}: expected {wanted!r:.300}, but got {found!r:.300}")


def process_of(server: Node) -> subprocess.Popen[str]:
    if server.process is None:
        raise BenchError("the node is not running")
    return server.process


def cpu_seconds(server: Node) -> float:
    """The node's CPU time since its start, including that of threads which have ended."""
    clock = ctypes.c_int()
    if ctypes.CDLL(None).clock_getcpuclockid(process_of(server).pid, ctypes.byref(clock)) != 0:
        raise BenchError("the node's CPU clock cannot be read")
    return time.clock_gettime(clock.value)


def settle(server: Node) -> float:
    """Waits for the node's background work to end, and returns its CPU time at that moment."""
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        before = cpu_seconds(server)
        time.sleep(QUIET_S)
        if cpu_seconds(server) - before < QUIET_S * QUIET_SHARE:
            return before
    raise BenchError("the node did not come to rest")


def timed_get(server: Node, path: str) -> tuple[float, str]:
    """The CPU time of one request, and its body. An earlier request opens the connection, so that is not counted."""
    with closing(http.client.HTTPConnection(server.address, timeout=TIMEOUT_S)) as connection:
        connection.request("GET", "/livez")
        connection.getresponse().read()
        before = cpu_seconds(server)
        connection.request("GET", path)
        response = connection.getresponse()
        text = response.read().decode()
        taken = cpu_seconds(server) - before
    if response.status != 200:
        raise BenchError(f"GET {path} returned {response.status}: {text[:500]}")
    return taken, text


def kill(server: Node) -> None:
    process_of(server).kill()
    server.stop()


def tenant(number: int) -> str:
    return f"tenant-{number:05}"


def document(number: int, dim: int) -> Document:
    vector = np.random.default_rng(number).standard_normal(dim).astype("<f4")
    encoded = base64.b64encode(vector.tobytes()).decode()
    return {"vector": encoded, "text": f"document {number}", "metadata": {"group": number % 10}}


def documents(numbers: range, collections: int, dim: int) -> Iterator[tuple[str, Document]]:
    """Keys and documents, in equal runs for each collection."""
    for at, number in enumerate(numbers):
        yield f"_document:{tenant(at * collections // len(numbers))}/{number}", document(number, dim)


def write(server: Node, entries: Iterable[tuple[str, Document]]) -> None:
    operations = ({"op": "document", "key": key, "document": value} for key, value in entries)
    while batch := list(itertools.islice(operations, BATCH)):
        server.request("POST", "/v1/batch", {"ops": batch})


def check_list(listed: Any, counts: Counter[str]) -> None:
    expect("the collections", {entry["name"]: entry["documents"] for entry in listed["collections"]}, dict(counts))


def fill(server: Node, count: int, collections: int, dim: int) -> Counter[str]:
    """Creates and fills the collections, lists them once, and returns the number of documents in each."""
    for number in range(collections):
        server.request("PUT", f"/v1/collections/{tenant(number)}", {"dim": dim, "metric": "cosine"})
    write(server, documents(range(count), collections, dim))
    counts = Counter(tenant(at * collections // count) for at in range(count))
    check_list(server.request("GET", "/v1/collections"), counts)
    return counts


def measure_writes(server: Node, numbers: range, dim: int) -> float:
    """Writes to the first collection. The background work that follows is counted too."""
    entries = list(documents(numbers, 1, dim))
    before = settle(server)
    write(server, entries)
    return settle(server) - before


def measure_first_list(server: Node, counts: Counter[str], rounds: int) -> tuple[float, float]:
    """The medians of the first list and of the start before it. Each round starts from the files of the same kill."""
    kill(server)
    killed = server.folder.rename(server.folder.with_suffix(".killed"))
    lists, starts = [], []
    for _ in range(rounds):
        shutil.copytree(killed, server.folder)
        server.start()
        server.wait_for_leader()
        starts.append(settle(server))
        taken, text = timed_get(server, "/v1/collections")
        lists.append(taken)
        check_list(json.loads(text), counts)
        last = sum(counts.values()) - 1
        query = {"vectors": [server.request("GET", f"/v1/documents/{tenant(0)}/{last}")["vector"]], "k": 1}
        ((nearest,),) = server.request("POST", f"/v1/collections/{tenant(0)}/search", query)["results"]
        expect("the nearest document", nearest["text"], f"document {last}")
        kill(server)
        shutil.rmtree(server.folder)
    shutil.rmtree(killed)
    return median(lists), median(starts)


def measure_tenants(args: argparse.Namespace, folder: Path, collections: int) -> tuple[float, float, float]:
    """The CPU time of the writes, of the first list and of the start."""
    with node(args.tensorchain, folder, 2) as server:
        counts = fill(server, args.documents, collections, args.dim)
        written = measure_writes(server, range(args.documents, args.documents + args.more), args.dim)
        counts[tenant(0)] += args.more
        return written, *measure_first_list(server, counts, args.rounds)


def check_proof(server: Node, proof: str, keys: Path, wanted: tuple[str, int, str]) -> None:
    """Verifies a proof offline, and compares its key, its height and its document's text."""
    file = keys.with_name("document.tlog-proof")
    file.write_text(proof, encoding="utf-8")
    command: list[str | Path] = [server.program, "verify-proof", file, "--trust", keys, "--output", "json"]
    done = subprocess.run(command, env=server.env, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise BenchError(f"a proof is not valid: {done.stderr.strip()}")
    proven = json.loads(done.stdout)
    expect("the proof", (proven["key"], proven["block_height"], proven["document"]["text"]), wanted)


def measure_proofs(args: argparse.Namespace, folder: Path) -> tuple[float, float]:
    """The medians for an earlier state and for the tip. No state is proved twice as an earlier one."""
    with node(args.tensorchain, folder / "proofs", 2) as server:
        fill(server, args.proof_documents, 1, PROOF_DIM)
        keys = folder / "keys.txt"
        command: list[str | Path] = [server.program, "keys", "--endpoint", f"http://{server.address}"]
        keys.write_bytes(subprocess.run(command, env=server.env, stdout=subprocess.PIPE, check=True).stdout)

        def put(number: int, text: str) -> int:
            body = document(number, PROOF_DIM) | {"text": text}
            return int(server.request("PUT", f"/v1/documents/{tenant(0)}/{number}", body)["height"])

        random = np.random.default_rng(0)
        earlier: list[float] = []
        latest: list[float] = []
        for _ in range(args.rounds):
            proved, *others = random.choice(args.proof_documents, WRITES_BACK, replace=False).tolist()
            then = put(proved, "before")
            for number in others:
                put(number, "changed")
            tip = put(proved, "after")
            expect("the writes since the earlier state", tip - then, WRITES_BACK)
            # The first proof after a write may do work that all later ones share, so it counts for neither side.
            timed_get(server, f"/v1/audit/proof/_document:{tenant(0)}/{others[0]}")
            key = f"_document:{tenant(0)}/{proved}"
            for times, query, height, text in [(latest, "", tip, "after"), (earlier, f"?at={then}", then, "before")]:
                settle(server)
                taken, proof = timed_get(server, f"/v1/audit/proof/{key}{query}")
                times.append(taken)
                check_proof(server, proof, keys, (key, height, text))
        return median(earlier), median(latest)


def both(first: float, second: float) -> str:
    return " against ".join(f"{taken:.2f} s" if taken >= 1 else f"{taken * 1e3:.2f} ms" for taken in (first, second))


def show(what: str, first: float, second: float) -> None:
    print(f"{what}: {first / second:.2f} ({both(first, second)})", flush=True)


def measure(args: argparse.Namespace, folder: Path) -> None:
    many_writes, many_list, many_start = measure_tenants(args, folder / "many", args.collections)
    one_writes, one_list, one_start = measure_tenants(args, folder / "one", 1)
    sides = f"{args.collections:,} collections against one"
    show(f"writing {args.more:,} documents, {sides}", many_writes, one_writes)
    show(f"the first list after a kill, {sides}", many_list, one_list)
    print(f"  the start before it, which is not counted: {both(many_start, one_start)}", flush=True)
    what = f"a proof among {args.proof_documents:,} documents, {WRITES_BACK} writes back against the tip"
    show(what, *measure_proofs(args, folder))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tensorchain", type=Path, required=True, help="the program, as a release build")
    parser.add_argument("--collections", type=int, default=2_000, help="collections to compare with one [2000]")
    parser.add_argument("--documents", type=int, default=20_000, help="documents in all of them together [20000]")
    parser.add_argument("--more", type=int, default=10_000, help="documents whose writing is measured [10000]")
    parser.add_argument("--dim", type=int, default=384, help="the dimension of those documents [384]")
    parser.add_argument("--proof-documents", type=int, default=500_000, help="documents for the proofs [500000]")
    parser.add_argument("--rounds", type=int, default=5, help="restarts and proofs for each median [5]")
    args = parser.parse_args()
    if min(args.collections, args.more, args.rounds) < 1 or args.documents < args.collections:
        parser.error("all numbers must be positive, and each collection needs a document")
    if args.proof_documents < WRITES_BACK or not 8 <= args.dim <= 768:
        parser.error(f"--proof-documents must be at least {WRITES_BACK}, and --dim from 8 to 768")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("interrupted"))  # unwinds, which stops the nodes
    try:
        args.tensorchain = args.tensorchain.resolve(strict=True)
        with tempfile.TemporaryDirectory(prefix="tensor-bench-") as folder:
            measure(args, Path(folder))
    except (BenchError, OSError, ValueError, subprocess.SubprocessError) as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
