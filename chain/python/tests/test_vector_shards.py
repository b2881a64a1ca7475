"""Shards of vectors: read in their own type, and deduplicated alike within every budget."""

import contextlib
import functools
import json
import os
import re
import subprocess
import sys
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from corpora import TOOLS
from embeddings import RECALL, THRESHOLD, as_lists, assert_same_verdicts, embeddings, with_crowd, write_shards
from nodes import program
from test_corpus_process import NO_SPACE, on_terminal, with_small_disk

import tensorchain as tc

FLAGS = ["--threshold", str(THRESHOLD), "--recall", str(RECALL)]
on_linux = pytest.mark.skipif(sys.platform != "linux", reason="SKIPPED: needs Linux's limits and mounts")


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@functools.cache
def in_memory():
    return tc.dedupe(embeddings(), THRESHOLD, recall=RECALL)


def run(*arguments):
    return subprocess.run([*TOOLS, *arguments], capture_output=True, encoding="utf-8", check=False)


def dedupe_files(folder, **options):
    return tc.dedupe_files(folder, THRESHOLD, column="embedding", recall=RECALL, **options)


def read_kept(path):
    table = pq.read_table(path)
    values = table["embedding"].combine_chunks().flatten().to_numpy()
    return table["id"].to_pylist(), values.reshape(len(table), -1)


@pytest.mark.parametrize(("shards", "threads", "memory"), [(1, 1, None), (7, 3, "26MiB"), (3, 2, "1GiB")])
def test_the_budget_the_shards_and_the_threads_change_no_verdict(shards, threads, memory):
    write_shards("in", embeddings(), shards, row_group_size=5_000)
    found = dedupe_files("in", out="out", id_column="id", threads=threads, memory=memory)

    assert not found.exact
    assert_same_verdicts(found, in_memory())
    assert found.table["id"].tolist() == [f"doc-{row}" for row in found.removed]
    ids, values = read_kept("out")
    assert ids == [f"doc-{row}" for row in np.flatnonzero(found.keep)]
    np.testing.assert_array_equal(values, embeddings()[found.keep], strict=True)


def test_the_command_spills_within_a_budget_and_keeps_the_same_rows():
    values = embeddings(dim=256).astype(np.float32)
    write_shards("in", values, 4)
    done = run("dedupe", "in", *FLAGS, "--memory", "1MiB", "--out", "kept.parquet", "-v")

    assert done.returncode == 0, done.stderr
    assert re.search(r"24,000 rows need at least \d+ MiB of memory, so that is the budget", done.stderr)
    assert "the rows are mapped; cells spill to" in done.stderr
    np.testing.assert_array_equal(
        read_kept("kept.parquet")[1], values[tc.dedupe(values, THRESHOLD, recall=RECALL).keep]
    )
    assert sorted(os.listdir()) == ["in", "kept.parquet"]


def test_json_lines_and_an_exact_distance_work_too():
    values = embeddings()[:300, :8].astype(np.float32)
    Path("rows.jsonl").write_text("".join(f"{json.dumps({'v': row})}\n" for row in values.tolist()))
    found = tc.dedupe_files("rows.jsonl", 1.5, column="v", metric="l2", memory="64MiB", out="kept.jsonl")

    assert_same_verdicts(found, tc.dedupe(values, 1.5, metric="l2"))
    assert 0 < len(Path("kept.jsonl").read_text().splitlines()) == found.keep.sum() < len(values)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"recall": 0.9}, "recall: got 0.9, which is for a column of vectors"),
        ({"column": "embedding", "text": "id"}, "text: got 'id', which is for texts"),
        ({"column": "embedding", "metric": "jaccard"}, "metric: got 'jaccard'"),
        ({"column": "vector"}, "vector"),
    ],
)
def test_arguments_that_do_not_fit_are_refused(options, message):
    write_shards("in", embeddings()[:10], 1)
    with pytest.raises(ValueError, match=message):
        tc.dedupe_files("in", THRESHOLD, **options)


def test_a_crowd_loses_the_rows_that_the_exact_answer_drops():
    values = with_crowd(embeddings())
    found = tc.dedupe(values, THRESHOLD, recall=RECALL)

    assert not found.keep[4::8].any()
    assert found.keep[found.kept].all()
    assert (found.kept < found.removed).all()
    unit = values / np.linalg.norm(values.astype(np.float64), axis=1, keepdims=True).clip(1e-30)
    np.testing.assert_allclose(found.score, (unit[found.removed] * unit[found.kept]).sum(axis=1))
    assert found.score.min() >= THRESHOLD


@pytest.mark.parametrize("dtype", ["float16", "float32", "int8", "uint8"])
@pytest.mark.parametrize("task", ["search -k 3", "pairs --threshold 0.95", "kmeans -k 4"])
def test_shards_in_their_own_type_give_the_answers_of_float64(task, dtype):
    values = np.abs(embeddings()[:400, :12] * 20).astype(dtype)
    write_shards("own", values, 3, row_group_size=50)
    write_shards("wide", values.astype(np.float64), 3)
    name, *flags = task.split()
    own, wide = (run(name, folder, *flags, "--id-column", "id", "--out", "-") for folder in ("own", "wide"))

    assert f"400 x 12 {dtype}" in own.stderr
    assert own.stdout == wide.stdout
    assert own.stdout.count("doc-") > 10


@pytest.mark.parametrize("bad", [None, [], [1.0], [1.0, 2.0, 3.0], [1.0, None], [1.0, float("inf")]])
@pytest.mark.parametrize("flags", [[], ["--memory", "1MiB"]])
def test_the_first_bad_row_is_named_as_by_the_ordinary_reader(bad, flags):
    for folder, kind in [("own", pa.float32()), ("wide", pa.float64())]:
        Path(folder).mkdir()
        for number, rows in enumerate([[[0.0, 1.0]] * 5, [[1.0, 1.0], bad], [bad]]):
            pq.write_table(pa.table({"v": pa.array(rows, pa.list_(kind))}), f"{folder}/{number}.parquet")
    own, wide = (run("dedupe", folder, *FLAGS, *flags, "--out", "kept/") for folder in ("own", "wide"))

    assert own.returncode == 1
    assert "part 1.parquet (from row 5): row 6" in own.stderr
    assert own.stderr.replace(": own:", ": wide:") == wide.stderr
    assert not Path("kept").exists()


def test_pages_without_values_lose_no_row():
    # With tiny pages, PyArrow writes empty ones among distinct values. So only the first row group has none.
    values = np.random.default_rng(0).normal(size=(60, 1536)).astype(np.float32)
    values[:20] = 1
    table = pa.table({"id": [f"doc-{row}" for row in range(len(values))], "embedding": list(values)})
    pq.write_table(table, "in.parquet", data_page_size=512, row_group_size=20, data_page_version="1.0")

    done = run("convert", "in.parquet", "--out", "out.npy")
    assert done.returncode == 0, done.stderr
    np.testing.assert_array_equal(np.load("out.npy"), values, strict=True)

    found = tc.dedupe_files("in.parquet", 0.99, column="embedding", id_column="id")
    assert found.table["id"].tolist() == [f"doc-{row}" for row in range(1, 20)]


def test_shards_of_different_types_and_an_empty_one_are_one_table():
    Path("in").mkdir()
    values = embeddings()[:30]
    for number, part in enumerate([values[:10], values[:0], values[10:].astype(np.float32), values[:5]]):
        pq.write_table(pa.table({"embedding": as_lists(part)}), f"in/{number}.parquet")
    assert dedupe_files("in").removed.tolist() == [30, 31, 32, 34]


@on_linux
def test_too_little_memory_is_refused_from_the_footers():
    Path("in").mkdir()
    pq.write_table(pa.table({"v": as_lists(np.full((100_000, 4), np.nan, np.float16))}), "in/00.parquet")
    for shard in range(1, 50):
        os.link("in/00.parquet", f"in/{shard:02}.parquet")
    script = f'ulimit -d 300000; exec "$0" dedupe in {" ".join(FLAGS)} --out kept/'
    done = subprocess.run(["sh", "-c", script, program()], capture_output=True, text=True, check=False)

    assert done.returncode == 1
    assert re.search(r"5,000,000 rows need at least 543 MiB, .* another \d+ MiB would suffice", done.stderr), (
        done.stderr
    )
    assert os.listdir() == ["in"]


@on_linux
@pytest.mark.slow
@pytest.mark.parametrize("threads", [1, 2, 16])
@pytest.mark.parametrize("name", ["tensor-tools", "tensorchain"])
def test_the_memory_that_a_refusal_asks_for_suffices_and_so_does_more(name, threads):
    tools = Path(program()).with_name(name)
    if not tools.exists():
        pytest.skip(f"SKIPPED: {name} is not built")
    write_shards("in", with_crowd(embeddings(28_000, 256)), 3)

    def within(kibibytes):
        script = f'ulimit -d {kibibytes}; exec "$0" dedupe in {" ".join(FLAGS)} --threads {threads} --out {kibibytes}/'
        return subprocess.run(["sh", "-c", script, tools], capture_output=True, text=True, check=False)

    lacking = int(re.search(r"another (\d+) MiB would suffice", within(50_000).stderr)[1])
    for more in (1, 30, 60):
        done = within(50_000 + 1024 * (lacking + more))
        assert done.returncode == 0, done.stderr


def most_own_mebibytes(*arguments):
    """The most memory outside the page cache that the program is seen to hold."""
    most = 0
    with subprocess.Popen([Path(program()).with_name("tensor-tools"), *arguments], stdout=subprocess.DEVNULL) as child:
        while True:
            held = re.findall(r"RssAnon:\s+(\d+)", Path(f"/proc/{child.pid}/status").read_text())
            most = max(most, *map(int, held), 0)
            with contextlib.suppress(subprocess.TimeoutExpired):
                assert child.wait(timeout=0.005) == 0
                return most / 1024


@on_linux
@pytest.mark.slow
@pytest.mark.parametrize("budget", [38, 64])
@pytest.mark.parametrize("chains", [[], ["--chains"]], ids=["pairs", "chains"])
@pytest.mark.parametrize("copies", [1, 5, 40, 400, 5_000])
def test_the_memory_follows_the_rows_however_many_near_copies_they_have(copies, chains, budget):
    rng, rows = np.random.default_rng(0), 160_000
    originals = rng.normal(size=(rows // copies, 128))
    values = originals[rng.permutation(rows) // copies] + rng.normal(0, 0.1, (rows, 128))
    write_shards("in", values.astype(np.float16), 1, row_group_size=4_096)

    flags = ["--threshold=0.95", "--recall=0.99", f"--memory={budget}MiB", "--threads=1", "--out=kept.parquet"]
    ratio = most_own_mebibytes("dedupe", "in", *flags, *chains) / budget
    assert 0 <= pq.read_metadata("kept.parquet").num_rows - len(originals) <= 0.01 * rows
    if chains and 1.25 < ratio <= 1.5:
        pytest.xfail(f"the joins between the groups of chains take {ratio:.2f} times the budget")
    assert ratio <= 1.25


@pytest.mark.parametrize("output", ["o.parquet", "o.csv", "o.jsonl"])
def test_threads_change_no_byte_of_a_large_result(output):
    rows = np.random.default_rng(0).normal(size=(4_000, 3)).astype(np.float32)
    ids = [f"{row:0200}" for row in range(len(rows))]
    pq.write_table(pa.table({"id": ids, "v": as_lists(rows)}), "in.parquet")

    def written(threads):
        done = run("search", "in.parquet", "--id-column=id", "-k=6", f"--threads={threads}", f"--out={output}")
        assert done.returncode == 0, done.stderr
        return Path(output).read_bytes()

    assert written(1) == written(3)
    if output == "o.parquet":
        assert pq.read_metadata(output).num_row_groups > 2
        assert pq.read_table(output)["row_id"].to_pylist() == [ids[row] for row in tc.search(rows, k=6)[0].ravel()]


@on_linux
@pytest.mark.parametrize(("memory", "code"), [("1MiB", NO_SPACE), ("1GiB", 0)])
def test_only_a_job_that_exceeds_its_memory_needs_scratch_space(memory, code):
    write_shards("in", embeddings(), 2)
    done = with_small_disk([*TOOLS, "dedupe", "in", *FLAGS, "--memory", memory, "--scratch", "small", "--out", "kept/"])

    assert done.stdout == f"{code}\n", done.stderr
    assert ("24,000 rows need 5 MiB in small" in done.stderr) == (code == NO_SPACE)
    assert Path("kept").exists() == (code == 0)


@on_linux
def test_one_bar_spans_the_job():
    write_shards("in", embeddings(), 2)
    drawn = on_terminal([*TOOLS, "dedupe", "in", *FLAGS, "--out", "kept/"])
    percentages = [int(shown) for shown in re.findall(r"deduplicating \S+ (\d+) %", drawn)]

    assert percentages
    assert percentages == sorted(percentages)
    assert not re.search("reading|joining|writing", drawn)


def test_a_mapped_array_gets_the_same_verdicts():
    np.save("rows.npy", embeddings())
    assert_same_verdicts(tc.dedupe(np.load("rows.npy", mmap_mode="r"), THRESHOLD, recall=RECALL), in_memory())


@pytest.mark.parametrize(
    "call",
    [
        lambda rows: tc.search(rows, k=2, recall=0.9),
        lambda rows: tc.pairs(rows, threshold=0.9, recall=0.9),
        lambda rows: tc.kmeans(rows, 16, method="local"),
    ],
)
def test_a_method_that_reads_at_random_warns_of_mapped_rows_beyond_memory(call, monkeypatch):
    monkeypatch.setattr(tc._native, "random_access_warning", lambda size: f"{size} bytes at random")
    np.save("rows.npy", embeddings()[:2_000])
    call(np.load("rows.npy"))
    with pytest.warns(UserWarning, match="384000 bytes at random"):
        call(np.load("rows.npy", mmap_mode="r"))
