"""Warnings where a correct result is probably not what was wanted, and their silence on ordinary input."""

from pathlib import Path

import pandas as pd
import pytest
from corpora import FLAGS, RECORDS, as_lines, write_corpus
from tables import run


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("mode", ["", "--removed-nearest"])
def test_near_copies_and_many_exact_copies_get_no_warning(mode: str) -> None:
    write_corpus(Path("corpus"))
    Path("corpus/z.jsonl").write_bytes(as_lines([{"body": "Page not found"}] * 200))
    answer = run(".", f"dedupe corpus {FLAGS} {mode} --out clean/")
    assert (answer["count"], answer["warnings"]) == (26 + 199, [])


@pytest.mark.parametrize("mode", ["", "--chains"])
def test_a_shard_that_loses_all_rows_is_named(mode: str) -> None:
    write_corpus(Path("corpus"))
    Path("corpus/y.jsonl").touch()
    Path("corpus/z.jsonl").write_bytes(as_lines(RECORDS[:2]))
    [warning] = run(".", f"dedupe corpus {FLAGS} {mode} --out clean/")["warnings"]
    assert "lose all their rows (1 in all, first: z.jsonl)" in warning


def test_a_shard_that_loses_no_row_keeps_its_index() -> None:
    table = pd.DataFrame(RECORDS[:3], index=pd.RangeIndex(1000, 1003, name="doc"))
    table.to_parquet("a.parquet")
    assert run(".", f"dedupe a.parquet {FLAGS} --out clean/")["warnings"] == []
    assert pd.read_parquet("clean/a.parquet").equals(table)
