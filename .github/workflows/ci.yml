name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: 0

jobs:
  check:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        include:
          # A fixed version, because a new one brings new lints.
          - name: tests
            rust: "1.100"
            # Some tests need mounts and network namespaces, and none may be skipped.
            run: sudo -E env "PATH=$PATH" "HOME=$HOME" .ci/run && sudo chown -R "$USER" ~/.cache ~/go
          # The etcdctl tables, which take too long for .ci/run.
          - name: comparison with etcd
            rust: "1.100"
            run: >-
              cargo xtask test --no-run &&
              cargo test --workspace --test it -- tables::etcdctl_against
          - { name: features, rust: "1.100", run: cargo xtask features }
          - { name: benchmarks, rust: "1.100", run: cargo xtask bench --crates --once }
          - { name: crates, rust: "1.100", run: cargo xtask crates }
          - { name: outside, rust: stable, run: cargo xtask outside }
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - uses: actions/setup-go@4a3601121dd01d1626a1e23e37211e3254c1c06c # v6.4.0
        with:
          go-version-file: tests/drystone-cluster/go/go.mod
          cache-dependency-path: tests/drystone-cluster/go/go.sum
      - name: Cache RocksDB and etcd
        uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cache/drystone/*
            !~/.cache/drystone/ci-target
          key: ${{ matrix.name }}-${{ hashFiles('Cargo.lock', 'tests/drystone-cluster/go/*') }}
          restore-keys: ${{ matrix.name }}-
      - run: |
          rustup toolchain install ${{ matrix.rust }} --profile minimal --component clippy,rustfmt
          rustup default ${{ matrix.rust }}
      - run: ${{ matrix.run }}
