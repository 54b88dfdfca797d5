# Checks the locked crates against the RustSec advisory database, every night and before a release. It is not part of
# CI, because a new advisory would fail unrelated pull requests.
name: Advisories

on:
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      # cargo-deny runs cargo, and an older cargo cannot read .cargo/config.toml.
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      # The version is not pinned, because new advisories may use formats that an older version rejects.
      - run: micromamba create -qy -c conda-forge -p "$RUNNER_TEMP/deny" cargo-deny
      - run: '"$RUNNER_TEMP/deny/bin/cargo-deny" --locked check advisories'
