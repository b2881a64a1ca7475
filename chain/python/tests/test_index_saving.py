"""What a save leaves on the disk, whatever was there before and whatever fails."""

import os
import pickle
import stat
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest

import tensorchain as tc

DIM = 128
rng = np.random.default_rng(0)
ROWS = (rng.normal(size=(4_200, 6)) @ rng.normal(size=(6, DIM))).astype(np.float32)
SUFFIXES = {"lists": ".codes", "graph": ".nodes"}
methods = pytest.mark.parametrize("method", list(SUFFIXES))


def made(kind, rows=ROWS):
    if kind == "packed":
        rows = np.packbits(rows > 0, axis=1)
    index = tc.Index(rows.shape[1], sparse=kind == "sparse", packed=kind == "packed")
    index.add(rows)
    if kind in SUFFIXES:
        index.train("l2", method=kind, max_k=5)
    return index


def answers(index):
    return [index.search(ROWS[:20], 5, recall=recall)[0].tolist() for recall in (None, 0.9)]


@methods
def test_no_file_of_an_earlier_index_stays_and_derived_files_have_its_mode(method, tmp_path):
    old = made(method)
    path = tmp_path / "a.index"
    for kind in ("plain", "sparse", "packed", "lists", "graph"):
        old.save(path)
        path.chmod(0o600)
        made(kind, ROWS[:50] + 1).save(path)

        expected = {"a.index", "a.index" + SUFFIXES.get(kind, "")}
        assert {file.name for file in tmp_path.iterdir()} == expected
        assert all(file.stat().st_size < 200_000 for file in tmp_path.iterdir())
        assert {stat.S_IMODE(file.stat().st_mode) for file in tmp_path.iterdir()} == {0o600}


@pytest.mark.parametrize("change", ["remove", "replace"])
def test_a_saved_graph_has_no_code_of_a_lost_row(change, tmp_path):
    index = made("graph")
    if change == "remove":
        index.remove([7])
    else:
        index.upsert(ROWS[8], [7])
    index.save(tmp_path / "a.index")
    pickled = pickle.dumps(index)

    index.refresh()
    index.save(tmp_path / "b.index")
    for suffix in ("", ".nodes"):
        assert (tmp_path / f"a.index{suffix}").read_bytes() == (tmp_path / f"b.index{suffix}").read_bytes()
    assert pickled == pickle.dumps(index)


def test_an_emptied_graph_is_saved_without_its_codes(tmp_path):
    index = made("graph")
    index.remove(index.ids())
    index.save(tmp_path / "a.index")
    assert sum(file.stat().st_size for file in tmp_path.iterdir()) < 10_000
    assert len(tc.Index.open(tmp_path / "a.index", mapped=True)) == 0


@methods
def test_an_index_is_saved_if_its_second_file_cannot_be(method, tmp_path):
    index = made(method)
    (tmp_path / f"a.index{SUFFIXES[method]}").mkdir()
    with pytest.warns(UserWarning, match="without its second file"):
        index.save(tmp_path / "a.index")
    assert answers(tc.Index.open(tmp_path / "a.index")) == answers(index)
    assert len(list(tmp_path.iterdir())) == 2


@methods
@pytest.mark.parametrize("damage", ["truncated", "header", "blocks"])
@pytest.mark.filterwarnings("ignore:the codes or nodes")
def test_a_damaged_second_file_fails_no_call(method, damage, tmp_path):
    index = made(method)
    index.save(path := tmp_path / "a.index")
    second = Path(f"{path}{SUFFIXES[method]}")
    sound = second.read_bytes()
    middle = len(sound) // 2
    damaged = {
        "truncated": sound[:middle],
        "header": bytes(64) + sound[64:],
        "blocks": sound[:300] + bytes(middle - 300) + sound[middle:],
    }[damage]

    for mapped in (False, True):
        second.write_bytes(damaged)
        assert answers(tc.Index.open(path, mapped=mapped)) == answers(index)
    second.write_bytes(damaged)
    assert tc.Index.open(path, mapped=True).add(ROWS[0]).tolist() == [len(ROWS)]


@methods
def test_an_unchanged_mapped_index_pickles_as_its_path(method, tmp_path):
    index = made(method)
    index.save(path := tmp_path / "a.index")
    mapped = tc.Index.open(path, mapped=True)
    pickled = pickle.dumps(mapped)
    assert len(pickled) < 1_000
    assert answers(pickle.loads(pickled)) == answers(index)

    changed = tc.Index.open(path, mapped=True)
    changed.remove([0])
    assert len(pickle.loads(pickle.dumps(changed))) == len(ROWS) - 1

    changed.save(path)
    with pytest.raises(ValueError, match="no longer the file"):
        pickle.loads(pickled)
    assert answers(pickle.loads(pickle.dumps(mapped))) == answers(index)


@pytest.mark.slow
def test_a_large_index_that_was_not_mapped_outlives_its_file(tmp_path):
    index = tc.Index(DIM)
    index.add(np.ones((530_000, DIM), np.float32))
    index.save(path := tmp_path / "a.index")
    script = f"""
import os, tensorchain as tc
index = tc.Index.open({os.fspath(path)!r})
os.truncate({os.fspath(path)!r}, 0)
assert index.get([529_999]).sum() == {DIM}
"""
    subprocess.run([sys.executable, "-c", script], check=True)
