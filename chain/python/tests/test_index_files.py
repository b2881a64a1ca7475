"""What an index keeps in its file, and what happens when that file is overwritten."""

import os
import pickle
import shutil
import sys
import tempfile
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from nodes import run

import tensorchain as tc

TABLE = pd.DataFrame({"x": [1.5, 90.5], "y": [90.5, 1.5]})
SWAPPED = TABLE[["y", "x"]]


def nearest(index: tc.Index, queries: pd.DataFrame) -> list[int]:
    return index.search(queries, 1)[0].ravel().tolist()


@pytest.mark.parametrize("kind", ["dense", "sparse", "trained"])
def test_files_and_pickles_keep_the_names_of_the_columns(kind: str, tmp_path: Path) -> None:
    index = tc.Index(2, sparse=kind == "sparse")
    index.add(TABLE)
    if kind == "trained":
        index.train()
    for _ in range(2):
        index = pickle.loads(pickle.dumps(index))
        assert nearest(index, SWAPPED) == [0, 1]
        index.save(tmp_path / "a.index")
        index = tc.Index.open(tmp_path / "a.index")
        assert nearest(index, SWAPPED) == [0, 1]
    assert nearest(index, SWAPPED.to_numpy()) == [1, 0]
    assert nearest(index, SWAPPED.rename(columns=str.upper)) == [0, 1]
    with pytest.raises(ValueError, match="got the columns .*, expected .*; rename them"):
        nearest(index, TABLE.add_suffix("itude"))


def test_the_commands_and_python_read_each_others_names(tmp_path: Path) -> None:
    SWAPPED.to_csv(tmp_path / "swapped.csv", index=False)
    run("index", "build", "swapped.csv", "--out", "a.index", cwd=tmp_path)
    assert nearest(tc.Index.open(tmp_path / "a.index"), TABLE) == [0, 1]

    pd.DataFrame({"url": ["a", "b"], "vector": list(TABLE.to_numpy())}).to_parquet(tmp_path / "lists.parquet")
    run("index", "build", "lists.parquet", "--id-column", "url", "--out", "a.index", cwd=tmp_path)
    index = tc.Index.open(tmp_path / "a.index")
    index.add(-TABLE)
    index.save(tmp_path / "a.index")
    run("search", "a.index", "swapped.csv", "-k", "1", "--out", "found.csv", cwd=tmp_path)
    assert pd.read_csv(tmp_path / "found.csv")["row_id"].tolist() == ["a", "b"]


def test_another_programs_attachment_is_kept(tmp_path: Path) -> None:
    index = tc.Index.open(Path(__file__).parents[3] / "tests/agreement/fixtures/v2-sparse.index")
    with pytest.warns(UserWarning, match="will not keep the names"):
        index.add(TABLE)
    index.save(tmp_path / "a.index")
    assert (tmp_path / "a.index").read_bytes().endswith(b"names")


def save(path: Path, rows: np.ndarray) -> None:
    index = tc.Index(rows.shape[1])
    index.add(rows)
    index.save(path)


@pytest.mark.parametrize("count", [6_000, 10])
def test_copying_over_a_small_index_changes_no_answer(count: int, tmp_path: Path) -> None:
    rows = np.random.default_rng(0).normal(size=(6_000, 128))
    save(tmp_path / "a.index", rows)
    save(tmp_path / "b.index", -rows[:count])
    index = tc.Index.open(tmp_path / "a.index")
    expected = index.search(rows[-5:])
    shutil.copy(tmp_path / "b.index", tmp_path / "a.index")
    np.testing.assert_equal(index.search(rows[-5:]), expected)


@pytest.mark.slow
def test_copying_over_a_large_index_is_an_error(tmp_path: Path) -> None:
    rows = np.ones((2**16, 2**10), np.float32)
    save(tmp_path / "a.index", rows)
    save(tmp_path / "b.index", rows[:1])
    index = tc.Index.open(tmp_path / "a.index")
    shutil.copy(tmp_path / "b.index", tmp_path / "a.index")
    for call in (lambda: index.search(rows[0]), lambda: index.get([9_999]), lambda: pickle.dumps(index), index.train):
        with pytest.raises(OSError, match="a.index was modified while the index was open"):
            call()


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="SKIPPED: needs Linux's list of mapped files")
def test_a_large_pickle_keeps_no_temporary_file_mapped(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    save(tmp_path / "a.index", np.ones((2**16, 2**10), np.float32))

    # This is the state of a trained index, without the time that training would take.
    index = tc.Index.__new__(tc.Index)
    index.__setstate__({"next_id": 0, "file": (tmp_path / "a.index").read_bytes()})
    assert len(index) == 2**16
    assert str(tmp_path) not in Path("/proc/self/maps").read_text()


def test_unpickling_names_a_copy_that_it_cannot_remove(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    index = tc.Index(2)
    index.add(TABLE)
    index.train()
    pickled = pickle.dumps(index)

    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(shutil, "rmtree", lambda *_, **__: None)
    with pytest.warns(UserWarning, match=f"{tmp_path.name}.* could not be removed"):
        assert len(pickle.loads(pickled)) == 2


@pytest.mark.slow
def test_a_large_index_answers_after_its_file_is_touched(tmp_path: Path) -> None:
    path = tmp_path / "a.index"
    rows = np.ones((2**16, 2**10), np.float32)
    rows[9_999, 0] = -1
    index = tc.Index(rows.shape[1])
    index.add(rows)
    index.save(path)

    index = tc.Index.open(path)
    os.utime(path, (1, 1))
    assert index.search(rows[9_999], 1, only=[7, 9_999])[0].ravel().tolist() == [9_999]
