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
      - name: Build the images
        run: |
          docker build --file packaging/Dockerfile --tag "drystone:$ARCH" .
          docker run --rm "drystone:$ARCH" --version
          docker build --file packaging/Dockerfile --target etcd --tag "etcd:$ARCH" .
          docker save --output "target/dist/image-$ARCH.tar" "drystone:$ARCH" "etcd:$ARCH"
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
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - name: Publish the images
        env:
          IMAGE_TOKEN: ${{ secrets.IMAGE_TOKEN || github.token }}
        run: |
          tag="${IMAGE:?set the repository variable IMAGE}:$GITHUB_REF_NAME"
          docker login "${IMAGE%%/*}" --username "$IMAGE_USER" --password-stdin <<< "$IMAGE_TOKEN"
          publish() {
            for arch in amd64 arm64; do
              docker tag "$1:$arch" "$2-$arch"
              docker push "$2-$arch"
            done
            docker buildx imagetools create --tag "$2" "$2-amd64" "$2-arm64"
            echo "- Image: $2" >> notes.md
          }
          docker load --input image-amd64.tar
          docker load --input image-arm64.tar
          # kubeadm needs the name etcd, reads etcd's version from the tag, and skips lower tags.
          version=$(docker run --rm etcd:amd64 etcd --version | sed -n 's/^etcd Version: //p')
          publish etcd "${IMAGE%/*}/etcd:${version:?}-drystone.$GITHUB_RUN_NUMBER"
          publish drystone "$tag"
      - name: Package the chart
        run: |
          sed -i "s|repository: \"\"|repository: \"$IMAGE\"|" deploy/helm/drystone/values.yaml
          helm package deploy/helm/drystone --destination files \
            --version "${GITHUB_REF_NAME#v}" --app-version "$GITHUB_REF_NAME"
      - name: Publish the files
        working-directory: files
        run: |
          sha256sum drystone* > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" \
            --notes-file ../notes.md --generate-notes ./*
