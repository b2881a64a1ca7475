"""The Python examples of the manual run, in order."""

import re
import runpy
from pathlib import Path

import pytest

DOCS = Path(__file__).parents[3] / "docs"


@pytest.mark.parametrize(
    "page",
    [
        "reference/python.md",
        "guides/analytics.md",
        "guides/clustering.md",
        "guides/documents.md",
        "guides/scikit-learn.md",
    ],
)
def test_the_examples_print_what_their_comments_say(page, tmp_path, monkeypatch, capsys):
    code = "".join(re.findall(r"```python\n(.*?)```", (DOCS / page).read_text("utf-8"), re.DOTALL))
    monkeypatch.chdir(tmp_path)
    Path("page.py").write_text(code, "utf-8")
    runpy.run_path("page.py")
    assert capsys.readouterr().out.splitlines() == re.findall(r"print\(.*  # (.*)", code) != []


def test_the_guide_to_documents_runs_twice_as_in_a_notebook(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    variables = {}
    for cell in re.findall(r"```python\n(.*?)```", (DOCS / "guides/documents.md").read_text("utf-8"), re.DOTALL):
        Path("cell.py").write_text(cell * 2, "utf-8")
        variables = runpy.run_path("cell.py", variables)
        assert capsys.readouterr().out.splitlines() == re.findall(r"print\(.*  # (.*)", cell) * 2
