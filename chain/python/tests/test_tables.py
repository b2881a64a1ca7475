"""Cleaning a table changes nothing silently, as other programs see it."""

import datetime as dt
import itertools
import re
from decimal import Decimal

import h5py
import numpy as np
import openpyxl
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
import xlsxwriter
from tables import ROWS, generate, read, run, same, write

import tensorchain as tc

OUTPUTS = ["csv", "tsv", "jsonl", "parquet", "xlsx"]
KEPT = [row for row in range(ROWS) if row not in (3, 7)]


def names_column(warnings, name):
    return any(re.search(f"`{name}[`.]", warning) for warning in warnings)


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize(
    ("source", "target"), [*itertools.product([*OUTPUTS, "json", "arrow"], OUTPUTS), ("arrow", "arrow")]
)
def test_a_kept_cell_is_unchanged_or_a_warning_names_its_column(tmp_path, source, target, seed):
    write(generate(seed), tmp_path / f"in.{source}")
    warnings = run(tmp_path, f"dedupe in.{source} --text plain_name --threshold 1 --out out.{target}")["warnings"]
    before, after = read(tmp_path / f"in.{source}"), read(tmp_path / f"out.{target}")
    for name, cells in before.items():
        if names_column(warnings, name):
            assert source != target and not name.startswith("plain"), warnings
        else:
            assert [
                (cells[row], cell) for row, cell in zip(KEPT, after[name], strict=True) if not same(cells[row], cell)
            ] == [], name


@pytest.mark.parametrize("source", ["parquet", "arrow"])
def test_nesting_is_kept(tmp_path, source):
    table = generate(0).select(["plain_name", "point", "wrapped", "route", "grid"])
    write(table, tmp_path / f"in.{source}")
    assert run(tmp_path, f"dedupe in.{source} --text plain_name --threshold 1 --out out.jsonl")["warnings"] == []
    assert same(read(tmp_path / "out.jsonl"), table.take(KEPT).to_pydict())


@pytest.mark.filterwarnings("ignore")
def test_arrow_and_parquet_give_the_same_vectors_and_ids(tmp_path):
    def from_both(table, **options):
        write(table, tmp_path / "a.arrow")
        write(table, tmp_path / "a.parquet")
        arrow, parquet = (tc.read(tmp_path / name, **options) for name in ("a.arrow", "a.parquet"))
        np.testing.assert_equal(arrow, parquet, str(table.schema))
        return arrow

    table = generate(0)
    for field in table.schema:
        if not pa.types.is_nested(field.type) and field.name != "infinite":
            own = pa.table({"x": np.linspace(0, 1, ROWS), "other": table[field.name]})
            from_both(own, id_column="other")
            # Integers beyond 2^53 are refused unless they are scaled.
            from_both(own, skip_missing=True, standardize=field.type in (pa.int64(), pa.uint64()))
    kinds = [pa.decimal32(5, 2), pa.decimal64(12, 2), pa.decimal128(30, 2), pa.decimal256(76, 38)]
    columns = {f"c{at}": pa.array([Decimal("-2.50")], kind) for at, kind in enumerate(kinds)}
    assert from_both(pa.table(columns | {"wait": pa.array([10**9], pa.duration("us"))})).tolist() == [[-2.5] * 4]
    for kind in [pa.list_view, pa.large_list_view, pa.large_list, lambda item: pa.list_(item, 2)]:
        assert from_both(pa.table({"v": pa.array([[1, 2], [3, 4]], kind(pa.float32()))})).tolist() == [[1, 2], [3, 4]]


def test_parquet_keeps_far_timestamps_and_texts_that_are_not_utf_8(tmp_path):
    table = pa.table({"name": pa.array([b"\xff"]).view(pa.string()), "until": [dt.datetime(9999, 12, 31)]})
    pq.write_table(table, tmp_path / "a.parquet", use_deprecated_int96_timestamps=True)
    run(tmp_path, "dedupe a.parquet --text name --threshold 1 --out a.csv")
    assert (tmp_path / "a.csv").read_text() == "name,until\nff,9999-12-31 00:00:00+00:00\n"


def shown(path):
    rows = openpyxl.load_workbook(path, data_only=True).active.iter_rows()
    return [[(cell.value, cell.data_type, cell.number_format) for cell in row] for row in rows]


@pytest.mark.parametrize("date_1904", [False, True])
def test_a_workbook_of_products_shows_the_same_cells(tmp_path, date_1904):
    names = ["Aspirin 1.5 mg", "ASPIRIN 1.5 MG", "Aspirin 5.1 mg", "#REF!", "#REF!", "=cmd()"]
    with xlsxwriter.Workbook(tmp_path / "in.xlsx", {"date_1904": date_1904}) as book:
        sheet = book.add_worksheet()
        postcode, date, money = (book.add_format({"num_format": code}) for code in ("00000", 14, '#,##0.00 "€"'))
        sheet.write_row(0, 0, ["name", "postcode", "since", "gross", "mixed"])
        for row, name in enumerate(names, 1):
            if name == "#REF!":
                sheet.write_formula(row, 0, "=Gone!A1", None, name)
            else:
                sheet.write_string(row, 0, name)
            sheet.write_number(row, 1, 500 + row, postcode)
            sheet.write_datetime(row, 2, dt.date(2024, 3, row), date)
            sheet.write_formula(row, 3, f"=B{row + 1}*1.25", money, (500 + row) * 1.25)
            sheet.write(row, 4, ["12341", 7, True][row % 3])
    warnings = run(tmp_path, "dedupe in.xlsx --text name --threshold 0.95 --out out.xlsx")["warnings"]
    assert shown(tmp_path / "out.xlsx") == [row for at, row in enumerate(shown(tmp_path / "in.xlsx")) if at != 2]
    assert "columns `name`, `gross`: formulas are replaced by their saved results" in warnings
    run(tmp_path, "dedupe in.xlsx --text name --threshold 0.95 --out out.jsonl")
    assert [cells[0] for cells in read(tmp_path / "out.jsonl").values()][1:] == ["00501", "2024-03-01", 626.25, "7"]


@pytest.mark.parametrize("engine", ["xlsxwriter", "openpyxl"])
def test_formulas_without_results_drop_no_row_and_move_with_theirs(tmp_path, engine):
    frame = pd.DataFrame({"raw": ["a", "a", "b", None], "name": [f"=UPPER(A{row})" for row in (2, 3, 4, 2)]})
    frame.to_excel(tmp_path / "in.xlsx", index=False, engine=engine)
    for columns in ("name", "raw,name", "raw --block name"):
        answer = run(tmp_path, f"dedupe in.xlsx --text {columns} --threshold 0.9 --out out.csv")
        assert answer["kept"] == 4 and "formulas without a saved result" in answer["warnings"][0]
    assert names_column(run(tmp_path, "dedupe in.xlsx --text raw --threshold 1 --out out.xlsx")["warnings"], "name")
    cells = [(cell.value, cell.data_type) for cell in openpyxl.load_workbook(tmp_path / "out.xlsx").active["B"][1:]]
    assert cells == [("=UPPER(A2)", "f"), ("=UPPER(A3)", "f"), ("=UPPER(A2)", "s")]
    assert "match nothing (3 in all" in str(run(tmp_path, "pairs out.xlsx --text name --threshold 0.5")["warnings"])


@pytest.mark.filterwarnings("ignore")
def test_errors_are_missing_values_and_merged_cells_fill_their_rows(tmp_path):
    book = openpyxl.Workbook()
    book.active.append(["Our report"])
    sheet = book.create_sheet("data")
    for row in [["name", "note", "x"], ["Ann", None, 1.5], [None, None, "#DIV/0!"], ["#N/A", None, 2.5]]:
        sheet.append(row)
    sheet.merge_cells("A2:B3")
    book.save(tmp_path / "a.xlsx")
    assert tc.read(tmp_path / "a.xlsx", sheet="data", text="name") == ["Ann", "Ann", ""]
    np.testing.assert_equal(tc.read(tmp_path / "a.xlsx", sheet="data", skip_missing=True), ([[1.5], [2.5]], [0, 2]))
    with pytest.raises(ValueError, match="names another: data"):
        tc.read(tmp_path / "a.xlsx", text="name")


def test_the_other_arrays_of_an_archive_follow_their_rows(tmp_path):
    by_row = {
        "labels": np.array(["a", "b", "cd"]),
        "days": np.arange(3).astype("M8[D]"),
        "box": np.arange(6).reshape(2, 3).T,
    }
    vectors = np.float32([[1, 0], [2, 0], [0, 1]])
    np.savez_compressed(tmp_path / "in.npz", emb=vectors, model="tiny", objects=[None] * 3, **by_row)
    warnings = run(tmp_path, "dedupe in.npz --column emb --threshold 1 --out out.npz")["warnings"]
    expected = {name: array[::2] for name, array in (by_row | {"vectors": vectors}).items()}
    with np.load(tmp_path / "out.npz") as saved:
        np.testing.assert_equal(dict(saved), expected | {"model": "tiny"})
    assert [warning.split("`")[1] for warning in warnings] == ["emb", "objects"]
    assert names_column(run(tmp_path, "dedupe in.npz --column emb --threshold 1 --out out.npy")["warnings"], "labels")


@pytest.mark.parametrize("layout", [{}, {"compression": "gzip", "shuffle": True, "chunks": (3, 2)}])
@pytest.mark.parametrize("dtype", ["<f4", ">f8", "<f2", "i1", ">u2", "?"])
def test_hdf5_gives_the_named_array(tmp_path, dtype, layout):
    rows = np.arange(35).reshape(7, 5).astype(dtype)
    with h5py.File(tmp_path / "a.hdf5", "w") as file:
        file.create_dataset("data/train", data=rows, **layout)
        file["test"], file["names"] = rows[:2], list("abcdefg")
    np.testing.assert_equal(
        tc.read(tmp_path / "a.hdf5", column="data/train", id_column="names"), (rows, list("abcdefg"))
    )
    with pytest.raises(ValueError, match=r"test \[2, 5\], data/train \[7, 5\]"):
        tc.read(tmp_path / "a.hdf5")
