#!/usr/bin/env bash
# Tests .ci/remember in a repository of a few files: which edits make a check of the ledger run again.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
install -D "$(dirname "$0")/../.ci/remember" "$work/repository/.ci/remember"
cd "$work/repository"
export XDG_CACHE_HOME=$work/cache
unset GATE_RUNS_ALL

edit() { mkdir -p "$(dirname "$1")" && echo edited >>"$1"; }

# expect ran|SKIPPED WHEN
expect() {
  local said
  said=$(.ci/remember check echo ran)
  [[ $said == "$1"* ]] || { echo "FAILED: $2, expected \"$1\" but got \"$said\"" && exit 1; }
}

git init -q
expect ran "at first"
expect SKIPPED "without an edit"

for file in chain/{core,cluster,server,node}/src/lib.rs chain/node/tests/cluster/main.rs chain/tools/src/exit.rs \
  datasets/src/files/write/mod.rs tests/harness/golden.txt tests/simulation/main.rs Cargo.lock new/file; do
  edit $file && expect ran "after $file was created"
  git add $file && expect SKIPPED "after $file was only added to git"
  edit $file && expect ran "after $file was edited"
done
rm chain/core/src/lib.rs && expect ran "after a file of the ledger was deleted"

for file in kernels/src/lib.rs datasets/src/tasks/search/mod.rs chain/python/src/lib.rs docs/concepts.md README.md; do
  edit $file && expect SKIPPED "after $file was edited"
done

GATE_RUNS_ALL=1 expect ran "with GATE_RUNS_ALL"
XDG_CACHE_HOME=$work/other expect ran "on a new machine"

edit Cargo.lock
! .ci/remember check false || { echo "FAILED: a failure was not passed on" && exit 1; }
expect ran "after a failure"

edit Cargo.lock
cp Cargo.lock "$work/before"
.ci/remember check sh -c 'echo edited >>Cargo.lock'
cp "$work/before" Cargo.lock
expect ran "after an edit during the check"

echo "a pass is remembered until the ledger's sources change"
