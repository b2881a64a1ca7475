"""Starts and stops the servers that the benchmarks measure. Both keep their data in a folder of the caller's."""

import http.client
import json
import os
import pwd
import secrets
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg

TIMEOUT_S = 300
MAX_IDLE_S = 2
"""The node closes idle connections, so an older one is not reused."""


class BenchError(Exception):
    """A server failed or gave a wrong result."""


def run(command: list[str | Path], **options: Any) -> None:
    """Runs a program to its end. Its output is shown only if it fails."""
    done = subprocess.run(command, capture_output=True, errors="replace", check=False, **options)
    if done.returncode != 0:
        raise BenchError(f"{' '.join(map(str, command))} exited with {done.returncode}: {done.stderr.strip()}")


def environment() -> dict[str, str]:
    """This process's environment without the user's settings for either system: the defaults are measured."""
    return {name: value for name, value in os.environ.items() if not name.startswith(("TENSORCHAIN_", "PG"))}


class Node:
    """A cluster of one node on loopback, with the dense preset."""

    def __init__(self, program: Path, folder: Path) -> None:
        self.program, self.folder = program, folder
        self.env = environment() | {"TENSORCHAIN_ADMIN_TOKEN": secrets.token_hex(16)}
        self.peer = self.address = "127.0.0.1:0"
        self.postgres_url = ""
        self.process: subprocess.Popen[str] | None = None
        self.connection: http.client.HTTPConnection | None = None
        self.last_response = 0.0

    def start(self) -> None:
        listen = ["--listen-peer", self.peer, "--listen-http", self.address, "--listen-pg", "127.0.0.1:0"]
        command = [str(self.program), "node", "-q", "--output", "json", "--data-dir", str(self.folder), *listen]
        self.process = subprocess.Popen(command, env=self.env, stdout=subprocess.PIPE, text=True)
        text = ""
        for line in self.process.stdout or []:
            text += line
            if text.endswith("}\n"):
                addresses = json.loads(text)
                self.peer, self.address = addresses["peer_address"], addresses["http_address"]
                self.postgres_url = addresses["postgres_url"]
                return
        raise BenchError("the node exited before it listened")

    def stop(self) -> None:
        self.disconnect()
        if self.process is not None:
            self.process.terminate()
            self.process.communicate(timeout=TIMEOUT_S)
            self.process = None

    def restart(self) -> None:
        self.stop()
        self.start()
        self.wait_for_leader()

    def wait_for_leader(self) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while self.request("GET", "/status").get("role") != "leader":
            if time.monotonic() > deadline:
                raise BenchError("the node did not become the leader")
            time.sleep(0.05)

    def command(self, *arguments: str | Path) -> None:
        run([self.program, *arguments, "--endpoint", f"http://{self.address}"], env=self.env)

    def disconnect(self) -> None:
        if self.connection is not None:
            self.connection.close()
        self.connection = None

    def request(self, method: str, path: str, body: object = None) -> Any:
        if time.monotonic() - self.last_response > MAX_IDLE_S:
            self.disconnect()
        if self.connection is None:
            self.connection = http.client.HTTPConnection(self.address, timeout=TIMEOUT_S)
        encoded = None if body is None else json.dumps(body).encode()
        self.connection.request(method, path, encoded, {"Content-Type": "application/json"})
        response = self.connection.getresponse()
        text = response.read().decode()
        self.last_response = time.monotonic()
        if response.status != 200:
            raise BenchError(f"{method} {path} returned {response.status}: {text[:500]}")
        return json.loads(text)

    def anonymous_bytes(self) -> int:
        """Resident memory without mapped files."""
        if self.process is None:
            raise BenchError("the node is not running")
        lines = Path(f"/proc/{self.process.pid}/status").read_text().splitlines()
        return next(1024 * int(line.split()[1]) for line in lines if line.startswith("RssAnon:"))


@contextmanager
def node(program: Path, folder: Path, dim: int) -> Iterator[Node]:
    started = Node(program, folder)
    try:
        started.start()
        started.command("cluster", "init", "--dim", str(dim), "--preset", "dense")
        started.wait_for_leader()
        yield started
    finally:
        started.stop()


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


@contextmanager
def postgres(programs: Path, folder: Path, tcp: bool = False) -> Iterator[psycopg.Connection]:
    """A new PostgreSQL with pgvector, reached over a socket in `folder` or over loopback. It refuses to run as root."""
    folder.mkdir(mode=0o700)
    options: dict[str, Any] = {"env": environment(), "cwd": folder}
    if os.geteuid() == 0:
        nobody = pwd.getpwnam("nobody")
        os.chown(folder, nobody.pw_uid, nobody.pw_gid)
        options |= {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}
    flags = ["--username=bench", "--auth-local=trust", "--auth-host=scram-sha-256"]
    flags += ["--encoding=UTF8", "--no-locale", "--no-sync"]
    run([programs / "initdb", "-D", "data", *flags], **options)
    # The table fits into the buffers, no checkpoint interrupts COPY, and no query pays for compilation.
    settings = ["shared_buffers=2GB", "max_wal_size=8GB", "jit=off", "log_min_messages=fatal"]
    settings.append("listen_addresses=127.0.0.1" if tcp else "listen_addresses=")
    port = free_port() if tcp else 5432
    command = [str(programs / "postgres"), "-D", "data", "-k", str(folder), "-p", str(port)]
    with (folder / "log").open("w") as log:
        server = subprocess.Popen(command + [f"--{setting}" for setting in settings], stderr=log, **options)
    try:
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            try:
                connection = psycopg.connect(host=str(folder), port=port, user="bench", dbname="postgres")
                break
            except psycopg.OperationalError as error:
                if server.poll() is not None or time.monotonic() > deadline:
                    raise BenchError(f"PostgreSQL did not start: {(folder / 'log').read_text()}") from error
                time.sleep(0.05)
        with connection:
            connection.autocommit = True
            connection.execute("CREATE EXTENSION vector")
            if not tcp:
                yield connection
                return
            password = secrets.token_hex(16)
            connection.execute(f"ALTER USER bench PASSWORD '{password}'")
        with psycopg.connect(f"postgresql://bench:{password}@127.0.0.1:{port}/postgres", autocommit=True) as connection:
            yield connection
    finally:
        server.send_signal(signal.SIGQUIT)  # no checkpoint: the data is about to be deleted
        server.wait(timeout=TIMEOUT_S)
