"""Times single queries in an `Index`, in CPU time on one thread: with filters, after changes, and beside other indexes.

    pip install -r bench/peers/requirements.txt ./chain/python
    python bench/peers/one_query.py data/sentences.npy
    python bench/peers/one_query.py data/sift.npy --metric l2 --rows 200000
    python bench/peers/one_query.py data/dictionary.npy --metric dot --only new
    python bench/peers/one_query.py data/molecules.npz --rows 2000000

All searches are for the top 10. Dense rows get a graph, which is asked for a recall. A peer is tuned to the least
effort with which it reaches that recall on the timed queries, and for comparison so is the graph. The queries are rows
that were taken out of the file. Fingerprints are searched exactly, by their Tanimoto index.
"""

import argparse
import importlib.util
import pickle
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import tensorchain as tc
from indexes import MOST_EFFORT, Adapter, Faiss, Hnswlib, Search, Symphony, least_effort, least_target
from timing import K, one_by_one, race, show, timed

QUERIES = 1_000
RECALL = 0.95
HIGH_RECALL = 0.99
# The refreshes in which all rows are replaced once.
STEPS = 5
# A stream adds one row in this many, which is enough for one measurement of the recall.
STREAMED_ONE_IN = 8
REFRESHED_ONE_IN = 100
QUERIES_PER_ADDITION = 10
FINGERPRINT_QUERIES = 30


def is_installed(package: str) -> bool:
    if importlib.util.find_spec(package) is None:
        print(f"SKIPPED: {package} is not installed")
        return False
    return True


@dataclass
class Graphs:
    """The cases of dense rows. An index starts with the first `count` rows, and each row's id is its position."""

    rows: np.ndarray
    queries: np.ndarray
    metric: str
    count: int

    def __post_init__(self) -> None:
        self.saved = pickle.dumps(self.graph_of(np.arange(self.count))[0])

    def graph_of(self, ids: np.ndarray) -> tuple[tc.Index, float]:
        """The index, and the seconds of its training."""
        index = tc.Index(self.rows.shape[1])
        index.add(self.rows[ids], ids)
        return index, timed(partial(index.train, self.metric, method="graph", threads=1))[0]

    def start(self) -> tc.Index:
        index: tc.Index = pickle.loads(self.saved)
        return index

    def ours(self, index: tc.Index, recall: float = RECALL, **filters: Any) -> Search:
        return lambda queries: index.search(queries, K, self.metric, recall=recall, threads=1, **filters)[0]

    def recall_among(self, ids: np.ndarray) -> Callable[[np.ndarray], float]:
        """The recall of some found ids. It goes by score, since equal rows are equally right."""
        tenth = tc.search(self.rows[ids], self.queries, K, self.metric)[0][:, -1:]

        def scores(found: np.ndarray) -> np.ndarray:
            rows = self.rows[found].astype(np.float64)
            queries = self.queries[:, None]
            return np.asarray((-((rows - queries) ** 2) if self.metric == "l2" else rows * queries).sum(axis=2))

        cutoffs = scores(ids[tenth])
        return lambda found: float(np.mean(scores(found) >= cutoffs - 1e-6 * abs(cutoffs)))

    def seconds(self, *searches: Search) -> list[float]:
        """Of one query."""
        runs = (partial(one_by_one, search, self.queries, QUERIES) for search in searches)
        return [seconds / QUERIES for seconds in race(5, *runs)]

    def compare(self, case: str, index: tc.Index, new: tc.Index, passing: np.ndarray, **filters: Any) -> None:
        search = self.ours(index, **filters)
        stated = index.search(self.queries[0], K, self.metric, recall=RECALL, **filters).recall
        found = self.recall_among(passing)(search(self.queries))
        own, other = self.seconds(search, self.ours(new))
        show(f"{case}; recall {stated:.3f} stated, {found:.3f} found", own, "new graph", other)

    def least_effort(self, adapter: Adapter, built: Any, ids: np.ndarray, recall: float) -> int | None:
        """The peer holds the rows with these ids, by position."""
        recall_of = self.recall_among(ids)

        def is_enough(effort: int) -> bool:
            return recall_of(ids[adapter.search(built, K, effort, 1)(self.queries).astype(np.int64)]) >= recall

        return least_effort(is_enough, K, MOST_EFFORT, precision=32)

    def compare_with_peer(self, case: str, index: tc.Index) -> None:
        name, package = ("FAISS HNSW32", "faiss") if self.metric == "dot" else ("SymphonyQG", "rabitqlib")
        if not is_installed(package):
            return
        adapter: Adapter = Faiss("HNSW32") if self.metric == "dot" else Symphony()
        ids = index.ids()
        built = adapter.build(self.rows[ids], 1)
        recall_of = self.recall_among(ids)

        def recall_at(target: float) -> float:
            return recall_of(self.ours(index, target)(self.queries))

        for recall in (RECALL, HIGH_RECALL):
            effort = self.least_effort(adapter, built, ids, recall)
            if effort is None:
                print(f"{name} does not reach a recall of {recall}")
                continue
            targets = {"tuned to": least_target(recall_at, recall), "asked for": recall}
            searches = [self.ours(index, target) for target in targets.values()]
            *times, other = self.seconds(*searches, adapter.search(built, K, effort, 1))
            for (how, target), own in zip(targets.items(), times, strict=True):
                show(f"{case}; {how} recall {recall}, {recall_at(target):.3f} found", own, name, other)

    def new(self) -> None:
        self.compare_with_peer("a new graph", self.start())

    def filters(self) -> None:
        index = self.start()
        ids = index.ids()
        half = ids[::2]
        self.compare("`exclude=` of ten ids", index, index, ids[10:], exclude=ids[:10])
        self.compare("`only=` half of the rows", index, index, half, only=half)
        self.compare("the same as an `IdFilter`", index, index, half, filter=tc.IdFilter(half))

    def grown(self) -> None:
        index = self.start()
        index.add(self.rows[self.count : self.count * 3 // 2])
        index.remove(np.arange(self.count // 2))
        ids = index.ids()
        new, training = self.graph_of(ids)
        # A copy, because exact searches would prepare the rows of the original.
        self.compare("half as many added, a third removed", pickle.loads(pickle.dumps(index)), new, ids)

        refreshing, _ = timed(partial(index.refresh, threads=1))
        show("refreshing that", refreshing, "training", training)
        self.compare("refreshed", index, new, ids)
        self.compare_with_peer("refreshed", index)

    def replaced(self) -> None:
        """The other half of the rows takes the place of the first, and gives it back."""
        index = self.start()
        for offset in (self.count, 0):
            for ids in np.array_split(np.arange(self.count), STEPS):
                index.upsert(self.rows[offset + ids], ids)
                index.refresh(threads=1)

        new = self.start()
        memory = index.prepared_bytes / new.prepared_bytes
        case = f"all replaced twice in {2 * STEPS} refreshes, with {memory:.2f} times the memory"
        self.compare(case, index, new, index.ids())

    def stream(self) -> None:
        if not is_installed("hnswlib"):
            return
        end = self.count + self.count // STREAMED_ONE_IN
        adapter = Hnswlib(self.metric, capacity=end)
        built = adapter.build(self.rows[: self.count], 1)
        effort = self.least_effort(adapter, built, np.arange(self.count), RECALL) or MOST_EFFORT
        index = self.start()
        searches = (self.ours(index), adapter.search(built, K, effort, 1))

        def run(ids: range, add: Callable[[np.ndarray, list[int]], Any], search: Search) -> None:
            for id in ids:
                add(self.rows[id : id + 1], [id])
                one_by_one(search, self.queries[id * QUERIES_PER_ADDITION % QUERIES :], QUERIES_PER_ADDITION)

        own = other = 0.0
        step = self.count // REFRESHED_ONE_IN
        for first in range(self.count, end, step):
            ids = range(first, min(first + step, end))
            own += timed(partial(run, ids, index.add, searches[0]))[0] + timed(partial(index.refresh, threads=1))[0]
            other += timed(partial(run, ids, partial(built.add_items, num_threads=1), searches[1]))[0]

        recall_of = self.recall_among(np.arange(end))
        found = " and ".join(f"{recall_of(search(self.queries)):.3f}" for search in searches)
        added = end - self.count
        show(f"one addition and ten queries; recall {found} at the end", own / added, "hnswlib", other / added)


def fingerprints(file: Path, count: int) -> None:
    """Real ones are too few, so each row has the first half of one molecule's bits and the second of another's."""
    import scipy.sparse

    real = np.packbits(scipy.sparse.load_npz(file).astype(bool).toarray(), axis=1)
    drawn = np.random.default_rng(0).integers(0, len(real), (2, count + FINGERPRINT_QUERIES))
    half = real.shape[1] // 2
    queries, rows = np.split(np.hstack([real[drawn[0], :half], real[drawn[1], half:]]), [FINGERPRINT_QUERIES])

    index = tc.Index(rows.shape[1], packed=True)
    index.add(rows)

    def ours(query: np.ndarray) -> np.ndarray:
        return index.search(query, K, "jaccard", threads=1)[1]

    print(f"the first query, which makes the bit planes: {timed(partial(ours, queries[0]))[0]:.2f} s")
    if not is_installed("FPSim2"):
        return
    from FPSim2.FPSim2lib import GenericSearch

    def with_ids_and_sizes(bits: np.ndarray) -> np.ndarray:
        sizes = np.bitwise_count(bits).sum(axis=1, dtype=np.uint64)
        return np.column_stack([np.arange(len(bits), dtype=np.uint64), bits.view(np.uint64), sizes])

    table = with_ids_and_sizes(rows)
    table = table[np.argsort(table[:, -1], kind="stable")]

    def theirs(query: np.ndarray) -> np.ndarray:
        return np.asarray(GenericSearch(with_ids_and_sizes(query)[0], table, 0.0, K, 0, 0, len(table))["coeff"])

    np.testing.assert_allclose(ours(queries[:1])[0], theirs(queries[:1]), rtol=1e-6)
    own, other = race(3, *(partial(one_by_one, search, queries, len(queries)) for search in (ours, theirs)))
    show(f"{count:,} fingerprints", own / len(queries), "FPSim2", other / len(queries))


PARTS = ["new", "filters", "grown", "replaced", "stream"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("file", type=Path, help="a .npy file of dense rows, or an .npz file of fingerprints")
    parser.add_argument("--rows", type=int, default=20_000, help="the rows of the index; a .npy file needs twice that")
    parser.add_argument("--metric", choices=["cosine", "l2", "dot"], default="cosine", help="for dense rows")
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, help="the cases of dense rows to run")
    arguments = parser.parse_args()
    count = arguments.rows

    print("| case | ours | other | its time over ours |")
    if arguments.file.suffix == ".npz":
        fingerprints(arguments.file, count)
        return

    table = np.load(arguments.file, mmap_mode="r")
    if len(table) < 2 * count + QUERIES:
        parser.error(f"{arguments.file} has {len(table):,} rows, which is too few for --rows {count}")
    drawn = table[np.random.default_rng(0).choice(len(table), 2 * count + QUERIES, replace=False)].astype(np.float32)
    if arguments.metric == "cosine":
        drawn /= np.linalg.norm(drawn, axis=1, keepdims=True)

    graphs = Graphs(drawn[QUERIES:], drawn[:QUERIES], arguments.metric, count)
    for part in arguments.only:
        getattr(graphs, part)()


if __name__ == "__main__":
    main()
