"""Measures the calls without options beside the named methods, and lists the figures that miss a floor.

    python bench/peers/default_speeds.py ROWS.npy [--metric l2]

The last 3,000 rows are the queries. Everything runs on one thread. The figures without a floor are for a comparison with
another version. It exits with 1 if a floor is missed.
"""

import argparse
import sys
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import numpy as np
import tensorchain as tc
from conflict_speeds import Figure, report, seconds
from holders import Floats

QUERIES = 3_000
UNLIKE_QUERIES = 400
K = 10
RECALL = 0.95


def clustering(rows: Floats, k: int) -> Iterator[Figure]:
    times, inertias = {}, {}
    for method in ("default", "local", "lloyd"):
        start = time.process_time()
        inertias[method] = tc.kmeans(rows, k, method=None if method == "default" else method, threads=1).inertia
        times[method] = time.process_time() - start
    name = f"k = {k}: {times['default']:.2f} s, over the faster of {times['local']:.2f} and {times['lloyd']:.2f} s"
    yield Figure(name, times["default"] / min(times["local"], times["lloyd"]), most=1.3)
    yield Figure("its inertia, over Lloyd's", inertias["default"] / inertias["lloyd"], most=1.01)


def unlike(queries: Floats) -> dict[str, Floats]:
    a, b, c = np.split(queries[: 3 * UNLIKE_QUERIES], 3)
    mean = queries.mean(axis=0)
    random = np.random.default_rng(0)
    noise = random.normal(mean, queries.std(axis=0), a.shape).astype(np.float32)
    means = random.choice(queries, (UNLIKE_QUERIES, 5)).mean(axis=1)
    return {"a - b + c": a - b + c, "noise": noise, "negatives": 2 * mean - a, "means of five": means}


def searching(rows: Floats, queries: Floats, metric: str, method: str) -> Iterator[Figure]:
    index = tc.Index(rows.shape[1])
    index.add(rows)
    index.train(metric, method=method, fast_build=method == "graph", threads=1)
    search = partial(index.search, k=K, metric=metric, threads=1)
    ordinary = seconds(partial(search, queries, recall=RECALL), runs=3)
    yield Figure(f"{method}: µs for an ordinary query", 1e6 * ordinary / len(queries))

    for name, group in unlike(queries).items():
        found = index.search(group, K, metric, recall=RECALL, threads=1)
        last = search(group)[1][:, -1:]
        recall = np.mean(found[1] <= last if metric == "l2" else found[1] >= last)
        yield Figure(f"{method}: points of recall below the stated one for {name}", 100 * float(found.recall - recall), least=-100, most=3)


def figures(table: Floats, metric: str) -> Iterator[Figure]:
    rows, queries = table[:-QUERIES], table[-QUERIES:]
    for method in ("graph", "lists"):
        yield from searching(rows, queries, metric, method)
    for k in (150, 1_000):
        yield from clustering(rows, k)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("file", type=Path, metavar="ROWS.npy")
    parser.add_argument("--metric", default="cosine", choices=("cosine", "l2"))
    arguments = parser.parse_args()

    return report(figures(np.load(arguments.file).astype(np.float32, copy=False), arguments.metric))


if __name__ == "__main__":
    sys.exit(main())
