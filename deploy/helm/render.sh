#!/usr/bin/env bash
# Writes the files of deploy/ that are made from others, below the directory $1: the plain
# manifests, the example, the Kustomize components, and the chart's copy of the alerts. "make generate" runs it.
set -euo pipefail
out=$(realpath "$1")
cd "$(dirname "$0")"
mkdir -p "$out"/kubernetes/{sidecar,tenant} "$out/helm/raftlock/files"

# The example is no part of the chart, but uses its templates.
chart=$(mktemp -d)
trap 'rm -rf "$chart"' EXIT
cp -r raftlock/. "$chart"
cp application.yaml "$chart/templates"

# render FILE COMMENT TEMPLATE...
render() {
	local file=$1 template text
	text="# $2"$'\n# Generated from deploy/helm/raftlock by "make generate". Do not edit.'
	for template in "${@:3}"; do
		text+=$'\n'$(helm template raftlock "$chart" -n locks --kube-version 1.29.0 --show-only "templates/$template.yaml" \
			--set existingSecret=raftlock,nodeAgents.enabled=true,kustomizeComponent="${component:-true}")
	done
	sed -e '/^# Source: /d' -e '/^ *$/d' <<<"$text" >"$out/kubernetes/$file"
}

render voters.yaml 'Five voters. They need the Secret "raftlock": see "On Kubernetes without Helm" in docs/install-other.md.' \
	service budget networkpolicy statefulset
render daemonset.yaml 'One agent on every node. Apply it to the namespace of voters.yaml.' daemonset
render application.yaml 'An example to run: three pods take turns with one lock. Apply it to the namespace of voters.yaml.' application
render sidecar/kustomization.yaml 'Adds a forwarder to workloads labeled raftlock.dev/sidecar=true: see docs/kubernetes-sidecar.md.' kustomize
component=tenant render tenant/kustomization.yaml \
	"Adds a tenant's sidecar to workloads labeled raftlock.dev/sidecar=true: see docs/kubernetes-sidecar.md." kustomize
# Kustomize reads no file outside of a component's directory.
{
	echo '# Copied from ../sidecar by "make generate". Do not edit.'
	cat ../kubernetes/sidecar/socket.yaml
} >"$out/kubernetes/tenant/socket.yaml"
{
	echo '# Copied from deploy/observe by "make generate". Do not edit.'
	cat ../observe/alerts.yaml
} >"$out/helm/raftlock/files/alerts.yaml"
