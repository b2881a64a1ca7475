"""MkDocs hooks that add the style sheet, and let the search work when the site is opened from a folder."""

import json
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files

HERE = Path(__file__).resolve().parent
LOCAL_SEARCH = "assets/local-search.js"


def on_config(config: MkDocsConfig) -> None:
    # Replaces the `offline` plugin's script for the same purpose, which comes from another host.
    config.extra["polyfills"] = [LOCAL_SEARCH]


def on_files(files: Files, config: MkDocsConfig) -> Files:
    (worker,) = Path(config.theme.dirs[0]).glob("assets/javascripts/workers/search.*.min.js")
    script = (HERE / "local-search.js").read_text("utf-8")
    script = script.replace("SEARCH_WORKER_SOURCE", json.dumps(worker.read_text("utf-8")))

    files.append(File.generated(config, LOCAL_SEARCH, content=script))
    files.append(File.generated(config, "assets/extra.css", abs_src_path=str(HERE / "extra.css")))
    return files
