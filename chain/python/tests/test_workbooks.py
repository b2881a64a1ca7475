"""Workbooks as people keep them, and cells that a copy could change unnoticed."""

import os
import subprocess
import sys
from pathlib import Path

import numpy as np
import openpyxl
import pandas as pd
import pytest
import xlsxwriter
from nodes import TOOLS
from tables import read, run

import tensorchain as tc

BY_NAME = "--text name --threshold 1"


@pytest.mark.parametrize("saved_by", ["xlsxwriter", "openpyxl"])
def test_hidden_cells_links_and_comments_are_named(tmp_path: Path, saved_by: str) -> None:
    with xlsxwriter.Workbook(tmp_path / "in.xlsx") as book:
        book.add_worksheet("cover").write_comment("C1", "on another sheet")
        sheet = book.add_worksheet("R&D")
        sheet.write_column("B1", ["name", "washer", "Washer", "bolt"])
        sheet.write_column("C1", ["page", "https://example.org/a"])
        sheet.write_column("E1", ["cost", 1, 2, 3])
        sheet.write_comment("B4", "sold out")
        sheet.set_column("D:E", options={"hidden": True})
        sheet.set_row(1, options={"hidden": True})
    if saved_by == "openpyxl":
        openpyxl.load_workbook(tmp_path / "in.xlsx").save(tmp_path / "in.xlsx")

    rows, *columns = run(tmp_path, f"dedupe in.xlsx --sheet R&D {BY_NAME} --out out.xlsx")["warnings"]
    assert rows.startswith("hidden rows are read too (1 in all, the first on line 2)")
    assert columns == [
        "column `name`: comments are not copied",
        "column `page`: links are written as their text, without their address",
        "column `cost`: hidden cells are copied, and stay hidden",
    ]
    copy = openpyxl.load_workbook(tmp_path / "out.xlsx").active
    assert [name for name, column in copy.column_dimensions.items() if column.hidden] == ["C"]
    assert [cell.value for cell in copy["C"]] == ["cost", 1, 3]

    for command in "dedupe in.xlsx --out out.csv", "pairs in.xlsx --keep cost --out out.xlsx":
        warnings = run(tmp_path, f"{command} --sheet R&D {BY_NAME}")["warnings"]
        assert warnings[-1].endswith("cost`: hidden cells are copied, and become visible")


@pytest.mark.parametrize("target", ["xlsx", "parquet", "jsonl"])
def test_texts_that_would_become_one_number_stay_texts(tmp_path: Path, target: str) -> None:
    (tmp_path / "a.csv").write_text("name,section,version,price\nbolt,1.10,2,19.90\nnut,1.1,2.0,19.90\n")
    [warning] = run(tmp_path, f"dedupe a.csv {BY_NAME} --out out.{target}")["warnings"]
    assert warning.startswith("columns `section`, `version`: the numbers are written as text")
    assert read(tmp_path / f"out.{target}")["section"] == ["1.10", "1.1"]
    [warning] = run(tmp_path, f"pairs a.csv {BY_NAME} --keep section --out out.{target}")["warnings"]
    assert "section`: the numbers are written as text" in warning


@pytest.mark.parametrize(("date_1904", "last_day"), [(False, 2_958_465), (True, 2_957_003)])
def test_a_number_beyond_the_calendar_stays_a_number(tmp_path: Path, date_1904: bool, last_day: int) -> None:
    with xlsxwriter.Workbook(tmp_path / "a.xlsx", {"date_1904": date_1904}) as book:
        cells = ["day", last_day, last_day + 1, 20240131]
        book.add_worksheet().write_column("A1", cells, book.add_format({"num_format": 14}))
    assert tc.read(tmp_path / "a.xlsx", text="day") == ["9999-12-31", str(last_day + 1), "20240131"]


def test_only_a_comment_sign_is_removed_from_a_header(tmp_path: Path) -> None:
    command = "dedupe a.csv --metric l2 --threshold 0 --out out.csv"
    table = "# of units,# sold\n1,2.5\n30,1.5\n"
    (tmp_path / "a.csv").write_text(table)
    assert run(tmp_path, command)["warnings"] == []
    assert (tmp_path / "out.csv").read_text() == table
    for name in "# of units", "of units":
        np.testing.assert_equal(tc.read(tmp_path / "a.csv", columns=[name]), [[1], [30]])

    np.savetxt(tmp_path / "a.csv", np.eye(2), delimiter=",", header="x,y")
    assert run(tmp_path, command)["warnings"] == ["column `x`: the `#` before its name is removed as a comment sign"]
    assert (tmp_path / "out.csv").read_text().startswith("x,y\n")


@pytest.mark.skipif(sys.platform == "win32", reason="SKIPPED: Windows has no ulimit")
@pytest.mark.parametrize("kind", ["xlsx", "json"])
def test_a_year_of_daily_files_is_read_with_256_open_files(tmp_path: Path, kind: str) -> None:
    names = ["washer", "bolt", "hex nut"]
    for name in names:
        pd.DataFrame({"name": [name]}).to_excel(tmp_path / f"{name}.xlsx", index=False)
        pd.DataFrame({"name": [name]}).to_json(tmp_path / f"{name}.json", orient="records")
    (tmp_path / "year").mkdir()
    for day in range(365):
        os.link(tmp_path / f"{names[day // 182]}.{kind}", tmp_path / f"year/{day:03}.{kind}")

    command = [*TOOLS, *f"dedupe year {BY_NAME} --out -".split()]
    kept = subprocess.check_output(["sh", "-c", 'ulimit -n 256 && exec "$@"', "sh", *command], cwd=tmp_path, text=True)
    assert kept.splitlines() == ["name", *names]


def test_a_warning_counts_the_parts_that_repeat_it(tmp_path: Path) -> None:
    for day in range(3):
        pd.DataFrame({"name": ["bolt"], "cost": ["=1+1"]}).to_excel(tmp_path / f"{day}.xlsx", index=False)
    with pytest.warns(UserWarning, match=r"in part 0.xlsx\); the same holds for 2 more of the parts"):
        tc.read(tmp_path, text="name")


def test_a_pattern_skips_the_lock_file_of_an_open_workbook(tmp_path: Path) -> None:
    pd.DataFrame({"name": ["bolt"]}).to_excel(tmp_path / "book.xlsx", index=False)
    (tmp_path / "~$book.xlsx").write_bytes(b"\x03Ann")
    assert tc.read(tmp_path / "*.xlsx", text="name") == ["bolt"]


@pytest.mark.parametrize("target", ["xlsx", "csv"])
def test_a_copy_with_a_nul_can_be_read_again(tmp_path: Path, target: str) -> None:
    pd.DataFrame({"name": ["hex\0bolt"]}).to_parquet(tmp_path / "a.parquet")
    run(tmp_path, f"dedupe a.parquet {BY_NAME} --out out.{target}")
    assert tc.read(tmp_path / f"out.{target}", text="name") == ["hex\0bolt"]


def test_too_many_rows_are_refused_before_one_is_written(tmp_path: Path) -> None:
    np.save(tmp_path / "a.npy", np.ones((1 << 20, 1), np.float32))
    # Without a temporary folder, the first row would fail for another reason.
    environment = os.environ | {"TMPDIR": str(tmp_path / "missing")}
    command = [*TOOLS, "convert", "a.npy", "--out", "a.xlsx"]
    done = subprocess.run(command, cwd=tmp_path, env=environment, check=False, capture_output=True, text=True)
    assert done.returncode == 1
    assert "a.xlsx: a sheet holds at most 1,048,575 rows" in done.stderr
