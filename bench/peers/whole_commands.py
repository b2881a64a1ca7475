"""Times the README's large jobs as whole commands, from a Parquet file to a Parquet file.

    python bench/peers/whole_commands.py DATA --tools target/release/tensor-tools

DATA holds the files of `real_data.py --large`. A command may take 1.5 times as long as the same call on values in memory,
plus the time that PyArrow needs to read its input and to write its output. All times are elapsed, on one thread. The
script prints a table in Markdown, and exits with 1 if a command takes longer.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple, TypeAlias

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import tensorchain as tc
import zstandard

ROWS = 1_000_000
CALL_ALLOWANCE = 1.5

Values: TypeAlias = np.ndarray | list[str]


class Job(NamedTuple):
    name: str
    load: Callable[[Path], Values]
    """Reads the values from the folder of data."""
    command: str
    call: Callable[[Values], Any]
    result_rows: Callable[[Any], int]
    """How many rows the command must write, given the result of the call."""


def vectors(file: str, columns: int | None = None) -> Callable[[Path], Values]:
    return lambda data: np.ascontiguousarray(np.load(data / file)[:ROWS, :columns], np.float32)


def addresses(data: Path) -> list[str]:
    return (data / "generated-addresses.txt").read_text("utf-8").splitlines()


def source_files(data: Path) -> list[str]:
    texts = []
    for shard in sorted((data / "code").glob("*.zst")):
        with zstandard.open(shard, "rt", encoding="utf-8", newline="\n") as lines:
            texts += [json.loads(line)["text"] for line in lines]
    return texts


JOBS = [
    Job(
        "neighbours/8",
        vectors("sift-pca.npy", columns=8),
        "search -k 15 --metric l2",
        lambda rows: tc.search(rows, k=15, metric="l2", threads=1),
        lambda found: found[0].size,
    ),
    Job(
        "neighbours/50",
        vectors("sift-pca.npy"),
        "search -k 15 --metric l2 --recall 0.95",
        lambda rows: tc.search(rows, k=15, metric="l2", recall=0.95, threads=1),
        lambda found: found[0].size,
    ),
    Job(
        "duplicates/embeddings",
        vectors("lines.npy"),
        "pairs --threshold 0.9 --recall 0.99",
        lambda rows: tc.pairs(rows, threshold=0.9, recall=0.99, threads=1),
        lambda pairs: pairs.nnz,
    ),
    Job(
        "codebook/1024",
        vectors("sift.npy"),
        "kmeans -k 1024 --method local",
        lambda rows: tc.kmeans(rows, 1024, method="local", seed=42, threads=1),
        lambda clusters: len(clusters.labels),
    ),
    Job(
        "matching/addresses",
        addresses,
        "pairs --text text --threshold 0.5",
        lambda texts: tc.match(texts, threshold=0.5, threads=1),
        lambda matches: len(matches.left),
    ),
    Job(
        "duplicates/documents",
        source_files,
        "dedupe --text text --shingles 5 --threshold 0.8",
        lambda texts: tc.dedupe(texts, 0.8, shingles=5, threads=1),
        lambda deduplicated: int(deduplicated.keep.sum()),
    ),
]


class Times(NamedTuple):
    call: float
    pyarrow: float
    command: float

    @property
    def allowed(self) -> float:
        return CALL_ALLOWANCE * self.call + self.pyarrow


def timed(work: Callable[[], Any]) -> tuple[float, Any]:
    start = time.perf_counter()
    result = work()
    return time.perf_counter() - start, result


def table_of(values: Values) -> pa.Table:
    if isinstance(values, list):
        return pa.table({"text": values})
    return pa.table({"vector": pa.FixedSizeListArray.from_arrays(values.ravel(), values.shape[1])})


def measure(job: Job, values: Values, tools: Path, folder: Path) -> Times:
    source, out = folder / "in.parquet", folder / "out.parquet"
    pq.write_table(table_of(values), source)

    call_time, result = timed(lambda: job.call(values))
    verb, *options = job.command.split()
    command: list[str | Path] = [tools, verb, source, *options, "--out", out, "--threads", "1", "--quiet"]
    command_time, _ = timed(lambda: subprocess.run(command, check=True, stdout=subprocess.DEVNULL))

    written = pq.read_table(out)
    if len(written) != job.result_rows(result):
        raise SystemExit(f"{job.name}: the command wrote {len(written)} rows, but the call gave {job.result_rows(result)}")

    # With the command's own codec, so that both do the same work.
    codec = pq.read_metadata(out).row_group(0).column(0).compression.replace("UNCOMPRESSED", "NONE")
    read_time, _ = timed(lambda: pq.read_table(source, use_threads=False))
    write_time, _ = timed(lambda: pq.write_table(written, folder / "again.parquet", compression=codec))
    return Times(call_time, read_time + write_time, command_time)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data", type=Path, metavar="DATA")
    parser.add_argument("--tools", type=Path, default=Path("tensor-tools"), help="the program to time")
    parser.add_argument("--filter", default="", help="only the jobs whose names contain this text")
    parser.add_argument("--tenth", action="store_true", help="take a tenth of the rows")
    arguments = parser.parse_args()

    jobs = [job for job in JOBS if arguments.filter in job.name]
    if not jobs:
        parser.error(f"no job contains {arguments.filter!r}: choose from {', '.join(job.name for job in JOBS)}")

    print("| job | command | call in memory | PyArrow | allowed | whole command |")
    print("|---|---|---:|---:|---:|---:|")
    missed = []
    for job in jobs:
        values = job.load(arguments.data)
        if arguments.tenth:
            values = values[: len(values) // 10]
        with tempfile.TemporaryDirectory() as folder:
            times = measure(job, values, arguments.tools, Path(folder))

        cells = " | ".join(f"{seconds:.1f} s" for seconds in (times.call, times.pyarrow, times.allowed, times.command))
        print(f"| `{job.name}` | `{job.command}` | {cells} |", flush=True)
        if times.command > times.allowed:
            missed.append(job.name)

    if missed:
        print(f"MISSED: {', '.join(missed)}", file=sys.stderr)
    return int(bool(missed))


if __name__ == "__main__":
    sys.exit(main())
