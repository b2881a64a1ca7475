"""Prepared and trained indexes."""

import copy
import os
import pickle
import signal
import subprocess
import threading
from pathlib import Path

import numpy as np
import pytest
from nodes import TOOLS, unix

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
    assert (tmp_path / "a.index.codes").stat().st_size > 0.5 * ROWS.size
    for other in (tc.Index.open(tmp_path / "a.index"), pickle.loads(pickle.dumps(trained))):
        np.testing.assert_array_equal(other.search(QUERIES, recall=0.9), expected)
    np.testing.assert_array_equal(trained.search(QUERIES, recall=0.9, device="scalar"), expected)
    assert pickle.loads(pickle.dumps(expected)).recall == expected.recall


def test_a_copy_does_not_give_out_a_removed_id_again(trained):
    index = copy.deepcopy(trained)
    index.remove([4_999])
    assert copy.deepcopy(index).add(QUERIES[0]).tolist() == [5_000]


def test_a_new_row_does_not_inherit_the_name_of_a_removed_one(tmp_path):
    (tmp_path / "rows.csv").write_text("name,x\na,1\nb,2\n")
    build = "index build rows.csv --id-column name --metric l2 --out a.index"
    subprocess.run([*TOOLS, *build.split()], cwd=tmp_path, check=True)
    index = tc.Index.open(tmp_path / "a.index")
    index.remove([1])
    index.save(tmp_path / "a.index")
    opened = tc.Index.open(tmp_path / "a.index")
    assert opened.names(opened.add([[3]])).tolist() == [None]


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


def recall_of(found, exact):
    return np.mean([np.isin(a, b).mean() for a, b in zip(found[0], exact[0], strict=True)])


@pytest.mark.parametrize("method", ["lists", "graph"])
def test_repeated_rows_do_not_flatter_the_recall(method):
    index = tc.Index(128)
    index.add(np.tile(ROWS[:3_000], (2, 1)))
    index.train(**({"method": method} if method == "graph" else {}))
    found = index.search(ROWS[3_000:], 1, recall=0.95)
    assert not found.exact and recall_of(found, index.search(ROWS[3_000:], 1)) >= 0.94


def test_a_graph_reaches_its_recall_and_survives_files_and_pickles(tmp_path):
    index = tc.Index(128)
    index.add(ROWS)
    index.train("l2", method="graph", max_k=20)
    assert index.training == ("l2", 0, 1000, 20) and index.training.method == "graph"
    index.remove(range(100))
    index.add(QUERIES[0], [9_000])
    found = index.search(QUERIES, 10, "l2", recall=0.9)
    assert recall_of(found, index.search(QUERIES, 10, "l2")) >= 0.89 and found[0][0, 0] == 9_000
    assert found.beam >= 10 and (found.lists, found.exact, found.stale) == (0, False, False)
    (tmp_path / "a.index.codes").write_bytes(b"TCCODES\0 of the index that was here before")
    index.refresh()
    found = index.search(QUERIES, 10, "l2", recall=0.9)
    index.save(tmp_path / "a.index")
    assert sorted(os.listdir(tmp_path)) == ["a.index", "a.index.nodes"]
    for other in (tc.Index.open(tmp_path / "a.index"), pickle.loads(pickle.dumps(index))):
        np.testing.assert_array_equal(other.search(QUERIES, 10, "l2", recall=0.9, device="scalar"), found)
    index.remove(range(1_000))
    assert index.search(QUERIES, 10, "l2", recall=0.9).stale
    for arguments, cause in [({"method": "hnsw"}, "'lists', 'graph'"), ({"method": "graph", "lists": 4}, "no lists")]:
        with pytest.raises(ValueError, match=cause):
            index.train(**arguments)


def test_the_default_metric_is_the_trained_one(tmp_path):
    index = tc.Index(2)
    index.add([[1, 0], [9, 1], [0, 1]])
    assert index.search([1, 0.11], 1)[0].tolist() == [[1]]
    index.train("l2")
    index.save(tmp_path / "a.index")
    for trained in index, tc.Index.open(tmp_path / "a.index"):
        assert trained.search([1, 0.11], 1)[0].tolist() == [[0]]
        assert trained.range_search([1, 0.11], 0.5)[1].tolist() == [0]
        assert trained.search([1, 0.11], 1, "cosine")[0].tolist() == [[1]]


def test_the_names_of_a_built_index_can_be_read(tmp_path):
    (tmp_path / "rows.csv").write_text("name,x\na,1\nb,\nc,2\n")
    build = "index build rows.csv --id-column name --columns x --skip-missing --metric l2 --out a.index"
    subprocess.run([*TOOLS, *build.split()], cwd=tmp_path, check=True)
    index = tc.Index.open(tmp_path / "a.index")
    index.add([[5]])
    assert index.names(index.search([1.9], 4, "l2")[0]).tolist() == [["c", "a", None, None]]
    with pytest.raises(ValueError, match="no names"):
        tc.Index(1).names([0])


@pytest.mark.filterwarnings("ignore:.*multi-threaded.*:DeprecationWarning")
@unix
def test_a_child_that_is_forked_during_training_does_not_hang():
    index = tc.Index(128)
    index.add(ROWS)
    training, endings = threading.Thread(target=lambda: index.train(lists=2_000, threads=1)), set()
    training.start()
    while training.is_alive() and 1 not in endings:
        if (child := os.fork()) == 0:
            signal.signal(signal.SIGALRM, signal.SIG_DFL)
            signal.alarm(20)
            code = 3
            try:
                code = 2 if len(index) == len(ROWS) else 3
                index.remove([0])
                code = 0
            except RuntimeError as error:
                code = 1 if code == 2 and "forked" in str(error) else 0
            finally:
                os._exit(code)
        endings.add(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
    training.join()
    # A child that is forked before or after the training can change its copy; one in between can only read it.
    assert endings - {0} == {1}
