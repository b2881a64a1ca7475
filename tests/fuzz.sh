#!/usr/bin/env bash
# Fuzzes the decoders: tests/fuzz.sh [TARGET...], all without a name; --list names them.
# Needs cargo-fuzz. FUZZ_SECONDS (default 60) is the time for each target. A target fails if it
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
if ! cargo fuzz --version >/dev/null 2>&1; then
  echo "fuzzing needs: cargo install cargo-fuzz" >&2 && exit 2
fi

# The same versions of all dependencies as the product.
cp ../../Cargo.lock .
cargo run --quiet --example seed
failed=0
for target in "${@:-${all[@]}}"; do
  # The decoders are safe Rust, so a sanitizer would only cost time; tests/asan.sh covers the kernels.
  cargo fuzz run --fuzz-dir . --sanitizer none --debug-assertions "$target" -- \
    -max_total_time="${FUZZ_SECONDS:-60}" -rss_limit_mb="${FUZZ_MEMORY_MB:-2048}" -timeout=10 -max_len=8192 || failed=1
done
exit $failed
