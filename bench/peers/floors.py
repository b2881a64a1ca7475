"""Measures what the Python package costs beyond the kernels. Exits with 1 if a figure misses its limit.

Run it with an interpreter in which the wheel is installed.
"""

import argparse
import statistics
import subprocess
import sys
import time
from pathlib import Path

import numpy as np
import tensorchain

IMPORT = "import numpy, time; start = time.perf_counter(); import tensorchain; print(time.perf_counter() - start)"


def search_times(rows: int, queries: int, dim: int, calls: int) -> tuple[float, float]:
    """The medians of the seconds outside the kernel and inside it, for a search on one thread."""
    values = np.random.default_rng(0).standard_normal((rows + queries, dim), np.float32)
    corpus, asked = values[:rows], values[rows:]
    outside, inside = [], []
    for _ in range(calls):
        start = time.perf_counter()
        tensorchain.search(corpus, asked, threads=1)
        whole = time.perf_counter() - start
        run = tensorchain.last_run()
        assert run is not None
        outside.append(whole - run.seconds)
        inside.append(run.seconds)
    return statistics.median(outside), statistics.median(inside)


def threshold_cost(rows: int) -> float:
    """The median CPU time of `Index.range_search` for one query at 0.80001 over that at 0.8."""
    values = np.random.default_rng(0).standard_normal((rows, 384), np.float32)
    index = tensorchain.Index(384)
    index.add(values)
    times: dict[float, list[float]] = {0.8: [], 0.80001: []}
    for query in values[:21]:
        for threshold, taken in times.items():
            start = time.process_time()
            index.range_search(query[None, :], threshold, threads=1)
            taken.append(time.process_time() - start)
    return statistics.median(times[0.80001]) / statistics.median(times[0.8])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("wheel", type=Path, help="the wheel that is installed")
    parser.add_argument("--rows", type=int, default=50_000, help="rows of the batch's corpus")
    arguments = parser.parse_args()
    wheel_bytes = arguments.wheel.stat().st_size
    tensorchain.show_config()
    outside, inside = search_times(arguments.rows, 1000, 384, calls=7)
    imports = [float(subprocess.check_output([sys.executable, "-c", IMPORT])) for _ in range(9)]
    figures = [
        (f"added to a batch (1,000 × {arguments.rows:,} × 384)", 100 * outside / inside, 10, "%"),
        ("added to a small call (1 × 100 × 16)", 1e6 * search_times(100, 1, 16, calls=5000)[0], 30, "µs"),
        ("range_search at 0.80001 against 0.8", 100 * threshold_cost(arguments.rows), 125, "%"),
        ("import after NumPy", 1e3 * statistics.median(imports), 100, "ms"),
        ("wheel", wheel_bytes / 1e6, 15, "MB"),
    ]
    for name, value, limit, unit in figures:
        print(f"{name:<44} {value:6.1f} {unit:<2}  limit {limit:3}: {'met' if value < limit else 'MISSED'}")
    return int(any(value >= limit for _, value, limit, _ in figures))


if __name__ == "__main__":
    sys.exit(main())
