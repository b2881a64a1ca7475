"""A threshold that no pair can meet is refused."""

import numpy as np
import pytest

import tensorchain as tc

ROWS = np.array([[1, 0], [1, 0], [1, 1]], np.float32)


@pytest.mark.parametrize(
    ("metric", "threshold"),
    [("cosine", 80), ("cosine", 1.001), ("jaccard", 80), ("l2", -1), ("hamming", -1)],
)
def test_a_threshold_that_nothing_meets_is_refused(metric: str, threshold: float) -> None:
    calls = [
        lambda: tc.pairs(ROWS, threshold=threshold, metric=metric),
        lambda: tc.top_n(ROWS, ROWS, 2, threshold=threshold, metric=metric),
        lambda: tc.range_search(ROWS, ROWS, threshold, metric),
        lambda: tc.dedupe(ROWS, threshold, metric=metric),
        lambda: tc.groups(ROWS, threshold, metric=metric),
    ]
    if metric != "hamming":
        calls.append(lambda: tc.Index(2, sparse=True).range_search(ROWS, threshold, metric))
    for call in calls:
        with pytest.raises(ValueError, match=f"threshold: got {threshold}, but a"):
            call()


def test_a_percentage_is_refused_for_texts() -> None:
    for function in tc.dedupe, tc.match:
        with pytest.raises(ValueError, match="threshold: got 80, but a score"):
            function(["Acme", "Acme"], threshold=80)


def test_the_end_of_a_sweep_counts_as_one() -> None:
    last = np.arange(0.5, 1.01, 0.05)[-1]
    assert last > 1
    assert tc.dedupe(ROWS, last).removed.tolist() == [1]
