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
  linux:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    container:
      image: golang:1.27-bookworm
      options: --privileged --init # tests create namespaces, and their orphans have to be reaped
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - run: make release-check
      - name: Keep the logs, and the inputs that fuzzing has found
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: findings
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
