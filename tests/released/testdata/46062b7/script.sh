#!/usr/bin/env bash
# Written for release 46062b7; it has to pass with every later one. Do not change it.
# It needs a running agent that the variables name, and HTTP, the agent's --http.
set -euo pipefail
trap 'echo "line $LINENO failed" >&2' ERR
settings=$(cd "$(dirname "$0")" && pwd)/settings.yaml
cd "$(mktemp -d)"
folder=$PWD
trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$folder"' EXIT

# exits STATUS COMMAND...: runs the command, which has to end with that status.
exits() {
    local want=$1 got=0
    shift
    "$@" >out 2>err || got=$?
    [ "$got" = "$want" ] || { echo "$*: status $got, not $want" >&2; cat out err >&2; return 1; }
}
# has TEXT...: the last command printed these.
has() { for text; do grep -qF -- "$text" out || { echo "no $text in:" >&2; cat out >&2; return 1; }; done; }

# Locks without a session.
token=$(raftlock acquire sh/a --owner me --ttl 1m --wait 1s --priority 2 --metadata k=v --metadata l=w --request-id r1 --timeout 10s)
[ "$token" -gt 0 ]
[ "$(raftlock acquire sh/a --owner me)" = "$token" ]
exits 75 raftlock acquire sh/a --owner you
exits 75 raftlock acquire sh/a --owner you --wait 50ms
[ "$(raftlock renew sh/a --owner me --token "$token" --ttl 2m)" = "$token" ]
exits 76 raftlock renew sh/a --owner you
exits 0 raftlock get sh/a
has 'lock:     sh/a' 'state:    held by me' "token:    $token" 'waiters:  0' 'metadata: k=v'
exits 0 raftlock get sh/a --json --timeout 5s
has '"name": "sh/a"' '"held": true' "\"token\": $token" '"owner": "me"' '"agent": ""' '"session": ""' '"waiters": 0' \
    '"revoked": false' '"k": "v"' '"stale": false' '"ttl": "120s"'
exits 0 raftlock get --stale nobodys
has 'state:    free (stale)'
exits 0 raftlock ls sh/
[ "$(awk 'NR == 2 { print $1, $2, $3, $4 }' out)" = "sh/a me $token 0" ]
exits 0 raftlock ls --all --contested --owner me --pattern 'sh/?' --stale --json --timeout 5s
[ "$(cat out)" = '[]' ]
exits 0 raftlock release sh/a --owner me --token "$token" --json
has '"token": '
exits 76 raftlock release sh/a --owner me

# Commands under a lock.
exits 0 raftlock run --wait 10s --ttl 20s --stop-timeout 1s --priority 1 --metadata a=b sh/run -- sh -c 'echo "$RAFTLOCK_LOCK $RAFTLOCK_TOKEN $RAFTLOCK_SOCKET"'
grep -qE "^sh/run [0-9]+ $RAFTLOCK_SOCKET\$" out
exits 7 raftlock run sh/run -- sh -c 'exit 7'
exits 137 raftlock run sh/run -- sh -c 'kill -KILL $$'
exits 126 raftlock run sh/run -- /etc/passwd
exits 127 raftlock run --anonymous sh/run -- no-such-command
exits 75 raftlock run sh/run -- raftlock run --try sh/run -- true
exits 76 raftlock run sh/run -- sh -c 'raftlock admin force-release sh/run --token $RAFTLOCK_TOKEN --yes; exec sleep 60'
exits 76 raftlock admin force-release --now --yes --timeout 5s sh/run

# The cluster, and wrong use.
exits 0 raftlock status
exits 0 raftlock status --want alive
exits 0 raftlock status --want serving --timeout 5s
exits 0 raftlock status --json
has '"has_quorum": true' '"quorum_size": 1' '"reach": "OK"' '"leader_name": ' '"cluster_id": ' '"term": ' '"version": ' '"nodes": [' '"role": "voter"'
exits 2 raftlock status --socket "$folder/none" --timeout 50ms
exits 0 raftlock members
[ "$(awk 'NR == 2 { print (NF >= 4) }' out)" = 1 ]
exits 0 raftlock members --json
has '"server_id": ' '"address": ' '"leader": true' '"alive": true'
exits 0 raftlock version --json
exits 0 raftlock --version
exits 0 raftlock bench --duration 100ms --workers 2 --ttl 5s --prefix sh/bench/ --json
has '"hand_off"' '"p99_nanos"'
exits 64 raftlock get
exits 64 raftlock frobnicate
exits 64 raftlock acquire sh/a
exits 69 raftlock get sh/a --socket "$folder/none" --timeout 50ms
exits 0 raftlock completion bash

# JSON: call STATUS PATH [CURL-ARGUMENT...]
call() {
    local want=$1 path=$2 got
    shift 2
    got=$(curl --silent --output out --write-out '%{http_code}' "$@" "$base$path")
    [ "$got" = "$want" ] || { echo "$path $*: HTTP $got, not $want" >&2; cat out >&2; return 1; }
}
base=http://localhost
app=(--unix-socket "$RAFTLOCK_SOCKET")
call 200 /locks/acquire "${app[@]}" --data '{"key":"js/a b","owner":"me","ttl":"1m30s","wait":"1s","priority":1,"metadata":{"k":"v"},"request_id":"x"}'
has '{"success":true,"lock":{"key":"js/a b","owner":"me","ttl":"90s","expires_at":"' '"version":'
version=$(sed 's/.*"version":\([0-9]*\).*/\1/' out)
call 409 /locks/acquire "${app[@]}" --data '{"key":"js/a b","owner":"you","ttl":"1m"}'
has '{"success":false,"error":{"reason":"HELD","message":"' '"applied":"no"' "\"holder\":{\"owner\":\"me\",\"version\":$version"
call 200 /locks/renew "${app[@]}" --data "{\"key\":\"js/a b\",\"owner\":\"me\",\"ttl\":\"2m\",\"version\":$version}"
call 200 /locks/js/a%20b "${app[@]}"
has '{"success":true,"lock":{"key":"js/a b"' '"ttl":"120s"' '"lease_left":"' '"waiters":0,"revoked":false,"metadata":{"k":"v"}}' '"stale":false,"index":'
call 200 '/locks?prefix=js/&pattern=js*&owner=me&metadata.k=v&after=js/&limit=10&stale=true' "${app[@]}"
has '{"success":true,"locks":[{"key":"js/a b"' '"stale":true'
call 200 '/locks?contested=true' "${app[@]}"
has '"locks":[]'
call 403 /locks/release "${app[@]}" --data '{"key":"js/a b","owner":"you"}'
call 412 /locks/release "${app[@]}" --data '{"key":"js/a b","owner":"me","version":1}'
call 200 /locks/release "${app[@]}" --data "{\"key\":\"js/a b\",\"owner\":\"me\",\"ttl\":\"1m\",\"version\":$version}"
call 409 /locks/release "${app[@]}" --data '{"key":"js/a b","owner":"me"}'
call 404 /locks/js/nobodys "${app[@]}"
call 400 /locks/acquire "${app[@]}" --data '{"key":"js/a","owner":"me"}'
call 400 /locks/acquire "${app[@]}" --data '{"key":"js/a","owner":"me","ttl":"1m","frob":1}'
call 405 /cluster/info "${app[@]}" --data x
base=http://$HTTP
call 200 /cluster/info
has '"cluster_id":"' '"leader_id":"' '"leader":"' '"term":' '"quorum_size":1' '"has_quorum":true' '"nodes":[{"id":"' '"state":"leader"' '"alive":true'
call 200 /healthz
has '"status":"alive"'
call 200 /readyz
has '"status":"ready"'
call 200 /metrics
has 'lock_acquire_total{outcome="granted"} ' 'raft_state 2' 'raftlock_role{role="voter"} 1' 'lock_active_count ' 'raftlock_acquire_duration_seconds_bucket{'
call 403 /locks/acquire --header 'Content-Type: application/json' --data '{"key":"a","owner":"me","ttl":"1m"}'

# An agent with a settings file; flags and variables that override it.
unset RAFTLOCK_SOCKET RAFTLOCK_ADMIN_SOCKET
cp "$settings" settings.yaml
exits 0 raftlock-sidecar config check --config settings.yaml
[ "$(cat out)" = 'settings.yaml: ok' ]
RAFTLOCK_LOG_LEVEL=warn RAFTLOCK_ROLE=forwarder exits 0 raftlock-sidecar config show --config settings.yaml --role auto
has 'name: settled' 'join: [127.0.0.1, ' 'expect: 1' 'log-level: warn' 'role: auto' 'gossip-port: 17946' 'limit-concurrent: ' 'election-timeout: 2s' 'http-writes: true'
cp out shown.yaml
exits 0 raftlock-sidecar config check --config shown.yaml
exits 64 raftlock-sidecar --config settings.yaml --expect 2
exits 64 raftlock-sidecar --frobnicate
exits 64 raftlock-sidecar --bind 10.0.0.1
exits 1 raftlock-sidecar --config settings.yaml --data-dir /dev/null/x
exits 0 raftlock-sidecar version
# It joins nobody: another agent of this host may use those ports.
RAFTLOCK_CONFIG=settings.yaml RAFTLOCK_PEER_PORT=0 raftlock-sidecar --gossip-port 0 --join= --http "$HTTP_FREE" >agent.out 2>agent.err &
agent=$!
raftlock --socket "$folder/app.sock" run --wait 60s settled -- true || { cat agent.err >&2; exit 1; }
exits 0 raftlock status --socket "$folder/app.sock"
has settled
base=http://$HTTP_FREE
call 200 /locks/acquire --header 'Content-Type: application/json' --data '{"key":"a","owner":"me","ttl":"1m"}'
[ -s data/server-id ] && [ -S admin.sock ]
grep -q '^{"time":"' agent.err
kill -TERM $agent
exits 0 wait $agent
echo passed
