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
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # cargo-deny runs cargo, and an older cargo cannot read .cargo/config.toml.
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      # The version is not pinned, because new advisories may use formats that an older version rejects.
      - run: micromamba create -qy -c conda-forge -p "$RUNNER_TEMP/deny" cargo-deny
      - run: '"$RUNNER_TEMP/deny/bin/cargo-deny" --locked check advisories'
