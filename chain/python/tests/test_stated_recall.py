"""The recall that an index states holds for every kind of rows, change and filter.

Each case is one index. Its cells cross the filters with queries that are drawn like all rows, like the crowded ones,
and like the removed ones. Queries that are unlike any row have a test of their own.
"""

import itertools
from typing import NamedTuple

import numpy as np
import pytest

import tensorchain as tc

ROWS = 16_000
DIM = 48
DIRECTIONS = 10
TOPICS = 12
# Enough that chance moves a cell by less than 0.005. Each later page is a call of its own, so they are fewer.
QUERIES = 2_000
PAGED_QUERIES = 500
K = 10
TARGET = 0.95
TOLERANCE = 0.02
UNLIKE_TOLERANCE = 0.03

KINDS = ["plain", "one cloud", "common direction", "uneven norms", "near copies", "exact copies", "outliers"]
INDEXES = ["cosine lists", "l2 lists", "cosine graph", "l2 graph", "dot graph", "cosine fast", "l2 fast"]
CHANGES = [
    "none",
    *(f"{change}{refresh}" for change in ("added", "edge", "hole", "topic") for refresh in ("", " refreshed")),
]
IN_THE_GATE = [
    ("common direction", "dot graph", "none"),
    ("near copies", "l2 graph", "none"),
    ("plain", "l2 lists", "topic"),
    ("one cloud", "l2 lists", "hole"),
]


class Drawn(NamedTuple):
    rows: np.ndarray
    topics: np.ndarray
    spread: np.ndarray
    """How far each row is from the middle of its topic."""
    is_crowded: np.ndarray


def draw(kind, count, seed):
    """Rows of overlapping topics in a few directions. The topics and the crowds are the same for every seed."""
    fixed, rng = np.random.default_rng(0), np.random.default_rng(seed)
    basis = fixed.normal(size=(DIRECTIONS, DIM))
    middles = fixed.normal(size=(TOPICS, DIRECTIONS))
    originals = fixed.normal(size=(20, DIRECTIONS)) + middles[np.arange(20) % TOPICS]

    topics = rng.integers(TOPICS, size=count)
    offsets = rng.normal(size=(count, DIRECTIONS))
    rows = offsets if kind == "one cloud" else (middles[topics] + offsets) @ basis
    is_crowded = (rng.random(count) < 0.15) & kind.endswith("copies")
    if kind.endswith("copies"):
        # Crowds of about 20 to 600 rows.
        chosen = (20 * rng.random(is_crowded.sum()) ** 2).astype(int)
        noise = rng.normal(0, 0.05 if kind == "near copies" else 0, (len(chosen), DIM))
        rows[is_crowded] = (originals @ basis)[chosen] + noise
    elif kind == "common direction":
        rows[:, 0] = rng.normal(300, 10, count)
    elif kind == "uneven norms":
        rows *= rng.lognormal(0, 0.7, (count, 1))
    elif kind == "outliers":
        rows[rng.random(count) < 0.01] *= 30
    return Drawn(rows.astype(np.float32), topics, np.linalg.norm(offsets, axis=1), is_crowded)


def is_removed(drawn, change):
    if change.startswith("edge"):
        return drawn.spread > 3.8
    if change.startswith("hole"):
        return drawn.spread < 2.35
    return (drawn.topics < 2) & change.startswith("topic")


def changed_index(drawn, metric, method, change):
    index = tc.Index(drawn.rows.shape[1])
    # The last rows are all of the topics that the first ones hardly have.
    order = np.argsort(drawn.topics < 2, kind="stable") if change.startswith("added") else np.arange(ROWS)
    first = order[: ROWS * 17 // 20] if change.startswith("added") else order
    index.add(drawn.rows[first], first)
    index.train(metric, method="lists" if method == "lists" else "graph", fast_build=method == "fast", max_k=K)

    later = order[len(first) :]
    if len(later):
        index.add(drawn.rows[later], later)
    index.remove(np.flatnonzero(is_removed(drawn, change)))
    if change.endswith("refreshed"):
        index.refresh()
    return index


def groups_of_queries(kind, metric, change):
    new = draw(kind, 20 * QUERIES, seed=2)
    if metric == "dot" and kind.endswith("copies"):
        # By dot product, the queries that meet a crowd are not its members, but all those that it answers.
        stored = draw(kind, ROWS, seed=1)
        nearest, _ = tc.search(stored.rows, new.rows, K, metric)
        new = new._replace(is_crowded=stored.is_crowded[nearest].any(axis=1) & ~new.is_crowded)
    groups = {
        "all": new.rows,
        "crowded": new.rows[new.is_crowded],
        "removed": new.rows[is_removed(new, change)],
        "added": new.rows[(new.topics < 2) & change.startswith("added")],
    }
    if (kind, metric) == ("common direction", "dot"):
        # As the hidden states of a language model are to its tokens.
        groups["without the direction"] = new.rows * (np.arange(DIM) > 0)
    return {name: queries[:QUERIES] for name, queries in groups.items() if len(queries)}


def pages(index, metric, queries, skipped):
    """The calls that leave out so many of the nearest rows of each query."""
    seen, _ = index.search(queries, skipped, metric)
    return [(query[None], {"exclude": ids}) for query, ids in zip(queries, seen, strict=True)]


def shortfall(index, metric, calls, target=TARGET):
    """The stated recall less the true one, over some calls. A row that ties with the last true one counts."""
    stated, found = [], []
    for queries, options in calls:
        got = index.search(queries, K, metric, recall=target, **options)
        last = index.search(queries, K, metric, **options)[1][:, -1:]
        found.extend((got[1] <= last if metric == "l2" else got[1] >= last).mean(axis=1))
        stated.extend([got.recall] * len(queries))
    return np.mean(stated) - np.mean(found)


def shortfalls(kind, kind_of_index, change):
    metric, method = kind_of_index.split()
    drawn = draw(kind, ROWS, seed=1)
    index = changed_index(drawn, metric, method, change)

    cells = {}
    for group, queries in groups_of_queries(kind, metric, change).items():
        filters = {
            "no filter": [(queries, {})],
            "a random half": [(queries, {"only": np.arange(0, ROWS, 2)})],
            "half of the topics": [(queries, {"only": np.flatnonzero(drawn.topics % 2)})],
            "the second page": pages(index, metric, queries[:PAGED_QUERIES], K),
            "a later page": pages(index, metric, queries[:PAGED_QUERIES], 20 * K),
        }
        for name, calls in filters.items():
            cells[group, name] = shortfall(index, metric, calls)
    return cells


def cases():
    for case in itertools.product(KINDS, INDEXES, CHANGES):
        marks = [] if case in IN_THE_GATE else [pytest.mark.slow]
        yield pytest.param(*case, marks=marks)


@pytest.mark.parametrize(("kind", "kind_of_index", "change"), list(cases()))
def test_the_true_recall_is_close_to_the_stated_one(kind, kind_of_index, change):
    assert {cell: gap for cell, gap in shortfalls(kind, kind_of_index, change).items() if gap > TOLERANCE} == {}


def test_a_low_target_holds_on_the_second_page_too():
    index = changed_index(draw("one cloud", ROWS, seed=1), "l2", "lists", "none")
    calls = pages(index, "l2", draw("one cloud", QUERIES, seed=2).rows, K)
    assert shortfall(index, "l2", calls, target=0.8) <= TOLERANCE


def unlike_queries(rows):
    rng = np.random.default_rng(3)
    a, b, c = np.split(rows, 3)
    return {
        "analogies": a - b + c,
        "noise": rng.normal(rows.mean(axis=0), rows.std(axis=0), a.shape),
        "far away": a + 3 * (b - rows.mean(axis=0)),
        "negatives": -a,
        "means": rng.choice(rows, (len(a), 5)).mean(axis=1),
    }


def marks_of_unlike(kind, index):
    if (kind, index) == ("uneven norms", "l2 lists"):
        reason = "the long rows have such distant neighbours that analogies do not stand out"
        return [pytest.mark.slow, pytest.mark.xfail(reason=reason, strict=True)]
    return [] if kind == "plain" and "l2" in index else [pytest.mark.slow]


@pytest.mark.parametrize(
    ("kind", "kind_of_index"),
    [pytest.param(*case, marks=marks_of_unlike(*case)) for case in itertools.product(KINDS, INDEXES)],
)
def test_the_stated_recall_holds_for_queries_that_are_unlike_the_rows(kind, kind_of_index):
    metric, method = kind_of_index.split()
    index = changed_index(draw(kind, ROWS, seed=1), metric, method, "none")
    groups = unlike_queries(draw(kind, 3 * PAGED_QUERIES, seed=2).rows)
    if method == "lists":
        # The manual names this limit.
        del groups["means"]
    gaps = {name: shortfall(index, metric, [(queries.astype(np.float32), {})]) for name, queries in groups.items()}
    assert {name: gap for name, gap in gaps.items() if gap > UNLIKE_TOLERANCE} == {}
