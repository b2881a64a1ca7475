"""Measures the commands of curation beside their peers, and lists the figures that miss a floor.

    python bench/peers/curation_speeds.py [--texts SHARDS/ [--items ITEMS.jsonl]] [--embeddings ROWS.npy]

SHARDS/ has Parquet with a column of texts and one of numbers to prefer by. ITEMS.jsonl has test items in a column
`text`, none of which is in the shards. The floors are for 1 GB of text and a million embeddings. Each job runs in a new
process on one thread. It needs Linux and PyArrow, and exits with 1 if a floor is missed. The peers are `polars`, and
`datatrove` with `spacy`, `regex` and `xxhash<4`.
"""

import argparse
import importlib.util
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
import tensorchain as tc
from conflict_speeds import Figure

RUNS = 3
SAMPLE_ROWS = 10_000
HELD_ROWS = 20_000
MIN_WORDS = 6
DATATROVE_BYTES = 10_000_000
ONE_THREAD = {"POLARS_MAX_THREADS": "1", "OMP_NUM_THREADS": "1", "TENSORCHAIN_THREADS": "1"}

# A process that Python forks would count the pages of its parent.
MEASURE = """
import os, sys
_, status, usage = os.wait4(os.posix_spawnp(sys.argv[1], sys.argv[1:], os.environ), 0)
print(usage.ru_utime + usage.ru_stime, usage.ru_maxrss)
sys.exit(status != 0)
"""
POLARS = """
import sys, polars
shards, column, out = sys.argv[1:]
polars.scan_parquet(f"{shards}/**/*.parquet").unique(column, keep="any").sink_parquet(out, engine="streaming")
"""
# The indexer of datatrove needs lighteval, so its hashes are computed here. The script prints the filter's own time.
DATATROVE = """
import json, sys, time, numpy
from datatrove.pipeline.decont.n_grams import NGramsDecontConfig, NGramsDecontFilter
from datatrove.pipeline.readers import ParquetReader
from datatrove.pipeline.writers import ParquetWriter
from datatrove.utils.text import ngrams, simplify_text
shards, column, items, out = sys.argv[1:]
config = NGramsDecontConfig()
step = NGramsDecontFilter(out, config)
hashes = set()
for line in open(items, encoding="utf-8"):
    words = step.tokenizer.word_tokenize(simplify_text(json.loads(line)["text"], config.norm_config))
    hashes.update(step.hash_func(" ".join(run)) for run in ngrams(words, config.n_grams))
numpy.array(list(hashes), config.hash_config.np_descr).tofile(f"{out}/items.index.hashes")
start = time.process_time()
for _ in ParquetWriter(f"{out}/kept").run(step.run(ParquetReader(shards, text_key=column).run())):
    pass
print(time.process_time() - start)
"""


class Usage(NamedTuple):
    seconds: float
    kibibytes: int


class Bench(NamedTuple):
    """The program, and a folder for what it writes."""

    program: list[str]
    folder: Path

    @property
    def out(self) -> Path:
        """Empty before each run."""
        return self.folder / "out"

    def printed(self, command: list[str]) -> list[str]:
        """The words in the last line that a command prints."""
        shutil.rmtree(self.out, ignore_errors=True)
        self.out.mkdir()
        done = subprocess.run(command, env=os.environ | ONE_THREAD, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise SystemExit(done.stderr)
        return done.stdout.splitlines()[-1].split()

    def usage(self, command: list[str], runs: int = RUNS) -> Usage:
        """That of the fastest run."""
        lines = [self.printed([sys.executable, "-S", "-c", MEASURE, *command]) for _ in range(runs)]
        return min(Usage(float(seconds), int(memory)) for seconds, memory in lines)

    def ours(self, *arguments: object, runs: int = RUNS) -> Usage:
        return self.usage([*self.program, *map(str, arguments), "--threads=1", "--device=cpu"], runs)


def is_installed(peer: str) -> bool:
    if importlib.util.find_spec(peer) is None:
        print(f"SKIPPED: {peer} is not installed", flush=True)
        return False
    return True


def duplicates(bench: Bench, shards: Path, column: str, prefer: str) -> Iterator[Figure]:
    job = ["dedupe", shards, f"--text={column}", f"--out={bench.out}/"]
    equal = bench.ours(*job)
    if is_installed("polars"):
        peer = bench.usage([sys.executable, "-c", POLARS, str(shards), column, str(bench.out / "kept.parquet")])
        yield Figure(f"equal texts: speed over Polars' {peer.seconds:.1f} s", peer.seconds / equal.seconds, least=0.8)
        name = f"equal texts: memory over Polars' {peer.kibibytes >> 10} MiB"
        yield Figure(name, equal.kibibytes / peer.kibibytes, most=0.25)

    near = [*job, "--shingles=5", "--threshold=0.8"]
    for name, arguments, plain in [("equal texts", job, equal), ("shingles", near, bench.ours(*near))]:
        ratio = bench.ours(*arguments, f"--prefer={prefer}").seconds / plain.seconds
        yield Figure(f"{name}: time with --prefer over {plain.seconds:.1f} s", ratio, most=1.3)


def texts_of(shards: Path, column: str) -> Iterator[pa.Array]:
    for path in sorted(shards.rglob("*.parquet")):
        for batch in pq.ParquetFile(path).iter_batches(1_000, columns=[column]):
            yield batch[column].drop_null()


def first_texts(shards: Path, column: str) -> list[str]:
    texts: list[str] = []
    for batch in texts_of(shards, column):
        texts += batch.to_pylist()
        if sum(map(len, texts)) >= DATATROVE_BYTES:
            break
    return texts


def decontamination(bench: Bench, shards: Path, column: str, items: Path) -> Iterator[Figure]:
    job = ["decontaminate", f"--text={column}", f"--against={items}", "--against-column=text", f"--out={bench.out}/"]
    ours = bench.ours(*job, shards)
    rows, kept = (
        sum(pq.read_metadata(path).num_rows for path in own.rglob("*.parquet")) for own in (shards, bench.out)
    )
    yield Figure("clean documents that go, in %", 100 * (rows - kept) / rows, most=0.1)

    texts = first_texts(shards, column)
    listed = [json.loads(line)["text"] for line in items.read_text("utf-8").splitlines()]
    planted = [item for item in listed if sum(any(map(str.isalnum, word)) for word in item.split()) >= MIN_WORDS]
    documents = [f"{texts[at % len(texts)]}\n{item}\n{texts[-at % len(texts)]}" for at, item in enumerate(planted)]
    pq.write_table(pa.table({column: documents}), bench.folder / "planted.parquet")
    bench.ours(*job, bench.folder / "planted.parquet", runs=1)
    yield Figure(
        f"of {len(planted)} verbatim items, those that stay",
        pq.read_metadata(bench.out / "planted.parquet").num_rows,
        most=0,
    )

    if is_installed("datatrove"):
        first = bench.folder / "first"
        first.mkdir()
        pq.write_table(pa.table({column: texts}), first / "texts.parquet")
        [seconds] = bench.printed([sys.executable, "-c", DATATROVE, str(first), column, str(items), str(bench.out)])
        all_bytes = sum(pc.sum(pc.binary_length(batch), min_count=0).as_py() for batch in texts_of(shards, column))
        scaled = float(seconds) * all_bytes / sum(len(text.encode()) for text in texts)
        yield Figure(f"decontaminate: speed over datatrove's {scaled:.0f} s", scaled / ours.seconds, least=10)


def samples(bench: Bench, path: Path) -> Iterator[Figure]:
    rows = np.load(path, mmap_mode="r")
    size = min(SAMPLE_ROWS, len(rows) // 100)
    listed = bench.out / "rows.parquet"
    clustering = bench.ours("kmeans", path, f"-k={size}", f"--out={listed}", runs=1)
    sampling = bench.ours("sample", path, f"-n={size}", f"--list={listed}", runs=1)
    name = f"sample of {size}: time over k-means' {clustering.seconds:.1f} s"
    yield Figure(name, sampling.seconds / clustering.seconds, most=1.2)

    rng = np.random.default_rng(0)
    queries, at_random = (
        rows[np.sort(rng.choice(len(rows), count, replace=False))] for count in (min(HELD_ROWS, len(rows)), size)
    )
    chosen = rows[pq.read_table(listed)["row"].to_numpy()]
    ours, theirs = (tc.search(own, queries, 1, "l2")[1].mean() for own in (chosen, at_random))
    yield Figure("mean distance to the sample, over that to a random one", ours / theirs, most=0.9)


def figures(bench: Bench, arguments: argparse.Namespace) -> Iterator[Figure]:
    if arguments.texts is not None:
        yield from duplicates(bench, arguments.texts, arguments.text, arguments.prefer)
    if arguments.items is not None:
        yield from decontamination(bench, arguments.texts, arguments.text, arguments.items)
    if arguments.embeddings is not None:
        yield from samples(bench, arguments.embeddings)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--texts", type=Path, metavar="SHARDS/")
    parser.add_argument("--text", default="text", metavar="COLUMN", help="their column of texts")
    parser.add_argument("--prefer", default="quality", metavar="COLUMN", help="their column of numbers")
    parser.add_argument("--items", type=Path, metavar="ITEMS.jsonl")
    parser.add_argument("--embeddings", type=Path, metavar="ROWS.npy")
    parser.add_argument("--program", default="tensor-tools", help="the command to measure")
    arguments = parser.parse_args()
    if arguments.texts is None and (arguments.items is not None or arguments.embeddings is None):
        parser.error("--texts is needed, unless only --embeddings is given")
    tc.show_config()

    missed = 0
    with tempfile.TemporaryDirectory() as folder:
        for figure in figures(Bench(shlex.split(arguments.program), Path(folder)), arguments):
            print(figure, flush=True)
            missed += not figure.is_met
    return int(missed > 0)


if __name__ == "__main__":
    sys.exit(main())
