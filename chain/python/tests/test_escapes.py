"""JSON's escapes are compared as the characters that they stand for, and are copied as they are."""

import json
from pathlib import Path
from typing import Any

import pandas as pd
import pytest
from tables import run

import tensorchain as tc

CHINESE = "今天的天气很好我们一起去公园散步"
LINES = 'first line\nsecond\tline\r\nthird "line" in C:\\new\nlast line'
HALF_AN_EMOJI = "\ud83d"
CHAT = [{"content": CHINESE, "role": "user"}, {"content": LINES, "role": "assistant"}]


def write_rows(path: Path, *values: str) -> None:
    path.write_text("".join(f'{{"text": {value}}}\n' for value in values), encoding="utf-8")


def scores(folder: Path, arguments: str) -> list[float]:
    return [pair["score"] for pair in run(folder, f"pairs {arguments} --threshold 0.01")["results"]]


@pytest.mark.parametrize(
    ("escaped", "plain"),
    [
        (CHINESE + HALF_AN_EMOJI, CHINESE),
        (LINES + HALF_AN_EMOJI, LINES),
        (CHAT, CHAT),
        (CHAT[0], CHAT[0]),
        ([LINES], [LINES]),
    ],
    ids=["chinese", "lines", "chat", "object", "list"],
)
@pytest.mark.parametrize("terms", ["", "--shingles 5"])
def test_an_escaped_text_is_a_duplicate_and_keeps_its_bytes(
    tmp_path: Path, escaped: Any, plain: Any, terms: str
) -> None:
    write_rows(tmp_path / "in.jsonl", json.dumps(escaped), json.dumps(plain, ensure_ascii=False))
    run(tmp_path, f"dedupe in.jsonl --text text {terms} --threshold 1 --out out.jsonl")
    assert (tmp_path / "out.jsonl").read_text() == json.dumps({"text": escaped}) + "\n"


@pytest.mark.parametrize("name", ["in.parquet", "in.arrow"])
def test_a_line_break_in_a_list_column_separates_words(tmp_path: Path, name: str) -> None:
    frame = pd.DataFrame({"text": [[LINES], LINES.split()]})
    write = frame.to_parquet if name == "in.parquet" else frame.to_feather
    write(tmp_path / name)
    assert scores(tmp_path, f"{name} --text text --shingles 2") == [1]


def test_a_list_matches_its_export_to_csv(tmp_path: Path) -> None:
    write_rows(tmp_path / "in.jsonl", json.dumps(CHAT))
    pd.DataFrame({"text": [json.dumps(CHAT)]}).to_csv(tmp_path / "in.csv")
    assert scores(tmp_path, "in.jsonl in.csv --text text --shingles 2") == [1]


def test_the_items_of_sets_are_unescaped_and_stay_whole(tmp_path: Path) -> None:
    items = [{"tag": CHINESE}, 'a", "b', "c\nd"]
    write_rows(tmp_path / "in.jsonl", json.dumps([*items, "c d"]), json.dumps(items, ensure_ascii=False))
    assert scores(tmp_path, "in.jsonl --sets text") == [0.75]


def test_a_text_that_holds_json_is_unescaped_only_once(tmp_path: Path) -> None:
    code = json.dumps({"lines": LINES})
    write_rows(tmp_path / "in.jsonl", json.dumps(code))
    assert tc.read(tmp_path / "in.jsonl", text="text") == [code]


def test_converted_cells_keep_their_escapes(tmp_path: Path) -> None:
    values = [json.dumps(CHAT), json.dumps(LINES + HALF_AN_EMOJI)]
    write_rows(tmp_path / "in.jsonl", *values)
    answer = run(tmp_path, "dedupe in.jsonl --text text --threshold 1 --out out.csv")

    assert pd.read_csv(tmp_path / "out.csv")["text"].tolist() == values
    assert "half of a surrogate pair" in str(answer["warnings"])


@pytest.mark.parametrize("other", ["anvil", 7])
def test_python_compares_a_text_with_half_of_a_surrogate_pair(other: Any) -> None:
    texts = pd.Series([CHINESE, CHINESE + HALF_AN_EMOJI, other], dtype=object)
    assert list(tc.match(texts, shingles=5, threshold=0.5).score) == [1]
