# actionlint accepts this workflow, but it has not run on GitHub.
name: gate

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: gate-${{ github.ref }}
  cancel-in-progress: true

jobs:
  gate:
    runs-on: ubuntu-24.04
    # The script installs Debian's packages, as root.
    container:
      image: rust:1.100-bookworm
      options: --init
    env:
      # rust-toolchain.toml asks for the latest release, whose new lints would fail unchanged code.
      RUSTUP_TOOLCHAIN: 1.100.1
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: .ci/prepare-runner
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-deny@0.19.0
      - run: .ci/run
