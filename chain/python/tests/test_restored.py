"""What worked in one release and broke in a later one. `.ci/released` runs this file too."""

import json
import subprocess
from pathlib import Path

import numpy as np
import pytest
import scipy.sparse
from nodes import ENVIRONMENT, node, program, run

import tensorchain as tc

ROWS = np.array([[1, 0], [1, 0], [1, 1]], np.float32)
ABOVE_ONE = np.arange(0.5, 1.01, 0.05)[-1]
unreachable = pytest.mark.parametrize(
    ("metric", "threshold"),
    [("cosine", ABOVE_ONE), ("cosine", 80), ("jaccard", ABOVE_ONE), ("l2", -1), ("hamming", -1)],
)


@unreachable
def test_a_threshold_that_nothing_meets_finds_no_rows(metric: str, threshold: float) -> None:
    for rows in [ROWS] if metric == "hamming" else [ROWS, scipy.sparse.csr_array(ROWS)]:
        for function, others in (tc.pairs, ()), (tc.pairs, (rows,)), (tc.top_n, (rows, 2)):
            with pytest.warns(UserWarning, match="nothing is found") as caught:
                assert function(rows, *others, threshold=threshold, metric=metric).nnz == 0
            assert [warning.filename for warning in caught] == [__file__]
        with pytest.warns(UserWarning, match="nothing is found"):
            assert tc.range_search(rows, rows, threshold, metric)[0].tolist() == [0] * 4
        if metric != "hamming":
            index = tc.Index(2, sparse=rows is not ROWS or metric == "jaccard")
            index.add(rows)
            with pytest.warns(UserWarning, match="nothing is found"):
                assert index.range_search(rows, threshold, metric)[0].tolist() == [0] * 4


@unreachable
def test_a_threshold_that_nothing_meets_finds_no_duplicates(metric: str, threshold: float) -> None:
    with pytest.warns(UserWarning, match="nothing is found"):
        assert tc.dedupe(ROWS, threshold, metric=metric).keep.all()


def test_a_threshold_that_nothing_meets_finds_no_texts() -> None:
    texts = ["Acme", "Acme"]
    with pytest.warns(UserWarning, match="nothing is found"):
        assert tc.dedupe(texts, ABOVE_ONE).keep.all()
    for k in None, 1:
        with pytest.warns(UserWarning, match="nothing is found"):
            assert len(tc.match(texts, threshold=ABOVE_ONE, k=k).score) == 0


def test_a_set_of_ids_is_taken_in_its_own_order() -> None:
    index, ids = tc.Index(1), {0, 1, 2}
    for write, rows in (index.add, [[5], [6], [7]]), (index.upsert, [[7], [8], [9]]):
        with pytest.warns(UserWarning, match="no order"):
            write(rows, ids=ids)
        assert index.get(list(ids)).tolist() == rows


def test_a_sort_gets_256_mib_unless_the_memory_of_sql_is_set(tmp_path: Path) -> None:
    def sort(rows: int, **variables: str) -> subprocess.CompletedProcess[str]:
        one_mib = " || ".join(["value"] * 8)
        sql = f"SELECT key FROM kv WHERE key < '{rows:03}' ORDER BY {one_mib}, key DESC"
        command = [program(), "sql", "--data-dir", tmp_path, "-c", sql]
        return subprocess.run(command, env=variables, capture_output=True, text=True, check=False)

    with tc.Ledger(tmp_path) as ledger:
        for key in range(270):
            ledger.put(f"{key:03}", "a" * (128 << 10))
    done = sort(256)
    assert 0 <= done.stdout.find("255") < done.stdout.find("000"), done.stderr
    assert "the statement needs more than 264 MiB" in sort(270).stderr
    assert "the statement needs more than 96 MiB" in sort(100, TENSORCHAIN_SQL_MEMORY_MIB="256").stderr


@pytest.mark.parametrize(
    ("setting", "target"), [(None, "tensor_server::http::routes::tokens"), ("node", "tensor_node::http::tokens")]
)
def test_the_json_log_has_the_targets_of_either_release(
    setting: str | None, target: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    if setting:
        monkeypatch.setitem(ENVIRONMENT, "TENSORCHAIN_LOG_TARGETS", setting)
    with node(tmp_path, 1, ["-v", "--log-format", "json"]) as url:
        run("token", "create", "operator", "--role", "admin", "--endpoint", url)
    lines = [json.loads(line) for line in capfd.readouterr().err.splitlines() if '"created a token"' in line]
    assert [line["target"] for line in lines] == [target]
