"""An index of narrow rows, and one that is mapped from its files."""

import pickle
from pathlib import Path

import numpy as np
import pytest

import tensorchain as tc

DIM = 24
rng = np.random.default_rng(0)
ROWS = rng.normal(size=(3_000, 5)) @ rng.normal(size=(5, DIM))
QUERIES = (ROWS[:50] + rng.normal(size=(50, DIM))).astype(np.float32)


def trained(rows, dtype=None, method="graph"):
    index = tc.Index(DIM, dtype=dtype)
    index.add(rows)
    index.train("l2", method=method, max_k=5)
    return index


def answers(index):
    found = [index.search(QUERIES, 5, "l2", recall=recall) for recall in (None, 0.9)]
    return [(ids.tolist(), scores.tolist()) for ids, scores in found]


@pytest.mark.parametrize("method", ["lists", "graph"])
@pytest.mark.parametrize("dtype", ["float16", "int8", "uint8"])
def test_narrow_rows_answer_as_their_stored_values(dtype, method, tmp_path):
    given = {"float16": ROWS, "int8": np.round(5 * ROWS), "uint8": np.round(5 * ROWS + 100)}[dtype].astype(np.float32)
    stored = given.astype(dtype)
    expected = answers(trained(stored, method=method))
    index = trained(given, dtype, method)
    index.save(path := tmp_path / "a.index")

    for held in (
        index,
        trained(stored, np.dtype(dtype), method),
        pickle.loads(pickle.dumps(index)),
        tc.Index.open(path),
        tc.Index.open(path, mapped=True),
    ):
        assert held.dtype == held.get([0]).dtype == dtype
        assert np.array_equal(held.get(range(len(stored))), stored)
        assert answers(held) == expected


def test_unfit_values_and_types_are_refused():
    index = tc.Index(2, dtype="uint8")
    with pytest.raises(ValueError, match="whole numbers from 0 to 255"):
        index.add(np.array([[1, 2], [3, -1]], np.int8))
    assert len(index) == 0
    with pytest.raises(ValueError, match=r"dtype.*float64"):
        tc.Index(2, dtype=float)
    with pytest.raises(ValueError, match="a sparse index keeps float32"):
        tc.Index(2, dtype="float16", sparse=True)


@pytest.mark.parametrize(("method", "suffix"), [("lists", "codes"), ("graph", "nodes")])
def test_mapping_writes_the_missing_file_beside_an_index(method, suffix, tmp_path):
    index = trained(ROWS, method=method)
    index.save(path := tmp_path / "a.index")
    beside = Path(f"{path}.{suffix}")
    beside.unlink()

    assert answers(tc.Index.open(path, mapped=True)) == answers(index)
    assert beside.exists()


def test_saving_a_changed_mapped_index_does_not_harm_other_readers(tmp_path):
    index = trained(ROWS)
    index.save(path := tmp_path / "a.index")
    before = answers(index)
    reader, writer = tc.Index.open(path, mapped=True), tc.Index.open(path, mapped=True)

    for changed in (index, writer):
        changed.remove(range(50))
        changed.add(QUERIES[:10])
        changed.refresh()
    writer.save(path)

    assert answers(reader) == before
    assert answers(tc.Index.open(path, mapped=True)) == answers(index) != before


def test_a_damaged_row_of_a_mapped_index_is_an_error_when_it_is_reached(tmp_path):
    trained(ROWS).save(path := tmp_path / "a.index")
    damaged = bytearray(path.read_bytes())
    damaged[70] ^= 1
    path.write_bytes(damaged)

    index = tc.Index.open(path, mapped=True)
    assert index.search(ROWS[2_000], 1, "l2", recall=0.9)[0].tolist() == [[2_000]]
    for call in (lambda: index.search(ROWS[0], 1, "l2", recall=0.9), lambda: index.get([0])):
        with pytest.raises(ValueError, match=r"a\.index is damaged"):
            call()


def test_a_graph_is_built_fast_by_default():
    def stored(**options):
        index = tc.Index(DIM)
        index.add(np.vstack([ROWS, -ROWS]))
        index.train("l2", method="graph", max_k=5, **options)
        return pickle.dumps(index)

    assert stored() == stored(fast_build=True) != stored(fast_build=False)
