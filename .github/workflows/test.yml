# What a change must pass: the steps of .ci/run, in parallel.
name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  linux:
    name: ${{ matrix.run }}
    strategy:
      fail-fast: false
      matrix:
        run:
          - .ci/as-user make test
          - make --keep-going lint verify-generated verify-tidy
          - make mutants hunt-soon
          - make race-soon
          - make promise
          - make --keep-going search promise-random SEARCH=1m WALK=20s
          - make test-all WITHOUT='first sdk/go/kubelock sim/replay tests/gorecipes'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: golang:1.26-bookworm
      options: --privileged --init # tests create namespaces, and their orphans have to be reaped
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/install
      - run: ${{ matrix.run }}
        continue-on-error: ${{ contains(matrix.run, ' search ') }} # fresh seeds may find old bugs

  macos:
    runs-on: macos-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.26"
          check-latest: true
      - run: make macos-test
