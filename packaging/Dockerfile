# The server as an image, built from source with only Docker. A release has images with the same
# settings and a faster binary: `cargo xtask release` makes them.
#
#   docker build --file packaging/Dockerfile --tag drystone .
#   docker run --read-only --volume drystone:/var/lib/drystone --publish 2379:2379 drystone \
#       --listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://127.0.0.1:2379
#
# `cargo xtask image` checks that the packages of the stage `base` have every shared library that the
# binary needs.

FROM rust:1-bookworm AS build
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ccache clang libclang-dev g++ \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
# For --version: --build-arg DRYSTONE_COMMIT=$(git rev-parse HEAD)
ARG DRYSTONE_COMMIT
# The mounts make the next build quick; no build needs what they hold. What cargo built is good for
# one toolchain, what ccache holds of RocksDB for all of them. The binary is copied out by the same
# step, because no other one sees the mounts.
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/root/.cache/ccache \
    --mount=type=cache,target=/src/target \
    CC="ccache gcc" CXX="ccache g++" cargo build --release --locked --package drystone \
    && install -D target/release/drystone /out/usr/bin/drystone
# Hard links, because installers fetch the tools with `docker cp`, which does not follow symbolic ones.
RUN install -D --mode 0755 packaging/entrypoint.sh /out/usr/local/bin/drystone-entrypoint \
    && ln /out/usr/bin/drystone /out/usr/local/bin/etcd \
    && ln /out/usr/bin/drystone /out/usr/local/bin/etcdctl \
    && ln /out/usr/bin/drystone /out/usr/local/bin/etcdutl

FROM debian:bookworm-slim AS base
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates libstdc++6 tzdata \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -m 0700 -o 65532 -g 65532 /var/lib/drystone
COPY --from=build /out/ /
EXPOSE 2379 2380
ENTRYPOINT ["/usr/local/bin/drystone-entrypoint"]

# `--target etcd` replaces etcd's image. It runs as root, who owns kubeadm's keys and data.
FROM base AS etcd
# As in etcd's image. A default or relative --data-dir is below it.
WORKDIR /var/lib/etcd
# Monitoring and kube-bench look for a process named etcd.
CMD ["/usr/local/bin/etcd"]

FROM base AS drystone
USER 65532:65532
# The default data directory, `default.etcd`, is made here. It is not set by a variable, because
# a variable and a flag for the same setting are an error.
WORKDIR /var/lib/drystone
VOLUME /var/lib/drystone
