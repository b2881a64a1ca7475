#!/usr/bin/env bash
# tests/slow.sh [ARGUMENT...]: the second tier of tests, those marked `#[ignore = "slow tier"]`, from the build of the first.
# The arguments select crates, programs or names as for `cargo test`; the default is the whole workspace.
set -euo pipefail
cd "$(dirname "$0")/.."
[ $# -gt 0 ] || set -- --workspace --tests

# Other ignored tests need hours or special programs, and a test program does not list the reasons.
marked=$(find bench chain datasets kernels shaders tests -name target -prune -o -name '*.rs' -print0 | xargs -0 awk '
  /#\[ignore = "slow tier"\]/ { is_slow = 1 }
  is_slow && match($0, /fn [a-z0-9_]+/) { print substr($0, RSTART + 3, RLENGTH - 3); is_slow = 0 }')
[[ " $* " == *" -- "* ]] || set -- "$@" --
ignored=$(cargo test --locked "$@" --ignored --list | sed -n 's/: test$//p')
tests=$(grep -E "(^|::)(${marked//$'\n'/|})$" <<<"$ignored") || { echo "none of these tests is in the slow tier" && exit; }
cargo test --locked "$@" --ignored --exact $tests
