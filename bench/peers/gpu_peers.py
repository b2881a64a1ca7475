"""The peers of `tensor-bench gpu-jobs`: PyTorch and FlashLib in float16, their fastest type.

Each call begins and ends in host memory. It runs once before it is timed, which opens the device and compiles.
"""

from collections.abc import Callable
from typing import Any

import numpy as np
from large_peers import Job, Prepared

Tensor = Any
Search = Callable[[Tensor, Tensor, int, bool], Tensor]
"""Takes rows, queries, k, and whether the distance is Euclidean. Returns the k nearest rows of each query."""

PRODUCT_ENTRIES = 1 << 32
"""The most scores that one matrix product makes, which take 8 GiB."""
GROUP_ROWS = 64


class NoDevice(Exception):
    """The library is installed, but finds no GPU."""


def upload(rows: np.ndarray, normalize: bool) -> Tensor:
    import torch

    if not torch.cuda.is_available():
        raise NoDevice("PyTorch finds no CUDA device")
    table = torch.from_numpy(rows).cuda()
    return (torch.nn.functional.normalize(table, dim=1) if normalize else table).half()


def rows_per_product(rows: Tensor) -> int:
    """As many queries as fit in a quarter of the free memory, at two bytes for each score."""
    import torch

    free_bytes, _ = torch.cuda.mem_get_info()
    fitting = min(PRODUCT_ENTRIES, free_bytes // 8) // len(rows)
    # The fastest kernels need sizes that are multiples of a tile.
    return max(1, fitting // GROUP_ROWS) * GROUP_ROWS


def best_columns(scores: Tensor, k: int) -> Tensor:
    """Faster than `topk` on long rows: finds the best groups of columns by their maxima, then the best in those."""
    groups = scores.shape[1] // GROUP_ROWS
    if k == 1:
        return scores.argmax(1, keepdim=True)
    if groups < k:
        return scores.topk(k).indices

    grouped = scores.view(-1, GROUP_ROWS, groups)
    best_groups = grouped.amax(1).topk(k).indices
    places = grouped.gather(2, best_groups[:, None].expand(-1, GROUP_ROWS, -1)).flatten(1).topk(k).indices
    return places // k * groups + best_groups.gather(1, places % k)


def torch_search(rows: Tensor, queries: Tensor, k: int, is_euclidean: bool) -> Tensor:
    import torch

    count = len(rows)
    if count % GROUP_ROWS:
        rows = torch.nn.functional.pad(rows, (0, 0, 0, -count % GROUP_ROWS))
    offsets = rows.square().sum(1) / -2 if is_euclidean else None

    found = []
    for some in queries.split(rows_per_product(rows)):
        scores = torch.nn.functional.linear(some, rows, offsets)
        scores[:, count:] = -torch.inf
        found.append(best_columns(scores, k))
    return torch.cat(found)


def flash_search(rows: Tensor, queries: Tensor, k: int, is_euclidean: bool) -> Tensor:
    """It has only the Euclidean distance, which orders rows of one length as the cosine does."""
    from flashlib import flash_knn

    return flash_knn(queries, rows, k, return_distances=False)


def warmed_up(run: Callable[[], Any], save: Callable[[Any], None]) -> Prepared:
    run()
    return Prepared("float16", run, save)


def neighbours(job: Job, search: Search) -> Prepared:
    rows = job.rows()

    def run() -> np.ndarray:
        table = upload(rows, normalize=True)
        return search(table, table, job.task["k"] + 1, False).cpu().numpy()

    return warmed_up(run, lambda found: job.save_lists(found[job.sampled_rows()]))


def queries(job: Job, search: Search) -> Prepared:
    corpus, asked = job.corpus_and_queries()
    is_euclidean = job.task["metric"] == "euclidean"

    def run() -> np.ndarray:
        rows, some = (upload(table, normalize=not is_euclidean) for table in (corpus, asked))
        return search(rows, some, job.task["k"], is_euclidean).cpu().numpy()

    return warmed_up(run, lambda found: job.save_lists(found[job.sampled_queries()]))


def single_queries(job: Job, search: Search) -> Prepared:
    corpus, asked = job.corpus_and_queries()
    rows = upload(corpus, normalize=True)

    def one(query: np.ndarray) -> np.ndarray:
        return search(rows, upload(query[None], normalize=True), job.task["k"], False).cpu().numpy()[0]

    return warmed_up(
        lambda: np.array([one(query) for query in asked]),
        lambda found: job.save_lists(found[job.sampled_queries()]),
    )


def torch_single_query(rows: Tensor, query: Tensor, k: int, is_euclidean: bool) -> Tensor:
    return (query @ rows.T).topk(k).indices


def torch_pairs(job: Job) -> Prepared:
    import torch

    rows = job.rows()

    def run() -> np.ndarray:
        table = upload(rows, normalize=True)
        step = rows_per_product(table)
        found = [
            (table[first : first + step] @ table[first:].T >= job.task["threshold"]).nonzero() + first
            for first in range(0, len(table), step)
        ]
        return torch.cat(found).cpu().numpy()

    return warmed_up(run, lambda pairs: job.save_pairs(*pairs.T))


def flash_rounds(job: Job) -> Prepared:
    from flashlib import flash_kmeans

    rows, _ = job.corpus_and_queries()
    entries = job.task["entries"]

    def run() -> np.ndarray:
        table = upload(rows, normalize=False)
        first = table[None, :entries].clone()
        labels, centroids, _ = flash_kmeans(table, entries, max_iters=job.task["rounds"], init_centroids=first)
        labels.cpu()
        return centroids.float().cpu().numpy()

    return warmed_up(run, job.save_centroids)


GPU_PEERS: dict[tuple[str, str], Callable[[Job], Prepared]] = {
    ("neighbours", "torch"): lambda job: neighbours(job, torch_search),
    ("neighbours", "flashlib"): lambda job: neighbours(job, flash_search),
    ("queries", "torch"): lambda job: queries(job, torch_search),
    ("queries", "flashlib"): lambda job: queries(job, flash_search),
    ("single_queries", "torch"): lambda job: single_queries(job, torch_single_query),
    ("single_queries", "flashlib"): lambda job: single_queries(job, flash_search),
    ("dense_pairs", "torch"): torch_pairs,
    ("rounds", "flashlib"): flash_rounds,
}
"""By the kind of task and the package."""
