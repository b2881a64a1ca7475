"""Times prepared and approximate search against FAISS, in CPU time on one thread, and plots recall against speed.

    pip install faiss-cpu matplotlib ./chain/python
    python bench/peers/lists.py data/dictionary.npy --plot recall.svg

All searches are for the top 10 by cosine. The queries are rows that were taken out of the file.
"""

import argparse
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import faiss
import numpy as np
import tensorchain as tc

K = 10
QUERIES = 1_000
SINGLE_QUERIES = 50
RECALL = 0.95
"""Speeds are compared at the recall that our search reaches when it is asked for this."""
SMALL_ROWS = 100_000
"""The most rows that are searched for each other, and clustered."""

Search = Callable[[np.ndarray], np.ndarray]


class Point(NamedTuple):
    """One setting of a method. The speeds are queries a second."""

    recall: float
    batch: float
    single: float


def timed(work: Callable[[], Any]) -> tuple[float, Any]:
    start = time.process_time()
    result = work()
    return time.process_time() - start, result


def race(runs: int, *works: Callable[[], Any]) -> list[float]:
    """The least time of each. They take turns, so that a busy moment of the machine slows all."""
    return list(map(float, np.min([[timed(work)[0] for work in works] for _ in range(runs)], axis=0)))


def one_by_one(search: Search, queries: np.ndarray) -> None:
    for at in range(SINGLE_QUERIES):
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


def filled(rows: np.ndarray, factory: str) -> Any:
    index = faiss.index_factory(rows.shape[1], factory, faiss.METRIC_INNER_PRODUCT)
    index.train(rows)
    index.add(rows)
    return index


def ours_of(rows: np.ndarray) -> tc.Index:
    index = tc.Index(rows.shape[1])
    index.add(rows)
    return index


def exact(rows: np.ndarray, queries: np.ndarray, roofs: list[float] | None) -> None:
    index, plain, flat = ours_of(rows), ours_of(rows), filled(rows, "Flat")
    seconds, _ = timed(partial(index.prepare, threads=1))
    print(f"preparing takes {seconds:.1f} s and {index.prepared_bytes / rows.size:.2f} bytes a component")
    assert recall_of(theirs(flat)(queries[:100]), ours(index)(queries[:100])) > 0.999
    own, peer = race(3, partial(ours(index), queries), partial(theirs(flat), queries))
    show("exact, batch, prepared", own / QUERIES, "flat", peer / QUERIES)
    single, before = race(3, partial(one_by_one, ours(index), queries), partial(one_by_one, ours(plain), queries))
    show("exact, one query, prepared", single / SINGLE_QUERIES, "ours, not prepared", before / SINGLE_QUERIES)
    if roofs:
        products, read = 2 * rows.size * QUERIES / own / 1e9, rows.size * SINGLE_QUERIES / single / 1e9
        print(f"against a scan of all bytes at the roofs: {products / roofs[0]:.0%} and {read / roofs[1]:.0%}")


def all_rows(rows: np.ndarray) -> None:
    own, peer = race(
        1,
        partial(tc.search, rows, rows, K + 1, threads=1),
        partial(faiss.knn, rows, rows, K + 1, faiss.METRIC_INNER_PRODUCT),
    )
    show(f"all neighbours of {len(rows)} rows, each", own / len(rows), "flat", peer / len(rows))


def clusters(rows: np.ndarray) -> None:
    def with_faiss(k: int) -> None:
        means = faiss.Kmeans(rows.shape[1], k, niter=10, max_points_per_centroid=len(rows))
        means.train(rows)
        means.index.search(rows, 1)

    for k in (256, 1_024):
        fit = partial(tc.kmeans, rows, k, max_iter=10, tol=0, threads=1)
        default, sampled, peer = race(1, fit, partial(fit, init="sampled"), partial(with_faiss, k))
        show(f"k-means, k = {k}", default, "k-means", peer)
        show(f"k-means, k = {k}, seeded on a sample", sampled, "k-means", peer)


def measure(search: Search, queries: np.ndarray, truth: np.ndarray) -> Point:
    batch, found = timed(partial(search, queries))
    single = race(3, partial(one_by_one, search, queries))[0]
    return Point(recall_of(found, truth), len(queries) / batch, SINGLE_QUERIES / single)


def sweep(index: Any, setting: str, first: int, queries: np.ndarray, truth: np.ndarray) -> Iterator[Point]:
    """Doubles a setting until the recall is well above the target, or a query takes 20 ms."""
    for doubling in range(12):
        faiss.ParameterSpace().set_index_parameters(index, f"{setting}={first << doubling}")
        yield (point := measure(theirs(index), queries, truth))
        if point.recall > 0.98 or point.batch < 50:
            return


def speed_at(curve: list[Point], recall: float, mode: str) -> float:
    """Interpolated; 0 if the method does not reach the recall."""
    speeds = np.log([getattr(point, mode) for point in curve])
    return float(np.exp(np.interp(recall, [point.recall for point in curve], speeds, right=-np.inf)))


def approximate(rows: np.ndarray, queries: np.ndarray) -> dict[str, list[Point]]:
    index = ours_of(rows)
    building, _ = timed(partial(index.train, threads=1))
    assert index.training
    truth, lists, pq = ours(index)(queries), index.training.lists, f"PQ{rows.shape[1] // 2}x4fs"
    hnsw_building, hnsw = timed(partial(filled, rows, "HNSW16"))
    show("building", building, "HNSW16", hnsw_building)
    peers = [("HNSW16", hnsw, "efSearch", 16), ("IVFFlat", filled(rows, f"IVF{lists},Flat"), "nprobe", 8)]
    peers += [(f"IVF,{pq},RFlat", filled(rows, f"IVF{lists},{pq},RFlat"), "k_factor_rf=8,nprobe", 8)]
    curves = {name: list(sweep(peer, setting, first, queries, truth)) for name, peer, setting, first in peers}
    targets = (0.7, 0.8, 0.9, RECALL, 0.98)
    own = [measure(ours(index, target), queries, truth) for target in targets]
    for target, point in zip(targets, own, strict=True):
        print(f"asked for {target}, measured {index.search(queries[:1], recall=target).recall:.3f}: {point}")
    point = own[targets.index(RECALL)]
    for mode in ("batch", "single"):
        for name, curve in curves.items():
            if speed := speed_at(curve, point.recall, mode):
                show(f"recall {point.recall:.3f}, {mode}", 1 / getattr(point, mode), name, 1 / speed)
            else:
                print(f"{name} reaches only {curve[-1]}")
    scan = filled(rows, f"{pq},RFlat")
    scanned = Point(0, 0, 0)
    while scanned.recall < 0.999 and scan.k_factor < 1_000:
        scan.k_factor *= 2
        scanned = measure(theirs(scan), queries, truth)
    single = race(2, partial(one_by_one, ours(index), queries))[0] / SINGLE_QUERIES
    show("exact, one query", single, f"{pq},RFlat at {scanned.recall:.4f}", 1 / scanned.single)
    return {"Tensor Chain": own} | {f"FAISS {name}": curve for name, curve in curves.items()}


def plot(curves: dict[str, list[Point]], title: str, out: Path) -> None:
    import matplotlib.pyplot as plt

    plt.rcParams["svg.fonttype"] = "none"
    figure, panels = plt.subplots(1, 2, figsize=(10, 4), sharey=True, layout="constrained")
    for panel, mode, heading in zip(panels, ("batch", "single"), ("in a batch", "one at a time"), strict=True):
        for name, curve in curves.items():
            panel.plot([point.recall for point in curve], [getattr(point, mode) for point in curve], "o-", label=name)
        panel.set(title=f"{title}, {heading}", xlabel=f"recall of the top {K}", xlim=(0.7, 1), yscale="log")
        panel.grid(alpha=0.3)
    panels[0].set_ylabel("queries a second")
    panels[0].legend()
    figure.savefig(out, metadata={"Date": None})


def main() -> None:
    parts = ("exact", "all-rows", "k-means", "approximate")
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("file", type=Path, help="a .npy file of embeddings")
    parser.add_argument("--only", choices=parts, nargs="+", default=parts)
    parser.add_argument("--plot", type=Path, metavar="FILE", help="write recall against speed to this .svg file")
    parser.add_argument(
        "--roofs", type=float, nargs=2, metavar=("GOPS", "GB"), help="int8 and memory rates of `tensor-bench limits`"
    )
    arguments = parser.parse_args()
    faiss.omp_set_num_threads(1)
    rows = np.load(arguments.file).astype(np.float32, copy=False)
    faiss.normalize_L2(rows)
    held_out = np.random.default_rng(0).choice(len(rows), QUERIES, replace=False)
    rows, queries = np.delete(rows, held_out, axis=0), rows[held_out]
    small = np.ascontiguousarray(rows[:: -(-len(rows) // SMALL_ROWS)])
    title = f"{len(rows):,} x {rows.shape[1]}"
    print(f"{arguments.file.name}, {title}; FAISS {faiss.__version__}")
    if "exact" in arguments.only:
        exact(rows, queries, arguments.roofs)
    if "all-rows" in arguments.only:
        all_rows(small)
    if "k-means" in arguments.only:
        clusters(small)
    if "approximate" in arguments.only:
        curves = approximate(rows, queries)
        if arguments.plot:
            plot(curves, title, arguments.plot)


if __name__ == "__main__":
    main()
