"""The distributed results are those of one process, bit for bit."""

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


def test_a_large_k_splits_the_queries_and_pads():
    assert_same_neighbors(tc.dask.search(partitioned((31, 6), False), QUERIES, 3000), tc.search(ROWS, QUERIES, 3000))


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
