#!/usr/bin/env bash
# Runs the conformance scenarios of the client for Node.js under Bun and Deno.
#
# The runtimes come from npm. They stay in .bin/runtimes: delete that to get newer ones.
set -euo pipefail
cd "$(dirname "$0")/.."

readonly runtimes=$PWD/.bin/runtimes

# check RUNTIME ARGUMENT... installs a runtime, and runs the client's driver with it.
check() {
	local program=$runtimes/$1/node_modules/.bin/$1
	[[ -x $program ]] || npm install --prefix "$runtimes/$1" --no-audit --no-fund "$1@latest"
	"$program" --version && "${GO:-go}" run ./tests/conformance -- "$program" "${@:2}" sdk/node/build/driver.js
}

export DENO_NO_UPDATE_CHECK=1
status=0
check bun || status=1
# Only inside node_modules does Deno detect CommonJS by itself.
check deno run --allow-all --unstable-detect-cjs || status=1
exit $status
