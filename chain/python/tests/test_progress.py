"""The argument `progress`."""

import functools
import io
import json
import pickle
import sys
import threading

import numpy as np
import pytest
import scipy.sparse

import tensorchain as tc
from tensorchain import _progress


@functools.lru_cache(maxsize=2)
def dense(rows, dim=32):
    return np.random.default_rng(0).standard_normal((rows, dim), np.float32)


@functools.cache
def texts(rows):
    letters = np.random.default_rng(0).choice(np.frombuffer(b"abcdefgh ", np.uint8), (rows, 60))
    return letters.view("S60").ravel().astype(str).tolist()


def sparse(rows):
    return scipy.sparse.csr_array(np.maximum(dense(rows), 0))


def index_of(rows):
    index = tc.Index(rows.shape[1], sparse=scipy.sparse.issparse(rows))
    index.add(rows)
    return index


# Each takes a number of rows. With `LARGE` it runs for seconds, unless it is cancelled.
CALLS = {
    "search": lambda n, **o: tc.search(dense(n), **o),
    "search by the scalar code": lambda n, **o: tc.search(dense(n), device="scalar", **o),
    "search in a tree": lambda n, **o: tc.search(dense(n, 8), None, 30, "l2", **o),
    "search with a recall": lambda n, **o: tc.search(dense(n), recall=0.9, **o),
    "search in sparse rows": lambda n, **o: tc.search(sparse(n), **o),
    "search in bits": lambda n, **o: tc.search(dense(n, 128) > 0, metric="hamming", **o),
    "range_search": lambda n, **o: tc.range_search(dense(n), dense(n), 0.9, **o),
    "top_n": lambda n, **o: tc.top_n(dense(n), dense(n), 3, **o),
    "pairs": lambda n, **o: tc.pairs(dense(n), threshold=0.9, **o),
    "pairs of sparse rows by distance": lambda n, **o: tc.pairs(sparse(n // 10), threshold=0.1, metric="l2", **o),
    "distances": lambda n, **o: tc.distances(dense(n // 50, 512), device="scalar", **o),
    "match": lambda n, **o: tc.match(texts(n), threshold=0.6, **o),
    "dedupe": lambda n, **o: tc.dedupe(dense(n), 0.9, nearest=True, **o),
    "dedupe in blocks": lambda n, **o: tc.dedupe(dense(n), 0.9, block=np.arange(n) % 3, device="scalar", **o),
    "kmeans": lambda n, **o: tc.kmeans(dense(n), n // 100, n_init=3, **o),
    "conflicts": lambda n, **o: tc.conflicts(sparse(n // 4), orthogonal=0.97, conflict=0.98, structural=1, **o),
    "TextIndex": lambda n, **o: tc.TextIndex(texts(n) * 10, **o).vocabulary(),
    "TextIndex.match": lambda n, **o: tc.TextIndex(texts(n)).match(texts(n), threshold=0.5, k=2, **o),
    "Index.search": lambda n, **o: index_of(dense(n)).search(dense(n), **o),
    "Index.search in sparse rows": lambda n, **o: index_of(sparse(n)).search(sparse(n), **o),
    "Index.range_search": lambda n, **o: index_of(dense(n)).range_search(dense(n), 0.9, **o),
    "Index.prepare": lambda n, **o: index_of(dense(n, 256) / np.arange(1, 257, dtype="f")).prepare(**o),
    "Index.train": lambda n, **o: index_of(dense(n)).train(lists=n // 20, **o),
    "Index.train of a graph": lambda n, **o: index_of(dense(n)).train(method="graph", **o),
}
SMALL = 300
LARGE = 100_000


class Stop(Exception):
    pass


@pytest.mark.parametrize("name", CALLS)
def test_progress_ends_with_one_and_changes_no_result(name, capsys):
    fractions = []
    reported = CALLS[name](SMALL, progress=fractions.append)
    assert pickle.dumps(reported) == pickle.dumps(CALLS[name](SMALL))
    assert fractions == sorted(fractions)
    assert (fractions[0], fractions[-1], fractions.count(1.0)) == (0.0, 1.0, 1)
    assert capsys.readouterr() == ("", "")


@pytest.mark.parametrize("name", CALLS)
def test_a_long_call_reports_on_its_way_and_stops_at_an_exception(name):
    fractions = set()

    def receive(fraction):
        assert threading.current_thread() is threading.main_thread()
        assert fraction < 0.99, sorted(fractions)
        fractions.add(fraction)
        # Two steps, since the first may only be that of a preparation.
        if sum(seen > 0.001 for seen in fractions) == 2:
            raise Stop

    with pytest.raises(Stop):
        CALLS[name](LARGE, threads=1, progress=receive)


def test_a_cancelled_dedupe_files_writes_nothing(tmp_path):
    source = tmp_path / "in.jsonl"
    out = tmp_path / "out.jsonl"
    source.write_text("".join(json.dumps({"text": text}) + "\n" for text in texts(LARGE)) * 10)

    def receive(fraction):
        if fraction > 0:
            raise Stop

    with pytest.raises(Stop):
        tc.dedupe_files(source, 0.8, out=out, threads=1, progress=receive)
    assert not out.exists()


def test_the_function_can_use_the_index_that_is_being_trained():
    index = index_of(dense(LARGE))

    def receive(fraction):
        assert index.search(dense(LARGE)[:100], 1, threads=1)[0][7] == 7
        if fraction > 0:
            raise Stop

    with pytest.raises(Stop):
        index.train(method="graph", threads=1, progress=receive)
    assert index.training is None


def test_the_function_can_change_the_index_that_is_being_searched():
    index = index_of(dense(5_000))
    added = []
    index.search(dense(1_000), device="scalar", progress=lambda _: added.extend(index.add(dense(1))))
    assert len(added) > 2 and len(index) == 5_000 + len(added)


@pytest.mark.parametrize("wrong", [None, 1, "bar"])
def test_other_values_are_refused(wrong):
    with pytest.raises(TypeError, match="progress: got .*, expected True, False or a function"):
        tc.search([[1]], [[1]], progress=wrong)


class Terminal(io.StringIO):
    def isatty(self):
        return True


class Notebook(io.StringIO):
    __module__ = "ipykernel.iostream"


def drawn(stream, monkeypatch, seconds_per_percent):
    now = 0
    monkeypatch.setattr(sys, "stderr", stream)
    monkeypatch.setattr(_progress.time, "monotonic", lambda: now)
    with _progress.reporting(True, "work") as report:
        for percent in range(1, 100):
            now += seconds_per_percent
            report(percent / 100)
    return stream.getvalue()


@pytest.mark.parametrize("stream", [Terminal, Notebook])
def test_a_terminal_and_a_notebook_get_one_line(stream, monkeypatch):
    text = drawn(stream(), monkeypatch, 1)
    assert "\rwork [############            ]  50% 0:50\r" in text
    assert text.endswith("\rwork [########################] 100% 1:39\n") and text.count("\n") == 1


@pytest.mark.parametrize(("seconds_per_percent", "lines"), [(0, 1), (1, 10)])
def test_a_log_gets_few_whole_lines(seconds_per_percent, lines, monkeypatch):
    text = drawn(io.StringIO(), monkeypatch, seconds_per_percent)
    assert "\r" not in text and text.count("\n") == lines and "100%" in text


def test_a_bar_goes_to_stderr_and_survives_its_absence(capsys, monkeypatch):
    tc.search([[1]], [[1]], progress=True)
    shown = capsys.readouterr()
    assert shown.out == "" and shown.err.startswith("search [")

    closed = io.StringIO()
    closed.close()
    for stream in None, closed:
        monkeypatch.setattr(sys, "stderr", stream)
        assert tc.search([[1]], [[1]], 1, progress=True)[0] == 0
