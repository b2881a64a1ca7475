"""Search and joins against brute force in float64."""

import numpy as np
import pytest
import scipy.sparse as sp
from scipy.spatial.distance import cdist

import tensorchain as tc

METRICS = ["cosine", "dot", "l2", "jaccard"]
THRESHOLDS = {"cosine": 0.4321, "dot": 1.5, "l2": 2.5, "jaccard": 0.4321}
layouts = pytest.mark.parametrize("layout", [np.asarray, sp.csr_array], ids=["dense", "sparse"])
metrics = pytest.mark.parametrize("metric", METRICS)


def rows(count, seed):
    rng = np.random.default_rng(seed)
    values = rng.normal(size=(count, 12)) * (rng.random((count, 12)) < 0.5)
    values[:, 0] = rng.normal(size=count)
    return values.astype(np.float32)


CORPUS, QUERIES = rows(90, 1), rows(20, 2)


def scores_of(left, right, metric):
    left, right = left.astype(np.float64), right.astype(np.float64)
    if metric == "jaccard":
        shared = (left != 0).astype(int) @ (right != 0).T
        return shared / ((left != 0).sum(1)[:, None] + (right != 0).sum(1) - shared)
    if metric == "cosine":
        return 1 - cdist(left, right, "cosine")
    return cdist(left, right) if metric == "l2" else left @ right.T


def ranking(scores, metric):
    return np.argsort(scores if metric == "l2" else -scores, axis=1, kind="stable")


def within(scores, metric, threshold):
    return scores <= threshold if metric == "l2" else scores >= threshold


@layouts
@metrics
def test_search(layout, metric):
    expected = scores_of(QUERIES, CORPUS, metric)
    ids, scores = tc.search(layout(CORPUS), layout(QUERIES), 7, metric)
    np.testing.assert_array_equal(ids, ranking(expected, metric)[:, :7], strict=True)
    np.testing.assert_allclose(scores, np.take_along_axis(expected, ids, 1), atol=1e-12)


@layouts
@metrics
def test_range_search(layout, metric):
    expected = scores_of(QUERIES, CORPUS, metric)
    kept = within(expected, metric, THRESHOLDS[metric])
    offsets, ids, _ = tc.range_search(layout(CORPUS), layout(QUERIES), THRESHOLDS[metric], metric)
    assert 0 < len(ids) < expected.size
    for query, order in enumerate(ranking(expected, metric)):
        assert ids[offsets[query] : offsets[query + 1]].tolist() == order[kept[query, order]].tolist()


@layouts
@metrics
@pytest.mark.parametrize("other", [None, QUERIES], ids=["self", "between"])
def test_pairs_and_distances(layout, metric, other):
    expected = scores_of(CORPUS, CORPUS if other is None else other, metric)
    kept = within(expected, metric, THRESHOLDS[metric])
    kept = np.triu(kept, 1) if other is None else kept
    operands = layout(CORPUS), None if other is None else layout(other)
    found = tc.pairs(*operands, threshold=THRESHOLDS[metric], metric=metric)
    assert isinstance(found, sp.csr_array) and found.has_canonical_format and found.nnz == kept.sum() > 0
    np.testing.assert_allclose(found.toarray(), expected * kept, atol=1e-12)
    np.testing.assert_allclose(tc.distances(*operands, metric), expected, atol=1e-12)
    rounded = tc.distances(*operands, metric, dtype="float32")
    assert rounded.tobytes() == tc.distances(*operands, metric).astype(np.float32).tobytes()
    with pytest.raises(ValueError, match="dtype: got int8, expected float32 or float64"):
        tc.distances(*operands, metric, dtype="int8")


@layouts
def test_pairs_whose_score_is_zero_are_stored(layout):
    points = layout(np.array([[1.0, 0], [0, 1], [1, 0]]))
    assert tc.pairs(points, threshold=0, metric="l2").indices.tolist() == [2]
    assert tc.pairs(points, threshold=0).data.tolist() == [0, 1, 0]


@layouts
def test_top_n_is_the_largest_values_of_the_product(layout):
    product = scores_of(QUERIES, CORPUS, "dot")
    kept = (product >= np.sort(product, axis=1)[:, [-3]]) & (product >= 3)
    found = tc.top_n(layout(QUERIES), layout(CORPUS), 3, threshold=3, metric="dot")
    np.testing.assert_allclose(found.toarray(), product * kept, atol=1e-12)
    assert tc.top_n(layout([[1, 0]]), layout([[0, 1], [2, 0]]), 2).indices.tolist() == [1]


@layouts
def test_a_threshold_is_the_decimal_that_it_prints_as(layout):
    # The cosine is 4/5, and the float64 and float32 nearest to 0.8 are both above that.
    points = layout(np.array([[1, 0], [4, 3]]))
    counts = [tc.pairs(points, threshold=t).nnz for t in (0.8, np.float32(0.8), np.nextafter(0.8, 1))]
    assert counts == [1, 1, 0]


@layouts
def test_missing_neighbours_are_padded(layout):
    ids, scores = tc.search(layout([[3, 4]]), [[0, 0]], 2, "l2")
    assert (ids.tolist(), scores.tolist()) == ([[0, -1]], [[5, np.inf]])
    empty = layout(np.empty((0, 2)))
    ids, scores = tc.search(empty, [[1, 0]], 1)
    assert (ids.tolist(), scores.tolist()) == ([[-1]], [[-np.inf]])
    assert tc.search([[1, 0]], empty, 3)[0].shape == (0, 3)
    assert tc.pairs(empty, threshold=0.5).shape == tc.distances(empty).shape == (0, 0)


def test_queries_beyond_one_batch():
    # The first batch has 2**24 / rows queries.
    corpus = sp.eye_array(2**16, format="csr")
    index = tc.Index(2**16, sparse=True)
    index.add(corpus)
    for offsets, ids, _ in tc.range_search(corpus, corpus[:300], 0.5), index.range_search(corpus[:300], 0.5):
        assert (offsets.tolist(), ids.tolist()) == (list(range(301)), list(range(300)))


@pytest.mark.slow
def test_dense_queries_beyond_one_batch():
    corpus = np.arange(2**16, dtype=np.float32)[:, None]
    assert tc.range_search(corpus, corpus[:300], 0.5, "l2")[1].tolist() == list(range(300))


@pytest.mark.parametrize("options", [{"threads": 1}, {"threads": 3}, {"device": "scalar"}])
def test_results_do_not_depend_on_threads_or_device(options):
    np.testing.assert_array_equal(tc.search(CORPUS, QUERIES, **options), tc.search(CORPUS, QUERIES))
