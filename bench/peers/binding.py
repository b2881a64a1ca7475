"""Our own Python package, timed like a peer. Its ratio to the Rust call is the cost of the binding."""

import numpy as np
from registry import Inputs, Prepared, peer


def indexed(inputs: Inputs, k: int, metric: str, threads: int) -> Prepared:
    import tensorchain

    rows, queries = inputs.array("rows"), inputs.array("queries")
    index = tensorchain.Index(rows.shape[1])
    index.add(rows)
    return Prepared(lambda: index.search(queries, k, metric, threads=threads)[0], np.asarray)


@peer("knn", "tensorchain:Index", "tensorchain")
def nearest(inputs: Inputs, threads: int) -> Prepared:
    from knn import parameters  # not at the top, where it would register the baselines first

    return indexed(inputs, *parameters(inputs), threads)


@peer("w1 w2/128 w2/768", "tensorchain:Index", "tensorchain")
def largest_products(inputs: Inputs, threads: int) -> Prepared:
    from search import K

    return indexed(inputs, K, "dot", threads)


@peer("w5", "tensorchain:kmeans", "tensorchain")
def kmeans(inputs: Inputs, threads: int) -> Prepared:
    import tensorchain
    from clusters import ROUNDS

    rows, k = inputs.array("rows"), int(inputs.array("k")[0])
    return Prepared(lambda: tensorchain.kmeans(rows, k, max_iter=ROUNDS, tol=0, seed=1, threads=threads)[0], np.asarray)
