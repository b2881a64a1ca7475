"""Coordinates and times have more digits than float32, and the answers are those of all their digits."""

import pickle
import subprocess

import dask.array as da
import numpy as np
import pandas as pd
import pytest
import scipy.sparse
import sklearn.cluster
import sklearn.neighbors
from nodes import TOOLS
from scipy.spatial.distance import cdist
from tables import run

import tensorchain as tc
import tensorchain.dask
from tensorchain.sklearn import DBSCAN, KMeans, NearestNeighbors

pytestmark = pytest.mark.filterwarnings("error")

SITES = 20
YEAR = 365 * 86_400
# The corners of the area, the scatter around each site, and a radius of about that size.
KINDS = {
    "grid": ([3e5, 4.2e6], [7e5, 6.1e6], 0.25, 0.3),
    "gps": ([59.8, 113.2], [60.0, 113.6], 1e-5, 1.2e-5),
    "seconds": ([1.7e9], [1.7e9 + YEAR], 40, 7),
    "milliseconds": ([1.7e12], [1.7e12 + 1000 * YEAR], 40, 7),
}


@pytest.fixture(params=KINDS)
def points(request):
    """Rows around some sites, and a radius. Times are integers."""
    low, high, scatter, radius = KINDS[request.param]
    random = np.random.default_rng(0)
    rows = np.repeat(random.uniform(low, high, (SITES, len(low))), 30, axis=0)
    rows += random.normal(0, scatter, rows.shape)
    return rows if len(low) == 2 else rows.astype(np.int64), radius


def close_pairs(rows, radius):
    return np.argwhere(np.triu(cdist(rows, rows) <= radius, 1)).tolist()


def refusal(folder, command):
    done = subprocess.run([*TOOLS, *command.split()], cwd=folder, check=False, capture_output=True, encoding="utf-8")
    assert done.returncode != 0
    return done.stderr


def test_dbscan_equals_scikit_learns(points):
    rows, radius = points
    for eps, weights in (radius, None), (5000 * radius, None), (radius, np.resize([2, 2, -1], len(rows))):
        expected = sklearn.cluster.DBSCAN(eps, algorithm="kd_tree").fit(rows, sample_weight=weights)
        found = DBSCAN(eps).fit(rows, sample_weight=weights)
        np.testing.assert_array_equal(found.labels_, expected.labels_)
        np.testing.assert_array_equal(found.core_sample_indices_, expected.core_sample_indices_)


def test_neighbours_equal_scikit_learns(points):
    rows, radius = points
    corpus, queries = rows[::2], rows[1::2]
    original = sklearn.neighbors.NearestNeighbors(radius=radius, algorithm="kd_tree").fit(corpus)
    model = pickle.loads(pickle.dumps(NearestNeighbors(radius=radius).fit(corpus)))

    np.testing.assert_allclose(model.kneighbors()[0], original.kneighbors()[0], rtol=1e-12)
    # The later calls use an index.
    for some in queries, queries[:1], queries:
        distances, ids = model.kneighbors(some)
        np.testing.assert_allclose(distances, original.kneighbors(some)[0], rtol=1e-12)
        # scikit-learn breaks ties in no fixed order.
        np.testing.assert_array_equal(ids, cdist(some, corpus).argsort(kind="stable")[:, :5])
        assert (model.radius_neighbors_graph(some) != original.radius_neighbors_graph(some)).nnz == 0
    assert model._searcher.given_index is not None


def test_the_functions_use_the_given_values(points):
    rows, radius = points
    distances = cdist(rows, rows)
    np.testing.assert_allclose(tc.distances(rows), distances, rtol=1e-12)
    np.testing.assert_array_equal(tc.search(rows, rows[7], 3, "l2")[0], [distances[7].argsort(kind="stable")[:3]])

    found = tc.pairs(rows, threshold=radius, metric="l2", recall=0.9)
    assert found.exact
    assert np.column_stack(found.tocoo().coords).tolist() == close_pairs(rows, radius)

    keep = np.ones(len(rows), bool)
    for first, second in close_pairs(rows, radius):
        keep[second] &= ~keep[first]
    np.testing.assert_array_equal(tc.dedupe(rows, radius, metric="l2").keep, keep)

    _, components = scipy.sparse.csgraph.connected_components(distances <= radius)
    labels = tc.groups(rows, radius, metric="l2", linkage="single").labels
    np.testing.assert_array_equal(np.unique(labels, return_inverse=True)[1], components)


def test_kmeans_equals_scikit_learns(points):
    rows, radius = points
    first = rows[::30].astype(float)
    expected = sklearn.cluster.KMeans(SITES, init=first, n_init=1).fit(rows)
    found = KMeans(SITES, init=first).fit(rows)

    np.testing.assert_array_equal(found.labels_, expected.labels_)
    np.testing.assert_array_equal(found.predict(rows), expected.labels_)
    np.testing.assert_allclose(found.cluster_centers_, expected.cluster_centers_, rtol=0, atol=radius / 1000)
    assert found.inertia_ == pytest.approx(expected.inertia_, rel=1e-6)


def test_files_and_commands_keep_the_given_values(points, tmp_path):
    rows, radius = points
    frame = pd.DataFrame(rows).add_prefix("x")
    frame.to_csv(tmp_path / "a.csv", index=False)
    frame.to_parquet(tmp_path / "a.parquet")
    np.save(tmp_path / "a.npy", np.asfortranarray(rows))
    for name in "a.csv", "a.parquet", "a.npy":
        np.testing.assert_array_equal(tc.read(tmp_path / name), rows)

    run(tmp_path, f"pairs a.csv --metric l2 --threshold {radius} --out found.csv")
    assert pd.read_csv(tmp_path / "found.csv").iloc[:, :2].to_numpy().tolist() == close_pairs(rows, radius)
    run(tmp_path, "search a.parquet --metric l2 -k 2 --out found.csv")
    assert pd.read_csv(tmp_path / "found.csv")["row"].tolist() == tc.search(rows, None, 2, "l2")[0].ravel().tolist()
    run(tmp_path, f"dedupe a.npy --metric l2 --threshold {radius} --out kept.csv")
    np.testing.assert_array_equal(tc.read(tmp_path / "kept.csv"), rows[tc.dedupe(rows, radius, metric="l2").keep])

    run(tmp_path, f"kmeans a.csv -k {SITES} --centroids centroids.csv --out found.csv")
    run(tmp_path, "kmeans a.csv --predict centroids.csv --out again.csv")
    nearest = cdist(rows, tc.read(tmp_path / "centroids.csv")).min(axis=1)
    assert nearest.max() < 50 * radius
    for name in "found.csv", "again.csv":
        np.testing.assert_allclose(pd.read_csv(tmp_path / name)["distance"], nearest, rtol=1e-9)


def test_dask_gives_the_answers_of_one_process(points, tmp_path):
    rows, radius = points
    rows = np.random.default_rng(0).permutation(rows)
    array = da.from_array(rows, chunks=(250, -1))
    np.testing.assert_equal(tc.dask.search(array, rows[:40], 3, "l2"), tc.search(rows, rows[:40], 3, "l2"))
    found = tc.dask.pairs(array, threshold=radius, metric="l2")
    assert np.column_stack(found.tocoo().coords).tolist() == close_pairs(rows, radius)

    pd.DataFrame(rows).add_prefix("x").to_parquet(tmp_path / "a.parquet")
    for source in array, tmp_path / "a.parquet":
        np.testing.assert_equal(tc.dask.dedupe(source, radius, metric="l2"), tc.dedupe(rows, radius, metric="l2"))

    found, expected = tc.dask.kmeans(array, 2, init=rows[:2]), tc.kmeans(rows, 2, init=rows[:2])
    np.testing.assert_array_equal(found.labels, expected.labels)
    np.testing.assert_allclose(found.centers, expected.centers, rtol=0, atol=np.ptp(rows, axis=0).max() / 1e7)


def test_dask_refuses_clusters_that_no_offset_resolves():
    times = 1.7e12 + np.array([[0], [1], [3e10], [3e10 + 1]])
    with pytest.raises(ValueError, match="too tight for float32"):
        tc.dask.kmeans(da.from_array(times, chunks=(2, 1)), 2)


def test_what_cannot_keep_the_values_refuses_them(points, tmp_path):
    rows, _ = points
    index = tc.Index(rows.shape[1])
    for store in index.add, tc.quantize_int8:
        with pytest.raises(ValueError, match="float32 would change its values"):
            store(rows)
    assert len(index) == 0
    assert len(index.add(rows.astype("float32"))) == len(rows)

    with tc.Ledger(None, dim=2) as ledger, pytest.raises(ValueError, match="float32 would change"):
        ledger.put_vectors(["a", "b"], [[1_700_000_001, 0], [1_700_000_030, 0]])

    np.save(tmp_path / "a.npy", rows)
    for command in "convert a.npy --out b.npy", "quantize a.npy --out b.npz", "index build a.npy --out b.index":
        assert "subtract an offset" in refusal(tmp_path, command)
    assert [path.name for path in tmp_path.iterdir()] == ["a.npy"]


def test_a_threshold_of_zero_finds_only_equal_rows():
    ordinary = np.random.default_rng(0).random((500, 2))
    for rows in [[1_700_000_001], [1_700_000_030]], [[113.4049541], [113.4049549]], [*ordinary, ordinary[1] + 1e-10]:
        assert tc.dedupe([*rows, rows[0]], 0, metric="l2").removed.tolist() == [len(rows)]


def test_queries_keep_their_digits_beside_rows_that_float32_holds():
    corpus = np.array([[5_000_000], [5_000_001]])
    assert tc.search(corpus, [5_000_000.625], 1, "l2")[1].tolist() == [[0.375]]
    assert NearestNeighbors(n_neighbors=1).fit(corpus).kneighbors([[5_000_000.625]])[0].tolist() == [[0.375]]


def test_numbers_that_no_job_can_keep_are_refused():
    with pytest.raises(ValueError, match="row 1, column 0: 9007199254740993 has more digits than float64"):
        tc.dedupe([[2**53], [2**53 + 1]], 0, metric="l2")
    with pytest.raises(ValueError, match="column 1: float32 would change"):
        tc.dedupe(scipy.sparse.csr_array([[0, 1_700_000_001], [0, 1_700_000_030]]), 0, metric="l2")


@pytest.mark.parametrize("columns", [8, 64])
def test_embeddings_have_the_answers_of_their_float32(columns):
    rows = np.random.default_rng(0).normal(size=(200, columns))
    rounded = rows.astype(np.float32)
    np.testing.assert_equal(tc.search(rows, rows[0], 3, "l2"), tc.search(rounded, rounded[0], 3, "l2"))
    np.testing.assert_equal(tc.kmeans(rows, 3), tc.kmeans(rounded, 3))
    assert tc.range_search(rounded, rows[:2], 0, "l2")[1].tolist() == [0, 1]
    assert len(tc.Index(columns).add(rows)) == len(rows)


def test_dedupe_asks_for_the_metric_of_a_small_numeric_table(tmp_path):
    wines = pd.DataFrame({"alcohol": [14.2, 12.4, 13.1], "proline": [1065, 520, 835]})
    with pytest.raises(ValueError, match="no default metric.*metric='l2'"):
        tc.dedupe(wines, 0.99)
    assert tc.dedupe(wines, 0.99, metric="cosine").keep.sum() == 1
    assert tc.dedupe(pd.DataFrame({"vector": list(wines.to_numpy())}), 0.99).keep.sum() == 1
    assert tc.dedupe(pd.DataFrame(np.eye(64)).add_prefix("x"), 0.99).keep.all()

    wines.to_csv(tmp_path / "wines.csv", index=False)
    assert "--metric l2" in refusal(tmp_path, "dedupe wines.csv --threshold 0.99 --out kept.csv")
    assert not (tmp_path / "kept.csv").exists()
