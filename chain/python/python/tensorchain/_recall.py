"""The arguments `recall` and `seed`, and what a result says about them."""

from __future__ import annotations

import numbers
from typing import Any, NamedTuple, TypeAlias

from ._inputs import integer

Report: TypeAlias = tuple[float, str | None]
"""The recall of a call, and the reason if it was exact."""


class Target(NamedTuple):
    recall: float
    seed: int


def recall_target(recall: Any, seed: Any) -> Target | None:
    """The checked arguments; None for an exact call."""
    seed = integer("seed", seed, 0, 2**64 - 1)
    if recall is None:
        return None
    if isinstance(recall, bool) or not isinstance(recall, numbers.Real):
        raise TypeError(f"recall: got {recall!r}, expected a number above 0 and at most 1")
    if not 0 < float(recall) <= 1:
        raise ValueError(f"recall: got {recall}, expected a number above 0 and at most 1")
    return Target(float(recall), seed)


def attach_report(result: Any, report: Report | None) -> None:
    """Sets `recall`, `exact` and `exact_reason`, if the call had a target."""
    if report is not None:
        result.recall, result.exact_reason = report
        result.exact = result.exact_reason is not None
