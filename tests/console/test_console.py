"""The console in headless Chromium, on real nodes. `.ci/full console` runs this."""

import json
import os
import re
import shutil
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Locator, Page, expect, sync_playwright

PROGRAM = os.environ["CONSOLE_PROGRAM"]
SCREENSHOTS = os.environ.get("CONSOLE_SCREENSHOTS")
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("TENSORCHAIN_")}
ENVIRONMENT["TENSORCHAIN_ADMIN_TOKEN"] = "admin-token-of-the-console-test"
MARKUP = "<img src=x onerror=alert(1)>&amp;'\"?#%"
TIMEOUT_S = 60

expect.set_options(timeout=1_000 * TIMEOUT_S)


class Cluster:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.nodes: list[tuple[subprocess.Popen[str], dict[str, str]]] = []
        self.reserved: list[socket.socket] = []

    def reserve(self) -> str:
        """An address that a node can bind, and that Linux assigns to nobody else while the node is down."""
        held = socket.socket()
        held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        held.bind(("127.0.0.1", 0))
        self.reserved.append(held)
        return f"127.0.0.1:{held.getsockname()[1]}"

    def launch(self, number: int, peer: str, http: str, *flags: str) -> tuple[subprocess.Popen[str], dict[str, str]]:
        command = [PROGRAM, "node", "-q", "--output", "json", "--data-dir", str(self.folder / str(number))]
        command += ["--listen-peer", peer, "--listen-http", http, *flags]
        process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=ENVIRONMENT)
        assert process.stdout
        return process, json.loads("".join(iter(process.stdout.readline, "}\n")) + "}")

    def start(self, size: int, *flags: str) -> None:
        self.nodes.append(self.launch(0, self.reserve(), self.reserve()))
        self.run("cluster", "init", "--dim", "2", *flags)
        for number in range(1, size):
            ticket = self.run("cluster", "ticket").strip()
            self.nodes.append(self.launch(number, self.reserve(), self.reserve(), "--join", ticket))
            self.run("ready", "--wait", node=number)
            self.run("cluster", "promote", self.nodes[number][1]["node"], "--force")

    def kill(self, number: int) -> None:
        self.nodes[number][0].kill()
        self.nodes[number][0].communicate()

    def restart(self, number: int) -> None:
        said = self.nodes[number][1]
        self.nodes[number] = self.launch(number, said["peer_address"], said["http_address"])

    def url(self, node: int = 0) -> str:
        return "http://" + self.nodes[node][1]["http_address"]

    def run(self, *arguments: str, node: int = 0) -> str:
        command = [PROGRAM, *arguments, "--endpoint", self.url(node)]
        done = subprocess.run(command, capture_output=True, text=True, env=ENVIRONMENT, timeout=600, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    started = Cluster(tmp_path)
    yield started
    for process, _ in started.nodes:
        process.kill()
        process.wait()
    for held in started.reserved:
        held.close()


@pytest.fixture
def page() -> Iterator[Page]:
    """A test fails if the page has an error, breaks its policy, asks another host or tries to write."""
    with sync_playwright() as playwright:
        flags = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update"]
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=flags)
        opened = browser.new_page(viewport={"width": 1200, "height": 760})
        faults: list[str] = []
        reads = re.compile(r"GET (blob:)?http://127\.0\.0\.1:|POST http://127\.0\.0\.1:.*/(nearest|search|list)\b")
        opened.on("pageerror", lambda error: faults.append(str(error)))
        opened.on("dialog", lambda dialog: faults.append(dialog.message))
        opened.on("console", lambda line: faults.append(line.text) if "Policy" in line.text else None)
        opened.on("request", lambda sent: None if reads.match(f"{sent.method} {sent.url}") else faults.append(sent.url))
        yield opened
        browser.close()
    assert not faults


def panel(page: Page, title: str) -> Locator:
    return page.get_by_role("region", name=title, exact=True)


def press(within: Page | Locator, name: str) -> None:
    within.get_by_role("button", name=name, exact=True).first.press("Enter")


def photograph(page: Page, name: str) -> None:
    for scheme in ("dark", "light") if SCREENSHOTS else ():
        page.emulate_media(color_scheme=scheme)  # type: ignore[arg-type]
        page.screenshot(path=f"{SCREENSHOTS}/{name}-{scheme}.png")


def until(page: Page, condition: Callable[[], Any]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline
        page.evaluate("new Promise(requestAnimationFrame)")


def test_markup_stays_text_and_the_past_can_be_read_and_proved(page: Page, cluster: Cluster) -> None:
    cluster.start(1)
    cluster.run("put", MARKUP, "<script>alert(1)</script>")
    cluster.run("put", MARKUP, "<b>new</b>")
    for key, vector in [("v/a", "[1,0]"), ("v/b", "[1,1]"), ("v/c", "[0,1]")]:
        cluster.run("put", key, "--vector", vector)
    cluster.run("codebook", "train", "-k", "2", "--kind", "keys", "--install")
    cluster.run("contract", "add", "short", "--prefix", "<i>", "--max-norm", "9")
    cluster.run("collection", "create", "notes", "--dim", "2")
    for name, number in [(MARKUP, 2**53 + 1), ("other", 2**53)]:
        fields = ["--text", "<h1>text", "--metadata", json.dumps({"n": number, "by": "<u>"})]
        cluster.run("document", "put", "notes", name, "--vector", "[1,0]", *fields)

    page.goto(cluster.url() + "/ui#data")
    press(panel(page, "Keys"), MARKUP)
    expect(panel(page, "Value")).to_contain_text("<b>new</b>")
    page.get_by_role("slider").press("Home")
    expect(panel(page, "Keys")).to_contain_text("Nothing matches")
    page.get_by_role("slider").press("ArrowRight")
    expect(panel(page, "Value")).to_contain_text("<script>alert(1)</script>")
    with page.expect_download() as download:
        press(page, "Download proof")
    proved = cluster.run("verify-proof", str(download.value.path()))
    assert "<script>alert(1)</script>" in proved and "written in block 1" in proved

    press(page, "Latest")
    press(panel(page, "Keys"), "v/c")
    expect(panel(page, "Nearest neighbours").locator("tbody tr")).to_have_text(["v/c1", "v/b0.707", "v/a0"])
    press(panel(page, "Keys"), "_document:notes/other")
    expect(panel(page, "Value")).to_contain_text(f'"by": "<u>", "n": {2**53}')
    expect(panel(page, "History")).to_contain_text("<h1>text")
    expect(panel(page, "Nearest neighbours").locator("tbody tr")).to_have_count(2)
    page.get_by_role("combobox").select_option("notes")
    page.get_by_label("Filter").fill(json.dumps({"n": 2**53 + 1}))
    page.get_by_label("Filter").press("Enter")
    expect(panel(page, "Keys").locator("tbody tr")).to_have_text([MARKUP + "<h1>text"])
    press(panel(page, "Keys"), MARKUP)
    expect(panel(page, "Value")).to_contain_text(f'"by": "<u>", "n": {2**53 + 1}')
    expect(panel(page, "Nearest neighbours").locator("tbody tr")).to_have_count(1)
    photograph(page, "data")
    assert page.locator("main :is(img, script, b, h1, u)").count() == 0

    page.get_by_role("link", name="Chain").press("Enter")
    expect(panel(page, "Contract")).to_contain_text("<i>")
    expect(panel(page, "Codebook").locator("tbody tr")).to_have_count(2)
    expect(panel(page, "Drift")).to_contain_text("mean error")
    cluster.run("put", "arrived", "<b>now")
    expect(panel(page, "Latest blocks").locator("tbody tr").first).to_contain_text("arrived")
    press(panel(page, "Latest blocks"), "11")
    expect(panel(page, "Block")).to_contain_text("<b>now")
    photograph(page, "chain")


def test_a_killed_leader_shows_and_so_does_its_return(page: Page, cluster: Cluster) -> None:
    cluster.start(3)
    page.goto(cluster.url(1) + "/ui")
    rows = panel(page, "Members").locator("tbody tr")
    first = rows.filter(has_text=cluster.nodes[0][1]["node"][:12])
    expect(first).to_contain_text("leader")
    rate = panel(page, "Writes a second").locator(".figure")
    until(page, lambda: cluster.run("put", "key", "value") and rate.all_inner_texts() not in ([], ["–"], ["0"]))
    cluster.kill(0)
    expect(first).to_contain_text("unreachable")
    expect(rows.filter(has_text="leader")).to_have_count(1)
    expect(panel(page, "Failing checks")).to_contain_text("Check those machines")
    photograph(page, "cluster")
    cluster.restart(0)
    expect(first).to_contain_text("follower")

    notice = page.get_by_text("This node does not respond")
    cluster.kill(1)
    expect(notice).to_be_visible()
    cluster.restart(1)
    expect(notice).to_be_hidden()


def test_a_limited_token_sees_its_keys_and_is_stored_nowhere(page: Page, cluster: Cluster) -> None:
    cluster.start(1)
    for key in ["own/key", "other/key"]:
        cluster.run("put", key, "value")
    token = cluster.run("token", "create", "viewer", "--role", "read", "--prefix", "own/").strip()
    urls: list[str] = []
    page.on("request", lambda sent: urls.append(sent.url))
    page.goto(cluster.url() + "/ui")
    field = page.get_by_label("Token", exact=True)
    for text, outcome in [("wrong", "That token is wrong"), (token, "This token does not allow it")]:
        field.fill(text)
        field.press("Enter")
        expect(page.get_by_text(outcome).first).to_be_visible()
    page.get_by_role("link", name="Data").press("Enter")
    expect(panel(page, "Keys").locator("tbody tr")).to_have_text(["own/key"])
    press(page, "own/key")
    expect(panel(page, "History")).to_contain_text("put")
    assert page.evaluate("localStorage.length + sessionStorage.length + document.cookie.length") == 0
    assert token not in " ".join([*urls, page.url, page.content(), field.input_value()])
    page.reload()
    expect(field).to_be_visible()


def test_100_000_keys_on_shards_come_a_page_at_a_time(page: Page, cluster: Cluster, tmp_path: Path) -> None:
    cluster.start(1, "--shards", "2")
    (tmp_path / "rows.csv").write_text("id,vector\n" + "".join(f'{n:06},"[1,{n}]"\n' for n in range(100_000)))
    cluster.run("import", str(tmp_path / "rows.csv"), "--key-column", "id", "--column", "vector", "--prefix", "k/")
    page.goto(cluster.url() + "/ui#data")
    page.get_by_label("Shard").select_option("1")
    expect(panel(page, "Browse")).to_contain_text("from shard 1 only")
    listed = cluster.run("list", "k/09", "--shard", "1").split()
    page.get_by_label("Prefix").fill("k/09")
    page.get_by_label("Prefix").press("Enter")
    rows = panel(page, "Keys").locator("tbody tr")
    expect(rows).to_have_text(listed[:25])
    press(page, "Next")
    expect(rows).to_have_text(listed[25:50])
    press(page, listed[30])
    expect(panel(page, "Nearest neighbours").locator("tbody tr")).to_have_count(10)

    cluster.run("collection", "create", "notes", "--dim", "2")
    for name in "abcd":
        cluster.run("document", "put", "notes", name, "--vector", "[1,0]", "--text", "on a shard")
    press(page, "Latest")
    page.get_by_role("combobox", name="In").select_option("notes")
    expect(rows.first).to_contain_text("on a shard")
    rows.first.get_by_role("button").press("Enter")
    expect(panel(page, "Value")).to_contain_text("on a shard")
    page.get_by_role("link", name="Cluster").press("Enter")
    for title in ["Shards", "Storage"]:
        expect(panel(page, title).locator("tbody tr")).to_have_count(2)
    rate = panel(page, "Blocks a second, all shards").locator(".figure")
    expect(rate).to_have_text("0")
    across = ["tx", "put", listed[0], "1", "put", cluster.run("list", "k/0999", "--shard", "0").split()[0], "0"]
    until(page, lambda: cluster.run(*across) and rate.all_inner_texts() not in ([], ["–"], ["0"]))
