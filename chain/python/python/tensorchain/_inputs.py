"""Checks arguments, and converts whatever holds rows into the arrays that the kernels read."""

from __future__ import annotations

import contextlib
import decimal
import math
import numbers
import operator
import sys
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from typing import Any, NamedTuple, TypeAlias

import numpy as np
from numpy.typing import NDArray

from . import _arrow, _native
from ._dlpack import from_dlpack
from ._frames import Components, check_widened, column_names, components, is_sequence, read_each, read_once
from ._warn import warn

Matrix: TypeAlias = Any
"""Rows of real numbers: an array, nested lists, a table, a column of lists, or a SciPy matrix. An array is NumPy's, or
any object with DLPack. A table or column is pandas', or any object with Arrow's C interface, such as Polars' or the
result of a DuckDB query. `Int8Rows` count as the rows that they stand for."""
Csr: TypeAlias = tuple[NDArray[np.uintp], NDArray[np.uint32], NDArray[np.float32]]

MAX_SIZE = 2**32 - 1
MAX_ID = 2**63 - 1
DENSE_METRICS = ("cosine", "dot", "l2")
METRICS = (*DENSE_METRICS, "jaccard")
DISTANCES = ("l2", "hamming")
INT8_MODES = ("symmetric", "minmax")
_FLOAT32 = np.dtype(np.float32)
_NARROW = (np.dtype(np.float16), np.dtype(np.int8), np.dtype(np.uint8))
_DEQUANTIZED_BLOCK_VALUES = 2**16
_SUMMING_NOISE = 1e-12


class Int8Rows(NamedTuple):
    """Codes, and a scale and offset for each row."""

    codes: NDArray[np.int8]
    scales: NDArray[np.float32]
    offsets: NDArray[np.float32]
    mode: str


class Scales(NamedTuple):
    """What turns the codes of each row into values."""

    scales: NDArray[np.float32]
    offsets: NDArray[np.float32]
    symmetric: bool

    def apply(self, name: str, codes: NDArray[np.int8]) -> NDArray[np.float32]:
        """The values that the kernels see: computed in float64, and then rounded."""
        if not (np.isfinite(self.scales) & np.isfinite(self.offsets) & (self.scales >= 0)).all():
            raise ValueError(f"{name}: got a negative scale, NaN or infinity, expected finite scales and offsets")
        if self.symmetric and self.offsets.any():
            raise ValueError(f"{name}: got an offset, expected none in the mode 'symmetric'")

        values = np.empty(codes.shape, np.float32)
        limit = float(np.finfo(np.float32).max)
        scales = self.scales.astype(np.float64)[:, None]
        offsets = self.offsets.astype(np.float64)[:, None]
        may_overflow = (np.abs(offsets) + 255 * scales > limit).any()
        block_rows = _DEQUANTIZED_BLOCK_VALUES // max(codes.shape[1], 1) + 1
        for first in range(0, len(codes), block_rows):
            block = slice(first, first + block_rows)
            wide = codes[block].astype(np.float64)
            if not self.symmetric:
                wide += 128
            wide *= scales[block]
            wide += offsets[block]
            values[block] = wide.clip(-limit, limit) if may_overflow else wide
        return values


class Rows(NamedTuple):
    """A matrix for the native module, which checks that its values are finite."""

    name: str
    rows: int
    dim: int
    values: NDArray[Any] | Csr
    packed: bool = False
    """Whether each uint8 is eight bits."""
    scales: Scales | None = None
    """Set if the values are quantised codes."""
    given: NDArray[np.float64] | None = None
    """The values before they were rounded to float32, if distances may depend on them."""

    @property
    def is_sparse(self) -> bool:
        return isinstance(self.values, tuple)

    def to_sparse(self) -> Rows:
        if isinstance(self.values, tuple):
            return self

        dense = self.values if self.scales is None else self.scales.apply(self.name, self.values)
        stored = dense != 0
        indptr = np.zeros(self.rows + 1, np.uintp)
        indptr[1:] = stored.sum(axis=1).cumsum()
        indices = np.broadcast_to(np.arange(self.dim, dtype=np.uint32), stored.shape)[stored]
        return self._replace(
            values=(indptr, indices, dense[stored].astype(np.float32, copy=False)), scales=None, given=None
        )


def integer(name: str, value: Any, least: int, most: int = MAX_SIZE) -> int:
    if type(value) is int and least <= value <= most:
        return value
    if isinstance(value, bool) or not hasattr(value, "__index__"):
        raise TypeError(f"{name}: got {value!r}, expected an integer")
    number = operator.index(value)
    if not least <= number <= most:
        raise ValueError(f"{name}: got {number}, expected {least} to {most}")
    return number


def decimal_text(name: str, value: Any) -> str:
    """The number as it prints, so that 0.7 means seven tenths and not the float next to it."""
    if isinstance(value, bool) or not isinstance(value, (float, int, np.floating, np.integer, decimal.Decimal)):
        raise TypeError(f"{name}: got {value!r}, expected a number")
    if not isinstance(value, int) and not math.isfinite(value):
        raise ValueError(f"{name}: got {value}, expected a finite number")
    return str(value)


def choice(name: str, value: Any, allowed: tuple[str, ...]) -> str:
    if not isinstance(value, str) or value not in allowed:
        raise ValueError(f"{name}: got {value!r}, expected one of {', '.join(map(repr, allowed))}")
    return value


def refuse_given(reason: str, **arguments: object) -> None:
    """Refuses the first argument that is neither None nor False."""
    for name, value in arguments.items():
        if value is not None and value is not False:
            raise ValueError(f"{name}: got {value!r}, which {reason}")


def check_metric(metric: str, allowed: tuple[str, ...] = METRICS) -> str:
    """The metric by its own name."""
    if isinstance(metric, str) and metric in allowed:
        return metric
    return "l2" if isinstance(metric, str) and metric == "euclidean" else choice("metric", metric, allowed)


def threshold_text(threshold: Any, metric: str) -> str:
    """Refuses a threshold that no pair can meet, such as a cosine of 80 that was meant as a percentage."""
    text = decimal_text("threshold", threshold)
    if metric in DISTANCES and threshold < 0:
        raise ValueError(f"threshold: got {text}, but a distance is at least 0")
    if metric in ("cosine", "jaccard") and threshold > 1:
        # A sweep such as numpy.arange(0.5, 1.01, 0.05) ends just above 1.
        if threshold < 1 + _SUMMING_NOISE:
            return "1"
        raise ValueError(f"threshold: got {text}, but a score of the metric {metric!r} is at most 1")
    return text


def as_elements(name: str, data: Any) -> Any:
    """Something that NumPy converts, for an argument with one number in each row."""
    data = read_once(name, data)
    if not isinstance(data, _arrow.Table):
        return data
    array = _arrow.to_numpy(data)
    return array[:, 0] if data.kinds == ["number"] else array


def as_ids(name: str, ids: Any) -> NDArray[np.uint64]:
    if (plain := _native.plain_ids(ids)) is not None:
        return plain
    array = np.atleast_1d(list(ids) if isinstance(ids, AbstractSet) else as_elements(name, ids))
    if array.ndim != 1:
        raise ValueError(f"{name}: got shape {array.shape}, expected one dimension")
    if array.size and array.dtype.kind not in "iu":
        hint = "; select the ids with the mask first" if array.dtype.kind == "b" else ""
        raise TypeError(f"{name}: got dtype {array.dtype}, expected integers from 0 to {MAX_ID}{hint}")
    converted = array.astype(np.uint64)
    if array.size and converted.item(converted.argmax()) > MAX_ID:
        row = (converted > np.uint64(MAX_ID)).argmax()
        raise ValueError(f"{name}: row {row}: got {array[row]}, expected 0 to {MAX_ID}")
    return converted


def is_sparse(data: Matrix) -> bool:
    sparse = None if type(data) is np.ndarray else sys.modules.get("scipy.sparse")
    return sparse is not None and bool(sparse.issparse(data))


def codes_and_scales(quantized: Int8Rows) -> tuple[NDArray[np.int8], Scales]:
    """Contiguous arrays whose types and shapes are checked."""
    symmetric = choice("mode", quantized.mode, INT8_MODES) == "symmetric"
    codes = np.ascontiguousarray(from_dlpack("codes", quantized.codes))
    if codes.dtype != np.int8 or codes.ndim != 2:
        raise TypeError(f"codes: got {codes.dtype} of shape {codes.shape}, expected a matrix of int8")

    scales = np.require(from_dlpack("scales", quantized.scales), np.float32, ["C", "A"])
    offsets = np.require(from_dlpack("offsets", quantized.offsets), np.float32, ["C", "A"])
    if not scales.shape == offsets.shape == (len(codes),):
        raise ValueError(f"scales and offsets: got shapes {scales.shape} and {offsets.shape}, expected ({len(codes)},)")
    return codes, Scales(scales, offsets, symmetric)


def as_rows(name: str, data: Matrix, *, narrow: bool = False, vector: bool = False, wide: bool = False) -> Rows:
    """Dense or sparse rows, as given.

    `narrow` keeps float16, int8, uint8 and quantised codes, and `vector` takes a 1-D input as one row. `wide` keeps the
    digits that float32 lacks, on which Euclidean distances may depend.
    """
    if is_sparse(data):
        return _sparse_rows(name, data, vector, wide)
    if narrow and isinstance(data, Int8Rows):
        codes, scales = codes_and_scales(data)
        _check_shape(name, codes.shape)
        return Rows(name, len(codes), codes.shape[1], codes, scales=scales)

    numbers = as_numbers(name, data, vector=vector)
    array = _rounded(name, numbers, narrow)
    given = _given_values(name, numbers, array) if wide else None
    return Rows(name, len(array), array.shape[1], array, given=given)


def for_storage(rows: Rows, names: Sequence[str] = ()) -> Rows:
    """Wide rows without their given values. Refuses those for which the rounded ones cannot stand."""
    if rows.given is None:
        return rows
    _refuse_loss(rows.name, _native.rounding_loss(rows), names if len(names) == rows.dim else ())
    return rows._replace(given=None)


def as_dense(name: str, data: Matrix, *, narrow: bool = False, vector: bool = False, wide: bool = False) -> Rows:
    rows = as_rows(name, data, narrow=narrow, vector=vector, wide=wide)
    if rows.is_sparse:
        raise TypeError(f"{name}: got a sparse matrix, expected dense rows; convert it with .toarray()")
    return rows


def warn_if_packed(name: str, data: Matrix, metric: str) -> None:
    """Counts seldom use the highest bit of a byte, and packed bits do."""
    if metric != "jaccard":
        return
    data = from_dlpack(name, data)
    if isinstance(data, np.ndarray) and data.dtype == np.uint8 and (data[:64] >= 128).any():
        warn(f"{name}: each byte counts as one element; if it holds eight bits, pass packed=True")


def read_sides(
    first: tuple[str, Matrix], second: tuple[str, Matrix] | None
) -> tuple[tuple[str, Matrix], tuple[str, Matrix] | None]:
    """Reads named arguments once, even if both are the same stream, and gives the second the columns of the first."""
    name, data = first
    if second is None:
        return (name, components(name, data)), None

    data, other = read_each(**dict([first, second]))
    chosen = components(name, data)
    return (name, chosen), (second[0], chosen if other is data else components(second[0], other, column_names(chosen)))


def comparable(
    first: tuple[str, Matrix], second: tuple[str, Matrix] | None, metric: str, *, vector: bool = False
) -> tuple[Rows, Rows]:
    """Two named arguments, or one twice, in one layout: sparse if either is, or if the metric needs it."""
    first, second = read_sides(first, second)
    wide = metric == "l2"
    left = as_rows(*first, narrow=True, wide=wide)
    warn_if_packed(*first, metric)
    if second is None:
        left = left.to_sparse() if metric == "jaccard" else left
        return left, left
    right = as_rows(*second, narrow=True, vector=vector, wide=wide)
    if left.dim != right.dim:
        raise ValueError(f"{right.name}: got {right.dim} columns, expected {left.dim} as in {left.name}")
    if metric == "jaccard" or left.is_sparse or right.is_sparse:
        return for_storage(left).to_sparse(), for_storage(right).to_sparse()
    return left, right


def as_numbers(name: str, data: Matrix, *, vector: bool = False) -> NDArray[Any]:
    """A matrix of real numbers or Booleans, in their own type."""
    array = data if type(data) is np.ndarray else _to_numpy(name, data)
    if array.dtype.kind == "O":
        array = _from_objects(name, array)
    if array.dtype.kind not in "fiub":
        array = _from_other_dtype(name, array)
    if array.ndim == 1 and vector:
        array = array[None]
    _check_shape(name, array.shape)
    return array


def as_array(name: str, data: Matrix, *, narrow: bool = False, vector: bool = False) -> NDArray[Any]:
    """An aligned, C-ordered float32 matrix. An input that is one already is not copied."""
    return _rounded(name, as_numbers(name, data, vector=vector), narrow)


def _rounded(name: str, array: NDArray[Any], narrow: bool) -> NDArray[Any]:
    if array.dtype == _FLOAT32 or (narrow and array.dtype in _NARROW):
        flags = array.flags
        return array if flags.c_contiguous and flags.aligned else array.copy(order="C")
    try:
        with np.errstate(over="raise", under="ignore"):
            return array.astype(np.float32, order="C")
    except FloatingPointError:
        row, column = np.argwhere(np.abs(array) > np.finfo(np.float32).max)[0]
        raise _out_of_range(name, row, column, array[row, column]) from None


def _given_values(name: str, array: NDArray[Any], rounded: NDArray[Any]) -> NDArray[np.float64] | None:
    """The matrix as float64, unless float32 holds it or it is one of embeddings."""
    if array.dtype.itemsize < 4 or array.dtype == _FLOAT32 or not len(array):
        return None
    if array.dtype.kind != "f" or array.shape[1] >= _native.EMBEDDING_COLUMNS:
        largest = float(max(rounded.max(), -rounded.min()))
        head = np.require(array[: _native.HEAD_ROWS], np.float64, ["C", "A"])
        if (array.dtype.kind != "f" and largest < 2**24) or _native.are_embeddings(head, largest):
            return None

    given: NDArray[np.float64] = array.astype(np.float64, order="C", copy=not array.flags.aligned)
    if array.dtype.kind != "f" and largest >= 2**53:
        check_widened(name, array, given)
    return given


def _refuse_loss(name: str, loss: tuple[int, str] | None, names: Sequence[str] = ()) -> None:
    if loss is not None:
        column, reason = loss
        label = repr(names[column]) if names else column
        raise ValueError(f"{name}: column {label}: {reason}; .astype('float32') accepts the rounding")


def unmasked(name: str, data: Any) -> NDArray[Any]:
    """As `np.asarray`, which would expose the values under a mask. They become NaN, so that they are refused."""
    masked = sys.modules.get("numpy.ma")
    if masked is not None and masked.is_masked(data):
        return np.where(data.mask, np.nan, data.data)
    return np.asarray(as_elements(name, data))


def scipy_sparse(caller: str) -> Any:
    try:
        import scipy.sparse
    except ImportError as error:
        raise ImportError(f"{caller} returns a SciPy sparse array; install SciPy with `pip install scipy`") from error
    return scipy.sparse


def _check_shape(name: str, shape: tuple[int, ...]) -> None:
    if len(shape) != 2:
        hint = "; for a single row use .reshape(1, -1)" if len(shape) == 1 and shape[0] else ""
        raise ValueError(f"{name}: got shape {shape}, expected two dimensions (rows, columns){hint}")
    if not 0 < shape[1] <= MAX_SIZE or shape[0] > MAX_SIZE:
        raise ValueError(f"{name}: got shape {shape}, expected 1 to {MAX_SIZE} columns and at most as many rows")


def _out_of_range(name: str, row: int, column: int, value: Any) -> ValueError:
    return ValueError(f"{name}: row {row}, column {column}: got {value}, expected a number in the range of float32")


def _to_numpy(name: str, data: Matrix) -> NDArray[Any]:
    if isinstance(data, Int8Rows):
        codes, scales = codes_and_scales(data)
        return scales.apply(name, codes)
    data = components(name, data)
    if isinstance(data, Components):
        return data.values
    if isinstance(data, (list, tuple)) and data and hasattr(type(data[0]), "__dlpack__"):
        data = [from_dlpack(name, row) for row in data]
    try:
        return unmasked(name, data)
    except ValueError:
        if not isinstance(data, (list, tuple)):
            raise
        return _stack(name, data)


def _stack(name: str, rows: Any) -> NDArray[Any]:
    """Joins rows that are separate objects, and names the first one that does not fit."""
    with contextlib.suppress(ValueError):
        if (stacked := np.array(list(rows))).ndim > 1:
            return stacked

    dim = None
    for number, row in enumerate(rows):
        if not is_sequence(row):
            raise ValueError(f"{name}: row {number}: got {row!r}, expected a sequence of numbers")
        dim = len(row) if dim is None else dim
        if len(row) != dim:
            raise ValueError(f"{name}: row {number}: got {len(row)} values, expected {dim} as in row 0")
    try:
        return np.array(list(rows))
    except ValueError:
        return np.array([np.fromiter(row, object) for row in rows])


def _from_objects(name: str, array: NDArray[Any]) -> NDArray[Any]:
    if array.ndim == 0:
        raise TypeError(f"{name}: got {type(array.item()).__name__}, expected an array, list, frame or sparse matrix")
    if array.ndim == 1 and any(map(is_sequence, array)):
        array = _stack(name, array)
        if array.dtype.kind != "O":
            return array
    real = (numbers.Real, decimal.Decimal, np.bool_)
    # There are few distinct types, and testing each value against them would be slow.
    refused = {kind for kind in set(map(type, array.flat)) if not issubclass(kind, real)}
    if refused:
        position, value = next(item for item in enumerate(array.flat) if type(item[1]) in refused)
        row, column = divmod(position, array.shape[-1])
        if isinstance(value, dict):
            raise TypeError(
                f"{name}: row {position}: got a record with the fields {list(value)!s:.100}, expected a real number; "
                "pass the column that holds the vectors"
            )
        error = ValueError if value is None or type(value).__name__ == "NAType" else TypeError
        raise error(f"{name}: row {row}, column {column}: got {value!r:.60}, expected a real number")
    try:
        return array.astype(np.float64)
    except OverflowError:
        position = next(at for at, value in enumerate(array.flat) if abs(value) > sys.float_info.max)
        row, column = divmod(position, array.shape[-1])
        raise _out_of_range(name, row, column, "a huge integer") from None


def _from_other_dtype(name: str, array: NDArray[Any]) -> NDArray[np.float32]:
    """Takes real types that other packages add to NumPy, such as bfloat16."""
    if not np.can_cast(array.dtype, np.float32):
        raise TypeError(f"{name}: got dtype {array.dtype}, expected real numbers")
    return array.astype(np.float32)


def _sparse_rows(name: str, matrix: Any, vector: bool, wide: bool) -> Rows:
    if matrix.dtype.kind not in "fiub":
        raise TypeError(f"{name}: got dtype {matrix.dtype}, expected real numbers")
    if matrix.ndim == 1 and vector:
        matrix = matrix.reshape(1, -1)
    _check_shape(name, matrix.shape)
    csr = matrix.tocsr()
    data = csr.data[: csr.nnz]
    try:
        with np.errstate(over="raise", under="ignore"):
            values = np.require(data, np.float32, ["C", "A"])
    except FloatingPointError:
        at = (np.abs(data) > np.finfo(np.float32).max).argmax()
        raise _out_of_range(name, np.searchsorted(csr.indptr, at, "right") - 1, csr.indices[at], data[at]) from None
    # The structure is always copied: the kernels rely on it once it is checked, whatever other threads do.
    arrays = csr.indptr.astype(np.uintp), csr.indices[: csr.nnz].astype(np.uint32), values
    if wide and data.dtype != _FLOAT32:
        _refuse_loss(name, _native.rounding_loss_of_entries(arrays[1], np.require(data, np.float64, ["C", "A"])))
    return Rows(name, csr.shape[0], csr.shape[1], arrays)
