"""The Python examples of the manual print what they claim, and the README and the guide agree with the measurements."""

import json
import re
import runpy
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
DOCS = ROOT / "docs"
CLAIM = re.compile(r"print\(.*  # (.*)")

# How the settings of the contender begin that makes the guide's call.
CONTENDERS = {
    "neighbours/8": "exact search",
    "neighbours/50": "approximate search",
    "neighbours/256": "approximate search",
    "queries/50": "approximate search",
    "queries/256": "approximate search",
    "duplicates/embeddings": "approximate join",
    "duplicates/shards": "",
    "codebook/1024": "local, with labels",
    "codebook/65536": "local, no labels or full round",
    "matching/names": "exact join",
    "matching/addresses": "exact join",
    "matching/best": "exact search",
    "duplicates/documents": "",
}


def examples(page):
    return re.findall(r"```python\n(.*?)```", (DOCS / page).read_text("utf-8"), re.DOTALL)


def pages_with_claims():
    pages = sorted(path.relative_to(DOCS).as_posix() for path in DOCS.rglob("*.md"))
    claiming = [page for page in pages if CLAIM.search("".join(examples(page)))]
    assert "guides/analytics.md" in claiming
    return claiming


@pytest.mark.parametrize("page", pages_with_claims())
def test_the_examples_print_what_their_comments_say(page, tmp_path, monkeypatch, capsys):
    code = "".join(examples(page))
    monkeypatch.chdir(tmp_path)
    Path("page.py").write_text(code, "utf-8")
    runpy.run_path("page.py")
    assert capsys.readouterr().out.splitlines() == CLAIM.findall(code)


def test_the_guide_to_documents_runs_twice_as_in_a_notebook(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    variables = {}
    for cell in examples("guides/documents.md"):
        Path("cell.py").write_text(cell * 2, "utf-8")
        variables = runpy.run_path("cell.py", variables)
        assert capsys.readouterr().out.splitlines() == CLAIM.findall(cell) * 2


def test_the_tables_and_the_chart_show_the_recorded_large_jobs():
    headline = runpy.run_path(str(ROOT / "bench/headline.py"))
    jobs = headline["read_jobs"](ROOT / "bench/record/large.json")
    assert headline["full_table"](jobs) in (DOCS / "performance.md").read_text("utf-8")

    jobs = headline["in_the_readme"](jobs)
    assert headline["table"](jobs) in (ROOT / "README.md").read_text("utf-8")

    labels = re.findall(r">([^<]+ s)</text>", (DOCS / "images/large-jobs.svg").read_text("utf-8"))
    assert labels == [entry.time for job in jobs for entry in (job.peer, job.ours)]


GPU_RECORD = ROOT / "bench/record/gpu-jobs.json"


def only_commit_of(paths):
    records = [path.read_text("utf-8") for path in paths]
    (commit,) = {commit for record in records for commit in re.findall(r'"commit": ?"([^"]+)"', record)}
    assert re.fullmatch("[0-9a-f]{40}", commit)
    return commit[:7]


def commits_named_in(page):
    return re.findall(r"commit\s([0-9a-f]{7})\b", page.read_text("utf-8"))


def test_the_records_of_each_machine_are_of_one_commit():
    amx_records = {ROOT / "bench/record/scoreboard-amx.json"}
    main_commit = only_commit_of(set((ROOT / "bench/record").glob("*.json")) - amx_records - {GPU_RECORD})
    assert commits_named_in(ROOT / "README.md") == [main_commit]
    assert commits_named_in(DOCS / "performance.md") == [main_commit, only_commit_of(amx_records)]


def test_the_page_says_if_the_record_of_the_gpu_is_of_no_commit():
    has_changes = " and changes" in GPU_RECORD.read_text("utf-8")
    assert has_changes == ("a build with uncommitted changes" in (DOCS / "performance.md").read_text("utf-8"))


@pytest.mark.parametrize("job", CONTENDERS)
def test_the_table_of_large_jobs_rounds_up_what_was_measured(job):
    guide = (DOCS / "guides/analytics.md").read_text("utf-8")
    rows = re.findall(r"\| (\d+) s \| ([\d.]+) GiB \| `(.+)` \|", guide)
    assert [row[-1] for row in rows] == list(CONTENDERS)
    seconds, gib, _ = rows[list(CONTENDERS).index(job)]

    record = json.loads((ROOT / "bench/record/large.json").read_text("utf-8"))
    runs = {run["scale"]: run for run in record["jobs"] if run["job"] == job and run["threads"] == 1}
    methods = [contender for contender in runs["full"]["contenders"] if contender["ours"]]
    (ours,) = [method for method in methods if (method["settings"] or "").startswith(CONTENDERS[job])]

    assert float(seconds) / 3 < ours["usage"]["wall_s"] <= float(seconds)
    assert float(gib) / 3 < ours["usage"]["peak_bytes"] / 2**30 <= float(gib)
