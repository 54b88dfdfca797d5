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
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - uses: actions/setup-node@v4
      with:
        node-version: 26
