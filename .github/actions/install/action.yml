name: Install
description: Installs what the tests need into a Debian container with Go.
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v3 # for Helm, and the clients' runtimes
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        .ci/install
