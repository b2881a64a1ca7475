"""Summarises the cases of docs/performance.md that use real data: prints the README's figures, and draws its plot.

    python bench/peers/summary.py    # in the repository's root; needs matplotlib
"""

import re
import statistics
from pathlib import Path

import matplotlib.pyplot as plt
import numpy as np

PAGE, PLOT = Path("docs/performance.md"), Path("docs/images/speed.svg")

REAL_DATA = re.compile(r"wordnet|sentences|tokens|places|short-texts|dictionary")

KINDS = {
    "Exact search": "knn|many-results|no-index|distances",
    "Search with a filter": "filter",
    "Prepared index": "prepared",
    "Recall 0.95": "recall",
    "Points on a map": "neighbours|radius",
    "Similar texts and pairs": "short-texts|text|join|dedupe",
    "k-means": "seeded-kmeans|kmeans",
}
"""The first part of a case's name decides its line in the plot."""


def ratios() -> dict[str, list[float]]:
    """The peer's time over ours, from each table row `| name | work | ours | peer | ratio |`."""
    found: dict[str, list[float]] = {kind: [] for kind in KINDS}
    for line in PAGE.read_text().splitlines():
        cells = [cell.strip() for cell in line.split("|")[1:-1]]
        if len(cells) < 5 or not REAL_DATA.search(cells[1]) or "ours" in cells[3]:
            continue
        (kind,) = [kind for kind, names in KINDS.items() if re.fullmatch(names, cells[0].split("/")[0])]
        found[kind].append(float(cells[4].rstrip("×")))
    return found


def draw(found: dict[str, list[float]]) -> None:
    plt.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "", "font.family": "sans-serif"})
    figure, axes = plt.subplots(figsize=(8, 2.9), layout="constrained")
    for line, values in enumerate(found.values()):
        colours = ["#2563eb" if value >= 1 else "#ea580c" for value in values]
        axes.scatter(sorted(values), line + np.resize([-0.12, 0.12], len(values)), c=sorted(colours, reverse=True))
    axes.axvline(1, color="#6b7280", zorder=0)
    ticks = [0.25, 0.5, 1, 2, 4, 8, 16, 32]
    axes.set_xscale("log")
    axes.set_xticks(ticks, [f"{tick:g}×" for tick in ticks])
    axes.set_yticks(range(len(found)), list(found))
    axes.minorticks_off()
    axes.invert_yaxis()
    axes.spines[["top", "right"]].set_visible(False)
    axes.set_xlabel("speed over the best peer's on one thread; each dot is a case on real data")
    figure.savefig(PLOT, metadata={"Date": None})


def main() -> None:
    found = ratios()
    every = [value for values in found.values() for value in values]
    mean = statistics.geometric_mean(every)
    print(f"{len(every)} cases: geometric mean {mean:.1f}, worst {min(every):g}, best {max(every):g}")
    draw(found)


if __name__ == "__main__":
    main()
