"""Formats and data frames that hold the same typed values give the same pairs, blocks and kept rows."""

import datetime as dt
import random
from decimal import Decimal
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from tables import run
from typed_tables import FILES, FRAMES, ROWS, documented, write_documented, write_with_duckdb

import tensorchain as tc

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
seeds = pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(1, 4))])

Pairs = list[tuple[int, int, float]]


class Outcome(NamedTuple):
    pairs: Pairs
    pairs_in_blocks: Pairs
    kept: list[int]


def as_pairs(left: Any, right: Any, scores: Any) -> Pairs:
    return sorted(zip(left.tolist(), right.tolist(), np.round(scores, 5).tolist(), strict=True))


def pairs_of(folder: Path, arguments: str) -> Pairs:
    run(folder, f"pairs {arguments} --out pairs.csv")
    found = pd.read_csv(folder / "pairs.csv")
    return as_pairs(found["left"], found["right"], found["score"])


def as_strings(table: pa.Table) -> pa.Table:
    return pa.table({name: documented(table[name]) for name in table.column_names})


def outcome_of_frame(frame: Any, strings: pa.Table) -> Outcome:
    """The blocks are formed with the table of `strings`."""
    pairs = tc.match(frame, threshold=0.3)
    in_blocks = tc.match(frame["name"], strings["name"], block=frame, right_block=strings, threshold=0.9)
    kept = np.flatnonzero(tc.dedupe(frame, 0.95, terms="trigrams").keep).tolist()

    assert len(in_blocks.left) > ROWS > len(kept) > 1
    return Outcome(as_pairs(*pairs[:3]), as_pairs(*in_blocks[:3]), kept)


def outcome_of_file(folder: Path, file: str, columns: str) -> Outcome:
    pairs = pairs_of(folder, f"{file} --text {columns} --threshold 0.3")
    in_blocks = pairs_of(folder, f"{file} documented.csv --text name --block {columns} --threshold 0.9")
    run(folder, f"dedupe {file} --text {columns} --threshold 0.95 --out kept.csv")
    return Outcome(pairs, in_blocks, pd.read_csv(folder / "kept.csv")["number"].tolist())


@seeds
@pytest.mark.parametrize("file", FILES)
def test_a_file_matches_as_its_documented_spelling_does(tmp_path: Path, file: str, seed: int) -> None:
    table = FILES[file].table(seed)
    strings = as_strings(table)
    write_documented(table, tmp_path / "documented.csv")
    FILES[file].make(table.append_column("number", pa.array(range(ROWS))), tmp_path / file)

    for name in table.column_names:
        assert tc.read(tmp_path / file, text=name) == strings[name].to_pylist(), name
    assert outcome_of_file(tmp_path, file, ",".join(table.column_names)) == outcome_of_frame(strings, strings)


@seeds
@pytest.mark.parametrize("library", FRAMES)
def test_a_frame_matches_as_its_documented_spelling_does(library: str, seed: int) -> None:
    table = FRAMES[library].table(seed)
    strings = as_strings(table)
    frame = FRAMES[library].make(table)

    for name in table.column_names:
        assert tc.match(frame[name]).left_text == tc.match(strings[name]).left_text, name
    assert outcome_of_frame(frame, strings) == outcome_of_frame(strings, strings)


@pytest.mark.parametrize(
    ("column", "text"),
    [
        (np.array(["1990-01-02T09:30"], "M8[m]"), "1990-01-02 09:30:00"),
        (np.array(["1990-01-02"], "M8[D]"), "1990-01-02"),
        (np.array([2], "m8[D]"), "48:00:00"),
        (np.array([0.1], np.float32), "0.1"),
        (pd.Series([0.1], dtype="Float32"), "0.1"),
        ([Decimal("12E+2")], "1200"),
    ],
)
def test_other_columns_have_the_same_spelling(column: Any, text: str) -> None:
    assert tc.match(column, [text]).left_text == [text]


def test_the_items_of_sets_have_the_same_spelling(tmp_path: Path) -> None:
    table = pa.table({"sizes": [[1.0, None, 2.5]], "days": [[pd.Timestamp("1990-01-02")]]})
    texts = {"sizes": ["1;2.5"], "days": ["1990-01-02"]}
    pq.write_table(table, tmp_path / "a.parquet")
    pd.DataFrame(texts).to_csv(tmp_path / "a.csv")

    for name, cells in texts.items():
        assert pairs_of(tmp_path, f"a.parquet a.csv --sets {name} --threshold 1") == [(0, 0, 1)]
        assert tc.match(table[name], cells, terms="sets").score.tolist() == [1]


def customers() -> pa.Table:
    """Namesakes abound. As in pandas, the dates are timestamps, and a missing postcode makes floats of the others."""
    rng = random.Random(0)
    rows = [
        {
            "name": rng.choice(["Ann Lee", "Bo Müller", "Cy Young"]),
            "since": pd.Timestamp("1990-01-01") + dt.timedelta(rng.randrange(9_000)),
            "amount": Decimal(rng.randrange(2_000) * 25).scaleb(-2),
            "postcode": float(rng.randrange(10_000, 99_999)) if row % 10 else None,
        }
        for row in range(ROWS)
    ]
    return pa.Table.from_pylist(rows)


COPIES = {name: form.make for name, form in FILES.items()} | {
    "pandas.csv": lambda table, path: table.to_pandas().to_csv(path),
    "pandas.json": lambda table, path: table.to_pandas().to_json(path, date_format="iso"),
    "polars.csv": lambda table, path: pl.DataFrame(table).write_csv(path),
    "duckdb.csv": write_with_duckdb,
}
ONE_TO_ONE = [(row, row, 1) for row in range(ROWS)]


@pytest.mark.parametrize("copy", COPIES)
def test_customers_link_one_to_one_with_their_copy(tmp_path: Path, copy: str) -> None:
    pq.write_table(customers(), tmp_path / "customers.parquet")
    COPIES[copy](customers(), tmp_path / copy)

    options = "--text name,since,amount,postcode --block since,amount,postcode --threshold 0.8 --one-to-one"
    assert pairs_of(tmp_path, f"customers.parquet {copy} {options}") == ONE_TO_ONE


def test_a_frame_links_one_to_one_with_what_python_prints_of_it() -> None:
    frame = customers().to_pandas()
    printed = frame.map(str)[["name", "postcode", "since", "amount"]]

    found = tc.match(printed, frame, block=printed, right_block=frame, one_to_one=True)
    assert as_pairs(*found[:3]) == ONE_TO_ONE


def test_blocks_that_match_nothing_are_shown(tmp_path: Path) -> None:
    left = pd.DataFrame({"name": "Ann", "section": ["2", "1.1"]})
    right = pd.DataFrame({"name": "Ann", "section": ["", "2", "1.10"]})
    left.to_csv(tmp_path / "a.csv")
    right.to_csv(tmp_path / "b.csv")

    [warning] = run(tmp_path, "pairs a.csv b.csv --text name --block section --threshold 1")["warnings"]
    assert warning.startswith("2 rows") and warning.endswith('such as "1.10"; a.csv has "1.1"')
    with pytest.warns(UserWarning, match=r'\(2 in all\), such as "1.10"; block has "1.1"'):
        tc.match(left["name"], right["name"], block=left["section"], right_block=right["section"])
