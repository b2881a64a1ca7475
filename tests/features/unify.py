"""Writes the Cargo.toml beside this file. Run it after changing a dependency.

Cargo chooses a dependency's features from the packages named on the command line, so `-p A` and `-p B` can each
compile their own copy of it and of everything above it. The crate `tensor-features` asks for the union: as a
dependency of the two programs, and with its feature `tests` as a dev-dependency of every crate.
"""

import json
import os
import subprocess
from collections import defaultdict
from pathlib import Path

HERE = Path(__file__).resolve().parent
TARGET = "x86_64-unknown-linux-gnu"
PROGRAMS = ["tensor-node", "tensor-bench"]
NAMES = "kernels datasets chain cluster gossip shards sql client server node bench tests"
CRATES = [f"tensor-{name}" for name in NAMES.split()]
# Only the etcd benchmark needs HTTP/2, and users should not have to compile it.
NOT_FOR_PROGRAMS = {"hyper", "hyper-util"}
HEAD = """# Written by unify.py; do not edit.

[package]
name = "tensor-features"
description = "Gives shared dependencies one set of features, so that each is compiled once"
version.workspace = true
edition.workspace = true
rust-version.workspace = true
license.workspace = true
publish.workspace = true

[lints]
workspace = true

[lib]
path = "lib.rs"
test = false
doctest = false
bench = false
"""

# Name, version, and whether it is compiled for the host (macros and build scripts).
Package = tuple[str, str, bool]
Features = dict[Package, set[str]]


def resolved(*command: str) -> Features:
    """The features with which a cargo command would compile each third-party package."""
    graph = subprocess.check_output(
        ["cargo", *command, "--target", TARGET, "--unit-graph", "-Zunstable-options"],
        cwd=HERE,
        env=os.environ | {"RUSTC_BOOTSTRAP": "1"},  # for --unit-graph, which compiles nothing
    )
    found: Features = {}
    for unit in json.loads(graph)["units"]:
        if unit["pkg_id"].startswith("registry") and unit["target"]["kind"] != ["custom-build"]:
            name, version = unit["pkg_id"].split("#")[1].split("@")
            found[name, version.split("+")[0], unit["platform"] is None] = set(unit["features"])
    return found


def differing(builds: list[Features]) -> Features:
    """The union of features for each package on which the builds disagree."""
    seen = defaultdict(list)
    for build in builds:
        for package, features in build.items():
            seen[package].append(features)
    return {package: set().union(*sets) for package, sets in seen.items() if any(s != sets[0] for s in sets)}


def write(programs: Features, tests: Features) -> None:
    """Writes the manifest: `programs` always, `tests` behind the feature of that name."""
    tables: dict[bool, list[str]] = {False: [], True: []}
    switched = []
    for package in sorted(programs | tests):
        name, version, host = package
        major, minor = version.split(".")[:2]
        key = f"{name}-{major}-{minor}" if major == "0" else f"{name}-{major}"
        key += "-host" if host and (name, version, False) not in programs | tests else ""
        always = programs.get(package)
        features = sorted(tests[package] if always is None else always)
        optional = ", optional = true" if always is None else ""
        tables[host].append(
            f'{key} = {{ package = "{name}", version = "{version}", default-features = false, '
            f"features = {json.dumps(features)}{optional} }}\n"
        )
        if always is None:
            switched.append(f"dep:{key}")
        else:
            switched += [f"{key}/{feature}" for feature in sorted(tests.get(package, always) - always)]
    listed = "".join(f'    "{item}",\n' for item in dict.fromkeys(switched))
    (HERE / "Cargo.toml").write_text(
        f"{HEAD}\n[features]\ntests = [\n{listed}]\n\n[dependencies]\n{''.join(tables[False])}"
        f"\n[build-dependencies]\n{''.join(tables[True])}"
    )


def main() -> None:
    """Adds packages until all builds agree: a feature that is switched on can bring in further ones."""
    programs: Features = {}
    tests: Features = {}
    while True:
        write(programs, tests)
        for_programs = differing([resolved("build", "-p", name) for name in PROGRAMS])
        for_programs = {key: value for key, value in for_programs.items() if key[0] not in NOT_FOR_PROGRAMS}
        for_tests = differing([resolved("test", "--workspace"), *(resolved("test", "-p", name) for name in CRATES)])
        if (programs | for_programs, tests | for_tests) == (programs, tests):
            return
        programs |= for_programs
        tests |= for_tests


if __name__ == "__main__":
    main()
