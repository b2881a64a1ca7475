# NOT RUN: no Docker engine was available to test this file.
# Three nodes on one host, with TLS and an admin token, for trying a cluster out. In this folder:
#   INIT_FLAGS="--dim 384 --preset dense" docker compose up --build --detach
#   docker compose exec node1 tensorchain cluster status
#   docker compose exec node1 tensorchain token create app --role write
#   docker compose cp node1:/etc/tensorchain/ca.pem .
#   curl --cacert ca.pem -H "Authorization: Bearer TOKEN" -X PUT -d hello https://localhost:8082/v1/kv/greeting
name: tensorchain

x-node: &node
  image: tensorchain
  pull_policy: never
  entrypoint: [compose-node.sh]
  init: true
  restart: unless-stopped
  stop_grace_period: 30s
  ulimits:
    nofile: 65536
  depends_on:
    setup:
      condition: service_completed_successfully

services:
  # Creates the certificates and the admin token on the first start.
  setup:
    image: tensorchain
    build:
      context: ../../../..
      dockerfile: chain/node/deploy/docker/Dockerfile
    entrypoint: [compose-node.sh, setup]
    volumes: ["secrets:/etc/tensorchain"]
  node1:
    <<: *node
    command: [node1]
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["secrets:/etc/tensorchain:ro", "node1:/var/lib/tensorchain"]
    environment: &environment
      # Flags of `cluster init`. They are permanent: see "Choose the parameters" in docs/guides/cluster.md.
      INIT_FLAGS: ${INIT_FLAGS:-}
      TENSORCHAIN_ENDPOINT: https://node1:8080,https://node2:8080,https://node3:8080
      TENSORCHAIN_CA_FILE: /etc/tensorchain/ca.pem
      TENSORCHAIN_TOKEN_FILE: /etc/tensorchain/admin.token
  node2:
    <<: *node
    command: [node2]
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["secrets:/etc/tensorchain:ro", "node2:/var/lib/tensorchain"]
    environment: *environment
  node3:
    <<: *node
    command: [node3]
    ports: ["127.0.0.1:8083:8080"]
    volumes: ["secrets:/etc/tensorchain:ro", "node3:/var/lib/tensorchain"]
    environment: *environment

volumes:
  secrets:
  node1:
  node2:
  node3:
