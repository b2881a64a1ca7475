"""Exact similarity search, joins and k-means, and a verifiable ledger.

>>> import tensorchain as tc
>>> ids, scores = tc.search([[1, 0], [0, 1], [3, 4]], [[0, 2]], k=2)
>>> ids.tolist()
[[1, 2]]

Results are the same on every machine and for any number of threads. Inputs are never changed; do not change them from
another thread during a call.
"""

from . import _threadpoolctl
from ._conflicts import Conflicts, conflict_matrix, conflicts
from ._corpus import DeduplicatedFiles, dedupe_files
from ._crdt import CrdtStore, Pattern
from ._curation import Decontaminated, decontaminate, outliers, sample
from ._dedupe import Deduplicated, dedupe
from ._documents import Collection, Document, verify_document
from ._engine import RunInfo, last_run, show_config
from ._filter import IdFilter
from ._groups import Groups, groups
from ._index import Index, Training
from ._inputs import Int8Rows
from ._int8 import dequantize_int8, quantize_int8
from ._kmeans import KMeansResult, kmeans
from ._ledger import Change, Ledger, NearKey, Proven, SimilarTransaction, connect, verify_proof
from ._matching import Matches, match
from ._native import ConflictError, NoCollectionError, UnknownOutcomeError, __version__
from ._pairs import distances, pairs
from ._read import read
from ._requests import Addition, Codebook, Rule, RuleCheck, Violation
from ._search import ApproximateNeighbors, NearestRows, RowsInRange, range_search, search, top_n
from ._text_index import TextIndex
from ._transaction import Receipt, Transaction

__all__ = [
    "Addition",
    "ApproximateNeighbors",
    "Change",
    "Codebook",
    "Collection",
    "ConflictError",
    "Conflicts",
    "CrdtStore",
    "Decontaminated",
    "Deduplicated",
    "DeduplicatedFiles",
    "Document",
    "Groups",
    "IdFilter",
    "Index",
    "Int8Rows",
    "KMeansResult",
    "Ledger",
    "Matches",
    "NearKey",
    "NearestRows",
    "NoCollectionError",
    "Pattern",
    "Proven",
    "Receipt",
    "RowsInRange",
    "Rule",
    "RuleCheck",
    "RunInfo",
    "SimilarTransaction",
    "TextIndex",
    "Training",
    "Transaction",
    "UnknownOutcomeError",
    "Violation",
    "__version__",
    "conflict_matrix",
    "conflicts",
    "connect",
    "decontaminate",
    "dedupe",
    "dedupe_files",
    "dequantize_int8",
    "distances",
    "groups",
    "kmeans",
    "last_run",
    "match",
    "outliers",
    "pairs",
    "quantize_int8",
    "range_search",
    "read",
    "sample",
    "search",
    "show_config",
    "top_n",
    "verify_document",
    "verify_proof",
]

_threadpoolctl.install()
