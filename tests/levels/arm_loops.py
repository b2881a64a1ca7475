#!/usr/bin/env python3
"""Checks that the hot loops of a build for 64-bit Arm have their dot products and prefetches.

The counts of instructions show what the compiler made of a loop. They are not speeds.
"""

import argparse
import re
import sys
from dataclasses import dataclass
from pathlib import Path

from arm_assembly import Function, Instruction, disassemble, innermost_loops

DOT = "sdot|udot|usdot|sudot"
PREFETCH = "prfm|prfum"
NIBBLE_SHIFT = "ushr"


@dataclass(frozen=True)
class HotLoop:
    """A loop, and what it must contain. Symbols and mnemonics are regular expressions."""

    name: str
    # A loop is inlined into a level's trampoline, whose generic arguments name the module that it came from.
    symbol: str
    # With none of these, only the function is checked.
    in_loop: tuple[str, ...] = ()
    in_function: tuple[str, ...] = ()
    # The most instructions for 64 products.
    limit: float | None = None
    # Loops that wait for memory have one copy for both levels, since they need no usdot.
    is_narrow: bool = False


HOT_LOOPS = [
    HotLoop("graph, nibbles", r"::graph::walk::", in_loop=(DOT, NIBBLE_SHIFT, PREFETCH), limit=16, is_narrow=True),
    HotLoop("graph, bytes", r"::graph::search::", in_loop=(DOT,), in_function=(PREFETCH,), limit=12, is_narrow=True),
    HotLoop("graph, pruning", r"::graph::prune::", in_loop=(DOT,), in_function=(PREFETCH,), limit=12, is_narrow=True),
    HotLoop("int8 scan, few queries", r"::multiply_few::", in_loop=(DOT, PREFETCH)),
    HotLoop("int8 scan, a batch", r"::with_panel::", in_loop=(DOT, PREFETCH)),
    HotLoop("bands, one query", r"::dense::bands::", in_loop=(DOT, NIBBLE_SHIFT, PREFETCH), is_narrow=True),
    HotLoop("bands, a batch", r"::with_segment::", in_loop=(DOT,)),
    HotLoop("tiles", r"::simd::tile::", in_loop=(DOT,), in_function=(PREFETCH,)),
    HotLoop("whole tables", r"::approximate::neighbors::join::", in_loop=(DOT,), in_function=(PREFETCH,)),
    HotLoop("local k-means", r"::kmeans::local::scan::", in_loop=(DOT,), in_function=(PREFETCH,)),
    HotLoop("reranking in f32", r"::sum_block", in_loop=("fmla", PREFETCH)),
    HotLoop("reranking in f64", r"DenseSearch>::score|::scores::sums", in_loop=("fcvtl", PREFETCH)),
    HotLoop("bit scan", r"::sparse::sets::popcount::", in_function=("cnt", PREFETCH)),
]

# What the symbols of each level's trampoline contain. A loop of dot products is checked at each, so that one level cannot
# hide the loss at another.
DOT_LEVELS = {"neondot": r"::Dot\b", "neoni8mm": r"::I8mm\b"}
NARROW_DOT_LEVELS = {"both": r"::Dot\b"}
ANY_LEVEL = {"any level": ""}


class CheckFailed(Exception):
    """What a hot loop lacks."""


def contains(code: list[Instruction], mnemonic: str) -> bool:
    return any(instruction.matches(mnemonic) for instruction in code)


def instructions_for_64_products(loop: list[Instruction]) -> float:
    dots = [instruction for instruction in loop if instruction.matches(DOT)]
    products = sum(16 if ".16b" in dot.operands else 8 for dot in dots)
    return 64 * len(loop) / products


def matching_functions(hot: HotLoop, functions: list[Function]) -> list[Function]:
    functions = [function for function in functions if re.search(hot.symbol, function.name)]
    if not functions:
        raise CheckFailed(f"no symbol matches {hot.symbol}")

    for mnemonic in hot.in_loop + hot.in_function:
        functions = [function for function in functions if contains(function.code, mnemonic)]
        if not functions:
            raise CheckFailed(f"the function lacks {mnemonic}")
    return functions


def matching_loops(hot: HotLoop, functions: list[Function]) -> list[list[Instruction]]:
    loops = [loop for function in functions for loop in innermost_loops(function, around=hot.in_loop[0])]
    for mnemonic in hot.in_loop:
        loops = [loop for loop in loops if contains(loop, mnemonic)]
        if not loops:
            raise CheckFailed(f"the loop lacks {mnemonic}")
    return loops


def check(hot: HotLoop, functions: list[Function], shows_loop: bool) -> str:
    """Describes the best copy of the loop, since the others may only handle remainders."""
    functions = matching_functions(hot, functions)
    loops = matching_loops(hot, functions) if hot.in_loop else []
    if DOT not in hot.in_loop:
        return "has " + " and ".join(hot.in_loop + hot.in_function)

    best = min(loops, key=instructions_for_64_products)
    count = instructions_for_64_products(best)
    description = f"{count:.1f} instructions for 64 products"
    if hot.limit is not None:
        description += f" (limit {hot.limit})"
    if shows_loop:
        description += "".join(f"\n    {instruction.mnemonic:8}{instruction.operands}" for instruction in best)

    if hot.limit is not None and count > hot.limit:
        raise CheckFailed(description)
    return description


def check_table(functions: list[Function], shows_loops: bool) -> bool:
    passed = True
    for hot in HOT_LOOPS:
        dot_levels = NARROW_DOT_LEVELS if hot.is_narrow else DOT_LEVELS
        levels = dot_levels if DOT in hot.in_loop else ANY_LEVEL
        for level, trampoline in levels.items():
            at_level = [function for function in functions if re.search(trampoline, function.name)]
            try:
                result = check(hot, at_level, shows_loops)
            except CheckFailed as failure:
                result = f"FAILED: {failure}"
                passed = False
            print(f"{hot.name:26}{level:11}{result}")
    return passed


def list_functions(functions: list[Function]) -> None:
    for function in functions:
        counts = [round(instructions_for_64_products(loop), 1) for loop in innermost_loops(function, around=DOT)]
        prefetches = sum(instruction.matches(PREFETCH) for instruction in function.code)
        if counts or prefetches:
            print(f"{function.name}\n    prefetches: {prefetches}; instructions for 64 products: {counts}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("library", type=Path, help="an rlib that was built with -C symbol-mangling-version=v0")
    parser.add_argument("--show", action="store_true", help="print the instructions of each loop")
    parser.add_argument(
        "--list", action="store_true", help="list the functions with dot products or prefetches instead"
    )
    arguments = parser.parse_args()

    functions = disassemble(arguments.library)
    if arguments.list:
        list_functions(functions)
    elif not check_table(functions, arguments.show):
        sys.exit(1)


if __name__ == "__main__":
    main()
