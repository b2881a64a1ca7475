"""Warnings where a correct result is probably not what was wanted, and their silence on ordinary input."""

import re
from pathlib import Path

import pandas as pd
import pytest
from corpora import FLAGS, RECORDS, as_lines, write_corpus
from tables import run

import tensorchain as tc

DELIVERY = (
    "Orders leave our warehouse on the next working day. You may send back anything unused within a month, and we mend "
    "every fault at no cost for two years."
)
PRODUCTS = pd.DataFrame(
    {
        "name": ["Garden fork, oak handle", "Zinc watering can", "Garden fork with oak handle"],
        "description": [DELIVERY, DELIVERY, "Four steel tines for clay."],
    }
)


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


def test_a_column_that_drowns_the_first_gets_a_warning_with_weights_that_help() -> None:
    def scores(answer: dict[str, list[dict[str, float]]]) -> dict[float, float]:
        return {pair["right"]: pair["score"] for pair in answer["results"] if pair["left"] == 0}

    PRODUCTS.to_csv("a.csv", index=False)
    command = "pairs a.csv --text name,description --threshold 0.01"
    plain = run(".", command)
    [warning] = plain["warnings"]
    assert re.search(r"`name` 1\d %, `description` 8\d %", warning)
    assert scores(plain)[1] > 2 * scores(plain)[2]

    weighted = run(".", f"{command} {warning[warning.index('--text-weights') :]}")
    assert weighted["warnings"] == []
    assert scores(weighted)[1] < scores(plain)[1] - 0.2
    assert scores(weighted)[2] > scores(plain)[2] + 0.2


def test_python_warns_of_a_column_that_drowns_the_first() -> None:
    for call in (tc.match, tc.TextIndex, lambda table: tc.dedupe(table, 0.99)):
        with pytest.warns(UserWarning, match=r"`description` 8\d %.* weights=\[1, 0\.\d+\]"):
            call(PRODUCTS)


@pytest.mark.parametrize(
    "command",
    [
        "pairs a.csv --text description,name --threshold 0.5",
        "pairs a.csv --text name,description --text-weights 1,1 --threshold 0.5",
        "pairs people.csv --text first,last,street --threshold 0.5",
        "kmeans a.csv --text name,description -k 2 --stop-words",
    ],
)
def test_columns_in_proportion_given_weights_and_topics_get_no_warning(command: str) -> None:
    PRODUCTS.to_csv("a.csv", index=False)
    Path("people.csv").write_text("first,last,street\nAda,Hartley,14 Orchard Way\nNoah,Price,3 Canal Street\n")
    assert run(".", command)["warnings"] == []
