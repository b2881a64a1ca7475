"""`dedupe` warns if a dropped row may mean something else than the row that is kept."""

import subprocess
from pathlib import Path

import pandas as pd
import pytest
from nodes import TOOLS

import tensorchain as tc


@pytest.mark.parametrize(
    "texts",
    [
        ["age <18", "age >18"],
        ["age <18", "age <=18"],
        ["age ≤18", "age ≥18"],
        ["age 18+", "age 18"],
        ["x != 1", "x = 1"],
        ["fee $100", "fee €100"],
        ["fee 100 ₹", "fee 100 £"],
        ["fee -€5", "fee €5"],
        ["fee 5%", "fee 5"],
        ["grade \N{EN DASH}40", "grade 40"],
        ["balance 1000-", "balance 1000"],
        ["balance (100)", "balance 100"],
        ["rating A-", "rating A"],
        ["BBB\N{MINUS SIGN} stable", "BBB stable"],
    ],
)
def test_other_signs_get_a_warning(texts: list[str]) -> None:
    with pytest.warns(UserWarning, match=r"other signs .*\(1 in all, first: row 1"):
        assert tc.dedupe(texts, 1).score.tolist() == [1]


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize(
    "texts",
    [
        ["Smith-Jones", "Smith Jones"],
        ["Smith- Jones", "Smith - Jones"],
        ["COVID-19", "covid 19"],
        ["+49 30 1234", "49 30 1234"],
        ["100 €", "€100"],
        ["age >=18", "age ≥ 18"],
        ["rating A-", "Rating A\N{EN DASH}"],
        ["Oslo | Rome", "Rome | Oslo"],
    ],
)
def test_other_punctuation_gets_none(texts: list[str]) -> None:
    assert tc.dedupe(texts, 1).removed.tolist() == [1]


def test_the_command_and_python_give_one_warning_for_each_kind(tmp_path: Path) -> None:
    rows = [
        ["flight", "Oslo", "Rome"],
        ["flight", "ROME", "Oslo"],
        ["rent", "100", ""],
        ["rent", "", "100"],
        ["age", "<18", "years"],
        ["age", ">18", "years"],
        ["ferry", "Kiel harbour", "Riga harbour"],
        ["Ferry", "harbour, Kiel", "Riga harbour"],
    ]
    table = pd.DataFrame(rows, columns=["a", "b", "c"])
    table.to_csv(tmp_path / "a.csv", index=False)

    with pytest.warns(UserWarning, match="data: ") as caught:
        assert tc.dedupe(table, 1).removed.tolist() == [1, 3, 5, 7]
    messages = [str(warning.message).removeprefix("data: ") for warning in caught]
    signs, columns = (message for message in messages if "dropped rows" in message)
    assert "other signs or symbols than the row that is kept (1 in all, first: row 5" in signs
    assert "words in other columns than the row that is kept (2 in all, first: row 1" in columns

    command = [*TOOLS, "dedupe", "a.csv", "--text", "a,b,c", "--threshold", "1", "--out", "-"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    assert signs in done.stderr
    assert columns in done.stderr
