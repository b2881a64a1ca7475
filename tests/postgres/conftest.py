"""Starts a cluster of three nodes with TLS and tokens, and PostgreSQL with pgvector to compare it with."""

import json
import os
import pwd
import secrets
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
import pytest
from pgvector.psycopg import register_vector

TIMEOUT_S = 120


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--program", type=Path, help="the program tensorchain")
    parser.addoption("--reference", type=Path, help="the bin folder of a PostgreSQL that has pgvector")
    parser.addoption("--node-modules", type=Path, help="a node_modules folder with node-postgres")
    parser.addoption("--rust-client", type=Path, help="the program of the folder rust")


@pytest.fixture(scope="session", autouse=True)
def without_settings() -> None:
    """The user's own settings must not lead a client to another server."""
    for name in [name for name in os.environ if name.startswith(("TENSORCHAIN_", "PG"))]:
        del os.environ[name]


def run(*command: str | Path, **options: Any) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False, **options)
    assert done.returncode == 0, done.stderr
    return done.stdout


@dataclass
class Cluster:
    addresses: list[str]
    """Each node's HOST:PORT. The first was the leader at the start."""
    tokens: dict[str, str]
    ca: Path
    http: list[str]
    """Each node's HOST:PORT for the API."""
    pids: list[int]

    def url(self, role: str = "write", node: int = 1) -> str:
        return f"postgresql://app:{self.tokens[role]}@{self.addresses[node]}/chain?sslmode=verify-full&sslrootcert={self.ca}"


@pytest.fixture(scope="session")
def cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Its vectors have four dimensions."""
    program, folder = request.config.getoption("--program").resolve(), tmp_path_factory.mktemp("cluster")
    ca, admin = folder / "certs/ca.pem", secrets.token_hex(16)
    env = os.environ | {"TENSORCHAIN_ADMIN_TOKEN": admin, "TENSORCHAIN_TOKEN": admin}
    pids: list[int] = []
    run(program, "cert", "127.0.0.1", cwd=folder)

    def start(name: str, *flags: str) -> dict[str, str]:
        listen = [f"--listen-{port}=127.0.0.1:0" for port in ("peer", "http", "pg")]
        tls = ["--tls-cert=certs/127.0.0.1.pem", "--tls-key=certs/127.0.0.1.key", f"--ca-file={ca}"]
        command = [program, "node", "--device=simd", "--output=json", f"--data-dir={name}", *listen, *tls, *flags]
        node = stack.enter_context(subprocess.Popen(command, cwd=folder, env=env, stdout=subprocess.PIPE, text=True))
        stack.callback(node.terminate)
        pids.append(node.pid)
        text = ""
        for line in node.stdout or []:
            text += line
            if text.endswith("}\n"):
                return json.loads(text)
        raise AssertionError("the node exited before it listened")

    def ask(node: dict[str, str], *command: str) -> str:
        return run(program, *command, f"--endpoint=https://{node['http_address']}", f"--ca-file={ca}", env=env).strip()

    with ExitStack() as stack:
        nodes = [start("first")]
        ask(nodes[0], "cluster", "init", "--dim=4", "--preset=dense")
        ask(nodes[0], "ready", "--wait")
        for name in ("second", "third"):
            nodes.append(start(name, f"--join={ask(nodes[0], 'cluster', 'ticket')}"))
            ask(nodes[-1], "ready", "--wait")
            ask(nodes[0], "cluster", "promote", nodes[-1]["node"])
        tokens = {role: ask(nodes[0], "token", "create", role, f"--role={role}") for role in ("read", "write")}
        addresses = [node["postgres_url"].removeprefix("postgresql://") for node in nodes]
        yield Cluster(addresses, tokens | {"admin": admin}, ca, [node["http_address"] for node in nodes], pids)


@pytest.fixture
def db(cluster: Cluster) -> Iterator[psycopg.Connection]:
    """A connection to a follower, whose tables are empty."""
    with psycopg.connect(cluster.url(), autocommit=True) as connection:
        register_vector(connection)
        for table in ("kv", "vectors"):
            # A transaction holds 1,000 operations.
            while connection.execute(f"DELETE FROM {table} LIMIT 1000").rowcount:
                pass
        yield connection


@pytest.fixture(scope="session")
def postgres(request: pytest.FixtureRequest) -> Iterator[psycopg.Connection]:
    """A new PostgreSQL that listens only on a socket in its own folder."""
    programs = request.config.getoption("--reference")
    if programs is None or not (programs / "initdb").exists():
        pytest.skip("no PostgreSQL with pgvector to compare with")
    with tempfile.TemporaryDirectory() as folder:
        options: dict[str, Any] = {"cwd": folder}
        if os.geteuid() == 0:  # which PostgreSQL refuses
            nobody = pwd.getpwnam("nobody")
            shutil.chown(folder, nobody.pw_uid, nobody.pw_gid)
            options |= {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}
        run(
            programs / "initdb", "-D", "data", "-U", "test", "-A", "trust", "-E", "UTF8", "--no-locale", "-N", **options
        )
        control = [
            programs / "pg_ctl",
            "-D",
            "data",
            "-l",
            "log",
            "-o",
            f"-c listen_addresses= -c fsync=off -k {folder}",
        ]
        run(*control, "start", **options)
        try:
            with psycopg.connect(host=folder, user="test", dbname="postgres", autocommit=True) as connection:
                connection.execute("CREATE EXTENSION vector")
                register_vector(connection)
                yield connection
        finally:
            run(*control, "stop", "--mode=immediate", **options)
