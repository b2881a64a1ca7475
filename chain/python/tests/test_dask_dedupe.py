"""`tensorchain.dask.dedupe` keeps the rows that one machine keeps."""

import os
import signal

import dask.array as da
import numpy as np
import pytest
import scipy.sparse
from embeddings import RECALL, THRESHOLD, assert_same_verdicts, embeddings, with_crowd, write_shards

import tensorchain as tc
import tensorchain.dask
from tensorchain.dask import _stored


@pytest.fixture(autouse=True)
def small_batches(monkeypatch):
    monkeypatch.setattr(_stored, "_batch_bytes", lambda _: 1 << 20)


@pytest.mark.parametrize(
    ("values", "metric", "threshold"),
    [(embeddings(), "cosine", THRESHOLD), (with_crowd(embeddings(28_000)), "l2", 3)],
    ids=["scattered", "crowd"],
)
def test_an_array_gets_the_verdicts_of_one_machine(values, metric, threshold):
    options = {"recall": RECALL, "metric": metric, "seed": 5}
    found = tc.dask.dedupe(da.from_array(values, (9_000, 40)), threshold, **options)
    assert not found.exact
    assert_same_verdicts(found, tc.dedupe(values, threshold, **options))


@pytest.mark.parametrize("recall", [None, RECALL])
@pytest.mark.parametrize("chunks", [(300,), (100, 0, 199, 1)])
def test_a_small_array_is_compared_exactly(chunks, recall):
    values = embeddings()[:300, :4]
    found = tc.dask.dedupe(da.from_array(values, (chunks, 4)), 0.99, recall=recall)
    assert found.exact
    assert len(found.removed) > 10
    assert_same_verdicts(found, tc.dedupe(values, 0.99, recall=recall))


def test_an_empty_array_loses_nothing():
    assert tc.dask.dedupe(da.zeros((0, 3)), 0.9).keep.tolist() == []


def test_a_folder_is_read_in_the_order_of_the_commands(tmp_path):
    values = embeddings()[:1_200, :5]
    write_shards(tmp_path / "in", values, 12, row_group_size=40)
    fractions = []
    found = tc.dask.dedupe(tmp_path / "in", 0.99, progress=fractions.append)

    assert_same_verdicts(found, tc.dedupe(values, 0.99))
    assert len(tc.dask.dedupe([tmp_path / "in/part-3.parquet", tmp_path / "in/part-0.parquet"], 0.99).keep) == 200
    assert fractions == sorted(fractions)
    assert any(0 < fraction < 1 for fraction in fractions)
    with pytest.raises(TypeError, match=r"no column `vector`; the table has .*embedding"):
        tc.dask.dedupe(tmp_path / "in", 0.99, column="vector")


def test_the_error_of_a_task_reaches_the_caller():
    values = np.ones((9, 2))
    values[7, 1] = np.nan
    with pytest.raises(ValueError, match=r"rows\[6:9\]: row 1: got NaN"):
        tc.dask.dedupe(da.from_array(values, (3, 2)), 0.9)
    with pytest.raises(TypeError, match="sparse blocks"):
        tc.dask.dedupe(da.ones((4, 2), chunks=2).map_blocks(scipy.sparse.csr_array), 0.9)


@pytest.mark.slow
def test_a_worker_may_be_lost_on_the_way(tmp_path):
    from distributed import Client, LocalCluster  # takes a second to import

    write_shards(tmp_path / "in", embeddings(), 6)
    options = {"n_workers": 2, "threads_per_worker": 1, "host": "127.0.0.1", "dashboard_address": None}
    http = {"dashboard_address": "127.0.0.1:0"}
    with LocalCluster(scheduler_kwargs=http, **options) as cluster, Client(cluster, set_as_default=False) as client:
        survivors = list(client.run(os.getpid).values())

        def kill_one_worker(fraction):
            if fraction > 0.1 and len(survivors) == 2:
                os.kill(survivors.pop(), signal.SIGKILL)

        found = tc.dask.dedupe(tmp_path / "in", THRESHOLD, recall=RECALL, scheduler=client, progress=kill_one_worker)

    assert len(survivors) == 1
    assert_same_verdicts(found, tc.dedupe(embeddings(), THRESHOLD, recall=RECALL))
