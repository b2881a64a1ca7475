#!/bin/sh
# compose-node.sh setup|node1|node2|node3: the entry point of the services in compose.yaml.
# On its first start node1 creates the cluster with INIT_FLAGS, and the others join it and become voters.
set -eu
name=$1 secrets=${SECRETS_DIR:-/etc/tensorchain} state=${STATE_DIR:-/var/lib/tensorchain}

if [ "$name" = setup ]; then
  umask 077
  [ -s "$secrets/admin.token" ] || od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >"$secrets/admin.token"
  [ -e "$secrets/ca.pem" ] || tensorchain cert --dir "$secrets" --days 3650 \
    node1,localhost,127.0.0.1 node2,localhost,127.0.0.1 node3,localhost,127.0.0.1
  rm -f "$secrets/ca.key" # every node can read this volume
  exit
fi

set -- node --data-dir "$state/data" --admin-token-file "$secrets/admin.token" \
  --listen-peer 0.0.0.0:7080 --advertise-peer "$name:7080" --listen-http 0.0.0.0:8080 --advertise-http "$name:8080" \
  --tls-cert "$secrets/$name.pem" --tls-key "$secrets/$name.key"
[ ! -e "$state/voter" ] || exec tensorchain "$@"

become_voter() {
  if [ "$name" = node1 ]; then
    # shellcheck disable=SC2086 # several flags
    tensorchain cluster init ${INIT_FLAGS:-} --endpoint https://node1:8080 ||
      tensorchain ready --endpoint https://node1:8080
  else
    id=$(sed -n 's/^node  *//p' "$state/started") && [ -n "$id" ] && tensorchain cluster promote "$id"
  fi
}

if [ "$name" != node1 ]; then
  until tensorchain cluster ticket >"$state/ticket"; do sleep 1; done
  set -- "$@" --join-file "$state/ticket"
fi
(sleep 1 && until become_voter; do sleep 1; done && touch "$state/voter") &
exec tensorchain "$@" >"$state/started"
