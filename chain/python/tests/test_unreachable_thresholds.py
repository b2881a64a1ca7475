"""A threshold that no pair can meet finds nothing, with a warning."""

import numpy as np
import pytest
import scipy.sparse

import tensorchain as tc

ROWS = np.array([[1, 0], [1, 0], [1, 1]], np.float32)
ABOVE_ONE = np.arange(0.5, 1.01, 0.05)[-1]
unreachable = pytest.mark.parametrize(
    ("metric", "threshold"),
    [("cosine", ABOVE_ONE), ("cosine", 80), ("jaccard", ABOVE_ONE), ("l2", -1), ("hamming", -1)],
)


@unreachable
def test_a_threshold_that_nothing_meets_finds_no_rows(metric: str, threshold: float) -> None:
    for rows in [ROWS] if metric == "hamming" else [ROWS, scipy.sparse.csr_array(ROWS)]:
        for function, others in (tc.pairs, ()), (tc.pairs, (rows,)), (tc.top_n, (rows, 2)):
            with pytest.warns(UserWarning, match="nothing is found") as caught:
                assert function(rows, *others, threshold=threshold, metric=metric).nnz == 0
            assert [warning.filename for warning in caught] == [__file__]
        with pytest.warns(UserWarning, match="nothing is found"):
            assert tc.range_search(rows, rows, threshold, metric)[0].tolist() == [0] * 4
        if metric != "hamming":
            index = tc.Index(2, sparse=rows is not ROWS or metric == "jaccard")
            index.add(rows)
            with pytest.warns(UserWarning, match="nothing is found"):
                assert index.range_search(rows, threshold, metric)[0].tolist() == [0] * 4


@unreachable
def test_a_threshold_that_nothing_meets_finds_no_duplicates(metric: str, threshold: float) -> None:
    with pytest.warns(UserWarning, match="nothing is found"):
        assert tc.dedupe(ROWS, threshold, metric=metric).keep.all()


def test_a_threshold_that_nothing_meets_finds_no_texts() -> None:
    texts = ["Acme", "Acme"]
    with pytest.warns(UserWarning, match="nothing is found"):
        assert tc.dedupe(texts, ABOVE_ONE).keep.all()
    for k in None, 1:
        with pytest.warns(UserWarning, match="nothing is found"):
            assert len(tc.match(texts, threshold=ABOVE_ONE, k=k).score) == 0
