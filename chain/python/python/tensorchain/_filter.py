"""The ids that a search of an index is restricted to."""

from __future__ import annotations

import numbers
from collections.abc import Set as AbstractSet
from typing import Any, TypeAlias

import numpy as np
from numpy.typing import ArrayLike, NDArray

from . import _native
from ._inputs import MAX_ID, as_ids

Ids: TypeAlias = ArrayLike | AbstractSet[int]
# Some ids, and whether they are the excluded ones.
_Listed: TypeAlias = tuple[NDArray[np.uint64], bool]


class IdFilter:
    """A filter that is built once, and passed as ``filter=`` to many searches of an `Index`.

    A search with `only` or `exclude` looks each id up again. This filter remembers which rows pass. It stays right when
    the index changes, and can serve several indexes and threads.

    Args:
        only: The ids that pass; by default all.
        exclude: Ids that do not pass.

    >>> import tensorchain as tc
    >>> index = tc.Index(1)
    >>> _ = index.add([[1], [2], [3]], ids=[10, 20, 30])
    >>> unseen = tc.IdFilter(exclude=[10, 20])
    >>> index.search([0], k=1, metric="l2", filter=unseen)[0].tolist(), 10 in unseen
    ([[30]], False)
    """

    def __init__(self, only: Ids | None = None, *, exclude: Ids | None = None) -> None:
        self._listed = _listed(only, exclude)
        self._filter = _native.IdFilter(*self._listed)

    def __contains__(self, id: object) -> bool:
        return isinstance(id, numbers.Integral) and 0 <= int(id) <= MAX_ID and self._filter.allows(int(id))

    def __repr__(self) -> str:
        ids, excludes = self._listed
        return f"<tensorchain.IdFilter that {'excludes' if excludes else 'passes'} {len(np.unique(ids))} ids>"

    def __getstate__(self) -> dict[str, Any]:
        return {"ids": self._listed[0], "excludes": self._listed[1]}

    def __setstate__(self, state: dict[str, Any]) -> None:
        self._listed = (state["ids"], state["excludes"])
        self._filter = _native.IdFilter(*self._listed)


def among(only: Ids | None, exclude: Ids | None, filter: IdFilter | None) -> _native.IdFilter | _Listed | None:
    """The three arguments of a search, as the native module takes them."""
    if only is None and exclude is None:
        if filter is None:
            return None
        if not isinstance(filter, IdFilter):
            raise TypeError(f"filter: got {type(filter).__name__}, expected an IdFilter; pass ids as only= or exclude=")
        return filter._filter
    if filter is not None:
        raise ValueError("filter: cannot be combined with only or exclude; build one IdFilter from both")
    return _listed(only, exclude)


def _listed(only: Ids | None, exclude: Ids | None) -> _Listed:
    if only is None:
        return as_ids("exclude", [] if exclude is None else exclude), True
    ids = as_ids("only", only)
    return (ids if exclude is None else np.setdiff1d(ids, as_ids("exclude", exclude))), False
