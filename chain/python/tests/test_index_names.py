"""The names of an index's rows."""

import pickle
import subprocess

import numpy as np
import pyarrow as pa
import pytest
from nodes import TOOLS

import tensorchain as tc

ROWS = np.arange(12, dtype=np.float32).reshape(6, 2)
NAMES = ["ada@example.org", "bob@example.org", "7", "page", "page", "ünï"]


@pytest.fixture(params=["added", "sparse", "built"])
def index(request, tmp_path):
    if request.param != "built":
        index = tc.Index(2, sparse=request.param == "sparse")
        index.add(ROWS, names=NAMES)
        return index
    lines = [f"{name},{x},{y}" for name, (x, y) in zip(NAMES, ROWS, strict=True)]
    (tmp_path / "rows.csv").write_text("\n".join(["email,x,y", *lines]), encoding="utf-8")
    arguments = "index build rows.csv --id-column email --metric l2 --out built.index"
    subprocess.run([*TOOLS, *arguments.split()], cwd=tmp_path, check=True, capture_output=True)
    return tc.Index.open(tmp_path / "built.index", mapped=True)


def found(index, **options):
    ids, _ = index.search([0, 0], 6, "l2", **options)
    return [name for name in index.names(ids[0]) if name is not None]


def test_names_select_rows(index):
    assert index.ids(names=["page", 7, "nobody"]).tolist() == [2, 3, 4]
    assert found(index, only_names="page") == ["page", "page"]
    assert found(index, only=[0], only_names=pa.array([7])) == ["ada@example.org", "7"]
    assert found(index, exclude=[0], exclude_names={"page", "7"}) == ["bob@example.org", "ünï"]
    assert found(index, only_names=[]) == []
    assert index.range_search([0, 0], 100, "l2", only_names="ünï")[1].tolist() == [5]


def test_changed_names_are_saved_and_lost_ones_are_not(index, tmp_path):
    assert index.remove([3], names="ada@example.org") == 2
    index.upsert(ROWS[:2], [1, 2], names=["eve@example.org", "8"])
    index.upsert(ROWS[0], [4])
    index.add(ROWS[:2], [0, 2**62])
    index.add(ROWS[0], [2**40], names="far")
    index.save(path := tmp_path / "a.index")

    ids = [0, 1, 2, 3, 4, 5, 2**40, 2**62]
    expected = [None, "eve@example.org", "8", None, "page", "ünï", "far", None]
    for held in (index, tc.Index.open(path), pickle.loads(pickle.dumps(index))):
        assert held.names(ids).tolist() == expected
        assert held.ids(names=["page", "far", "7"]).tolist() == [4, 2**40]
    for stored in (path.read_bytes(), pickle.dumps(index)):
        assert b"ada@" not in stored
        assert b"bob@" not in stored


def test_unfit_names_are_refused_and_change_nothing():
    index = tc.Index(2)
    index.add(ROWS)
    with pytest.raises(ValueError, match="has no names"):
        index.remove(names="a")
    with pytest.raises(ValueError, match="names: got 1, expected 6"):
        index.add(ROWS, names="abcdef")
    with pytest.raises(TypeError, match="names: position 1: got None"):
        index.add(ROWS[:2], names=["a", None])
    with pytest.raises(ValueError, match="no order"):
        index.add(ROWS[:2], names={"a", "b"})
    assert len(index) == len(ROWS)
    with pytest.raises(ValueError, match="packed index keeps no names"):
        tc.Index(1, packed=True).add(np.uint8([[1]]), names=["a"])
