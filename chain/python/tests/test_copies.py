"""A copy is whole: it has the types, the nesting, the partition columns and the index of its input."""

import json
import struct
import subprocess
import sys

import duckdb
import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from nodes import TOOLS
from tables import ROWS, generate, read, run, same, write

BY_NAME = "--text name --threshold 1"
STREAMED = f"{BY_NAME} --shingles 1"
NAMES = ["red fox", "old dog", "red fox", "wet hen"]


def typed_table():
    table = generate(0).drop_columns("infinite").rename_columns({"plain_name": "name"})
    numbers = np.arange(ROWS * 3)
    more = {
        "vector": pa.FixedSizeListArray.from_arrays(pa.array(numbers.astype(np.float32)), 3),
        "half": pa.FixedSizeListArray.from_arrays(pa.array(numbers.astype(np.float16)), 3),
        "small": pa.array(range(ROWS), pa.int8()),
        "json": pa.array(['{"a": 1}'] * ROWS, pa.json_()),
    }
    for name, column in more.items():
        table = table.append_column(name, column)
    return table


def assert_same_columns(got, expected, prefix=""):
    for name in expected.column_names:
        assert got[prefix + name].type == expected[name].type, name
        assert got[prefix + name].to_pylist() == expected[name].to_pylist(), name


@pytest.mark.parametrize("source", ["parquet", "arrow"])
def test_parquet_gets_the_types_that_pyarrow_would_write(tmp_path, source):
    write(typed_table(), tmp_path / f"in.{source}")
    write(typed_table(), tmp_path / "expected.parquet")
    expected = pq.read_table(tmp_path / "expected.parquet")

    assert run(tmp_path, f"kmeans in.{source} --column vector -k 2 --keep all --out a.parquet")["warnings"] == []
    assert_same_columns(pq.read_table(tmp_path / "a.parquet"), expected)

    assert run(tmp_path, f"pairs in.{source} {BY_NAME} --keep all --out b.parquet")["warnings"] == []
    pairs = pq.read_table(tmp_path / "b.parquet")
    for side in ("left", "right"):
        assert_same_columns(pairs, expected.take(pairs[side]), f"{side}_")

    assert run(tmp_path, f"dedupe in.{source} {BY_NAME} --out c.parquet")["warnings"] == []
    assert_same_columns(pq.read_table(tmp_path / "c.parquet"), expected.take([0, 1, 2, 4, 5, 6, 8, 9, 10, 11]))


@pytest.mark.parametrize("source", ["parquet", "arrow"])
@pytest.mark.parametrize(("rows", "count"), [(4, 1), (9, 5), (33_000, 300)])
def test_ordered_categories_keep_their_order(tmp_path, source, rows, count):
    codes = np.random.default_rng(0).integers(-1, count, rows)
    sizes = pd.Categorical.from_codes(codes, [f"size {at}" for at in range(count)], ordered=True)
    frame = pd.DataFrame({"x": np.r_[0.0, np.arange(rows - 1)], "size": sizes})
    getattr(frame, "to_parquet" if source == "parquet" else "to_feather")(tmp_path / f"in.{source}")

    run(tmp_path, f"kmeans in.{source} --columns x -k 1 --keep size --out a.parquet")
    pd.testing.assert_series_equal(pd.read_parquet(tmp_path / "a.parquet")["size"], frame["size"])
    run(tmp_path, f"dedupe in.{source} --columns x --metric l2 --threshold 0 --out b.parquet")
    kept = frame.drop(1).reset_index(drop=True)
    pd.testing.assert_frame_equal(pd.read_parquet(tmp_path / "b.parquet"), kept)
    assert duckdb.sql(f"select count(size) from '{tmp_path}/b.parquet'").fetchall() == [(kept["size"].count(),)]


def test_kept_columns_have_their_parquet_annotations(tmp_path):
    columns = "uuid() as key, '[1]'::json as doc, interval 14 month as wait, 1.5::decimal(30, 2) as price"
    duckdb.sql(f"copy (select range::float as x, {columns} from range(3)) to '{tmp_path}/in.parquet'")
    run(tmp_path, "kmeans in.parquet --columns x -k 1 --keep all --out out.parquet")
    before, after = (
        duckdb.sql(f"select key, doc, wait, price from '{tmp_path}/{name}.parquet'") for name in ("in", "out")
    )
    assert (after.types, after.fetchall()) == (before.types, before.fetchall())


@pytest.mark.parametrize("source", ["parquet", "arrow"])
def test_parts_whose_types_differ_give_one_that_holds_all(tmp_path, source):
    (tmp_path / "in").mkdir()
    write(
        pa.table({"x": [0.5], "tags": [[]], "note": [None], "n": pa.array([1], pa.int8())}), tmp_path / f"in/0.{source}"
    )
    write(pa.table({"note": ["b"], "n": [2**40], "x": [1.5], "tags": [[{"k": "v"}]]}), tmp_path / f"in/1.{source}")
    assert run(tmp_path, "kmeans in --columns x -k 1 --keep tags,note,n --out out.parquet")["warnings"] == []
    got = pq.read_table(tmp_path / "out.parquet", columns=["tags", "note", "n"]).to_pydict()
    assert got == {"tags": [[], [{"k": "v"}]], "note": [None, "b"], "n": [1, 2**40]}


@pytest.mark.parametrize("source", ["parquet", "arrow"])
def test_a_field_of_a_nested_column_can_be_kept(tmp_path, source):
    write(pa.table({"x": [0.5], "meta": [{"url": "u", "n": 1}]}), tmp_path / f"in.{source}")
    [row] = run(tmp_path, f"kmeans in.{source} --columns x -k 1 --keep meta.url,meta")["results"]
    assert (row["meta.url"], row["meta"]) == ("u", {"url": "u", "n": 1})


@pytest.mark.parametrize("flags", [BY_NAME, STREAMED])
@pytest.mark.parametrize(
    ("source", "target"),
    [(name, name) for name in ("parquet", "arrow", "jsonl", "csv")] + [("arrow", "parquet"), ("parquet", "jsonl")],
)
def test_partitions_become_columns(tmp_path, source, target, flags):
    folders = ["year=2023/town=S%C3%A3o%20Paulo", "year=2024/town=__HIVE_DEFAULT_PARTITION__"]
    for folder, names in zip(folders, (NAMES[:2], NAMES[2:]), strict=True):
        (tmp_path / "in" / folder).mkdir(parents=True)
        write(pa.table({"name": names, "n": [1, 2]}), tmp_path / "in" / folder / f"0.{source}")

    assert run(tmp_path, f"dedupe in {flags} --out out.{target}")["warnings"] == []
    expected = {"name": ["red fox", "old dog", "wet hen"], "n": [1, 2, 2]}
    expected |= {"year": [2023, 2023, 2024], "town": ["São Paulo", "São Paulo", None]}
    written = read(tmp_path / f"out.{target}")
    assert list(written) == list(expected)
    assert all(all(map(same, cells, written[name])) for name, cells in expected.items()), written

    [pair] = run(tmp_path, f"pairs in/*/*/*.{source} {flags} --keep year")["results"]
    assert (pair["left_year"], pair["right_year"]) == (2023, 2024)


def test_a_partition_that_the_files_store_is_not_repeated(tmp_path):
    (tmp_path / "in/day=1/month=01").mkdir(parents=True)
    write(pa.table({"name": ["a"], "day": [1]}), tmp_path / "in/day=1/month=01/0.parquet")
    run(tmp_path, f"dedupe in {BY_NAME} --out out.parquet")
    assert read(tmp_path / "out.parquet") == {"name": ["a"], "day": [1], "month": ["01"]}


INDEXES = [pd.RangeIndex(1000, 992, -2, name="doc"), pd.RangeIndex(5, 9), pd.RangeIndex(4, name="name")]


@pytest.mark.parametrize("index", [*INDEXES, pd.Index(list("wxyz"), name="key")], ids=str)
@pytest.mark.parametrize(
    ("source", "out", "written"),
    [
        ("a.parquet", "b.parquet", "b.parquet"),
        ("a.parquet", "b/", "b/a.parquet"),
        ("a.arrow", "b.parquet", "b.parquet"),
        ("a.arrow", "b.arrow", "b.arrow"),
        ("a.arrow", "b/", "b/a.arrow"),
    ],
)
def test_pandas_reads_the_index_of_the_kept_rows(tmp_path, index, source, out, written):
    frame = pd.DataFrame({"name": NAMES, "count": pd.array([1, None, 3, 4])}, index=index)
    write(pa.Table.from_pandas(frame), tmp_path / source)
    assert run(tmp_path, f"dedupe {source} {STREAMED} --out {out}")["warnings"] == []
    reader = pd.read_parquet if written.endswith("parquet") else pd.read_feather
    pd.testing.assert_frame_equal(reader(tmp_path / written), frame.iloc[[0, 1, 3]])


def test_all_shards_store_their_index_in_one_way(tmp_path):
    frame = pd.DataFrame({"name": NAMES}, index=INDEXES[0])
    (tmp_path / "in").mkdir()
    frame.iloc[:2].to_parquet(tmp_path / "in/0.parquet")
    frame.iloc[2:].to_parquet(tmp_path / "in/1.parquet")
    run(tmp_path, f"dedupe in {STREAMED} --out out/")
    pd.testing.assert_frame_equal(pd.read_parquet(tmp_path / "out"), frame.iloc[[0, 1, 3]])
    run(tmp_path, f"dedupe in {STREAMED} --out out.jsonl")
    assert read(tmp_path / "out.jsonl")["doc"] == [1000, 998, 994]


def test_a_range_of_other_rows_is_no_index(tmp_path):
    table = pa.Table.from_pandas(pd.DataFrame({"name": NAMES}, index=INDEXES[0]))
    write(table.slice(1), tmp_path / "in.parquet")
    run(tmp_path, f"dedupe in.parquet {BY_NAME} --out out.jsonl")
    assert read(tmp_path / "out.jsonl") == {"name": NAMES[1:]}


@pytest.mark.parametrize("cells", [["1.1", "1.10"], ["1.10", "1.1"], ["2", "2.0"], ["9007199254740993", "0.5"]])
def test_numbers_that_float64_would_change_are_written_as_text(tmp_path, cells):
    (tmp_path / "in.csv").write_text(f"name,code,price\na,{cells[0]},19.90\nb,{cells[1]},7\n")
    for command in (f"dedupe in.csv {BY_NAME}", "kmeans in.csv --columns price -k 1 --keep code,price"):
        [warning] = run(tmp_path, f"{command} --out out.parquet")["warnings"]
        assert warning.startswith("column `code`") and "as text" in warning
        written = read(tmp_path / "out.parquet")
        assert (written["code"], written["price"]) == (cells, [19.9, 7])


def test_an_unknown_annotation_is_copied_as_the_type_beneath_it(tmp_path):
    keys = [bytes([row]) * 16 for row in range(4)]
    pq.write_table(
        pa.table({"name": NAMES, "key": pa.array(keys, pa.uuid())}), tmp_path / "in.parquet", store_schema=False
    )
    # In Thrift, the member 14 of the union of annotations (UUID) becomes the member 63.
    content = (tmp_path / "in.parquet").read_bytes()
    [length] = struct.unpack("<I", content[-8:-4])
    footer = content[-8 - length : -8].replace(b"\xec\0\0", b"\x0c\x7e\0\0")
    assert len(footer) == length + 1
    (tmp_path / "in.parquet").write_bytes(content[: -8 - length] + footer + struct.pack("<I", length + 1) + b"PAR1")

    run(tmp_path, f"dedupe in.parquet {BY_NAME} --out a.parquet")
    assert read(tmp_path / "a.parquet")["key"] == [keys[0], keys[1], keys[3]]
    run(tmp_path, f"pairs in.parquet {BY_NAME} --keep key --out b.parquet")
    assert read(tmp_path / "b.parquet")["right_key"] == [keys[2]]


@pytest.mark.parametrize("flags", [BY_NAME, STREAMED, "--column vector --threshold 0.99"])
def test_a_saved_data_set_is_written_as_shards_with_its_description(tmp_path, flags):
    table = pa.table({"name": NAMES, "vector": [[1.0, 0], [0, 1], [1, 0], [-1, 0]]}, metadata={"huggingface": "{}"})
    files = ["data-00000-of-00002.arrow", "data-00001-of-00002.arrow"]
    state = {"_data_files": [{"filename": name} for name in files], "_fingerprint": "0123456789abcdef"}
    (tmp_path / "in").mkdir()
    (tmp_path / "in/state.json").write_text(json.dumps(state))
    (tmp_path / "in/dataset_info.json").write_text('{"license": "mit"}')
    for at, name in enumerate(files):
        with pa.ipc.new_stream(tmp_path / "in" / name, table.schema) as stream:
            stream.write_table(table.slice(2 * at, 2))

    [dropped] = run(tmp_path, f"dedupe in {flags} --out out/ --removed-shards")["results"]
    assert (dropped["shard"], dropped["shard_row"], dropped["kept_shard"]) == (files[1], 0, files[0])
    written = pa.concat_tables(pa.ipc.open_stream(tmp_path / "out" / name).read_all() for name in files)
    assert written.equals(table.take([0, 1, 3]), check_metadata=True)

    new_state = json.loads((tmp_path / "out/state.json").read_text())
    assert new_state["_data_files"] == state["_data_files"] and new_state["_fingerprint"] != state["_fingerprint"]
    assert (tmp_path / "out/dataset_info.json").read_text() == '{"license": "mit"}'

    (tmp_path / "saved").mkdir()
    (tmp_path / "in").rename(tmp_path / "saved/train")
    (tmp_path / "saved/dataset_dict.json").write_text('{"splits": ["train"]}')
    run(tmp_path, f"dedupe saved {flags} --out copy/")
    assert (tmp_path / "copy/dataset_dict.json").read_text() == '{"splits": ["train"]}'
    assert (tmp_path / "copy/train/state.json").exists()


@pytest.mark.parametrize(("dtype", "order"), [("float16", "C"), (">f8", "F"), ("int8", "C")])
def test_shards_of_npy_keep_their_type(tmp_path, dtype, order):
    rows = np.array([[1, 0], [0, 1], [1, 0], [-1, 0], [1, 1], [0, 1]], dtype)
    (tmp_path / "in").mkdir()
    for at, part in enumerate(np.split(rows, [2, 5])):
        np.save(tmp_path / f"in/{at}.npy", np.asarray(part, order=order))

    dropped = run(tmp_path, "dedupe in --threshold 0.99 --out out/ --removed-shards")["results"]
    assert [(row["shard"], row["shard_row"]) for row in dropped] == [("1.npy", 0), ("2.npy", 0)]
    for at, kept in enumerate([rows[:2], rows[3:5], rows[:0]]):
        np.testing.assert_array_equal(np.load(tmp_path / f"out/{at}.npy"), kept, strict=True)

    assert run(tmp_path, "dedupe in/0.npy in/1.npy in/2.npy --threshold 0.99 --out out.npy")["warnings"] == []
    np.testing.assert_array_equal(np.load(tmp_path / "out.npy"), rows[[0, 1, 3, 4]], strict=True)


def peak_mib(folder, command):
    """A process inherits the peak of its parent, so a small one starts the command."""
    script = (
        "import resource, subprocess, sys;"
        "subprocess.run(sys.argv[1:], check=True, stdout=subprocess.DEVNULL);"
        "print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)"
    )
    return int(subprocess.check_output([sys.executable, "-c", script, *TOOLS, *command.split()], cwd=folder)) / 1024


@pytest.mark.skipif(sys.platform != "linux", reason="the unit of the peak differs")
@pytest.mark.parametrize("encoding", ["PLAIN", "DELTA_BYTE_ARRAY"])
def test_a_row_group_of_repeated_texts_is_not_held_in_memory(tmp_path, encoding):
    texts = pa.array([f"{at} " + "x" * 80_000 for at in range(20)])
    rows = np.repeat(np.arange(20), 100)
    table = pa.table({"name": rows.astype(str), "body": texts.take(rows)})
    options = {"use_dictionary": False, "column_encoding": {"body": encoding}, "write_batch_size": 16}
    pq.write_table(table, tmp_path / "in.parquet", **options)
    pq.write_table(table.slice(0, 2), tmp_path / "small.parquet", **options)

    flags = f"{STREAMED} --id-column body --threads 1"
    base = peak_mib(tmp_path, f"dedupe small.parquet {flags} --out small/")
    assert peak_mib(tmp_path, f"dedupe in.parquet {flags} --out out/") < base + 20
    assert pq.read_table(tmp_path / "out/in.parquet")["body"].to_pylist() == texts.to_pylist()
