"""The F1 score of pairs and of groups at several thresholds, on a table whose true groups are known.

    python bench/linkage.py target/release/tensor-tools people.parquet person --text first_name,surname,dob

Options that follow the column of true groups go to `pairs`. Groups are scored by the pairs within them.
"""

import argparse
import csv
import subprocess
from collections import Counter
from collections.abc import Hashable, Iterable

import pandas as pd

THRESHOLDS = (0.3, 0.4, 0.5, 0.6, 0.7, 0.8)
CASES = {
    "pairs": [],
    "`--groups`": ["--groups"],
    "`--groups --linkage single`": ["--groups", "--linkage", "single"],
    "`--groups --linkage average`": ["--groups", "--linkage", "average"],
}


def pairs_within(groups: Iterable[Hashable]) -> int:
    return sum(size * (size - 1) // 2 for size in Counter(groups).values())


def f1(command: list[str], truth: list[Hashable]) -> float:
    rows = list(csv.DictReader(subprocess.check_output([*command, "-q", "--out", "-"], text=True).splitlines()))
    if "--groups" in command:
        found = pairs_within(row["group"] for row in rows)
        right = pairs_within((row["group"], truth[int(row["row"])]) for row in rows)
    else:
        found = len(rows)
        right = sum(truth[int(row["left"])] == truth[int(row["right"])] for row in rows)
    return 2 * right / (found + pairs_within(truth))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="tensor-tools or tensorchain")
    parser.add_argument("file", help="a .parquet or .csv file")
    parser.add_argument("truth", help="the column that names each row's true group")
    parser.add_argument("options", nargs=argparse.REMAINDER)
    args = parser.parse_args()

    read = pd.read_csv if args.file.endswith(".csv") else pd.read_parquet
    truth = read(args.file)[args.truth].tolist()
    print(f"| F1 at the threshold | {' | '.join(map(str, THRESHOLDS))} |\n|---{'|---:' * len(THRESHOLDS)}|")
    for title, flags in CASES.items():
        command = [args.program, "pairs", args.file, *args.options, *flags, "--threshold"]
        scores = (f"{f1([*command, str(threshold)], truth):.2f}" for threshold in THRESHOLDS)
        print(f"| {title} | {' | '.join(scores)} |", flush=True)


if __name__ == "__main__":
    main()
