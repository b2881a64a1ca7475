#!/usr/bin/env bash
# Runs the simulated cluster: tests/simulation.sh [TEST]. SIM_SEEDS sets the number of fresh seeds; SIM_SEED repeats one.
set -euo pipefail
cd "$(dirname "$0")/.."
# The feature replaces Raft's runtime, so no other test can share this build of tensor-cluster. Unoptimised, it would
# make the seeds take far longer than the build.
cargo test -q --locked --config profile.dev.package.tensor-cluster.opt-level=1 \
  -p tensor-tests --features simulation --test simulation -- --nocapture "$@"
