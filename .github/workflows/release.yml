name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  # Profile-guided optimisation has to run the binary, so this one is built on its own architecture.
  arm64:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - run: cargo xtask optimize
      - uses: actions/upload-artifact@v4
        with:
          name: arm64
          path: target/release/drystone

  release:
    needs: [ci, arm64]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: arm64
          path: target/arm64
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - name: Check that the tag is the version
        run: test "v$(cargo pkgid drystone | sed 's/.*[#@]//')" = "$GITHUB_REF_NAME"
      - name: Make and test the release
        run: |
          chmod +x target/arm64/drystone
          sudo --preserve-env env "PATH=$PATH" cargo xtask release --check --binary target/arm64/drystone
      - name: Publish the images, if Cargo.toml names a registry
        env:
          # Other registries than GitHub's need these in the repository's settings.
          IMAGE_USER: ${{ vars.IMAGE_USER || github.actor }}
          IMAGE_TOKEN: ${{ secrets.IMAGE_TOKEN || github.token }}
        run: |
          for name in drystone etcd; do
            file=target/dist/drystone-${GITHUB_REF_NAME#v}-image-$name
            image=$(tar -xOf "$file-amd64.tar" manifest.json | jq -r '.[0].RepoTags[0]')
            echo "- Image: $image" >> notes.md
            if [ "${image%%/*}" = localhost ]; then continue; fi
            docker login "${image%%/*}" --username "$IMAGE_USER" --password-stdin <<< "$IMAGE_TOKEN"
            for arch in amd64 arm64; do
              docker load --input "$file-$arch.tar"
              docker tag "$image" "$image-$arch"
              docker push "$image-$arch"
            done
            docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
          done
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --notes-file notes.md --generate-notes target/dist/*
