"""Deduplication of shards, by the command and by `dedupe_files`."""

import gzip
import json
import os
import random
import re
import subprocess
import warnings
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
from corpora import COPIES, RECORDS, as_lines, dedupe, random_text, read_folder, shard_contents, write_corpus
from nodes import TOOLS

import tensorchain as tc

CLEAN = shard_contents(with_copies=False)
# Makes the command compare in memory, and changes nothing else.
IN_MEMORY = "--chains"


@pytest.fixture(autouse=True)
def corpus(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    write_corpus(Path("corpus"))


@pytest.mark.parametrize("mode", ["", "--memory 1MiB --threads 3", IN_MEMORY])
@pytest.mark.parametrize("paths", ["corpus", "corpus/a.jsonl corpus/b.jsonl.gz corpus/more"])
def test_shards_come_out_as_shards_and_are_named(paths: str, mode: str) -> None:
    dedupe(f"{paths} {mode} --out clean/ --id-column url --removed gone.csv --removed-shards --removed-no-texts")
    assert read_folder("clean") == CLEAN

    lines = Path("gone.csv").read_text().splitlines()
    assert lines[0] == "row,kept,score,id,kept_id,shard,shard_row,kept_shard,kept_shard_row"
    assert lines[3] == f"61,6,{56 / 58},page/61,page/6,{Path('more/c.jsonl')},1,a.jsonl,6"
    assert len(lines) == 1 + len(COPIES)


@pytest.mark.parametrize(
    "flags",
    [
        "--out out/a.jsonl",
        "--out out/a.jsonl.gz --output json --id-column url",
        "--out out/a.csv --removed out/gone.jsonl",
        "--out out/a.jsonl --report out/report.html --id-column url",
        "--out - --output json",
    ],
)
def test_streaming_prints_and_writes_what_the_comparison_in_memory_does(flags: str) -> None:
    odd = [{"url": "odd", "body": body} for body in ["", "?", "None", "None", "N/A", "N/A"]]
    Path("corpus/odd.jsonl").write_bytes(as_lines(odd))
    Path("out").mkdir()

    def outcome(mode: str) -> tuple[str, dict[str, bytes]]:
        done = dedupe(f"corpus {flags} {mode}")
        return re.sub(r'in \S+ s on|"seconds": .*', "", done.stdout + done.stderr), read_folder("out")

    assert outcome("") == outcome(IN_MEMORY)


def test_a_budget_that_cannot_apply_gets_a_warning_with_the_reason() -> None:
    pd.DataFrame(RECORDS).to_csv("table.csv", index=False)
    assert "streamed" in dedupe("corpus --out a.jsonl -v").stderr
    assert "memory" not in dedupe("corpus --out a.jsonl --memory 64M").stderr
    assert "memory" not in dedupe("corpus --out a.jsonl --chains").stderr
    assert "in memory, because --chains" in dedupe("corpus --out a.jsonl --memory 64M --chains").stderr
    assert "--memory does not apply" in dedupe("table.csv --out a.jsonl --memory 64M").stderr


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("corpus --out corpus/", "input"),
        ("corpus --out corpus/clean/", "input"),
        ("corpus/a.jsonl corpus/more/c.jsonl --out corpus/more/c.jsonl", "input"),
        ("corpus/a.jsonl --out other/", "empty"),
        ("corpus --out clean/ --removed clean/gone.csv", "only for shards"),
        ("corpus --out clean", "clean/"),
        ("corpus --out clean/ --memory 512", "such as 512MiB"),
        ("corpus --out clean/ --scratch nowhere", "no such folder"),
        ("other/table.csv --out clean/", "JSON Lines"),
    ],
)
def test_a_refused_command_changes_nothing(arguments: str, message: str) -> None:
    Path("other").mkdir()
    Path("other/table.csv").write_text("body\na text\n")
    before = read_folder(".")

    assert message in dedupe(arguments, code=2).stderr
    assert read_folder(".") == before
    assert sorted(os.listdir()) == ["corpus", "other"]


def test_several_arrays_are_copied_as_one() -> None:
    rows = np.eye(3, dtype=np.float32)
    np.save("a.npy", rows[:2])
    np.save("b.npy", rows[1:])
    subprocess.run([*TOOLS, "dedupe", "a.npy", "b.npy", "--threshold", "1", "--out", "c.npy"], check=True)
    assert np.array_equal(np.load("c.npy"), rows)


def test_a_bad_line_is_named_with_its_shard() -> None:
    Path("corpus/bad.jsonl").write_bytes(as_lines(RECORDS[:2]) + b'{"body": "cut\n')
    where = r"bad\.jsonl.*line 3|line 3.*bad\.jsonl"

    assert re.search(where, dedupe("corpus --out clean/", code=1).stderr)
    with pytest.raises(ValueError, match=where):
        tc.dedupe_files("corpus", 0.8, text="body", out="clean")
    assert os.listdir() == ["corpus"]


def test_a_shard_of_parquet_does_not_grow() -> None:
    phrases = [random_text(seed, 3) for seed in range(2000)]
    texts = [" ".join(random.Random(row).choices(phrases, k=100)) for row in range(500)]
    table = pd.DataFrame({"body": [*texts, texts[0]]})
    table.to_parquet("a.parquet", compression="zstd", compression_level=3)

    dedupe("a.parquet --out clean/")
    assert Path("clean/a.parquet").stat().st_size < 1.02 * Path("a.parquet").stat().st_size


def test_python_finds_what_the_command_and_dedupe_find() -> None:
    found = tc.dedupe_files(Path("corpus"), 0.8, id_column="url", out=Path("clean"), memory="64MiB")
    assert read_folder("clean") == CLEAN

    in_memory = tc.dedupe([record["body"] for record in RECORDS], 0.8, shingles=5)
    for field, expected in in_memory._asdict().items():
        assert getattr(found, field).tolist() == expected.tolist()

    done = dedupe("corpus --out a.jsonl --id-column url --removed-shards --removed-no-texts --output json")
    assert pd.DataFrame(found.table).to_dict("records") == json.loads(done.stdout)["results"]


def test_python_writes_one_file_or_nothing() -> None:
    pd.DataFrame(RECORDS[:50]).to_parquet("a.parquet")
    pd.DataFrame(RECORDS[50:]).to_parquet("b.parquet")
    tc.dedupe_files(["a.parquet", "b.parquet"], 0.8, text=["body"], out="clean.parquet", memory=64 << 20)
    assert pd.read_parquet("clean.parquet").equals(pd.DataFrame(RECORDS).drop(list(COPIES)).reset_index(drop=True))

    assert tc.dedupe_files("clean.parquet", 0.8, text="body").keep.all()
    assert sorted(os.listdir()) == ["a.parquet", "b.parquet", "clean.parquet", "corpus"]


def test_python_warns_at_the_callers_line_and_writes_nothing_if_that_is_an_error() -> None:
    Path("corpus/odd.jsonl").write_text('{"body": "?"}\n')
    with pytest.warns(UserWarning, match=r"1 empty text \(first: row 90\)") as caught:
        tc.dedupe_files("corpus", 0.8, text="body")
    assert caught[0].filename == __file__

    with warnings.catch_warnings():
        warnings.simplefilter("error")
        with pytest.raises(UserWarning, match="empty text"):
            tc.dedupe_files("corpus", 0.8, text="body", out="clean")
    assert os.listdir() == ["corpus"]


@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        ({"paths": []}, ValueError, "paths: got none"),
        ({"paths": 3}, TypeError, "paths: got int"),
        ({"paths": "missing.jsonl"}, FileNotFoundError, "missing.jsonl"),
        ({"paths": "table.csv"}, ValueError, "work in memory"),
        ({"threshold": 80}, ValueError, "threshold: got 80"),
        ({"text": "title"}, ValueError, "text=.*title"),
        ({"memory": "much"}, ValueError, "memory: got much"),
        ({"scratch": "nowhere"}, FileNotFoundError, "scratch"),
        ({"out": "corpus"}, ValueError, "out: .*input"),
        ({"out": "corpus/a.jsonl"}, ValueError, "out: .*input"),
    ],
)
def test_python_names_a_bad_argument(arguments: dict[str, Any], error: type[Exception], message: str) -> None:
    Path("table.csv").write_text("body\na text\n")
    defaults: dict[str, Any] = {"paths": "corpus", "threshold": 0.8, "text": "body"}
    with pytest.raises(error, match=message):
        tc.dedupe_files(**defaults | arguments)


def test_shared_shingles_find_a_question_inside_a_long_document() -> None:
    question = random_text(-1000, 40)
    quotes = ["", question, " ".join(question.split()[:12]), " ".join(question.split()[:11])]
    documents = [f"{random_text(row, 1500)} {quote} {random_text(row + 9, 1460)}" for row, quote in enumerate(quotes)]
    Path("test.jsonl").write_bytes(as_lines([{"body": question}]))
    Path("train").mkdir()
    for shard in range(2):
        lines = as_lines([{"body": document} for document in documents[2 * shard : 2 * shard + 2]])
        Path(f"train/{shard}.jsonl.gz").write_bytes(gzip.compress(lines))

    flags = "--text body --shingles 8 --metric dot --threshold 5 --out leaks.csv --unmatched-left filtered/"
    subprocess.run([*TOOLS, "pairs", "train/", "test.jsonl", *flags.split()], check=True)

    assert pd.read_csv("leaks.csv")[["left", "right", "score"]].to_numpy().tolist() == [[1, 0, 33], [2, 0, 5]]
    assert read_folder("filtered") == {
        "0.jsonl.gz": as_lines([{"body": documents[0]}]),
        "1.jsonl.gz": as_lines([{"body": documents[3]}]),
    }
    assert len(tc.match(documents, [question], shingles=8, threshold=0.02).left) == 0
