# A tag publishes a release. Running this workflow by hand rehearses one: it does everything except publish, and
# leaves the files in the artifact `dist`.
#
# The jobs that build those files restore no caches, because other workflows can write to them.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  advisories:
    uses: ./.github/workflows/advisories.yml

  # Profile-guided optimization runs the binary, so each one is built on its own architecture.
  binary:
    strategy:
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    # The binary includes this system's glibc and libstdc++. The images and local release builds use Debian 12 too.
    container: rust:1.100-bookworm
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - name: Install Debian's security updates, which the container image may lack
        run: apt-get update && DEBIAN_FRONTEND=noninteractive apt-get upgrade --yes
      - name: Build
        run: |
          # The binary records its commit, and the checkout belongs to another user.
          git config --global --add safe.directory "$PWD"
          cargo xtask optimize
          df -h .
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: ${{ matrix.arch }}
          path: target/release/drystone

  package:
    needs: binary
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: tests/drystone-cluster/go/go.mod
          cache: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: a*64
          path: target/binaries
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - name: Check that the tag matches the version
        if: github.ref_type == 'tag'
        run: test "v$(cargo pkgid drystone | sed 's/.*[#@]//')" = "$GITHUB_REF_NAME"
      - name: Build and test the release files
        run: |
          chmod +x target/binaries/*/drystone
          sudo -E env "PATH=$PATH" "HOME=$HOME" cargo xtask release --check \
            --binary target/binaries/amd64/drystone --binary target/binaries/arm64/drystone
          sudo chown -R "$USER" ~/.cache ~/.cargo target
      - name: Compare the released binary with etcd
        run: |
          tar -xf target/dist/drystone-*-linux-amd64.tar.gz -C "$RUNNER_TEMP" --strip-components=1 --wildcards '*/drystone'
          cargo xtask conform --drystone "$RUNNER_TEMP/drystone"
      - name: Test the released images under Kubernetes
        run: |
          micromamba create -qy -c conda-forge -p "$RUNNER_TEMP/kubernetes" kubernetes-helm=4 kubernetes-client=1.34
          tests/drystone-cluster/node/kind.sh "$RUNNER_TEMP/kind.conf"
          sudo -E env "PATH=$RUNNER_TEMP/kubernetes/bin:$PATH" "HOME=$HOME" cargo xtask kubelet --release target/dist \
            --kubeconfig "$RUNNER_TEMP/kind.conf" --load 'kind load image-archive --name drystone'
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: dist
          path: target/dist

  # This job builds nothing, so it can publish only the files that were tested.
  publish:
    if: github.event_name == 'push'
    needs: [advisories, ci, package]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      attestations: write
      contents: write
      id-token: write
      packages: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: dist
          path: dist
      - run: cd dist && sha256sum --check SHA256SUMS
      - uses: actions/attest-build-provenance@4d101475d8b20a2381f78447822ac1eab6504dd8 # v4.2.2
        with:
          subject-path: dist/*
      - name: Publish the images, if Cargo.toml names a registry
        env:
          # Registries other than GitHub's need these in the repository's settings.
          IMAGE_USER: ${{ vars.IMAGE_USER || github.actor }}
          IMAGE_TOKEN: ${{ secrets.IMAGE_TOKEN || github.token }}
        run: |
          cp dist/drystone-*-notes.md notes.md
          for name in drystone etcd; do
            file=dist/drystone-${GITHUB_REF_NAME#v}-image-$name
            image=$(tar -xOf "$file-amd64.tar" manifest.json | jq -r '.[0].RepoTags[0]')
            if [ "${image%%/*}" = localhost ]; then continue; fi
            docker login "${image%%/*}" --username "$IMAGE_USER" --password-stdin <<< "$IMAGE_TOKEN"
            for arch in amd64 arm64; do
              docker load --input "$file-$arch.tar"
              docker tag "$image" "$image-$arch"
              docker push "$image-$arch"
            done
            docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
            printf '\nImage: %s\n' "$image" >> notes.md
          done
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file notes.md dist/*
