#!/usr/bin/env bash
# Fuzzes the decoders: tests/fuzz.sh [TARGET...], all without a name; --list names them.
# Needs a C++ compiler, for libFuzzer. FUZZ_SECONDS (default 60) is the time for each target. A target fails if it
# panics, takes over 10 s for one input or uses over FUZZ_MEMORY_MB (default 2048); the input is then kept in
# tests/fuzz/artifacts/.
set -euo pipefail
cd "$(dirname "$0")/fuzz"

all=()
for file in targets/*.rs; do all+=("$(basename "$file" .rs)"); done
if [ "${1:-}" = --list ]; then printf '%s\n' "${all[@]}" && exit; fi
for target in "$@"; do
  [ -e "targets/$target.rs" ] || { echo "no target is called $target: see tests/fuzz.sh --list" >&2 && exit 2; }
done
command -v c++ >/dev/null || { echo "fuzzing needs a C++ compiler" >&2 && exit 2; }

# The same versions of all dependencies as the product.
cp ../../Cargo.lock .
# Coverage as cargo-fuzz sets it up. The decoders are safe Rust, so a sanitizer would only cost time; tests/asan.sh
# covers the kernels. Naming the target keeps these flags from build scripts and macros.
export RUSTFLAGS="--cfg fuzzing -Cpasses=sancov-module"
for option in level=4 inline-8bit-counters pc-table trace-compares; do
  RUSTFLAGS+=" -Cllvm-args=-sanitizer-coverage-$option"
done
host=$(rustc --print host-tuple)
cargo run --quiet --target "$host" --example seed
failed=0
for target in "${@:-${all[@]}}"; do
  mkdir -p "corpus/$target" "artifacts/$target"
  cargo run --quiet --target "$host" --bin "$target" -- "corpus/$target" -artifact_prefix="artifacts/$target/" \
    -max_total_time="${FUZZ_SECONDS:-60}" -rss_limit_mb="${FUZZ_MEMORY_MB:-2048}" -timeout=10 -max_len=8192 \
    -verbosity=0 -print_funcs=0 -print_final_stats=1 || { echo "FAILED: $target" && failed=1; }
done
exit $failed
