"""Measures the fast build of a graph, the size of its files and their mapping, and lists the figures that miss a floor.

    python bench/peers/index_speeds.py ROWS.npy

The last 1,000 rows are the queries, by cosine. Builds use all threads, and queries one. The floors of the sizes are for
768 columns, and that of the build rises at a million rows. It needs Linux, and exits with 1 if a floor is missed.
"""

import argparse
import multiprocessing
import re
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import tensorchain as tc
from conflict_speeds import Figure, report, seconds
from holders import Floats

QUERIES = 1_000
K = 10
# For each true recall, the most time that a query may take after a fast build, over that after insertion.
QUERY_FLOORS = {0.95: 1.2, 0.99: 1.35}
TARGETS = (0.85, 0.9, 0.93, 0.95, 0.97, 0.98, 0.99, 0.993, 0.996)
BYTE_FLOORS = {"float16": 3.9, "uint8": 3.0}


def built(rows: Floats, dtype: str, fast_build: bool) -> tuple[tc.Index, float]:
    index = tc.Index(rows.shape[1], dtype=dtype)
    index.add(rows)
    start = time.perf_counter()
    index.train(method="graph", fast_build=fast_build)
    return index, time.perf_counter() - start


def query_times(index: tc.Index, queries: Floats) -> dict[float, float]:
    """Seconds at each true recall of the floors that the graph reaches, between the two nearest measurements."""
    last_scores = index.search(queries, K)[1][:, -1:]
    recalls, times = [], []
    for target in TARGETS:

        def search(target: float = target) -> tc.ApproximateNeighbors:
            return index.search(queries, K, recall=target, threads=1)

        if not (found := search()).exact:
            recalls.append(np.mean(found[1] >= last_scores))
            times.append(seconds(search, runs=3) / len(queries))
    reached = [recall for recall in QUERY_FLOORS if recall <= max(recalls, default=0)]
    return {recall: float(np.interp(recall, recalls, times)) for recall in reached}


def fast_build(rows: Floats, queries: Floats, path: Path) -> Iterator[Figure]:
    """Also saves the inserted graph."""
    index, usual_seconds = built(rows, "float32", fast_build=False)
    usual = query_times(index, queries)
    index.save(path)
    del index

    index, fast_seconds = built(rows, "float32", fast_build=True)
    floor = 2.7 if len(rows) + QUERIES >= 1_000_000 else 1.6
    name = f"fast build: speed-up from {usual_seconds:.1f} to {fast_seconds:.1f} s"
    yield Figure(name, usual_seconds / fast_seconds, least=floor)

    fast = query_times(index, queries)
    for recall, usual_time in usual.items():
        name = f"its queries at {recall}: time over insertion's {1e6 * usual_time:.0f} µs"
        yield Figure(name, fast.get(recall, np.inf) / usual_time, most=QUERY_FLOORS[recall])


def private_bytes() -> int:
    return 1024 * int(re.findall(r"RssAnon:\s+(\d+)", Path("/proc/self/status").read_text())[0])


def serve(path: Path, queries: Floats, mapped: bool) -> tuple[float, int]:
    """In a new process: the seconds to the first answer, and the private memory after all answers."""
    tc.search(queries, queries[0], 1)
    before = private_bytes()
    start = time.perf_counter()
    index = tc.Index.open(path, mapped=mapped)
    index.search(queries[0], K, recall=0.95)
    first_answer = time.perf_counter() - start
    for query in queries:
        index.search(query, K, recall=0.95)
    return first_answer, private_bytes() - before


def mapping(path: Path, queries: Floats) -> Iterator[Figure]:
    with multiprocessing.get_context("spawn").Pool(1, maxtasksperchild=1) as pool:
        loaded, mapped = (min(pool.apply(serve, (path, queries, way)) for _ in range(3)) for way in (False, True))
    yield Figure("mapped: private memory, in % of the file", 100 * mapped[1] / path.stat().st_size, most=3)
    yield Figure(f"mapped: first answer over the {1e3 * loaded[0]:.0f} ms of loading", mapped[0] / loaded[0], most=0.15)


def sizes(rows: Floats, path: Path) -> Iterator[Figure]:
    in_bytes = np.round((rows - rows.min()) * (255 / np.ptp(rows)))
    for (dtype, floor), values in zip(BYTE_FLOORS.items(), (rows, in_bytes), strict=True):
        built(values, dtype, fast_build=True)[0].save(path)
        both = sum(file.stat().st_size for file in path.parent.iterdir())
        yield Figure(f"{dtype}: bytes a component in both files", both / rows.size, most=floor)


def figures(values: Floats) -> Iterator[Figure]:
    rows, queries = values[:-QUERIES], values[-QUERIES:]
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "rows.index")
        yield from fast_build(rows, queries, path)
        yield from mapping(path, queries)
        if rows.shape[1] >= 768:
            yield from sizes(rows, path)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("file", type=Path, metavar="ROWS.npy")
    arguments = parser.parse_args()
    tc.show_config()

    return report(figures(np.load(arguments.file).astype(np.float32, copy=False)))


if __name__ == "__main__":
    sys.exit(main())
