"""Holds today's code to the public Rust items, command outputs, integration tests and Python tests of the releases."""

import argparse
import os
import re
import subprocess
import sys
import time
import tomllib
from pathlib import Path
from typing import Any

import outputs
from workspace import ROOT, Program, Workspace

RELEASES = ["bc88793", "861618f", "3cb09fd", "575e584", "a79bc92"]
TODAY = "today"
TARGET = Path(os.environ["CARGO_TARGET_DIR"]).resolve()
BUILT = TARGET / "debug"
FOLDER = TARGET / "released"
BINARIES = ["tensorchain", "tensor-bench", "tensor-tools"]
BOTH_TIERS = ["-m", "slow or not slow"]
SLOW_TEST = re.compile(r'#\[ignore = "slow tier"\].*?\bfn (\w+)', re.DOTALL)
# Today's tests of what one release broke and no test of the earlier ones covers: the program, and a filter of names.
RESTORED = {"files": "released::", "layering": "the_embedded_ledger_needs_no_c_compiler"}


def rules() -> dict[str, Any]:
    return tomllib.loads((Path(__file__).parent / "exclusions.toml").read_text())


def entries(release: str, kind: type) -> list[Any]:
    """The exclusions of a release: strings name tests, and lists are edits."""
    groups = rules()["exclude"]
    for group in groups:
        if not group.get("reason") or not set(group) <= {"reason", *RELEASES}:
            sys.exit(f"FAILED: an exclusion lacks a reason, or names no release: {group}")
    return [entry for group in groups for entry in group.get(release, []) if isinstance(entry, kind)]


def exclusions(programs: list[Program]) -> dict[str, list[str]]:
    """The excluded tests of each program, with an empty name for all of them. Exits if one does not exist."""
    excluded: dict[str, list[str]] = {program.target: [] for program in programs}
    for release in RELEASES:
        for entry in entries(release, str):
            name, _, test = entry.partition(" ")
            program = next((p for p in programs if (p.release, p.name) == (release, name)), None)
            if program is None or (test and not has_test(program, test)):
                sys.exit(f"FAILED: the exclusion `{entry}` matches nothing in {release}")
            excluded[program.target].append(test)
    return excluded


def has_test(program: Program, test: str) -> bool:
    if program.name == "outputs":
        return any(case.name == test for case in outputs.cases(program.files))
    return re.search(rf"\b(fn|def) {re.escape(test.split('::')[-1])}\(", program.text()) is not None


def environment() -> dict[str, str]:
    return os.environ | {f"CARGO_BIN_EXE_{name}": str(BUILT / name) for name in BINARIES}


def call(*command: str | Path) -> bool:
    return subprocess.run(command, cwd=ROOT, env=environment(), check=False).returncode == 0


def cargo_command(command: str, *arguments: str) -> list[str]:
    return ["cargo", command, "--manifest-path", str(FOLDER / "Cargo.toml"), "--workspace", *arguments]


def cargo(command: str, *arguments: str) -> bool:
    return call(*cargo_command(command, *arguments))


def compiles(programs: list[Program]) -> bool:
    targets = [f"--test={p.target}" for p in programs if p.release != TODAY and p.name not in ("outputs", "python")]
    return not targets or cargo("check", "--keep-going", "--features=tensor-kernels/ndarray", *targets)


def passes_today(target: str, names: str) -> bool:
    """A filter that matches no test is a failure."""
    command = ["cargo", "test", "--workspace", "--locked", f"--test={target}", "--", names]
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    print(done.stdout, flush=True)
    return done.returncode == 0 and re.search(r"ok\. [1-9]\d* passed", done.stdout) is not None


def listed_tests(command: list[str]) -> list[str] | None:
    """The names that a test program lists, or None if it does not build."""
    done = subprocess.run(
        [*command, "--list"], cwd=ROOT, env=environment(), stdout=subprocess.PIPE, text=True, check=False
    )
    return None if done.returncode else re.findall(r"^(\S+): test$", done.stdout, re.MULTILINE)


def passes_both_tiers(program: Program, excluded: list[str]) -> bool:
    """Runs the default and the slow tier. Other ignored tests need hours or special programs."""
    test = cargo_command("test", f"--test={program.target}", "--")
    names = listed_tests(test)
    ignored = listed_tests([*test, "--ignored"])
    if names is None or ignored is None:
        return False

    # A test program does not list why a test is ignored, so the reasons come from its source.
    slow = set(SLOW_TEST.findall(program.text()))
    others = [name for name in ignored if name.split("::")[-1] not in slow]
    print(f"tests in the slow tier: {len(ignored) - len(others)}", flush=True)

    of_own_manual = [name for name in names if name.split("::")[-1] in rules()["own_help_and_manual"]]
    skips = [f"--skip={name}" for name in excluded + others + of_own_manual]
    return call(*test, "-q", "--include-ignored", "--exact", *skips)


def passes(program: Program, excluded: list[str]) -> bool:
    if program.release == TODAY and program.name != "restored/python":
        target = program.name.removeprefix("restored/")
        return passes_today(target, RESTORED[target])
    if program.name == "api":
        return compiles([program])
    needed = ["--bin=tensor-bench"] if program.name.startswith("bench/") else []
    needed += ["--bin=tensorchain"] if program.name.startswith(("node/", "outputs", "python", "restored/")) else []
    needed += ["--bin=tensor-tools"] if program.name.startswith("tools/") else []
    # With the GPU backend, as in the gate: a release's tests of devices need it.
    needed += ["--lib", "--features=tensor-python/gpu"] if program.name.endswith("python") else []
    if needed and not cargo("build", "--test=empty", *needed):
        return False
    if program.name == "outputs":
        return outputs.check(program.files, BUILT / "tensorchain", excluded)
    if program.name == "restored/python":
        files = sorted(ROOT.glob("chain/python/tests/test_restored*.py"))
        return call(".ci/python-package", BUILT, *files, *BOTH_TIERS)
    if program.name == "python":
        tests = program.files[0].parent
        skips = [f"--deselect=tests/{test}" for test in excluded]
        return call(".ci/python-package", BUILT, "-c", tests.parent / "pyproject.toml", tests, *BOTH_TIERS, *skips)
    return passes_both_tiers(program, excluded)


def main() -> None:
    parser = argparse.ArgumentParser(prog=".ci/released", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="PROGRAM", help="such as api, outputs, python or node/http")
    parser.add_argument("--release", choices=[*RELEASES, TODAY], help="only the tests of this release")
    parser.add_argument("--compile-only", action="store_true", help="only check that the Rust programs compile")
    parser.add_argument("--list", action="store_true", help="only name the programs")
    options = parser.parse_args()

    workspace = Workspace(FOLDER)
    programs = [
        program
        for release in RELEASES
        for program in workspace.add(release, entries(release, list), entries(release, str))
    ]
    workspace.finish()
    programs += [Program(TODAY, f"restored/{name}", []) for name in [*RESTORED, "python"]]
    excluded = exclusions(programs)
    programs = [p for p in programs if options.release in (None, p.release) and "" not in excluded[p.target]]
    known = sorted({program.name for program in programs})
    if unknown := [name for name in options.names if name not in known]:
        parser.error(f"no program is called {unknown[0]}: choose from {' '.join(known)}")
    programs = [program for program in programs if program.name in (options.names or known)]

    if options.list:
        print(*(f"{program.release} {program.name}" for program in programs), sep="\n")
    elif options.compile_only:
        sys.exit(0 if compiles(programs) else "FAILED: code written for a release no longer compiles")
    else:
        failed = []
        for program in programs:
            title = f"{program.release} {program.name}"
            start = time.monotonic()
            print(f"\n-- {title}", flush=True)
            failed += [] if passes(program, excluded[program.target]) else [title]
            print(f"-- {title}: {'FAILED' if title in failed else 'ok'}, {time.monotonic() - start:.0f} s", flush=True)
        sys.exit(f"FAILED: {', '.join(failed)}" if failed else 0)


if __name__ == "__main__":
    main()
