#!/usr/bin/env bash
# Tests the clients on the oldest runtime that each claims, and on the newest that is available.
# Under Bun and Deno, it runs the conformance scenarios of the client for Node.js.
#
#   tools/runtimes.sh              all of them
#   tools/runtimes.sh node bun     some of go, python, node, bun, deno and java
#
# The runtimes come from conda-forge (with micromamba), from npm and from Go's module proxy. They
# stay in .bin/runtimes: delete that to get newer ones. NEWEST_GO names another Go toolchain.
set -euo pipefail
cd "$(dirname "$0")/.."

GO=${GO:-go} NEWEST_GO=${NEWEST_GO:-go1.27.3}
readonly runtimes=$PWD/.bin/runtimes all=(go python node bun deno java)

# versions_of CLIENT prints the oldest and the newest runtime, as their installer names them.
versions_of() {
	case $1 in
	go) echo local "$NEWEST_GO" ;;
	python) echo python=3.11.0 python ;;
	node) echo nodejs=18.18 nodejs ;;
	java) echo openjdk=17 openjdk=21 openjdk ;; # 21 schedules virtual threads in another way
	bun | deno) echo "$1" ;;
	*)
		echo "tools/runtimes.sh: there is no client \"$1\"; choose among: ${all[*]}" >&2
		return 2
		;;
	esac
}

# from_conda PACKAGE installs it, and sets prefix to its directory.
from_conda() {
	prefix=$runtimes/${1/=/-}
	[[ -d $prefix/bin ]] || micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge "$1"
}

# from_npm PACKAGE installs it, and puts its program on the PATH.
from_npm() {
	local programs=$runtimes/$1/node_modules/.bin
	[[ -x $programs/$1 ]] || npm install --prefix "$runtimes/$1" --no-audit --no-fund "$1@latest"
	PATH=$programs:$PATH
}

# note_version COMMAND... keeps the first line of its output for the summary.
note_version() { "$@" | sed -n 1p | tee "$version_file"; }

go_test() { RAFTLOCK_SLOW=1 "$GO" test -count=1 -timeout "${TEST_TIMEOUT:-30m}" "$@"; }

# test_lines_client Node|Java runs a client's own tests, the contract and the conformance scenarios.
test_lines_client() {
	go_test -p 1 -run "^Test$1|^TestOurClientsPass\$/^${1,}\$" ./tests/clients ./tests/contract ./tests/conformance
}

test_go() {
	export GOTOOLCHAIN=$1
	note_version "$GO" version
	go_test ./sdk/go/...
}

test_python() {
	from_conda "$1"
	note_version "$prefix/bin/python" --version
	local libraries=python # the newest Python gets today's libraries, and the oldest the oldest
	[[ $1 == python ]] || libraries=python-oldest
	make python-test PYTHON_ENVS=$libraries PYTHON="$prefix/bin/python" BIN=".bin/runtimes/venvs-${prefix##*/}"
}

test_node() {
	make node-driver
	from_conda "$1"
	PATH=$prefix/bin:$PATH
	note_version node --version
	test_lines_client Node
}

test_bun() {
	make node-driver
	from_npm "$1"
	note_version bun --version
	"$GO" run ./tests/conformance -- bun sdk/node/build/driver.js
}

test_deno() {
	make node-driver
	from_npm "$1"
	export DENO_NO_UPDATE_CHECK=1
	note_version deno --version
	# Only inside node_modules does Deno detect CommonJS by itself.
	"$GO" run ./tests/conformance -- deno run --allow-all --unstable-detect-cjs sdk/node/build/driver.js
}

test_java() {
	from_conda "$1"
	export JAVA_HOME=$prefix/lib/jvm
	PATH=$JAVA_HOME/bin:$PATH
	# A JDK from conda-forge has its own list of CAs, which lacks those that this host has added.
	local trusted=/etc/ssl/certs/java/cacerts
	[[ ! -f $trusted ]] || export MAVEN_OPTS="-Djavax.net.ssl.trustStore=$trusted ${MAVEN_OPTS:-}"
	note_version java --version
	rm -rf sdk/java/target # users build the client with their own JDK, whose new warnings are errors
	make java-driver
	test_lines_client Java
}

(($#)) || set -- "${all[@]}"
for client; do versions_of "$client" >/dev/null; done

version_file=$(mktemp)
trap 'rm -f "$version_file"' EXIT
summary=() status=0
set +e # a failure ends only its subshell
for client; do
	for version in $(versions_of "$client"); do
		echo "$version" >"$version_file"
		(
			set -e
			"test_$client" "$version"
		)
		if (($? == 0)); then result='ok  '; else result=FAIL status=1; fi
		summary+=("$result $client: $(<"$version_file")")
	done
done
printf '%s\n' "${summary[@]}"
exit $status
