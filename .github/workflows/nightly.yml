name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: 0

jobs:
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version-file: tests/drystone-cluster/go/go.mod
          cache-dependency-path: tests/drystone-cluster/go/go.sum
      - name: Cache RocksDB, etcd and tools
        uses: actions/cache@v4
        with:
          path: ~/.cache/drystone
          key: nightly-${{ hashFiles('Cargo.lock', 'tests/drystone-cluster/go/*') }}
          restore-keys: nightly-
      - run: |
          rustup toolchain install 1.95 --profile minimal
          rustup default 1.95
      - run: cargo xtask test --all

  advisories:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check advisories
