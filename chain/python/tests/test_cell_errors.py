"""Formulas, error codes and gaps in the cells of a table."""

import zipfile
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import xlsxwriter
from tables import run

import tensorchain as tc


def write_computed(path: Path, result: str | int) -> None:
    """A workbook as LibreOffice saves it, in which every formula has the same result."""
    with xlsxwriter.Workbook(path) as book:
        sheet = book.add_worksheet()
        sheet.write_row(0, 0, ["name", "flag"])
        for row, name in enumerate(["bolt", "bolt", "nut"], 1):
            sheet.write(row, 0, name)
            sheet.write_formula(row, 1, "=Limits!A1", None, "EMPTY" if result == "" else result)

    with zipfile.ZipFile(path) as archive:
        parts = {name: archive.read(name) for name in archive.namelist()}
    with zipfile.ZipFile(path, "w") as archive:
        for name, xml in parts.items():
            archive.writestr(name, xml.replace(b' fullCalcOnLoad="1"', b"").replace(b"EMPTY", b""))


@pytest.mark.parametrize("columns", ["name", "name,flag", "name --block flag"])
@pytest.mark.parametrize("result", ["", 0])
def test_an_empty_text_or_a_zero_is_the_result_of_a_formula(tmp_path: Path, result: str | int, columns: str) -> None:
    write_computed(tmp_path / "in.xlsx", result)
    run(tmp_path, f"dedupe in.xlsx --text {columns} --threshold 1 --out out.xlsx")
    kept = pd.read_excel(tmp_path / "out.xlsx", na_filter=False)
    assert kept.to_numpy().tolist() == [["bolt", result], ["nut", result]]


def test_zeros_that_may_be_placeholders_still_identify_no_row(tmp_path: Path) -> None:
    write_computed(tmp_path / "in.xlsx", 0)
    assert run(tmp_path, "dedupe in.xlsx --text flag --threshold 1 --out out.csv")["kept"] == 3


@pytest.mark.parametrize("name", ["a.csv", "a.jsonl", "a.xlsx"])
def test_a_column_of_mostly_errors_is_left_out_unless_rows_may_be_skipped(tmp_path: Path, name: str) -> None:
    frame = pd.DataFrame({"a": [1.5, 2.5, 1], "b": [2, 3, 2], "ratio": ["#VALUE!", 0.5, "#NUM!"]})
    frame.to_csv(tmp_path / "a.csv", index=False)
    frame.to_json(tmp_path / "a.jsonl", orient="records", lines=True)
    frame.to_excel(tmp_path / "a.xlsx", index=False, engine="openpyxl")

    assert "columns left out: ratio" in str(run(tmp_path, f"convert {name} --out a.npy")["warnings"])
    assert np.load(tmp_path / "a.npy").tolist() == [[1.5, 2], [2.5, 3], [1, 2]]

    run(tmp_path, f"convert {name} --skip-missing --out a.npy")
    assert np.load(tmp_path / "a.npy").tolist() == [[2.5, 3, 0.5]]


def test_the_warning_about_a_missing_first_text_names_an_order_that_matches(tmp_path: Path) -> None:
    (tmp_path / "a.csv").write_text("brand,name\n,hex bolt\n,hex bolt\n")
    command = "dedupe a.csv --threshold 1 --out out.csv --text"
    answer = run(tmp_path, f"{command} brand,name")
    assert answer["kept"] == 2
    assert answer["warnings"][0].endswith("use --text name,brand")
    assert run(tmp_path, f"{command} name,brand")["kept"] == 1

    with pytest.warns(UserWarning, match="begin with a column that they have"):
        tc.dedupe(pd.read_csv(tmp_path / "a.csv", na_filter=False), 1)


def test_only_known_names_are_errors() -> None:
    assert tc.dedupe(["#SALE!", "#SALE!", "#WHY?", "#WHY?"], 1).removed.tolist() == [1, 3]
    with pytest.warns(UserWarning, match="match nothing"):
        assert tc.dedupe(["#N/A", "#SPILL!", "#WERT!", "#¡DIV/0!", "#¿NOMBRE?", "#ДЕЛ/0!"] * 2, 1).keep.all()
