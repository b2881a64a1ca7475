"""The nearest rows of a batch of queries, in up to three rounds of tasks.

1. Each partition gives its nearest rows for all queries, and the client merges them by score. A partition gives fewer
   than `k`, since it seldom holds much more than its share of the result.
2. Where a query may need more rows of a partition than it got, that partition gives all `k`.
3. Where scores from different partitions are within rounding of each other, the client fetches the rows and ranks them.

The later rounds read only the partitions that they need, and most searches need neither.
"""

from __future__ import annotations

import math
from collections import defaultdict
from dataclasses import dataclass
from typing import Any, NamedTuple

import numpy as np
from dask.delayed import delayed
from numpy.typing import NDArray

from .. import _search
from .._inputs import DISTANCES, Matrix
from .._progress import Report, part
from ._compute import compute
from ._merge import Candidates, Extent, Ranking, ScoreError, replace_partitions
from ._partitions import Partition, stack, take

# What the client holds at a time. Each limit is about 256 MiB, and more than that takes another reading of the corpus.
MAX_CANDIDATES = 1 << 24
_MAX_FETCHED_VALUES = 1 << 26

# The arrays of a merge then fit in the cache.
_CANDIDATES_PER_MERGE = 1 << 15
# Scoring this many pairs costs about as much as one more call of a search.
_PAIRS_PER_RERANK = 1024
_FIRST_ROUND_SHARE = 0.9


@dataclass(frozen=True)
class Scan:
    """What a worker does with one partition and one block of queries."""

    metric: str
    threads: int | None
    device: str

    @property
    def sign(self) -> int:
        """The factor between a score and its key."""
        return 1 if self.metric in DISTANCES else -1

    def nearest(self, rows: Matrix, start: int, queries: Matrix, depth: int) -> _search.Neighbors:
        """The ids and keys of `depth` rows for each query. An empty partition is searched too, to check its columns."""
        ids, scores = _search.search(
            rows, queries, max(depth, 1), self.metric, threads=self.threads, device=self.device
        )
        return ids[:, :depth] + start, self.sign * scores[:, :depth]


class _Lists(NamedTuple):
    """The nearest rows of one partition, for each query."""

    ids: NDArray[np.int64]
    keys: NDArray[np.float64]
    extent: Extent


class _Pending(NamedTuple):
    """A query that the first round has not decided."""

    query: int
    candidates: Candidates
    near_ties: NDArray[np.intp]
    """The positions of the candidates whose order is not known."""
    exhausted: NDArray[np.intp]
    """The partitions that may have further contenders."""


@dataclass(frozen=True)
class Corpus:
    """What the batches of one call share.

    Attributes:
        k: At most the number of rows.
        depths: The rows that each partition gives for a query in the first round.
    """

    partitions: list[Partition]
    k: int
    depths: list[int]
    scan: Scan
    scheduler: Any


class Batch:
    """Writes the results of the queries in `blocks` into their rows of `found`."""

    def __init__(
        self, corpus: Corpus, blocks: list[Partition], found: _search.Neighbors, report: Report | None
    ) -> None:
        self._corpus = corpus
        self._blocks = blocks
        self._ids, self._scores = found
        self._report = report

    def search(self) -> None:
        corpus = self._corpus
        queries = [block.block for block in self._blocks]
        scans = [self._scan(*each, queries) for each in zip(corpus.partitions, corpus.depths, strict=True)]
        graph = [scans, [delayed(Extent.of)(block) for block in queries]]
        lists, query_extents = compute(graph, corpus.scheduler, part(self._report, 0, _FIRST_ROUND_SHARE))

        of_rows = Extent.union(found.extent for found in lists)
        of_queries = Extent.union(query_extents)
        error = ScoreError.of(corpus.scan.metric, of_rows, of_queries)
        pending = self._merge(lists, error)
        del lists

        self._decide(pending, error, max(of_rows.terms, of_queries.terms))

    def _scan(self, partition: Partition, depth: int, queries: list[Any]) -> Any:
        """The delayed `_Lists`. A common last task makes Dask finish one partition before it reads the next."""
        nearest = delayed(self._corpus.scan.nearest)
        found = [nearest(partition.block, partition.start, block, depth) for block in queries]
        return delayed(_concatenate)(delayed(Extent.of)(partition.block), *found)

    def _merge(self, lists: list[_Lists], error: ScoreError) -> list[_Pending]:
        """Stores the order by score for all queries, and returns those for which it may be wrong."""
        corpus = self._corpus
        depths = np.array(corpus.depths)
        is_cut_short = depths < [min(corpus.k, partition.rows) for partition in corpus.partitions]
        owners = np.repeat(np.arange(len(lists)), depths)
        step = _CANDIDATES_PER_MERGE // max(len(owners), 1) + 1

        pending = []
        for offset in range(0, len(lists[0].ids), step):
            ids = np.concatenate([found.ids[offset : offset + step] for found in lists], axis=1)
            keys = np.concatenate([found.keys[offset : offset + step] for found in lists], axis=1)
            ranking = Ranking.of(Candidates(ids, keys, np.broadcast_to(owners, ids.shape)), corpus.k, error)
            first = self._blocks[0].start + offset
            self._store(slice(first, first + len(ids)), ranking.candidates)

            exhausted = is_cut_short & (ranking.contender_counts(len(lists)) == depths)
            for at in np.flatnonzero(exhausted.any(axis=1) | ranking.near_ties.any(axis=1)).tolist():
                near_ties = np.flatnonzero(ranking.near_ties[at])
                pending.append(
                    _Pending(first + at, ranking.contenders_of(at), near_ties, np.flatnonzero(exhausted[at]))
                )
        return pending

    def _decide(self, pending: list[_Pending], error: ScoreError, terms: int) -> None:
        """Runs the later rounds, on as many queries at a time as the client has room for."""
        if sum(len(each.exhausted) for each in pending) * self._corpus.k > MAX_CANDIDATES and len(pending) > 1:
            for half in _halves(pending):
                self._decide(half, error, terms)
        else:
            self._rerank(self._deepen(pending, error), terms)

    def _deepen(self, pending: list[_Pending], error: ScoreError) -> list[_Pending]:
        """Stores the order by score with `k` rows of each exhausted partition, and returns those with near ties."""
        corpus = self._corpus
        askers = defaultdict(list)
        for each in pending:
            for number in each.exhausted.tolist():
                askers[number].append(each.query)

        scans = []
        for number, queries in askers.items():
            partition = corpus.partitions[number]
            scans.append(self._scan(partition, min(corpus.k, partition.rows), take(self._blocks, np.array(queries))))

        longer = defaultdict(list)
        for (number, queries), found in zip(askers.items(), self._compute(scans), strict=True):
            owners = np.full(found.ids.shape[1], number)
            for query, ids, keys in zip(queries, found.ids, found.keys, strict=True):
                longer[query].append(Candidates(ids, keys, owners))

        ties = []
        for each in pending:
            if len(each.exhausted):
                ranking = Ranking.of(replace_partitions(each.candidates, longer[each.query]), corpus.k, error)
                each = each._replace(candidates=ranking.contenders_of(0), near_ties=np.flatnonzero(ranking.near_ties))
                self._store(each.query, each.candidates)
            if len(each.near_ties):
                ties.append(each)
        return ties

    def _rerank(self, ties: list[_Pending], terms: int) -> None:
        """Stores the exact order. A row has at most `terms` values."""
        if not ties:
            return
        wanted = _tied_ids(ties)
        if (len(wanted) + len(ties)) * terms > _MAX_FETCHED_VALUES and len(ties) > 1:
            for half in _halves(ties):
                self._rerank(half, terms)
            return

        graph = [take(self._corpus.partitions, wanted), take(self._blocks, np.array([tie.query for tie in ties]))]
        rows, queries = map(stack, self._compute(graph))

        # A group of queries is searched in the tied rows of them all.
        rows_per_query = sum(len(tie.near_ties) for tie in ties) // len(ties)
        step = max(math.isqrt(_PAIRS_PER_RERANK // rows_per_query), 1)
        for first in range(0, len(ties), step):
            group = slice(first, first + step)
            ids = _tied_ids(ties[group])
            tied_rows = rows[np.searchsorted(wanted, ids)]
            order, _ = _search.search(tied_rows, queries[group], len(ids), self._corpus.scan.metric, threads=1)

            for (query, candidates, near_ties, _), ranks in zip(ties[group], np.argsort(order), strict=True):
                exact = near_ties[np.argsort(ranks[np.searchsorted(ids, candidates.ids[near_ties])])]
                for values in candidates:
                    values[near_ties] = values[exact]
                self._store(query, candidates)

    def _store(self, queries: int | slice, candidates: Candidates) -> None:
        """Clamps the scores as one process does: none is better than the one before it.

        The partitions have clamped their lists already, but only by rows that precede a row here too.
        """
        k = self._corpus.k
        self._ids[queries] = candidates.ids[..., :k]
        self._scores[queries] = self._corpus.scan.sign * np.maximum.accumulate(candidates.keys[..., :k], axis=-1)

    def _compute(self, graph: list[Any]) -> Any:
        """Runs a later round. It repeats the fraction, so that the caller can still stop the call."""
        report = part(self._report, _FIRST_ROUND_SHARE, _FIRST_ROUND_SHARE)
        return compute(graph, self._corpus.scheduler, report) if graph else []


def _concatenate(extent: Extent, *found: _search.Neighbors) -> _Lists:
    ids, keys = zip(*found, strict=True)
    return _Lists(np.concatenate(ids), np.concatenate(keys), extent)


def _tied_ids(ties: list[_Pending]) -> NDArray[np.int64]:
    return np.unique(np.concatenate([tie.candidates.ids[tie.near_ties] for tie in ties]))


def _halves(items: list[_Pending]) -> tuple[list[_Pending], list[_Pending]]:
    return items[: len(items) // 2], items[len(items) // 2 :]
