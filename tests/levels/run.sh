#!/usr/bin/env bash
# tests/levels/run.sh [--full]: tests the levels with VNNI and AMX, under the emulator where the processor lacks them.
# LEVELS_PROGRAM, UNIT_PROGRAM and AGREEMENT_PROGRAM name test programs to use instead of the workspace's debug build.
set -euo pipefail
cd "$(dirname "$0")/../.."

levels=(avxvnni cascadelake avx512vnni amx)
emulate=tests/levels/emulate
exit_unsupported=77
primitives=(simd:: coding:: --skip ::simd::)

# test_program TARGET: its path in the workspace's build of the tests.
test_program() {
  cargo test --workspace --locked --no-run -q --message-format json-render-diagnostics |
    sed -n "s|.*\"executable\":\"\([^\"]*/$1-[0-9a-f]*\)\".*|\1|p"
}

can_run() {
  local status=0
  $emulate "$1" "$levels_program" --list >/dev/null || status=$?
  case $status in
    0) return 0 ;;
    "$exit_unsupported") return 1 ;;
    *) exit $status ;;
  esac
}

# By trying its instructions, since a virtual machine may execute some that it does not report.
is_native() { (ulimit -c 0 && "$selftest" "$1" || exit) &>/dev/null; }

# must_fail TEXT COMMAND...: the command has to fail, and to print the text.
must_fail() {
  local output
  if output=$(RUST_BACKTRACE=0 "${@:2}" 2>&1) || [[ $output != *"$1"* ]]; then
    echo "$output"
    echo "FAILED: this should have failed with \"$1\": ${*:2}"
    exit 1
  fi
}

# control LEVEL TEXT COMMAND...: the command has to notice if the instruction that this level adds is wrong.
control() {
  if is_native "$1"; then
    echo "SKIPPED: a control, because this processor's own instructions of $1 cannot be made wrong"
    return
  fi

  local instruction
  case $1 in
    avxvnni | cascadelake) instruction=vpdpbusd ;;
    avx512vnni) instruction=vpopcntq ;;
    amx) instruction=tdpbsud ;;
  esac
  must_fail "$2" env EMULATOR_WRONG=$instruction "${@:3}"
  echo "control: a wrong $instruction is noticed"
}

test_level() {
  local how=emulated
  ! is_native "$1" || how=native
  printf '\n-- %s, %s\n' "$1" $how

  $emulate "$1" "$selftest" "$1"
  control "$1" "differs from its plain loop" $emulate "$1" "$selftest" "$1"

  $emulate "$1" "$levels_program" -q ${is_full:+--include-ignored}
  control "$1" "differs from the reference" $emulate "$1" "$levels_program" 1_to_17_queries sparse::
}

# The emulator must be as strict as a processor, and the kernels must respect Linux's refusal of the tiles.
test_refusals() {
  must_fail "IsaUnavailable { wanted: Amx" env EMULATOR_REFUSE_TILES=1 $emulate amx "$levels_program" convert::
  if ! is_native amx; then
    must_fail "without the system's permission" env EMULATOR_REFUSE_TILES=1 $emulate amx "$selftest" amx
    must_fail "this level lacks the ldtilecfg" $emulate avx512vnni "$selftest" amx
  fi
}

# These tests go through all levels of the processor by themselves.
test_levels_up_to() {
  printf '\n-- the primitives, up to %s\n' "$1"
  local unit_program agreement_program
  unit_program=${UNIT_PROGRAM:-$(test_program tensor_kernels)}
  $emulate "$1" "$unit_program" -q ${is_full:+--include-ignored} "${primitives[@]}"
  control "$1" "test result: FAILED" $emulate "$1" "$unit_program" "${primitives[@]}"

  if [ -n "$is_full" ]; then
    printf "\n-- the golden digests and the graph's, up to %s\n" "$1"
    agreement_program=${AGREEMENT_PROGRAM:-$(test_program agreement)}
    $emulate "$1" "$agreement_program" -q --include-ignored golden:: graph::
  fi
}

case $* in
  "") is_full= ;;
  --full) is_full=1 ;;
  *) echo "usage: $0 [--full]" >&2 && exit 2 ;;
esac
[ -z "$is_full" ] || export LEVEL_SEEDS=${LEVEL_SEEDS:-240}
export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-1}
levels_program=${LEVELS_PROGRAM:-$(test_program levels)}

highest=
for level in "${levels[@]}"; do
  if can_run "$level"; then
    selftest=$(tests/levels/build.sh)/selftest
    test_level "$level"
    highest=$level
  else
    echo "SKIPPED: this machine can neither run nor emulate $level"
  fi
done
[ "$highest" != amx ] || test_refusals
[ -z "$highest" ] || test_levels_up_to "$highest"
