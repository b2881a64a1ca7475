#!/usr/bin/env bash
# tests/slow.sh [--ledger | --others] [ARGUMENT...]: the second tier of tests, those marked `#[ignore = "slow tier"]`, from the
# build of the first. The arguments select crates, programs or names as for `cargo test`; the default is the whole workspace.
# --ledger runs only the tests of the ledger itself, and --others the rest, which includes the commands and the releases' data.
set -euo pipefail
cd "$(dirname "$0")/.."
part=all
case ${1:-} in --ledger | --others) part=${1#--} && shift ;; esac
[ $# -gt 0 ] || set -- --workspace --tests

# The names of the slow tests in the files on stdin. Other ignored tests need hours or special programs, and a test program
# does not list the reasons.
marked_in() {
  xargs -d '\n' awk '
    /#\[ignore = "slow tier"\]/ { is_slow = 1 }
    is_slow && match($0, /fn [a-z0-9_]+/) { print substr($0, RSTART + 3, RLENGTH - 3); is_slow = 0 }' | sort -u
}

files=$(find bench chain datasets kernels shaders tests -name target -prune -o -name '*.rs' -print)
outside_ledger='^(bench|datasets|kernels|shaders|tests)/|^chain/(python|tools|node/tests/(commands|cluster/compatibility))/'
all=$(marked_in <<<"$files")
others=$(grep -E "$outside_ledger" <<<"$files" | marked_in)
case $part in
  all) marked=$all ;;
  others) marked=$others ;;
  ledger) marked=$(grep -vxF "$others" <<<"$all") ;;
esac

[[ " $* " == *" -- "* ]] || set -- "$@" --
ignored=$(cargo test --locked "$@" --ignored --list | sed -n 's/: test$//p')
tests=$(grep -E "(^|::)(${marked//$'\n'/|})$" <<<"$ignored") || { echo "none of these tests is in the slow tier" && exit; }
cargo test --locked "$@" --ignored --exact $tests
