"""What lists.py, its parts and one_query.py share: CPU times, and searches that return the cosines of the top 10."""

import time
from collections.abc import Callable
from typing import Any

import numpy as np
import tensorchain as tc

K = 10
SINGLE_QUERIES = 50

Search = Callable[[np.ndarray], np.ndarray]


def timed(work: Callable[[], Any]) -> tuple[float, Any]:
    start = time.process_time()
    result = work()
    return time.process_time() - start, result


def race(runs: int, *works: Callable[[], Any]) -> list[float]:
    """The least time of each. They take turns, so that a busy moment of the machine slows all."""
    return list(map(float, np.min([[timed(work)[0] for work in works] for _ in range(runs)], axis=0)))


def one_by_one(search: Search, queries: np.ndarray, count: int = SINGLE_QUERIES) -> None:
    for at in range(count):
        search(queries[at : at + 1])


def recall_of(found: np.ndarray, exact: np.ndarray) -> float:
    """By cosine and not by id, since equal rows are equally right."""
    return float(np.mean(found >= exact[:, -1:] - 1e-6))


def show(work: str, ours: float, peer: str, theirs: float) -> None:
    own, other = (f"{time:.3g} s" if time >= 1 else f"{time * 1e3:.3g} ms" for time in (ours, theirs))
    print(f"| {work} | {own} | {other} {peer} | {theirs / ours:.2f} |", flush=True)


def ours(index: tc.Index, recall: float | None = None) -> Search:
    return lambda queries: index.search(queries, K, recall=recall, threads=1)[1]


def theirs(index: Any) -> Search:
    return lambda queries: index.search(queries, K)[0]


def ours_of(rows: np.ndarray) -> tc.Index:
    index = tc.Index(rows.shape[1])
    index.add(rows)
    return index
