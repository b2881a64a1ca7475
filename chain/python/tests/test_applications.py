"""What happens around the documents of an application: drops, reruns, forks, lost responses and large requests."""

import asyncio
import contextlib
import http.client
import http.server
import json
import os
import shutil
import subprocess
import sys
import threading
import urllib.error
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import date
from pathlib import Path

import numpy as np
import pytest
from langchain_core.embeddings import DeterministicFakeEmbedding
from llama_index.core.schema import TextNode
from llama_index.core.vector_stores import MetadataFilter, MetadataFilters, SimpleVectorStore, VectorStoreQuery
from nodes import TOKEN, everywhere, node, run, unix

import tensorchain as tc
from tensorchain.langchain import TensorChainVectorStore as LangChainStore
from tensorchain.llama_index import TensorChainVectorStore as LlamaStore

MODEL = DeterministicFakeEmbedding(size=4)
DROPPED = b"tensor-chain/collection\0\1\0\0\0\0"
on_nodes = pytest.mark.parametrize("address", ["url", "sharded_url"], indirect=True)


@pytest.fixture
def name():
    return uuid.uuid4().hex


@pytest.fixture
def address(request):
    return request.getfixturevalue(request.param)


def filled(ledger, name, count):
    notes = ledger.create_collection(name, 2)
    notes.put_many([f"{n:04}" for n in range(count)], np.ones((count, 2)), [f"text {n}" for n in range(count)])
    return notes


def ask(url, body=None):
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(urllib.request.Request(url, data, {"content-type": "application/json"})) as response:
        return json.load(response)


@on_nodes
def test_a_drop_goes_on_after_the_name_is_used_again(address, name):
    ledger, drop = tc.connect(address), f"{address}/v1/collections/{name}/drop"
    filled(ledger, name, 600)
    first = ask(drop, {})
    new = ledger.create_collection(name, 2)
    new.put("0550", [1, 0])
    assert ask(drop, {"after": first["next"]}) == {"deleted": 99}
    assert ask(drop, {"after": ""}) == {"deleted": 0}
    assert ledger.keys(new.prefix) == [new.prefix + "0550"]


@everywhere
@pytest.mark.parametrize("is_created_again", [False, True])
def test_no_read_finds_what_an_interrupted_drop_has_left(ledger, name, is_created_again):
    notes = filled(ledger, name, 3)
    then, early = notes.state(), ledger.transaction()
    proof = notes.prove("0002", at=then)
    early.put(name, notes.get("0002", transaction=early).text)
    ledger.put(f"_collection:{name}", DROPPED)
    if is_created_again:
        filled(ledger, name, 1)
        assert ledger.collections()[name] == 1
        with pytest.raises(ValueError, match="dropped"):
            notes.prove("0002", at=notes.state())
        with pytest.raises(KeyError):
            notes.update("0002", text="revived")
    assert notes.get("0002", transaction=ledger.transaction()) is None
    with pytest.raises(ValueError, match="dropped"):
        notes.prove("0002")
    with pytest.raises(tc.ConflictError):
        early.commit()
    assert ledger.leftovers()[name] == ledger.delete_leftovers(name) == 3 - is_created_again
    assert (name in ledger.leftovers(), len(ledger.keys(notes.prefix))) == (False, is_created_again)
    assert notes.prove("0002", at=then) == proof != notes.prove("0002")


@everywhere
def test_ordinary_keys_are_no_leftovers(ledger, name):
    ledger.put(f"_document:{name}/a", "plain")
    for call in ledger.delete_leftovers, ledger.drop_collection:
        with pytest.raises(ValueError, match="no collection"):
            call(name)
    assert ledger.get(f"_document:{name}/a") == b"plain"


def test_a_process_shares_a_directory_until_its_last_handle_is_closed(tmp_path):
    path = tmp_path / "data"
    first, second = LangChainStore(MODEL, path, "a"), LlamaStore(f"{path}/../data", "a")
    first.add_texts(["one"])
    first.close()
    third = tc.Ledger(path)
    assert [found.text for found in second.get_nodes()] == ["one"]
    second.close()
    LangChainStore(MODEL, third).close()
    assert third.collections() == {"a": 1}
    third.close()
    run("put", "key", "value", "--data-dir", path)
    deleted = tc.Ledger(path)
    shutil.rmtree(path)
    path.mkdir()
    assert (deleted.height, tc.Ledger(path).height) == (3, 0)


@unix
def test_a_forked_child_reconnects_and_is_told_what_workers_should_do(url, name, tmp_path):
    script = f"""
import os, tensorchain as tc
local, notes = tc.Ledger("data"), tc.connect("{url}").create_collection("{name}", 1)
notes.put("before", [1])
if os.fork() == 0:
    notes.put("child", [1])
    try:
        tc.Ledger("data")
    except OSError as error:
        print("tensorchain node" in str(error))
    raise SystemExit
assert os.wait()[1] == 0
notes.put("after", [1])
print(notes.count())
"""
    environment = {**os.environ, "PYTHONPATH": str(Path(tc.__file__).parents[1])}
    assert subprocess.check_output([sys.executable, "-c", script], cwd=tmp_path, env=environment) == b"True\n3\n"


@contextlib.contextmanager
def losing_responses(url, expired):
    """A proxy that loses the first response to each write, as when the leader dies after the commit.

    It also hides from the node the session of one write for each item that is put in `expired`.
    """
    seen = set()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = self.rfile.read(int(self.headers.get("content-length", 0)))
            if "x-client-id" in self.headers and expired:
                self.headers.replace_header("x-client-id", expired.pop())
            with contextlib.closing(http.client.HTTPConnection(url.removeprefix("http://"))) as upstream:
                upstream.request(self.command, self.path, body, dict(self.headers))
                response = upstream.getresponse()
                content, request = response.read(), (self.path, body, self.headers.get("x-sequence"))
            if self.command != "GET" and request not in seen and b"session_expired" not in content:
                return seen.add(request)
            self.send_response_only(response.status)
            for header in response.getheaders():
                self.send_header(*header)
            self.end_headers()
            self.wfile.write(content)

        do_POST = do_PUT = do_GET

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@on_nodes
def test_writes_whose_responses_are_lost_are_applied_once(address, name):
    expired = []
    with losing_responses(address, expired) as url:
        ledger = tc.connect(url, timeout=120)
        notes = filled(ledger, name, 1200)
        expired.append("999999999")
        notes.update("1199", text="new")
        assert notes.delete(filter={"$id": {"$lt": "0600"}}) == 600
        assert [ledger.drop_collection(name) for _ in range(2)] == [600, 0]
        ledger.put_vectors([name], np.ones((1, 4)))
        assert [len(ledger.history(key)) for key in (notes.prefix + "0000", notes.prefix + "1199", name)] == [2, 3, 1]


@on_nodes
@pytest.mark.parametrize(
    ("dim", "text_bytes", "queries", "k", "with_vectors"),
    [(8192, 1, 50, 12, False), (16384, 1, 50, 1, False), (2, 100_000, 16, 12, False), (8192, 1, 12, 16, True)],
)
def test_a_node_answers_the_large_searches_that_a_directory_does(
    address, name, dim, text_bytes, queries, k, with_vectors
):
    def results(ledger):
        notes = ledger.create_collection(name, dim)
        notes.put_many(map(str, range(k)), vectors[:k], [f"{n:x}" * text_bytes for n in range(k)], [{"a": 1}] * k)
        lists = notes.search_many(vectors[k:], k, with_vectors=with_vectors)
        return [[(*found[:3], found.score, np.sum(found.vector)) for found in nearest] for nearest in lists]

    vectors = np.random.default_rng(0).normal(size=(k + queries, dim))
    assert results(tc.connect(address, timeout=120)) == results(tc.Ledger(None))


def damage_a_document(ledger, directory):
    """Adds a collection with a document that fails whoever reads it, so that a test sees what is not read."""
    other = filled(ledger, "other", 300)
    other.put("last", [1, 0], "damaged" * 100)
    ledger.put("key", "value")
    ledger.prove("key")  # The first proof hashes every block.
    [log] = directory.glob("blocks*.log")
    with log.open("r+b") as file:
        file.seek(file.read().index(b"damaged"))
        file.write(b"D")


@pytest.mark.parametrize("read", ["search", "list", "proof"])
def test_a_read_does_not_touch_the_documents_of_other_collections(tmp_path, read):
    ledger = tc.Ledger(tmp_path)
    own = filled(ledger, "own", 2)
    damage_a_document(ledger, tmp_path)
    then = own.put("late", [1, 0]).height
    own.put("late", [0, 1])
    assert read != "search" or len(own.search([1, 0])) == 3
    assert read != "list" or ledger.collections() == {"other": 301, "own": 3}
    assert read != "proof" or tc.verify_document(own.prove("late", at=then), "own", "late", ledger.key_file())[0]
    with pytest.raises(OSError):
        ledger.collection("other").get("last")


def test_sql_passes_over_documents_without_reading_them(tmp_path):
    with node(tmp_path, 1) as url:
        damage_a_document(tc.connect(url), tmp_path)
        assert "(1 row)" in run("sql", "-c", "SELECT * FROM kv", "--endpoint", url)


def test_a_store_notices_a_drop_and_a_new_metric(ledger, name):
    store = LangChainStore(MODEL, ledger, name)
    store.add_texts(["a"])
    assert len(store.similarity_search("a")) == 1
    ledger.drop_collection(name)
    assert store.similarity_search("a") == []
    store.add_texts(["a"])
    then = ledger.height
    ledger.drop_collection(name)
    LangChainStore(MODEL, ledger, name, metric="l2").add_texts(["a", "b"])
    for at in None, then:
        assert store.similarity_search_with_relevance_scores("a", 1, at=at)[0][1] == pytest.approx(1, abs=1e-3)


def test_llama_index_takes_any_number_of_ids(ledger, name):
    store, ids = LlamaStore(ledger, name, metric="l2"), [f"{n:05}" for n in range(11_000)]
    store.add([TextNode(id_=id, embedding=[float(id)]) for id in [*ids[::1000], "11000"]])
    assert store.query(VectorStoreQuery([20_000.0], 2, node_ids=ids)).ids == ["10000", "09000"]
    assert store.query(VectorStoreQuery([0.0], 2, doc_ids=ids)).ids == []
    assert [found.node_id for found in store.get_nodes(ids)] == ids[::1000]
    store.delete_nodes(ids)
    assert ledger.collections()[name] == 1


@pytest.mark.parametrize("method", ["add", "query", "delete", "delete_nodes", "get_nodes", "clear"])
def test_llama_index_does_not_block_the_event_loop(ledger, monkeypatch, method):
    threads = []
    monkeypatch.setattr(LlamaStore, method, lambda *_: threads.append(threading.current_thread()))
    call = getattr(LlamaStore(ledger), "async_add" if method == "add" else f"a{method}")
    asyncio.run(call() if method == "clear" else call([]))
    assert threads[0] is not threading.current_thread()


@pytest.mark.parametrize(("operator", "value"), [("contains", "ab"), ("is_empty", None)])
def test_llama_index_filters_agree_with_its_own_store(ledger, name, operator, value):
    fields = ["ab", "cabd", "a", "", None, [], [""], [None], ["ab"], ["cabd"], {}, {"a": 1}]
    nodes = [TextNode(id_=str(n), embedding=[1.0], metadata={"f": field}) for n, field in enumerate(fields)]
    filters = MetadataFilters(filters=[MetadataFilter(key="f", operator=operator, value=value)])
    found = []
    for store in SimpleVectorStore(), LlamaStore(ledger, name):
        store.add(nodes)
        found.append(sorted(store.query(VectorStoreQuery([1.0], 20, filters=filters)).ids))
    assert found[0] == found[1]


def test_histories_and_blocks_show_documents(url, name):
    ledger, contents = tc.connect(url), {"text": "east", "metadata": {"year": 2020}}
    notes = ledger.create_collection(name, 1)
    height = notes.put("a", [1], **contents).height
    [change] = ask(f"{url}/v1/history/{notes.prefix}a")["changes"]
    assert change["document"] == contents and "value" in change
    assert ask(f"{url}/v1/blocks/{height}")["documents"] == {"0": contents}
    assert ledger.history(notes.prefix + "a")[0].document == contents


def test_an_address_without_a_scheme_gives_a_warning(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.warns(UserWarning, match="local directory"):
        LangChainStore(MODEL, "127.0.0.1:8001")


@pytest.mark.parametrize(
    "value", [float("nan"), np.float32("inf"), date(2020, 1, 1), uuid.UUID(int=1), "a\ud800"], ids=ascii
)
def test_bad_metadata_is_named_before_anything_is_embedded(ledger, name, value):
    metadata, place = [{}, {"good": 1, "a": {"b": [0, value]}}], r"row 1: metadata\['a'\]\['b'\]\[1\]: got"
    with pytest.raises((TypeError, ValueError), match=place):
        LangChainStore(None, ledger, name).add_texts(["a", "b"], metadata)
    with pytest.raises((TypeError, ValueError), match=place):
        ledger.create_collection(name, 1).put_many(["a", "b"], [[1], [1]], metadata=metadata)


def test_a_date_on_shards_is_refused_with_advice_that_reads_all_documents(sharded_url, name):
    with pytest.raises(ValueError, match=r"pass the token.*only that shard"):
        filled(tc.connect(sharded_url), name, 1).count(at=date(2999, 1, 1))


@everywhere
def test_concurrent_updates_keep_each_other_and_the_vector(ledger, name):
    notes = ledger.create_collection(name, 2)
    notes.put("a", [0.1, 0.7], "old", {"gone": 1, "by": {"kept": None}})
    vector, fields = notes.get("a").vector, {str(n): n for n in range(12)}
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda field: notes.update("a", metadata={"by": {field: fields[field]}}), fields))
    notes.update("a", text="new", metadata={"gone": None})
    [found] = notes.search([1, 1], filter={"by.7": 7}, with_vectors=True)
    assert (found.text, found.metadata, list(found.vector)) == ("new", {"by": {"kept": None, **fields}}, list(vector))
    with pytest.raises(KeyError, match="no document"):
        notes.update("b", text="")
    with pytest.raises(ValueError, match="KiB"):
        notes.update("a", metadata={"long": "x" * 300_000})


@on_nodes
def test_the_routes_update_and_delete(address, name):
    notes, route = filled(tc.connect(address), name, 3), f"{address}/v1/collections/{name}"
    assert ask(f"{route}/update", {"id": "0001", "text": "new"})["height"] == notes.get("0001").height
    assert ask(f"{route}/delete", {"filter": {"$text": {"$contains": "new"}}}) == {"deleted": 1}
    with pytest.raises(urllib.error.HTTPError, match="404") as refusal:
        ask(f"{route}/update", {"id": "0001", "text": "again"})
    refusal.value.close()


@everywhere
def test_a_filter_finds_a_substring_of_the_text(ledger, name):
    notes, one = filled(ledger, name, 2400), {"$text": {"$contains": "1"}}
    then, ids = notes.state(), [f"{n:04}" for n in range(2400) if "1" in str(n)]
    notes.update("0001", text="één")
    assert [found.id for found in notes.list(one, at=then)] == ids
    assert [found.id for found in notes.search([1, 1], 2, filter=one)] == ids[1:3]
    assert notes.count({"$or": [{"$text": {"$contains": "én"}}, {"$id": "0002"}]}) == 2
    assert notes.count({"$text": {"$not": {"$contains": "1"}}, "$id": {"$lt": "0012"}}) == 10
    assert notes.delete(filter=one) == len(ids) - 1
    for bad in "1", {"$contains": 1}, {"field": 1}:
        with pytest.raises(ValueError, match="substring"):
            notes.count({"$text": bad})


def test_both_stores_take_a_token_that_is_limited_to_their_collection(tmp_path):
    with node(tmp_path, 1) as url:
        token = run("token", "create", "tenant", "--role", "write", "--collection", "own", "--endpoint", url).strip()
        store = LangChainStore(MODEL, [url], "own", token=token)
        store.add_texts(["a", "b"], ids=["a", "b"])
        store.delete(["b"])
        store.ledger.collection("own").update("a", text="new")
        assert [found.text for found in LlamaStore(url, "own", token=token).get_nodes()] == ["new"]
        assert store.ledger.drop_collection("own") == 1
        with pytest.raises(PermissionError):
            LlamaStore(url, "other", token=token).get_nodes()
    with pytest.raises(ValueError, match="URL"):
        LlamaStore(tmp_path, token=TOKEN)
