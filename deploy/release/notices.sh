#!/usr/bin/env bash
# Prints the third-party notices of the two programs: every Go module that is linked into them,
# with its license files. It fails if a module has no license.
#
#   deploy/release/notices.sh SYSTEM...    such as linux; each system links other modules
set -euo pipefail
cd "$(dirname "$0")/../.."

(($# > 0)) || { echo 'usage: notices.sh SYSTEM...' >&2 && exit 64; }
go=${GO:-go}
export CGO_ENABLED=0 LC_ALL=C
shopt -s nullglob nocaseglob

# Each line has a module, its directory, and the directory of one of its linked packages.
format='{{if and .Module (not .Module.Main)}}{{.Module.Path}}@{{.Module.Version}}|{{.Module.Dir}}|{{.Dir}}{{end}}'
packages=$(for system; do
	GOOS=$system "$go" list -deps -f "$format" ./cmd/sidecar ./cmd/raftlock || exit
done)
goroot=$("$go" env GOROOT)
packages+=$'\n'"Go's runtime and standard library, $("$go" env GOVERSION)|$goroot|$goroot"

# A package may be a copy from another project, with a license of its own. So every directory
# from the package up to its module counts.
files=$(while IFS='|' read -r module top directory; do
	licenses=("$top"/{licen[cs]e,copying}*)
	((${#licenses[@]} > 0)) || { echo "notices.sh: $module has no LICENSE or COPYING file in $top" >&2 && exit 1; }
	while [[ $directory == "$top"* ]]; do
		for file in "$directory"/{licen[cs]e,copying,copyright,notice,patents}*; do
			[[ ! -f $file || $file == *.go ]] || echo "$module|${file#"$top"/}|$file"
		done
		directory=${directory%/*}
	done
done <<<"$packages" | sort -u)

cat <<'TEXT'
Third-party notices

The programs raftlock and raftlock-sidecar contain the software below, unmodified, under the
licenses that follow. RaftLock's own license does not limit your rights under them.

Some modules are under the Mozilla Public License 2.0, which entitles you to their source code.
To get the source of any module, run "go mod download -json MODULE@VERSION", or follow the link to
its repository at https://pkg.go.dev/MODULE@VERSION. Go's source is at https://go.dev/dl/.
TEXT
while IFS='|' read -r module name file; do
	printf '\n======== %s: %s\n\n' "$module" "$name"
	cat "$file"
done <<<"$files"
