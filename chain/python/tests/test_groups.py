"""Groups by the rule of a third, and by single and average linkage against SciPy's."""

from pathlib import Path
from typing import Any

import numpy as np
import pytest
from scipy.cluster import hierarchy
from tables import run

import tensorchain as tc

LINE = np.arange(100, dtype=np.float32)[:, None]


def lowest_rows(labels: Any) -> list[int]:
    _, first, inverse = np.unique(labels, return_index=True, return_inverse=True)
    return list(first[inverse])


def blobs_with_copies(seed: int) -> Any:
    rng = np.random.default_rng(seed)
    rows = rng.normal(size=(12, 5))[rng.integers(12, size=150)] + 0.4 * rng.normal(size=(150, 5))
    return rows[rng.integers(150, size=400)].astype(np.float32)


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("linkage", ["single", "average"])
@pytest.mark.parametrize(("metric", "threshold", "distance"), [("l2", 1.5, 1.5), ("cosine", 0.75, 0.25)])
def test_the_groups_are_scipys(seed: int, linkage: str, metric: str, threshold: float, distance: float) -> None:
    rows = blobs_with_copies(seed)
    tree = hierarchy.linkage(rows.astype(np.float64), linkage, metric.replace("l2", "euclidean"))
    expected = lowest_rows(hierarchy.fcluster(tree, distance, "distance"))

    for threads in (1, 3):
        assert list(tc.groups(rows, threshold, metric=metric, linkage=linkage, threads=threads).labels) == expected


@pytest.mark.parametrize("linkage", ["third", "single", "average"])
def test_the_command_gives_the_same_groups_and_counts_all_pairs(linkage: str, tmp_path: Path) -> None:
    rows = blobs_with_copies(0)
    np.save(tmp_path / "a.npy", rows)
    found = tc.groups(rows, 0.75, linkage=linkage)

    answer = run(tmp_path, f"pairs a.npy --threshold 0.75 --groups --linkage {linkage}")
    labels = np.arange(len(rows))
    for member in answer["results"]:
        labels[member["row"]] = member["group"]
    assert list(labels) == list(found.labels)
    assert (answer["groups"], answer["largest_group"]) == (found.count, found.largest)
    assert answer["pairs"] == tc.pairs(rows, threshold=0.75).nnz


def test_a_tie_goes_to_the_lowest_rows() -> None:
    assert tc.groups(LINE[:5], 1, metric="l2", linkage="average").labels.tolist() == [0, 0, 2, 2, 4]


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("linkage", ["third", "average"])
def test_many_equal_texts_are_one_group_in_each_block_and_empty_ones_are_none(linkage: str) -> None:
    texts = ["Acme Trading"] * 100_000 + [""] * 4
    found = tc.groups(texts, 1, linkage=linkage, block=np.arange(len(texts)) % 2)
    assert found.labels.tolist() == [0, 1] * 50_000 + list(range(100_000, 100_004))
    assert (found.count, found.largest) == (2, 50_000)


@pytest.mark.parametrize(
    ("metric", "threshold"), [("cosine", 0.9), ("dot", 9), ("jaccard", 0.8), ("l2", 1.5), ("hamming", 2)]
)
def test_a_long_chain_is_no_group_by_default(metric: str, threshold: float, tmp_path: Path) -> None:
    # Each row is a pair with the next one only.
    rows = sum(np.eye(100, 110, shift, dtype=np.float32) for shift in range(10))
    assert tc.groups(rows, threshold, metric=metric, linkage="single").largest == 100
    assert tc.groups(rows, threshold, metric=metric).labels.tolist() == [row // 4 * 4 for row in range(100)]

    np.save(tmp_path / "a.npy", rows)
    answer = run(tmp_path, f"pairs a.npy --metric {metric} --threshold {threshold} --groups")
    assert (answer["groups"], answer["largest_group"]) == (25, 4)


def test_many_equal_rows_are_one_group_by_the_dot_product() -> None:
    rows = np.repeat([[2, 0], [0, 0.5]], 100_000, axis=0)
    found = tc.groups(rows, 1, metric="dot")
    assert (found.count, found.largest) == (1, 100_000)


def test_an_unknown_linkage_is_refused() -> None:
    with pytest.raises(ValueError, match="linkage: got 'ward'"):
        tc.groups(LINE, 1, linkage="ward")


def article(seed: int, words: int) -> str:
    """All articles have the same words, and so nearly the same trigrams."""
    return " ".join(
        np.random.default_rng(seed).choice(["fern", "moss", "reed", "lily", "sage", "mint", "rose", "iris"], words)
    )


@pytest.mark.parametrize("linkage", ["third", "single", "average"])
def test_long_texts_are_grouped_by_their_shingles(linkage: str, tmp_path: Path) -> None:
    long = [article(0, 200), article(1, 200), article(0, 199)]
    around_the_limit = [article(2, 59), article(2, 61)]
    texts = ["Acme Trading Ltd", *long, *around_the_limit, "Trading Ltd, ACME", ""]
    expected = [0, 1, 2, 1, 4, 4, 0, 7]
    assert tc.groups(texts, 0.8, linkage=linkage).labels.tolist() == expected
    assert tc.groups(long, 0.8, linkage=linkage).labels.tolist() == [0, 1, 0]
    assert tc.groups(long, 0.8, linkage=linkage, terms="trigrams").labels.tolist() == [0, 0, 0]

    command = f"pairs a.txt --text --threshold 0.8 --groups --linkage {linkage} --report a.html"
    (tmp_path / "a.txt").write_text("\n".join(texts[:-1]))
    mixed = run(tmp_path, command)
    assert {row["row"]: row["group"] for row in mixed["results"]} == {0: 0, 6: 0, 1: 1, 3: 1, 4: 4, 5: 4}
    assert (mixed["metric"], mixed["long_text_metric"]) == ("cosine", "jaccard")

    (tmp_path / "a.txt").write_text("\n".join(long))
    only_long = run(tmp_path, command)
    assert (only_long["metric"], only_long["largest_group"]) == ("jaccard", 2)
