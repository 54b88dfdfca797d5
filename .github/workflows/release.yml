name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  build:
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    strategy:
      matrix:
        # The older Ubuntu, so that the binaries run with the glibc of Debian 12.
        include:
          - { arch: amd64, runner: ubuntu-22.04 }
          - { arch: arm64, runner: ubuntu-22.04-arm }
    env:
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - name: Check that the tag is the version
        run: test "v$(cargo pkgid drystone | sed 's/.*[#@]//')" = "$GITHUB_REF_NAME"
      - name: Build the package and the archive
        run: |
          cargo xtask package
          mkdir -p target/dist/files
          cp target/package/*deb target/dist/files
          strip --strip-debug -o target/dist/drystone target/release/drystone
          tar -czf "target/dist/files/drystone-$GITHUB_REF_NAME-linux-$ARCH.tar.gz" \
            LICENSE -C target/dist drystone
      - name: Build the image
        run: |
          docker build --file packaging/Dockerfile --tag "drystone:$ARCH" .
          docker run --rm "drystone:$ARCH" --version
          docker save --output "target/dist/image-$ARCH.tar" "drystone:$ARCH"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.arch }}
          path: |
            target/dist/files
            target/dist/image-*.tar

  publish:
    needs: [ci, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      # Set in the repository's settings: the image's name with its registry. Other registries than
      # GitHub's also need the variable IMAGE_USER and the secret IMAGE_TOKEN.
      IMAGE: ${{ vars.IMAGE }}
      IMAGE_USER: ${{ vars.IMAGE_USER || github.actor }}
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - name: Publish the images
        env:
          IMAGE_TOKEN: ${{ secrets.IMAGE_TOKEN || github.token }}
        run: |
          tag="${IMAGE:?set the repository variable IMAGE}:$GITHUB_REF_NAME"
          docker login "${IMAGE%%/*}" --username "$IMAGE_USER" --password-stdin <<< "$IMAGE_TOKEN"
          for arch in amd64 arm64; do
            docker load --input "image-$arch.tar"
            docker tag "drystone:$arch" "$tag-$arch"
            docker push "$tag-$arch"
          done
          docker buildx imagetools create --tag "$tag" "$tag-amd64" "$tag-arm64"
      - name: Publish the files
        working-directory: files
        run: |
          sha256sum drystone* > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --generate-notes ./*
