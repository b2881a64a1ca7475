#!/usr/bin/env bash
# tests/slow.sh [--others] [ARGUMENT...]: the second tier of tests, those marked `#[ignore = "slow tier"]`, from the
# build of the first. The arguments select crates, programs or names as for `cargo nextest run`; the default is the whole workspace.
# --others leaves out the tests of the ledger itself, but not those of the commands and the releases' data.
set -euo pipefail
cd "$(dirname "$0")/.."
command -v cargo-nextest >/dev/null || { echo "FAILED: the slow tier needs: cargo install --locked cargo-nextest" >&2 && exit 1; }
paths=.
if [ "${1:-}" = --others ]; then
  paths='^(bench|datasets|kernels|shaders|tests)/|^chain/(python|tools|node/tests/(commands|cluster/compatibility))/'
  shift
fi
[ $# -gt 0 ] || set -- --locked --workspace --tests

# The names of the slow tests in the files on stdin. Other ignored tests need hours or special programs, and a test program
# does not list the reasons.
marked_in() {
  xargs -d '\n' awk '
    /#\[ignore = "slow tier"\]/ { is_slow = 1 }
    is_slow && match($0, /fn [a-z0-9_]+/) { print substr($0, RSTART + 3, RLENGTH - 3); is_slow = 0 }' | sort -u
}

marked=$(find bench chain datasets kernels shaders tests -name target -prune -o -name '*.rs' -print | grep -E "$paths" | marked_in)
cargo nextest run --run-ignored only --filterset "test(/(^|::)(${marked//$'\n'/|})\$/)" --no-tests pass \
  --test-threads $((2 * $(nproc))) "$@"
