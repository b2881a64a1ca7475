import pytest
from nodes import TOKEN, shared_node

import tensorchain as tc


@pytest.fixture(scope="module")
def url(tmp_path_factory):
    with shared_node(tmp_path_factory.mktemp("node"), 1) as url:
        yield url


@pytest.fixture(scope="module")
def sharded_url(tmp_path_factory):
    with shared_node(tmp_path_factory.mktemp("shards"), 2) as url:
        yield url


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    with tc.Ledger(tmp_path_factory.mktemp("chain"), dim=4, preset="dense") as ledger:
        yield ledger


@pytest.fixture
def ledger(request):
    kind = getattr(request, "param", "directory")
    source = request.getfixturevalue(kind)
    return source if kind == "directory" else tc.connect(source, token=TOKEN)
