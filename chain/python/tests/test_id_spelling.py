"""The two spellings of ids from Arrow and Excel. Ledgers of release 0.1.2 hold keys in the older one.

An earlier import is stood in for by one of strings in that release's spelling, which leaves the same keys and marker.
"""

import datetime as dt
import subprocess
import uuid
import warnings
from decimal import Decimal
from pathlib import Path
from typing import Any, NamedTuple

import openpyxl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from nodes import ENVIRONMENT, program

import tensorchain as tc

UUID = uuid.UUID("f81d4fae-7dec-11d0-a765-00a0c91e6bf6")
MIDNIGHT = dt.datetime.fromisoformat("2024-01-02")
KEPT = "that spelling is kept"


class Id(NamedTuple):
    value: Any
    earlier: str
    current: str
    file: str = "rows.arrow"


IDS = [
    Id(Decimal("2.50"), "2.50", "250e-2"),
    Id(1001.0, "1001.0", "1001"),
    Id(True, "true", "1"),
    Id(MIDNIGHT, "2024-01-02 00:00:00", "2024-01-02 00:00:00.000000 +00:00"),
    Id(dt.time(9, 30), "09:30:00", "34200000000"),
    Id(dt.timedelta(seconds=90), "PT90S", "90000000"),
    Id(UUID, UUID.hex, str(UUID)),
    Id(501, "501", "00501", "rows.xlsx"),
]
each_id = pytest.mark.parametrize("case", IDS, ids=lambda case: case.earlier)


def write(path: Path, ids: list[Any]) -> None:
    if path.suffix == ".xlsx":
        book = openpyxl.Workbook()
        book.active.append(["id", "name", "v"])
        for value in ids:
            book.active.append([value, "Ann", "[1, 2, 3, 4]"])
            book.active.cell(book.active.max_row, 1).number_format = "00000"
        book.save(path)
        return

    column = pa.array([value.bytes for value in ids], pa.uuid()) if isinstance(ids[0], uuid.UUID) else ids
    table = pa.table({"id": column, "name": ["Ann"] * len(ids), "v": [[1.0, 2.0, 3.0, 4.0]] * len(ids)})
    if path.suffix == ".parquet":
        pq.write_table(table, path)
        return
    with pa.ipc.new_file(path, table.schema) as file:
        file.write_table(table)


def run(folder: Path, command: str) -> str:
    """What the program prints on both streams."""
    arguments = [program(), *command.split()]
    done = subprocess.run(arguments, cwd=folder, env=ENVIRONMENT, check=False, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stderr + done.stdout


def import_ids(folder: Path, file: str, ids: list[Any], flags: str = "--key-column id") -> str:
    write(folder / file, ids)
    place = "" if "--endpoint" in flags else "--data-dir chain"
    return run(folder, f"import {file} --column v {flags} {place}")


def keys(folder: Path) -> list[str]:
    with tc.Ledger(folder / "chain") as ledger:
        return ledger.keys("")


@each_id
def test_an_import_of_0_1_2_is_not_repeated(tmp_path: Path, case: Id) -> None:
    import_ids(tmp_path, "earlier.arrow", [case.earlier])

    printed = import_ids(tmp_path, case.file, [case.value])
    assert "already imported" in printed and KEPT in printed
    assert keys(tmp_path) == [case.earlier]


def test_other_ledgers_get_the_current_spelling_unless_the_option_says_otherwise(tmp_path: Path) -> None:
    assert "--id-spelling 0.1.2" in import_ids(tmp_path, "rows.arrow", [1.0])
    assert "already imported" in import_ids(tmp_path, "rows.arrow", [1.0])
    assert KEPT not in import_ids(tmp_path, "rows.arrow", [1.0, 2.0])
    import_ids(tmp_path, "rows.arrow", [3.0], "--key-column id --id-spelling 0.1.2")
    assert keys(tmp_path) == ["1", "2", "3.0"]

    import_ids(tmp_path, "rows.arrow", [3.0], "--key-column id --id-spelling 0.1.3")
    assert KEPT not in import_ids(tmp_path, "rows.arrow", [3.0, 4.0])
    assert keys(tmp_path) == ["1", "2", "3", "3.0", "4"]


@pytest.mark.parametrize("flags", ["", "--collection docs", "--texts rows.arrow --value-column name"])
def test_a_changed_file_keeps_the_spelling_of_its_keys(tmp_path: Path, flags: str) -> None:
    import_ids(tmp_path, "rows.arrow", ["2.0"], f"--key-column id {flags}")

    assert KEPT in import_ids(tmp_path, "rows.arrow", [1.0, 2.0], f"--key-column id {flags}")
    assert {key.split("/")[-1] for key in keys(tmp_path) if key[-1].isdigit()} == {"1.0", "2.0"}


@pytest.mark.parametrize("rows", [2, 300])
def test_a_cluster_keeps_the_spelling_of_its_keys(tmp_path: Path, sharded_url: str, rows: int) -> None:
    prefix = f"spelled-{rows}/"
    flags = f"--key-column id --prefix {prefix} --endpoint {sharded_url}"
    import_ids(tmp_path, "rows.arrow", ["1.0"], flags)

    assert KEPT in import_ids(tmp_path, "rows.arrow", list(map(float, range(rows))), flags)
    assert set(tc.connect(sharded_url).keys(prefix)) == {f"{prefix}{row}.0" for row in range(rows)}


def test_values_of_0_1_2_are_not_written_again(tmp_path: Path) -> None:
    import_ids(tmp_path, "earlier.arrow", [UUID.bytes], "--value-column id")
    assert "already imported" in import_ids(tmp_path, "rows.arrow", [UUID], "--value-column id")


@pytest.mark.parametrize(
    ("file", "stored"), [("rows.arrow", "2024-01-02 00:00:00"), ("rows.parquet", "2024-01-02 00:00:00.000000 +00:00")]
)
def test_stored_texts_are_not_spelled_as_compared_ones(tmp_path: Path, file: str, stored: str) -> None:
    import_ids(tmp_path, file, [MIDNIGHT], f"--texts {file} --value-column id")
    with tc.Ledger(tmp_path / "chain") as ledger:
        assert ledger.get("value/0") == stored.encode()


@each_id
@pytest.mark.parametrize("options", [{"column": "v"}, {"text": "name"}])
def test_a_warning_names_the_option_that_gives_either_spelling(tmp_path: Path, case: Id, options: Any) -> None:
    path = tmp_path / case.file
    write(path, [case.value])

    with pytest.warns(UserWarning, match="id_spelling='0.1.2'"):
        assert tc.read(path, id_column="id", **options)[1] == [case.current]
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        assert tc.read(path, id_column="id", id_spelling="0.1.2", **options)[1] == [case.earlier]
        assert tc.read(path, id_column="id", id_spelling="0.1.3", **options)[1] == [case.current]


def test_result_files_have_the_option(tmp_path: Path) -> None:
    write(tmp_path / "rows.arrow", [Decimal("2.50"), Decimal("3.50")])
    command = "pairs rows.arrow --column v --id-column id --threshold 0.9 --out pairs.csv"

    assert "--id-spelling 0.1.2" in run(tmp_path, command)
    assert "250e-2" in (tmp_path / "pairs.csv").read_text()
    assert "--id-spelling" not in run(tmp_path, f"{command} --id-spelling 0.1.2")
    assert "2.50" in (tmp_path / "pairs.csv").read_text()
