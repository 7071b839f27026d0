#!/usr/bin/env bash
# Measures the comparison of docs/speed.md and tests/bench/speed/README.md, prints its tables, and draws its plot.
# It needs root, iproute2, redis-server and an idle machine.
set -euo pipefail
cd "$(dirname "$0")/../.."

programs=$(mktemp -d)
trap 'rm -rf "$programs"' EXIT

# This program is also RaftLock's client, so it is built like those that it builds.
CGO_ENABLED=0 go build -trimpath -ldflags='-s -w' -o "$programs" ./tests/bench/speed ./cmd/sidecar ./cmd/raftlock

# table TITLE FLAG...
table() {
	printf '\n## %s\n\n' "$1"
	"$programs/speed" -programs "$programs" -sidecar "$programs/sidecar" -cli "$programs/raftlock" "${@:2}"
}

table 'Latency' -beside etcd,redlock -measure acquire -rtt 2ms -clients 1,16 -duration 1500ms
table 'Locks and hand-offs per second' -beside etcd,redlock -measure acquire,hand-offs -clients 1,64,256 -contenders 16 -duration 1s
table 'Reads' -measure reads -rtt 2ms -clients 1,16 -duration 1500ms
table 'Shared sessions' -measure acquire,reads -clients 64 -share 16 -at voter -duration 1s
table 'A short job' -measure run -duration 2s
table 'Across regions' -measure acquire,reads,run -rtt 30ms -clients 16 -duration 2s
table 'A killed holder' -beside none -measure holder -duration 1s
table 'Failover at 2 ms' -measure outage -voters 3 -encrypt -rtt 2ms -duration 2s -rounds 15
table 'Failover at 150 ms' -measure outage -voters 3 -encrypt -rtt 150ms -duration 3s -rounds 15
table 'Overload' -overload tests/bench/speed/overload.svg -voters 3 -duration 4s
