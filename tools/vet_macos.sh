#!/usr/bin/env bash
# Vets, for macOS, the packages of the two programs that have other files there than on Linux.
# It names their files, because go vet would otherwise include the tests, which need Linux.
set -euo pipefail
cd "$(dirname "$0")/.."

GO=${GO:-go}

files() {
	GOOS=$1 GOARCH=arm64 "$GO" list -deps -f '{{if and .Module .Module.Main}}{{.ImportPath}} {{join .GoFiles " "}}{{end}}' ./cmd/raftlock ./cmd/sidecar | sort
}

# go vet compiles all dependencies for macOS, but needs only their types. So they are not optimized.
vet_in() { GOOS=darwin GOARCH=arm64 "$GO" -C "$1" vet -gcflags='all=-N -l -dwarf=false' "${@:2}"; }

linux=$(files linux) darwin=$(files darwin)
comm -13 <(echo "$linux") <(echo "$darwin") | while read -r package names; do
	echo "vet for macOS: $package"
	# shellcheck disable=SC2086 # the names are to be split
	vet_in "${package#github.com/raftlock/raftlock/}" $names
done
vet_in . ./tests/portable
