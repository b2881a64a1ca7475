# NOT RUN: no Docker engine was available to test this file.
# From the repository's root: docker build -f chain/node/deploy/docker/Dockerfile -t tensorchain .
FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
# Build with the image's toolchain instead of downloading the one that this file names.
RUN rm rust-toolchain.toml && cargo build --release --locked -p tensor-node

FROM debian:bookworm-slim
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates && rm -rf /var/lib/apt/lists/* \
    && useradd --system --uid 10001 --user-group tensorchain \
    && install -d -o tensorchain -g tensorchain -m 700 /var/lib/tensorchain /etc/tensorchain
COPY --from=build /src/target/release/tensorchain /usr/local/bin/
COPY chain/node/deploy/docker/compose-node.sh /usr/local/bin/
USER tensorchain
ENV TENSORCHAIN_DATA_DIR=/var/lib/tensorchain/data
EXPOSE 7080 8080
ENTRYPOINT ["tensorchain"]
CMD ["--help"]
