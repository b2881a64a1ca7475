"""k-means on Dask returns the bytes of one process."""

import os
import pickle
from pathlib import Path
from typing import Any

import dask.array as da
import numpy as np
import pytest
import scipy.sparse
from dask.local import get_sync

import tensorchain as tc
import tensorchain.dask

RANDOM = np.random.default_rng(0)
ROWS = RANDOM.normal(size=(120, 5)).astype(np.float32)
ROWS[RANDOM.random(ROWS.shape) < 0.3] = 0
ROWS[[0, 41]] = 0
WEIGHTS = RANDOM.random(120) * (RANDOM.random(120) < 0.8)
UNEVEN = ((1, 0, 87, 32), 5)
metrics = pytest.mark.parametrize("metric", ["l2", "cosine"])


def assert_same(got: tc.KMeansResult, expected: tc.KMeansResult) -> None:
    np.testing.assert_array_equal(got.centers.view(np.uint32), expected.centers.view(np.uint32), strict=True)
    np.testing.assert_array_equal(got.labels, expected.labels, strict=True)
    assert repr(got[2:]) == repr(expected[2:])


def compare(rows: Any, chunks: Any, k: int, *, layout: Any = np.asarray, **options: Any) -> tc.KMeansResult:
    got = tc.dask.kmeans(da.from_array(rows, chunks).map_blocks(layout), k, scheduler="sync", **options)
    assert_same(got, tc.kmeans(layout(rows), k, **{"init": "sampled", **options}))
    return got


@pytest.mark.parametrize("chunks", [(120, 5), (17, 3), UNEVEN])
def test_the_partitions_do_not_matter(chunks: Any) -> None:
    assert compare(ROWS, chunks, 4, tol=0).iterations > 2


OPTIONS = {
    "weights": {"weights": WEIGHTS},
    "equal weights": {"weights": 0.3 * (WEIGHTS > 0)},
    "tolerance": {"tol": 0.2, "weights": WEIGHTS},
    "runs": {"n_init": 3, "max_iter": 1, "seed": 2**64 - 1},
    "no iteration": {"init": ROWS[1:5], "max_iter": 0},
    "empty clusters": {"init": np.ones((4, 5)), "weights": WEIGHTS},
}


@metrics
@pytest.mark.parametrize("layout", [np.asarray, scipy.sparse.csr_array])
@pytest.mark.parametrize("case", OPTIONS)
def test_every_option(case: str, layout: Any, metric: str) -> None:
    compare(ROWS, UNEVEN, 4, layout=layout, metric=metric, **OPTIONS[case])


@metrics
@pytest.mark.parametrize("dtype", ["float16", "int8", "uint8", "float64"])
def test_every_type(dtype: str, metric: str) -> None:
    compare(np.abs(30 * ROWS).astype(dtype), UNEVEN, 3, metric=metric, max_iter=2)


def test_sums_are_taken_in_the_order_of_the_rows() -> None:
    # Adding the sums of the partitions would lose both small terms, and exact sums neither.
    rows = np.array([[2.0**60], [1], [-(2.0**60)], [1]])
    assert compare(rows, (2, 1), 1).centers.tolist() == [[0.25]]


def test_large_partitions_are_summed_in_groups_of_clusters(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tensorchain.dask._passes._VALUES_PER_SUM_TASK", 1)
    compare(ROWS, UNEVEN, 5, weights=WEIGHTS)


def test_directions_that_cancel_out() -> None:
    rows = np.array([[3, 1], [-3, -1], [1, 7], [-1, -7]])
    for k in (1, 2):
        compare(rows, (3, 2), k, metric="cosine")


@metrics
def test_few_rows_are_their_own_sample(metric: str) -> None:
    compare(ROWS, UNEVEN, 20, metric=metric, weights=WEIGHTS)
    assert len(compare(np.tile(ROWS[1:4], (5, 1)), (4, 5), 6, metric=metric).centers) == 3


def test_weights_and_centres_may_be_dask_arrays() -> None:
    rows = da.from_array(ROWS, UNEVEN)
    got = tc.dask.kmeans(rows, 3, init=rows[1:4], weights=da.from_array(WEIGHTS, 50))
    assert_same(got, tc.kmeans(ROWS, 3, init=ROWS[1:4], weights=WEIGHTS))


def test_the_client_receives_neither_the_rows_nor_their_sample() -> None:
    received = []

    def scheduler(graph: Any, keys: Any, **options: Any) -> Any:
        results = get_sync(graph, keys, **options)
        received.append(len(pickle.dumps(results)))
        return results

    rows = np.tile(ROWS, 200)
    tc.dask.kmeans(da.from_array(rows, (40, -1)), 2, max_iter=2, scheduler=scheduler)
    assert max(received) < rows[:8].nbytes


@pytest.mark.parametrize(
    ("rows", "options", "message"),
    [
        (ROWS, {"init": "k-means++"}, "expected 'sampled' or the first centres on Dask"),
        (ROWS, {"method": "local"}, "expected 'lloyd' on Dask"),
        (ROWS, {"init": ROWS[:3, :4]}, r"init: got shape \(3, 4\), expected \(3, 5\)"),
        (ROWS, {"init": ROWS[:3], "metric": "cosine"}, "centroid 0 is zero"),
        (ROWS, {"init": ROWS[:3] * np.nan}, "init: row 0"),
        (ROWS, {"weights": [1]}, "one for each row"),
        (ROWS[:0], {}, "at most the 0 rows"),
        (ROWS * 0, {"metric": "cosine"}, "only rows of zeros"),
        (np.tile(ROWS[:2], (60, 1)), {}, "only 2 of the 48 sampled rows are distinct"),
        (np.vstack([ROWS, [np.nan] * 5]), {}, r"X\[100:121\]: row 20: got NaN"),
    ],
)
def test_a_refusal_names_its_cause(rows: Any, options: dict[str, Any], message: str) -> None:
    with pytest.raises(ValueError, match=message):
        tc.dask.kmeans(da.from_array(rows, (50, 5)), 3, **options)


@pytest.mark.slow
def test_a_worker_dies_during_an_iteration(tmp_path: Path) -> None:
    from distributed import Client, LocalCluster  # takes a second to import

    readers = tmp_path / "readers"
    fatal_read = 7  # after the survey, two passes for the variance, the seeding and two labellings

    def read(block: Any, block_id: Any = None) -> Any:
        if block_id == (3, 0):
            with readers.open("a") as file:
                print(os.getpid(), file=file)
            if len(readers.read_text().split()) == fatal_read:
                os._exit(1)
        return block

    options = {"n_workers": 2, "threads_per_worker": 1, "host": "127.0.0.1", "dashboard_address": None}
    # Even without a dashboard the scheduler serves HTTP, by default on a fixed port.
    scheduler = {"dashboard_address": "127.0.0.1:0"}
    with LocalCluster(processes=True, scheduler_kwargs=scheduler, **options) as cluster, Client(cluster):
        rows = da.from_array(ROWS, (20, 5)).persist().map_blocks(read, meta=ROWS[:0])
        got = tc.dask.kmeans(rows, 4, metric="cosine", weights=WEIGHTS)

    assert_same(got, tc.kmeans(ROWS, 4, metric="cosine", weights=WEIGHTS, init="sampled"))
    processes = readers.read_text().split()
    assert got.iterations > 2
    assert processes[fatal_read - 1] not in processes[fatal_read:]
