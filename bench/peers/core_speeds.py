"""Measures how well whole commands and Python calls use many cores, and lists those that miss a floor.

    python bench/peers/core_speeds.py ROWS.npy LINES.txt [--filter NAME] [--threads 16]

ROWS.npy has embeddings, and LINES.txt short texts. The floors are for 250,000 rows of 384 columns and 400,000 lines.
Each job runs on one thread and on many, and must write the same bytes. Many threads may take 1.3 times the CPU time.

With a core for each thread, the speed-up is that of the clock. With fewer cores it is a bound: the script counts the
threads that are ready to run every few milliseconds, and divides the CPU time among them. The bound ignores memory
bandwidth and contention, so it is no speed. It comes with a digit for each fortieth of the CPU time, from 0 where one
thread is ready to 9 where all are.

It needs Linux and PyArrow, and exits with 1 if a floor is missed.
"""

import argparse
import ctypes
import hashlib
import os
import select
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

ROWS = 250_000
LINES = 400_000
POINTS = 1_000_000
POINT_COLUMNS = 6
QUERIES = 10_000
SHARDS = 20
MAX_CPU_RATIO = 1.3
# A shorter job has no floor.
MIN_CPU_SECONDS = 3
PROFILE_DIGITS = 40
SAMPLE_SECONDS = 0.005

PYTHON_CALL = """
import sys, numpy as np, tensorchain as tc
rows, points = np.load("rows.npy"), np.load("points.npy")
lines = open("lines.txt", encoding="utf-8").read().splitlines()
{prepare}
threads = int(sys.argv[1])
print("start", flush=True)
{call}
print("end", flush=True)
"""


class Job(NamedTuple):
    name: str
    command: str = ""
    call: str = ""
    prepare: str = ""
    floor: float = 8


JOBS = [
    Job("search/points", "search points.parquet -k 15 --metric l2 --out out/o.parquet", floor=9),
    Job("search/points-csv", "search points.npy -k 15 --metric l2 --out out/o.csv"),
    Job("search/recall", "search rows.parquet -k 15 --recall 0.95 --out out/o.parquet", floor=9),
    Job("search/queries", "search rows.npy queries.npy -k 10 --out out/o.parquet"),
    Job("search/texts", "search lines.parquet queries.parquet --text text -k 3 --out out/o.parquet"),
    Job("pairs/recall", "pairs rows.npy --threshold {cosine} --recall 0.99 --out out/o.parquet"),
    Job("pairs/texts", "pairs lines.parquet --text text --threshold 0.8 --out out/o.parquet"),
    Job("pairs/groups", "pairs lines.parquet --text text --threshold 0.8 --groups --out out/o.parquet"),
    Job("dedupe/recall", "dedupe rows.parquet --threshold {cosine} --recall 0.99 --out out/o.parquet"),
    Job("dedupe/recall-shards", "dedupe rows/ --threshold {cosine} --recall 0.99 --out out/o/"),
    Job("dedupe/shingles", "dedupe lines.parquet --text text --shingles 3 --threshold 0.8 --out out/o.parquet"),
    Job("dedupe/shingles-shards", "dedupe lines/ --text text --shingles 3 --threshold 0.8 --out out/o/"),
    Job("dedupe/trigrams", "dedupe lines.parquet --text text --threshold 0.8 --out out/o.parquet"),
    Job("dedupe/equal", "dedupe lines/ --text text --out out/o/"),
    Job("decontaminate", "decontaminate lines/ --text text --against queries.parquet --out out/o/"),
    Job("kmeans/file", "kmeans rows.parquet -k 1024 --out out/o.parquet"),
    Job("kmeans/shards", "kmeans rows/ -k 1024 --out out/o/"),
    Job("sample", "sample rows.parquet -n 2500 --out out/o.parquet"),
    Job("outliers", "outliers rows.parquet --recall 0.95 --list out/o.parquet"),
    Job("quantize", "quantize rows.parquet --out out/o.npz"),
    Job("convert", "convert rows.npy --out out/o.parquet"),
    Job("index/graph", "index build rows.npy --method graph --out out/o.index"),
    Job("index/lists", "index build rows.npy --method lists --out out/o.index"),
    Job("python/neighbours", call="tc.search(points, k=15, metric='l2', threads=threads)"),
    Job(
        "python/dbscan",
        prepare="from tensorchain.sklearn import DBSCAN; eps = np.median(tc.search(points, points[:999], 9, 'l2')[1])",
        call="DBSCAN(eps, n_jobs=threads).fit(points)",
    ),
    Job("python/recall", call="tc.search(rows, k=15, recall=0.95, threads=threads)"),
    Job("python/kmeans", call="tc.kmeans(rows, 1024, threads=threads)"),
    Job("python/dedupe", call="tc.dedupe(lines, 0.8, threads=threads)"),
    Job("python/match", call="tc.match(lines[:50_000], lines[50_000:], k=1, threads=threads)"),
    Job("python/one-to-one", call="tc.match(lines[:50_000], lines[50_000:], one_to_one=True, threads=threads)"),
]


class Step(NamedTuple):
    cpu_seconds: float
    ready_threads: int


class Run(NamedTuple):
    seconds: float
    steps: list[Step]
    digest: str

    @property
    def cpu_seconds(self) -> float:
        return sum(step.cpu_seconds for step in self.steps)


def write_table(table: pa.Table, stem: Path) -> None:
    """Writes one file with a single row group, and a folder of shards."""
    pq.write_table(table, stem.with_suffix(".parquet"), row_group_size=len(table))
    stem.mkdir()
    step = -(-len(table) // SHARDS)
    for shard in range(SHARDS):
        pq.write_table(table.slice(shard * step, step), stem / f"part-{shard:02}.parquet")


def write_inputs(embeddings: Path, texts: Path, folder: Path) -> None:
    rows = np.ascontiguousarray(np.load(embeddings, mmap_mode="r")[:ROWS], np.float32)
    np.save(folder / "rows.npy", rows)
    np.save(folder / "queries.npy", rows[-QUERIES:])
    write_table(pa.table({"vector": pa.FixedSizeListArray.from_arrays(rows.ravel(), rows.shape[1])}), folder / "rows")

    points = rows.reshape(-1)[: POINTS * POINT_COLUMNS].reshape(-1, POINT_COLUMNS)
    np.save(folder / "points.npy", points)
    pq.write_table(pa.table({f"x{at}": column for at, column in enumerate(points.T)}), folder / "points.parquet")

    lines = texts.read_text("utf-8").splitlines()[:LINES]
    (folder / "lines.txt").write_text("\n".join(lines), "utf-8")
    write_table(pa.table({"text": lines}), folder / "lines")
    pq.write_table(pa.table({"text": lines[-QUERIES:]}), folder / "queries.parquet")


def ready_threads(process: int) -> int:
    ready = 0
    for task in os.listdir(f"/proc/{process}/task"):
        with suppress(OSError), open(f"/proc/{process}/task/{task}/stat", "rb") as stat:
            ready += stat.read().rpartition(b")")[2].startswith(b" R")
    return ready


def digest_of(folder: Path) -> str:
    digest = hashlib.sha256()
    for path in sorted(filter(Path.is_file, folder.rglob("*"))):
        digest.update(path.read_bytes())
    return digest.hexdigest()


def watch(command: list[str], folder: Path, threads: int) -> Run:
    """A command that prints the lines `start` and `end` is measured between them."""
    shutil.rmtree(folder / "out", ignore_errors=True)
    (folder / "out").mkdir()
    steps: list[Step] = []
    used = 0.0
    start = time.perf_counter()
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, bufsize=0) as child:
        assert child.stdout is not None
        clock = ctypes.c_int()
        ctypes.CDLL(None).clock_getcpuclockid(child.pid, ctypes.byref(clock))
        line = None
        while line not in (b"", b"end\n"):
            line = child.stdout.readline() if select.select([child.stdout], [], [], SAMPLE_SECONDS)[0] else None
            with suppress(OSError):
                ready = ready_threads(child.pid)
                now = time.clock_gettime(clock.value)
                steps.append(Step(now - used, max(1, min(ready, threads))))
                used = now
            if line == b"start\n":
                steps.clear()
                start = time.perf_counter()
        seconds = time.perf_counter() - start
    if child.returncode != 0:
        raise SystemExit(f"{shlex.join(command)} failed")
    return Run(seconds, steps, digest_of(folder / "out"))


def bound(steps: list[Step]) -> float:
    """The most by which a core for each ready thread would speed these steps up."""
    elapsed = sum(step.cpu_seconds / step.ready_threads for step in steps)
    return sum(step.cpu_seconds for step in steps) / elapsed if elapsed else 1


def profile(run: Run, threads: int) -> str:
    parts: list[list[Step]] = [[] for _ in range(PROFILE_DIGITS)]
    total = run.cpu_seconds
    done = 0.0
    for step in run.steps:
        parts[min(PROFILE_DIGITS - 1, int(PROFILE_DIGITS * done / total))].append(step)
        done += step.cpu_seconds
    return "".join(str(round(9 * (bound(part) - 1) / (threads - 1))) if part else "-" for part in parts)


def command_of(job: Job, program: list[str], threads: int) -> list[str]:
    if job.command:
        return [*program, *job.command.split(), "--quiet", "--device=cpu", f"--threads={threads}"]
    return [sys.executable, "-c", PYTHON_CALL.format(prepare=job.prepare, call=job.call), str(threads)]


def misses(job: Job, program: list[str], folder: Path, threads: int) -> Iterator[str]:
    """Prints the figures of a job."""
    one, many = (watch(command_of(job, program, count), folder, count) for count in (1, threads))
    has_cores = len(os.sched_getaffinity(0)) >= threads
    speed_up = one.seconds / many.seconds if has_cores else bound(many.steps)
    cpu_ratio = many.cpu_seconds / one.cpu_seconds
    measure = f"{many.seconds:5.2f} s, speed-up" if has_cores else "bound"
    print(
        f"{job.name:<24} {one.seconds:5.1f} s on one thread; {measure} {speed_up:4.1f}, {cpu_ratio:4.2f} of the CPU time "
        f"{profile(many, threads)}",
        flush=True,
    )

    if one.digest != many.digest:
        yield "the bytes differ"
    if one.cpu_seconds >= MIN_CPU_SECONDS and speed_up < job.floor * threads / 16:
        yield f"its floor is {job.floor * threads / 16:g}"
    if one.cpu_seconds >= MIN_CPU_SECONDS and cpu_ratio > MAX_CPU_RATIO:
        yield "it takes too much CPU time"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("embeddings", type=Path, metavar="ROWS.npy")
    parser.add_argument("texts", type=Path, metavar="LINES.txt")
    parser.add_argument("--filter", default="", help="parts of the names of jobs, separated by commas")
    parser.add_argument("--cosine", default="0.9", help="the threshold of near copies among the rows")
    parser.add_argument("--threads", type=int, default=16, choices=range(2, 1025), metavar="N")
    parser.add_argument("--program", default="tensor-tools", help="the command to measure")
    arguments = parser.parse_args()

    chosen = [job for job in JOBS if any(part in job.name for part in arguments.filter.split(","))]
    jobs = [job._replace(command=job.command.format(cosine=arguments.cosine)) for job in chosen]
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        write_inputs(arguments.embeddings, arguments.texts, folder)
        missed = [
            f"MISSED {job.name}: {reason}"
            for job in jobs
            for reason in misses(job, shlex.split(arguments.program), folder, arguments.threads)
        ]
    print("\n".join(missed))
    return int(bool(missed))


if __name__ == "__main__":
    sys.exit(main())
