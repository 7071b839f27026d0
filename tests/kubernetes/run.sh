#!/usr/bin/env bash
# Runs the tests in a real Kubernetes. The programs must be in bin/ ("make programs").
#
#   run.sh [FLAG...]   the flags are those of a test binary, such as -test.run=Upgrade
#
# It starts a throw-away cluster (cluster.sh), and exits with 69 if this host cannot. To use another
# cluster on this machine, name its context and a command that loads an image archive:
#
#   KUBE_CONTEXT=kind-kind LOAD_IMAGE='kind load image-archive' make release-check STEPS=kubernetes
#
# That replaces the images raftlock:latest and raftlock:VERSION there, and needs helm and
# kubectl. It skips the tests named TestNodes..., which drain, label and switch off nodes,
# and the one that runs node agents.
set -euo pipefail
cd "$(dirname "$0")/../.."

readonly here=tests/kubernetes go=${GO:-go}

export CGO_ENABLED=0 PATH=$PWD/bin:$PWD/.bin/kubernetes/bin:$PATH
work=$(mktemp -d /tmp/kubernetes.XXXXXX) # short, because it holds sockets
trap '$here/cluster.sh down "$work/cluster"; rm -rf "$work"' EXIT

unavailable() {
	tail -n 5 "$work"/cluster/machines/*/log/* 2>/dev/null || true
	echo 'Left out: the tests in Kubernetes, because no cluster can be started here.' \
		"$0 says how to use another one." >&2
	exit 69
}

if [[ -n ${KUBE_CONTEXT:-} ]]; then
	read -ra load <<<"${LOAD_IMAGE:?KUBE_CONTEXT needs it: give a command that loads an image archive}"
	hash helm kubectl busybox
	export RAFTLOCK_KUBECONFIG=$work/kubeconfig
	kubectl config view --minify --flatten --context "$KUBE_CONTEXT" >"$RAFTLOCK_KUBECONFIG"
	unset RAFTLOCK_CLUSTER_STATE
	enter=()
else
	{ $here/cluster.sh check && $here/install.sh .bin/kubernetes && $here/cluster.sh up "$work/cluster"; } || unavailable
	echo "Kubernetes is up after $SECONDS s."
	export RAFTLOCK_KUBECONFIG=$work/cluster/kubeconfig RAFTLOCK_CLUSTER_STATE=$work/cluster
	load=("$here/cluster.sh" load "$work/cluster") enter=("$here/cluster.sh" run "$work/cluster")
fi

image() { $here/image.sh "$@" >"$work/image.tar" && "${load[@]}" "$work/image.tar"; }

"$go" build -o "$work/worker" ./$here/worker
"$go" test -c -vet=off -tags kubernetes -o "$work/tests" ./$here
image shell raftlock-worker:latest "$work/worker"
image shell raftlock-shop:1.0 bin/raftlock $here/testdata/shop/*
image agent raftlock:latest bin
image agent "raftlock:$(awk '/^## / { print $2; exit }' CHANGELOG.md)" bin
previous=$(awk 'END { print $1 }' tests/released/releases.txt) # the tests upgrade from it
image agent "raftlock:$previous" "$("$go" run ./tests/released/cmd/build)"
"${enter[@]}" env -C $here "$work/tests" -test.v -test.parallel=3 -test.timeout=80m "$@"
