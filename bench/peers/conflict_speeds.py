"""Times whole Python calls for conflicts and exact labels against BLAS, and lists the figures that miss a floor.

    TENSORCHAIN_ISA=avx2 OPENBLAS_CORETYPE=Haswell OPENBLAS_NUM_THREADS=1 python bench/peers/conflict_speeds.py DIR

DIR has sentences.npy, tokens.npy and images.npy from real_data.py. The floors are for AVX2 on both sides, which those
variables force. Times are CPU seconds with one thread. It exits with 1 if a floor is missed.
"""

import argparse
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import scipy.sparse
import tensorchain as tc
from held_values import peak_growth
from holders import Floats
from scipy.linalg.blas import ssyrk

ROWS = 4_096
JOIN_ROWS = 16_384
LABEL_ROWS = 30_000
CENTROIDS = 6_000
# For deltas of each density, the least speed over a bare `ssyrk`.
DELTA_FLOORS = {0.08: 3.0, 0.2: 1.4, 0.45: 0.85}


class Figure(NamedTuple):
    name: str
    ratio: float
    least: float = 0
    most: float = float("inf")

    @property
    def is_met(self) -> bool:
        return self.least <= self.ratio <= self.most

    def __str__(self) -> str:
        floor = f"at least {self.least}" if self.least > 0 else f"at most {self.most}"
        return f"{self.name:<58} {self.ratio:5.2f}  {floor:<14} {'met' if self.is_met else 'MISSED'}"


def report(figures: Iterable[Figure]) -> int:
    """Prints each figure as it comes, and returns the exit code."""
    missed = 0
    for figure in figures:
        print(figure, flush=True)
        missed += not figure.is_met
    return int(missed > 0)


def seconds(call: Callable[[], Any], runs: int = 7) -> float:
    """The fastest of some runs."""
    times = []
    for _ in range(runs):
        start = time.process_time()
        call()
        times.append(time.process_time() - start)
    return min(times)


def speed_over_blas(call: Callable[[], Any], rows: Floats) -> float:
    return seconds(lambda: ssyrk(1, rows.T, trans=1)) / seconds(call)


def deltas(rows: Floats, share: float) -> Floats:
    """Differences of two rows, of which this share of the largest components is kept."""
    values = rows[:ROWS] - rows[ROWS : 2 * ROWS]
    least = np.sort(abs(values), axis=1)[:, -round(share * values.shape[1]), None]
    return np.where(abs(values) >= least, values, np.float32(0))


def only_conflicts(rows: Floats) -> Iterator[Figure]:
    call = partial(tc.conflicts, rows, orthogonal=0.6999, threads=1)
    yield Figure("only conflicts: memory over the rows'", peak_growth(call) / rows.nbytes, most=3)
    of_pairs = seconds(lambda: tc.pairs(rows, threshold=0.7, threads=1), runs=3)
    yield Figure("only conflicts: time over that of pairs", seconds(call, runs=3) / of_pairs, most=1.3)


def with_keys(rows: Floats) -> Figure:
    keys = [[row // 2] for row in range(len(rows))]
    without = seconds(lambda: tc.conflicts(rows, orthogonal=0.5, threads=1))
    ratio = seconds(lambda: tc.conflicts(rows, keys, orthogonal=0.5, threads=1)) / without
    return Figure("dense rows with keys: time over that without", ratio, most=1.3)


def exact_labels(rows: Floats) -> Figure:
    """Their time is what they add to the local method."""
    train = partial(tc.kmeans, rows, CENTROIDS, method="local", threads=1)
    of_labels = seconds(train, runs=3) - seconds(lambda: train(exact_labels=False), runs=3)
    blocks = np.array_split(rows, 30)
    of_product = seconds(lambda: [(block @ rows[:CENTROIDS].T).shape for block in blocks], runs=1)
    return Figure(f"exact labels at k = {CENTROIDS:,}: speed over a matrix product", of_product / of_labels, least=3.6)


def figures(folder: Path, tokens: Path) -> Iterator[Figure]:
    def load(path: Path, rows: int) -> Floats:
        return np.array(np.load(path, mmap_mode="r")[:rows], np.float32)

    sentences = load(folder / "sentences.npy", JOIN_ROWS)
    yield from only_conflicts(sentences)
    yield with_keys(sentences[:ROWS])

    for share, floor in DELTA_FLOORS.items():
        values = deltas(sentences, share)
        call = partial(tc.conflicts, scipy.sparse.csr_array(values), orthogonal=0.2, threads=1)
        yield Figure(f"deltas, {share:.0%} full: speed over ssyrk", speed_over_blas(call, values), least=floor)

    for name, rows, floor in (("sentences", sentences[:ROWS], 1.1), (tokens.stem, load(tokens, ROWS), 1.6)):
        speed = speed_over_blas(partial(tc.conflict_matrix, rows, threads=1), rows)
        yield Figure(f"conflict_matrix of {name}: speed over ssyrk", speed, least=floor)

    yield exact_labels(load(folder / "images.npy", LABEL_ROWS))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path, metavar="DIR")
    parser.add_argument("--tokens", type=Path, help="other embeddings of tokens, such as a model's hidden states")
    arguments = parser.parse_args()
    tc.show_config()

    return report(figures(arguments.folder, arguments.tokens or arguments.folder / "tokens.npy"))


if __name__ == "__main__":
    sys.exit(main())
