# actionlint accepts this workflow, but it has not run on GitHub. It keeps the packages as artifacts and publishes nothing.
name: wheels

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.95.0

jobs:
  linux:
    strategy:
      fail-fast: false
      matrix:
        package: [x86_64, aarch64, windows, sdist, program]
    runs-on: ubuntu-24.04
    container: rust:1.95-bookworm
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: .ci/prepare-runner aarch64-unknown-linux-gnu x86_64-pc-windows-gnu
      - run: .ci/wheels ${{ matrix.package }}
      - if: matrix.package == 'x86_64'
        run: .ci/try-wheels dist x86_64
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.package }}
          path: dist
          if-no-files-found: error

  macos:
    runs-on: macos-15
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: .ci/prepare-runner
      - run: .ci/wheels macos
      - uses: actions/upload-artifact@v6
        with:
          name: macos
          path: dist
          if-no-files-found: error
