"""The distributed results are those of one process, bit for bit."""

import collections

import dask.array as da
import numpy as np
import pytest
import scipy.sparse

import tensorchain as tc
import tensorchain.dask

# Few distinct values, so that many scores tie across partitions.
ROWS = np.random.default_rng(0).integers(-1, 3, (60, 6)).astype(np.float32)
ROWS[[7, 41]] = 0
QUERIES = np.random.default_rng(1).integers(-1, 3, (9, 6)).astype(np.float64)
CHUNKS = [(60, 6), (11, 4), ((1, 0, 57, 2), 6)]
METRICS = ["cosine", "dot", "l2", "jaccard"]


def partitioned(chunks, sparse):
    array = da.from_array(ROWS, chunks=chunks)
    return array.map_blocks(scipy.sparse.csr_array) if sparse else array


def whole(sparse):
    return scipy.sparse.csr_array(ROWS) if sparse else ROWS


def assert_same_neighbors(got, expected):
    for ours, theirs in zip(got, expected, strict=True):
        np.testing.assert_array_equal(ours, theirs, strict=True)
        assert ours.tobytes() == theirs.tobytes()


def assert_same_pairs(got, expected):
    assert (type(got), got.shape) == (type(expected), expected.shape)
    assert expected.nnz > 0
    for part in ("indptr", "indices", "data"):
        np.testing.assert_array_equal(getattr(got, part), getattr(expected, part))


@pytest.mark.parametrize("sparse", [False, True])
@pytest.mark.parametrize("metric", METRICS)
@pytest.mark.parametrize("chunks", CHUNKS)
def test_search_does_not_depend_on_the_partitions(chunks, metric, sparse):
    got = tc.dask.search(partitioned(chunks, sparse), QUERIES, 7, metric)
    assert_same_neighbors(got, tc.search(whole(sparse), QUERIES, 7, metric))


@pytest.mark.parametrize("sparse", [False, True])
@pytest.mark.parametrize(("metric", "threshold"), [("cosine", 0.5), ("dot", 6), ("l2", 2), ("jaccard", 0.8)])
@pytest.mark.parametrize("chunks", CHUNKS[1:])
def test_pairs_do_not_depend_on_the_partitions(chunks, metric, threshold, sparse):
    for other in (None, QUERIES):
        got = tc.dask.pairs(partitioned(chunks, sparse), other, threshold=threshold, metric=metric)
        assert_same_pairs(got, tc.pairs(whole(sparse), other, threshold=threshold, metric=metric))


def test_scores_that_round_to_the_same_float_keep_their_exact_order():
    corpus = da.from_array(np.array([[1, 1e-30], [1, 2e-30]]), chunks=(1, 2))
    ids, scores = tc.dask.search(corpus, [1, 1], 2, "dot")
    assert (ids.tolist(), scores.tolist()) == ([[1, 0]], [[1.0, 1.0]])


@pytest.mark.parametrize("layout", [np.asarray, scipy.sparse.csr_array])
@pytest.mark.parametrize("metric", ["dot", "cosine"])
def test_a_score_that_cancels_to_zero_keeps_its_exact_order(metric, layout):
    rows = np.array([[2**60, 1, -(2**60)], [2**60, -(2**60), 0.5]], np.float32)
    ids, scores = tc.dask.search(da.from_array(rows, (1, 3)).map_blocks(layout), [1, 1, 1], 2, metric)
    assert (ids.tolist(), scores.tolist()) == ([[0, 1]], [[0.0, 0.0]])


def test_a_large_k_pads():
    assert_same_neighbors(tc.dask.search(partitioned((31, 6), False), QUERIES, 3000), tc.search(ROWS, QUERIES, 3000))


def hard_rows(kind):
    random = np.random.default_rng(2)
    normal = random.normal(size=(340, 6))
    # Their scores differ by about one rounding error, so that the rounded order is wrong and scores are clamped.
    tiny_terms = np.hstack([np.ones((340, 1)), normal[:, 1:] * 1e-8])
    return {
        "normal": normal,
        "sorted": normal + np.sort(random.normal(size=340))[:, None] * 5,
        "duplicates": normal[random.integers(0, 20, 340)],
        "mostly zeros": np.abs(normal) * (random.random((340, 6)) < 0.1),
        "tiny terms": tiny_terms,
        "positive tiny terms": np.abs(tiny_terms),
        "cancellation": np.hstack([np.full((340, 1), 1e8), normal[:, :4], np.resize([1e8, -1e8], (340, 1))]),
        "far queries": np.vstack([tiny_terms[:300] * 1e-8, tiny_terms[300:] * 1e-8 + 1]),
        "int8": (normal * 2).astype(np.int8),
        "uint8": np.abs(normal * 2).astype(np.uint8),
        "float16": normal.astype(np.float16),
        "bool": normal > 0,
    }[kind]


def compare(rows, k, metric, layout=np.asarray):
    """Searches all but the last 40 rows for those."""
    corpus = da.from_array(rows[:-40], (70, -1)).map_blocks(layout)
    queries = da.from_array(rows[-40:], (25, -1)).map_blocks(layout)
    got = tc.dask.search(corpus, queries, k, metric, scheduler="sync")
    assert_same_neighbors(got, tc.search(layout(rows[:-40]), layout(rows[-40:]), k, metric))


@pytest.mark.parametrize("layout", [np.asarray, scipy.sparse.csr_array])
@pytest.mark.parametrize("metric", METRICS)
@pytest.mark.parametrize(
    "kind", ["sorted", "duplicates", "mostly zeros", "tiny terms", "positive tiny terms", "cancellation", "far queries"]
)
def test_ties_and_uneven_shares(kind, metric, layout):
    compare(hard_rows(kind).astype(np.float32), 40, metric, layout)


@pytest.mark.parametrize("metric", [*METRICS, "euclidean"])
@pytest.mark.parametrize("dtype", ["int8", "uint8", "float16", "bool"])
def test_every_type(dtype, metric):
    compare(hard_rows(dtype), 12, metric)


@pytest.mark.parametrize("kind", ["sorted", "duplicates"])
def test_work_that_exceeds_the_memory_budget_is_divided(kind, monkeypatch):
    monkeypatch.setattr("tensorchain.dask._search.MAX_CANDIDATES", 1500)
    monkeypatch.setattr("tensorchain.dask._search._QUERIES_PER_TASK", 7)
    monkeypatch.setattr("tensorchain.dask._nearest.MAX_CANDIDATES", 100)
    monkeypatch.setattr("tensorchain.dask._nearest._MAX_FETCHED_VALUES", 600)
    monkeypatch.setattr("tensorchain.dask._nearest._CANDIDATES_PER_MERGE", 300)
    compare(hard_rows(kind), 40, "l2")


def test_no_rows_or_no_queries():
    for rows, queries in (ROWS[:0], QUERIES), (ROWS, QUERIES[:0]):
        assert_same_neighbors(tc.dask.search(da.from_array(rows, (11, 6)), queries), tc.search(rows, queries))


@pytest.mark.parametrize(("kind", "metric"), [("normal", "dot"), ("mostly zeros", "jaccard"), ("duplicates", "l2")])
def test_a_partition_is_read_once_and_again_only_for_near_ties(kind, metric):
    reads = collections.Counter()

    def read(block, block_id=None):
        reads[block_id] += 1
        return block

    rows = hard_rows(kind)
    corpus = da.from_array(rows, (85, -1)).map_blocks(read, meta=rows[:0], name=f"read-{kind}")
    tc.dask.search(corpus, np.tile(rows[:30], (40, 1)), 340 if metric == "jaccard" else 50, metric, scheduler="sync")
    assert list(reads.values()) == [2 if kind == "duplicates" else 1] * 4


def test_a_chunk_of_another_size_than_declared_is_refused():
    corpus = partitioned((30, 6), False).map_blocks(lambda block: block[1:])
    with pytest.raises(ValueError, match="got 29 rows, expected 30"):
        tc.dask.search(corpus, QUERIES)


def test_bad_input_names_the_partition():
    rows = ROWS.copy()
    rows[33, 2] = np.nan
    with pytest.raises(ValueError, match=r"corpus\[30:60\]: row 3: got NaN"):
        tc.dask.search(da.from_array(rows, chunks=(30, 6)), QUERIES)
    array = partitioned((30, 6), False)
    with pytest.raises(ValueError, match="compute_chunk_sizes"):
        tc.dask.pairs(array[array[:, 0] > 0], threshold=0.5)


@pytest.mark.slow
def test_two_worker_processes():
    from distributed import Client, LocalCluster  # takes a second to import

    options = {"n_workers": 2, "threads_per_worker": 1, "host": "127.0.0.1", "dashboard_address": "127.0.0.1:0"}
    with LocalCluster(processes=True, **options) as cluster, Client(cluster) as client:
        corpus = partitioned((11, 6), False).persist()
        assert_same_neighbors(tc.dask.search(corpus, da.from_array(QUERIES, (4, 6))), tc.search(ROWS, QUERIES))
        assert_same_pairs(tc.dask.pairs(corpus, threshold=0.5), tc.pairs(ROWS, threshold=0.5))
        executed = client.run(lambda dask_worker: dask_worker.state.executed_count)
        assert [count > 0 for count in executed.values()] == [True, True]
