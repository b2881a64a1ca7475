"""`dedupe` warns if a dropped row may mean something else than the row that is kept."""

import subprocess
from pathlib import Path

import pandas as pd
import pytest
from nodes import TOOLS

import tensorchain as tc


def test_the_command_and_python_give_one_warning_for_each_kind(tmp_path: Path) -> None:
    rows = [
        ["flight", "Oslo", "Rome"],
        ["flight", "ROME", "Oslo"],
        ["rent", "100", ""],
        ["rent", "", "100"],
        ["ferry", "Kiel harbour", "Riga harbour"],
        ["Ferry", "harbour, Kiel", "Riga harbour"],
    ]
    table = pd.DataFrame(rows, columns=["a", "b", "c"])
    table.to_csv(tmp_path / "a.csv", index=False)

    with pytest.warns(UserWarning, match="data: ") as caught:
        assert tc.dedupe(table, 1).removed.tolist() == [1, 3, 5]
    messages = [str(warning.message).removeprefix("data: ") for warning in caught]
    [columns] = (message for message in messages if "dropped rows" in message)
    assert "words in other columns than the row that is kept (2 in all, first: row 1" in columns

    command = [*TOOLS, "dedupe", "a.csv", "--text", "a,b,c", "--threshold", "1", "--out", "-"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    assert columns in done.stderr
