"""The examples of docs/python.md run, in order."""

import re
import runpy
from pathlib import Path

PAGE = Path(__file__).parents[3] / "docs/python.md"


def test_the_examples_print_what_their_comments_say(tmp_path, monkeypatch, capsys):
    code = "".join(re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL))
    monkeypatch.chdir(tmp_path)
    Path("page.py").write_text(code)
    runpy.run_path("page.py")
    assert capsys.readouterr().out.splitlines() == re.findall(r"print\(.*  # (.*)", code) != []
