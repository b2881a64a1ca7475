"""The memory of SQL, and the targets in a node's log."""

import json
import subprocess
from pathlib import Path

import pytest
from nodes import ENVIRONMENT, node, program, run

import tensorchain as tc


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
def test_the_json_log_has_the_chosen_targets(
    setting: str | None, target: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    if setting:
        monkeypatch.setitem(ENVIRONMENT, "TENSORCHAIN_LOG_TARGETS", setting)
    with node(tmp_path, 1, ["-v", "--log-format", "json"]) as url:
        run("token", "create", "operator", "--role", "admin", "--endpoint", url)
    lines = [json.loads(line) for line in capfd.readouterr().err.splitlines() if '"created a token"' in line]
    assert [line["target"] for line in lines] == [target]
