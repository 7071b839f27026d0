#!/usr/bin/env bash
# Says what this host lacks for a target of the Makefile or for a step, before that has
# spent minutes. Each argument is a check:
#
#   tools/host.sh go          Go, in a version that go.mod accepts
#   tools/host.sh cc          a C compiler, which the race detector needs
#   tools/host.sh python      Python with venv
#   tools/host.sh node        Node.js with npm
#   tools/host.sh java        a JDK
#   tools/host.sh maven       Maven
#   tools/host.sh shellcheck  ShellCheck
#   tools/host.sh cluster     what a cluster of real processes needs: ip, curl, and
#                             the right to make network namespaces
#   tools/host.sh root        root on Debian, to install packages
#   tools/host.sh micromamba  micromamba, for programs from conda-forge
#   tools/host.sh qemu        QEMU, and what its guest's disk is made with
#   tools/host.sh docker      what tests/docker/run.sh needs for an engine of its own
#   tools/host.sh kubernetes  what tests/kubernetes/run.sh needs for a cluster
#   tools/host.sh vulndb      a name server that knows Go's vulnerability database
#   tools/host.sh macos       macOS
#
# GO, PYTHON and CC name other programs than go, python3 and gcc.
set -euo pipefail
cd "$(dirname "$0")/.."

GO=${GO:-go} PYTHON=${PYTHON:-python3} CC=${CC:-gcc}

fail() {
	printf '%s\n' "$@" >&2
	exit 1
}

python_works() { "$PYTHON" -c 'import ensurepip, sys, venv; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; }

# why_no_namespaces prints nothing if a process can have namespaces of its own.
why_no_namespaces() {
	local as=()
	((EUID == 0)) || as=(--user --map-root-user)
	unshare "${as[@]}" --mount --net --pid --fork true 2>&1 || true
}

readonly namespaces_help='In a container: start it with --privileged. In a chroot: its folder has to be a mount point (mount --bind DIR DIR).'

for check in "$@"; do
	case $check in
	go)
		want=$(sed -n 's/^go \([0-9]*\.[0-9]*\).*/\1/p' go.mod)
		command -v "$GO" >/dev/null || fail "RaftLock is built with Go $want or later, and there is no \"$GO\" on the PATH: https://go.dev/dl/"
		"$GO" list -m >/dev/null || fail "RaftLock is built with Go $want or later: https://go.dev/dl/. This is $("$GO" version 2>/dev/null || echo none)."
		;;
	cc)
		command -v "$CC" >/dev/null || fail "The race detector needs a C compiler, and there is no \"$CC\". On Debian: apt-get install gcc libc6-dev"
		;;
	python)
		python_works || fail "The Python SDK needs Python 3.15 or later with venv, and \"$PYTHON\" is not that: https://www.python.org/downloads/"
		;;
	node)
		hash npm 2>/dev/null && [[ $(node --version 2>&1) =~ ^v([0-9]+) ]] && ((BASH_REMATCH[1] >= 26)) ||
			fail "The client for Node.js needs Node.js 26 or later, and npm: https://nodejs.org/"
		;;
	java)
		[[ $(javac -version 2>&1) =~ javac\ ([0-9]+) ]] && ((BASH_REMATCH[1] >= 25)) ||
			fail "The client for Java needs a JDK for Java 25 or later: https://adoptium.net/"
		;;
	maven)
		[[ $(mvn --batch-mode --version 2>&1) =~ Maven\ ([0-9]+)\.([0-9]+) ]] && ((BASH_REMATCH[1] * 100 + BASH_REMATCH[2] >= 310)) ||
			fail "The client for Java is built with Maven 3.10 or later: https://maven.apache.org/"
		;;
	shellcheck)
		hash shellcheck 2>/dev/null || fail "This needs ShellCheck. On Debian: apt-get install shellcheck"
		;;
	cluster)
		hash curl ip 2>/dev/null || fail "This needs curl and ip. On Debian: apt-get install curl iproute2"
		why=$(why_no_namespaces)
		[[ -z $why ]] || fail "This runs a cluster of real processes in network namespaces, and none can be made here ($why)." "$namespaces_help"
		;;
	root)
		((EUID == 0)) && hash apt-get 2>/dev/null || fail "This needs root on Debian."
		;;
	micromamba)
		hash micromamba 2>/dev/null || fail "This needs micromamba: https://mamba.readthedocs.io/"
		;;
	qemu)
		hash qemu-system-x86_64 qemu-system-aarch64 busybox cpio 2>/dev/null ||
			fail "This needs QEMU. On Debian: apt-get install qemu-system-x86 qemu-system-arm busybox-static cpio"
		;;
	docker)
		tools/host.sh root micromamba && tests/docker/host.sh check || exit 1
		;;
	kubernetes)
		[[ -n ${KUBE_CONTEXT:-} ]] || { tools/host.sh micromamba && tests/kubernetes/cluster.sh check; } || exit 1
		;;
	vulndb)
		getent hosts vuln.go.dev >/dev/null || fail "This needs the internet, and vuln.go.dev does not resolve."
		;;
	macos)
		[[ $OSTYPE == darwin* ]] || fail "This needs a Mac."
		;;
	*) echo "tools/host.sh has no check \"$check\"" >&2 && exit 64 ;;
	esac
done
