"""Seeded tables with every type of cell, their documented spelling, and the ways in which libraries hold them."""

import csv
import datetime as dt
import math
import random
import uuid
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path
from typing import Any, NamedTuple

import duckdb
import numpy as np
import openpyxl
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq

ROWS = 40
ORIGINALS = 8
DAY = 86_400


def _values(rng: random.Random) -> dict[str, pa.Array]:
    """A few values of each type: some at random, and some that formats spell differently."""

    def decimals(digits: int, scale: int) -> list[Decimal]:
        return [Decimal(f"{number}e-{scale}") for number in (0, 250, -(10**scale), rng.randrange(10**digits))]

    def instants(per_second: int) -> list[int]:
        midnight = rng.randrange(-9_000, 20_000) * DAY * per_second
        return [midnight + ticks for ticks in lengths(per_second)]

    def lengths(per_second: int) -> list[int]:
        return [0, 600 * per_second, 3 * per_second // 2, rng.randrange(DAY * per_second)]

    return {
        "text": pa.array(["Müller", "007", "10115.0", "1990-01-02 00:00:00"]),
        "category": pa.array(["red", "green", "True", "2.50"]).dictionary_encode(),
        "boolean": pa.array([True, False]),
        "integer": pa.array([0, -100, 10115, rng.randrange(10**14)]),
        "unsigned": pa.array([0, 2**64 - 1, rng.randrange(2**64)], pa.uint64()),
        "whole": pa.array([-0.0, 10100.0, 1e20, float(rng.randrange(10**9))]),
        "double": pa.array([2.5, 1e-7, -3.0, round(rng.uniform(-999, 999), 4)]),
        "infinite": pa.array([math.inf, -math.inf, math.nan, rng.random()]),
        "single": pa.array([0.1, 7.0, 1e-7, rng.random()], pa.float32()),
        "half": pa.array(np.array([0.1, 7.0, rng.random()], np.float16)),
        "price": pa.array(decimals(8, 2), pa.decimal128(9, 2)),
        "rate": pa.array(decimals(30, 10), pa.decimal128(38, 10)),
        "date": pa.array([rng.randrange(-9_000, 20_000) for _ in range(4)], pa.date32()),
        "seconds": pa.array(instants(1), pa.timestamp("s")),
        "millis": pa.array(instants(10**3), pa.timestamp("ms")),
        "micros": pa.array(instants(10**6), pa.timestamp("us")),
        "nanos": pa.array(instants(10**9), pa.timestamp("ns")),
        "zoned": pa.array(instants(10**6), pa.timestamp("us", "Asia/Kolkata")),
        "clock": pa.array(lengths(10**3), pa.time32("ms")),
        "duration": pa.array([3 * ticks for ticks in lengths(10**3)], pa.duration("ms")),
        "lag": pa.array([-ticks for ticks in lengths(10**9)], pa.duration("ns")),
        "bytes": pa.array([b"plain", b"\xff" + rng.randbytes(3)]),
        "uuid": pa.array([rng.randbytes(16) for _ in range(4)], pa.uuid()),
        "nothing": pa.nulls(1),
    }


def generate(seed: int) -> pa.Table:
    """Each row is one of a few originals, in which some cells are changed or missing."""
    rng = random.Random(seed)
    columns = {"name": pa.array([f"customer {row % ORIGINALS}" for row in range(ROWS)])}
    for name, values in _values(rng).items():
        choices = [*range(len(values)), None]
        originals = rng.sample(choices, len(choices)) + rng.choices(choices, k=ORIGINALS - len(choices))
        copies = [rng.choice(choices) if rng.random() < 0.04 else originals[row % ORIGINALS] for row in range(ROWS)]
        columns[name] = values.take(pa.array(originals + copies[ORIGINALS:]))
    return pa.table(columns)


def documented(column: pa.ChunkedArray) -> list[str]:
    """The cells as the reference spells them."""
    return [_documented(value, column.type) for value in column.to_pylist()]


def _documented(value: Any, kind: pa.DataType) -> str:
    if pd.isna(value):
        return ""
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, float):
        return np.format_float_positional((value if kind == pa.float64() else np.float32(value)) + 0, trim="-")
    if isinstance(value, Decimal):
        return f"{value:f}"
    if isinstance(value, dt.datetime):
        days, rest = divmod(pd.Timestamp(value).value, DAY * 10**9)
        date = dt.date(1970, 1, 1) + dt.timedelta(days)
        return f"{date} {_clock(rest)}" if rest else str(date)
    if isinstance(value, dt.time):
        return _clock(pd.Timedelta(str(value)).value)
    if isinstance(value, dt.timedelta):
        return _clock(pd.Timedelta(value).value)
    if isinstance(value, bytes):
        return value.decode() if value.isascii() else value.hex()
    assert isinstance(value, (str, int, dt.date, uuid.UUID))
    return str(value)


def _clock(nanoseconds: int) -> str:
    seconds, fraction = divmod(abs(nanoseconds), 10**9)
    text = f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}.{fraction:09}".rstrip("0").rstrip(".")
    return f"-{text}" if nanoseconds < 0 else text


def write_documented(table: pa.Table, path: Path) -> None:
    with path.open("w", encoding="utf-8", newline="") as file:
        csv.writer(file).writerows([table.column_names, *zip(*map(documented, table.columns), strict=True)])


def write_with_duckdb(table: pa.Table, path: Path) -> None:
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as database:
        database.register("source", table)
        database.execute(f"COPY source TO '{path}'")


def write_with_openpyxl(table: pa.Table, path: Path) -> None:
    book = openpyxl.Workbook()
    book.active.append(table.column_names)
    for row in table.to_pylist():
        book.active.append(list(row.values()))
    book.save(path)


def write_arrow(table: pa.Table, path: Path) -> None:
    with pa.ipc.new_file(path, table.schema) as file:
        file.write_table(table, max_chunksize=16)


class Form(NamedTuple):
    """Writes a file or makes a data frame."""

    make: Callable[..., Any]
    lacks: str = ""
    """The columns whose values the library or the format cannot hold."""

    def table(self, seed: int) -> pa.Table:
        return generate(seed).drop_columns(sorted(set(self.lacks.split())))


# Among missing values, pandas rounds long integers to floats.
_NOT_IN_PANDAS = "unsigned uuid"
_NOT_IN_EXCEL = "unsigned infinite single half price rate micros nanos zoned lag bytes uuid"
_NOT_IN_JSON = "infinite half price rate seconds millis micros nanos zoned clock duration lag bytes"

FILES = {
    "documented.csv": Form(write_documented),
    "pyarrow.parquet": Form(pq.write_table),
    "pyarrow.arrow": Form(write_arrow),
    "int96.parquet": Form(lambda table, path: pq.write_table(table, path, flavor="spark"), "nanos"),
    "pandas.parquet": Form(lambda table, path: table.to_pandas().to_parquet(path), _NOT_IN_PANDAS),
    "pandas.feather": Form(lambda table, path: table.to_pandas().to_feather(path), _NOT_IN_PANDAS),
    "pandas.xlsx": Form(lambda table, path: table.to_pandas().to_excel(path), f"{_NOT_IN_EXCEL} clock duration"),
    "pandas.json": Form(
        lambda table, path: table.to_pandas().to_json(path), f"{_NOT_IN_JSON} {_NOT_IN_PANDAS} single date"
    ),
    "polars.parquet": Form(lambda table, path: pl.DataFrame(table).write_parquet(path), "uuid"),
    "polars.arrow": Form(lambda table, path: pl.DataFrame(table).write_ipc(path), "uuid"),
    "polars.xlsx": Form(lambda table, path: pl.DataFrame(table).write_excel(path), f"{_NOT_IN_EXCEL} duration"),
    "polars.jsonl": Form(lambda table, path: pl.DataFrame(table).write_ndjson(path), f"{_NOT_IN_JSON} uuid"),
    "duckdb.parquet": Form(write_with_duckdb, "half lag"),
    "duckdb.json": Form(write_with_duckdb, f"{_NOT_IN_JSON} single"),
    "openpyxl.xlsx": Form(write_with_openpyxl, _NOT_IN_EXCEL),
}

FRAMES = {
    "pyarrow": Form(lambda table: table),
    "pandas": Form(pa.Table.to_pandas, _NOT_IN_PANDAS),
    "pandas-arrow": Form(lambda table: table.to_pandas(types_mapper=pd.ArrowDtype)),
    "polars": Form(pl.DataFrame, "uuid"),
}
