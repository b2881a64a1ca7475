"""Short texts whose shingles have the same 32-bit column are no duplicates."""

from typing import Any

import pytest

import tensorchain as tc

FIRST = "item 59276"
SECOND = "item 100373"
TEXTS = [FIRST, FIRST, SECOND, SECOND]


@pytest.mark.parametrize(
    "options", [{}, {"chains": True}, {"nearest": True}, {"block": ["a"] * 4}, {"metric": "cosine"}, {"metric": "dot"}]
)
def test_dedupe_drops_only_true_copies(options: dict[str, Any]) -> None:
    found = tc.dedupe(TEXTS, 0.8, shingles=5, **options)
    assert found.removed.tolist() == [1, 3]
    assert found.kept.tolist() == [0, 2]


def test_match_pairs_only_true_copies() -> None:
    assert tc.match(TEXTS, shingles=5).right.tolist() == [1, 3]
    assert tc.match([FIRST], [SECOND], shingles=5).right.tolist() == []


def test_a_collision_does_not_displace_the_best_match() -> None:
    assert tc.match([SECOND], TEXTS, k=1, shingles=5).right.tolist() == [2]
