#!/usr/bin/env bash
# Writes the files of a stand-in for the image golang to standard output, for "docker import". It has this
# host's Go, the programs that the Dockerfile calls, and the modules that RaftLock needs.
#
# Its build cache has the packages as this host has compiled them, so a build in it only links. If Go
# changes the layout of its cache, the build takes minutes, and still works.
set -euo pipefail
cd "$(dirname "$0")/../.."

readonly go=${GO:-go}
list() { CGO_ENABLED=0 "$go" list -trimpath -buildvcs=false -deps "$@" ./cmd/sidecar ./cmd/raftlock; }

goroot=$("$go" env GOROOT) modules=$("$go" env GOMODCACHE) cache=$("$go" env GOCACHE)
programs=$(type -P bash cat chown cp dirname env mkdir sort)
compiled=$(list -export -f '{{.Export}}')

{
	printf '%s\n' /bin/sh "$programs" "$compiled" "$goroot"/{LICENSE,VERSION,bin,go.env,lib,pkg,src}
	xargs ldd /bin/sh <<<"$programs" | grep -o '/[^ :]*\.so[^ ]*'
	list -f '{{with .Module}}{{if not .Main}}{{.Dir}}{{end}}{{end}}'
	list -f '{{with .Module}}{{if not .Main}}{{.GoMod}}{{end}}{{end}}' | sed -n '/\.mod$/ { p; s//.ziphash/p }'
	# Go finds a compiled package HASH-d through a file *-a that has the hash.
	grep -rlF --include='*-a' -f <(sed 's|.*/||; s/-d$//' <<<"$compiled") "$cache"
} | sort -u | tar --create --dereference --hard-dereference --exclude=testdata --exclude='*_test.go' --absolute-names \
	--transform="s|^$goroot|/usr/local/go|;s|^$modules|/go/pkg/mod|;s|^$cache|/go/cache|;s|^/||" --files-from=-
