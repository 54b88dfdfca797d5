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
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: tests/drystone-cluster/go/go.mod
          cache-dependency-path: tests/drystone-cluster/go/go.sum
      - name: Cache RocksDB and etcd
        uses: actions/cache@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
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
