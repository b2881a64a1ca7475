"""What Dask reads must be the caller's rows, in the caller's order, from the columns that one machine would read."""

import threading

import dask
import dask.array as da
import dask.dataframe as dd
import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import tensorchain as tc
import tensorchain.dask
from tensorchain.dask import _stored
from tensorchain.dask._config import Setting

ROWS = np.random.default_rng(0).normal(size=(60, 16)).astype(np.float32)
ROWS[50:] = ROWS[:10]
REMOVED = list(range(50, 60))
FRAME = pd.DataFrame(ROWS).add_prefix("x").assign(id=range(len(ROWS)))
CALLS = {
    "dedupe": lambda rows: tc.dask.dedupe(rows, 0.99, metric="cosine"),
    "corpus": lambda rows: tc.dask.search(rows, ROWS[:1]),
    "queries": lambda rows: tc.dask.search(ROWS, rows),
    "pairs": lambda rows: tc.dask.pairs(rows, threshold=0.99),
    "kmeans": lambda rows: tc.dask.kmeans(rows, 2),
}


def merged():
    return dd.from_pandas(FRAME, 4).merge(dd.from_pandas(FRAME[["id"]], 4), on="id")


@pytest.mark.parametrize("call", CALLS.values(), ids=CALLS)
@pytest.mark.parametrize("method", ["disk", "p2p"])
def test_rows_without_a_fixed_order_are_refused(call, method):
    with dask.config.set({"dataframe.shuffle.method": method}):
        for rows in merged(), dd.from_pandas(FRAME, 4).shuffle("id"), merged().to_dask_array():
            with pytest.raises(ValueError, match=r"has a shuffle, .* call \.persist\(\)"):
                call(rows)


def test_a_persisted_merge_names_the_callers_rows():
    frame = merged().persist()
    kept = frame.compute()[tc.dask.dedupe(frame, 0.99, metric="cosine").keep]
    assert sorted(kept["id"] % 50) == list(range(50))


def test_parquet_is_listed_and_chosen_as_by_the_commands(tmp_path):
    table = pa.table({"input_ids": [[1, 2]] * len(ROWS), "embedding": ROWS.tolist()})
    pq.write_table(table, tmp_path / "part-0.parquet")
    pq.write_table(table, tmp_path / "_part-1.parquet")

    with pytest.warns(UserWarning, match="_part-1.parquet"), pytest.warns(UserWarning, match="left out: input_ids"):
        assert tc.dask.dedupe(tmp_path, 0.99).removed.tolist() == REMOVED


def test_a_dotted_name_is_no_field_of_another_column(tmp_path):
    others = [{"v": row} for row in np.eye(len(ROWS)).tolist()]
    pq.write_table(pa.table({"emb": others, "emb.v": ROWS.tolist()}), tmp_path / "both.parquet")
    pq.write_table(pa.table({"emb": [{"v": row, "n": 1} for row in ROWS.tolist()]}), tmp_path / "field.parquet")

    assert tc.dask.dedupe(tmp_path / "both.parquet", 0.99, column="emb.v").removed.tolist() == REMOVED
    assert tc.dask.dedupe(tmp_path / "field.parquet", 0.99, column="emb.v").removed.tolist() == REMOVED


def test_a_few_numeric_columns_have_no_default_metric(tmp_path):
    FRAME.to_parquet(tmp_path / "a.parquet")
    for rows in FRAME, dd.from_pandas(FRAME, 2), tmp_path / "a.parquet":
        with pytest.raises(ValueError, match="rows: a table of a few numeric columns has no default metric"):
            tc.dask.dedupe(rows, 0.99)


def test_a_url_names_the_way_to_read_it(tmp_path):
    with pytest.raises(ValueError, match=r"got the URL .*read_parquet"):
        tc.dask.dedupe(tmp_path.as_uri(), 0.99)


def test_calls_that_overlap_restore_a_setting():
    setting = Setting("tensorchain-test.value", 1)
    first, second = setting.applied(), setting.applied()
    first.__enter__()
    second.__enter__()
    first.__exit__(None, None, None)
    assert dask.config.get("tensorchain-test.value") == 1
    second.__exit__(None, None, None)
    assert dask.config.get("tensorchain-test.value", None) is None


def test_a_task_that_outlives_an_error_does_not_replace_it(tmp_path, monkeypatch):
    """The late task saves its block between the removal of the files and that of their folder."""
    started, may_save, saved = threading.Event(), threading.Event(), threading.Event()
    save, remove_folder = _stored._save, _stored.os.rmdir

    def save_late_or_fail(block, path):
        if path.endswith("0.npy"):
            started.wait()
            raise ValueError("the first error")
        started.set()
        may_save.wait()
        try:
            return save(block, path)
        finally:
            saved.set()

    def remove_after_saving(*arguments, **options):
        may_save.set()
        saved.wait()
        remove_folder(*arguments, **options)

    monkeypatch.setattr(_stored, "_save", save_late_or_fail)
    monkeypatch.setattr(_stored.os, "rmdir", remove_after_saving)
    settings = {"temporary-directory": str(tmp_path), "num_workers": 2}
    with dask.config.set(settings), pytest.raises(ValueError, match="the first error"):
        tc.dask.dedupe(da.from_array(ROWS, (30, -1)), 0.99, scheduler="threads")
    assert not list(tmp_path.iterdir())
