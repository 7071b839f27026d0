#!/usr/bin/env bash
# Written for release 44f275b2; it has to pass with every later one. Do not change it.
# It uses what that release added, and needs a free address in HTTP_FREE.
set -euo pipefail
trap 'echo "line $LINENO failed" >&2' ERR
cd "$(mktemp -d)"
folder=$PWD
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$folder"' EXIT

status() { curl --silent --output out --write-out '%{http_code}' "http://$HTTP_FREE$1"; }

unset RAFTLOCK_SOCKET RAFTLOCK_ADMIN_SOCKET RAFTLOCK_HTTP
raftlock-sidecar --dev --dev-dir dev --metrics-addr "$HTTP_FREE" >agent.out 2>agent.err &
export RAFTLOCK_SOCKET=$folder/dev/raftlock.sock
raftlock run --wait 60s secret-name -- true || { cat agent.err >&2; exit 1; }
curl --silent --fail --retry 60 --retry-delay 1 --retry-all-errors --output out "http://$HTTP_FREE/readyz"
[ "$(status /healthz)" = 200 ]
[ "$(status /metrics)" = 200 ]
grep -q '^raftlock_serving.* 1$' out
grep -q '^raftlock_cluster_info{' out
[ "$(grep -c secret-name out)" = 0 ]
[ "$(status /locks)" = 404 ]
echo passed
