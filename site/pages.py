"""MkDocs hooks that make the site's pages and navigation from Markdown that is written for the repository.

A *path* is relative to the repository's root, and a *URI* to the site's.
"""

import logging
import posixpath
import re
from pathlib import Path
from typing import Any

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[1]
CONTENTS = "docs/README.md"

# Pages from outside docs/ get their path under this URI.
OUTSIDE = "repository/"

# Each of these modules gets a page of its docstrings, which the navigation lists after PYTHON_PAGE.
PYTHON_PAGE = "docs/reference/python.md"
MODULES = ["tensorchain", "tensorchain.sklearn", "tensorchain.dask", "tensorchain.langchain", "tensorchain.llama_index"]

# The search's weights by folder, so that the page on how to do something comes before the page on how it is built.
SEARCH_BOOSTS = {"guides": 2, "internals": 0.3, "repository": 0.3}

LINK = re.compile(r"(?P<image>!?)\[(?P<label>[^\[\]]*)\]\((?P<file>[^)#:\s]+)(?P<anchor>#[^)\s]*)?\)")
HEADING = re.compile(r"(?P<marks>#{2,}) (?P<title>.+)")
TABLE_ROW = re.compile(r"^\|.*", re.MULTILINE)
CODE_SPAN = re.compile(r"`[^`]*`")
# Python-Markdown takes a flag's `[values: a, b] [default: a]` for a reference link.
SECOND_FLAG_NOTE = re.compile(r"(?<=\] )\[(?=\w+: )")

log = logging.getLogger("mkdocs.hooks.pages")


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Adds the Python reference and the listed pages outside docs/, and sets the navigation."""
    config.nav, listed = read_contents()

    for path in listed:
        if not path.startswith("docs/"):
            files.append(File.generated(config, uri_of(path), abs_src_path=str(ROOT / path)))
    for module in MODULES:
        files.append(File.generated(config, module_uri(module), content=f"::: {module}\n"))
    return files


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    """Weights the page for the search, points its links at the site, and adapts what only GitHub's Markdown understands."""
    page_uri = page.file.src_uri
    page.meta["search"] = {"boost": SEARCH_BOOSTS.get(page_uri.split("/")[0], 1)}

    markdown = LINK.sub(lambda link: site_link(link, page_uri, files, config.extra["source_url"]), markdown)
    markdown = TABLE_ROW.sub(unescape_pipes_in_code, markdown)
    markdown = SECOND_FLAG_NOTE.sub(r"\\[", markdown)
    return markdown.replace("<details>", "<details markdown>")


def read_contents() -> tuple[list[Any], list[str]]:
    """The navigation that the headings and list items of the contents describe, and the paths of its pages."""
    navigation: list[Any] = [{"Contents": uri_of(CONTENTS)}]
    open_sections = [navigation]
    listed = []

    for line in (ROOT / CONTENTS).read_text("utf-8").splitlines():
        if heading := HEADING.fullmatch(line):
            del open_sections[len(heading["marks"]) - 1 :]
            section: list[Any] = []
            open_sections[-1].append({heading["title"]: section})
            open_sections.append(section)
        elif line.startswith("* ") and (link := LINK.search(line)):
            path = resolve(CONTENTS, link["file"])
            listed.append(path)
            open_sections[-1].append({link["label"]: uri_of(path)})
            if path == PYTHON_PAGE:
                open_sections[-1].append({"Python API": [{module: module_uri(module)} for module in MODULES]})
    return navigation, listed


def site_link(link: re.Match[str], page_uri: str, files: Files, source_url: str) -> str:
    """A link to the site's own copy of the target, or else to the sources, or else the target's path as text."""
    path = resolve(path_of(page_uri), link["file"])
    label = link["label"]
    anchor = link["anchor"] or ""

    if files.get_file_from_path(uri_of(path)):
        relative = posixpath.relpath(uri_of(path), posixpath.dirname(page_uri) or ".")
        return f"{link['image']}[{label}]({relative}{anchor})"

    if not (ROOT / path).exists():
        log.warning("%s links to %s, which does not exist", path_of(page_uri), path)
    elif link["image"]:
        log.warning("%s shows %s, which must be in docs/ to reach the site", path_of(page_uri), path)

    if source_url:
        return f"[{label}]({source_url.rstrip('/')}/{path}{anchor})"
    if path.endswith(label.strip("`")):
        return f"`{path}`"
    return f"{label} (`{path}`)"


def unescape_pipes_in_code(row: re.Match[str]) -> str:
    """GitHub needs a backslash before a pipe in a cell's code, and Python-Markdown would print it."""
    return CODE_SPAN.sub(lambda code: code[0].replace(r"\|", "|"), row[0])


def resolve(page_path: str, link: str) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(page_path), link))


def uri_of(path: str) -> str:
    return path.removeprefix("docs/") if path.startswith("docs/") else OUTSIDE + path


def path_of(uri: str) -> str:
    return uri.removeprefix(OUTSIDE) if uri.startswith(OUTSIDE) else f"docs/{uri}"


def module_uri(module: str) -> str:
    return f"python/{module}.md"
