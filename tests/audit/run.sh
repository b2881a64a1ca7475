#!/usr/bin/env bash
# tests/audit/run.sh PROGRAM: has Go's sumdb packages check the checkpoints and proofs that PROGRAM prints.
# Needs Debian's golang-go and golang-golang-x-mod-dev.
set -euo pipefail
program=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
GO111MODULE=off GOPATH=/usr/share/gocode go build -o check "$here/check.go"

tensorchain() { "$program" --data-dir chain "$@"; }
rejects() {
  if ./check "$@" >said 2>&1 || ! grep '^rejected' said; then echo "FAILED: not rejected: $*" && exit 1; fi
}

# Sizes on both sides of 64, where the tree starts to keep inner hashes.
for n in $(seq 70); do
  tensorchain put "key-$n" "value-$n" >/dev/null
  case $n in 1 | 6 | 63 | 70) tensorchain checkpoint >"checkpoint-$n" ;; esac
done
tensorchain keys >keys
mapfile -t hashes < <(tensorchain dump | awk '{ print $2 }')
[ ${#hashes[@]} = 71 ]

for n in 1 6 63 70; do
  ./check keys checkpoint "checkpoint-$n" "${hashes[@]:0:n+1}"
  tensorchain prove "key-$n" --write "$n" >"write-$n"
  ./check keys inclusion "write-$n" "${hashes[n]}"
  tensorchain prove --extends "checkpoint-$n" >"extends-$n"
  ./check keys consistency "extends-$n" "checkpoint-$n"
done
tensorchain prove key-1 --signed >value
./check keys inclusion value "${hashes[70]}"

# Signed by three voters.
fixture=$here/../fixtures/proofs-v1
./check "$fixture/keys.txt" consistency "$fixture/extension.proof" "$fixture/old.checkpoint"

# The checker can fail.
sed '2s/.*/72/' checkpoint-70 >resized
rejects keys checkpoint resized
rejects "$fixture/keys.txt" checkpoint checkpoint-70
rejects keys inclusion write-6 "${hashes[7]}"
sed '3{h;d};4G' extends-6 >swapped
rejects keys consistency swapped checkpoint-6
