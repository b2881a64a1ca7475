"""Prints the line coverage of each crate from an LCOV file, and the files with the most lines that no test reached."""

import re
import sys
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]


def product_lines(path: Path) -> int:
    """The number of lines before a file's own tests; 0 for a file of tests."""
    if re.search(r"tests?\b", str(path.relative_to(ROOT))):
        return 0
    return re.split(r"#\[cfg\(test\)\]\n.*mod \w+ \{", path.read_text())[0].count("\n")


def main() -> None:
    lines: Counter[str] = Counter()
    missed: Counter[str] = Counter()
    for record in Path(sys.argv[1]).read_text().split("SF:")[1:]:
        path = ROOT / record.split("\n", 1)[0]
        if not path.is_relative_to(ROOT) or "/src/" not in str(path):
            continue
        name, last = str(path.relative_to(ROOT)), product_lines(path)
        counts = [int(count) for line, count in re.findall(r"DA:(\d+),(\d+)", record) if int(line) <= last]
        lines[name.split("/src/")[0]] += len(counts)
        missed[name] += counts.count(0)
    print("crate            lines  covered")
    for crate, total in sorted((+lines).items()):
        lost = sum(count for name, count in missed.items() if name.startswith(f"{crate}/src/"))
        print(f"{crate:14} {total:7} {1 - lost / total:8.1%}")
    print("\nlines that no test reached")
    for name, count in missed.most_common(30):
        print(f"{count:5}  {name}")


if __name__ == "__main__":
    main()
