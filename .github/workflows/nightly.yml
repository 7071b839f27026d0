# What is too slow for each change, or can fail without one.
name: Nightly

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  linux:
    name: ${{ matrix.run }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - run: make fuzz FUZZ_TIME=2m
          - run: make search SEARCH=20m
          - run: make promise DEPTH=5 LIMIT=2h
          - run: make promise-random promise-holes WALK=1h
          - run: make outages
          - run: go test -timeout 30m ./sim/replay
          - run: make race TEST_TIMEOUT=90m
          - run: GOTOOLCHAIN=go1.27.3 make race-soon RACE_CPUS=4
          - run: make adapters-test
            packages: postgresql
          - run: make release-test
            packages: libarchive-tools mmdebstrap
          - run: make runtimes-test RUNTIMES=go
          - run: make runtimes-test RUNTIMES=python
          - run: make runtimes-test RUNTIMES='node bun deno'
          - run: make runtimes-test RUNTIMES=java
          - run: make openapi-test site-test
          - run: make leaks LEAKS=1h
          - run: make vulncheck
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container:
      image: golang:1.26-bookworm
      options: --privileged --init # tests create namespaces, and their orphans have to be reaped
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - if: matrix.packages
        run: apt-get install -y --no-install-recommends ${{ matrix.packages }}
        env:
          DEBIAN_FRONTEND: noninteractive
      - run: ${{ matrix.run }}
      - name: Keep the inputs that fuzzing has found
        if: failure() && startsWith(matrix.run, 'make fuzz')
        uses: actions/upload-artifact@v7
        with:
          name: fuzz
          path: "**/testdata/fuzz"

  # The tests' own cluster needs cgroups v1, so this uses the runner's kind, Helm and kubectl.
  # It therefore skips the tests that drain or switch off nodes: TestNodesOfEachLayout,
  # TestNodesInUnevenZones, TestNodesAfterAnUpgrade and TestNodesDieWithTheMajority.
  kubernetes:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.26"
          check-latest: true
      - run: sudo apt-get update && sudo apt-get install -y busybox-static
      - run: kind create cluster --config tests/kubernetes/testdata/kind.yaml --wait 5m
      - run: make kubernetes-test
        env:
          KUBE_CONTEXT: kind-kind
          LOAD_IMAGE: kind load image-archive
