#!/usr/bin/env bash
# Written for release 1f140e07; it has to pass with every later one. Do not change it.
# It uses what that release added, and needs a running agent that the variables name.
set -euo pipefail
trap 'echo "line $LINENO failed" >&2' ERR
here=$(cd "$(dirname "$0")" && pwd)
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

# Kinds of locks.
exits 0 raftlock run --shared sh2/read -- raftlock run --shared --try sh2/read -- true
exits 0 raftlock run --permits 2 sh2/permits -- raftlock run --permits 2 sh2/permits -- sh -c 'echo "permit $RAFTLOCK_PERMIT"'
has 'permit 1'
exits 0 raftlock run --hold-at-least 1h --quiet sh2/job -- true
exits 0 raftlock run --hold-at-least 1h --quiet --conflict-exit-code 0 sh2/job -- echo twice
[ ! -s out ] && [ ! -s err ]
exits 76 raftlock run --hold-at-most 1s sh2/long -- sleep 60
exits 9 raftlock run --socket "$folder/none" --timeout 50ms --error-exit-code 9 sh2/job -- true
exits 0 bash -c 'raftlock hold sh2/held --pid $$ && raftlock get sh2/held --json; true'
has '"held": true'
exits 0 raftlock run --wait 60s sh2/held -- true

# Holders.
exits 0 raftlock acquire sh2/a --owner me --shared --ttl 1m
exits 0 raftlock ls --long --held --limit 5 --expiring 1h sh2/a
has me
exits 0 raftlock ask sh2/a --why deploy
exits 124 timeout 2 raftlock watch sh2/a --json
exits 0 raftlock admin force-release sh2/a --now --yes --why test

# JSON.
app=(curl --silent --unix-socket "$RAFTLOCK_SOCKET")
exits 0 "${app[@]}" http://localhost/locks/acquire --data '{"Key":"js2/a","owner":"me","ttl":"5 minutes","permits":3,"hold_at_least":"1s"}'
has '"success":true' '"permit":0'
exits 0 "${app[@]}" 'http://localhost/locks/js2/a?people=true'
has '"holders":[{"owner":"me"'

# The cluster.
exits 0 raftlock admin voters 1
exits 0 raftlock snapshot save backup.snap
exits 0 raftlock snapshot inspect backup.snap --json

# An agent with a key, a policy and an audit log.
unset RAFTLOCK_SOCKET RAFTLOCK_ADMIN_SOCKET
cp "$here/settings.yaml" "$here/policy.yaml" .
(umask 077 && raftlock-sidecar key new >key)
exits 0 raftlock-sidecar config check --config settings.yaml
raftlock-sidecar --config settings.yaml >agent.out 2>agent.err &
agent=$!
export RAFTLOCK_SOCKET=$folder/app.sock
raftlock run --wait 60s settled -- true || { cat agent.err >&2; exit 1; }
exits 77 raftlock acquire bank/a --owner me
exits 0 raftlock acquire ci/a --owner me
exits 75 raftlock acquire ci/b --owner me
exits 0 raftlock members --json
has '"zone": '
kill -TERM $agent
exits 0 wait $agent
grep -q '"bank/a"' audit.log
echo passed
