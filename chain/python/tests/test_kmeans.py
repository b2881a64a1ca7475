"""The local method and narrow rows, in the function, the estimator and the command."""

import pickle
import subprocess
import tracemalloc
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import scipy.sparse
from nodes import TOOLS
from sklearn.base import clone

import tensorchain as tc
from tensorchain.sklearn import KMeans

pytestmark = pytest.mark.filterwarnings("error:method")

FIXTURES = Path(__file__).parents[3] / "tests/fixtures"
K = 16
ROWS = np.random.default_rng(0).integers(0, 100, (200, 32)).astype(np.float32)
narrow_types = pytest.mark.parametrize("kind", ["float16", "int8", "uint8", "symmetric", "minmax"])


def narrowed(rows: Any, kind: str) -> tuple[Any, Any]:
    """Rows in a narrow type, and the float32 rows that they stand for."""
    if kind in ("symmetric", "minmax"):
        quantized = tc.quantize_int8(rows, kind)
        return quantized, tc.dequantize_int8(quantized)
    values = 2 * rows if kind == "uint8" else rows - 50
    return values.astype(kind), values


def command(folder: Path, arguments: str) -> None:
    subprocess.run([*TOOLS, *arguments.split()], cwd=folder, check=True)


@pytest.mark.parametrize("metric", ["l2", "cosine"])
def test_the_local_method_finds_other_centres_that_are_as_good(metric: str) -> None:
    options = {"metric": metric, "weights": np.arange(len(ROWS)) % 3}
    local = tc.kmeans(ROWS, K, method="local", **options)
    lloyd = tc.kmeans(ROWS, K, **options)
    assert not np.array_equal(local.centers, lloyd.centers)
    assert local.inertia < 1.05 * lloyd.inertia

    exact = tc.kmeans(ROWS, K, init=local.centers, max_iter=0, **options)
    assert np.array_equal(local.labels, exact.labels)
    assert local.inertia == pytest.approx(exact.inertia, rel=1e-12)


def test_without_exact_labels_each_row_stays_in_the_cluster_that_it_formed() -> None:
    exact = tc.kmeans(ROWS, K, method="local", max_iter=1)
    quick = tc.kmeans(ROWS, K, method="local", max_iter=1, exact_labels=False)
    assert np.array_equal(quick.centers, exact.centers)
    assert quick.inertia > exact.inertia
    np.testing.assert_allclose(quick.centers, [ROWS[quick.labels == at].mean(axis=0) for at in range(K)], rtol=1e-6)


@pytest.mark.parametrize(
    ("rows", "options", "reason"),
    [(scipy.sparse.csr_array(ROWS), {}, "sparse"), (ROWS[:, :4], {}, "columns"), (ROWS, {"init": ROWS[:K]}, "given")],
)
def test_lloyds_algorithm_takes_over_with_a_warning(rows: Any, options: dict[str, Any], reason: str) -> None:
    with pytest.warns(UserWarning, match=f"ran instead of 'local', because .*{reason}") as caught:
        got = tc.kmeans(rows, K, method="local", **options)
    assert caught[0].filename == __file__
    np.testing.assert_equal(got, tc.kmeans(rows, K, **options))


def test_bad_options_are_named() -> None:
    with pytest.raises(ValueError, match="method: got 'elkan', expected one of 'lloyd', 'local'"):
        tc.kmeans(ROWS, K, method="elkan")
    with pytest.raises(TypeError, match="full_round: got 'no', expected True or False"):
        KMeans(method="local", full_round="no").fit(ROWS)


@narrow_types
@pytest.mark.parametrize("method", ["lloyd", "local"])
def test_narrow_rows_are_clustered_as_their_values(kind: str, method: str) -> None:
    narrow, values = narrowed(ROWS, kind)
    options = {"method": method, "metric": "cosine", "max_iter": 2}
    np.testing.assert_equal(tc.kmeans(narrow, K, **options), tc.kmeans(values, K, **options))


@pytest.mark.parametrize("kind", ["float16", "int8", "uint8", "symmetric"])
@pytest.mark.parametrize("method", ["lloyd", "local"])
def test_the_command_clusters_narrow_files_as_their_values(kind: str, method: str, tmp_path: Path) -> None:
    narrow, values = narrowed(ROWS, kind)
    expected = tc.kmeans(values, K, method=method, metric="cosine", max_iter=2, seed=42)

    if isinstance(narrow, tc.Int8Rows):
        file = "rows.npz"
        np.save(tmp_path / "original.npy", ROWS)
        command(tmp_path, f"quantize original.npy --out {file}")
    else:
        file = "rows.npy"
        np.save(tmp_path / file, narrow)
    flags = f"-k {K} --method {method} --metric cosine --max-rounds 2"
    command(tmp_path, f"kmeans {file} {flags} --out labels.csv --centroids centers.npy --report page.html")

    _, labels, distances = np.loadtxt(tmp_path / "labels.csv", delimiter=",", skiprows=1).T
    assert np.array_equal(np.load(tmp_path / "centers.npy"), expected.centers)
    assert np.array_equal(labels, expected.labels)
    assert 2 * distances.sum() == pytest.approx(expected.inertia)


@narrow_types
def test_the_estimator_does_not_widen_narrow_rows(kind: str) -> None:
    def use(rows: Any) -> list[Any]:
        model = KMeans(2, max_iter=1, random_state=0).fit(rows)
        return [model.cluster_centers_, model.predict(rows), np.float32(model.transform(rows)), model.score(rows)]

    narrow, values = narrowed(np.tile(ROWS, 8), kind)
    expected = use(values)
    tracemalloc.start()
    got = use(narrow)
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()

    np.testing.assert_equal(got, expected)
    assert got[0].dtype == (np.float32 if isinstance(narrow, tc.Int8Rows) else np.float64)
    assert peak < values.nbytes


def test_the_estimator_runs_the_local_method() -> None:
    options = {"method": "local", "full_round": False, "exact_labels": False}
    model = clone(KMeans(K, random_state=0, **options)).fit(ROWS)
    expected = tc.kmeans(ROWS, K, seed=np.random.RandomState(0).randint(2**31), **options)
    np.testing.assert_equal((model.cluster_centers_, model.labels_, model.inertia_), expected[:3])


def test_an_estimator_that_a_release_pickled_gets_the_new_defaults() -> None:
    """The fixture is ``KMeans(3, random_state=0).fit(rows)``. It keeps the device that was stored with it."""
    rows = np.arange(60.0).reshape(20, 3) ** 2 % 17
    model = pickle.loads((FIXTURES / "kmeans-575e584.pickle").read_bytes())
    assert "method" not in vars(model)
    assert model.get_params() == KMeans(3, random_state=0, device="cpu").get_params()
    assert np.array_equal(model.predict(rows), model.labels_)

    released_centers = model.cluster_centers_
    for estimator in clone(model), model:
        assert np.array_equal(estimator.fit(rows).cluster_centers_, released_centers)


def test_the_shape_alone_chooses_the_method_in_python_and_in_the_command(tmp_path):
    def labels(rows, k, **options):
        return tc.kmeans(rows, k, max_iter=2, **options).labels.tolist()

    large = np.random.default_rng(0).normal(size=(8_000, 128)).astype(np.float32)
    assert labels(large, 1_000) == labels(large, 1_000, method="local")
    lloyds = labels(large, 1_000, method="lloyd")
    assert labels(large, 1_000, tol=1e-4) == labels(large, 1_000, init="k-means++") == lloyds != labels(large, 1_000)
    assert labels(ROWS, K) == labels(ROWS, K, method="lloyd")

    for rows, k in ((large, 1_000), (ROWS, K)):
        np.save(tmp_path / "rows.npy", rows)
        command(tmp_path, f"kmeans rows.npy -k {k} --max-rounds 2 --out clusters.csv")
        clusters = np.loadtxt(tmp_path / "clusters.csv", delimiter=",", skiprows=1)[:, 1]
        assert clusters.tolist() == labels(rows, k)


def test_a_large_job_that_suits_only_lloyds_method_gets_no_warning():
    rows = np.random.default_rng(0).normal(size=(130_000, 8)).astype(np.float32)
    assert tc.kmeans(rows, 1_000, max_iter=1).inertia == tc.kmeans(rows, 1_000, max_iter=1, method="lloyd").inertia


@pytest.mark.parametrize(("metric", "scale"), [("l2", 1e-3), ("l2", 1e6), ("cosine", 1)])
def test_labels_that_reuse_the_full_round_are_the_nearest_centres(metric, scale):
    rng = np.random.default_rng(0)
    middles = rng.normal(size=(2_500, 64))[rng.integers(2_500, size=16_000)]
    rows = (scale * rng.normal(middles + 3, 0.9)).astype(np.float32)
    options = {"metric": metric, "weights": rng.integers(0, 8, len(rows))}
    fitted = tc.kmeans(rows, 2_100, method="local", **options)
    assert fitted.inertia != tc.kmeans(rows, 2_100, method="local", full_round=False, **options).inertia
    assert np.array_equal(fitted.labels, tc.kmeans(rows, 2_100, init=fitted.centers, max_iter=0, **options).labels)
