"""Runs the golden commands of a release. Unlike trycmd, it accepts what a later version may add or reword in help."""

import os
import re
import shlex
import socket
import subprocess
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path


@dataclass
class Case:
    name: str
    command: str
    code: int
    output: str
    variables: dict[str, str] = field(default_factory=dict)


def cases(files: list[Path]) -> Iterator[Case]:
    for file in files:
        text = file.read_text()
        if file.suffix == ".toml":
            case = tomllib.loads(text)
            code, output = case.get("status", {}).get("code", 0), case.get("stdout", "") + case.get("stderr", "")
            yield Case(file.name, case["args"], code, output, case.get("env", {}).get("add", {}))
        elif file.name != "device.trycmd":  # for builds without the GPU backend
            pattern = r"^\$ tensorchain ?([^\n]*)\n(?:\? (\d+)\n)?(.*?)(?=^```|^\$ )"
            for command, status, output in re.findall(pattern, text, re.MULTILINE | re.DOTALL):
                yield Case(command, command, int(status or 0), output)


# The commands on data files accept these flags, with a warning, and leave them out of their help.
LEDGER_FLAGS = {"--data-dir", "--endpoint", "--ca-file", "--token-file", "--lock-timeout-ms", "--shard"}


def interface(page: str) -> set[str]:
    """The flags and subcommands that a help page lists."""
    flags = re.findall(r"^ {2,6}(?:(-\w), )?(--[\w-]+)", page, re.MULTILINE)
    flags += re.findall(r"\[alias(?:es)?:\s+()(--[\w-]+)", page)
    commands = "".join(re.findall(r"^[\w ]+:\n((?:  [a-z].*\n(?:   .*\n)*)+)", page, re.MULTILINE))
    return {flag for pair in flags for flag in pair if flag} | set(re.findall(r"^  (\S+)", commands, re.MULTILINE))


def lines(text: str) -> list[str]:
    """Without the alignment and the commas that change when a table or a JSON object grows."""
    return [" ".join(line.split()).rstrip(",") for line in text.splitlines() if line.strip() not in ("", "...")]


def run(case: Case, program: Path, folder: Path) -> tuple[int, str]:
    # A port that refuses connections and is ours, so that no command reaches a node that happens to run here.
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        endpoint = f"http://127.0.0.1:{closed.getsockname()[1]}"
        command = re.sub(r"http://127\.0\.0\.1:\d+", endpoint, case.command)
        if re.match("cluster|crdt|ready|snapshot", command) and "--endpoint" not in command:
            command += f" --endpoint {endpoint}"
        variables = {name: value for name, value in os.environ.items() if not name.startswith("TENSORCHAIN_")}
        done = subprocess.run(
            [program, *shlex.split(command)],
            cwd=folder,
            env=variables | case.variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
    return done.returncode, done.stdout + done.stderr


def missing(case: Case, output: str) -> list[str]:
    """What the release printed, and today's program does not."""
    if case.command.endswith(("--help", "-h")):
        hidden = LEDGER_FLAGS if re.match("search|pairs|kmeans", case.command) else set()
        return sorted(interface(case.output) - interface(output) - hidden)
    rest = iter(lines(output))
    # An error's usage line repeats the arguments, which `run` may have extended.
    return [line for line in lines(case.output) if not line.startswith("Usage:") and line not in rest][:1]


def check(files: list[Path], program: Path, excluded: list[str]) -> bool:
    """Each case keeps its exit code, and its lines unless it is excluded."""
    failures, all_cases = [], list(cases(files))
    for case in all_cases:
        code, output = run(case, program, files[0].parents[2])
        lost = missing(case, output)
        if code != case.code:
            failures.append(f"{case.name}: exits with {code} instead of {case.code}\n{output}")
        elif lost and case.name not in excluded:
            failures.append(f"{case.name}: no longer prints {lost}\n{output}")
        elif not lost and case.name in excluded:
            failures.append(f"{case.name}: is excluded, but passes")
    print(*failures, f"{len(all_cases)} commands, {len(failures)} failed", sep="\n")
    return bool(all_cases) and not failures
