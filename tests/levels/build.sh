#!/usr/bin/env bash
# Builds emulator.so and selftest unless that has been done, and prints their folder.
# The exit code is 77 on a machine that cannot run them.
set -euo pipefail
cd "$(dirname "$0")"

if [ "$(uname -sm)" != "Linux x86_64" ] || ! grep -qw avx2 /proc/cpuinfo; then
  echo "emulator: it needs x86-64 Linux with AVX2" >&2
  exit 77
fi

# Named after the sources, so that checkouts can share the cache.
digest=$(cat build.sh emulator/* selftest/* | sha256sum | cut -c 1-16)
built=${XDG_CACHE_HOME:-$HOME/.cache}/tensor-chain-build/emulator/$digest

# compile OUTPUT ARGUMENT...
compile() {
  [ ! -e "$built/$1" ] || return 0
  gcc -std=gnu11 -D_GNU_SOURCE -O2 -Wall -Wextra -Wshadow -Werror -Wa,--fatal-warnings "${@:2}" -o "$built/$1.$$"
  mv "$built/$1.$$" "$built/$1"
}

mkdir -p "$built"
compile emulator.so -mavx2 -mtune=haswell -shared -fPIC -fvisibility=hidden -ftls-model=initial-exec emulator/*.[cS] -ldl
compile selftest -fPIE -pie selftest/*.[cS]
echo "$built"
