"""Calls that cross to the native module as the JSON of the HTTP API, and their results."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

import numpy as np

from ._transaction import Receipt

if TYPE_CHECKING:
    from collections.abc import Mapping

    from numpy.typing import NDArray

    from . import _native


class Addition(NamedTuple):
    """A result of `Ledger.add`.

    Attributes:
        receipt: The block.
        outcome: "applied", "deduplicated", or the closest relation to a concurrent addition, such as "orthogonal".
        applied: False if it was left out as a duplicate.
        concurrent: The number of additions to the key since the begin height.
        rounded: Whether the stored vector differs from the exact sum.
    """

    receipt: Receipt
    outcome: str
    applied: bool
    concurrent: int
    rounded: bool


class Rule(NamedTuple):
    """A constraint on writes to keys with `prefix`. A `shape` is, for example, {"type": "max_norm", "limit": 2}."""

    name: str
    shape: Mapping[str, Any]
    prefix: str = ""
    subject: Literal["vector", "step", "delta"] = "vector"


class Violation(NamedTuple):
    """A committed write that breaks a rule, and by how much, if that can be measured."""

    height: int
    rule: str
    key: str
    margin: float | None


class RuleCheck(NamedTuple):
    """A result of `Ledger.check_rules`: of `transactions`, `refused` break a rule. `violations` has the first."""

    transactions: int
    refused: int
    violations: list[Violation]


class Codebook(NamedTuple):
    """The installed codebook. `counts` says how many vectors of the history are nearest to each centroid."""

    epoch: int
    metric: str
    centroids: NDArray[np.float32]
    counts: list[int]
    mean_error: float | None


def request(store: _native.Store, name: str, arguments: object = None) -> Any:
    return json.loads(store.request(json.dumps({name: arguments}, allow_nan=False, default=_plain)))


def check_json(name: str, value: object) -> None:
    """Raises an error that names the innermost part of `value` that a request cannot carry."""
    try:
        _ENCODER.encode(value).encode("utf-16", "surrogatepass").decode("utf-16")
    except (TypeError, ValueError) as error:
        fields = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
        # The limit ends the descent into a value that contains itself.
        for key, field in fields if len(name) < 500 else ():
            check_json(f"{name}[{key!r}]", field)
        cause = f"got {value}, expected a finite number" if isinstance(value, (float, np.floating)) else error
        cause = "got a lone surrogate, which is not valid Unicode" if isinstance(error, UnicodeError) else cause
        raise (TypeError if isinstance(error, TypeError) else ValueError)(f"{name}: {cause}") from None


def receipt(response: Mapping[str, Any]) -> Receipt:
    return Receipt(response["height"], response["hash"], response.get("shard"))


def _plain(value: object) -> object:
    if isinstance(value, (np.ndarray, np.generic)):
        return value.tolist()
    raise TypeError(f"got {type(value).__name__}, expected a value that JSON can hold")


_ENCODER = json.JSONEncoder(ensure_ascii=False, allow_nan=False, default=_plain)
