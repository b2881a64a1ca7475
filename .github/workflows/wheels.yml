# actionlint accepts this workflow, but it has not run on GitHub. It keeps the packages as artifacts and publishes nothing.
name: wheels

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.100.1

jobs:
  linux:
    strategy:
      fail-fast: false
      matrix:
        package: [x86_64, aarch64, windows, sdist, program]
        runner: [ubuntu-24.04]
        include:
          # The archive is built for the machine's own architecture.
          - { package: program, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    container: rust:1.100-bookworm
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: .ci/prepare-runner aarch64-unknown-linux-gnu x86_64-pc-windows-gnu
      - run: .ci/wheels ${{ matrix.package }}
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.package }}-built-on-${{ runner.arch }}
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

  # Each system installs its own wheel, and Linux also tries its archive.
  try:
    needs: [linux, macos]
    # A package that failed to build must not hide the results of the others.
    if: ${{ !cancelled() }}
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    defaults:
      run:
        shell: bash
    steps:
      # The scripts need their line endings on Windows too.
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: actions/download-artifact@v6
        with:
          path: dist
          merge-multiple: true
      - run: .ci/try-wheels dist native
