"""Which duplicate stays: without a threshold, by `prefer`, and beside an older corpus. All front ends agree."""

import datetime as dt
import subprocess
from pathlib import Path
from typing import Any

import dask.array as da
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
import scipy.sparse
from corpora import random_text
from embeddings import RECALL, THRESHOLD, as_lists, assert_same_verdicts, embeddings
from nodes import TOOLS

import tensorchain as tc
import tensorchain.dask
from tensorchain.dask import _stored

ROWS = 300
OLDER_ROWS = 80
# The rows that are dropped, each with its kept row and the table of that.
Verdicts = list[tuple[int, int, str]]


def documents(rows: int, seed: int) -> pa.Table:
    """Equal and near copies of 120 texts and vectors, of which the last of a chain is no copy of the first."""
    rng = np.random.default_rng(seed)
    topics = rng.integers(120, size=rows)
    steps = rng.integers(3, size=rows)
    words = [random_text(int(topic), 120).split()[8 * step :][:100] for topic, step in zip(topics, steps, strict=True)]
    centers, drifts = np.random.default_rng(0).normal(size=(2, 120, 64))
    vectors = (centers[topics] + 0.25 * steps[:, None] * drifts[topics]).astype(np.float32)
    quality = pa.array(rng.integers(5, size=rows), mask=rng.random(rows) < 0.1)
    return pa.table({"body": [" ".join(text) for text in words], "embedding": as_lists(vectors), "quality": quality})


NEW = documents(ROWS, 1)
OLD = documents(OLDER_ROWS, 2).drop_columns("quality")


@pytest.fixture(autouse=True)
def shards(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for name, table in {"new": NEW, "old": OLD}.items():
        Path(name).mkdir()
        for first in range(0, len(table), 70):
            pq.write_table(table.slice(first, 70), f"{name}/{first:03}.parquet")


def expected(column: str, threshold: float | None, prefers: bool, has_older: bool) -> Verdicts:
    """By the definition, from the pairs of all rows."""
    values = NEW[column].to_pylist() + OLD[column].to_pylist()
    if threshold is None:
        is_pair = np.array([[a == b for a in values] for b in values])
    elif column == "body":
        found = tc.match(values, shingles=5, threshold=threshold)
        is_pair = scipy.sparse.coo_array((found.score, (found.left, found.right)), (len(values),) * 2).toarray() > 0
    else:
        is_pair = tc.pairs(values, threshold=threshold).toarray() > 0

    quality = [-1 if value is None else value for value in NEW["quality"].to_pylist()]
    staying = list(range(ROWS, len(values))) if has_older else []
    verdicts = []
    for row in sorted(range(ROWS), key=lambda row: -quality[row]) if prefers else range(ROWS):
        partners = [other for other in staying if is_pair[row, other] or is_pair[other, row]]
        equal_texts = [other for other in partners if column == "body" and values[other] == values[row]]
        kept = next(iter(equal_texts + partners), None)
        if kept is None:
            staying.append(row)
        else:
            verdicts.append((row, kept, "input") if kept < ROWS else (row, kept - ROWS, "against"))
    return sorted(verdicts)


def verdicts_of(table: Any) -> Verdicts:
    origins = table.get("kept_in", ["input"] * len(table["row"]))
    return list(zip(table["row"], table["kept"], origins, strict=True))


@pytest.mark.parametrize(("prefers", "has_older"), [(False, False), (True, False), (False, True), (True, True)])
@pytest.mark.parametrize(
    ("column", "threshold"), [("body", None), ("body", 0.8), ("embedding", None), ("embedding", 0.95)]
)
def test_all_ways_drop_the_rows_of_the_definition(
    column: str, threshold: float | None, prefers: bool, has_older: bool
) -> None:
    verdicts = expected(column, threshold, prefers, has_older)
    assert 50 < len(verdicts) < 250
    kind = "text" if column == "body" else "column"
    options: dict[str, Any] = {"shingles": 5} if threshold and column == "body" else {}

    prefer = NEW["quality"] if prefers else None
    found = tc.dedupe(NEW[column], threshold, prefer=prefer, against=OLD[column] if has_older else None, **options)
    assert verdicts_of(found.table) == verdicts

    options |= {kind: column, "prefer": "quality" if prefers else None, "against": Path("old") if has_older else None}
    assert verdicts_of(tc.dedupe(Path("new"), threshold, **options).table) == verdicts
    assert verdicts_of(tc.dedupe_files("new", threshold, **options).table) == verdicts

    flags = [f"--{name}={value}" for name, value in (options | {"threshold": threshold}).items() if value is not None]
    for folder, mode in {"plain": [], "small": ["--memory=1MiB", "--threads=3"]}.items():
        outputs = [f"--out={folder}/", "--removed=gone.csv", "--removed-shards", "--report=page.html"]
        subprocess.run([*TOOLS, "dedupe", "new", *flags, *mode, *outputs], check=True)
        listed = pd.read_csv("gone.csv")
        assert verdicts_of(listed) == verdicts
        assert (
            listed["kept_shard"].str.removesuffix(".parquet").astype(int) + listed["kept_shard_row"] == listed["kept"]
        ).all()
        written = pa.concat_tables(pq.read_table(f"{folder}/{first:03}.parquet") for first in range(0, ROWS, 70))
        assert written.to_pylist() == NEW.filter(found.keep).to_pylist()

        page = Path("page.html").read_text("utf-8")
        assert sum(text[:50] in page for text in set(NEW["body"].to_pylist())) > 3
        assert ("older corpus" in page) == has_older


@pytest.mark.parametrize("flags", [[], ["--threshold=0.8"], ["--threshold=0.8", "--shingles=5"]])
def test_texts_in_memory_get_the_same_verdicts(flags: list[str]) -> None:
    OLD.select(["body"]).rename_columns(["content"]).to_pandas().to_csv("old.csv", index=False)
    against = ["--against=old.csv", "--against-column=content"]
    command = [*TOOLS, "dedupe", "new", "--text=body", "--prefer=quality", *against, "--removed=gone.csv", *flags]
    subprocess.run(command, check=True)
    assert verdicts_of(pd.read_csv("gone.csv")) == expected("body", 0.8 if flags else None, True, True)


def test_short_texts_are_preferred_by_dates_and_compared_with_long_older_ones() -> None:
    names = ["Acme Inc", "Globex", "ACME, Inc.", "Initech"]
    days = [dt.date(2020, 1, 1), None, dt.date(2024, 1, 1), None]
    for prefer in (days, pl.Series(days), pd.to_datetime(pd.Series(days)), [str(day or "") for day in days]):
        found = tc.dedupe(names, 0.8, prefer=prefer, against=[random_text(1, 200), "initech"])
        assert verdicts_of(found.table) == [(0, 2, "input"), (3, 1, "against")]


@pytest.mark.parametrize(
    "data",
    [
        np.array([[0.1] * 70, [0.1 + 1e-15] * 70, [0.1] * 70]),
        np.array([[2**60], [2**60 + 1], [2**60]]),
        np.array([[0.0], [1.0], [-0.0]]),
        np.array([[0.0], [1.0], [-0.0]], np.float32),
        scipy.sparse.csr_array([[0, 1.0], [1.0, 0], [0, 1.0]]),
        pd.DataFrame({"name": ["a", "b", "a"], "price": [1.5, 1.5, 1.5]}),
        pl.DataFrame({"first": ["a | b", "a", "a | b"], "second": ["c", "b | c", "c"]}),
        ["a", "a ", "a", "", None, ""],
    ],
)
def test_rows_that_differ_at_all_stay(data: Any) -> None:
    assert verdicts_of(tc.dedupe(data).table) == [(2, 0, "input")]


def test_the_command_keeps_the_digits_that_float32_lacks() -> None:
    values = np.random.default_rng(0).normal(size=(1, 70)).repeat(3, axis=0)
    values[1, 5] += 1e-13
    np.save("rows.npy", values)
    subprocess.run([*TOOLS, "dedupe", "rows.npy", "--out=kept.npy"], check=True)
    np.testing.assert_array_equal(np.load("kept.npy"), values[:2])


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"metric": "l2"}, "metric: .*needs a threshold"),
        ({"prefer": [1]}, "prefer: got 1 values, expected 2"),
        ({"prefer": ["good", "bad"]}, "prefer: row 0: .*expected a number"),
        ({"prefer": [None, None]}, "prefer: all values are missing"),
        ({"against": [[1, 2, 3]]}, "against: got 3 columns, expected 2"),
        ({"threshold": 0.9, "against": [[1, 2, 3]]}, "against: got 3 columns, expected 2"),
        ({"threshold": 0.9, "against": [[1, 2]], "chains": True}, "against: cannot be combined"),
        ({"text": "body"}, "text: .*Path"),
        ({"data": [[1.0], [np.nan]]}, "data: row 1"),
    ],
)
def test_a_bad_argument_is_named(arguments: dict[str, Any], message: str) -> None:
    with pytest.raises(ValueError, match=message):
        tc.dedupe(**{"data": [[1, 0], [0, 1]]} | arguments)


def test_a_corpus_is_not_compared_with_itself() -> None:
    with pytest.raises(ValueError, match="also in paths"):
        tc.dedupe_files("new", text="body", against=["old", "new/070.parquet"])


def test_dask_prefers_the_same_rows(monkeypatch: pytest.MonkeyPatch) -> None:
    found = tc.dask.dedupe("new", 0.95, column="embedding", prefer="quality")
    assert verdicts_of(found.table) == expected("embedding", 0.95, True, False)

    coordinates = 1e9 + np.array([[0.0], [0.001], [0.002], [0.0], [5.0]])
    options: dict[str, Any] = {"metric": "l2", "prefer": [0, 1, 2, 3, 4]}
    found = tc.dask.dedupe(da.from_array(coordinates, (2, 1)), 0.0015, **options)
    assert_same_verdicts(found, tc.dedupe(coordinates, 0.0015, **options))

    monkeypatch.setattr(_stored, "_batch_bytes", lambda _: 1 << 20)
    values = embeddings()
    prefer = np.random.default_rng(0).random(len(values))
    found = tc.dask.dedupe(da.from_array(values, (9_000, 96)), THRESHOLD, recall=RECALL, prefer=da.from_array(prefer))
    assert not found.exact
    assert_same_verdicts(found, tc.dedupe(values, THRESHOLD, recall=RECALL, prefer=prefer))
