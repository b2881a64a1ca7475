#!/usr/bin/env bash
# tests/namespaces.sh TENSORCHAIN: three nodes and a workstation, each in a network namespace of its own.
# Runs the blocks of "Three machines" in docs/guides/cluster.md as they are written, then uses the cluster through every node and
# through the loss of one. Needs root. The namespaces have no route to the host or beyond.
set -euo pipefail
program=$(realpath "${1:?usage: tests/namespaces.sh PATH-TO-TENSORCHAIN}")
repo=$(realpath "$(dirname "$0")/..")
prefix=tensorchain-$$
nodes=(node1 node2 node3)
machines=("${nodes[@]}" workstation)

for tool in ip curl openssl; do
  command -v $tool >/dev/null || { echo "SKIPPED: $tool is not installed" && exit 0; }
done
ip netns add "$prefix-switch" 2>/dev/null || { echo "SKIPPED: ip netns cannot be used here" && exit 0; }
work=$(mktemp -d)

# Only processes that this script started are in its namespaces.
kill_all_on() { ip netns pids "$prefix-$1" 2>/dev/null | xargs -r kill -9 2>/dev/null || true; }

clean_up() {
  local status=$? machine
  [ $status = 0 ] || tail -n 15 "$work"/node?/node.log >&2 || true
  for machine in "${machines[@]}" switch; do
    kill_all_on "$machine"
    ip netns delete "$prefix-$machine" 2>/dev/null || true
    rm -rf "/etc/netns/$prefix-$machine"
  done
  rm -rf "$work"
}
trap clean_up EXIT

fail() { echo "FAILED: $*" >&2 && exit 1; }

# expect WANTED COMMAND...: the command prints this.
expect() {
  local got
  got=$("${@:2}") || fail "${*:2}: exit code $?"
  [ "$got" = "$1" ] || fail "${*:2}: expected '$1', got '$got'"
}

# eventually COMMAND...: polls for up to a minute.
eventually() {
  local deadline=$((SECONDS + 60))
  until "$@" >"$work/last" 2>&1; do
    [ $SECONDS -lt $deadline ] || fail "timed out: $*: $(cat "$work/last")"
    sleep 0.1
  done
}

# on MACHINE COMMAND...: runs in that machine's network and home directory, with nothing of the caller's environment.
on() {
  (cd "$work/$1" && exec ip netns exec "$prefix-$1" \
    env -i PATH="$work/bin:$PATH" HOME="$work/$1" HOST="$1.example.org" "${@:2}")
}

make_network() {
  local number=0 machine
  ip -n "$prefix-switch" link add switch type bridge || { echo "SKIPPED: no bridge can be made here" && exit 0; }
  ip -n "$prefix-switch" link set switch up
  echo "127.0.0.1 localhost" >"$work/hosts"
  for machine in "${machines[@]}"; do
    number=$((number + 1))
    mkdir -p "$work/$machine" "/etc/netns/$prefix-$machine"
    ip netns add "$prefix-$machine"
    ip -n "$prefix-switch" link add "$machine" type veth peer name eth0 netns "$prefix-$machine"
    ip -n "$prefix-switch" link set "$machine" master switch up
    ip -n "$prefix-$machine" address add "192.0.2.$number/24" dev eth0
    ip -n "$prefix-$machine" link set eth0 up
    ip -n "$prefix-$machine" link set lo up
    echo "192.0.2.$number $machine.example.org $machine" >>"$work/hosts"
  done
  # `ip netns exec` shows this file as /etc/hosts.
  for machine in "${machines[@]}"; do cp "$work/hosts" "/etc/netns/$prefix-$machine/hosts"; done

  mkdir "$work/bin"
  ln -s "$program" "$work/bin/tensorchain"
  # The machines share a file system, so scp is a copy into the other's home directory.
  cat >"$work/bin/scp" <<END
#!/bin/bash
to=\${!#}
cp "\${@:1:\$#-1}" "$work/\${to%%.*}/\${to#*:}"
END
  chmod +x "$work/bin/scp"
}

follow_the_manual() {
  awk -v to="$work/block-" '/^## /{ inside = ($0 == "## Three machines") }
    inside && /^```/{ code = !code; count += code; next } inside && code { print > (to count) }' "$repo/docs/guides/cluster.md"
  local block machine
  for block in "$work"/block-?; do
    for machine in $(sed -n '1{s/^# on \(the \)\?//p}' "$block"); do
      echo "-- ${block##*/} on $machine"
      # A machine's shell keeps its variables from one block to the next.
      on "$machine" bash -euo pipefail -c "umask 077; [ ! -e .env ] || . ./.env; . $block; export -p >.env"
    done
  done
  echo
}

url() { echo "https://$1.example.org:8080"; }
everywhere=$(url node1),$(url node2),$(url node3)

# cli TOKEN ENDPOINTS ARGUMENT...
cli() { on workstation tensorchain --ca-file certs/ca.pem --token-file "$1.token" --endpoint "$2" "${@:3}"; }

# request TOKEN NODE PATH CURL-ARGUMENT...; the token "none" sends no header.
request() {
  local header=()
  [ "$1" = none ] || header=(-H "Authorization: Bearer $(cat "$work/workstation/$1.token")")
  on workstation curl -sS --max-time 20 --cacert certs/ca.pem "${header[@]}" "${@:4}" "$(url "$2")$3"
}
status_of() { request "$@" -o /dev/null -w '%{http_code}'; }
is_refused() { [ "$(status_of "$@")" = 401 ]; }
leader() { request app "$1" /leader --fail | grep -o 'node[1-3]'; }
has_three_voters() { [ "$(cli admin "$everywhere" cluster status | grep -c ' voter ')" = 3 ]; }

# serves ROUND NODE...: each node takes writes from both clients, and each returns them.
serves() {
  local node other
  for node in "${@:2}"; do
    cli app "$(url "$node")" put "cli/$1/$node" "$1" >/dev/null
    expect 200 status_of app "$node" "/v1/kv/curl/$1/$node" -X PUT -d "$1"
    for other in "${@:2}"; do
      expect "$1" request app "$other" "/v1/kv/cli/$1/$node" --fail
      expect "$1" cli app "$(url "$other")" get "curl/$1/$node"
    done
  done
}

# takes_embeddings CLIENT...: two orthogonal vectors of 384 non-zero components are stored, and commit as concurrent deltas.
takes_embeddings() {
  local sign vector
  for sign in 1 -1; do
    vector="[$(printf "1,$sign,%.0s" {1..191})1,$sign]"
    "$@" put "item/$sign" --vector "$vector" >/dev/null
    "$@" tx put "job/$sign" started --begin-height 0 --delta "$vector" >/dev/null
  done
}

check_access() {
  local node token before
  echo "tct_$(openssl rand -hex 32)" >"$work/workstation/wrong.token"
  before=$(request app node1 /v1/begin --fail)
  for node in "${nodes[@]}"; do
    for token in none wrong; do
      expect 401 status_of $token "$node" /v1/kv/greeting
      expect 401 status_of $token "$node" /v1/kv/greeting -X PUT -d changed
      expect 401 status_of $token "$node" /status
      expect 401 status_of $token "$node" /v1/admin/snapshot
    done
    expect 200 status_of none "$node" /readyz
    expect 403 status_of app "$node" /v1/kv/_codebook:global -X DELETE
    expect 403 status_of app "$node" /v1/admin/tokens
    expect 400 on workstation curl -sS -o /dev/null -w '%{http_code}' "http://$node.example.org:8080/livez"

    # Created and revoked through this node, used through all.
    cli admin "$(url "$node")" token create "reader-$node" --role read >"$work/workstation/reader.token"
    for other in "${nodes[@]}"; do
      expect hello request reader "$other" /v1/kv/greeting --fail
      expect 403 status_of reader "$other" /v1/kv/greeting -X DELETE
    done
    cli admin "$(url "$node")" token revoke "reader-$node" >/dev/null
    for other in "${nodes[@]}"; do expect 401 status_of reader "$other" /v1/kv/greeting; done
  done
  expect "$before" request app node1 /v1/begin --fail
}

renew_a_certificate() {
  local files=certs/node2.example.org
  on workstation rm $files.pem $files.key
  on workstation tensorchain cert node2.example.org,192.0.2.2 >/dev/null
  by_address() { on workstation curl -sS --fail --cacert certs/ca.pem https://192.0.2.2:8080/livez; }
  ! by_address 2>/dev/null || fail "the old certificate names no address"
  echo broken >"$work/node2/node.pem"
  eventually grep "keeping the old one" "$work/node2/node.log"
  expect hello request app node2 /v1/kv/greeting --fail
  on workstation scp -p $files.key node2.example.org:node.key
  on workstation scp -p $files.pem node2.example.org:node.pem
  eventually by_address
}

# The leader's machine goes silent, without closing a connection, and comes back.
lose_the_leader() {
  local lost rest=() node
  lost=$(leader node1)
  for node in "${nodes[@]}"; do [ "$node" = "$lost" ] || rest+=("$node"); done
  ip -n "$prefix-switch" link set "$lost" nomaster
  kill_all_on "$lost"
  cli app "$(url "$lost"),$everywhere" put during "the loss" >/dev/null
  serves degraded "${rest[@]}"
  local code=0
  cli app "$(url "${rest[0]}")" cluster status || code=$?
  [ $code = 3 ] || fail "cluster status exits with $code instead of 3"

  # It restarts from the example configuration, without an admin token of its own: the replicated ones suffice.
  sed -e "s/node1/$lost/; s|/etc/tensorchain/||; s|/var/lib/tensorchain|data|; /^admin_token_file/d" \
    "$repo/chain/node/deploy/config/machine.toml" >"$work/$lost/machine.toml"
  ip -n "$prefix-switch" link set "$lost" master switch
  on "$lost" sh -c 'tensorchain node --config machine.toml >>node.log 2>&1 &'
  eventually cli app "$everywhere" ready
  expect "the loss" cli app "$(url "$lost")" get during
  eventually cli app "$(url "$lost")" cluster status
  serves recovered "${nodes[@]}"
}

# The entry point of the Compose file, with namespaces in place of containers.
start_as_compose_does() {
  local node script=$repo/chain/node/deploy/docker/compose-node.sh secrets=$work/secrets
  local environment=(SECRETS_DIR="$secrets" STATE_DIR=state INIT_FLAGS="--dim 384 --preset dense"
    TENSORCHAIN_CA_FILE="$secrets/ca.pem"
    TENSORCHAIN_TOKEN_FILE="$secrets/admin.token" TENSORCHAIN_ENDPOINT="${everywhere//.example.org/}")
  mkdir "$secrets"
  on workstation "${environment[@]}" "$script" setup >/dev/null
  for node in "${nodes[@]}"; do kill_all_on "$node"; done
  for node in "${nodes[@]}"; do
    on "$node" "${environment[@]}" sh -c "mkdir state; '$script' $node >node.log 2>&1 &"
  done
  for node in "${nodes[@]}"; do eventually test -e "$work/$node/state/voter"; done
  eventually on workstation "${environment[@]}" tensorchain cluster status
  expect 3 grep -c ' voter ' "$work/last"
  takes_embeddings on workstation "${environment[@]}" tensorchain
}

step() {
  echo "== $1"
  "$@"
}
step make_network
step follow_the_manual
step has_three_voters
step takes_embeddings cli app "$everywhere"
step serves healthy "${nodes[@]}"
step check_access
step renew_a_certificate
step lose_the_leader
step start_as_compose_does
echo "PASSED in $SECONDS s"
