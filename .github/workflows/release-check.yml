# What a release must pass besides test.yml. It also runs each night, because fresh seeds and new runtimes
# can fail without a change.
name: Release check

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-latest
    outputs:
      names: ${{ steps.read.outputs.names }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: read
        run: awk '/^step release / && $3 != "install" { print $3 }' tests/steps.sh | jq -Rrn '"names=\([inputs])"' >>"$GITHUB_OUTPUT"

  # Together, the steps would outlast a job's limit.
  linux:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.names) }}
    runs-on: ubuntu-latest
    timeout-minutes: 210 # above the limits of install and the longest step
    container:
      image: golang:1.27-bookworm
      options: --privileged --init # tests create namespaces, and their orphans have to be reaped
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - run: make release-check STEPS="install $STEP"
        env:
          STEP: ${{ matrix.step }}
      - name: Keep the logs, and the inputs that fuzzing has found
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: findings-${{ matrix.step }}
          include-hidden-files: true
          path: |
            .bin/release-steps
            **/testdata/fuzz

  # The tests' own cluster needs cgroups v1, so this uses the runner's kind, Helm and kubectl.
  # It therefore skips the tests named TestNodes..., which drain or switch off nodes.
  kubernetes:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          check-latest: true
      - run: sudo apt-get update && sudo apt-get install -y busybox-static
      - run: kind create cluster --config tests/kubernetes/testdata/kind.yaml --wait 5m
      - run: make release-check STEPS=kubernetes
        env:
          KUBE_CONTEXT: kind-kind
          LOAD_IMAGE: kind load image-archive
