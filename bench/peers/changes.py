"""Times one query in a graph whose rows have changed, and with filters, in CPU time on one thread.

    pip install -r bench/peers/requirements.txt ./chain/python
    python bench/peers/changes.py data/dictionary.npy

All searches are for the top 10 by cosine at a recall of 0.95. The queries are rows that were taken out of the file.
"""

import argparse
import pickle
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import tensorchain as tc
from timing import K, one_by_one, ours, race, recall_of, timed

QUERIES = 1_000
TIMED_QUERIES = 300
RECALL = 0.95
# The refreshes in which all rows are replaced once.
STEPS = 5


def graph_of(rows: np.ndarray, ids: np.ndarray) -> tuple[tc.Index, float]:
    """The index, and the seconds of its training."""
    index = tc.Index(rows.shape[1])
    index.add(rows, ids)
    return index, timed(partial(index.train, method="graph", threads=1))[0]


def compare(case: str, index: tc.Index, baseline: tc.Index, queries: np.ndarray, **filters: Any) -> None:
    search = partial(index.search, k=K, recall=RECALL, threads=1, **filters)
    found = search(queries)
    recall = recall_of(found[1], index.search(queries, K, **filters)[1])
    searches = (search, ours(baseline, RECALL))
    own, other = race(5, *(partial(one_by_one, each, queries, TIMED_QUERIES) for each in searches))
    micros = own / TIMED_QUERIES * 1e6
    print(f"| {case} | {micros:.0f} µs | {own / other:.2f} | {found.recall:.3f} | {recall:.3f} |", flush=True)


def filtered(index: tc.Index, queries: np.ndarray) -> None:
    half = index.ids()[::2]
    compare("a new graph", index, index, queries)
    compare("`exclude=` of ten ids", index, index, queries, exclude=half[:10])
    compare("`only=` half of the rows", index, index, queries, only=half)
    compare("the same as an `IdFilter`", index, index, queries, filter=tc.IdFilter(half))


def grown(index: tc.Index, rows: np.ndarray, queries: np.ndarray) -> None:
    count = len(index)
    index.add(rows[count : count * 3 // 2])
    index.remove(np.arange(count // 2))
    fresh, training = graph_of(index.get(index.ids()), index.ids())
    # A copy, because exact searches would prepare the rows of the original.
    compare("half as many added, a third removed", pickle.loads(pickle.dumps(index)), fresh, queries)

    refreshing, _ = timed(partial(index.refresh, threads=1))
    compare(f"then refreshed, in {refreshing:.1f} s instead of {training:.1f} s", index, fresh, queries)


def replaced(index: tc.Index, rows: np.ndarray, queries: np.ndarray) -> None:
    count = len(index)
    for first in range(0, 2 * count, count // STEPS):
        ids = np.arange(first, first + count // STEPS)
        index.upsert(rows[count + ids], ids % count)
        index.refresh(threads=1)

    fresh, _ = graph_of(index.get(index.ids()), index.ids())
    memory = index.prepared_bytes / fresh.prepared_bytes
    compare(f"all replaced twice in {2 * STEPS} refreshes, with {memory:.2f} times the memory", index, fresh, queries)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("file", type=Path, help="a .npy file of embeddings")
    parser.add_argument("--rows", type=int, default=30_000, help="the rows of the index; the file needs three times that")
    arguments = parser.parse_args()

    table = np.load(arguments.file, mmap_mode="r")
    count = arguments.rows // STEPS * STEPS
    if len(table) < 3 * count + QUERIES:
        parser.error(f"{arguments.file} has {len(table):,} rows, which is too few for --rows {arguments.rows}")
    drawn = table[np.random.default_rng(0).choice(len(table), 3 * count + QUERIES, replace=False)].astype(np.float32)
    rows, queries = drawn[QUERIES:], drawn[:QUERIES]

    print(f"{arguments.file.name}, {count:,} x {rows.shape[1]}")
    print("| case | a query | over a new graph's time | stated recall | found |")
    index, _ = graph_of(rows[:count], np.arange(count))
    saved = pickle.dumps(index)
    filtered(index, queries)
    grown(pickle.loads(saved), rows, queries)
    replaced(pickle.loads(saved), rows, queries)


if __name__ == "__main__":
    main()
