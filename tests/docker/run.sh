#!/usr/bin/env bash
# Runs the tests with a real Docker, on a throw-away host (host.sh). The programs must be in bin/
# ("make programs"). The flags are those of a test binary, such as -test.run=Compose.
#
#   run.sh [FLAG...]
set -euo pipefail
cd "$(dirname "$0")/../.."

readonly here=tests/docker tools=$PWD/.bin/docker go=${GO:-go}
export CGO_ENABLED=0

$here/host.sh check
$here/install.sh "$tools"

work=$(mktemp -d)
readonly state=$work/host
finish() {
	(($? == 0)) || tail -n 5 "$state"/*.log || true
	$here/host.sh down "$state"
	rm -rf "$work"
}
trap finish EXIT

$here/host.sh up "$state" "$tools"
on_host() { $here/host.sh run "$state" "$@"; }

"$go" test -c -vet=off -tags docker -o "$state/tests" ./$here
$here/golang.sh | on_host docker import - golang:1.27 \
	--change 'ENV PATH=/usr/local/go/bin:/usr/bin:/bin GOPATH=/go GOCACHE=/go/cache GOPROXY=off GOTOOLCHAIN=local TMPDIR=/go' >/dev/null
PATH=$tools/bin:$tools/usr/bin:$PATH tests/kubernetes/image.sh shell my-app:latest bin/raftlock "$state/tests" | on_host docker load --quiet
on_host docker version --format "Docker {{.Server.Version}} is up after $SECONDS s."
on_host docker compose version

on_host /mnt/docker/tests -test.v -test.timeout=20m "$@"
