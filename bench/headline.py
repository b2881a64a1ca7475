"""Prints the tables of large jobs for the README and the performance page, and draws the README's chart.

It reads a record of `tensor-bench scoreboard --large`.

    pip install matplotlib
    python bench/headline.py bench/record/large.json --chart docs/images/large-jobs.svg

Each job shows our first method beside the peer that took the least time, at full size and on one thread.
"""

import argparse
import json
from pathlib import Path
from typing import Any, NamedTuple

JOBS = {
    "neighbours/8": "The 15 neighbours of a million rows in 8 columns",
    "neighbours/50": "The 15 neighbours of a million rows in 50 columns",
    "neighbours/256": "The 15 neighbours of a million embeddings",
    "queries/50": "The 15 nearest of 500,000 rows in 50 columns, for as many queries",
    "queries/256": "The 15 nearest of 500,000 embeddings, for as many queries",
    "duplicates/embeddings": "The near-duplicate pairs among a million embeddings",
    "codebook/1024": "1,024 k-means centroids of a million rows",
    "codebook/65536": "65,536 k-means centroids of a million rows",
    "codebook/sentences": "1,024 k-means centroids of 40,000 embeddings",
    "labels/65536": "The nearest of 65,536 centroids for 20,000 rows",
    "matching/names": "The similar pairs among a million names",
    "matching/addresses": "The similar pairs among a million generated addresses",
    "matching/best": "The best of 900,000 generated addresses for 100,000 others",
    "duplicates/documents": "The near-duplicate files in 1 GB of source code",
}
IN_THE_README = {
    "neighbours/8",
    "neighbours/50",
    "duplicates/embeddings",
    "codebook/1024",
    "matching/addresses",
    "duplicates/documents",
}
PEERS = {
    "faiss-cpu": "FAISS",
    "pynndescent": "PyNNDescent",
    "rensa": "rensa (MinHash)",
    "rinnd": "RINND",
    "scipy": "SciPy",
    "sp-matmul-rs": "sp_matmul_rs",
    "superkmeans": "SuperKMeans",
}
APPROXIMATE_PEERS = {"faiss-cpu", "pynndescent", "rensa", "rinnd"}
OUR_COLOUR = "#1f6feb"
PEER_COLOUR = "#9aa4af"


class Entry(NamedTuple):
    """One contender of a job, with its figures as the table spells them."""

    name: str
    seconds: float
    is_estimate: bool
    time: str
    memory: str
    result: str


class Job(NamedTuple):
    name: str
    title: str
    ours: Entry
    peer: Entry

    @property
    def speed_up(self) -> str:
        ratio = self.peer.seconds / self.ours.seconds
        return f"{spell(ratio, self.peer.is_estimate)}×"


def spell(figure: float, is_estimate: bool) -> str:
    """An estimate gets only two significant digits."""
    if is_estimate:
        return f"~{float(f'{figure:.2g}'):,g}"
    return f"{figure:,.0f}" if figure >= 10 else f"{figure:#.2g}"


def result_of(contender: dict[str, Any]) -> str:
    quality = contender.get("quality")
    if quality is None:
        return "stopped"
    if (error := quality["held_out_error"]) is not None:
        return f"error {error:,.0f}" if error >= 100 else f"error {error:#.3g}"

    # A sample can give an approximate method a recall of 1, which does not make it exact.
    settings = contender["settings"] or ""
    is_approximate = "approximate" in settings or (contender["name"] in APPROXIMATE_PEERS and "Flat" not in settings)
    return f"recall {quality['recall']:.3f}" if is_approximate or quality["recall"] < 1 else "exact"


def entry_of(contender: dict[str, Any]) -> Entry:
    usage = contender["usage"]
    seconds = usage["wall_s"] * contender.get("factor", 1)
    is_estimate = contender["status"] == "scaled"
    time = f"{spell(seconds, is_estimate)} s"
    memory = f"{usage['peak_bytes'] / 2**20:,.0f} MiB"

    if contender["status"] != "finished":
        time = time if is_estimate else f"over {time}"
        memory = f"≥ {memory}"
    name = "Tensor Chain" if contender["ours"] else PEERS[contender["name"]]
    return Entry(name, seconds, is_estimate, time, memory, result_of(contender))


def read_jobs(record: Path) -> list[Job]:
    runs = json.loads(record.read_text("utf-8"))["jobs"]
    contenders = {run["job"]: run["contenders"] for run in runs if run["scale"] == "full" and run["threads"] == 1}

    jobs = []
    for name, title in JOBS.items():
        timed = [contender for contender in contenders.get(name, []) if "usage" in contender]
        ours = [entry_of(contender) for contender in timed if contender["ours"]]
        peers = [entry_of(contender) for contender in timed if not contender["ours"]]
        if not ours or not peers:
            raise SystemExit(f"{record} lacks a run of {name} beside a peer, at full size and on one thread")
        jobs.append(Job(name, title, ours[0], min(peers, key=lambda peer: peer.seconds)))
    return jobs


def in_the_readme(jobs: list[Job]) -> list[Job]:
    return [job for job in jobs if job.name in IN_THE_README]


def full_table(jobs: list[Job]) -> str:
    """One row for each job."""
    lines = [
        "| job | our time | our memory | our result | fastest peer | its time | its result | speed-up |",
        "|---|---:|---:|---|---|---:|---|---:|",
    ]
    for job in jobs:
        ours, peer = job.ours, job.peer
        cells = (job.title, ours.time, ours.memory, ours.result, peer.name, peer.time, peer.result, job.speed_up)
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines)


def table(jobs: list[Job]) -> str:
    """One row for each contender."""
    lines = ["| job | by | time | peak memory | result | speed-up |", "|---|---|---:|---:|---|---:|"]
    for job in jobs:
        ours, peer = job.ours, job.peer
        lines.append(f"| {job.title} | **{ours.name}** | {ours.time} | {ours.memory} | {ours.result} | {job.speed_up} |")
        lines.append(f"| | {peer.name} | {peer.time} | {peer.memory} | {peer.result} | |")
    return "\n".join(lines)


def draw(jobs: list[Job], out: Path) -> None:
    """Each job has its own scale, because their times span three orders of magnitude."""
    import matplotlib.pyplot as plt

    # Text stays text, and the same record gives the same file.
    plt.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "fixed", "font.size": 9})
    figure, panels = plt.subplots(len(jobs) // 2, 2, figsize=(9.5, 3.4), layout="constrained")
    figure.get_layout_engine().set(h_pad=0.08, w_pad=0.1)
    for panel, job in zip(panels.flat, jobs, strict=True):
        entries = (job.peer, job.ours)
        bars = panel.barh(
            [entry.name for entry in entries], [entry.seconds for entry in entries], color=(PEER_COLOUR, OUR_COLOUR)
        )
        panel.bar_label(bars, [entry.time for entry in entries], padding=4)
        panel.set_title(job.title, loc="left", fontsize=9)
        panel.set(xticks=[], xlim=(0, 1.25 * max(entry.seconds for entry in entries)), frame_on=False)
        panel.tick_params(length=0)
    figure.savefig(out, metadata={"Date": None} if out.suffix == ".svg" else None)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("record", type=Path, help="the file that --json named")
    parser.add_argument("--chart", type=Path, help="the picture to write")
    arguments = parser.parse_args()

    jobs = read_jobs(arguments.record)
    print(table(in_the_readme(jobs)), full_table(jobs), sep="\n\n")
    if arguments.chart:
        draw(in_the_readme(jobs), arguments.chart)


if __name__ == "__main__":
    main()
