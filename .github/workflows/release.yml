# Makes a draft release from a tag such as v0.4.0. It uploads to no registry.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  check:
    uses: ./.github/workflows/release-check.yml

  build:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: golang:1.27-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Compare the tag with the changelog
        run: test "$(grep -m1 '^## ' CHANGELOG.md | cut -d' ' -f2)" = "${GITHUB_REF_NAME#v}" && ! grep -qx 'Not released yet.' CHANGELOG.md
      - uses: ./.github/actions/install
      - run: make release
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: dist

  draft:
    needs: [test, check, build]
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: dist
          path: dist
      - run: |
          awk '/^## / { sections++; next } sections == 1' CHANGELOG.md |
            sed -E "s,\]\(([^):]+)\),]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/\1),g" |
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file - dist/*
        env:
          GH_TOKEN: ${{ github.token }}
