"""Generated tables with every type of cell, written and read back by pandas, PyArrow and openpyxl."""

import datetime as dt
import json
import math
import random
import subprocess
import uuid
from decimal import Decimal

import openpyxl
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
from nodes import TOOLS

ROWS = 12
POINT = pa.struct([("x", pa.float64()), ("tag", pa.string())])


def run(folder, command):
    """The JSON answer of a command, with the warnings about its inputs."""
    arguments = [*TOOLS, *command.split(), "--output", "json"]
    done = subprocess.run(arguments, cwd=folder, check=False, capture_output=True, encoding="utf-8")
    assert done.returncode == 0, done.stderr
    answer = json.loads(done.stdout)
    return answer | {"warnings": [warning for file in answer["inputs"] for warning in file["warnings"]]}


def generate(seed):
    """The columns that begin with `plain` fit every format. Rows 3 and 7 repeat the name of row 0."""
    rng = random.Random(seed)

    def one_of(*values):
        return lambda: rng.choice(values)

    def below(limit):
        return lambda: rng.randrange(-limit, limit)

    def decimal(digits, scale):
        return lambda: Decimal(f"{below(10**digits)()}e-{scale}")

    def lists(item):
        return lambda: [item() for _ in range(rng.randrange(3))]

    def point():
        return {"x": rng.random(), "tag": rng.choice(["a", None])}

    kinds = {
        "plain_integer": (pa.int64(), below(10**14)),
        "plain_double": (pa.float64(), lambda: rng.uniform(-1, 1) * 10 ** rng.randrange(-20, 9)),
        "plain_single": (pa.float32(), lambda: rng.randrange(999) / 8),
        "plain_boolean": (pa.bool_(), one_of(True, False)),
        "plain_text": (pa.string(), one_of("Müller", 'a "b", c', "two\nlines", " padded ", "東京 🙂", "<a&b>")),
        "plain_code": (pa.large_string(), one_of("00501", "007", "12E3", "12341", "0.50.1")),
        "plain_category": (pa.dictionary(pa.int8(), pa.string()), one_of("red", "green")),
        "digits": (pa.string(), one_of("12341", "7")),
        "formula": (pa.string(), one_of("=1+1", "+47 22 33", "@home", "-x")),
        "blank": (pa.string(), one_of("", "a")),
        "available": (pa.string(), one_of("NA", "1")),
        "long": (pa.int64(), below(2**63)),
        "unsigned": (pa.uint64(), lambda: rng.randrange(2**64)),
        "long_or_fraction": (pa.string(), one_of("9007199254740993", "0.5")),
        "infinite": (pa.float64(), one_of(math.inf, -math.inf, math.nan, 1.5)),
        "price": (pa.decimal64(9, 2), decimal(6, 2)),
        "amount": (pa.decimal128(22, 2), decimal(20, 2)),
        "huge": (pa.decimal256(76, 38), decimal(45, 38)),
        "date": (pa.date32(), lambda: rng.randrange(20_000)),
        "old_date": (pa.date32(), below(200_000)),
        "seconds": (pa.timestamp("s"), below(10**9)),
        "millis": (pa.timestamp("ms"), below(10**12)),
        "micros": (pa.timestamp("us"), below(10**15)),
        "nanos": (pa.timestamp("ns"), below(10**18)),
        "zoned": (pa.timestamp("us", "+05:30"), below(10**15)),
        "clock": (pa.time32("s"), lambda: rng.randrange(86_400)),
        "duration": (pa.duration("us"), lambda: rng.randrange(10**6) * 10**6),
        "bytes": (pa.binary(), lambda: rng.randbytes(3)),
        "uuid": (pa.uuid(), lambda: rng.randbytes(16)),
        "nothing": (pa.null(), one_of(None)),
        "numbers": (pa.list_(pa.float64()), lists(one_of(0.1, None, math.inf))),
        "tags": (pa.large_list(pa.string()), lists(one_of("a", '"', None))),
        "days": (pa.list_(pa.date32()), lists(below(999))),
        "grid": (pa.list_(pa.list_(pa.int32())), lists(lists(below(9)))),
        "point": (POINT, point),
        "wrapped": (pa.struct([("only", pa.int64())]), lambda: {"only": 1}),
        "route": (pa.list_(POINT), lists(point)),
        "mapping": (pa.map_(pa.string(), pa.int64()), lambda: [("k", rng.randrange(9))]),
    }
    columns = {"plain_name": ["same" if row in (0, 3, 7) else f"row{row}" for row in range(ROWS)]}
    for name, (kind, value) in kinds.items():
        columns[name] = pa.array([None if rng.random() < 0.15 else value() for _ in range(ROWS)], kind)
    return pa.table(columns)


def write(table, path):
    rows = table.to_pylist()
    if path.suffix == ".parquet":
        pq.write_table(table, path, row_group_size=5)
    elif path.suffix == ".arrow":
        with pa.ipc.new_file(path, table.schema) as file:
            file.write_table(table, max_chunksize=5)
    elif path.suffix == ".json":
        path.write_text(json.dumps(rows, default=str))
    elif path.suffix == ".jsonl":
        path.write_text("".join(json.dumps(row, default=str) + "\n" for row in rows))
    elif path.suffix == ".xlsx":
        book = openpyxl.Workbook()
        book.active.append(table.column_names)
        for number, row in enumerate(rows, 2):
            for column, value in enumerate(map(_for_excel, row.values()), 1):
                cell = book.active.cell(number, column, value)
                cell.data_type = "s" if cell.data_type == "f" else cell.data_type
        book.save(path)
    else:
        pd.DataFrame(rows, dtype=object).to_csv(path, sep="\t" if path.suffix == ".tsv" else ",", index=False)


def _for_excel(value):
    if isinstance(value, dt.date) and (value.year <= 1900 or getattr(value, "tzinfo", None)):
        return str(value)
    return str(value) if isinstance(value, (list, dict, bytes, uuid.UUID)) else value


def _from_excel(cell):
    """pandas makes an integer of a large float, with digits that the file does not have."""
    return float(cell) if isinstance(cell, int) and abs(cell) > 2**53 else None if cell == "" else cell


class Untyped(str):
    """A cell of CSV."""


def read(path):
    """The values of each column."""
    if path.suffix == ".parquet":
        return pq.read_table(path).to_pydict()
    if path.suffix == ".arrow":
        return pa.ipc.open_file(path).read_all().to_pydict()
    if path.suffix in (".json", ".jsonl"):
        # pandas would round long numbers itself, and so hide a change.
        text = path.read_text("utf-8")
        text = text if path.suffix == ".json" else f"[{','.join(text.split(chr(10))[:-1])}]"
        rows = json.loads(text, parse_float=Decimal)
        return {name: [row[name] for row in rows] for name in rows[0]}
    if path.suffix == ".xlsx":
        frame = pd.read_excel(path, dtype=object, na_filter=False)
        return {name: list(map(_from_excel, cells)) for name, cells in frame.items()}
    frame = pd.read_csv(path, sep="\t" if path.suffix == ".tsv" else ",", dtype=str, na_filter=False)
    return {name: [Untyped(cell) or None for cell in cells] for name, cells in frame.items()}


def same(a, b):
    """Whether two cells have one value. A cell of CSV has the value that it spells."""
    if isinstance(a, Untyped) and not isinstance(b, str):
        a, b = b, a
    if isinstance(b, Untyped):
        try:
            b = _parse(b, a)
        except (ValueError, ArithmeticError):
            return False
    return _canonical(a) == _canonical(b)


def _parse(text, like):
    parsers = {
        bool: lambda text: {"true": True, "false": False}.get(text.lower()),
        (int, float, Decimal): Decimal,
        dt.date: pd.Timestamp,
        dt.time: dt.time.fromisoformat,
        dt.timedelta: pd.Timedelta,
        uuid.UUID: uuid.UUID,
    }
    return next((parse(text) for kind, parse in parsers.items() if isinstance(like, kind)), text)


def _canonical(value):
    if isinstance(value, bool):
        return "boolean", value
    if isinstance(value, (int, float, Decimal)):
        return ("number", "NaN") if math.isnan(value) else Decimal(str(value))
    if isinstance(value, dt.date):
        return pd.Timestamp(value), pd.Timestamp(value).utcoffset()
    if isinstance(value, list):
        return list(map(_canonical, value))
    if isinstance(value, dict):
        return {key: _canonical(item) for key, item in value.items()}
    return str(value) if isinstance(value, uuid.UUID) else value
