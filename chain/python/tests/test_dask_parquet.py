"""Dask frames that are read from a folder of Parquet files."""

import dask.array as da
import dask.dataframe as dd
import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import tensorchain as tc
import tensorchain.dask


def write_folder(folder, rows, files):
    """Beside the vectors there are small columns, for which Dask would join the files."""
    for number, block in enumerate(np.array_split(rows, files)):
        vectors = pa.FixedSizeListArray.from_arrays(block.ravel(), block.shape[1])
        table = pa.table({"id": np.arange(len(block)), "x": block[:, 0], "y": block[:, 1], "vector": vectors})
        pq.write_table(table, folder / f"{number:03}.parquet", compression="none", use_dictionary=False)


def test_some_columns_of_a_folder(tmp_path):
    rows = np.random.default_rng(0).standard_normal((50, 3), np.float32)
    write_folder(tmp_path, rows, 4)
    table = dd.read_parquet(tmp_path)

    for frame, expected in [
        (table["vector"], rows),
        (dd.read_parquet(tmp_path, columns=["vector"]), rows),
        (table[["x", "y"]], rows[:, :2]),
        (table.repartition(partition_size="1kB")[["x", "y"]], rows[:, :2]),
        (table[table["x"] > 0]["vector"], rows[rows[:, 0] > 0]),
    ]:
        np.testing.assert_array_equal(tc.dask.search(frame, expected[:5]), tc.search(expected, expected[:5]))


@pytest.mark.slow
def test_two_workers_search_a_folder_larger_than_their_memory_limit(tmp_path):
    from distributed import Client, LocalCluster  # takes a second to import

    # Dask spills at 70 % of the limit, and counts mapped code. With a debug build, a worker peaks at about 280 MiB.
    limit = 500 * 2**20
    rows = np.random.default_rng(0).random((130_000, 1024), np.float32)
    rows[-1] = rows[0]
    write_folder(tmp_path, rows, 125)
    assert sum(file.stat().st_size for file in tmp_path.iterdir()) > limit

    options = {"n_workers": 2, "threads_per_worker": 1, "host": "127.0.0.1", "dashboard_address": None}
    # Even without a dashboard the scheduler serves HTTP, by default on a fixed port.
    scheduler = {"dashboard_address": "127.0.0.1:0"}
    with LocalCluster(memory_limit=limit, scheduler_kwargs=scheduler, **options) as cluster, Client(cluster) as client:
        workers = client.nthreads().keys()
        queries = da.from_array(rows[:20], (10, -1))
        got = tc.dask.search(dd.read_parquet(tmp_path, columns=["vector"]), queries)

        assert client.nthreads().keys() == workers, "a worker was restarted"
        assert all(client.run(lambda dask_worker: dask_worker.state.executed_count).values())
        spilled = client.run(lambda dask_worker: dask_worker.data.cumulative_metrics.get(("disk-write", "bytes"), 0))
        assert sum(spilled.values()) < limit / 10

    np.testing.assert_array_equal(got, tc.search(rows, rows[:20]))
    assert got[0][0, :2].tolist() == [0, len(rows) - 1]
