"""One table has one answer, whichever format or library holds it and whichever front end reads it."""

import json
import random
from pathlib import Path

import dask.dataframe as dd
import duckdb
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from corpora import as_lines, random_text
from tables import run
from typed_tables import write_arrow, write_with_duckdb

import tensorchain as tc
import tensorchain.dask

pytestmark = pytest.mark.filterwarnings("ignore:.*columns left out")

ROWS = 24
# Each of these rows repeats the place and the chat of an earlier one, under another id.
COPIES = {7: 2, 15: 2, 20: 11}
THRESHOLD = 0.001


def chat(number):
    """Each has keys of its own, which columnar formats give all others as nulls."""
    arguments = {f"option_{number}": number, "at": f"2024-01-{number + 1:02}T03:04:05", "ratio": [1, 0.5][number % 2]}
    call = {"name": f"tool_{number}", "arguments": arguments}
    question = {"role": "user", "content": f'{random_text(number, 6)}\n"caf\u00e9"'}
    return [question, {"calls": [call], "role": "bot"}]


def records():
    rng = random.Random(0)
    # Metres on a national grid. The places are a few centimetres apart, where float32 has steps of half a metre.
    places = [{"east": 5_120_000.25 + row / 32, "north": 6_110_000.5 + rng.randrange(8) / 64} for row in range(ROWS)]
    originals = [COPIES.get(row, row) for row in range(ROWS)]
    return [{"id": 1000 * row, **places[like], "messages": chat(like)} for row, like in enumerate(originals)]


def as_json(values, **options):
    return [json.dumps(value, **options) for value in values]


def with_messages(column):
    return TABLE.set_column(TABLE.column_names.index("messages"), "messages", column)


def with_maps():
    """DuckDB takes an object with many different keys for a map."""

    def chat_type(value):
        call = pa.struct({"name": pa.string(), "arguments": pa.map_(pa.string(), value)})
        return pa.list_(pa.struct({"calls": pa.list_(call), "content": pa.string(), "role": pa.string()}))

    chats = json.loads(json.dumps(CHATS))
    for _, answer in chats:
        [used] = answer["calls"]
        used["arguments"] = list(zip(used["arguments"], as_json(used["arguments"].values()), strict=True))
    return with_messages(pa.array(chats, chat_type(pa.string())).cast(chat_type(pa.json_())))


RECORDS = records()
CHATS = [record["messages"] for record in RECORDS]
TABLE = pa.Table.from_pylist(RECORDS)
TABLES = {
    "structs": TABLE,
    "json": with_messages(pa.array(as_json(CHATS, indent=2), pa.json_())),
    "lists-of-json": with_messages(pa.array(list(map(as_json, CHATS))).cast(pa.list_(pa.json_()))),
    "maps": with_maps(),
}
FILES = {
    "plain.jsonl": lambda path: path.write_bytes(as_lines(RECORDS)),
    "sorted.json": lambda path: path.write_text(json.dumps(RECORDS, indent=1, sort_keys=True)),
    "pandas.parquet": lambda path: pd.DataFrame(RECORDS).to_parquet(path),
    "pandas.jsonl": lambda path: TABLE.to_pandas().to_json(path, orient="records", lines=True),
    "polars.parquet": lambda path: pl.DataFrame(TABLE).write_parquet(path),
    "polars.jsonl": lambda path: pl.DataFrame(TABLE).write_ndjson(path),
    "duckdb.parquet": lambda path: write_with_duckdb(TABLE, path),
    "duckdb.json": lambda path: write_with_duckdb(TABLE, path),
    **{f"{name}.parquet": lambda path, table=table: pq.write_table(table, path) for name, table in TABLES.items()},
    **{f"{name}.arrow": lambda path, table=table: write_arrow(table, path) for name, table in TABLES.items()},
}
FRAMES = {
    "pandas": lambda names: pd.DataFrame(RECORDS)[names],
    "pandas-padded": lambda names: TABLE.select(names).to_pandas(),
    "pandas-arrow": lambda names: TABLE.select(names).to_pandas(types_mapper=pd.ArrowDtype),
    "polars": lambda names: pl.DataFrame(TABLE.select(names)),
    "duckdb": lambda names: duckdb.from_arrow(TABLE.select(names)),
    "stream": lambda names: TABLE.select(names).to_reader(max_chunksize=5),
    **{name: table.select for name, table in TABLES.items()},
}


def texts_of(column):
    found = tc.match(column, column, threshold=1, k=1)
    return found.left_text


def removed_by_command(folder, arguments):
    run(folder, f"dedupe {arguments} --out kept.jsonl --removed removed.jsonl")
    return [json.loads(line)["row"] for line in Path(folder, "removed.jsonl").read_text("utf-8").splitlines()]


@pytest.mark.parametrize("file", FILES)
def test_a_file(tmp_path, file):
    FILES[file](tmp_path / file)

    assert tc.read(tmp_path / file, text="messages") == texts_of(CHATS)
    assert tc.read(tmp_path / file, text="messages.content") == texts_of([[chat[0]["content"]] for chat in CHATS])
    assert tc.dedupe(tc.read(tmp_path / file), THRESHOLD, metric="l2").removed.tolist() == list(COPIES)

    assert removed_by_command(tmp_path, f"{file} --metric l2 --threshold {THRESHOLD}") == list(COPIES)
    assert removed_by_command(tmp_path, f"{file} --text messages --shingles 3 --threshold 0.8") == list(COPIES)
    if file.endswith(".parquet"):
        assert tc.dask.dedupe(tmp_path / file, THRESHOLD, metric="l2").removed.tolist() == list(COPIES)


@pytest.mark.parametrize("hold", FRAMES.values(), ids=FRAMES)
def test_a_frame(hold):
    assert texts_of(hold(["messages"])) == texts_of(CHATS)
    assert tc.dedupe(hold(["messages"]), 0.8, shingles=3).removed.tolist() == list(COPIES)
    assert tc.dedupe(hold(["id", "east", "north"]), THRESHOLD, metric="l2").removed.tolist() == list(COPIES)

    ids, _ = tc.search(hold(TABLE.column_names), hold(["north", "id", "east"]), k=1, metric="l2")
    assert ids[:, 0].tolist() == [COPIES.get(row, row) for row in range(ROWS)]


def test_a_dask_frame():
    frame = dd.from_pandas(TABLE.drop_columns("messages").to_pandas(), 3)
    assert tc.dask.dedupe(frame, THRESHOLD, metric="l2").removed.tolist() == list(COPIES)

    ids, _ = tc.dask.search(frame, frame[["north", "id", "east"]], k=1, metric="l2")
    assert ids[:, 0].tolist() == [COPIES.get(row, row) for row in range(ROWS)]


@pytest.mark.parametrize("file", ["a.jsonl", "a.parquet", "a.arrow"])
def test_chats_without_the_field_are_no_duplicates(tmp_path, file):
    chats = [[{"value": random_text(number, 8)}, {"value": "yes"}] for number in range(3)] + [[{"content": "hello"}]]
    rows = [{"messages": messages} for messages in chats]
    (tmp_path / "a.jsonl").write_bytes(as_lines(rows))
    pq.write_table(pa.Table.from_pylist(rows), tmp_path / "a.parquet")
    write_arrow(pa.Table.from_pylist(rows), tmp_path / "a.arrow")

    assert tc.read(tmp_path / file, text="messages.content") == ["", "", "", '["hello"]']
    assert removed_by_command(tmp_path, f"{file} --text messages.content --shingles 5 --threshold 1") == []


def test_a_chat_in_a_string_has_the_same_text(tmp_path):
    frame = pd.DataFrame({"messages": as_json(CHATS)})
    frame.to_csv(tmp_path / "a.csv", index=False)
    assert tc.read(tmp_path / "a.csv", text="messages") == texts_of(CHATS)
    assert texts_of(frame) == texts_of(pl.DataFrame({"messages": as_json(CHATS)})) == texts_of(CHATS)


def test_a_variant_is_not_compared_by_its_encoding(tmp_path):
    query = duckdb.sql("select [{'content': 'hello'}]::variant as messages")
    query.write_parquet(str(tmp_path / "a.parquet"))
    with pytest.raises(ValueError, match="column `messages` has the type VARIANT"):
        tc.read(tmp_path / "a.parquet", text="messages")
    with pytest.raises(TypeError, match="column `messages` has the type VARIANT"):
        tc.dedupe(query, 0.8)


def test_nulls_are_no_words():
    assert tc.dedupe([[None], ["null"], [None, None], [{"a": None}]], 1, shingles=1).keep.all()


def test_the_only_field_of_a_struct_is_not_its_column(tmp_path):
    pq.write_table(pa.table({"page": [{"title": "Oslo"}]}), tmp_path / "a.parquet")
    assert tc.read(tmp_path / "a.parquet", text="page") == ['{"title":"Oslo"}']
    assert tc.read(tmp_path / "a.parquet", text="page.title") == ["Oslo"]


def test_other_names_are_not_matched_by_position():
    corpus = pd.DataFrame({"lat": [60.0, 10.0], "lon": [10.0, 60.0]})
    queries = pd.DataFrame({"longitude": [10.0], "latitude": [60.0]})
    index = tc.Index(2)
    index.add(corpus)

    for search in (lambda rows: tc.search(corpus, rows, 1), lambda rows: index.search(rows, 1)):
        for rows in (queries, pl.DataFrame(queries), queries.iloc[0]):
            with pytest.raises(ValueError, match=r"got the columns \['longitude', 'latitude'\], expected \['lat'"):
                search(rows)
        assert search(np.array([[60.0, 10.0]]))[0].tolist() == [[0]]


@pytest.mark.parametrize("frame", [pd.DataFrame, pl.DataFrame])
def test_long_integers_beside_floats_are_not_rounded(frame):
    times = frame({"x": [0.5, 0.5], "nanoseconds": [2**60, 2**60 + 1]})
    with pytest.raises(ValueError, match=f"row 1, column 1: {2**60 + 1} has more digits than float64 holds"):
        tc.dedupe(times, 0, metric="l2")
