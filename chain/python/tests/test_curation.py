"""`decontaminate`, `sample`, `outliers` and shards from `kmeans`, results as tables, and the guide to all of them."""

import json
import re
import shlex
import subprocess
import sys
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from corpora import as_lines, random_text, read_folder
from embeddings import as_lists
from nodes import TOOLS

import tensorchain as tc

GUIDE = Path(__file__).parents[3] / "docs/guides/curation.md"
TOPICS = ["violin", "glacier", "bakery", "comet"]
ROWS = 200
VECTORS = (np.eye(64)[np.arange(ROWS) % 4] + np.random.default_rng(0).normal(0, 0.05, (ROWS, 64))).astype(np.float32)
BODIES = [f"<i>{TOPICS[row % 4]} {TOPICS[row % 4]} {random_text(row, 8)}" for row in range(ROWS)]
TABLE = pa.table({"url": [f"page/{row}" for row in range(ROWS)], "body": BODIES, "embedding": as_lists(VECTORS)})


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def run(arguments: str) -> str:
    done = subprocess.run([*TOOLS, *arguments.split()], capture_output=True, encoding="utf-8", check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def write_shards(folder: str, table: pa.Table, suffix: str = "parquet") -> None:
    Path(folder).mkdir()
    for number, half in enumerate([table[: len(table) // 2], table[len(table) // 2 :]]):
        path = Path(folder, f"{number}.{suffix}")
        if suffix == "parquet":
            pq.write_table(half, path)
        elif suffix == "jsonl":
            path.write_bytes(as_lines(half.to_pylist()))
        else:
            with pa.ipc.new_file(path, half.schema) as writer:
                writer.write(half)


def read_shards(folder: str) -> list[dict[str, Any]]:
    rows = []
    for path in sorted(Path(folder).iterdir()):
        if path.suffix == ".jsonl":
            rows += map(json.loads, path.read_text("utf-8").splitlines())
        else:
            rows += (
                pq.read_table(path) if path.suffix == ".parquet" else pa.ipc.open_file(path).read_all()
            ).to_pylist()
    return rows


@pytest.mark.parametrize("mode", ["", "--memory 1MiB --threads 3"])
def test_the_command_and_python_find_the_items_inside_long_documents(mode: str) -> None:
    items = [random_text(100, 40), random_text(101, 6), "Yes or no"]
    words = items[0].split()
    quotes = ["", items[0].upper(), ",\n".join(words[:30]), " ".join(words[:10]), items[1], items[2]]
    documents = [f"{random_text(row, 500)} {quote} {random_text(row + 9, 500)}" for row, quote in enumerate(quotes)]
    documents.append("yes, or no?")
    write_shards("train", pa.table({"id": range(7), "body": documents}), "jsonl")
    Path("test.jsonl").write_bytes(as_lines([{"question": item} for item in items]))

    with pytest.warns(UserWarning, match=r"fewer than 6 words .* \(1 of 3\)"):
        found = tc.decontaminate(Path("train"), Path("test.jsonl"), text="body", report="python.html")
    assert found.removed.tolist() == [1, 2, 4, 6]
    assert found.item.tolist() == [0, 0, 1, 2]
    assert found.score.tolist() == pytest.approx([1, 0.75, 1, 1], abs=0.02)

    outputs = "--out clean/ --removed leaks.csv --removed-shards --id-column id --report page.html"
    run(f"decontaminate train --text body --against test.jsonl --against-column question {outputs} {mode}")
    listed = pd.read_csv("leaks.csv")
    pd.testing.assert_frame_equal(listed[["row", "item", "score"]], found.to_pandas())
    assert listed["item_text"].tolist() == [items[item] for item in found.item]
    assert listed["shard_row"].tolist() == [1, 2, 1, 3]
    assert [row["id"] for row in read_shards("clean")] == [0, 3, 5]
    assert all(words[5].upper() in Path(page).read_text("utf-8") for page in ("page.html", "python.html"))


def test_a_sample_has_the_rare_rows_and_is_the_same_everywhere() -> None:
    write_shards("docs", TABLE)
    chosen = tc.sample(VECTORS, 20, threads=1)
    assert chosen.tolist() == sorted(set(chosen.tolist()))
    assert len(chosen) == 20
    assert tc.sample(Path("docs"), 20, threads=3).tolist() == chosen.tolist()

    rare = np.vstack([VECTORS, 9 * np.eye(64, dtype=np.float32)[10:15]])
    assert set(tc.sample(rare, 20).tolist()) >= set(range(ROWS, ROWS + 5))

    run("sample docs -n 20 --out sample/ --report page.html")
    assert read_shards("sample") == TABLE.take(chosen).to_pylist()
    page = Path("page.html").read_text("utf-8")
    assert all(BODIES[row].replace("<i>", "&lt;i&gt;") in page for row in chosen)


@pytest.mark.parametrize("metric", ["l2", "cosine"])
def test_a_sample_of_copies_has_each_distinct_row_once(metric: str) -> None:
    rows = np.repeat([[1.0, 0], [2, 0], [0, 1], [0, 0]], 30, axis=0)
    assert sorted(rows[tc.sample(rows, 4, metric=metric)].tolist()) == [[0, 0], [0, 1], [1, 0], [2, 0]]
    with pytest.raises(ValueError, match="the 4 distinct rows"):
        tc.sample(rows, 5, metric=metric)


@pytest.mark.parametrize("metric", ["l2", "cosine"])
def test_outliers_are_scored_by_their_nearest_distinct_rows(metric: str) -> None:
    _, scores = tc.search(VECTORS, k=10, metric=metric)
    expected = (scores if metric == "l2" else 1 - scores).mean(axis=1)
    rows = np.r_[np.arange(ROWS), [7] * 12]
    np.testing.assert_allclose(tc.outliers(VECTORS[rows], metric=metric), expected[rows])

    write_shards("docs", TABLE)
    run(f"outliers docs --metric {metric} --drop 0.05 --out usual/ --list scores.csv --report page.html --label url")
    ranking = np.argsort(-expected)
    assert pd.read_csv("scores.csv")["row"].tolist() == ranking.tolist()
    assert read_shards("usual") == TABLE.take(np.sort(ranking[10:])).to_pylist()
    assert f"page/{ranking[0]}<" in Path("page.html").read_text("utf-8")


@pytest.mark.parametrize("suffix", ["parquet", "jsonl", "arrow"])
def test_shards_get_their_clusters_and_names_as_further_columns(suffix: str) -> None:
    table = TABLE.append_column("distance", [["far"] * ROWS])
    write_shards("docs", table, suffix)
    run("kmeans docs -k 4 --runs 3 --label body --out topics/ --report page.html")
    run("kmeans docs -k 4 --runs 3 --out plain.csv")

    rows = pd.DataFrame(read_shards("topics"))
    assert rows[table.column_names].to_dict("records") == table.to_pylist()
    plain = pd.read_csv("plain.csv")
    np.testing.assert_allclose(rows[["cluster", "distance_"]], plain[["cluster", "distance"]])
    assert [name.split(", ")[0] for name in rows["cluster_name"]] == TOPICS * (ROWS // 4)
    assert "&lt;i&gt;violin" in Path("page.html").read_text("utf-8")


def test_the_report_on_pairs_of_embeddings_shows_their_texts() -> None:
    write_shards("docs", TABLE)
    run("pairs docs --threshold 0.9 --report page.html")
    assert "&lt;i&gt;violin" in Path("page.html").read_text("utf-8")


@pytest.mark.parametrize(
    ("call", "columns", "rows"),
    [
        (lambda: tc.search([[1, 0], [0, 1]], [[0, 2]], 3), "query rank row score", [(0, 0, 1, 1), (0, 1, 0, 0)]),
        (lambda: tc.range_search([[1, 0], [0, 1]], [[-1, 0], [0, 2]], 0.5), "query rank row score", [(1, 0, 1, 1)]),
        (lambda: tc.match(["Acme"], ["ACME"]), "left right score left_text right_text", [(0, 0, 1, "Acme", "ACME")]),
        (lambda: tc.match(["Acme"], ["Globex"]), "left right score left_text right_text", []),
        (lambda: tc.dedupe(["a", "b"], against=["b"]), "row kept score kept_in", [(1, 0, 1, "against")]),
        (lambda: tc.groups([[0], [9], [1]], 2, metric="l2"), "row group", [(0, 0), (1, 1), (2, 0)]),
        (lambda: tc.kmeans([[0], [1]], 1), "row cluster", [(0, 0), (1, 0)]),
    ],
)
def test_a_result_becomes_a_table_in_each_library(call: Any, columns: str, rows: list[tuple[Any, ...]]) -> None:
    found = call()
    assert list(found.to_pandas().columns) == found.to_polars().columns == found.to_duckdb().columns == columns.split()
    assert list(found.to_pandas().itertuples(index=False)) == found.to_polars().rows() == rows
    assert found.to_duckdb().fetchall() == rows


@pytest.mark.skipif(sys.platform == "win32", reason="SKIPPED: the examples need a POSIX shell")
def test_the_steps_of_the_guide_each_drop_their_rows() -> None:
    rows = 1_200
    question = random_text(rows, 12)
    bodies = [random_text(row) for row in range(rows)]
    vectors = np.random.default_rng(0).normal(size=(rows, 64)).astype(np.float32)
    bodies[1] = bodies[0]
    bodies[3] = f"{bodies[2]} end"
    vectors[5] = 2 * vectors[4]
    bodies[7] = f"{bodies[7]} {question}"
    vectors[8] *= 5
    columns = {"url": list(map(str, range(rows))), "body": bodies, "embedding": as_lists(vectors)}
    write_shards("corpus", pa.table(columns | {"quality": np.arange(rows) % 2}))
    write_shards("published", pa.table({"body": [bodies[6], "other"]}))
    Path("test.jsonl").write_bytes(as_lines([{"question": question}]))
    before = read_folder("corpus")

    script = "".join(re.findall(r"```sh\n(.*?)```", GUIDE.read_text("utf-8"), re.DOTALL))
    subprocess.run(["sh", "-ec", script.replace("tensor-tools", shlex.join(TOOLS))], check=True)

    def dropped(folder: str) -> set[int]:
        return set(range(rows)) - {int(row["url"]) for row in read_shards(folder)}

    assert dropped("distinct") == {0}
    assert dropped("unique") == {0, 2, 6}
    assert dropped("diverse") == {0, 2, 4, 6}
    assert dropped("clean") == {0, 2, 4, 6, 7}
    assert dropped("usual") == dropped("topics") > {0, 2, 4, 6, 7, 8}
    assert len(read_shards("sample")) == 100
    assert read_folder("corpus") == before
