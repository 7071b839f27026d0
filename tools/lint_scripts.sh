#!/usr/bin/env bash
# Runs ShellCheck on the shell scripts, and Biome on the JavaScript that is not part of the Node.js client.
# New files are found by themselves.
set -euo pipefail
cd "$(dirname "$0")/.."

# These are older than this check, and do not pass it. Remove a file from the list when it does.
readonly exempt=(
	.ci/as-user deploy/release/{lifecycle,preremove}.sh deploy/release/npm/raftlock
	tests/docker/{golang,host}.sh tests/kubernetes/cluster.sh
	tools/{host,runtimes,steps,test}.sh
	tests/contract/testdata/waiter.mjs
)

files() { git -c safe.directory="$PWD" ls-files -z --cached --others --exclude-standard -- "$@" "${exempt[@]/#/:!}"; }

shell_scripts() {
	local file first
	while IFS= read -r -d '' file; do
		[[ -f $file ]] || continue
		read -r -n 80 first <"$file" || true
		if [[ $file == *.sh || $first =~ ^#!.*[/\ ](ba|da)?sh( |$) ]]; then printf '%s\0' "$file"; fi
	done
}

status=0
files . | shell_scripts | xargs -0 shellcheck --external-sources || status=1
files '*.js' '*.mjs' '*.cjs' ':!sdk/node' |
	xargs -0 sdk/node/node_modules/.bin/biome lint --error-on-warnings --diagnostic-level=warn || status=1
exit "$status"
