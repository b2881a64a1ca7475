"""Measures SQL against PostgreSQL with pgvector: the same driver and statements, both over loopback TCP.

    pip install numpy 'psycopg[binary]' pgvector
    python bench/peers/sql.py embeddings.npy --tensorchain target/release/tensorchain --postgres ~/pg/bin

docs/internals/benchmarking.md describes the method. A wrong result ends the run with exit code 1; a missed floor does not.
"""

import argparse
import json
import signal
import sys
import tempfile
from functools import partial
from pathlib import Path

import numpy as np
import psycopg
from pgvector.psycopg import register_vector
from servers import BenchError, Node, node, postgres
from vectors import K, Report, compare, key, load, median_ms

NEAREST = f"SELECT key FROM vectors ORDER BY embedding <=> %b LIMIT {K}"
READ = "SELECT value FROM kv WHERE key = %s"
READS = 2_000
SAMPLE_EVERY = 1_000
"""Rows of a streamed result between two samples of the node's memory."""


def pair(row: int) -> tuple[str, str]:
    """A key outside those of the vectors, and its value of 100 bytes."""
    return f"kv/{row}", f"{row:0100}"


def fill(connection: psycopg.Connection, rows: np.ndarray) -> None:
    register_vector(connection)
    with connection.cursor().copy("COPY vectors (key, embedding) FROM STDIN WITH (FORMAT binary)") as copy:
        copy.set_types(["text", "vector"])
        for number, row in enumerate(rows):
            copy.write_row((key(number), row))
    with connection.cursor().copy("COPY kv (key, value) FROM STDIN") as copy:
        for number in range(len(rows)):
            copy.write_row(pair(number))


def nearest(connection: psycopg.Connection, query: np.ndarray) -> list[str]:
    return [name for (name,) in connection.execute(NEAREST, [query], prepare=True)]


def read(connection: psycopg.Connection, row: np.ndarray) -> None:
    name, expected = pair(int(row))
    found = connection.execute(READ, [name], prepare=True).fetchall()
    if found != [(expected,)]:
        raise BenchError(f"the read of {name} returned {found}")


def measure_stream(report: Report, server: Node, ours: psycopg.Connection, count: int) -> None:
    """Reports how much the node grows while it sends every vector, as a share of what it sends."""
    before = peak = server.anonymous_bytes()
    sent = rows = 0
    with ours.cursor().copy("COPY vectors (key, embedding) TO STDOUT") as copy:
        for line in copy:
            sent, rows = sent + len(line), rows + 1
            if rows % SAMPLE_EVERY == 0:
                peak = max(peak, server.anonymous_bytes())
    if rows != count:
        raise BenchError(f"COPY returned {rows} of {count} rows")
    share = (peak - before) / sent
    detail = f"anonymous RSS grew by {(peak - before) / 2**20:.0f} MiB while {sent / 2**20:.0f} MiB were sent"
    report.add("growth during COPY TO, relative to the result", share, detail, "at most 0.25", share <= 0.25)


def measure(report: Report, args: argparse.Namespace, folder: Path) -> None:
    rows, queries, origin = load(args.embeddings, args.rows, args.queries)
    folder.chmod(0o711)  # PostgreSQL may run as another user
    with (
        postgres(args.postgres.resolve(strict=True), folder / "postgres", tcp=True) as theirs,
        node(args.tensorchain.resolve(strict=True), folder / "node", rows.shape[1]) as server,
    ):
        ((version,),) = theirs.execute("SELECT extversion FROM pg_extension WHERE extname = 'vector'")
        peer = f"PostgreSQL {theirs.info.parameter_status('server_version')}, pgvector {version}"
        report.figures |= {"rows": origin, "peer": peer, "driver": f"psycopg {psycopg.__version__}"}
        print(f"rows: {origin}\npeer: {peer}\ndriver: psycopg {psycopg.__version__}", flush=True)
        theirs.execute(f"CREATE TABLE vectors (key text PRIMARY KEY, embedding vector({rows.shape[1]}))")
        theirs.execute("CREATE TABLE kv (key text PRIMARY KEY, value text)")
        fill(theirs, rows)
        theirs.execute("VACUUM (FREEZE, ANALYZE)")
        theirs.execute("CHECKPOINT")
        with psycopg.connect(server.postgres_url, autocommit=True) as ours:
            fill(ours, rows)
            searches = [partial(nearest, ours), partial(nearest, theirs)]
            agreement = compare(searches[0], searches[1], rows, queries)
            our_ms, their_ms = median_ms([*searches], queries)
            ratio, detail = their_ms / our_ms, f"{our_ms:.2f} ms against {their_ms:.2f} ms; {agreement}"
            report.add(f"exact top {K}, speed relative to pgvector", ratio, detail, "5", ratio >= 5)

            wanted = np.random.default_rng(3).integers(len(rows), size=READS)
            our_ms, their_ms = median_ms([partial(read, ours), partial(read, theirs)], wanted)
            ratio, detail = their_ms / our_ms, f"{1e3 * our_ms:.0f} µs against {1e3 * their_ms:.0f} µs"
            report.add("read by key, speed relative to PostgreSQL", ratio, detail, "0.5", ratio >= 0.5)
            measure_stream(report, server, ours, len(rows))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("embeddings", type=Path, help="a .npy file with one embedding in each row")
    parser.add_argument("--tensorchain", type=Path, required=True, help="the program, as a release build")
    parser.add_argument("--postgres", type=Path, required=True, help="the folder with initdb and postgres")
    parser.add_argument("--rows", type=int, default=200_000, help="a shorter file is extended by mixtures [200000]")
    parser.add_argument("--queries", type=int, default=20, help="rows that are held out as queries [20]")
    parser.add_argument("--json", type=Path, help="also write the figures to this file")
    args = parser.parse_args()
    if args.queries < 1 or args.rows < SAMPLE_EVERY:
        parser.error(f"expected at least 1 query and {SAMPLE_EVERY} rows")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("interrupted"))  # unwinds, which stops the servers
    report = Report()
    try:
        with tempfile.TemporaryDirectory(prefix="tensor-bench-") as folder:
            measure(report, args, Path(folder))
    except (BenchError, OSError, ValueError, psycopg.Error) as error:
        sys.exit(f"error: {error}")
    finally:
        if args.json and report.figures:
            args.json.write_text(json.dumps(report.figures, indent=2) + "\n")


if __name__ == "__main__":
    main()
