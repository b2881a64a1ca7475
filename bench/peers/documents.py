"""Measures filtered search and the import of documents against PostgreSQL with pgvector and a jsonb column.

    pip install numpy pyarrow 'psycopg[binary]'
    python bench/peers/documents.py sentences.npy texts.txt --tensorchain target/release/tensorchain --postgres ~/pg/bin

docs/internals/benchmarking.md describes the method. A wrong result ends the run with exit code 1; a missed floor does not.
"""

import argparse
import itertools
import json
import shutil
import signal
import sys
import tempfile
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import psycopg
import pyarrow as pa
import pyarrow.parquet as pq
from servers import BenchError, Node, environment, node, postgres, run
from vectors import K, Report, compare, encoded, key, load, median_ms, seconds

FIELDS = {"tenth": "10 %", "hundredth": "1 %", "thousandth": "0.1 %"}
"""The share of the documents that have each value of a field."""
AS_VECTORS = ["--column", "vector", "--key-column", "key"]
AS_DOCUMENTS = [*AS_VECTORS, "--collection", "items", "--value-column", "text"]


def table_of(rows: np.ndarray, lines: list[str]) -> pa.Table:
    random, count = np.random.default_rng(3), len(rows)
    texts = list(itertools.islice(itertools.cycle(lines), count))
    fields = {name: random.integers(10 ** (1 + number), size=count) for number, name in enumerate(FIELDS)}
    fields |= {"length": [len(text) for text in texts], "first": [text.partition(" ")[0] for text in texts]}
    vectors = pa.FixedSizeListArray.from_arrays(rows.ravel(), rows.shape[1])
    return pa.table({"key": [key(row) for row in range(count)], "text": texts, "vector": vectors, **fields})


def measure_import(report: Report, program: Path, folder: Path, dim: int) -> None:
    def load_into_directory(flags: list[str]) -> float:
        command: list[str | Path] = [program, "-q", "--data-dir", folder / "directory"]
        run([*command, "init", "--dim", str(dim), "--preset", "dense"], env=environment())
        taken = seconds(partial(run, [*command, "import", folder / "rows.parquet", *flags], env=environment()))
        shutil.rmtree(folder / "directory")
        return taken

    times = [[load_into_directory(flags) for flags in (AS_VECTORS, AS_DOCUMENTS)] for _ in range(2)]
    vectors, documents = np.min(times, axis=0).tolist()
    ratio, detail = vectors / documents, f"{documents:.2f} s against {vectors:.2f} s"
    report.add("import, speed relative to the vectors alone", ratio, detail, "0.6", ratio >= 0.6)


def fill(pg: psycopg.Connection, table: pa.Table, rows: np.ndarray) -> None:
    # Vectors stay in the table's own pages, which is fastest to scan.
    pg.execute(f"CREATE TABLE items (key text, text text, metadata jsonb, vector vector({rows.shape[1]}) STORAGE PLAIN)")
    with pg.cursor().copy("COPY items FROM STDIN (FORMAT binary)") as copy:
        copy.set_types(["text", "text", "jsonb", "bytea"])
        header = np.array([rows.shape[1], 0], ">i2").tobytes()
        for fields, row in zip(table.drop_columns("vector").to_pylist(), rows.astype(">f4"), strict=True):
            copy.write_row([fields.pop("key"), fields.pop("text"), fields, header + row.tobytes()])
    for field in FIELDS:
        pg.execute(f"CREATE INDEX ON items ((metadata->>'{field}'))")
    pg.execute("VACUUM (FREEZE, ANALYZE) items")
    pg.execute("CHECKPOINT")


def ours(server: Node, field: str | None, query: np.ndarray) -> list[str]:
    body = {"vectors": [encoded(query)], "k": K, "filter": field and {field: 7}}
    return [found["id"] for found in server.request("POST", "/v1/collections/items/search", body)["results"][0]]


def theirs(pg: psycopg.Connection, field: str | None, query: np.ndarray) -> list[str]:
    where = f"WHERE metadata->>'{field}' = '7'" if field else ""
    statement = f"SELECT key, text, metadata FROM items {where} ORDER BY vector <=> %s::vector LIMIT {K}"
    return [row[0] for row in pg.execute(statement, [json.dumps(query.tolist())], prepare=True)]


def measure_exact(report: Report, server: Node, pg: psycopg.Connection, rows: np.ndarray, queries: np.ndarray) -> None:
    for field, floor in [(None, 10), *((field, 1) for field in FIELDS)]:
        both: list[Any] = [partial(ours, server, field), partial(theirs, pg, field)]
        agreement = compare(both[0], both[1], rows, queries)
        our_ms, their_ms = median_ms(both, queries)
        name = f"filter that passes {FIELDS[field]}" if field else "no filter"
        detail, ratio = f"{our_ms:.2f} ms against {their_ms:.2f} ms; {agreement}", their_ms / our_ms
        report.add(f"{name}, speed relative to pgvector", ratio, detail, str(floor), ratio >= floor)


def measure_hnsw(report: Report, server: Node, pg: psycopg.Connection, queries: np.ndarray) -> None:
    """The indexes on the fields are dropped, or the planner would rightly prefer them."""
    for (name,) in pg.execute("SELECT indexname FROM pg_indexes WHERE tablename = 'items'").fetchall():
        pg.execute(f"DROP INDEX {name}")
    pg.execute("SET maintenance_work_mem = '2GB'; SET enable_seqscan = off")
    built = seconds(partial(pg.execute, "CREATE INDEX ON items USING hnsw (vector vector_cosine_ops)"))
    figures = report.figures["hnsw"] = {"build": f"{built:.0f} s"}
    for scan, field in itertools.product(["off", "strict_order"], [None, *FIELDS]):
        pg.execute(f"SET hnsw.iterative_scan = {scan}")
        recall = np.mean([len({*theirs(pg, field, query)} & {*ours(server, field, query)}) / K for query in queries])
        (ms,) = median_ms([partial(theirs, pg, field)], queries)
        figures[f"iterative_scan {scan}, {FIELDS[field] if field else 'no filter'}"] = f"{ms:.2f} ms, recall {recall:.2f}"
    print(*(f"HNSW, {name}: {figure}" for name, figure in figures.items()), sep="\n")


def measure(args: argparse.Namespace, folder: Path) -> None:
    report, program = Report(), args.tensorchain.resolve(strict=True)
    rows, queries, origin = load(args.embeddings, args.rows, args.queries)
    print(f"rows: {origin}", flush=True)
    table = table_of(rows, args.texts.read_text(encoding="utf-8").splitlines())
    folder.chmod(0o711)  # PostgreSQL may run as another user
    pq.write_table(table, folder / "rows.parquet", compression="none", use_dictionary=False)
    measure_import(report, program, folder, rows.shape[1])
    with node(program, folder / "node", 2) as server, postgres(args.postgres.resolve(), folder / "postgres") as pg:
        ((version,),) = pg.execute("SELECT extversion FROM pg_extension WHERE extname = 'vector'")
        print(f"peer: PostgreSQL {pg.info.parameter_status('server_version')}, pgvector {version}", flush=True)
        server.command("import", folder / "rows.parquet", *AS_DOCUMENTS)
        fill(pg, table, rows)
        measure_exact(report, server, pg, rows, queries)
        if args.hnsw:
            measure_hnsw(report, server, pg, queries)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("embeddings", type=Path, help="a .npy file with one embedding in each row")
    parser.add_argument("texts", type=Path, help="a file with one text in each line; a shorter one is repeated")
    parser.add_argument("--tensorchain", type=Path, required=True, help="the program, as a release build")
    parser.add_argument("--postgres", type=Path, required=True, help="the folder with initdb and postgres")
    parser.add_argument("--rows", type=int, default=200_000, help="a shorter file is extended by mixtures [200000]")
    parser.add_argument("--queries", type=int, default=20, help="rows that are held out as queries [20]")
    parser.add_argument("--hnsw", action="store_true", help="also measure its HNSW index, which takes minutes to build")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("interrupted"))  # unwinds, which stops the servers
    try:
        with tempfile.TemporaryDirectory(prefix="tensor-bench-") as folder:
            measure(args, Path(folder))
    except (BenchError, OSError, ValueError, psycopg.Error) as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
