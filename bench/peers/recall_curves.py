"""The approximate part of lists.py: our graph and our lists against other indexes, at equal measured recall."""

import importlib.util
import math
import zlib
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import tensorchain as tc
from indexes import Adapter, Faiss, Scann, Search, Symphony, fast_scan, least_effort, least_target
from timing import K, one_by_one, ours_of, race, recall_of, show, timed

TARGETS = (0.95, 0.99)
CURVE = (0.8, 0.9, 0.95, 0.99)
MOST_EFFORT = 8_192
TRAINING_ROWS = 200_000
"""FAISS trains its lists on at most so many rows."""


class Method(NamedTuple):
    """An index. Its search has an effort: a recall for ours, a beam or a number of lists for the others."""

    name: str
    building: float
    search: Callable[[Any], Search]
    """From an effort to a search that returns ids."""


class Point(NamedTuple):
    """One setting of a method. The speeds are queries per second."""

    recall: float
    batch: float
    single: float


class Race:
    """The rows and the queries, and a folder that keeps each index with the time that building it took."""

    def __init__(self, rows: np.ndarray, queries: np.ndarray, folder: Path):
        self.rows = rows
        self.queries = queries
        self.folder = folder / f"{zlib.crc32(rows.data):08x}"
        self.truth = tc.search(rows, queries, K)[1]
        self.folder.mkdir(parents=True, exist_ok=True)

    def built(self, name: str, build: Callable[[], Any], save: Callable[[Any, str], Any]) -> tuple[float, str]:
        file = self.folder / name
        record = self.folder / f"{name}.seconds"
        if not record.exists():
            seconds, index = timed(build)
            save(index, str(file))
            record.write_text(str(seconds))
        return float(record.read_text()), str(file)

    def recall(self, search: Search) -> float:
        ids = search(self.queries).astype(np.int64)
        cosines = np.einsum("qkd,qd->qk", self.rows[ids], self.queries, dtype=np.float64)
        return recall_of(np.where(ids >= 0, cosines, -2), self.truth)

    def least_effort(self, method: Method, recall: float) -> int | None:
        return least_effort(lambda effort: self.recall(method.search(effort)) >= recall, 1, MOST_EFFORT, precision=32)

    def least_target(self, method: Method, recall: float) -> float:
        return least_target(lambda target: self.recall(method.search(target)), recall)

    def points(self, searches: list[Search]) -> list[Point]:
        count = len(self.queries)
        batches = race(3, *(partial(search, self.queries) for search in searches))
        singles = race(3, *(partial(one_by_one, search, self.queries, count) for search in searches))
        times = zip(searches, batches, singles, strict=True)
        return [Point(self.recall(search), count / batch, count / single) for search, batch, single in times]


def own(contest: Race, method: str) -> Method:
    def build() -> tc.Index:
        index = ours_of(contest.rows)
        index.train(method=method, threads=1)
        return index

    seconds, file = contest.built(method, build, tc.Index.save)
    index = tc.Index.open(file)
    print(f"our {method}: {index.prepared_bytes / contest.rows.size:.2f} bytes a component", flush=True)

    def search(recall: float) -> Search:
        return lambda queries: index.search(queries, K, recall=recall, threads=1)[0]

    return Method(f"Tensor Chain, {method}", seconds, search)


def adapted(contest: Race, name: str, file_name: str, adapter: Adapter) -> Method:
    seconds, file = contest.built(file_name, partial(adapter.build, contest.rows, threads=1), adapter.save)
    return Method(name, seconds, partial(adapter.search, adapter.load(file), K, threads=1))


def peers(contest: Race) -> Iterator[Method]:
    count, dim = contest.rows.shape
    lists = 2 * int(count**0.5)
    ivf = Faiss(f"IVF{lists},{fast_scan(dim)}", training_step=math.ceil(count / TRAINING_ROWS), k_factor=8)
    table: list[tuple[str, str, str, Adapter]] = [
        ("SymphonyQG", "rabitqlib", "symphony", Symphony()),
        ("FAISS HNSW32,SQfp16", "faiss", "hnsw", Faiss("HNSW32,SQfp16")),
        ("ScaNN with SOAR", "scann", "scann", Scann(K, lists, TRAINING_ROWS)),
        ("FAISS IVF,PQx4fs,RFlat", "faiss", "fast-scan", ivf),
    ]
    for name, package, file_name, adapter in table:
        if importlib.util.find_spec(package):
            # Loading the library must not count as building the index.
            importlib.import_module(package)
            yield adapted(contest, name, file_name, adapter)
        else:
            print(f"SKIPPED: {package} is not installed")


def approximate(rows: np.ndarray, queries: np.ndarray, folder: Path) -> dict[str, list[Point]]:
    """Prints the comparisons, and returns the curve of each method."""
    contest = Race(rows, queries, folder)
    ours = [own(contest, "graph"), own(contest, "lists")]
    others = list(peers(contest))
    for peer in others:
        for method in ours:
            show(f"{method.name}, building", method.building, peer.name, peer.building)

    curves: dict[str, list[Point]] = {method.name: [] for method in ours + others}
    for recall in CURVE:
        searches = {method.name: method.search(contest.least_target(method, recall)) for method in ours}
        for peer in others:
            if effort := contest.least_effort(peer, recall):
                searches[peer.name] = peer.search(effort)
        points = dict(zip(searches, contest.points(list(searches.values())), strict=True))
        for name, point in points.items():
            curves[name].append(point)
        for method in ours if recall in TARGETS else []:
            print(f"{method.name}: asked for {recall}, found {contest.recall(method.search(recall)):.4f}")
            for name in (peer.name for peer in others if peer.name in points):
                mine, theirs = points[method.name], points[name]
                show(f"{method.name}, recall {recall}, one query", 1 / mine.single, name, 1 / theirs.single)
                show(f"{method.name}, recall {recall}, batch", 1 / mine.batch, name, 1 / theirs.batch)
    return curves


def plot(curves: dict[str, list[Point]], title: str, out: Path) -> None:
    import matplotlib.pyplot as plt

    plt.rcParams["svg.fonttype"] = "none"
    figure, panels = plt.subplots(1, 2, figsize=(10, 4), sharey=True, layout="constrained")
    for panel, mode, heading in zip(panels, ("single", "batch"), ("one at a time", "in a batch"), strict=True):
        for name, curve in curves.items():
            panel.plot([point.recall for point in curve], [getattr(point, mode) for point in curve], "o-", label=name)
        panel.set(title=f"{title}, {heading}", xlabel=f"recall of the top {K}", xlim=(0.78, 1), yscale="log")
        panel.grid(alpha=0.3)
    panels[0].set_ylabel("queries per second")
    panels[0].legend(fontsize="small")
    figure.savefig(out, metadata={"Date": None})
