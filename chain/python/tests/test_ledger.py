"""`Ledger` and `connect` behave alike: most tests run on a directory, on one node and on two shards."""

import contextlib
import http.server
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
import uuid
from datetime import datetime, timezone
from pathlib import Path

import numpy as np
import pytest
import scipy.sparse as sp
from nodes import TOKEN, everywhere, node, run, unix, unsharded

import tensorchain as tc


@pytest.fixture
def prefix():
    return f"{uuid.uuid4().hex}/"


@everywhere
def test_values_come_back_with_their_history(ledger, prefix):
    key = prefix + "ключ ?#%"
    first = ledger.put(key, b"\x00\xff")
    assert ledger.get(key) == b"\x00\xff"
    second = ledger.put(key, "é")
    assert (ledger.get(key), ledger.keys(prefix)) == ("é".encode(), [key])
    third = ledger.delete(key)
    assert (ledger.get(key), ledger.keys(prefix)) == (None, [])
    history = ledger.history(key)
    assert [(change.height, change.operation, change.value) for change in history] == [
        (first.height, "put", b"\x00\xff"),
        (second.height, "put", "é".encode()),
        (third.height, "delete", None),
    ]
    assert abs((datetime.now(timezone.utc) - history[0].time).total_seconds()) < 600


@unsharded
def test_earlier_states_can_be_read(ledger, prefix):
    then = ledger.put_vector(prefix, [1, 0, 0, 0]).height
    assert ledger.delete(prefix).height == ledger.height
    assert ledger.get_vector(prefix) is None
    assert ledger.get_vector(prefix, at=then).tolist() == [1, 0, 0, 0]
    assert ledger.keys(prefix, at=then) == [prefix]
    assert ledger.nearest([1, 0, 0, 0], prefix=prefix, at=then) == [(prefix, 1.0, then, None)]
    with pytest.raises(ValueError, match="height"):
        ledger.get(prefix, at=ledger.height + 1)


@everywhere
def test_a_transaction_is_atomic_and_sees_its_own_writes(ledger, prefix):
    keys = [prefix + name for name in "abcdefgh"]
    with pytest.raises(ZeroDivisionError), ledger.transaction() as tx:
        tx.put(keys[0], "lost")
        raise ZeroDivisionError
    vector = np.ones(4, np.float32)
    with ledger.transaction() as tx:
        for key in keys:
            tx.put(key, key)
        tx.delete(keys[1])
        tx.put_vector(keys[2], vector)
        vector[:] = 9
        assert (tx.get(keys[0]), tx.get(keys[1])) == (keys[0].encode(), None)
        assert tx.get_vector(keys[2]).tolist() == [1] * 4
        assert ledger.keys(prefix) == []
    assert tx.receipt.height > 0
    assert ledger.keys(prefix) == [keys[0], *keys[2:]]
    assert ledger.transaction().get_vector(keys[2]).tolist() == [1] * 4
    with pytest.raises(ValueError, match="has ended"):
        tx.put(keys[0], "late")


@everywhere
def test_a_stale_read_is_a_conflict(ledger, prefix):
    with pytest.raises(tc.ConflictError, match=prefix + "read"), ledger.transaction() as tx:
        ledger.put(prefix + "read", "new")
        assert tx.get(prefix + "read") is None
        tx.put(prefix + "written", "never")
    assert ledger.get(prefix + "written") is None


@unsharded
def test_opposite_deltas_conflict_and_committed_ones_are_found(ledger, prefix):
    deltas = {"up": [1, 1, 0, 0], "aside": [1, -1, 0, 0], "down": [-1, -1, 0, 0]}
    up, aside, down = transactions = [ledger.transaction() for _ in deltas]
    for tx, (name, delta) in zip(transactions, deltas.items(), strict=True):
        tx.put(prefix + name, "")
        tx.set_delta(delta)
    receipt = up.commit()
    aside.commit()
    with pytest.raises(tc.ConflictError, match="deltas conflict"):
        down.commit()
    best, other = ledger.similar([2, 2, 0, 0], prefix=prefix)
    assert (best.keys, best.height) == ([prefix + "up"], receipt.height)
    assert (best.score, other.score) == pytest.approx((1, 0))


def test_an_embedding_under_the_jaccard_rule_warns_and_its_conflict_names_the_remedy():
    deltas = np.random.default_rng(0).normal(size=(2, 384))
    with tc.Ledger(None, dim=384) as ledger:
        first, second = transactions = [ledger.transaction() for _ in deltas]
        for number, tx in enumerate(transactions):
            tx.put(f"key-{number}", "")
            with pytest.warns(UserWarning, match='Jaccard rule.*preset="dense"'):
                tx.set_delta(deltas[number])
        first.commit()
        with pytest.raises(tc.ConflictError, match='Jaccard rule.*"key-0".*preset dense'):
            second.commit()


@everywhere
def test_nearest_agrees_with_numpy(ledger, prefix):
    rows = np.random.default_rng(0).integers(-99, 99, (1100, 4))
    keys = [f"{prefix}{row:04}" for row in range(len(rows))]
    assert len(ledger.put_vectors(keys, rows)) == 2
    distances = np.linalg.norm(rows - rows[1050], axis=1)
    found = ledger.nearest(rows[1050], 5, metric="l2", prefix=prefix)
    assert [near.key for near in found] == [keys[row] for row in distances.argsort(kind="stable")[:5]]
    assert [near.score for near in found] == pytest.approx(np.sort(distances)[:5])


@unsharded
def test_concurrent_additions_merge_or_conflict(ledger, prefix):
    begin = ledger.height
    first = ledger.add(prefix, [0, 2, 0, 0], begin=begin)
    assert (first.receipt.height, *first[1:]) == (begin + 1, "applied", True, 0, False)
    assert not ledger.add(prefix, [0, 2, 0, 0], begin=begin, deduplicate=True).applied
    with pytest.raises(tc.ConflictError, match="addition"):
        ledger.add(prefix, [0.5, 2, 0, 0], begin=begin)
    assert ledger.add(prefix, [1, 0, 0, 0], begin=begin).outcome == "orthogonal"
    assert ledger.get_vector(prefix).tolist() == [1, 2, 0, 0]
    with pytest.raises(ValueError, match="needs begin"):
        ledger.add(prefix, [1, 0, 0, 0], deduplicate=True)


@everywhere
def test_a_transaction_adds_in_order(ledger, prefix):
    keys = [prefix + name for name in "abc"]
    ledger.add(keys[0], [5, 0, 0, 0])
    with ledger.transaction() as tx:
        tx.put_vector(keys[1], [0, 1, 0, 0])
        for key in keys:
            tx.add(key, [-2, 0, 0, 0])
        tx.put_vector(keys[2], [0, 0, 1, 0])
        with pytest.raises(ValueError, match="after the commit"):
            tx.get(keys[0])
    assert [ledger.get_vector(key).tolist() for key in keys] == [[3, 0, 0, 0], [-2, 1, 0, 0], [0, 0, 1, 0]]


@unsharded
def test_a_rule_is_tried_enforced_and_removed(ledger, prefix):
    height = ledger.put_vector(prefix, [3, 4, 0, 0]).height
    rule = tc.Rule("short", {"type": "max_norm", "limit": np.float32(2)}, prefix)
    assert ledger.check_rules(rule)[1:] == (1, [(height, "short", prefix, 3)])
    assert ledger.put_rule(rule).height == height + 1
    assert (ledger.rules(), ledger.check_rules(limit=0)[1:]) == ([rule], (1, []))
    with pytest.raises(ValueError, match='rule "short"'):
        ledger.put_vector(prefix, [0, 0, 3, 0])
    ledger.remove_rule("short")
    ledger.put_vector(prefix, [0, 0, 3, 0])
    with pytest.raises(ValueError, match="no rule"):
        ledger.remove_rule("short")
    with pytest.raises(ValueError, match="expected one of `max_norm`"):
        ledger.put_rule(tc.Rule("odd", {"type": "square"}))


@unsharded
def test_a_codebook_is_trained_installed_and_used(ledger, prefix):
    ledger.put_vectors([prefix + name for name in "abc"], [[2, 0, 0, 0], [3, 0, 0, 0], [0, 0, 0, 1]])
    centroids = ledger.train_codebook(2, prefix=prefix, kind="keys")
    assert ledger.codebook() is None
    assert ledger.install_codebook(centroids) == 1
    codebook = ledger.codebook(prefix=prefix, kind="keys")
    assert sorted(zip(codebook.counts, codebook.centroids.tolist(), strict=True)) == [
        (1, [0, 0, 0, 1]),
        (2, [1, 0, 0, 0]),
    ]
    assert (codebook.epoch, codebook.metric, codebook.mean_error) == (1, "cosine", 0)
    with pytest.raises(ValueError, match="dimension"):
        ledger.install_codebook([[1, 0]])


def test_the_crdt_store_holds_its_four_types(url, directory, prefix):
    crdt = tc.connect(url, token=TOKEN).crdt
    keys = counter, log, pattern, register = [prefix + name for name in ("counter", "log", "pattern", "register")]
    assert [crdt.add(counter, 2**62, idempotency_key=key) for key in "aabc"] == [True, False, True, True]
    crdt.set(register, {"door": "open"})
    crdt.append(log, "first")
    crdt.append(log, [2])
    assert [crdt.get(key) for key in (counter, register, log)] == [3 * 2**62, {"door": "open"}, ["first", [2]]]
    crdt.put_pattern(pattern, [0, 2, 0], confidence=0.5, citations=["run-4"])
    found = crdt.get(pattern)
    assert found.vector == pytest.approx([0, 2, 0], abs=0.01)
    assert (found.confidence, found.citations, found.conflicts) == (0.5, ["run-4"], [])
    assert crdt.nearest([0, 1, 0]) == [(pattern, 1)]
    crdt.resolve(pattern, found.version)
    with pytest.raises(ValueError, match="version"):
        crdt.resolve(pattern, "none")
    with pytest.raises(ValueError, match="holds a log"):
        crdt.add(log)
    assert crdt.keys(prefix) == keys
    assert (crdt.delete(log), crdt.get(log), crdt.delete(log)) == (True, None, False)
    with pytest.raises(ValueError, match="needs a cluster"):
        directory.crdt.get(counter)


@pytest.mark.parametrize(
    ("problem", "cause", "exception"),
    [
        ({"code": "transaction_failed"}, {"code": "aborted", "reason": "other words"}, tc.ConflictError),
        ({"code": "invalid_request", "what": "authorization"}, {"code": "forbidden", "needs": "read"}, PermissionError),
    ],
)
def test_an_exception_follows_the_cause_and_not_the_message(problem, cause, exception):
    body = json.dumps({"error": {**problem, "message": "other words", "reason": "other words", "cause": cause}})

    class Refusing(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(409)
            self.end_headers()
            self.wfile.write(body.encode())

    with http.server.HTTPServer(("127.0.0.1", 0), Refusing) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        with pytest.raises(exception, match="other words"):
            tc.connect(f"http://127.0.0.1:{server.server_port}")


def test_wide_rows_are_split_into_blocks_that_fit():
    rows = np.random.default_rng(0).normal(size=(60, 4096))
    ledger = tc.Ledger(None, dim=4096)
    assert len(ledger.put_vectors(map(str, range(60)), rows)) > 1
    assert ledger.get_vector("59") == pytest.approx(rows[59], abs=1e-3)


@unsharded
def test_a_proof_holds_only_for_its_key_and_signers(ledger, prefix):
    height = ledger.put(prefix, "70").height
    proof, trust = ledger.prove(prefix), ledger.public_keys()
    assert tc.verify_proof(proof, prefix, trust) == (b"70", height)
    assert tc.verify_proof(ledger.prove("absent"), "absent", "\n".join(trust)).value is None
    for arguments in [
        (proof, "other", trust),
        (proof, prefix, tc.Ledger(None).public_keys()),
        (proof[:-9], prefix, trust),
    ]:
        with pytest.raises(ValueError, match=r"proof|chain|checkpoint"):
            tc.verify_proof(*arguments)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_a_proof_and_its_keys_hold_as_windows_saves_them(encoding):
    ledger = tc.Ledger(None)
    ledger.put("k", "70")
    proof, trust = (
        text.replace("\n", "\r\n").encode(encoding).decode() for text in (ledger.prove("k"), ledger.key_file())
    )
    assert tc.verify_proof(proof, "k", trust) == (b"70", 1)


def test_a_shard_has_its_own_heights_and_keys(sharded_url, prefix):
    receipt = tc.connect(sharded_url).put(prefix, "1")
    shard = tc.connect(sharded_url, shard=receipt.shard)
    assert shard.get(prefix, at=receipt.height - 1) is None
    assert tc.verify_proof(shard.prove(prefix), prefix, shard.public_keys()).value == b"1"


@unsharded
def test_bad_input_names_its_fault_and_writes_nothing(ledger):
    height = ledger.put("text", "x").height
    for error, message, call in [
        (TypeError, "key: got int", lambda: ledger.get(1)),
        (ValueError, "key: got 0 bytes", lambda: ledger.put("", "x")),
        (TypeError, "use put_vector", lambda: ledger.put("k", [1, 2])),
        (ValueError, "component 1: got nan", lambda: ledger.put_vector("k", np.ma.masked_equal([1, 2, 3, 4], 2))),
        (TypeError, "expected dense rows", lambda: ledger.put_vectors(["k"], sp.csr_array([[1, 2, 3, 4]]))),
        (ValueError, "bytes", lambda: ledger.put("k", b"x" * (2 << 20))),
        (ValueError, r"shape \(3,\), expected \(4,\)", lambda: ledger.put_vector("k", [1, 2, 3])),
        (
            ValueError,
            "row 1: vector: component 2",
            lambda: ledger.put_vectors(["a", "b"], [[0] * 4, [0, 0, np.nan, 0]]),
        ),
        (ValueError, "not a vector", lambda: ledger.get_vector("text")),
        (ValueError, "not a vector", lambda: ledger.transaction().get_vector("text")),
        (ValueError, "at: got -1", lambda: ledger.get("k", at=-1)),
        (ValueError, "metric: got", lambda: ledger.nearest([1] * 4, metric="manhattan")),
    ]:
        with pytest.raises(error, match=message):
            call()
    assert ledger.height == height


def test_threads_that_retry_lose_no_update(ledger, prefix):
    def increment():
        while True:
            with contextlib.suppress(tc.ConflictError):
                with ledger.transaction() as tx:
                    tx.put(prefix, str(int(tx.get(prefix) or 0) + 1))
                return

    threads = [threading.Thread(target=increment) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert ledger.get(prefix) == b"8"


def test_a_directory_is_locked_until_closed_and_keeps_its_dimension(tmp_path):
    with tc.Ledger(tmp_path, dim=3) as ledger:
        ledger.put("k", "v")
        with pytest.raises(OSError, match=r"lock|in use"):
            tc.Ledger(tmp_path)
    with pytest.raises(ValueError, match="closed"):
        ledger.get("k")
    with pytest.raises(ValueError, match="created with 3"):
        tc.Ledger(tmp_path, dim=4)
    assert tc.Ledger(tmp_path).get("k") == b"v"


@unix
def test_a_forked_child_opens_its_own_ledger(tmp_path):
    script = """
import os, sys, tensorchain as tc
ledger = tc.Ledger("parent", dim=2)
ledger.put("k", "before")
if os.fork() == 0:
    try:
        ledger.put("k", "child")
    except RuntimeError as error:
        print(error)
    own = tc.Ledger("child", dim=2)
    own.put_vector("v", [1, 0])
    print(own.nearest([1, 0])[0].key)
    sys.exit()
assert os.wait()[1] == 0
print(ledger.put("k", "after").height)
"""
    environment = {**os.environ, "PYTHONPATH": str(Path(tc.__file__).parents[1])}
    printed = subprocess.check_output([sys.executable, "-c", script], cwd=tmp_path, env=environment, timeout=60)
    assert printed.splitlines() == [b"the ledger was opened before a fork: open it in this process", b"v", b"2"]


def test_tls_and_tokens(tmp_path):
    run("cert", "127.0.0.1", cwd=tmp_path)
    ca, certificate, key = (tmp_path / "certs" / name for name in ("ca.pem", "127.0.0.1.pem", "127.0.0.1.key"))
    with node(tmp_path / "node", 1, ["--tls-cert", certificate, "--tls-key", key], ["--ca-file", ca]) as url:
        token = run("token", "create", "reader", "--role", "read", "--endpoint", url, "--ca-file", ca).strip()
        reader = tc.connect(url, token=token, ca_file=ca)
        assert reader.get("k") is None
        for as_read_from_a_file in (f"{token}\n", f"\ufeff{token}\r\n"):
            assert tc.connect(url, token=as_read_from_a_file, ca_file=ca).get("k") is None
        with pytest.raises(PermissionError, match="role write"):
            reader.put("k", "v")
        with pytest.raises(PermissionError, match="token"):
            tc.connect(url, token="wrong", ca_file=ca)
        with pytest.raises(ConnectionError, match=r"certificate \(ca_file=\)"):
            tc.connect(url, token=token)
        with pytest.raises(ValueError, match="expected http://host:port"):
            tc.connect(url.replace("https", "ftp"))


def test_a_silent_server_times_out_and_can_be_interrupted():
    with socket.create_server(("127.0.0.1", 0)) as server:
        url = f"http://127.0.0.1:{server.getsockname()[1]}"

        def interrupt():
            accepted.append(server.accept()[0])
            signal.raise_signal(signal.SIGINT)

        accepted, started = [], time.monotonic()
        previous = signal.signal(signal.SIGINT, signal.default_int_handler)
        threading.Thread(target=interrupt).start()
        with pytest.raises(KeyboardInterrupt):
            tc.connect(url, timeout=60)
        signal.signal(signal.SIGINT, previous)
        assert time.monotonic() - started < 30
        accepted[0].close()
        with pytest.raises(ConnectionError):
            tc.connect(url, timeout=0.1)


def test_numbers_that_rounding_would_lose_are_refused_and_nothing_is_written():
    ledger = tc.Ledger(None, dim=3)
    notes = ledger.create_collection("notes", 3)
    ledger.add("sum", [40000, 0, 0])
    height, coarse = ledger.height, [450000, 3, 0.031]

    def in_a_transaction():
        with ledger.transaction() as transaction:
            transaction.put_vector("key", coarse)

    for write in [
        lambda: ledger.put_vector("key", coarse),
        lambda: ledger.put_vectors(["a", "b"], [[1, 2, 3], coarse]),
        lambda: ledger.add("key", coarse),
        lambda: ledger.add("sum", [1, 0, 0]),
        lambda: notes.put("id", coarse),
        lambda: notes.put_many(["a", "b"], [[1, 2, 3], coarse]),
        in_a_transaction,
    ]:
        with pytest.raises(ValueError, match="16-bit"):
            write()
    assert ledger.height == height
