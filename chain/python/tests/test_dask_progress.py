"""The argument `progress` on Dask's schedulers."""

import threading

import dask.array as da
import numpy as np
import pytest
from dask.callbacks import Callback

import tensorchain as tc
import tensorchain.dask

ROWS = np.random.default_rng(0).integers(0, 5, (60, 4)).astype(np.float32)
CORPUS = da.from_array(ROWS, (15, 4))
CALLS = {
    "search": lambda rows, **options: tc.dask.search(rows, ROWS[:9], **options)[0],
    "pairs": lambda rows, **options: tc.dask.pairs(rows, threshold=0.9, **options).toarray(),
    "kmeans": lambda rows, **options: tc.dask.kmeans(rows, 3, n_init=2, max_iter=1, tol=0, **options).labels,
}
calls = pytest.mark.parametrize("name", CALLS)


@pytest.fixture(scope="module", params=["sync", "threads", pytest.param("cluster", marks=pytest.mark.slow)])
def scheduler(request):
    if request.param != "cluster":
        yield request.param
        return
    from distributed import Client, LocalCluster  # takes a second to import

    options = {"n_workers": 1, "threads_per_worker": 1, "host": "127.0.0.1", "dashboard_address": None}
    # Even without a dashboard the scheduler serves HTTP, by default on a fixed port.
    http = {"dashboard_address": "127.0.0.1:0"}
    with LocalCluster(scheduler_kwargs=http, **options) as cluster, Client(cluster, set_as_default=False) as client:
        yield client


@calls
def test_a_function_receives_the_fractions_on_the_callers_thread(name, scheduler):
    reports = []
    got = CALLS[name](CORPUS, scheduler=scheduler, progress=lambda done: reports.append((done, threading.get_ident())))
    fractions, threads = zip(*reports, strict=True)

    np.testing.assert_array_equal(got, CALLS[name](CORPUS, scheduler="sync"))
    assert list(fractions) == sorted(fractions)
    assert fractions.index(1.0) == len(fractions) - 1
    assert len({fraction for fraction in fractions if 0 < fraction < 0.9}) >= 3
    assert set(threads) == {threading.get_ident()}


@calls
def test_an_exception_in_the_function_ends_the_call(name, scheduler):
    fractions = []

    def stop(fraction):
        fractions.append(fraction)
        if fraction > 0:
            raise TimeoutError("enough")

    with pytest.raises(TimeoutError, match="enough"):
        CALLS[name](CORPUS, scheduler=scheduler, progress=stop)
    assert 0 < fractions[-1] < 0.5
    assert not any(fractions[:-1])


def test_the_error_of_a_task_reaches_the_caller(scheduler):
    fractions = []
    with pytest.raises(ValueError, match="got NaN"):
        CALLS["search"](CORPUS * np.nan, scheduler=scheduler, progress=fractions.append)
    assert 1.0 not in fractions


@calls
def test_only_a_bar_prints(name, capsys):
    CALLS[name](CORPUS)
    assert capsys.readouterr() == ("", "")
    CALLS[name](CORPUS, progress=True)
    assert f"{name} [{'#' * 24}] 100%" in capsys.readouterr().err


def test_dasks_own_callbacks_still_run():
    keys = []
    with Callback(pretask=lambda key, *_: keys.append(key)):
        CALLS["pairs"](CORPUS, progress=lambda _: None)
    assert len(keys) >= 10
