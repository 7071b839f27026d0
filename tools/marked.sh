#!/usr/bin/env bash
# Runs the tests and packages that name a group with tests/helpers/needs.
#
#   tools/marked.sh GROUP [FLAG OF GO TEST]...
set -uo pipefail
cd "$(dirname "$0")/.." || exit

# A mark belongs to the function above it, and one in TestMain to the package.
marks=$(grep -rE --include='*_test.go' --exclude-dir={bin,node_modules,testdata} '^func |(Only|Also)(Package)?\([tm], ' -- * | awk -v group="\"$1\"" '
	{ dir = $0; sub(/\/[^\/]*\.go:.*/, "", dir) }
	match($0, /:func Test[A-Za-z0-9_]*/) { test = substr($0, RSTART + 6, RLENGTH - 6) }
	!/:func / && index($0, group) { print "./" dir, test }')
[[ -n $marks ]] || { echo "no test names the group \"$1\"" >&2 && exit 2; }

status=0
run() { "${GO:-go}" test -vet=off -count=1 -timeout "${TEST_TIMEOUT:-0}" "$@" || status=1; }
mapfile -t whole < <(awk '$2 == "TestMain" { print $1 }' <<<"$marks" | sort -u)
mapfile -t others < <(awk '$2 != "TestMain" { print $1 }' <<<"$marks" | sort -u)
names=$(awk '$2 != "TestMain" { print $2 }' <<<"$marks" | sort -u | paste -sd '|')
((${#whole[@]} == 0)) || run "${whole[@]}" -run . "${@:2}"
((${#others[@]} == 0)) || run "${others[@]}" -run "^($names)\$" "${@:2}"
exit $status
