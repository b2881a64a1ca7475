"""Times prepared and approximate search against other indexes, in CPU time on one thread.

    pip install -r bench/peers/requirements.txt scann matplotlib ./chain/python
    python bench/peers/lists.py data/dictionary.npy --plot recall.svg

All searches are for the top 10 by cosine. The queries are rows that were taken out of the file.
"""

import argparse
import tempfile
from functools import partial
from pathlib import Path

import faiss
import numpy as np
import tensorchain as tc
from indexes import Faiss, fast_scan
from recall_curves import approximate, plot
from timing import SINGLE_QUERIES, K, one_by_one, ours, ours_of, race, recall_of, show, theirs, timed

QUERIES = 1_000
SMALL_ROWS = 100_000
"""The most rows that are searched for each other, and clustered."""


def exact(rows: np.ndarray, queries: np.ndarray, roofs: list[float] | None) -> None:
    index = ours_of(rows)
    plain = ours_of(rows)
    flat = Faiss("Flat").build(rows, threads=1)
    seconds, _ = timed(partial(index.prepare, threads=1))
    print(f"preparing takes {seconds:.1f} s and {index.prepared_bytes / rows.size:.2f} bytes a component")
    assert recall_of(theirs(flat)(queries[:100]), ours(index)(queries[:100])) > 0.999

    own, peer = race(3, partial(ours(index), queries), partial(theirs(flat), queries))
    show("exact, batch, prepared", own / QUERIES, "flat", peer / QUERIES)
    single, before = race(3, partial(one_by_one, ours(index), queries), partial(one_by_one, ours(plain), queries))
    show("exact, one query, prepared", single / SINGLE_QUERIES, "ours, not prepared", before / SINGLE_QUERIES)
    against_fast_scan(index, rows, queries)
    if roofs:
        products = 2 * rows.size * QUERIES / own / 1e9
        read = rows.size * SINGLE_QUERIES / single / 1e9
        print(f"against a scan of all bytes at the roofs: {products / roofs[0]:.0%} and {read / roofs[1]:.0%}")


def against_fast_scan(index: tc.Index, rows: np.ndarray, queries: np.ndarray) -> None:
    codes = fast_scan(rows.shape[1])
    scan = Faiss(codes).build(rows, threads=1)
    truth = ours(index)(queries)
    recall = 0.0
    while recall < 0.999 and scan.k_factor < 1_000:
        scan.k_factor *= 2
        recall = recall_of(theirs(scan)(queries), truth)
    own, peer = race(5, partial(one_by_one, ours(index), queries), partial(one_by_one, theirs(scan), queries))
    show("exact, one query", own / SINGLE_QUERIES, f"{codes} at {recall:.4f}", peer / SINGLE_QUERIES)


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


def main() -> None:
    parts = ("exact", "all-rows", "k-means", "approximate")
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("file", type=Path, help="a .npy file of embeddings")
    parser.add_argument("--only", choices=parts, nargs="+", default=parts)
    parser.add_argument("--plot", type=Path, metavar="FILE", help="write recall against speed to this .svg file")
    parser.add_argument(
        "--roofs", type=float, nargs=2, metavar=("GOPS", "GB"), help="int8 and memory rates of `tensor-bench limits`"
    )
    parser.add_argument("--indexes", type=Path, metavar="DIR", help="keep the approximate indexes here for another run")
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
        with tempfile.TemporaryDirectory() as folder:
            curves = approximate(rows, queries, arguments.indexes or Path(folder))
        if arguments.plot:
            plot(curves, title, arguments.plot)


if __name__ == "__main__":
    main()
