"""Times calls of growing size with `cpu`, `gpu` and `auto`, and lists those in which `auto` misses its floor.

    python bench/peers/device_speeds.py ROWS.npy

ROWS.npy has up to a million embeddings. Each device has a process of its own, which first runs every call once, so that
the GPU is open and measured. The figure is the median time of `auto` over that of the faster side. It needs a real GPU,
and exits with 1 if a floor is missed.
"""

import argparse
import multiprocessing
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import tensorchain as tc
from conflict_speeds import Figure, report
from holders import Floats

DEVICES = ("cpu", "gpu", "auto")
MAX_RATIO = 1.25
# A call is repeated this often, and for this many seconds.
MIN_RUNS = 3
MIN_SECONDS = 0.3


def calls(table: Floats) -> dict[str, Callable[..., Any]]:
    found: dict[str, Callable[..., Any]] = {}
    for rows, queries in (1_000, 100), (10_000, 1_000), (100_000, 100), (100_000, 10_000), (1_000_000, 1_000):
        found[f"{queries:,} queries in {rows:,} rows"] = partial(tc.search, table[:rows], table[-queries:])
    for rows in 300, 3_000, 10_000, 30_000, 100_000:
        found[f"neighbours of {rows:,} rows"] = partial(tc.search, table[:rows], k=15)
        found[f"pairs of {rows:,} rows"] = partial(tc.pairs, table[:rows], threshold=0.95)
    for rows, k in (3_000, 30), (30_000, 300), (100_000, 3_000):
        found[f"{k:,} groups of {rows:,} rows"] = partial(tc.kmeans, table[:rows], k, init=table[:k], max_iter=10)
    return found


def median_seconds(call: Callable[[], Any]) -> float:
    times: list[float] = []
    while len(times) < MIN_RUNS or sum(times) < MIN_SECONDS:
        start = time.perf_counter()
        call()
        times.append(time.perf_counter() - start)
    return statistics.median(times)


def times_on(device: str, path: Path) -> dict[str, float]:
    on_device = {name: partial(call, device=device) for name, call in calls(np.load(path)).items()}
    for call in on_device.values():
        call()
    return {name: median_seconds(call) for name, call in on_device.items()}


def figures(path: Path) -> Iterator[Figure]:
    with multiprocessing.get_context("spawn").Pool(1, maxtasksperchild=1) as pool:
        cpu, gpu, auto = (pool.apply(times_on, (device, path)) for device in DEVICES)
    for name, seconds in auto.items():
        sides = f"cpu {1e3 * cpu[name]:.3g} ms, gpu {1e3 * gpu[name]:.3g} ms"
        yield Figure(f"{name}: {sides}", seconds / min(cpu[name], gpu[name]), most=MAX_RATIO)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("file", type=Path, metavar="ROWS.npy")
    return report(figures(parser.parse_args().file))


if __name__ == "__main__":
    sys.exit(main())
