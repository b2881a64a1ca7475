"""Removes the rows of a CSV file whose sentence means nearly the same as an earlier one.

    pip install pandas sentence-transformers
    python sentences.py questions.csv question unique.csv

The model is downloaded on first use. The page `unique.html` shows what was removed at each score.
"""

import argparse
from pathlib import Path

import pandas as pd
from sentence_transformers import SentenceTransformer

import tensorchain as tc


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("table", type=Path)
    parser.add_argument("column")
    parser.add_argument("out", type=Path)
    parser.add_argument("--threshold", type=float, default=0.9)
    parser.add_argument("--model", default="sentence-transformers/all-MiniLM-L6-v2", help="a name or a folder")
    arguments = parser.parse_args()

    table = pd.read_csv(arguments.table, dtype=str, keep_default_na=False)
    sentences = table[arguments.column]
    vectors = SentenceTransformer(arguments.model).encode(sentences.tolist())
    # A row of zeros is no duplicate of anything, so rows without a sentence stay.
    vectors[sentences.str.strip() == ""] = 0
    found = tc.dedupe(vectors, arguments.threshold, labels=sentences, report=arguments.out.with_suffix(".html"))
    table[found.keep].to_csv(arguments.out, index=False)
    print(f"kept {found.keep.sum()} of {len(table)} rows")


if __name__ == "__main__":
    main()
