"""Lists and objects as texts: the same names and scores in every format, and valid JSON in results."""

import json
from pathlib import Path
from typing import Any

import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from corpora import as_lines, random_text
from pyarrow import feather
from tables import run

import tensorchain as tc


def record(question: int, answer: int) -> dict[str, Any]:
    contents = [f'{random_text(question, 20)}\n"caf\u00e9"', f"{random_text(question + 5, 9)}\tC:\\new {answer}"]
    messages = [{"role": role, "content": content} for role, content in zip(["user", "bot"], contents, strict=True)]
    return {"messages": messages, "page": {"title": contents[0], "views": answer}}


RECORDS = [record(0, 10), record(1, 11), record(0, 12)]
VALUES = {
    "messages": [row["messages"] for row in RECORDS],
    "messages.content": [[message["content"] for message in row["messages"]] for row in RECORDS],
    "page": [row["page"] for row in RECORDS],
}


@pytest.fixture(autouse=True)
def files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("a.jsonl").write_bytes(as_lines(RECORDS))
    pq.write_table(pa.Table.from_pylist(RECORDS), "a.parquet")
    feather.write_feather(pa.Table.from_pylist(RECORDS), "a.arrow")


def dropped(arguments: str) -> dict[str, Any]:
    run(".", f"dedupe {arguments} --shingles 3 --threshold 0.5 --out out.jsonl --removed gone.jsonl")
    return dict(json.loads(Path("gone.jsonl").read_text("utf-8")))


@pytest.mark.parametrize("column", VALUES)
@pytest.mark.parametrize("file", ["a.jsonl", "a.jsonl --chains", "a.parquet", "a.parquet --chains", "a.arrow"])
def test_a_nested_column_scores_alike_in_every_format_and_is_listed_as_json(file: str, column: str) -> None:
    values = VALUES[column]
    found = dropped(f"{file} --text {column}")
    assert (json.loads(found["text"]), json.loads(found["kept_text"])) == (values[2], values[0])
    assert [found["score"]] == list(tc.dedupe(values, 0.5, shingles=3).score)


def test_the_stored_name_of_a_parquet_column_still_works() -> None:
    stored = dropped("a.parquet --text messages.list.element.content")
    assert stored == dropped("a.parquet --text messages.content")


@pytest.mark.parametrize("command", ["pairs a.jsonl --threshold 0.7", "search a.jsonl -k 1"])
def test_pairs_and_neighbours_list_json(command: str) -> None:
    first = run(".", f"{command} --text messages")["results"][0]
    texts = [json.loads(text) for name, text in first.items() if name.endswith("_text")]
    assert texts == VALUES["messages"][::2]


@pytest.mark.parametrize("column", ["messages", "page"])
def test_data_frames_take_lists_and_objects(column: str) -> None:
    expected = dropped(f"a.jsonl --text {column}")["score"]
    for frame in (
        pd.DataFrame(RECORDS),
        pd.read_parquet("a.parquet"),
        pl.DataFrame(RECORDS),
        pq.read_table("a.parquet"),
    ):
        assert list(tc.dedupe(frame[column], 0.5, shingles=3).score) == [expected]


@pytest.mark.parametrize("file", ["a.jsonl", "a.parquet", "a.arrow"])
def test_read_gives_the_text_that_is_compared(file: str) -> None:
    text = tc.read(file, text="messages.content")[0]
    assert "\n" in text
    assert json.loads(text, strict=False) == VALUES["messages.content"][0]


@pytest.mark.parametrize("file", ["a.jsonl", "a.parquet", "a.arrow"])
def test_an_unknown_field_is_refused(file: str) -> None:
    with pytest.raises(ValueError, match=r"no column `messages\.body`"):
        tc.read(file, text="messages.body")
