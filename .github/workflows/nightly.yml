name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: 0
  # The commit or tag that the job "upgrade" starts from. This commit is 0.5.0, which has no tag.
  PREVIOUS_RELEASE: 21423735d3972b0cab21e105e9d4eaff9f06f0c0

jobs:
  run:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: tests
            run: cargo xtask test --all
          # From 20,000 runs on, a coverage mark that no run reaches fails the job.
          - name: simulator
            run: cargo xtask sim --release --runs 30000
          - name: chaos
            run: |
              cargo xtask chaos --release --minutes 60
              cargo test --locked --release --package drystone-stress --lib volume:: -- --ignored
          - name: operator
            run: cargo xtask chaos operator --minutes 120 --clusters 4 --keep-going
          - name: availability
            run: cargo xtask chaos operator --compare-etcd --minutes 120 --clusters 4 --keep-going
          - name: gray failures
            run: cargo xtask chaos operator --steps gray --compare-etcd --minutes 120 --clusters 1 --keep-going
          - name: diagnosis
            run: cargo xtask chaos operator --steps diagnosis --minutes 60 --clusters 1 --keep-going
          - name: mixed clusters
            run: cargo xtask stress mixed --release --minutes 60
          - name: upgrade
            run: |
              git worktree add --detach "$RUNNER_TEMP/previous" "$PREVIOUS_RELEASE"
              (cd "$RUNNER_TEMP/previous"; cargo xtask build --release)
              previous=$RUNNER_TEMP/previous/target/release/drystone
              cargo xtask stress upgrade --release --from "$previous"
              cargo xtask stress upgrade --release --from "$previous" --faults
              cargo xtask stress rolling-restart --release --from "$previous"
          - name: restarts and membership
            run: |
              cargo xtask stress rolling-restart --release
              cargo xtask stress grow --release
              cargo xtask stress old-disk --release
              cargo xtask stress frozen-leader --release
          - name: import and restore
            run: |
              cargo xtask stress import --release
              cargo xtask stress archive --release --seed "$GITHUB_RUN_NUMBER"
              go run -C tests/drystone-cluster/go ./restore -drystone "$PWD/target/release/drystone" -mb 500
          - name: audit log
            packages: strace
            run: cargo xtask stress audit
          - name: failover and repair
            run: >-
              cargo xtask build --release &&
              failover="$(tests/drystone-cluster/go/build)/failover -drystone target/release/drystone" &&
              $failover -seed $GITHUB_RUN_NUMBER flap && cargo xtask stress flip --release
          - name: arbiter
            packages: strace
            run: >-
              cargo xtask build --release &&
              bin=$(tests/drystone-cluster/go/build) &&
              $bin/failover -drystone target/release/drystone -etcd $bin/etcd -seed $GITHUB_RUN_NUMBER arbiter
          - name: client languages
            # The runner already has a JDK and Maven.
            packages: libgrpc++-dev nginx php-cli pkg-config python3-venv rabbitmq-server ruby-grpc
            run: >-
              cargo xtask build &&
              tests/drystone-conformance/interop/run target/debug/drystone
          - name: check perf
            run: |
              cargo xtask build --release
              mkdir /tmp/drystone-perf
              target/release/drystone --data-dir /tmp/drystone-perf/data 2> /tmp/drystone-perf/server.log &
              trap "kill $!" EXIT
              timeout 60 sh -c "until target/release/drystone ctl endpoint health; do sleep 1; done"
              target/release/drystone ctl check perf
              # This test checks the output of the command, and no other job runs it.
              cargo test --locked --package drystone-ctl --test it perf_passes_with_a_fast_server -- --ignored
          - name: memory limit
            run: >-
              cargo xtask build --release &&
              cargo test --locked --release --package drystone --test it memory:: -- --ignored --nocapture --test-threads=1
          - name: client loads in 256 MiB
            packages: haproxy
            run: >-
              cargo xtask build --release &&
              go run -C tests/drystone-cluster/go ./memory -drystone "$PWD/target/release/drystone"
          - name: fuzzers
            run: cargo xtask fuzz --seconds 600
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: tests/drystone-cluster/go/go.mod
          cache-dependency-path: tests/drystone-cluster/go/go.sum
      - name: Cache RocksDB, etcd and tools
        uses: actions/cache@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        with:
          path: ~/.cache/drystone
          key: nightly-${{ matrix.name }}-${{ hashFiles('Cargo.lock', 'tests/drystone-cluster/go/*') }}
          restore-keys: nightly-${{ matrix.name }}-
      - run: |
          rustup toolchain install 1.100 --profile minimal
          rustup default 1.100
      - if: matrix.packages
        run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends ${{ matrix.packages }}
      - name: Run as root, which faults of disks and networks need
        env:
          SCRIPT: ${{ matrix.run }}
        run: sudo -E env "PATH=$PATH" "HOME=$HOME" bash -eo pipefail -c "$SCRIPT"
      - if: failure()
        run: sudo sh -c 'tail -n 50 /tmp/drystone-*/*.log; base64 fuzz/artifacts/*/*' || true
      - name: Let the cache read what root has written
        if: always()
        run: mkdir -p ~/go && sudo chown -R "$USER" ~/.cache ~/go

  kubelet:
    # The project's own nodes need cgroup v1, which GitHub's runners lack. There the scenarios use kind.
    runs-on: ${{ vars.CGROUP_V1_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 240
    defaults:
      run:
        # A login shell has micromamba's programs in its PATH.
        shell: bash -leo pipefail {0}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # One scenario upgrades from an earlier chart.
          fetch-depth: 0
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: tests/drystone-cluster/go/go.mod
          cache: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          environment-name: kubelet
          create-args: kubernetes-helm=4 kubernetes-server=1.34 kubernetes-client=1.34
      - name: Cache RocksDB and etcd
        uses: actions/cache@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        with:
          path: |
            ~/.cache/drystone/*
            !~/.cache/drystone/node
          key: kubelet-${{ hashFiles('Cargo.lock', 'tests/drystone-cluster/go/*') }}
          restore-keys: kubelet-
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - name: Run the scenarios
        run: |
          cluster=()
          if [ ! -d /sys/fs/cgroup/memory ]; then
            tests/drystone-cluster/node/kind.sh "$RUNNER_TEMP/kind.conf"
            cluster=(--kubeconfig "$RUNNER_TEMP/kind.conf" --load 'kind load image-archive --name drystone')
          fi
          sudo -E env "PATH=$PATH" "HOME=$HOME" cargo xtask kubelet "${cluster[@]}"
      - name: Run the manual's page on Kubernetes
        run: sudo -E env "PATH=$PATH" "HOME=$HOME" cargo test --locked --package drystone --test it page_on_kubernetes -- --ignored
      - name: Let later steps read what root has written
        if: always()
        run: sudo chown -R "$USER" ~/.cache target
      - if: failure()
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: kubelet-logs
          path: target/kubelet/logs

  instructions:
    runs-on: ubuntu-24.04
    # The counts depend on the compilers and the C library: these are the ones they were recorded with.
    container: rust:1.100-bookworm
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - name: Cache RocksDB
        uses: actions/cache@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        with:
          path: ~/.cache/drystone
          key: instructions-${{ hashFiles('Cargo.lock') }}
          restore-keys: instructions-
      - run: apt-get update && apt-get install --yes --no-install-recommends libclang-dev valgrind
      - run: cargo xtask bench --instructions check

  kubernetes:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      KUBERNETES: 1.37.2
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: ./.github/actions/prepare
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: tests/drystone-cluster/go/go.mod
          cache-dependency-path: tests/drystone-cluster/go/go.sum
      - name: Cache RocksDB, etcd and Kubernetes
        uses: actions/cache@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        with:
          path: ~/.cache/drystone
          key: kubernetes-${{ env.KUBERNETES }}-${{ hashFiles('Cargo.lock', 'tests/drystone-cluster/go/*') }}
      - name: Build the server, etcd and Kubernetes
        run: |
          rustup toolchain install 1.100 --profile minimal
          cargo +1.100 xtask build --release
          etcd=$(tests/drystone-cluster/go/build)
          kubernetes=~/.cache/drystone/kubernetes
          [ -x "$kubernetes/kube-controller-manager" ] || tests/drystone-cluster/go/build-kubernetes \
            "$KUBERNETES" "$kubernetes" kube-apiserver kube-controller-manager
          printf '%s\n' "$PWD/target/release" "$etcd" "$kubernetes" >> "$GITHUB_PATH"
      - name: Migrate under load, and list through RangeStream
        run: go run -C tests/drystone-cluster/go ./kubernetes -range-stream
      - name: Revert the deletion of a namespace
        run: go run -C tests/drystone-cluster/go ./undo -only revert
      - name: Bind volume claims after a restore, a rollback and a recovery
        run: go run -C tests/drystone-cluster/go ./undo -only claims
      - name: Fill, restore and move API servers that are tenants
        run: go run -C tests/drystone-cluster/go ./tenants -compaction-interval 10s
      - name: Restore and move an API server's tenant, with kills
        run: go run -C tests/drystone-cluster/go ./tenants apiserver
      - name: Restore and move Patroni's tenant, with kills
        # The runner's image includes PostgreSQL.
        run: |
          python3 -m venv "$RUNNER_TEMP/patroni"
          "$RUNNER_TEMP/patroni/bin/pip" install 'patroni[etcd3]==4.1.6' psycopg2-binary
          PATH="$RUNNER_TEMP/patroni/bin:$PATH" go run -C tests/drystone-cluster/go ./tenants patroni
      - name: Restore and roll back under Patroni and controller managers
        # Unlike later releases, Debian 12's Patroni ignores the message that cancels a watch.
        run: |
          python3 -m venv "$RUNNER_TEMP/old-patroni"
          "$RUNNER_TEMP/old-patroni/bin/pip" install 'patroni[etcd3]==3.0.2' 'urllib3<2' psycopg2-binary
          PATH="$RUNNER_TEMP/old-patroni/bin:$PATH" go run -C tests/drystone-cluster/go ./tenants leaders
      - name: Use a cluster from `drystone init` with grpcio, an API server and Patroni
        run: |
          "$RUNNER_TEMP/patroni/bin/pip" install grpcio idna
          PATH="$RUNNER_TEMP/patroni/bin:$PATH" tests/drystone-conformance/interop/init-cluster target/release/drystone
      - name: Measure how long a move holds writes
        run: go run -C tests/drystone-cluster/go ./tenants move
      - name: Measure a tenant's latency beside noisy neighbors
        run: go run -C tests/drystone-cluster/go ./tenants neighbors
      - if: failure()
        run: tail -n 50 /tmp/drystone-{kubernetes,undo,tenants}-*/*.log

  advisories:
    uses: ./.github/workflows/advisories.yml
