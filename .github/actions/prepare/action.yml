name: Prepare a runner
description: Frees disk space, and installs Node.js and micromamba, with which xtask downloads its tools instead of compiling them.

runs:
  using: composite
  steps:
    # Hosted runners guarantee only 14 GB, and a debug build with all tests needs about that much.
    - name: Free disk space
      if: runner.environment == 'github-hosted'
      shell: bash
      run: |
        sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup /opt/hostedtoolcache/CodeQL
        df -h .
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      with:
        init-shell: none
    - uses: actions/setup-node@949feb2413d6458794dcd2491c4babbbce0c15c1 # v7.1.0
      with:
        node-version: 26
