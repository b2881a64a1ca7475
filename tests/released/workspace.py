"""A Cargo workspace of today's crates and the releases' tests.

Today's folders are linked under their own names, so Cargo reuses their builds. Each release is extracted beside them,
and its manifests are replaced by ones that hold only tests and depend on today's crates. The tests thus read the
fixtures and manual of their own release. They get new names, or Cargo could take their builds for today's tests.
"""

import gzip
import io
import json
import re
import shutil
import subprocess
import sys
import tarfile
import tomllib
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
Table = dict[str, Any]


@dataclass
class Program:
    """A test program of a release, and the files that hold its tests."""

    release: str
    name: str
    files: list[Path]

    @property
    def target(self) -> str:
        return f"released-{self.release}-{self.name.replace('/', '-')}"

    def text(self) -> str:
        return "".join(file.read_text() for file in self.files)


def manifest(folder: Path) -> Table:
    return tomllib.loads((folder / "Cargo.toml").read_text())


def inline(value: Any) -> str:
    if isinstance(value, dict):
        return "{ " + ", ".join(f'"{key}" = {inline(item)}' for key, item in value.items()) + " }"
    return "[" + ", ".join(map(inline, value)) + "]" if isinstance(value, list) else json.dumps(value)


def write(file: Path, content: str | bytes) -> None:
    """Leaves an equal file alone, so that Cargo does not compile it again."""
    data = content.encode() if isinstance(content, str) else content
    if not file.exists() or file.read_bytes() != data:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(data)


def history(release: str) -> dict[str, bytes]:
    done = subprocess.run(["git", "archive", release], cwd=ROOT, stdout=subprocess.PIPE, check=False)
    if done.returncode:
        sys.exit(f"FAILED: this clone lacks commit {release}; fetch its history")
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as archive:
        return {entry.name: file.read() for entry in archive if entry.isfile() and (file := archive.extractfile(entry))}


class Workspace:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.today = manifest(ROOT)["workspace"]
        self.crates = {manifest(ROOT / path)["package"]["name"]: path for path in self.today["members"]}
        self.packages: dict[str, str] = {}
        folder.mkdir(parents=True, exist_ok=True)
        for name in {path.split("/")[0] for path in self.today["members"]}:
            (folder / name).unlink(missing_ok=True)
            (folder / name).symlink_to(ROOT / name)
        # Asking for any test gives the dependencies the features of a test build.
        write(folder / "empty/empty.rs", "")
        self.package(folder / "empty", "released-empty", {}, test=[{"name": "empty", "path": "empty.rs"}])

    def package(self, folder: Path, name: str, dependencies: Table, **targets: Any) -> None:
        automatic = {f"auto{kind}": False for kind in ("lib", "bins", "tests", "benches", "examples")}
        tables = {
            "package": {"name": name, "edition": "2024", "build": False, **automatic},
            "features": {"default": ["gpu", "parquet"], "gpu": [], "parquet": []},
            "lints": {"rust": {"warnings": "allow"}},  # deprecated items above all
            "dependencies": dependencies,
            **targets,
        }
        write(folder / "Cargo.toml", "".join(f"{key} = {inline(table)}\n" for key, table in tables.items()))
        self.packages[name] = str(folder.relative_to(self.folder))

    def add(self, release: str, edits: list[list[str]], left_out: list[str]) -> list[Program]:
        tree = self.folder / release
        files = history(release)
        files["api/api.rs"] = gzip.decompress((ROOT / f"tests/fixtures/api-{release}.rs.gz").read_bytes())
        # A test compares each of today's shaders with its source file, so that file must be today's too.
        files |= {str(file.relative_to(ROOT)): file.read_bytes() for file in ROOT.glob("shaders/wgsl/*.wgsl")}
        for path, before, after in edits:
            if before.encode() not in files.get(path, b""):
                sys.exit(f"FAILED: the exclusion `{before}` matches nothing in {release}:{path}")
            files[path] = files[path].replace(before.encode(), after.encode())
        for path, content in files.items():
            if not path.endswith("Cargo.toml"):
                write(tree / path, content)
        released = tomllib.loads(files["Cargo.toml"].decode())["workspace"]

        def dependencies(names: Table, code: str) -> Table:
            """Those that the code names: our crates and third parties as they are today, the harness as it was."""
            found: Table = {}
            for name, entry in names.items():
                if not re.search(rf"\b{name.replace('-', '_')}(::| as )", code):
                    continue
                if name == "tensor-tests":
                    found[name] = {"package": f"released-{release}-harness", "path": str(tree / "tests/harness")}
                elif name in self.crates:
                    found[name] = {"path": str(self.folder / self.crates[name])}
                elif name in self.today["dependencies"]:
                    found[name] = {"workspace": True, "features": entry.get("features", [])}
                else:
                    found[name] = released["dependencies"][name]
            return found

        api = tree / "api/api.rs"
        programs = [Program(release, "api", [api])]
        everything: Table = {name: {} for name in [*released["dependencies"], *self.crates]}
        test = [{"name": programs[0].target, "path": "api.rs"}]
        self.package(api.parent, programs[0].target, dependencies(everything, api.read_text()), test=test)
        programs.append(Program(release, "outputs", sorted(tree.glob("chain/node/tests/cmd/*.t*"))))

        for member in released["members"]:
            folder, old = tree / member, tomllib.loads(files[f"{member}/Cargo.toml"].decode())
            crate = old["package"]["name"]
            mains = [*folder.glob("tests/*.rs"), *folder.glob("tests/*/main.rs")]
            mains += [folder / test["path"] for test in old.get("test", []) if "path" in test]
            tests, code = [], ""
            for main in sorted(mains):
                name = main.parent.name if main.stem == "main" else main.stem
                sources = sorted(main.parent.rglob("*.rs")) if main.stem == "main" else [main]
                programs.append(Program(release, f"{crate.removeprefix('tensor-')}/{name}", sources))
                # A dependency that today's tests lack can change the features of others, and so rebuild everything.
                if programs[-1].name not in left_out:
                    tests.append({"name": programs[-1].target, "path": str(main.relative_to(folder))})
                    code += programs[-1].text()
            code += "".join(file.read_text() for file in folder.glob("tests/common/*.rs"))
            names = {crate: {}, **old.get("dependencies", {}), **old.get("dev-dependencies", {})}
            if tests:
                self.package(folder, f"released-{release}-{crate}", dependencies(names, code), test=tests)
            if crate == "tensor-tests":
                harness = Program(release, "harness", sorted(folder.glob("harness/*")))
                library = {"path": "lib.rs", "test": False, "doctest": False}
                self.package(folder / "harness", harness.target, dependencies(names, harness.text()), lib=library)

        if python := sorted(tree.glob("chain/python/tests/*.py")):
            programs.append(Program(release, "python", python))
        return programs

    def finish(self) -> None:
        added = "".join(f'"{path}", ' for path in self.packages.values())
        text = (ROOT / "Cargo.toml").read_text().replace("\nmembers = [", "\nmembers = [" + added)
        text += "".join(f"\n[profile.dev.package.{name}]\nincremental = false\n" for name in self.packages)
        write(self.folder / "Cargo.toml", text)
        shutil.copy(ROOT / "Cargo.lock", self.folder)
