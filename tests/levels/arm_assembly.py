"""Disassembles a library for 64-bit Arm, and finds the loops of its functions."""

import re
import subprocess
import tempfile
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

LINKER = ["aarch64-linux-gnu-ld", "--whole-archive", "--unresolved-symbols=ignore-all", "--entry=0"]
OBJDUMP = ["aarch64-linux-gnu-objdump", "--disassemble", "--demangle", "--no-recurse-limit", "--no-show-raw-insn"]
FUNCTION_LINE = re.compile(r"[0-9a-f]+ <(?P<name>.*)>:")
INSTRUCTION_LINE = re.compile(r" *(?P<address>[0-9a-f]+):\t(?P<mnemonic>\S+)\s*(?P<operands>[^<]*)")

INSTRUCTION_BYTES = 4
CONDITIONAL_BRANCH = r"b\.\w+|cbn?z|tbn?z"
# A call ends a path too. It may be a panic, and a loop that always calls cannot be judged by its own length.
END_OF_PATH = "ret|br|brk|bl|blr"

Edges = dict[int, list[int]]


@dataclass
class Instruction:
    address: int
    mnemonic: str
    operands: str

    def matches(self, mnemonic: str) -> bool:
        return re.fullmatch(mnemonic, self.mnemonic) is not None

    def successors(self) -> list[int]:
        following = self.address + INSTRUCTION_BYTES
        if self.matches(END_OF_PATH):
            return []
        if self.matches("b"):
            return [self.target()]
        if self.matches(CONDITIONAL_BRANCH):
            return [following, self.target()]
        return [following]

    def target(self) -> int:
        return int(self.operands.split()[-1], 16)


@dataclass
class Function:
    name: str
    code: list[Instruction]


def disassemble(library: Path) -> list[Function]:
    # Linking merges the functions' sections, on whose number objdump would spend minutes.
    with tempfile.TemporaryDirectory() as folder:
        linked = Path(folder) / "linked"
        subprocess.run([*LINKER, library, "-o", linked], check=True)
        listing = subprocess.check_output([*OBJDUMP, linked], text=True)

    functions: list[Function] = []
    for line in listing.splitlines():
        if found := INSTRUCTION_LINE.match(line):
            functions[-1].code.append(Instruction(int(found["address"], 16), found["mnemonic"], found["operands"]))
        elif found := FUNCTION_LINE.fullmatch(line):
            functions.append(Function(found["name"], []))
    return functions


def reachable(start: int, edges: Edges, within: range) -> set[int]:
    seen = {start}
    pending = [start]
    while pending:
        for address in edges.get(pending.pop(), []):
            if address in within and address not in seen:
                seen.add(address)
                pending.append(address)
    return seen


def loop_bodies(function: Function) -> list[set[int]]:
    """For each backward branch, the addresses between its target and itself that lie on a path from one to the other."""
    successors = {instruction.address: instruction.successors() for instruction in function.code}
    predecessors: Edges = defaultdict(list)
    for source, targets in successors.items():
        for target in targets:
            predecessors[target].append(source)

    bodies = []
    for source, targets in successors.items():
        for target in targets:
            if target <= source:
                span = range(target, source + 1)
                bodies.append(reachable(target, successors, span) & reachable(source, predecessors, span))
    return bodies


def innermost_loops(function: Function, around: str) -> list[list[Instruction]]:
    """The loops that contain this mnemonic, and no smaller loop that does."""
    wanted = {instruction.address for instruction in function.code if instruction.matches(around)}
    if not wanted:
        return []

    bodies = [body for body in loop_bodies(function) if body & wanted]
    innermost = [body for body in bodies if not any(other < body for other in bodies)]
    return [[instruction for instruction in function.code if instruction.address in body] for body in innermost]
