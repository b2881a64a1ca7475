#!/usr/bin/env bash
# tests/long.sh [SUITE...]: runs stress suites at full size, all of them if none is named. --list names them.
# Together they take hours. The results are listed at the end, with the commit that was tested.
set -euo pipefail
source "$(dirname "$0")/../.ci/common"
export HAVE_STRACE=1 TENSOR_CHAIN_TEST_SMALL_STORAGE=${TENSOR_CHAIN_TEST_SMALL_STORAGE-1}
export SOAK_SECONDS=${SOAK_SECONDS:-1800}

# The whole workspace and the same profile as .ci/run, so that nothing is built twice.
tests() {
  # A filter that matches no test would pass, so require that at least one test runs.
  cargo test --workspace --locked --test "$1" -- --nocapture --include-ignored "${@:2}" 2>&1 |
    awk '{ print; fflush() } /^running [1-9]/ { ran = 1 } END { exit !ran }'
}

declare -A what=(
  [kills]="1,000 kills (kill -9) of real nodes under load"
  [pauses]="100 paused leaders"
  [partitions]="200 partitions"
  [shards]="a bank on shards: 40 kills, 9 partitions, 2 joins; simulated crashes at every moment of a commit"
  [soak]="$SOAK_SECONDS s of mixed reads and writes on three nodes that keep a minute of history: disk, memory, open files and threads stay flat"
  [syscalls]="a fault in each of the first 200 system calls of a single node"
  [faults]="200 faults in system calls of one node of three"
  [flips]="1,000 flipped bits in files of one node of three"
  [puts]="20 rounds of 100 killed puts on one directory, random seeds"
  [bytes]="every byte of the block log, one flip each"
  [power]="power losses: 3,000 crash points of an embedded chain, 500 of a node"
  [power-files]="40 power losses of a node whose Raft log creates and removes files"
  [divergence]="100,000 log entries on different hardware, compared at every checkpoint"
  [simulation]="1,000 random seeds of the simulated cluster"
  [gossip]="1,000 seeds of 100 gossiping nodes in virtual time; the bytes to repair a million keys"
  [properties]="property tests, 20,000 cases each"
  [guard]="slices next to guard pages: every length up to 1,100 at every offset"
  [asan]="AddressSanitizer: kernels, guard and agreement tests"
  [second-driver]="the GPU backend under a second driver"
  [fuzz]="each fuzz target of the decoders for a minute"
)
suites=(kills pauses partitions shards soak syscalls faults flips puts bytes power power-files divergence simulation
  gossip properties guard asan second-driver fuzz)

run() {
  case $1 in
    kills) CLUSTER_KILLS=1000 tests cluster kills:: ;;
    pauses) CLUSTER_PAUSES=100 tests cluster pause:: ;;
    partitions) CLUSTER_PARTITIONS=200 tests cluster partitions::partitions_lose ;;
    shards)
      SHARD_KILLS=40 SHARD_JOINS=2 SHARD_PARTITIONS=9 tests cluster shards:: &&
        SIM_CRASH_EVERY=1 tests/simulation.sh every_role
      ;;
    soak)
      # With the small storage sizes the caches are full within the first quarter, so that only a leak can grow.
      cargo build --release --locked -q -p tensor-node -p tensor-bench &&
        CLUSTER_PROGRAM=$CARGO_TARGET_DIR/release/tensorchain small_storage tests cluster soak::
      ;;
    syscalls) CLUSTER_SYSCALLS=200 CLUSTER_SYSCALL_STEP=1 tests cluster disk::a_node_alone ;;
    faults) CLUSTER_FAULTS=200 tests cluster disk::a_fault ;;
    flips) CLUSTER_FLIPS=1000 tests cluster damage:: ;;
    puts) for _ in $(seq 20); do tests faults killing || return; done ;;
    bytes) EVERY_BYTE=1 tests faults flipped_bytes ;;
    power) POWER_IMAGES=3000 POWER_NODE_IMAGES=500 POWER_BASE_IMAGES=500 tests power ;;
    power-files) POWER_NODE_WRITES=2400 POWER_NODE_BYTES=200000 POWER_NODE_IMAGES=40 tests power of_a_node ;;
    divergence) DIVERGENCE_ENTRIES=100000 tests divergence agree ;;
    simulation) SIM_SEEDS=1000 tests/simulation.sh fresh_seeds ;;
    gossip) GOSSIP_SEEDS=1000 tests gossip swarm::figures && tests gossip repair::cost ;;
    properties)
      # proptest counts rejected inputs over all cases, so scale its limits with the number of cases.
      local cases=20000
      export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-$RANDOM} && echo "PROPTEST_RNG_SEED=$PROPTEST_RNG_SEED"
      export PROPTEST_CASES=$cases PROPTEST_MAX_LOCAL_REJECTS=$((256 * cases)) PROPTEST_MAX_GLOBAL_REJECTS=$((4 * cases))
      both_tiers --release -p tensor-tests --test agreement &&
        both_tiers --release -p tensor-kernels -p tensor-chain
      ;;
    guard) GUARD_FULL=1 both_tiers --release -p tensor-tests --test guard ;;
    asan) tests/asan.sh ;;
    second-driver) tests/second-driver.sh ;;
    fuzz) tests/fuzz.sh ;;
  esac
}

if [ "${1:-}" = --list ]; then
  for suite in "${suites[@]}"; do printf '%-14s %s\n' "$suite" "${what[$suite]}"; done
  exit
fi
for suite in "$@"; do
  [ -n "${what[$suite]:-}" ] || { echo "unknown suite $suite: see tests/long.sh --list" >&2 && exit 2; }
done
commit=$(git rev-parse --short HEAD)
git diff --quiet HEAD || commit+=-dirty
failed=0
results=()
for suite in "${@:-${suites[@]}}"; do
  printf '\n== %s: %s\n' "$suite" "${what[$suite]}"
  start=$SECONDS result=passed
  (run "$suite") || result=FAILED failed=1
  results+=("$(printf '%-14s %s in %d s' "$suite" "$result" $((SECONDS - start)))")
done
printf '\n== results at commit %s\n' "$commit"
printf '%s\n' "${results[@]}"
exit $failed
