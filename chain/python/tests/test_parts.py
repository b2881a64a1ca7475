"""Tables in several files: which files are read, and how their rows are copied into one."""

import datetime as dt
import gzip
import json
import subprocess
import sys
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from pyarrow import feather
from tables import TOOLS, run

import tensorchain as tc

BY_TEXT = "--text text --threshold 0.99"
NAMES = ["anvil", "bolt", "chisel", "drill"]
needs_ulimit = pytest.mark.skipif(sys.platform == "win32", reason="needs ulimit")


def write_shard(path: Path, *texts: str) -> None:
    lines = "".join(json.dumps({"text": text}) + "\n" for text in texts).encode()
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(gzip.compress(lines) if path.suffix == ".gz" else lines)


def write_parts(folder: Path, extension: str, *tables: pa.Table) -> None:
    (folder / "in").mkdir()
    write = pq.write_table if extension == "parquet" else feather.write_feather
    for number, table in enumerate(tables):
        write(table, folder / f"in/{number}.{extension}")


def joined(folder: Path, extension: str, *tables: pa.Table) -> pa.Table:
    write_parts(folder, extension, *tables)
    run(folder, f"dedupe in {BY_TEXT} --out out.{extension}")
    out = folder / f"out.{extension}"
    assert tc.read(out, text="text") == NAMES
    return pq.read_table(out) if extension == "parquet" else feather.read_table(out)


def attempt(folder: Path, command: str, limit: str = "") -> subprocess.CompletedProcess[str]:
    shell = ["sh", "-c", f'trap "" XFSZ; ulimit {limit} && exec "$@"', "sh"] if limit else []
    return subprocess.run([*shell, *TOOLS, *command.split()], cwd=folder, check=False, capture_output=True, text=True)


@pytest.mark.parametrize("other", ["a.json.gz", "b.csv", "b.txt", "part-1", "_b.jsonl"])
def test_a_file_that_is_not_read_is_named(tmp_path: Path, other: str) -> None:
    write_shard(tmp_path / "a.jsonl.gz", "anvil")
    write_shard(tmp_path / other, "bolt")
    for image in range(8):
        (tmp_path / f"{image}.png").touch()

    with pytest.warns(UserWarning, match=f"9 more are left out.*{other}") as caught:
        assert tc.read(tmp_path, text="text") == ["anvil"]
    assert "4.png and 3 like them" in str(caught[0].message)


def test_markers_and_checksums_are_not_named(tmp_path: Path) -> None:
    for name in ["a.jsonl", "_SUCCESS", ".a.jsonl.crc", "._a.jsonl", ".git/HEAD"]:
        write_shard(tmp_path / "in" / name, "anvil")
    assert run(tmp_path, f"dedupe in {BY_TEXT} --out out.jsonl")["warnings"] == []


@pytest.mark.parametrize("path", ["in", "in/*"])
@pytest.mark.parametrize("terms", ["", "--shingles 5"])
def test_a_folder_that_is_not_read_is_named(tmp_path: Path, path: str, terms: str) -> None:
    write_shard(tmp_path / "in/a.jsonl", "anvil")
    write_shard(tmp_path / "in/_late/b.jsonl", "bolt")
    assert "_late" in str(run(tmp_path, f"dedupe {path} {BY_TEXT} {terms} --out out.jsonl")["warnings"])


def test_shards_that_a_table_of_metadata_hides_are_named_in_the_error(tmp_path: Path) -> None:
    write_shard(tmp_path / "in/a.json.gz", "anvil")
    (tmp_path / "in/sizes.csv").write_text("shard,rows\na,1\n")
    assert "a.json.gz" in attempt(tmp_path, f"dedupe in {BY_TEXT} --out out.jsonl").stderr


@needs_ulimit
@pytest.mark.parametrize("extension", ["json.gz", "jsonl.gz"])
@pytest.mark.parametrize("terms", ["--terms words", "--shingles 5"])
def test_there_may_be_more_shards_than_open_files(tmp_path: Path, extension: str, terms: str) -> None:
    for number in range(300):
        write_shard(tmp_path / f"in/{number:03}.{extension}", f"item{number}", "anvil")
    done = attempt(tmp_path, f"dedupe in {BY_TEXT} {terms} --out out.jsonl", "-n 256")

    assert done.returncode == 0, done.stderr
    assert len(tc.read(tmp_path / "out.jsonl", text="text")) == 301


COLUMNS = {
    "string": pa.array(["x", "dropped", None]),
    "list": pa.array([[1, None], [2], []]),
    "messages": pa.array([[{"role": "user", "turn": 1}], [], None]),
    "zoned": pa.array([0, 1, 2], pa.timestamp("ms", "Europe/Oslo")),
    "duration": pa.array([dt.timedelta(1)] * 3),
}


@pytest.mark.parametrize("extension", ["parquet", "arrow"])
@pytest.mark.parametrize("nulls_first", [True, False])
def test_columns_of_nulls_take_the_types_of_another_part(tmp_path: Path, extension: str, nulls_first: bool) -> None:
    parts = [COLUMNS, dict.fromkeys(COLUMNS, pa.nulls(3))]
    if nulls_first:
        parts.reverse()
    first = pa.table({"text": ["anvil", "anvil", "bolt"], **parts[0]})
    second = pa.table({**parts[1], "text": ["chisel", "anvil", "drill"]})

    expected = pa.concat_tables([first, second], promote_options="default").take([0, 2, 3, 5])
    assert joined(tmp_path, extension, first, second).equals(expected)


def test_parquet_parts_may_each_lack_other_types(tmp_path: Path) -> None:
    # pandas takes a column without values for floats.
    floats = pa.nulls(2, pa.float64())
    first = pa.table({"text": NAMES[:2], "note": floats, "tags": [[], None], "meta": [{"a": 1, "b": None}, None]})
    second = pa.table({"text": NAMES[2:], "note": ["x", "y"], "tags": [["z"], []], "meta": [{"b": "c", "a": None}] * 2})
    assert joined(tmp_path, "parquet", first, second).to_pylist() == first.to_pylist() + second.to_pylist()


@pytest.mark.parametrize("extension", ["parquet", "arrow"])
def test_a_column_may_be_required_in_only_one_part(tmp_path: Path, extension: str) -> None:
    required = pa.schema([("text", pa.string(), False), ("sizes", pa.list_(pa.int64()), False)])
    first = pa.table({"text": NAMES[:2], "sizes": [[], [1, None]]}, required)
    second = pa.table({"text": NAMES[2:], "sizes": [None, [2]]})
    assert joined(tmp_path, extension, first, second).to_pylist() == first.to_pylist() + second.to_pylist()


def test_arrow_parts_may_have_different_categories(tmp_path: Path) -> None:
    same = pa.array(["tool"]).dictionary_encode()
    parts = [pa.table({"text": pa.array([name]).dictionary_encode(), "kind": same}) for name in NAMES]
    assert joined(tmp_path, "arrow", *parts).schema.types == [pa.string(), same.type]


@pytest.mark.parametrize(
    ("extension", "column", "out", "cause"),
    [
        ("parquet", "size", "parquet", "column `size` has another type"),
        ("arrow", "size", "arrow", "column `size` has another type"),
        ("parquet", "width", "parquet", "no column `width`"),
        ("parquet", "width", "csv", "column `width` is missing"),
    ],
)
def test_parts_that_cannot_be_joined_are_refused_before_the_comparison(
    tmp_path: Path, extension: str, column: str, out: str, cause: str
) -> None:
    first = pa.table({"text": ["anvil"], "size": [1]})
    write_parts(tmp_path, extension, first, pa.table({"text": ["anvil"], column: ["large"]}))
    done = attempt(tmp_path, f"pairs in in {BY_TEXT} --out - --unmatched-left out.{out}")

    assert cause in done.stderr
    assert done.returncode == 1
    assert "anvil" not in done.stdout


def test_a_copy_of_parquet_keeps_the_codec_of_each_column(tmp_path: Path) -> None:
    codecs = {"text": "ZSTD", "a": "GZIP", "b": "BROTLI", "c": "LZ4", "d": "SNAPPY"}
    table = pa.table(dict.fromkeys(codecs, NAMES))
    pq.write_table(table, tmp_path / "in.parquet", compression=codecs)
    run(tmp_path, f"dedupe in.parquet {BY_TEXT} --out out.parquet")

    group = pq.read_metadata(tmp_path / "out.parquet").row_group(0)
    assert [group.column(at).compression for at in range(len(codecs))] == list(codecs.values())
    assert pq.read_table(tmp_path / "out.parquet").equals(table)


@pytest.mark.parametrize("name", ["out.jsonl.zst", "out.csv.gz"])
@pytest.mark.parametrize(
    "command", ["dedupe --out", "dedupe --shingles 5 --out", "dedupe --out kept.csv --removed", "pairs --out"]
)
def test_a_text_output_is_compressed_as_its_name_says(tmp_path: Path, command: str, name: str) -> None:
    write_shard(tmp_path / "in.jsonl", *NAMES, "anvil")
    plain = Path(name).stem
    for out in (name, plain):
        run(tmp_path, f"{command} {out} in.jsonl {BY_TEXT}")
    assert pa.input_stream(tmp_path / name).read() == (tmp_path / plain).read_bytes()


def test_a_binary_output_is_not_compressed_again(tmp_path: Path) -> None:
    done = attempt(tmp_path, f"dedupe in.jsonl {BY_TEXT} --out out.parquet.gz")
    assert "only text formats are written compressed; use out.parquet" in done.stderr


@needs_ulimit
@pytest.mark.parametrize("rows", [10, 2_000], ids=["at the end", "on the way"])
def test_a_failed_compression_gives_its_cause_and_leaves_no_file(tmp_path: Path, rows: int) -> None:
    np.save(tmp_path / "in.npy", np.random.default_rng(0).random((rows, 64), np.float32))
    done = attempt(tmp_path, "convert in.npy --out out.csv.zst", "-f 1")

    assert "File too large" in done.stderr
    assert [path.name for path in tmp_path.iterdir()] == ["in.npy"]
