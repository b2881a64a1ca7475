"""Rows by id, for repeated search."""

from __future__ import annotations

import functools
import numbers
import os
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Concatenate, NamedTuple, ParamSpec, TypeVar, overload

import numpy as np
from numpy.typing import ArrayLike, DTypeLike, NDArray

from . import _native
from ._bits import as_bits, check_any_metric
from ._dlpack import from_dlpack
from ._engine import engine
from ._filter import IdFilter, Ids, among
from ._frames import column_names, components
from ._inputs import (
    MAX_ID,
    Matrix,
    Rows,
    as_dense,
    as_ids,
    as_rows,
    check_metric,
    choice,
    for_storage,
    integer,
    scipy_sparse,
    threshold_text,
)
from ._mapped_index import MappedFile, open_mapped
from ._names import Names, as_names
from ._progress import Progress, reporting
from ._search import ApproximateNeighbors, Lists, Neighbors, padded
from ._warn import warn

_DTYPES = ("float32", "float16", "int8", "uint8")
_NO_NAMES = "this index has no names; `add(..., names=...)` and `index build --id-column` store them"

_Arguments = ParamSpec("_Arguments")
_Result = TypeVar("_Result")


class Training(NamedTuple):
    """The lists or the graph of a trained `Index`."""

    metric: str
    lists: int
    """0 for a graph."""
    queries: int
    """The number of queries on which recall was measured."""
    max_k: int
    """The greatest `k` for which it was."""

    @property
    def method(self) -> str:
        """``lists`` or ``graph``."""
        return "lists" if self.lists else "graph"


def _repairing(
    method: Callable[Concatenate[Index, _Arguments], _Result],
) -> Callable[Concatenate[Index, _Arguments], _Result]:
    """Writes the codes or the nodes of a mapped index again if the method meets damage in them, and then repeats it."""

    @functools.wraps(method)
    def call(index: Index, /, *args: _Arguments.args, **kwargs: _Arguments.kwargs) -> _Result:
        try:
            return method(index, *args, **kwargs)
        except _native.DamagedCodesError as error:
            if index._file is None or not index._file.is_in_place():
                raise
            warn(f"the codes or nodes of {index._file.path} are damaged, and are written again")
            repaired, file = open_mapped(index._file.path, has_damaged_codes=True)
            if file != index._file:
                raise error from None
            index._index = repaired
        return method(index, *args, **kwargs)

    return call


class Index:
    """An exact index that owns a copy of its rows, as numbers or as bits, each under an id from 0 to 2**63 - 1.

    Repeated searches are faster than with `search`, because the rows are checked and packed once. A change succeeds
    completely or not at all. Threads can share an index, and it can be pickled. Tables are matched by name with the
    first table that was added, or with the one that ``index build`` read. Files and pickles keep these names.

    Args:
        dim: Columns of each row; with `packed`, its bytes.
        dtype: How dense rows are kept: ``float32`` (the default), ``float16``, ``int8`` or ``uint8``. Values are rounded
            to float16, and an integer type refuses those that it cannot hold. Scores are exact for the stored values,
            and queries are not rounded.
        sparse: Stores only values that are not zero, and allows the metric ``jaccard``.
        packed: The rows are uint8 with eight bits each, as `numpy.packbits` gives them: fingerprints, hashes or binary
            embeddings. Each search must then name the metric ``hamming`` or ``jaccard`` (Tanimoto). An int8 counts as
            such a byte minus 128, as in signed binary embeddings; pass ``rows.view(np.uint8)`` if it is the bits.

    >>> import tensorchain as tc
    >>> index = tc.Index(2)
    >>> index.add([[1, 0], [0, 1], [3, 4]], ids=[10, 20, 30]).tolist()
    [10, 20, 30]
    >>> index.search([0, 2], k=1)[0].tolist()
    [[20]]
    >>> index.search([0, 2], k=1, only=[10, 30])[0].tolist()
    [[30]]
    >>> index.remove([20, 99]), len(index), 20 in index
    (1, 2, False)

    >>> import numpy as np
    >>> bits = tc.Index(1, packed=True)
    >>> _ = bits.add(np.uint8([[0b1111], [0b0110]]))
    >>> [array.tolist() for array in bits.search(np.uint8([0b0010]), 2, "jaccard")]
    [[[1, 0]], [[0.5, 0.25]]]
    """

    _columns: Sequence[str] = ()
    _file: MappedFile | None = None

    def __init__(self, dim: int, *, dtype: DTypeLike | None = None, sparse: bool = False, packed: bool = False) -> None:
        name = _dtype_name(dtype, sparse=bool(sparse), packed=bool(packed))
        self._index = _native.Index(integer("dim", dim, 1), bool(sparse), bool(packed), name, 0)

    @classmethod
    def open(cls, path: str | os.PathLike[str], *, mapped: bool = False) -> Index:
        """Reads a saved index into memory and verifies it. Changes stay in memory until `save`.

        Args:
            path: A file of `save` or of ``index build``.
            mapped: Maps dense rows with their lists or graph instead, so that the index opens at once, may exceed
                memory, and is shared by all processes that open it. The answers are the same. Each part is verified
                when a search reaches it, and everything before `add`, `train` or `save`; damage raises ValueError. The
                second file of `save` is written again if it is missing, outdated or damaged. Until it is changed, such
                an index pickles as its path. Replace its file only by a rename, as `save` does: once that has been
                overwritten in place, as by ``cp``, calls raise OSError, and one that is running can kill the process.
        """
        index = cls.__new__(cls)
        path = os.fspath(path)
        if mapped:
            index._index, index._file = open_mapped(path)
        else:
            index._index = _native.Index.load(path, 0, False)
        index._columns = index._index.columns()
        if index.training and index.training.lists and _native.Index.has_outdated_codes(path):
            warn(f"{path}.codes has an earlier format, so the first searches are slower; save the index to rewrite it")
        return index

    @_repairing
    def save(self, path: str | os.PathLike[str]) -> None:
        """Writes the index to one file, atomically. Rust reads it too, and ``tensorchain search`` a dense one.

        An index with lists also writes ``path + ".codes"``, which spares `open` the preparation. One with a graph
        writes ``path + ".nodes"``, for ``mapped=True``. Both can be deleted.

        Neither the names nor the codes of removed rows are saved, so a graph that has lost rows is saved as `refresh`
        would leave it.

        Raises:
            FileExistsError: `path` is a file of another kind.
        """
        if reason := self._index.save(engine(None, "cpu"), os.fspath(path), True):
            warn(f"the index is saved without its second file, so it opens more slowly: {reason}")

    @_repairing
    def prepare(
        self, metric: str = "cosine", *, threads: int | None = None, device: str = "auto", progress: Progress = False
    ) -> None:
        """Makes later searches by `metric` faster, and changes none of their results.

        It takes as long as several thousand queries, and an index does it by itself once its searches would have repaid
        that. Rows that cannot gain, such as random ones, stay as they are.
        """
        with reporting(progress, "prepare") as report:
            self._index.prepare(engine(threads, device, report), check_metric(metric, ("cosine", "dot", "l2")))

    @_repairing
    def train(
        self,
        metric: str = "cosine",
        *,
        method: str = "lists",
        lists: int | None = None,
        queries: Matrix | None = None,
        max_k: int = 100,
        seed: int = 42,
        refresh_every: int | None = None,
        fast_build: bool = True,
        threads: int | None = None,
        device: str = "auto",
        progress: Progress = False,
    ) -> None:
        """Builds k-means lists or a graph for ``search(..., recall=...)``, and measures their recall.

        The same ids, rows and arguments give the same answers on every machine. Rows that are added later join the
        nearest list, or are searched exactly beside the graph until a `refresh`. Other threads can search and change
        the index meanwhile.

        Args:
            metric: ``cosine`` or ``l2``; for a graph also ``dot``.
            method: ``lists`` are quick to train, and speed up exact search too. A ``graph`` searches many times faster,
                takes longer to build, and needs about two bytes of memory a component.
            lists: By default twice the square root of the number of rows.
            queries: Like those to come; recall is measured on them. By default 1,000 of the rows.
            max_k: The greatest `k` for which recall is measured. A search for more neighbours is exact.
            seed: Chooses the sample and the first centroids, or the order in which rows join the graph.
            refresh_every: The `add`, `upsert` or `remove` that brings the changed rows to this number calls `refresh`.
                The index then keeps `queries`, to measure on them again.
            fast_build: If false, a graph is built in less memory, and takes two to four times as long.
            threads: As in `search`.
            device: As in `search`. A GPU assigns rows to the lists; a graph is built on the CPU.
            progress: As in `search`.

        >>> import tensorchain as tc
        >>> index = tc.Index(2)
        >>> _ = index.add([[x, y] for y in range(40) for x in range(50)])
        >>> index.train("l2")
        >>> found = index.search([7.1, 3], k=1, metric="l2", recall=0.95)
        >>> found[0].tolist(), found.recall >= 0.95, found.exact
        ([[157]], True, False)
        """
        if self.packed or self.sparse:  # before the metric, which may well be right for such rows
            raise ValueError("a packed or sparse index cannot be prepared or trained, and its search is always exact")
        is_graph = choice("method", method, ("lists", "graph")) == "graph"
        settings: dict[str, object] = {
            "metric": check_metric(metric, ("cosine", "dot", "l2")),
            "is_graph": is_graph,
            "lists": None if lists is None else integer("lists", lists, 1),
            "seed": integer("seed", seed, 0, 2**64 - 1),
            "max_k": integer("max_k", max_k, 1),
            "refresh_every": None if refresh_every is None else integer("refresh_every", refresh_every, 1, 2**31 - 1),
            "fast_build": bool(fast_build),
        }
        rows = None if queries is None else self._rows("queries", queries)
        with reporting(progress, "train") as report:
            self._index.train(engine(threads, device, report), settings, rows)
        self._file = None
        if warning := self._index.training_warning():
            warn(warning)

    @_repairing
    def refresh(self, *, queries: Matrix | None = None, threads: int | None = None, progress: Progress = False) -> None:
        """Brings a trained index up to date with its rows, in less time than `train` unless about half have changed.

        A graph links the rows that were added or replaced, closes the gaps of removed ones, and erases their codes. Its
        recall is measured again once a tenth of the rows has changed, and for ``dot`` always. Lists keep their
        centroids, and their recall is measured again. Other threads can search and change the index meanwhile. A
        refresh that fails changes nothing.

        Args:
            queries: As in `train`. With them, the recall is measured in any case.
            threads: As in `search`.
            progress: As in `search`.
        """
        rows = None if queries is None else self._rows("queries", queries)
        with reporting(progress, "refresh") as report:
            self._index.refresh(engine(threads, "cpu", report), rows)
        self._file = None

    @property
    def training(self) -> Training | None:
        """The lists or the graph, if the index has been trained."""
        found = self._index.training()
        return None if found is None else Training(*found)

    @property
    def prepared_bytes(self) -> int:
        """Bytes that searching, preparing and a graph have added to dense or packed rows."""
        return self._index.prepared_bytes()

    @property
    def dim(self) -> int:
        """Columns of each row."""
        return self._index.dim

    @property
    def dtype(self) -> np.dtype[Any]:
        """The type of the stored values, and of the rows that `get` returns."""
        return np.dtype(self._index.dtype)

    @property
    def sparse(self) -> bool:
        """Whether the rows are sparse."""
        return self._index.sparse

    @property
    def packed(self) -> bool:
        """Whether the rows are bits, eight to a byte."""
        return self._index.packed

    def ids(self, *, names: Names | None = None) -> NDArray[np.int64]:
        """All ids, or those of the rows with these `names`, ascending."""
        ids = self._index.ids() if names is None else self._named("names", names)
        return np.sort(ids).view(np.int64)

    def get(self, ids: Ids) -> Any:
        """The rows of `ids`: an array, or a SciPy CSR array for a sparse index. Raises KeyError for an unknown id."""
        rows = self._stored(as_ids("ids", ids))
        if not isinstance(rows.values, tuple):
            return rows.values
        return scipy_sparse("get").csr_array(rows.values[::-1], shape=(rows.rows, rows.dim))

    def names(self, ids: ArrayLike) -> NDArray[np.object_]:
        """The names of `ids`, from `add` or ``index build --id-column``, as strings in an array of the same shape.

        An id that has none gets None: a row that was added without one, an unknown id, or the -1 that pads a result.
        """
        array = np.asarray(from_dlpack("ids", ids))
        if array.size and array.dtype.kind not in "iu":
            raise TypeError(f"ids: got dtype {array.dtype}, expected integers")
        names = self._index.names(array.astype(np.int64).ravel().tolist())
        if names is None:
            raise ValueError(_NO_NAMES)
        return np.array(names, object).reshape(array.shape)

    def add(self, rows: Matrix, ids: Ids | None = None, *, names: Names | None = None) -> NDArray[np.int64]:
        """Adds rows under new ids, and returns the ids.

        By default they count on from the highest so far. A file does not record the ids of removed rows, so after
        `open` they count on from the highest that it holds.

        `names` has a string or an integer for each row. Several rows may share one, as the chunks of a page do.

        >>> import tensorchain as tc
        >>> index = tc.Index(2)
        >>> _ = index.add([[1, 0], [0, 1], [1, 1]], names=["a.html", "b.html", "b.html"])
        >>> index.names(index.search([0, 2], k=1, exclude_names="b.html")[0]).tolist()
        [['a.html']]
        >>> index.remove(names="b.html")
        2
        """
        return self._add(rows, None if ids is None else _ordered(ids), names, replace=False)

    def upsert(self, rows: Matrix, ids: Ids, *, names: Names | None = None) -> None:
        """Adds the rows whose ids are new, and replaces the others. Without `names`, those keep their names."""
        self._add(rows, _ordered(ids), names, replace=True)

    def remove(self, ids: Ids | None = None, *, names: Names | None = None) -> int:
        """Removes the rows with these ids or these names, and returns how many there were."""
        listed = self._with_named("ids", ids, "names", names)
        if listed is None:
            raise TypeError("remove: expected ids or names")
        removed = self._index.remove(as_ids("ids", listed))
        if removed:
            self._file = None
        self._refresh_if_due()
        return removed

    @overload
    def search(
        self,
        /,
        queries: Matrix,
        k: int = 10,
        metric: str | None = None,
        *,
        only: Ids | None = None,
        exclude: Ids | None = None,
        only_names: Names | None = None,
        exclude_names: Names | None = None,
        filter: IdFilter | None = None,
        recall: None = None,
        threads: int | None = None,
        device: str = "auto",
        progress: Progress = False,
    ) -> Neighbors: ...

    @overload
    def search(
        self,
        /,
        queries: Matrix,
        k: int = 10,
        metric: str | None = None,
        *,
        only: Ids | None = None,
        exclude: Ids | None = None,
        only_names: Names | None = None,
        exclude_names: Names | None = None,
        filter: IdFilter | None = None,
        recall: float,
        threads: int | None = None,
        device: str = "auto",
        progress: Progress = False,
    ) -> ApproximateNeighbors: ...

    @_repairing
    def search(
        self,
        /,
        queries: Matrix,
        k: int = 10,
        metric: str | None = None,
        *,
        only: Ids | None = None,
        exclude: Ids | None = None,
        only_names: Names | None = None,
        exclude_names: Names | None = None,
        filter: IdFilter | None = None,
        recall: float | None = None,
        threads: int | None = None,
        device: str = "auto",
        progress: Progress = False,
    ) -> Neighbors:
        """As `tensorchain.search`, with ties by the lower id. The `metric` is by default that of `train`, or ``cosine``.

        `only` restricts the search to these ids before ranking, so it finds `k` rows whenever that many are allowed.
        `exclude` leaves ids out in the same way, and `only_names` and `exclude_names` add the rows with these names
        to either. For many searches with the same ids, an `IdFilter` is faster.

        With `recall`, a trained index searches only so much of its lists or its graph that it finds that share of the
        true neighbours on average. The scores are exact, and the result says which recall was measured.
        """
        index = self._index
        k = integer("k", k, 1)
        metric = self._metric(metric)
        is_ready = type(queries) is np.ndarray and index.takes(queries)
        rows = queries if is_ready else self._rows("queries", queries, wide=metric == "l2")
        if recall is None:
            self._check_exact(metric)
        elif type(recall) is not float and (isinstance(recall, bool) or not isinstance(recall, numbers.Real)):
            raise TypeError(f"recall: got {recall!r}, expected a number above 0 and at most 1")
        only = self._with_named("only", only, "only_names", only_names)
        exclude = self._with_named("exclude", exclude, "exclude_names", exclude_names)
        ids = among(only, exclude, filter)
        # Even a silent `with` would slow a single query measurably.
        if progress is False:
            neighbors, probing = index.nearest(engine(threads, device), rows, (metric, k, recall), ids)
        else:
            with reporting(progress, "search") as report:
                neighbors, probing = index.nearest(engine(threads, device, report), rows, (metric, k, recall), ids)
        if probing is None:
            return padded(neighbors, k, metric)
        found = ApproximateNeighbors(padded(neighbors, k, metric))
        found.recall, found.lists, found.beam, found.exact, found.stale = probing
        return found

    @_repairing
    def range_search(
        self,
        queries: Matrix,
        threshold: float,
        metric: str | None = None,
        *,
        only: Ids | None = None,
        exclude: Ids | None = None,
        only_names: Names | None = None,
        exclude_names: Names | None = None,
        filter: IdFilter | None = None,
        threads: int | None = None,
        device: str = "auto",
        progress: Progress = False,
    ) -> Lists:
        """As `tensorchain.range_search`. The other arguments are those of `search`."""
        metric = self._metric(metric)
        wanted = (metric, threshold_text(threshold, metric))
        rows = self._rows("queries", queries, wide=metric == "l2")
        self._check_exact(metric)
        only = self._with_named("only", only, "only_names", only_names)
        exclude = self._with_named("exclude", exclude, "exclude_names", exclude_names)
        ids = among(only, exclude, filter)
        with reporting(progress, "range_search") as report:
            return self._index.within(engine(threads, device, report), rows, wanted, ids)

    def __len__(self) -> int:
        return self._index.count()

    def __contains__(self, id: object) -> bool:
        return isinstance(id, numbers.Integral) and 0 <= int(id) <= MAX_ID and self._index.contains(int(id))

    def __repr__(self) -> str:
        if self.packed:
            return f"<tensorchain.Index of {len(self)} packed rows, {self.dim} bytes each>"
        kind = "sparse" if self.sparse else "dense" if self.dtype == np.float32 else self.dtype.name
        return f"<tensorchain.Index of {len(self)} {kind} rows, {self.dim} columns>"

    def __getstate__(self) -> dict[str, Any]:
        state = {"next_id": self._index.next_id(), "columns": list(self._columns)}
        if self._file is not None and self._file.is_in_place():
            return {**state, "path": self._file.path, "digest": self._file.digest}
        if self.training or self.dtype != np.float32 or self._index.names([]) is not None:
            with tempfile.TemporaryDirectory() as folder:
                self._index.save(engine(None, "cpu"), str(path := Path(folder, "index")), False)
                return {**state, "file": path.read_bytes()}
        ids = np.sort(self._index.ids())
        return {**state, "dim": self.dim, "ids": ids, "values": self._stored(ids).values}

    def __setstate__(self, state: dict[str, Any]) -> None:
        if "path" in state:
            self._index, self._file = open_mapped(state["path"])
            if self._file.digest != state["digest"]:
                raise ValueError(
                    f"{state['path']} is no longer the file that this index had mapped when it was pickled"
                )
        elif "file" in state:
            # The file is loaded if memory allows, because Windows and NFS cannot delete one that is mapped.
            with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
                path = Path(folder, "index")
                path.write_bytes(state["file"])
                self._index = _native.Index.load(str(path), state["next_id"], True)
            if os.path.exists(folder):
                warn(f"the temporary copy in {folder} could not be removed; delete it when this process has ended")
        else:
            rows = Rows("rows", len(state["ids"]), state["dim"], state["values"])
            self._index = _native.Index(rows.dim, rows.is_sparse, False, "float32", state["next_id"])
            self._index.add(rows, state["ids"], False, None)
        self._columns = self._index.columns()
        # Pickles of earlier releases have no names.
        self._name_columns(state.get("columns", []))

    def _name_columns(self, names: list[str]) -> None:
        """The first names stay. That of a column of whole vectors names no component."""
        if self._columns or self.packed or not 1 < len(names) == self.dim:
            return
        self._columns = names
        try:
            self._index.name_columns(names)
        except ValueError as error:
            warn(f"`save` will not keep the names of the columns: {error}")

    def _rows(self, name: str, data: Matrix, *, narrow: bool = False, wide: bool = False) -> Rows:
        """With `wide`, it refuses numbers for which float32 is too coarse."""
        if self.packed:
            return self._packed_rows(name, data)
        data = components(name, data, self._columns)
        if self.sparse:
            rows = for_storage(as_rows(name, data, vector=True, wide=wide), column_names(data)).to_sparse()
        else:
            rows = for_storage(as_dense(name, data, narrow=narrow, vector=True, wide=wide), column_names(data))
        if rows.dim != self.dim:
            raise ValueError(f"{name}: got {rows.dim} columns, expected {self.dim} as in the index")
        return rows

    def _packed_rows(self, name: str, data: Matrix) -> Rows:
        # As for the Jaccard index, int8 rows are turned into the bits that they stand for.
        rows, _ = as_bits(name, data, "jaccard", packed=True, vector=True)
        if rows.dim != self.dim:
            hint = "; `dim` counts bytes, not bits" if rows.dim == -(-self.dim // 8) else ""
            raise ValueError(f"{name}: got a width of {rows.dim} bytes, expected {self.dim} as in the index{hint}")
        return rows

    def _metric(self, metric: str | None) -> str:
        if metric is None:
            training = self._index.training()
            metric = "cosine" if training is None else training[0]
        return check_any_metric(metric, packed=True) if self._index.packed else check_metric(metric)

    def _stored(self, ids: NDArray[np.uint64]) -> Rows:
        if self.packed:
            return Rows("rows", len(ids), self.dim, self._index.get_bits(ids).reshape(-1, self.dim), packed=True)
        arrays = self._index.get(ids)
        if self.sparse:
            return Rows("rows", len(ids), self.dim, arrays)
        return Rows("rows", len(ids), self.dim, arrays[2].reshape(-1, self.dim).astype(self.dtype, copy=False))

    @_repairing
    def _add(
        self, data: Matrix, ids: NDArray[np.uint64] | None, names: Names | None, replace: bool
    ) -> NDArray[np.int64]:
        data = components("rows", data, self._columns)
        rows = self._rows("rows", data, narrow=self._index.dtype != "float32", wide=True)
        if ids is not None and len(ids) != rows.rows:
            raise ValueError(f"ids: got {len(ids)}, expected {rows.rows}, one for each row")
        if isinstance(names, (set, frozenset)) and len(names) > 1:
            raise ValueError("names: got a set, which has no order; pass a list with the name of each row")
        texts = None if names is None else as_names("names", names)
        if texts is not None and len(texts) != rows.rows:
            raise ValueError(f"names: got {len(texts)}, expected {rows.rows}, one for each row")
        added = self._index.add(rows, ids, replace, texts).view(np.int64)
        self._file = None
        self._name_columns(column_names(data))
        self._refresh_if_due()
        return added

    def _named(self, argument: str, names: Names) -> NDArray[np.uint64]:
        ids = self._index.named(as_names(argument, names))
        if ids is None and len(self):
            raise ValueError(f"{argument}: {_NO_NAMES}")
        return np.unique(np.empty(0, np.uint64) if ids is None else ids)

    def _with_named(self, of_ids: str, ids: Ids | None, of_names: str, names: Names | None) -> Ids | None:
        """The ids of one argument, together with those of the names in another."""
        if names is None:
            return ids
        named = self._named(of_names, names)
        return named if ids is None else np.union1d(as_ids(of_ids, ids), named)

    def _refresh_if_due(self) -> None:
        """The change has succeeded, so a failure here is only a warning."""
        if self._index.is_refresh_due():
            try:
                self._index.refresh_if_due(engine(None, "cpu"))
            except (MemoryError, OSError, ValueError) as error:
                warn(f"the index was changed but not refreshed, which the next change will try again: {error}")

    def _check_exact(self, metric: str) -> None:
        if metric == "jaccard" and not (self.sparse or self.packed):
            raise ValueError("metric: got 'jaccard', which needs an index created with sparse=True or packed=True")


def _dtype_name(dtype: DTypeLike | None, *, sparse: bool, packed: bool) -> str:
    usual = "uint8" if packed else "float32"
    try:
        name = usual if dtype is None else np.dtype(dtype).name
    except TypeError:
        name = str(dtype)
    if (sparse or packed) and name != usual:
        raise ValueError(f"dtype: got {name}, but a {'packed' if packed else 'sparse'} index keeps {usual}")
    return choice("dtype", name, _DTYPES)


def _ordered(ids: Ids) -> NDArray[np.uint64]:
    if isinstance(ids, (set, frozenset)) and len(ids) > 1:
        raise ValueError("ids: got a set, which has no order; pass a list with the id of each row")
    return as_ids("ids", ids)
