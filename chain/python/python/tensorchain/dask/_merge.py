"""Merges the nearest rows of several partitions by their rounded scores, and tells where that may be wrong."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from .._inputs import Matrix, is_sparse

_UNIT_ROUNDOFF = 2.0**-53
# Different quotients of smaller counts round to different floats.
_MAX_EXACT_SET = 2**26


class Extent(NamedTuple):
    """What the rounding error of a score depends on, for some rows."""

    terms: int
    """The most values that a row stores."""
    magnitude: float
    """No value is larger."""
    has_negatives: bool

    @staticmethod
    def of(rows: Matrix) -> Extent:
        values = rows.data if is_sparse(rows) else rows
        least = float(values.min(initial=0))
        magnitude = max(float(values.max(initial=0)), -least)
        if not is_sparse(rows):
            return Extent(rows.shape[1], magnitude, least < 0)

        # The values of a repeated column add up.
        terms = int(np.diff(rows.indptr).max(initial=0))
        return Extent(terms, magnitude * terms, least < 0)

    @staticmethod
    def union(extents: Iterable[Extent]) -> Extent:
        return Extent(*map(max, zip(*extents, strict=True)))


class ScoreError(NamedTuple):
    """How far a score can be from the exact one. The proof is in `kernels/src/exact/score_error.rs`."""

    absolute: float
    relative: float

    @staticmethod
    def of(metric: str, rows: Extent, queries: Extent) -> ScoreError:
        terms = rows.terms + queries.terms
        if metric == "jaccard" and terms < _MAX_EXACT_SET:
            return ScoreError(0.0, 0.0)

        bound = 2 * (terms + 16) * _UNIT_ROUNDOFF
        # Without cancellation the error is relative, so the many scores of 0 in sparse counts are exact ties.
        if metric in ("l2", "jaccard") or not (rows.has_negatives or queries.has_negatives):
            return ScoreError(0.0, bound)
        if metric == "cosine":
            return ScoreError(bound, 0.0)
        return ScoreError(bound * min(rows.terms, queries.terms) * rows.magnitude * queries.magnitude, 0.0)


class Candidates(NamedTuple):
    """Rows for one query, or a matrix of them for several. Those of one partition are in exact order."""

    ids: NDArray[np.int64]
    keys: NDArray[np.float64]
    """The distances, or the negated similarities."""
    partitions: NDArray[np.intp]


class Ranking(NamedTuple):
    """Candidates by key, ties by partition.

    A run is a sequence of candidates, each within rounding of the one before it. Different runs are in exact order,
    and so is a run from a single partition.
    """

    candidates: Candidates
    contenders: NDArray[np.bool_]
    """The candidates that may be among the nearest `k`: all up to the end of the k-th one's run."""
    near_ties: NDArray[np.bool_]
    """The contenders in runs from several partitions. Only the rows themselves can decide their order."""

    @staticmethod
    def of(candidates: Candidates, k: int, error: ScoreError) -> Ranking:
        """Takes queries × candidates, where equal keys are in the order of their partitions."""
        queries, width = candidates.keys.shape
        order = np.argsort(candidates.keys, kind="stable") + width * np.arange(queries)[:, None]
        ids, keys, partitions = (values.ravel()[order] for values in candidates)

        errors = error.absolute + error.relative * np.abs(keys)
        starts_run = np.ones(keys.shape, bool)
        starts_run[:, 1:] = np.diff(keys) >= errors[:, :-1] + errors[:, 1:]
        runs = np.cumsum(starts_run).reshape(keys.shape)
        contenders = runs <= runs[:, k - 1 : k]

        changes_partition = ~starts_run[:, 1:] & (partitions[:, 1:] != partitions[:, :-1])
        is_mixed = np.zeros(runs.size + 1, bool)
        is_mixed[runs[:, 1:][changes_partition]] = True
        return Ranking(Candidates(ids, keys, partitions), contenders, contenders & is_mixed[runs])

    def contenders_of(self, query: int) -> Candidates:
        return Candidates._make(values[query, self.contenders[query]] for values in self.candidates)

    def contender_counts(self, partitions: int) -> NDArray[np.intp]:
        """Queries × partitions."""
        queries = len(self.contenders)
        cells = self.candidates.partitions + partitions * np.arange(queries)[:, None]
        return np.bincount(cells[self.contenders], minlength=queries * partitions).reshape(queries, partitions)


def replace_partitions(candidates: Candidates, lists: list[Candidates]) -> Candidates:
    """The input of a `Ranking` for one query, with `lists` in place of the candidates from the same partitions."""
    is_kept = np.ones(len(candidates.ids), bool)
    for longer in lists:
        is_kept &= candidates.partitions != longer.partitions[0]

    kept = [values[is_kept] for values in candidates]
    ids, keys, partitions = map(np.concatenate, zip(kept, *lists, strict=True))
    order = np.argsort(partitions, kind="stable")[None]
    return Candidates(ids[order], keys[order], partitions[order])
