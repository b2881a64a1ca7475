"""Transactions, and the checks on what is written to a ledger."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

import numpy as np

from . import _native
from ._frames import column_names
from ._inputs import Matrix, Rows, for_storage, unmasked
from ._warn import warn

if TYPE_CHECKING:
    from numpy.typing import ArrayLike, NDArray
    from typing_extensions import Self

MAX_KEY_BYTES = 4096
MAX_COMPONENT = 32639 << 16  # the limit of the 16-bit fixed point


class Receipt(NamedTuple):
    """The block that holds a commit. `shard` is None unless the cluster has shards."""

    height: int
    hash: str
    shard: int | None


def as_key(key: object) -> str:
    if not isinstance(key, str):
        raise TypeError(f"key: got {type(key).__name__}, expected str")
    if not 1 <= len(key.encode()) <= MAX_KEY_BYTES:
        raise ValueError(f"key: got {len(key.encode())} bytes, expected 1 to {MAX_KEY_BYTES}")
    return key


def as_value(value: object) -> bytes:
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise TypeError(f"value: got {type(value).__name__}, expected bytes or str; for a vector, use put_vector")


def as_vector(vector: ArrayLike, dim: int, owner: str = "ledger") -> NDArray[np.float32]:
    """Returns a float32 copy, so that the caller may reuse its array before the commit."""
    array = unmasked("vector", vector)
    if array.dtype.kind not in "biuf":
        raise TypeError(f"vector: got dtype {array.dtype}, expected real numbers")
    # A model gives a matrix of one row for one text.
    array = array[0] if array.shape == (1, dim) else array
    if array.shape != (dim,):
        raise ValueError(f"vector: got shape {array.shape}, expected ({dim},), the {owner}'s dimension")
    with np.errstate(over="ignore"):
        copy = array.astype(np.float32)
    if not (fits := np.abs(copy) <= MAX_COMPONENT).all():
        index = int(fits.argmin())
        raise ValueError(
            f"vector: component {index}: got {array[index]}, expected a magnitude up to {MAX_COMPONENT:.2g}"
        )
    return copy


def check_storable(vectors: Matrix, matrix: Rows) -> None:
    """Refuses rows whose small components would be lost, in 16-bit fixed point or in float32. `matrix` is made from `vectors`."""
    columns = column_names(vectors)
    if fault := _native.storage_fault(matrix, columns if len(columns) == matrix.dim else []):
        raise ValueError(f"vectors: {fault}")
    for_storage(matrix, columns)


class Transaction:
    """Reads one state of a ledger, and commits its writes atomically. See `Ledger.transaction`.

    Attributes:
        receipt: The commit's block. None before the commit, and if nothing was written.
    """

    def __init__(self, store: _native.Store, dim: int) -> None:
        self.receipt: Receipt | None = None
        self._store, self._dim = store, dim
        self._begin = store.begin()
        self._reads: set[str] = set()
        self._writes: dict[str, bytes | NDArray[np.float32] | None] = {}
        self._additions: dict[str, list[NDArray[np.float32]]] = {}
        self._delta: NDArray[np.float32] | None = None
        self._is_open = True

    def get(self, key: str) -> bytes | None:
        """Returns the transaction's own write to `key`, or else the value when it began."""
        self._check_open()
        if as_key(key) in self._additions:
            raise ValueError(f"key {key!r} has an addition, whose sum is known only after the commit")
        if key in self._writes:
            own = self._writes[key]
            return _native.encode_vector(own) if isinstance(own, np.ndarray) else own
        self._reads.add(key)
        return self._store.get(key, None, self._begin)

    def get_vector(self, key: str) -> NDArray[np.float32] | None:
        """Like `get`, for a key that holds a vector."""
        value = self.get(key)
        if value is None:
            return None
        vector = _native.decode_vector(value, self._dim)
        if vector is None:
            raise ValueError(f"key {key!r} holds a value that is not a vector")
        return vector

    def put(self, key: str, value: bytes | str) -> None:
        """Writes a value. A str is stored as UTF-8."""
        self._check_open()
        self._write(key, as_value(value))

    def put_vector(self, key: str, vector: ArrayLike) -> None:
        """Writes a vector of the ledger's dimension."""
        self._check_open()
        self._write(key, as_vector(vector, self._dim))

    def add(self, key: str, vector: ArrayLike) -> None:
        """Adds a vector to the one that `key` holds. It can merge with concurrent additions: see `Ledger.add`."""
        self._check_open()
        addition = as_vector(vector, self._dim)
        self._additions.setdefault(as_key(key), []).append(addition)

    def delete(self, key: str) -> None:
        """Removes a key, if it exists."""
        self._check_open()
        self._write(key, None)

    def set_delta(self, delta: ArrayLike) -> None:
        """Describes the change by a vector. Concurrent transactions with similar or opposite deltas conflict."""
        self._check_open()
        self._delta = as_vector(delta, self._dim)
        if warning := self._store.warning_for_delta(int(np.count_nonzero(self._delta))):
            warn(f'{warning}: Ledger(path, dim={self._dim}, preset="dense")')

    def commit(self) -> Receipt | None:
        """Ends the transaction and applies its writes. Returns None if there are none.

        Raises:
            ConflictError: A concurrent commit wrote a key that this one read or writes, or has a conflicting delta.
        """
        self._check_open()
        self._is_open = False
        if self._writes or self._additions:
            reads, writes = list(self._reads), list(self._writes.items())
            additions = [(key, vector) for key, vectors in self._additions.items() for vector in vectors]
            self.receipt = Receipt(*self._store.commit(self._begin, reads, writes, additions, self._delta))
        return self.receipt

    def rollback(self) -> None:
        """Ends the transaction and discards its writes. Does nothing if it has ended."""
        self._is_open = False

    def __enter__(self) -> Self:
        self._check_open()
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        if error_type is None and self._is_open:
            self.commit()
        self.rollback()

    def _state_of(self, key: str) -> str | None:
        """The state in which `get` reads a key, as `at` takes it. None if the transaction has written the key."""
        return None if key in self._writes else self._begin.at()

    def _write(self, key: str, value: bytes | NDArray[np.float32] | None) -> None:
        self._writes[as_key(key)] = value
        self._additions.pop(key, None)

    def _check_open(self) -> None:
        if not self._is_open:
            raise ValueError("the transaction has ended: begin another with Ledger.transaction()")
