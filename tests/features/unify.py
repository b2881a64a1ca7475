"""Writes the Cargo.toml beside this file. Run it after changing a dependency.

Cargo chooses a dependency's features from the packages named on the command line, so `-p A` and `-p B` can each
compile their own copy of it and of everything above it. The crate `tensor-features` asks for the union: as a
dependency of `tensor-tools`, with its feature `ledger` of the larger programs, and with `tests` as a dev-dependency
of every crate.
"""

import json
import os
import subprocess
from collections import defaultdict
from pathlib import Path

HERE = Path(__file__).resolve().parent
TARGET = "x86_64-unknown-linux-gnu"
PROGRAMS = ["tensor-tools", "tensor-node", "tensor-bench", "tensor-python"]
NAMES = "kernels datasets chain cluster gossip shards sql client server tools node bench tests"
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

[lints.cargo]
unused_dependencies = "allow" # they are here for their features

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


def write(tiers: dict[str, Features]) -> None:
    """Writes the manifest. The first tier always applies; each other is a feature that adds to those before it."""
    tables: dict[bool, list[str]] = {False: [], True: []}
    switched: dict[str, list[str]] = {"ledger": [], "tests": ["ledger"]}
    packages = set().union(*tiers.values())
    for package in sorted(packages):
        name, version, host = package
        major, minor = version.split(".")[:2]
        key = f"{name}-{major}-{minor}" if major == "0" else f"{name}-{major}"
        key += "-host" if host and (name, version, False) not in packages else ""
        first, *later = (tier for tier in tiers if package in tiers[tier])
        features, optional = tiers[first][package], ", optional = true" if first in switched else ""
        tables[host].append(
            f'{key} = {{ package = "{name}", version = "{version}", default-features = false, '
            f"features = {json.dumps(sorted(features))}{optional} }}\n"
        )
        if optional:
            switched[first].append(f"dep:{key}")
        for tier in later:
            switched[tier] += [f"{key}/{feature}" for feature in sorted(tiers[tier][package] - features)]
    listed = "".join(f"{tier} = {json.dumps(sorted(set(items)), indent=4)}\n" for tier, items in switched.items())
    (HERE / "Cargo.toml").write_text(
        f"{HEAD}\n[features]\n{listed}\n[dependencies]\n{''.join(tables[False])}"
        f"\n[build-dependencies]\n{''.join(tables[True])}"
    )


def main() -> None:
    """Adds packages until all builds agree: a feature that is switched on can bring in further ones."""
    tiers: dict[str, Features] = {"tools": {}, "ledger": {}, "tests": {}}
    while True:
        write(tiers)
        tools, *others = (resolved("build", "-p", name) for name in PROGRAMS)
        programs = {key: value for key, value in differing([tools, *others]).items() if key[0] not in NOT_FOR_PROGRAMS}
        found = {
            "tools": {key: value for key, value in programs.items() if key in tools},
            "ledger": programs,
            "tests": differing([resolved("test", "--workspace"), *(resolved("test", "-p", name) for name in CRATES)]),
        }
        grown = {tier: tiers[tier] | found[tier] for tier in tiers}
        if grown == tiers:
            return
        tiers = grown


if __name__ == "__main__":
    main()
