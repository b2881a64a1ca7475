"""Prepared and trained indexes."""

import copy
import os
import pickle
import subprocess
from pathlib import Path

import numpy as np
import pytest

import tensorchain as tc

DATA = (np.random.default_rng(0).normal(size=(5_300, 128)) / (4 + np.arange(128) ** 2)).astype(np.float32)
ROWS, QUERIES = DATA[:5_000], DATA[5_000:]


@pytest.fixture(scope="module")
def trained():
    index = tc.Index(128)
    index.add(ROWS)
    index.train(max_k=20)
    return index


def test_preparing_changes_no_answer():
    index = tc.Index(128)
    index.add(ROWS)
    index.prepare("l2")
    assert 0.5 < index.prepared_bytes / ROWS.size < 0.8
    np.testing.assert_array_equal(index.search(QUERIES, 5, "l2"), tc.search(ROWS, QUERIES, 5, "l2"))


def test_the_recall_is_reached_and_reported(trained):
    found, (exact, _) = trained.search(QUERIES, recall=0.9), trained.search(QUERIES)
    ids, _ = found
    recall = np.mean([np.isin(a, b).mean() for a, b in zip(ids, exact, strict=True)])
    assert 0.89 <= recall < 1 and abs(recall - found.recall) < 0.03
    assert trained.training == ("cosine", 140, 1000, 20) and found.lists < 20 and not found.exact
    assert trained.search(QUERIES, 21, recall=0.9).exact
    assert set(trained.search(QUERIES[0], 3, recall=0.9, only=[4, 8, 15])[0][0]) == {4, 8, 15}


def test_files_pickles_and_levels_give_the_same_answers(trained, tmp_path):
    expected = trained.search(QUERIES, recall=0.9)
    trained.save(tmp_path / "a.index")
    assert (tmp_path / "a.index.codes").stat().st_size > 2 * ROWS.size
    for other in (tc.Index.open(tmp_path / "a.index"), pickle.loads(pickle.dumps(trained))):
        np.testing.assert_array_equal(other.search(QUERIES, recall=0.9), expected)
    np.testing.assert_array_equal(trained.search(QUERIES, recall=0.9, device="scalar"), expected)
    assert pickle.loads(pickle.dumps(expected)).recall == expected.recall


def test_a_copy_does_not_give_out_a_removed_id_again(trained):
    index = copy.deepcopy(trained)
    index.remove([4_999])
    assert copy.deepcopy(index).add(QUERIES[0]).tolist() == [5_000]


@pytest.mark.skipif("TENSORCHAIN_BIN" not in os.environ, reason="SKIPPED: needs the program")
def test_a_new_row_does_not_inherit_the_name_of_a_removed_one(tmp_path):
    (tmp_path / "rows.csv").write_text("name,x\na,1\nb,2\n")
    build = "index build rows.csv --id-column name --metric l2 --out a.index"
    subprocess.run([os.environ["TENSORCHAIN_BIN"], *build.split()], cwd=tmp_path, check=True)
    index = tc.Index.open(tmp_path / "a.index")
    index.remove([1])
    index.save(tmp_path / "a.index")
    assert tc.Index.open(tmp_path / "a.index").add([[3]]).tolist() == [2]


def test_wrong_requests_name_their_cause(trained):
    for call, cause in [
        (lambda: trained.search(QUERIES, recall=95), "at most 1, got 95"),
        (lambda: trained.search(QUERIES, metric="l2", recall=0.9), "trained for the metric cosine"),
        (lambda: trained.search(QUERIES[:, :5], recall=0.9), "got 5 columns"),
        (lambda: trained.train("dot"), "metric"),
        (lambda: tc.Index(128).search(QUERIES, recall=0.9), "needs a trained index"),
        (lambda: tc.Index(128).train(), "no rows"),
        (lambda: tc.Index(128, sparse=True).train(), "sparse"),
    ]:
        with pytest.raises(ValueError, match=cause):
            call()
    with pytest.raises(TypeError, match="recall"):
        trained.search(QUERIES, recall="high")


def test_outdated_codes_give_a_warning_and_the_same_answers(trained, tmp_path):
    old = Path(__file__).parents[3] / "kernels/src/index/v1.codes"
    if not old.exists():
        pytest.skip("SKIPPED: the fixture is only in the repository")
    trained.save(tmp_path / "a.index")
    (tmp_path / "a.index.codes").write_bytes(old.read_bytes())
    with pytest.warns(UserWarning, match="earlier format, so the first searches are slower"):
        opened = tc.Index.open(tmp_path / "a.index")
    np.testing.assert_array_equal(opened.search(QUERIES, recall=0.9), trained.search(QUERIES, recall=0.9))
