"""Plots the clusters, neighbours and near duplicates of a set of vectors. Needs scikit-learn and Matplotlib.

Without a file it uses the 1,797 handwritten digits that come with scikit-learn.
"""

import argparse

import numpy as np
from matplotlib.figure import Figure
from sklearn.datasets import load_digits
from sklearn.decomposition import PCA

import tensorchain as tc


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", nargs="?", help="vectors in any format that tensorchain.read takes")
    parser.add_argument("--clusters", type=int, default=10)
    parser.add_argument("--threshold", type=float, default=0.98, help="the least cosine of near duplicates")
    parser.add_argument("--out", default="explore.png")
    arguments = parser.parse_args()
    rows = tc.read(arguments.file) if arguments.file else load_digits().data

    clusters = tc.kmeans(rows, arguments.clusters, n_init=3)
    # A row's nearest is itself or a copy, so the second is its nearest other row.
    nearest = tc.search(rows, rows, k=2)[1][:, 1]
    duplicates = tc.pairs(rows, threshold=arguments.threshold).tocoo()
    print(f"{rows.shape[0]:,} rows; inertia {clusters.inertia:,.0f}; {duplicates.nnz:,} pairs of near duplicates")

    figure = Figure(figsize=(14, 4.5), layout="constrained")
    by_cluster, histogram, by_pair = figure.subplots(1, 3)
    x, y = PCA(2, random_state=0).fit_transform(rows).T
    axes = {"xlabel": "first principal component", "ylabel": "second principal component"}

    by_cluster.scatter(x, y, c=clusters.labels, cmap="tab10", s=6)
    by_cluster.set(title=f"{arguments.clusters} k-means clusters", **axes)

    histogram.hist(nearest, bins=60)
    histogram.axvline(arguments.threshold, color="tab:red", label="threshold")
    histogram.set(title="Similarity to the nearest other row", xlabel="cosine", ylabel="rows")
    histogram.legend()

    paired = np.union1d(duplicates.row, duplicates.col)
    by_pair.scatter(x, y, color="lightgrey", s=6)
    by_pair.scatter(x[paired], y[paired], color="tab:red", s=6)
    by_pair.set(title=f"{len(paired):,} rows have a near duplicate", **axes)

    figure.savefig(arguments.out, dpi=120)
    print(f"wrote {arguments.out}")


if __name__ == "__main__":
    main()
