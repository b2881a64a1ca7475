"""Measures vector search and import against PostgreSQL with pgvector, and the cost of the vector index.

    pip install numpy 'psycopg[binary]'
    python bench/peers/vectors.py embeddings.npy --tensorchain target/release/tensorchain --postgres ~/pg/bin

docs/internals/benchmarking.md describes the method. A wrong result ends the run with exit code 1; a missed floor does not.
"""

import argparse
import base64
import json
import os
import shutil
import signal
import statistics
import struct
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import psycopg
from psycopg import sql
from servers import BenchError, Node, environment, node, postgres, run

K = 10
ROUNDS = 3
PREFIX = "42/"
"""One key in a hundred has it."""
TIE = 1e-4
"""Cosines this close may swap places, because the ledger stores 16-bit components and pgvector sums in f32."""
LARGE_VALUE_BYTES = 1_000_000

Search = Callable[[np.ndarray], Any]


@dataclass
class Report:
    """Prints each figure as soon as it is measured."""

    figures: dict[str, Any] = field(default_factory=dict)

    def add(self, name: str, value: float, detail: str, floor: str, is_met: bool) -> None:
        self.figures[name] = {"value": value, "detail": detail, "floor": floor, "met": is_met}
        print(f"{name}: {value:.2f} (floor: {floor}; {'met' if is_met else 'MISSED'})\n    {detail}", flush=True)


def load(path: Path, count: int, queries: int) -> tuple[np.ndarray, np.ndarray, str]:
    """The rows, the queries, and where the rows come from. The queries are real rows that are not stored."""
    real = np.load(path).astype(np.float32)
    if real.ndim != 2 or len(real) < queries + 2 or not np.isfinite(real).all():
        raise BenchError(f"{path}: expected a matrix of finite numbers with at least {queries + 2} rows")
    random = np.random.default_rng(1)
    held_out = random.choice(len(real), queries, replace=False)
    stored = np.delete(real, held_out, axis=0)[:count]
    missing = count - len(stored)
    first, second = random.integers(len(stored), size=(2, missing))
    weight = random.uniform(0.2, 0.8, (missing, 1)).astype(np.float32)
    rows = np.concatenate([stored, weight * stored[first] + (1 - weight) * stored[second]])
    origin = f"{count:,} x {real.shape[1]}: {len(stored):,} rows of {path.name}"
    return (rows, real[held_out], origin + (f" and {missing:,} seeded mixtures of two of them" if missing else ""))


def key(row: int) -> str:
    """The keys with one prefix are spread evenly over the order of writing."""
    return f"{row % 100:02}/{row}"


def encoded(vector: np.ndarray) -> str:
    return base64.b64encode(vector.astype("<f4").tobytes()).decode()


def seconds(work: Callable[[], object]) -> float:
    start = time.perf_counter()
    work()
    return time.perf_counter() - start


def children_cpu_seconds() -> float:
    """Of the child processes that have ended."""
    times = os.times()
    return times.children_user + times.children_system


def process_cpu_seconds(pid: int) -> float:
    user, system = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def wall_and_cpu(work: Callable[[], object], cpu_seconds: Callable[[], float]) -> tuple[float, float]:
    start = cpu_seconds()
    wall = seconds(work)
    # A short run may take less than one tick of the clock.
    return wall, max(cpu_seconds() - start, 1 / os.sysconf("SC_CLK_TCK"))


def median_ms(searches: list[Search], queries: np.ndarray) -> list[float]:
    """The median latency of each search. They take turns, so that a disturbance affects all alike."""
    samples: list[list[float]] = [[] for _ in searches]
    for _ in range(ROUNDS):
        for search, times in zip(searches, samples, strict=True):
            search(queries[0])
            times.extend(seconds(partial(search, query)) for query in queries)
    return [1e3 * statistics.median(times) for times in samples]


def write_copy_file(path: Path, rows: np.ndarray) -> None:
    """Keys and vectors in the binary format of COPY."""
    dim = rows.shape[1]
    with path.open("wb") as file:
        file.write(b"PGCOPY\n\xff\r\n\0" + struct.pack(">ii", 0, 0))
        for number, row in enumerate(rows.astype(">f4")):
            name = key(number).encode()
            file.write(struct.pack(">hi", 2, len(name)) + name + struct.pack(">ihh", 4 + 4 * dim, dim, 0))
            file.write(row.tobytes())
        file.write(struct.pack(">h", -1))
    path.chmod(0o644)


def measure_import(report: Report, program: Path, folder: Path, rows: np.ndarray, pg: psycopg.Connection) -> None:
    """Leaves the rows in the table `items`."""
    copy_file, chain, dim = folder / "rows.copy", folder / "directory", rows.shape[1]
    write_copy_file(copy_file, rows)
    copy = sql.SQL("COPY items FROM {} (FORMAT binary)").format(str(copy_file))
    on_directory: list[str | Path] = [program, "-q", "--data-dir", chain]
    ours, theirs = [], []
    for _ in range(ROUNDS):
        run([*on_directory, "init", "--dim", str(dim), "--preset", "dense"], env=environment())
        command = [*on_directory, "import", folder / "rows.npz", "--column", "vector", "--key-column", "key"]
        ours.append(wall_and_cpu(partial(run, command, env=environment()), children_cpu_seconds))
        run([*on_directory, "get", key(len(rows) - 1)], env=environment())
        shutil.rmtree(chain)
        pg.execute(f"DROP TABLE IF EXISTS items; CREATE TABLE items (key text, vector vector({dim}))")
        theirs.append(wall_and_cpu(partial(pg.execute, copy), partial(process_cpu_seconds, pg.info.backend_pid)))
        pg.execute("CHECKPOINT")
    pg.execute("VACUUM (FREEZE, ANALYZE) items")
    pg.execute("CHECKPOINT")
    figures = [("import into a directory, speed relative to COPY", 0.25), ("that import in CPU time", 0.55)]
    for at, (name, floor) in enumerate(figures):
        own, other = (statistics.median(times[at] for times in runs) for runs in (ours, theirs))
        report.add(name, other / own, f"{own:.2f} s against {other:.2f} s", str(floor), other >= floor * own)


def nearest(server: Node, prefix: str, query: np.ndarray) -> list[str]:
    response = server.request("POST", "/v1/nearest", {"vector": encoded(query), "k": K, "prefix": prefix})
    return [result["key"] for result in response["results"]]


def scan(pg: psycopg.Connection, prefix: str, query: np.ndarray) -> list[str]:
    where = f"WHERE key LIKE '{prefix}%%'" if prefix else ""
    statement = f"SELECT key FROM items {where} ORDER BY vector <=> %s::vector LIMIT {K}"
    return [name for (name,) in pg.execute(statement, [json.dumps(query.tolist())], prepare=True)]


def compare(ours: Search, theirs: Search, rows: np.ndarray, queries: np.ndarray) -> str:
    """Fails unless both return the same keys in the same order, ties aside."""

    def cosines(keys: list[str], query: np.ndarray) -> np.ndarray:
        found: np.ndarray = rows[[int(name.split("/")[1]) for name in keys]].astype(np.float64)
        return found @ query / np.linalg.norm(found, axis=1) / np.linalg.norm(query)

    identical = 0
    for query in queries:
        got, expected = ours(query), theirs(query)
        identical += got == expected
        if len(set(got)) != len(expected) or np.abs(cosines(got, query) - cosines(expected, query)).max() > TIE:
            raise BenchError(f"nearest returned {got}, and pgvector {expected}")
    return f"{identical} of {len(queries)} results identical to pgvector's, any others within {TIE} in cosine"


def measure_nearest(
    report: Report, server: Node, pg: psycopg.Connection, rows: np.ndarray, queries: np.ndarray
) -> None:
    everything, some, theirs = (partial(nearest, server, ""), partial(nearest, server, PREFIX), partial(scan, pg, ""))
    agreement = compare(everything, theirs, rows, queries)
    prefix_agreement = compare(some, partial(scan, pg, PREFIX), rows, queries)

    all_ms, prefix_ms, scan_ms = median_ms([everything, some, theirs], queries)
    detail = f"{all_ms:.2f} ms against {scan_ms:.2f} ms; {agreement}"
    report.add("nearest over HTTP, speed relative to pgvector", scan_ms / all_ms, detail, "5", scan_ms >= 5 * all_ms)
    detail = f"{prefix_ms:.2f} ms; {prefix_agreement}"
    ratio = all_ms / prefix_ms
    report.add("nearest with a 1 % prefix, speed relative to none", ratio, detail, "1", ratio >= 1)


def memory_after_restart(server: Node, queries: np.ndarray) -> int:
    server.restart()
    for query in queries:
        nearest(server, "", query)
    return server.anonymous_bytes()


def memory_without_vectors(program: Path, folder: Path, rows: np.ndarray, queries: np.ndarray) -> int:
    """Of a node with the same keys, and plain values of two bytes a component."""
    with node(program, folder / "plain", rows.shape[1]) as server:
        value, step = ("v" * 2 * rows.shape[1], max(1, min(500, 200_000 // rows.shape[1])))
        for start in range(0, len(rows), step):
            numbers = range(start, min(start + step, len(rows)))
            puts = [{"op": "put", "key": key(number), "value": {"text": value}} for number in numbers]
            server.request("POST", "/v1/batch", {"ops": puts})
        return memory_after_restart(server, queries)


def measure_search(
    report: Report, program: Path, folder: Path, rows: np.ndarray, queries: np.ndarray, pg: psycopg.Connection
) -> None:
    with node(program, folder / "vectors", rows.shape[1]) as server:
        empty = server.anonymous_bytes()
        server.command("import", folder / "rows.npz", "--column", "vector", "--key-column", "key")
        measure_nearest(report, server, pg, rows, queries)
        after_import = server.anonymous_bytes()
        restarted = memory_after_restart(server, queries)
    plain = memory_without_vectors(program, folder, rows, queries)
    sizes = {"restarted": restarted, "with plain values": plain, "before the restart": after_import, "empty": empty}
    detail = "anonymous RSS of the node: " + ", ".join(f"{size / 2**20:.0f} MiB {of}" for of, size in sizes.items())
    each = (restarted - plain) / rows.size
    report.add("memory of the index, bytes a component", each, detail, "at most 3.5", each <= 3.5)


def similar(server: Node, query: np.ndarray) -> list[int]:
    response = server.request("POST", "/v1/similar", {"vector": encoded(query), "k": K})
    return [block["height"] for block in response["blocks"]]


def add_blocks(server: Node, deltas: np.ndarray, value: str) -> None:
    """One block for each delta. Checks that the last one is found by its own delta."""
    for delta in deltas:
        body = {"ops": [{"op": "put", "key": "key", "value": {"text": value}}], "embedding": encoded(delta)}
        height = server.request("POST", "/v1/batch", body)["height"]
    if height not in similar(server, deltas[-1]):
        raise BenchError(f"similar does not find block {height} by its own delta")


def measure_similar(
    report: Report, program: Path, folder: Path, rows: np.ndarray, queries: np.ndarray, blocks: int
) -> None:
    few, dim = blocks // 5, rows.shape[1]
    with node(program, folder / "small", dim) as small:
        with node(program, folder / "large", dim) as large:
            random = np.random.default_rng(2).bytes(LARGE_VALUE_BYTES * 3 // 4)
            add_blocks(large, rows[:few], base64.b64encode(random).decode())
            add_blocks(small, rows[:few], "value")
            if any(similar(small, query) != similar(large, query) for query in queries):
                raise BenchError("the result of similar depends on the size of the values")
            small_ms, large_ms = median_ms([partial(similar, small), partial(similar, large)], queries)
        detail = f"{large_ms:.2f} ms against {small_ms:.2f} ms, at {few:,} blocks"
        ratio = large_ms / small_ms
        report.add("similar with 1 MB values, time relative to 5 B", ratio, detail, "at most 1.25", ratio <= 1.25)
        add_blocks(small, rows[few:blocks], "value")
        (short_ms,) = median_ms([partial(similar, small)], queries)
        add_blocks(small, rows[blocks : 10 * blocks], "value")
        (long_ms,) = median_ms([partial(similar, small)], queries)
    detail = f"{long_ms:.2f} ms at {10 * blocks:,} blocks against {short_ms:.2f} ms at {blocks:,}"
    ratio = long_ms / short_ms
    report.add("similar at ten times the blocks, relative time", ratio, detail, "at most 10", ratio <= 10)


def measure(report: Report, args: argparse.Namespace, folder: Path) -> None:
    rows, queries, origin = load(args.embeddings, args.rows, args.queries)
    program = args.tensorchain.resolve(strict=True)
    folder.chmod(0o711)  # PostgreSQL may run as another user
    np.savez(folder / "rows.npz", vector=rows, key=np.array([key(row) for row in range(len(rows))]))
    with postgres(args.postgres.resolve(strict=True), folder / "postgres") as pg:
        ((version,),) = pg.execute("SELECT extversion FROM pg_extension WHERE extname = 'vector'")
        peer = f"PostgreSQL {pg.info.parameter_status('server_version')}, pgvector {version}"
        report.figures |= {"rows": origin, "peer": peer}
        print(f"rows: {origin}\npeer: {peer}", flush=True)
        measure_import(report, program, folder, rows, pg)
        measure_search(report, program, folder, rows, queries, pg)
    measure_similar(report, program, folder, rows, queries, args.blocks)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("embeddings", type=Path, help="a .npy file with one embedding in each row")
    parser.add_argument("--tensorchain", type=Path, required=True, help="the program, as a release build")
    parser.add_argument("--postgres", type=Path, required=True, help="the folder with initdb and postgres")
    parser.add_argument("--rows", type=int, default=200_000, help="a shorter file is extended by mixtures [200000]")
    parser.add_argument("--queries", type=int, default=20, help="rows that are held out as queries [20]")
    parser.add_argument("--blocks", type=int, default=1_000, help="the shorter chain for similar [1000]")
    parser.add_argument("--json", type=Path, help="also write the figures to this file")
    args = parser.parse_args()
    if args.queries < 1 or args.blocks < 10 or args.rows < 10 * args.blocks:
        parser.error("expected at least 1 query, 10 blocks, and ten times as many rows as blocks")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("interrupted"))  # unwinds, which stops the servers
    report = Report()
    try:
        with tempfile.TemporaryDirectory(prefix="tensor-bench-") as folder:
            measure(report, args, Path(folder))
    except (BenchError, OSError, ValueError, psycopg.Error) as error:
        sys.exit(f"error: {error}")
    finally:
        if args.json and report.figures:
            args.json.write_text(json.dumps(report.figures, indent=2) + "\n")


if __name__ == "__main__":
    main()
